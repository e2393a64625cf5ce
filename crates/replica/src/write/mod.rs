//! The write path: encodes commands as intents, batches waiting intents into log entries, and waits for their records.
//!
//! An *intent* is a command with a unique id and who requested it. A *record* is its outcome in the journal.

pub(crate) mod batcher;
pub(crate) mod gather;
pub(crate) mod pending;
pub(crate) mod reply;
pub(crate) mod rules_version;
pub(crate) mod submit;
mod window;
