//! The state, which is everything that a decision may read. It changes only when a record is applied.

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::account::state::Accounts;
use super::accounting::Accounting;
use super::cluster::backup::Backups;
use super::cluster::node::Nodes;
use super::cluster::policy::{Choice, Policy};
use super::cluster::restore::Ancestor;
use super::cluster::settings::Settings;
use super::engine::replies::Replies;
use super::fair_use::FairUse;
use super::gate::Gates;
use super::job::state::Jobs;
use super::license::state::Licensing;
use super::name::{Map, Name};
use super::pool::Pools;
use super::rules::Rules;
use super::seat::state::Seats;
use super::slave::table::Slaves;
use super::source::Source;
use super::time::{Calendar, Moment};
use super::usage::day::Usage;
use super::usage::placement::Placements;
use super::usage::report_ids::ReportIds;
use crate::codec::sha256::Hash;

/// The rules of the first release. Every cluster starts with them, and a new cluster then adopts the latest rules.
pub const FIRST_RULES: Rules = Rules::new(5);
/// The rules introduced in version 0.2. See [`Rules`] for what each version changes.
pub const RULES_6: Rules = Rules::new(6);
/// The rules introduced in version 0.3.
pub const RULES_7: Rules = Rules::new(7);
/// The rules introduced in version 0.4.
pub const RULES_8: Rules = Rules::new(8);
/// The rules introduced in version 0.5.
pub const RULES_9: Rules = Rules::new(9);
/// The rules introduced in version 0.6.
pub const RULES_10: Rules = Rules::new(10);
/// The rules introduced in version 0.7.
pub const RULES_11: Rules = Rules::new(11);
/// The rules introduced in version 0.8.
pub const RULES_12: Rules = Rules::new(12);
/// The rules introduced in version 0.9.
pub const RULES_13: Rules = Rules::new(13);
/// The rules introduced in version 0.10.
pub const RULES_14: Rules = Rules::new(14);
/// The rules introduced in version 0.11.
pub const RULES_15: Rules = Rules::new(15);
/// The rules introduced in version 0.12.
pub const RULES_16: Rules = Rules::new(16);
/// The rules introduced in version 0.13.
pub const RULES_17: Rules = Rules::new(17);
/// The rules introduced in version 0.14.
pub const RULES_18: Rules = Rules::new(18);
/// The rules introduced in version 0.15.
pub const RULES_19: Rules = Rules::new(19);
/// The rules introduced in version 0.16.
pub const RULES_20: Rules = Rules::new(20);
/// The latest rules that this build supports.
pub const NEWEST_RULES: Rules = RULES_20;
/// The oldest rules under which a cluster serves clients' writes: those of the previous release. A cluster that is below
/// them adopts them by itself. Older rules only decide the log entries that came before that.
pub const OLDEST_SERVED_RULES: Rules = RULES_19;
/// A cluster adopts a release's rules by itself once every member has run that release for this long.
pub const FINALIZE_AFTER: Duration = Duration::from_secs(7 * 86_400);

/// The latest hashes of the journal's two hash chains, and the position that they reach.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Heads {
    /// The last record's position; 0 before the first.
    pub seq: u64,
    /// Head of the audit chain.
    pub audit: Hash,
    /// Head of the current day's bulk chain; zero before its first record.
    pub bulk: Hash,
}

/// The whole state, which is empty before the first record. Every collection is persistent, so a clone is a cheap
/// frozen view.
///
/// Checkpoints store the fields in this order, with nested structs flattened. Fields may be regrouped but not
/// reordered.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct State {
    pub heads: Heads,
    /// Cluster time: the latest stamp that was applied.
    pub now: Moment,
    /// The license days around now; the current day is `calendar.today`.
    pub calendar: Calendar,
    /// The cluster's id; empty before the cluster is initialized.
    pub cluster_id: Name,
    /// The cluster's display name.
    pub cluster_name: Name,
    /// The rules in force.
    pub rules: Rules,
    pub settings: Settings,

    /// Issuer keys, licenses and stacks.
    pub licensing: Licensing,
    pub pools: Pools,
    /// Slaves by GUID.
    pub slaves: Slaves,
    /// The current and past pools of all slaves.
    pub placements: Placements,
    /// Remembered ids of usage reports.
    pub report_ids: ReportIds,
    /// Usage of the current day and of closed ones.
    pub usage: Usage,
    /// Users, roles, tokens, lockouts and user groups.
    pub accounts: Accounts,
    /// Nodes, and tickets for new ones.
    pub nodes: Nodes,
    /// Recent replies, remembered so that no request is executed twice.
    pub replies: Replies,

    // The rest is stored in separate chunks of a checkpoint, so that checkpoints of the first release stay readable.
    /// Seats: types, sessions, queues.
    #[serde(skip)]
    pub seats: Arc<Seats>,
    /// The daily figures for statements.
    #[serde(skip)]
    pub accounting: Accounting,
    /// Jobs on seats.
    #[serde(skip)]
    pub jobs: Arc<Jobs>,
    /// The policies that operators set. Any other policy has its first choice.
    #[serde(skip)]
    pub policies: Map<Policy, Choice>,
    /// Number of times that an administrator has set cluster time.
    #[serde(skip)]
    pub times_set: u32,
    /// The backup schedule, and the results of recent backups.
    #[serde(skip)]
    pub backups: Arc<Backups>,
    /// The clusters that this one was restored from, most recent first.
    #[serde(skip)]
    pub ancestors: Arc<Vec<Ancestor>>,
    /// The data reported about other license servers, by source name.
    #[serde(skip)]
    pub sources: Map<Name, Arc<Source>>,
    /// Each account's consumption of its limits.
    #[serde(skip)]
    pub fair_use: FairUse,
    /// The gates of pools, and the agents that operate them.
    #[serde(skip)]
    pub gates: Arc<Gates>,
}

impl State {
    /// Returns the name in the cluster's CA and certificates, which is the cluster's original id.
    #[must_use]
    pub fn authority(&self) -> &Name {
        self.ancestors.last().map_or(&self.cluster_id, |first| &first.cluster_id)
    }
}
