//! The state: everything that a decision may read. Only applying records changes it.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::account::state::Accounts;
use super::replies::Replies;
use super::cluster::backup::Backups;
use super::cluster::node::Nodes;
use super::cluster::policy::{Choice, Policy};
use super::cluster::restore::Ancestor;
use super::cluster::settings::Settings;
use super::fair_use::FairUse;
use super::job::state::Jobs;
use super::license::state::Licensing;
use super::name::{Hash, Map, Name};
use super::pool::Pools;
use super::seat::state::Seats;
use super::slave::table::Slaves;
use super::source::Source;
use super::time::{Calendar, Moment};
use super::usage::day::Usage;
use super::usage::placement::Placements;
use super::usage::report_ids::ReportIds;

/// The rules that every cluster begins with: those of the first release. A new cluster adopts the newest right after.
pub const FIRST_RULES: u32 = 5;
/// The rules that version 0.2 brought. Under older ones there may be nodes that cannot read the details of requests
/// and records, such as their origin.
pub const RULES_6: u32 = 6;
/// The rules that version 0.3 brought; docs/formats.md lists what they change.
pub const RULES_7: u32 = 7;
/// The rules that version 0.4 brought; docs/formats.md lists what they change.
pub const RULES_8: u32 = 8;
/// The newest rules that this build knows.
pub const NEWEST_RULES: u32 = RULES_8;

/// The heads of the two chains, and the position that they reach.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Heads {
    /// The last record's position; 0 before the first.
    pub seq: u64,
    /// Head of the audit chain.
    pub audit: Hash,
    /// Head of the open day's bulk chain; zero before its first record.
    pub bulk: Hash,
}

/// The whole state, by topic. Empty before the first record. Every collection is persistent: a clone is a frozen view.
///
/// Checkpoints hold the fields in this order, and nested structs in line: only the order of all fields matters, not how
/// they are grouped.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct State {
    /// The chains.
    pub heads: Heads,
    /// Cluster time: the latest stamp that was applied.
    pub now: Moment,
    /// The license days around now; the open day is `calendar.today`.
    pub calendar: Calendar,
    /// The cluster's id; empty before the cluster is initialized.
    pub cluster_id: Name,
    /// What people call the cluster.
    pub cluster_name: Name,
    /// The rules in force.
    pub rules: u32,
    /// Cluster settings.
    pub settings: Settings,

    /// Issuer keys, licenses and stacks.
    pub licensing: Licensing,
    /// Pools.
    pub pools: Pools,
    /// Slaves by GUID.
    pub slaves: Slaves,
    /// Which slave is or was in which pool.
    pub placements: Placements,
    /// Remembered ids of usage reports.
    pub report_ids: ReportIds,
    /// Usage of the open day and of closed ones.
    pub usage: Usage,
    /// Users, roles, tokens, lock-outs and user groups.
    pub accounts: Accounts,
    /// Nodes, and tickets for new ones.
    pub nodes: Nodes,
    /// What was answered, so that it is not done twice.
    pub replies: Replies,

    // The rest is stored in separate chunks of a checkpoint, so that checkpoints of the first release stay readable.
    /// Seats: types, sessions, queues.
    #[serde(skip)]
    pub seats: Arc<Seats>,
    /// Jobs on seats.
    #[serde(skip)]
    pub jobs: Arc<Jobs>,
    /// The policies that operators set. Any other policy has its first choice.
    #[serde(skip)]
    pub policies: Map<Policy, Choice>,
    /// How often an administrator has set cluster time.
    #[serde(skip)]
    pub times_set: u32,
    /// When backups are made, and what became of the last ones.
    #[serde(skip)]
    pub backups: Arc<Backups>,
    /// The clusters that this one was restored from, the newest first.
    #[serde(skip)]
    pub ancestors: Arc<Vec<Ancestor>>,
    /// What other license servers said, by their names.
    #[serde(skip)]
    pub sources: Map<Name, Arc<Source>>,
    /// What each account has used of its limits.
    #[serde(skip)]
    pub fair_use: FairUse,
}

impl State {
    /// The name that the cluster's CA and certificates have: the id that the cluster began with.
    #[must_use]
    pub fn authority(&self) -> &Name {
        self.ancestors.last().map_or(&self.cluster_id, |first| &first.cluster_id)
    }
}
