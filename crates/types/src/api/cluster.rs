//! The cluster and its members.

use serde::{Deserialize, Serialize};

use super::{Ancestor, Backups, Date, Timestamp};

/// The cluster as the answering node knows it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct Cluster {
    /// Its id.
    pub cluster_id: String,
    /// What people call it.
    pub name: String,
    /// The site that vendors bind licenses to: a hash of the key of the CA that issued the answering node's certificate.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub site: Option<String>,
    /// The answering node.
    pub node: u64,
    /// The leader; null when none is known.
    pub leader: Option<u64>,
    /// How long no majority has confirmed a leader to the answering node; absent while one does, and writes are taken.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub quorum_lost_ms: Option<u64>,
    /// Whether the answering node was removed from the cluster; absent if not.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub removed: bool,
    /// The Raft term; with `at` it is 0, which no leader has.
    pub term: u64,
    /// The members.
    pub members: Vec<Member>,
    /// The answering node's last applied record.
    pub applied_seq: u64,
    /// The journal's digest at that record.
    pub digest: String,
    /// Cluster time.
    pub time: Timestamp,
    /// By how many milliseconds the clocks of a majority of nodes are ahead of cluster time; null if no majority
    /// agrees.
    pub clocks_ahead_ms: Option<i64>,
    /// Whether cluster time is so far off that an administrator must set it.
    #[serde(default)]
    #[cfg_attr(feature = "server", schema(value_type = bool, required = true))]
    pub must_set_time: bool,
    /// The open license day.
    pub day: Date,
    /// When it ends.
    pub day_ends: Timestamp,
    /// The rules that decide.
    pub rules: u32,
    /// The active license group.
    pub active_group: String,
    /// Tickets that were not used yet.
    pub tickets: Vec<OpenTicket>,
    /// What became of the last backups. Version 0.1 does not tell.
    #[cfg_attr(feature = "server", schema(value_type = Backups, required = true))]
    pub backups: Option<Backups>,
    /// The clusters that this one was restored from, the newest first; absent if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub restored_from: Vec<Ancestor>,
    /// The nodes that the answering node rejects because they do not share its history; absent if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub rejected_nodes: Vec<RejectedNode>,
}

/// A node that has a valid certificate of the cluster, but cannot be the member that it claims to be.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct RejectedNode {
    /// The id that it claims.
    pub id: u64,
    /// Why it is rejected.
    pub reason: String,
}

/// One member.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct Member {
    /// Its id.
    pub id: u64,
    /// Its name.
    pub name: String,
    /// Its role.
    pub role: MemberRole,
    /// The last record that it was known to have applied.
    pub applied_seq: Option<u64>,
    /// Where its peers reach it.
    pub peer: String,
    /// Where clients reach it.
    pub api: String,
    /// How long ago it was heard of.
    pub last_contact_ms: Option<u64>,
    /// Since when it has not responded to the answering node; absent while it does.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub down_since: Option<Timestamp>,
    /// The version that it runs, if it was heard of.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// The newest rules that it knows, if it was heard of.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub newest_rules: Option<u32>,
    /// When the first of its certificates from the cluster's CA ends, if it was heard of.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub certificates_end: Option<Timestamp>,
    /// By how many milliseconds its clock is ahead of cluster time, if it was heard of.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub clock_ahead_ms: Option<i64>,
    /// How many records it is behind the member that is furthest, if it was heard of.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub behind_records: Option<u64>,
    /// Free space for its data when it was last heard of; version 0.1 does not tell.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub disk_free_bytes: Option<u64>,
    /// The size of that file system.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub disk_total_bytes: Option<u64>,
    /// The last round trip from the answering node to it, in microseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub round_trip_us: Option<u64>,
    /// The average time of its last log syncs, in microseconds. Versions 0.1 and 0.2 tell neither this nor what follows.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sync_us: Option<u64>,
    /// Whether it says that it takes writes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub takes_writes: Option<bool>,
    /// Whether it has a leader, but gets no writes through; absent if not. Versions up to 0.3 do not tell.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub busy: bool,
    /// The names of its peers whose lookups fail or are slow; absent if there are none. Versions up to 0.3 do not tell.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lookup_problems: Vec<LookupProblem>,
    /// How long its disk has been hanging; absent while it does not.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub disk_hangs_ms: Option<u64>,
    /// The names of its first damaged files; absent if none is known.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub damaged_files: Vec<String>,
    /// Why the leader cannot give it the snapshot that it needs; absent otherwise.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub snapshot_error: Option<String>,
    /// Present if it has dropped days that `retention_days` would still keep.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub short_past: Option<ShortPast>,
    /// Present if the retention does not fit its disk. Versions before 0.4 do not tell.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub disk_forecast: Option<DiskForecast>,
    /// Whether a merge of its journal's files waits for room on the disk; absent if none does.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub skips_merges: bool,
}

/// A host name whose lookup fails or is slow.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct LookupProblem {
    /// The name.
    pub host: String,
    /// What is wrong, for people.
    pub error: String,
    /// Whether the node has an address for it nevertheless.
    pub has_address: bool,
}

/// When a node's disk is full, at the journal's recent growth.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct DiskForecast {
    /// The whole days until then.
    pub days_left: u32,
    /// That growth.
    pub bytes_per_day: u64,
    /// Whether the node then drops its oldest usage records and goes on. Otherwise it stops.
    pub drops_records: bool,
}

/// A node keeps fewer days than is set.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct ShortPast {
    /// How many closed days it keeps.
    pub days: u32,
    /// How many it should keep.
    pub retention_days: u32,
    /// The size of its audit records, which are never dropped.
    pub audit_bytes: u64,
    /// The limit for all records.
    pub retention_bytes: u64,
    /// Whether the days were dropped because a disk was nearly full, and not by that limit.
    #[serde(default)]
    pub dropped_for_room: bool,
}

/// An unused ticket.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct OpenTicket {
    /// The id that the node will have.
    pub node: u64,
    /// When it ends.
    pub expires: Timestamp,
}

/// A ticket.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct Ticket {
    /// The id that the node will have.
    pub node: u64,
    /// The cluster's id.
    pub cluster_id: String,
    /// The cluster as its CA names it: by the id that it began with. Version 0.1 does not tell.
    #[cfg_attr(feature = "server", schema(value_type = String, required = true))]
    pub authority: Option<String>,
    /// When it ends.
    pub expires: Timestamp,
    /// The members to ask.
    pub members: Vec<Member>,
}

string_enum! {
    /// A member's part in the cluster.
    pub enum MemberRole {
        /// It leads.
        Leader = "leader",
        /// It votes.
        Follower = "follower",
        /// It gets the log, and does not vote.
        Learner = "learner",
        /// The question was about the past, and the journal does not say.
        Unknown = "unknown",
    }
}
