//! Requests about the cluster and its settings.

use serde::Deserialize;
use utoipa::ToSchema;

/// Chooses for one policy.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewChoice {
    /// One of the policy's words.
    pub choice: String,
}

/// Changes to the settings; absent fields stay.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SettingsChanges {
    /// An IANA zone such as `Europe/Berlin`.
    pub zone: Option<String>,
    /// How many days of bulk journal are kept.
    pub retention_days: Option<u32>,
    /// How many bytes of bulk journal are kept.
    pub retention_bytes: Option<u64>,
    /// How often a slave should report.
    pub report_interval_ms: Option<u64>,
    /// After how long a slave counts as silent.
    pub silent_after_ms: Option<u64>,
    /// More distinct rows than this in a report: host and source are dropped.
    pub squash_threshold: Option<u32>,
    /// Failed logins before a lock-out.
    pub lockout_failures: Option<u32>,
    /// How long a lock-out lasts.
    pub lockout_ms: Option<u64>,
    /// How long a login's token is good.
    pub session_ms: Option<u64>,
    /// The time between two scheduled backups; 0 turns them off.
    pub backup_every_ms: Option<u64>,
    /// How many scheduled backups each node keeps.
    pub backup_keep: Option<u32>,
}

/// Asks for a ticket.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewTicket {
    /// SHA-256 of the ticket's secret, as 64 hex digits: the secret itself stays with the operator.
    pub secret_hash: String,
    /// How long it is good; default one hour.
    pub ttl_ms: Option<u64>,
}

/// A member's new addresses; absent ones stay.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct MemberAddresses {
    /// Host and port where its peers reach it.
    pub peer: Option<String>,
    /// URL where clients reach it.
    pub api: Option<String>,
}

/// Who is to lead.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewLeader {
    /// A voter's id.
    pub node: u64,
}

/// Tells the cluster of a backup that was saved and read back.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SavedBackup {
    /// The node that it was made of.
    pub node: u64,
    /// When it began.
    pub began: String,
    /// Its last record.
    pub seq: u64,
    /// The size of its file.
    pub bytes: u64,
}
