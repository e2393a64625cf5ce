//! The write path: encodes commands as intents, batches waiting intents into log entries, and waits for their records.

pub(crate) mod batcher;
pub(crate) mod gather;
pub(crate) mod pending;
pub(crate) mod reply;
pub(crate) mod rules_version;
pub(crate) mod submit;
mod window;
