//! Backups, and the clusters that were restored.

use serde::{Deserialize, Serialize};

use super::Timestamp;

/// What became of the last backups.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct Backups {
    /// The node that makes a scheduled backup now; null if none does.
    pub running: Option<u64>,
    /// The last one, good or not; null if there was none.
    pub last: Option<Backup>,
    /// The last one that was scheduled; null if there was none.
    pub last_scheduled: Option<Backup>,
    /// The one with the newest records that was read back without an error; null if there was none.
    pub last_good: Option<Backup>,
}

/// A backup that has ended.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct Backup {
    /// The node that it was made of.
    pub node: u64,
    /// When it began.
    pub began: Timestamp,
    /// When it ended.
    pub ended: Timestamp,
    /// Its last record.
    pub seq: u64,
    /// The size of its file.
    pub bytes: u64,
    /// What went wrong; null if it is good.
    pub error: Option<String>,
    /// Whether it was scheduled; otherwise somebody saved it.
    pub scheduled: bool,
}

/// A cluster that this one was restored from.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct Ancestor {
    /// Its id.
    pub cluster_id: String,
    /// Its last record that this cluster has.
    pub seq: u64,
}
