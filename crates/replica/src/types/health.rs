//! The health reports that nodes exchange. These types are sent to peers, so their layout must not change.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// A disk counts as hanging once a sync has taken this long, which is four times the slowest supported sync time.
const HANGS_AFTER: Duration = Duration::from_secs(2);

/// The health that a node reports about itself.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeHealth {
    /// True if a majority confirms the node's leader, entries are being committed, and the node is not busy.
    pub takes_writes: bool,
    /// The peers that respond to the node.
    pub reaches: BTreeSet<u64>,
    /// The average duration of recent syncs; `None` if there has been no sync yet.
    pub sync: Option<Duration>,
    /// Elapsed time of the sync in progress.
    pub pending_sync: Duration,
    /// The names of the first few damaged files.
    pub damaged_files: Vec<String>,
    /// On the leader, the peers that need a snapshot but did not get it, with the error.
    pub snapshot_errors: BTreeMap<u64, String>,
    /// Set if the node retains fewer days than configured.
    pub short_past: Option<ShortPast>,
}

/// The state of a node's free disk space.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Room {
    /// Set if the disk is too small for the configured retention.
    pub fills_up: Option<FillsUp>,
    /// True if a merge of tables is waiting for free space.
    pub skips_merges: bool,
    /// True if the node's [`ShortPast`] was caused by a full disk.
    pub dropped_for_room: bool,
}

/// A forecast of when a disk will be full, based on the journal's recent growth.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct FillsUp {
    /// Whole days until the disk is full.
    pub days_left: u32,
    /// The journal's recent growth.
    pub bytes_per_day: u64,
    /// True if the node will then drop its oldest usage records and continue. Otherwise it will stop.
    pub drops_records: bool,
}

/// Describes a node that has dropped days within its retention period.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShortPast {
    /// Number of closed days that the node still has.
    pub days: u32,
    /// The part of the size limit that is taken by audit records, which are never dropped.
    pub audit_bytes: u64,
}

impl NodeHealth {
    /// Returns how long the node's disk has been hanging, or `None` if it is not.
    #[must_use]
    pub fn disk_hangs(&self) -> Option<Duration> {
        Some(self.pending_sync).filter(|pending| *pending >= HANGS_AFTER)
    }

    /// Returns true if the node reaches enough of these voters to win an election.
    #[must_use]
    pub fn reaches_majority(&self, own: u64, voters: &BTreeSet<u64>) -> bool {
        voters.iter().filter(|voter| **voter == own || self.reaches.contains(voter)).count() * 2 > voters.len()
    }
}

/// Problems that a node reports in addition to its [`NodeHealth`].
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Obstacles {
    /// True if the node has a leader but cannot get writes committed.
    pub is_busy: bool,
    /// The names of peers whose lookups fail or are slow.
    pub lookups: Vec<LookupProblem>,
    /// The state of the node's free disk space.
    pub room: Room,
    /// True if the node has no `backup_folder`, and therefore never makes scheduled backups.
    pub lacks_backup_folder: bool,
    /// Sent in a separate message, because the encoding of this type is released.
    #[serde(skip)]
    pub details: NodeDetails,
}

/// What a node reports about its load, its machine and its certificates.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeDetails {
    /// True if the node has turned clients away within the last minute.
    pub is_overloaded: bool,
    /// The machine that the node runs on, which it may share with others.
    pub machine: Option<String>,
    /// The state of the node's certificates.
    pub certificates: CertificateStatus,
}

/// The state of the certificates that a node uses.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CertificateStatus {
    /// The earliest expiry of the certificates from the cluster's CA, in Unix seconds; 0 if unknown.
    pub end: u64,
    /// The site id of the CA that issued them, if the node trusts that CA.
    pub site: Option<[u8; 32]>,
    /// The reason why the node could not work with its current files after a restart.
    pub error: Option<String>,
}

/// A peer's host name whose lookup is failing or slow.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LookupProblem {
    pub host: String,
    /// A human-readable description of the problem.
    pub error: String,
    /// True if the node still has a cached address for the host.
    pub has_address: bool,
}
