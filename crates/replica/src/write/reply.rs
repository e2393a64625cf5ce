//! The result of a write.

use bytes::Bytes;
use quartermaster_core::codec::Malformed;
use quartermaster_core::domain::command::{Command, Intent};
use quartermaster_core::domain::engine::record::Outcome;
use quartermaster_core::domain::time::Moment;

use crate::View;

/// The result of a command that this node has applied.
#[derive(Debug, Clone)]
pub struct Reply {
    /// The record's position; for a repeated request, the position of the original record.
    pub seq: u64,
    /// Cluster time of that record.
    pub at: Moment,
    /// The outcome of the command; never [`Outcome::Repeated`].
    pub outcome: Outcome,
    /// True if the request had already been applied, as detected by its idempotency key or intent id.
    pub repeated: bool,
    /// The state right after the record, or a later one.
    pub view: View,
    /// The command with its id and actor, as it was encoded for the log. It is empty for a dry run.
    pub(crate) intent: Bytes,
}

impl Reply {
    /// Decodes the command from the proposed intent.
    ///
    /// # Errors
    /// Cannot fail unless memory is corrupted, because this process encoded the intent.
    pub fn command(&self) -> Result<Command, Malformed> {
        Ok(Intent::decode(&self.intent)?.command)
    }
}
