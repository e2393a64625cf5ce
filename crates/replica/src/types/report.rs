//! The report that each node gives its peers about itself.
//!
//! A report is sent as JSON, so its types can gain fields with a default, but none may be renamed. [`PeerStatus`] cannot
//! change at all, because it is also sent without field names.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quartermaster_core::codec::sha256::Hash;
use quartermaster_core::domain::rules::Rules;
use serde::{Deserialize, Serialize};

/// A disk counts as hanging once a sync has taken this long, which is four times the slowest supported sync time.
pub(crate) const HANGS_AFTER: Duration = Duration::from_secs(2);

/// What a node reports about itself. A field that the node's version lacks has its default value, which must therefore
/// mean "unknown" or "no known problem".
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct NodeReport {
    pub version: Option<String>,
    /// The newest rules version that the node supports.
    pub newest_rules: Option<Rules>,
    /// How long the node has run its release; `None` once that release's rules are active.
    pub running_time: Option<Duration>,
    /// True if the node's settings keep an upgrade from finalizing itself.
    pub holds_upgrade: bool,
    /// The machine that the node runs on, which it may share with others.
    pub machine: Option<String>,
    pub certificates: CertificateStatus,
    /// True if the node has no `backup_folder`, and therefore never makes scheduled backups.
    pub lacks_backup_folder: bool,

    /// The node's position and clock.
    pub status: PeerStatus,
    /// True if a majority confirms the node's leader, entries are being committed, the node is not busy, and it serves
    /// under the cluster's rules.
    pub takes_writes: Option<bool>,
    /// True if the node has a leader but cannot get writes committed.
    pub is_busy: bool,
    /// True if the node has turned clients away within the last minute.
    pub is_overloaded: bool,
    /// How long the node has been in a working majority; `None` if it is in none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub majority_time: Option<Duration>,
    /// Set if the node knows that a rescued cluster and the one that it was rescued from are both running.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub two_clusters: Option<TwoClusters>,

    /// The peers that respond to the node, except those that it has rejected or cannot send entries to.
    pub reaches: Option<BTreeSet<u64>>,
    /// Those of `reaches` that have just stopped responding. `reaches` keeps them for a few seconds, so that a restart
    /// does not look like a broken link.
    pub just_lost: BTreeSet<u64>,
    /// The names of peers whose lookups fail or are slow.
    pub lookups: Vec<LookupProblem>,
    /// On the leader, the peers that need a snapshot but did not get it, with the error.
    pub snapshot_errors: BTreeMap<u64, String>,
    /// Set while the node is receiving a snapshot.
    pub snapshot_transfer: Option<SnapshotTransfer>,

    /// The file system that holds the node's data; `None` if its size is unknown.
    pub disk: Option<Disk>,
    /// The problems that a lack of disk space causes.
    pub room: Room,
    /// Set if the node retains fewer days than configured.
    pub short_past: Option<ShortPast>,
    /// The average duration of recent syncs; `None` if there has been no sync yet.
    pub sync: Option<Duration>,
    /// Elapsed time of the sync in progress.
    pub pending_sync: Duration,
    /// The names of the first few damaged files.
    pub damaged_files: Vec<String>,
}

impl NodeReport {
    /// Returns how long the node's disk has been hanging, or `None` if it is not.
    #[must_use]
    pub fn disk_hangs(&self) -> Option<Duration> {
        Some(self.pending_sync).filter(|pending| *pending >= HANGS_AFTER)
    }

    /// Returns false if the node is known not to reach `peer` at the moment.
    pub(crate) fn may_reach(&self, peer: u64) -> bool {
        self.reaches.as_ref().is_none_or(|reaches| reaches.contains(&peer)) && !self.just_lost.contains(&peer)
    }

    /// Returns the part of the report that is still worth showing after the node has gone silent.
    pub(crate) fn lasting_facts(&self) -> NodeReport {
        NodeReport {
            version: self.version.clone(),
            newest_rules: self.newest_rules,
            running_time: self.running_time,
            holds_upgrade: self.holds_upgrade,
            certificates: CertificateStatus { end: self.certificates.end, ..CertificateStatus::default() },
            status: self.status.clone(),
            disk: self.disk,
            ..NodeReport::default()
        }
    }
}

/// A node's position in the journal, and its clock.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PeerStatus {
    /// The last applied record.
    pub applied_seq: u64,
    /// The journal's digest at that record.
    pub digest: Hash,
    /// Digests of the state at the newest checkpoints, by their positions.
    pub states: Vec<(u64, Hash)>,
    /// The node's wall clock, in milliseconds since the Unix epoch.
    pub wall_ms: i64,
}

/// The ids of a cluster, and of one that was rescued from it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TwoClusters {
    pub old_cluster: String,
    pub new_cluster: String,
}

/// The size of a file system.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Disk {
    /// Free space available to the node.
    pub free_bytes: u64,
    /// Total size.
    pub total_bytes: u64,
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

/// Describes a node that has deleted the usage records of some days before their retention period ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShortPast {
    /// Number of past license days whose records the node still has.
    pub days: u32,
    /// The part of the journal's size limit that is taken by audit records, which are never dropped.
    pub audit_bytes: u64,
}

/// The progress of a snapshot that a node is receiving or installing.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotTransfer {
    pub received_bytes: u64,
    /// The estimated share that has arrived, from 0 to 99.
    pub percent: u8,
}

/// The state of the certificates that a node uses.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CertificateStatus {
    /// The earliest expiry of the certificates from the cluster's CA, in Unix seconds; 0 if unknown.
    pub end: u64,
    /// The expiry of the CA that issued them, in Unix seconds. Peers have the same CA, so it is not sent to them.
    #[serde(skip)]
    pub authority_end: Option<u64>,
    /// The site id (the hash of the public key) of the CA that issued the certificates, if the node trusts that CA.
    pub site: Option<[u8; 32]>,
    /// The reason why the node could not work with its current files after a restart.
    pub error: Option<String>,
    /// The site ids of the CAs that the node trusts; empty if unknown.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub trusted_sites: Vec<[u8; 32]>,
    /// The dates of the node's `tls_cert`, if it has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls_cert: Option<Validity>,
}

/// The period in which a certificate is valid, in Unix seconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Validity {
    pub start: u64,
    pub end: u64,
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
