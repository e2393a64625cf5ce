//! The apply path: turns committed entries into records and a new state, and flushes, retains and verifies them.

pub(super) mod flusher;
pub(super) mod journal;
pub(super) mod kept_checkpoints;
pub(super) mod retention;
pub(super) mod snapshot;
pub(super) mod state;
pub(super) mod state_digests;
pub(super) mod state_machine;
pub(super) mod upkeep;
pub mod verify;
