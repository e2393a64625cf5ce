//! The apply path: turns committed entries into records and a new state, and flushes, retains and verifies them.

pub(crate) mod backup;
pub(crate) mod flusher;
mod forecast;
pub(crate) mod journal;
pub(crate) mod kept_checkpoints;
pub(crate) mod maintenance;
pub(crate) mod retention;
pub(crate) mod room;
pub(crate) mod snapshot;
pub(crate) mod state;
pub(crate) mod state_digests;
pub(crate) mod state_machine;
pub mod verify;
