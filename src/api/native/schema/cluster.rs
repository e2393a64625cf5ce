//! The cluster, its settings and its journal.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

use super::{Ancestor, Backups, Explanation};

/// The cluster's settings.
#[derive(Debug, Serialize, ToSchema)]
pub struct Settings {
    /// The zone whose midnight ends the license day.
    pub zone: String,
    /// When the open day ends; absent in the journal.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub day_ends: Option<String>,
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
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub policies: BTreeMap<&'static str, &'static str>,
}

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
    /// The time between two scheduled backups; 0 ends them.
    pub backup_every_ms: Option<u64>,
    /// How many scheduled backups each node keeps.
    pub backup_keep: Option<u32>,
}

/// The cluster as the answering node knows it.
#[derive(Debug, Serialize, ToSchema)]
pub struct Cluster {
    /// Its id.
    pub cluster_id: String,
    /// What people call it.
    pub name: String,
    /// The answering node.
    pub node: u64,
    /// The leader; null when none is known.
    pub leader: Option<u64>,
    /// How long no majority has confirmed a leader to the answering node; absent while one does, and writes are taken.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub quorum_lost_ms: Option<u64>,
    /// Whether the answering node was removed from the cluster; absent if not.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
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
    pub time: String,
    /// By how many milliseconds the clocks of a majority of nodes are ahead of cluster time; null if no majority
    /// agrees.
    pub clocks_ahead_ms: Option<i64>,
    /// Whether cluster time is so far off that an administrator must set it.
    pub must_set_time: bool,
    /// The open license day.
    pub day: String,
    /// When it ends.
    pub day_ends: String,
    /// The rules that decide.
    pub rules: u32,
    /// The active license group.
    pub active_group: String,
    /// Tickets that were not used yet.
    pub tickets: Vec<OpenTicket>,
    /// What became of the last backups.
    pub backups: Backups,
    /// The clusters that this one was restored from, the newest first; absent if there are none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub restored_from: Vec<Ancestor>,
}

/// One member.
#[derive(Debug, Default, Serialize, ToSchema)]
pub struct Member {
    /// Its id.
    pub id: u64,
    /// Its name.
    pub name: String,
    /// `leader`, `follower` or `learner`; with `at`, `unknown`.
    pub role: &'static str,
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
    pub down_since: Option<String>,
    /// The version that it runs, if it was heard of.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// The newest rules that it knows, if it was heard of.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub newest_rules: Option<u32>,
    /// When the first of its certificates from the cluster's CA ends, if it was heard of.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub certificates_end: Option<String>,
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
    /// How long its disk has been hanging; absent while it does not.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub disk_hangs_ms: Option<u64>,
    /// The names of its first damaged files; absent if none is known.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub damaged_files: Vec<String>,
    /// Why the leader cannot give it the snapshot that it needs; absent otherwise.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub snapshot_error: Option<String>,
    /// Present if it has dropped days that `retention_days` would still keep.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub short_past: Option<ShortPast>,
}

/// A node keeps fewer days than is set.
#[derive(Debug, Serialize, ToSchema)]
pub struct ShortPast {
    /// How many closed days it keeps.
    pub days: u32,
    /// How many it should keep.
    pub retention_days: u32,
    /// The size of its audit records, which are never dropped.
    pub audit_bytes: u64,
    /// The limit for all records.
    pub retention_bytes: u64,
}

/// What the answering node found in some of its files.
#[derive(Debug, Serialize, ToSchema)]
pub struct Checksums {
    /// The size of the files that were read.
    pub bytes: u64,
    /// The value of `after` for the next files; null after the last.
    pub next: Option<u64>,
    /// All damaged files that the node knows of, and what is wrong with each.
    pub damaged_files: BTreeMap<String, String>,
}

/// An unused ticket.
#[derive(Debug, Serialize, ToSchema)]
pub struct OpenTicket {
    /// The id that the node will have.
    pub node: u64,
    /// When it ends.
    pub expires: String,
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

/// A ticket.
#[derive(Debug, Serialize, ToSchema)]
pub struct Ticket {
    /// The id that the node will have.
    pub node: u64,
    /// The cluster's id.
    pub cluster_id: String,
    /// The cluster as its CA names it: by the id that it began with.
    pub authority: String,
    /// When it ends.
    pub expires: String,
    /// The members to ask.
    pub members: Vec<Member>,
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

/// The journal's digest at a position.
#[derive(Debug, Serialize, ToSchema)]
pub struct Digest {
    /// The position.
    pub seq: u64,
    /// The digest: covers every record up to and with it.
    pub digest: String,
}

/// Some records.
#[derive(Debug, Serialize, ToSchema)]
pub struct JournalPage {
    /// The cluster's id. Give it as `cluster` in the next request: after a restore, positions mean other records.
    pub cluster_id: String,
    /// In order.
    pub records: Vec<JournalRecord>,
    /// Ask for what is after this next.
    pub next: u64,
    /// Only in an answer to `before`: the search came back to this position. Ask with `before` for what is earlier; at
    /// 1 there is nothing left.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub previous: Option<u64>,
}

/// Where a request came from, and why.
#[derive(Debug, Serialize, ToSchema)]
pub struct Origin {
    /// The request's id, as its answer named it.
    pub request_id: String,
    /// The client's address.
    pub address: String,
    /// What the client calls itself.
    pub client: String,
    /// Why a person did it, if it said so.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub reason: String,
}

/// What a refused request was about.
#[derive(Debug, Serialize, ToSchema)]
pub struct Asked {
    /// The name of what it was about.
    pub object: String,
    /// The numbers that were asked for.
    pub numbers: BTreeMap<String, u64>,
}

/// One record.
#[derive(Debug, Serialize, ToSchema)]
pub struct JournalRecord {
    /// Its position.
    pub seq: u64,
    /// Cluster time at which it was applied.
    pub time: String,
    /// Who wanted it; `system` for the cluster itself.
    pub actor: String,
    /// By which credential: `password`, `token` or `system`.
    pub credential: &'static str,
    /// The token's id.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub token_id: Option<u64>,
    /// What kind of command it answers.
    pub command: &'static str,
    /// `done`, `refused` or `repeated`.
    pub outcome: &'static str,
    /// What happened.
    pub events: Vec<Value>,
    /// Why a rule said no.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub refusal: Option<Value>,
    /// For a repeated request: the record that answered it first.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub repeats: Option<u64>,
    /// `audit` or `bulk`.
    pub class: &'static str,
    /// Where the request came from, and why; not for usage, heartbeats, and what the cluster does by itself.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub origin: Option<Origin>,
    /// What was refused.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub asked: Option<Asked>,
    /// The journal's digest up to and with this record.
    pub digest: String,
    /// Why it came out so; only with `explain=true`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub explanation: Option<Explanation>,
}
