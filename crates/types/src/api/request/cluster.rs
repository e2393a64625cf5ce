//! Request bodies for the cluster, its members and its settings.

use serde::{Deserialize, Serialize};

/// A request to set a policy.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
#[serde(deny_unknown_fields)]
pub struct NewChoice {
    /// One of the values that the policy accepts.
    pub choice: String,
}

impl NewChoice {
    /// Creates the request body.
    #[must_use]
    pub fn new(choice: impl Into<String>) -> NewChoice {
        NewChoice { choice: choice.into() }
    }
}

/// Changes to the cluster's settings. Omitted fields are left unchanged.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
#[serde(deny_unknown_fields)]
pub struct SettingsChanges {
    /// The IANA time zone whose midnight ends the license day, such as `Europe/Berlin`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub zone: Option<String>,
    /// Number of days for which bulk journal records are kept.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retention_days: Option<u32>,
    /// Maximum total size of the bulk journal records, in bytes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retention_bytes: Option<u64>,
    /// Interval at which slaves should report, in milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub report_interval_ms: Option<u64>,
    /// Time without a report after which a slave is considered silent, in milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub silent_after_ms: Option<u64>,
    /// Number of distinct rows in a report above which the host and source fields are dropped.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub squash_threshold: Option<u32>,
    /// Number of failed logins that triggers a lockout.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lockout_failures: Option<u32>,
    /// Duration of a lockout in milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lockout_ms: Option<u64>,
    /// Lifetime of a login token in milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub session_ms: Option<u64>,
    /// Interval between scheduled backups in milliseconds; 0 disables them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backup_every_ms: Option<u64>,
    /// Number of scheduled backups that each node keeps.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backup_keep: Option<u32>,
}

/// A request to create a ticket, which lets one new node join the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
#[serde(deny_unknown_fields)]
pub struct NewTicket {
    /// SHA-256 hash of the ticket's secret, as 64 hex digits. The secret itself stays with the operator.
    pub secret_hash: String,
    /// Lifetime of the ticket in milliseconds; defaults to one hour.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ttl_ms: Option<u64>,
    /// True if the new node is a standby, which does not promote itself to a voter.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub standby: bool,
}

impl NewTicket {
    /// Creates the request body with its optional fields unset.
    #[must_use]
    pub fn new(secret_hash: impl Into<String>) -> NewTicket {
        NewTicket { secret_hash: secret_hash.into(), ttl_ms: None, standby: false }
    }
}

/// New addresses for a cluster member. Omitted fields are left unchanged.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
#[serde(deny_unknown_fields)]
pub struct MemberAddresses {
    /// The host and port that other nodes connect to.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub peer: Option<String>,
    /// The URL that clients connect to.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub api: Option<String>,
}

/// A request to transfer leadership.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
#[serde(deny_unknown_fields)]
pub struct NewLeader {
    /// The id of the voter that should become the leader.
    pub node: u64,
}

impl NewLeader {
    /// Creates the request body.
    #[must_use]
    pub fn new(node: u64) -> NewLeader {
        NewLeader { node }
    }
}

/// Notifies the cluster that a backup was saved and verified.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
#[serde(deny_unknown_fields)]
pub struct SavedBackup {
    /// The id of the node that the backup was taken from.
    pub node: u64,
    /// The time at which the backup started, in RFC 3339 format.
    pub began: String,
    /// The sequence number of the last record in the backup.
    pub seq: u64,
    /// The size of the backup file in bytes.
    pub bytes: u64,
}

impl SavedBackup {
    /// Creates the request body.
    #[must_use]
    pub fn new(node: u64, began: impl Into<String>, seq: u64, bytes: u64) -> SavedBackup {
        SavedBackup { node, began: began.into(), seq, bytes }
    }
}
