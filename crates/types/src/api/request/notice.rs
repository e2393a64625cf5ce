//! Request bodies for the notices of agents.
//!
//! With a new state directory, an agent numbers its reports afresh, in a new epoch.

use serde::{Deserialize, Serialize};

use super::is_default;
use crate::api::Timestamp;

/// What an agent knows to be wrong with its slaves' usage.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
#[serde(default, deny_unknown_fields)]
pub struct NoticeReport {
    /// Up to 100 notices.
    pub notices: Vec<SlaveNotice>,
}

/// A notice, which replaces any earlier one with the same `slave`, `subject` and `from`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
#[serde(deny_unknown_fields)]
pub struct SlaveNotice {
    /// The slave's id.
    pub slave: String,
    /// The kind of notice.
    pub kind: NoticeKind,
    /// The path, epoch or host name that the notice is about, in up to 500 characters.
    pub subject: String,
    /// The earliest time that it concerns.
    pub from: Timestamp,
    /// The latest time that it concerns. Existing content was billed on this day.
    pub to: Timestamp,
    /// The size of existing content.
    #[serde(default, skip_serializing_if = "is_default")]
    pub bytes: u64,
    /// The cause and the remedy, in up to 500 characters.
    #[serde(default, skip_serializing_if = "is_default")]
    pub detail: String,
    /// True if a notice of the kind `unreadable` or `host_name` no longer applies.
    #[serde(default, skip_serializing_if = "is_default")]
    pub withdrawn: bool,
}

string_enum! {
    /// The kinds of notices.
    pub enum NoticeKind {
        /// The subject is a path that is written to, but cannot be read.
        Unreadable = "unreadable",
        /// The subject is a log of which a part can no longer be counted.
        Gap = "gap",
        /// The subject is the epoch of a new state directory, which has counted content from before its creation.
        ExistingContent = "existing_content",
        /// The subject is the name of a host whose agent reports under another id.
        HostName = "host_name",
    }
}
