//! The apply path: turns committed entries into journal records and a new state, then flushes, expires and verifies
//! those records.
//!
//! New records wait in memory, in the journal's *tail*, until they are written to the database. To *drop* a day is to
//! delete its bulk records. A day is identified by its *end*, the journal position at which it was closed.

pub(crate) mod backup;
pub(crate) mod delta;
mod drop_pause;
pub(crate) mod flusher;
mod forecast;
pub(crate) mod journal;
pub(crate) mod kept_checkpoints;
pub(crate) mod last_resort;
pub(crate) mod maintenance;
pub(crate) mod retention;
pub(crate) mod room;
pub(crate) mod rules_mark;
pub(crate) mod snapshot;
pub(crate) mod state;
pub(crate) mod state_digests;
pub(crate) mod state_machine;
pub(crate) mod sweep;
pub mod verify;
