//! The cluster's settings.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::Timestamp;

/// The cluster's settings.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct Settings {
    /// The IANA time zone whose midnight ends the license day.
    pub zone: String,
    /// The time at which the current license day ends. Absent in journal events.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub day_ends: Option<Timestamp>,
    /// Number of days for which bulk journal records are kept.
    pub retention_days: u32,
    /// Maximum total size of the bulk journal records, in bytes.
    pub retention_bytes: u64,
    /// Interval at which slaves should report, in milliseconds.
    pub report_interval_ms: u64,
    /// Time without a report after which a slave is considered silent, in milliseconds.
    pub silent_after_ms: u64,
    /// Number of distinct rows in a report above which the host and source fields are dropped.
    pub squash_threshold: u32,
    /// Number of failed logins that triggers a lockout.
    pub lockout_failures: u32,
    /// Duration of a lockout in milliseconds.
    pub lockout_ms: u64,
    /// Lifetime of a login token in milliseconds.
    pub session_ms: u64,
    /// Interval between scheduled backups in milliseconds; 0 if they are disabled. Absent in journal events.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backup_every_ms: Option<u64>,
    /// Number of scheduled backups that each node keeps. Absent in journal events.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backup_keep: Option<u32>,
    /// The value of each policy. A policy selects which behavior to follow where a vendor's product differs from its
    /// documentation.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub policies: BTreeMap<String, String>,
    /// True in the response to a change whose lower retention deletes stored days; otherwise absent. Use a dry run to
    /// find out in advance.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub deletes_days: bool,
    /// The object's version, as in the `ETag` header. Send it in `If-Match` to make a write conditional. Absent in a
    /// past state from before the upgrade to 0.3.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub etag: Option<String>,
}
