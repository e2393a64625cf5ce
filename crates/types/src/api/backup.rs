//! Backups and restores.

use serde::{Deserialize, Serialize};

use super::Timestamp;

/// The status of the most recent backups.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct Backups {
    /// The interval between scheduled backups in milliseconds, or 0 if none are scheduled.
    #[cfg_attr(feature = "server", schema(value_type = u64, required = true))]
    pub every_ms: Option<u64>,
    /// The node that is currently running a scheduled backup; null if none is.
    pub running: Option<u64>,
    /// The most recent backup, whether or not it succeeded; null if there is none.
    pub last: Option<Backup>,
    /// The most recent scheduled backup; null if there is none.
    pub last_scheduled: Option<Backup>,
    /// The most up-to-date backup that passed verification; null if there is none.
    pub last_good: Option<Backup>,
}

/// A backup that has completed or failed.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct Backup {
    /// The id of the node that the backup was taken from.
    pub node: u64,
    /// The time at which the backup started.
    pub began: Timestamp,
    /// The time at which the backup ended.
    pub ended: Timestamp,
    /// The sequence number of the last record in the backup.
    pub seq: u64,
    /// The size of the backup file in bytes.
    pub bytes: u64,
    /// The reason why the backup failed; null if it succeeded.
    pub error: Option<String>,
    /// True for a scheduled backup, false for a manual one.
    pub scheduled: bool,
}

/// A cluster that this one was restored from.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct Ancestor {
    /// The id of the original cluster.
    pub cluster_id: String,
    /// The sequence number of the last record that was restored from the original cluster.
    pub seq: u64,
}
