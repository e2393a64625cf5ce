//! The result of a write.

use bytes::Bytes;
use quartermaster_core::codec::Malformed;
use quartermaster_core::domain::command::{Command, Intent};
use quartermaster_core::domain::record::Outcome;
use quartermaster_core::domain::time::Moment;

use crate::View;

/// The result of a submitted command. This node has applied it.
#[derive(Debug, Clone)]
pub struct Reply {
    /// The record's position; for a repeated request, the position of the original record.
    pub seq: u64,
    /// Cluster time of that record.
    pub at: Moment,
    /// What was decided; never [`Outcome::Repeated`].
    pub outcome: Outcome,
    /// Whether the request was already answered before (by its idempotency key, or because of a retry).
    pub repeated: bool,
    /// The state right after the record, or a later one.
    pub view: View,
    pub(crate) intent: Bytes,
}

impl Reply {
    /// The command, decoded from the proposed intent.
    ///
    /// # Errors
    /// Never, unless memory is damaged.
    pub fn command(&self) -> Result<Command, Malformed> {
        Ok(Intent::decode(&self.intent)?.command)
    }
}
