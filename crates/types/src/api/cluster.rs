//! The cluster and its members.

use serde::{Deserialize, Serialize};

use super::{Ancestor, Backups, Date, Timestamp};

/// The state of the cluster as seen by the responding node.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct Cluster {
    /// The cluster id.
    pub cluster_id: String,
    /// The cluster name.
    pub name: String,
    /// The site id that vendors bind licenses to. It is a hash of the key of the CA that issued the responding node's
    /// certificate.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub site: Option<String>,
    /// The id of the responding node.
    pub node: u64,
    /// The id of the leader; null if no leader is known.
    pub leader: Option<u64>,
    /// Time since the responding node last knew of a leader confirmed by a majority, in milliseconds. Absent while the
    /// cluster has a quorum and accepts writes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub quorum_lost_ms: Option<u64>,
    /// True if the responding node was removed from the cluster; otherwise absent.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub removed: bool,
    /// The Raft term. It is 0, which is never a leader's term, if the request specifies `at`.
    pub term: u64,
    /// The members of the cluster.
    pub members: Vec<Member>,
    /// The sequence number of the last record that the responding node has applied.
    pub applied_seq: u64,
    /// The journal digest at `applied_seq`.
    pub digest: String,
    /// The current cluster time.
    pub time: Timestamp,
    /// Offset of the nodes' clocks from cluster time, in milliseconds; positive if the clocks are ahead. Null unless a
    /// majority of the clocks agree.
    pub clocks_ahead_ms: Option<i64>,
    /// True if cluster time is so inaccurate that an administrator must set it.
    #[serde(default)]
    #[cfg_attr(feature = "server", schema(value_type = bool, required = true))]
    pub must_set_time: bool,
    /// The current license day.
    pub day: Date,
    /// The time at which the current license day ends.
    pub day_ends: Timestamp,
    /// The active rules version.
    pub rules: u32,
    /// The active license group.
    pub active_group: String,
    /// The join tickets that have not been used yet.
    pub tickets: Vec<OpenTicket>,
    /// The status of the most recent backups.
    #[cfg_attr(feature = "server", schema(value_type = Backups, required = true))]
    pub backups: Option<Backups>,
    /// The clusters that this one was restored from, newest first; absent if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub restored_from: Vec<Ancestor>,
    /// The nodes that the responding node rejects because they do not share its history; absent if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub rejected_nodes: Vec<RejectedNode>,
    /// Present while a rescued cluster and the one that it was rescued from are both running, and this is one of them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub two_clusters: Option<TwoClusters>,
    /// The last node of each name that no member has any more; absent if there are none, or if the request specifies
    /// `at`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub former_members: Vec<FormerMember>,
    /// The time at which a member was last removed, while an upgrade is not finalized; otherwise absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_removal: Option<Timestamp>,
}

/// A cluster that keeps running although another one was rescued from it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct TwoClusters {
    /// The id of the cluster that was given up.
    pub old_cluster_id: String,
    /// The id of the rescued cluster.
    pub new_cluster_id: String,
}

/// A node that was removed from the cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct FormerMember {
    /// The id that the node had.
    pub id: u64,
    /// The node name.
    pub name: String,
    /// The host and port that other nodes connected to.
    pub peer: String,
    /// The URL that clients connected to.
    pub api: String,
    /// True if the node was a standby; otherwise absent.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub standby: bool,
}

/// A node that has a valid certificate for the cluster but cannot be the member that it claims to be.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct RejectedNode {
    /// The id that the node claims to have.
    pub id: u64,
    /// The reason for the rejection.
    pub reason: String,
}

/// A member of the cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct Member {
    /// The node id.
    pub id: u64,
    /// The node name.
    pub name: String,
    /// The node's Raft role.
    pub role: MemberRole,
    /// True if the node is a standby, which is a learner that does not promote itself; otherwise absent.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub standby: bool,
    /// The sequence number of the last record that the node is known to have applied.
    pub applied_seq: Option<u64>,
    /// The host and port that other nodes connect to.
    pub peer: String,
    /// The URL that clients connect to.
    pub api: String,
    /// Time since the last contact with the node, in milliseconds.
    pub last_contact_ms: Option<u64>,
    /// The time at which this node became unreachable from the responding node; absent while it is reachable.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub down_since: Option<Timestamp>,
    /// The software version that the node runs, if known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// The newest rules version that the node supports, if known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub newest_rules: Option<u32>,
    /// How long the node has run its release, in milliseconds; absent once that release's rules are active.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub running_ms: Option<u64>,
    /// True if the node's `hold_upgrade` setting keeps an upgrade from finalizing itself; otherwise absent.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub holds_upgrade: bool,
    /// The earliest expiry time among the node's certificates issued by the cluster's CA, if known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub certificates_end: Option<Timestamp>,
    /// The expiry time of the CA that issued the node's certificates; present only for the responding node.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ca_end: Option<Timestamp>,
    /// The time from which the node's `tls_cert` is valid; absent if it has none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tls_cert_start: Option<Timestamp>,
    /// The expiry time of the node's `tls_cert`; absent if it has none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tls_cert_end: Option<Timestamp>,
    /// The site id of the CA that issued the node's certificates; absent if it is unknown.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub certificates_site: Option<String>,
    /// The site ids of the CAs whose certificates the node accepts from its peers; absent if they are unknown.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub trusted_sites: Vec<String>,
    /// The reason why the node's certificate files are unusable; otherwise absent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub certificates_error: Option<String>,
    /// Offset of the node's clock from cluster time in milliseconds, if known; positive if the clock is ahead.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub clock_ahead_ms: Option<i64>,
    /// Number of records by which the node lags behind the most up-to-date member, if known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub behind_records: Option<u64>,
    /// Free space on the node's data disk at the last contact, in bytes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub disk_free_bytes: Option<u64>,
    /// Total size of the node's data disk in bytes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub disk_total_bytes: Option<u64>,
    /// The latest round-trip time from the responding node to this node, in microseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub round_trip_us: Option<u64>,
    /// Average duration of the node's recent log syncs, in microseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sync_us: Option<u64>,
    /// True if the node reports that it accepts writes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub takes_writes: Option<bool>,
    /// True if the node has a leader but its writes do not complete; otherwise absent.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub busy: bool,
    /// True if the node has turned clients away within the last minute; otherwise absent.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub overloaded: bool,
    /// The node's `machine` setting; absent if it is not set or the node is down.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub machine: Option<String>,
    /// The peer host names that the node resolves slowly or not at all; absent if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lookup_problems: Vec<LookupProblem>,
    /// How long the node's disk has been unresponsive, in milliseconds; absent while the disk responds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub disk_hangs_ms: Option<u64>,
    /// The names of the first few damaged files on the node; absent if none are known.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub damaged_files: Vec<String>,
    /// The error that prevents the leader from sending the node a snapshot that it needs; absent if there is none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub snapshot_error: Option<String>,
    /// Present while the node is receiving or installing a snapshot.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub snapshot_transfer: Option<SnapshotTransfer>,
    /// Present if the node has dropped records from days that are still within `retention_days`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub short_past: Option<ShortPast>,
    /// Present if the node's disk is too small for the configured retention.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub disk_forecast: Option<DiskForecast>,
    /// True if a merge of the node's journal files is waiting for free disk space; otherwise absent.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub skips_merges: bool,
    /// True if the node's journal or state is known to differ from the responding node's; otherwise absent.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub state_differs: bool,
    /// The ids of running members that the node cannot reach or has rejected; absent if there are none, and for the
    /// responding node.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unreachable_peers: Vec<u64>,
}

/// The progress of a snapshot from which a node is catching up.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct SnapshotTransfer {
    /// The bytes that have arrived so far.
    pub received_bytes: u64,
    /// The estimated share that has arrived. It stays at 99 until the snapshot is installed.
    pub percent: u32,
}

/// A host name whose lookup fails or is slow.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct LookupProblem {
    /// The host name.
    pub host: String,
    /// A human-readable description of the problem.
    pub error: String,
    /// True if the node still has a cached address for the host.
    pub has_address: bool,
}

/// An estimate of when a node's disk will be full, based on the journal's recent growth.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct DiskForecast {
    /// Number of whole days until the disk is full.
    pub days_left: u32,
    /// The journal's recent growth in bytes per day.
    pub bytes_per_day: u64,
    /// True if the node will drop its oldest usage records and keep running when the disk fills up, false if it will
    /// stop.
    pub drops_records: bool,
}

/// Details about a node that keeps fewer days of history than configured.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct ShortPast {
    /// Number of completed days that the node keeps.
    pub days: u32,
    /// Number of days that the node is configured to keep.
    pub retention_days: u32,
    /// Total size of the node's audit records, which are never dropped.
    pub audit_bytes: u64,
    /// The size limit for all records.
    pub retention_bytes: u64,
    /// True if the records were dropped because a disk was nearly full, rather than because of `retention_bytes`.
    #[serde(default)]
    pub dropped_for_room: bool,
}

/// An unused join ticket.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct OpenTicket {
    /// The id that will be assigned to the new node.
    pub node: u64,
    /// The time at which the ticket expires.
    pub expires: Timestamp,
}

/// A ticket that lets one new node join the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct Ticket {
    /// The id that will be assigned to the new node.
    pub node: u64,
    /// The cluster id.
    pub cluster_id: String,
    /// The cluster's original id, which its CA still uses after a restore.
    #[cfg_attr(feature = "server", schema(value_type = String, required = true))]
    pub authority: Option<String>,
    /// The time at which the ticket expires.
    pub expires: Timestamp,
    /// The members that the new node can contact to join.
    pub members: Vec<Member>,
}

string_enum! {
    /// A member's Raft role.
    pub enum MemberRole {
        /// The node is the leader.
        Leader = "leader",
        /// The node is a voter that follows the leader.
        Follower = "follower",
        /// The node receives the log but does not vote.
        Learner = "learner",
        /// The role is unknown, because the request is for an earlier state and the journal does not record roles.
        Unknown = "unknown",
    }
}
