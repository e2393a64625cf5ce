//! The cluster's settings.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::Timestamp;

/// The cluster's settings.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct Settings {
    /// The zone whose midnight ends the license day.
    pub zone: String,
    /// When the open day ends; absent in the journal.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub day_ends: Option<Timestamp>,
    /// How many days of bulk journal are kept.
    pub retention_days: u32,
    /// How many bytes of bulk journal are kept.
    pub retention_bytes: u64,
    /// How often a slave should report.
    pub report_interval_ms: u64,
    /// After how long a slave counts as silent.
    pub silent_after_ms: u64,
    /// More distinct rows than this in a report: host and source are dropped.
    pub squash_threshold: u32,
    /// Failed logins before a lock-out.
    pub lockout_failures: u32,
    /// How long a lock-out lasts.
    pub lockout_ms: u64,
    /// How long a login's token is good.
    pub session_ms: u64,
    /// The time between two scheduled backups, 0 without them; absent in the journal.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backup_every_ms: Option<u64>,
    /// How many scheduled backups each node keeps; absent in the journal.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backup_keep: Option<u32>,
    /// What was chosen where a product and its documentation differ: policy to choice.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub policies: BTreeMap<String, String>,
    /// Its version, as in the header `ETag`: send it in `If-Match`. Absent before rules 7.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub etag: Option<String>,
}
