//! What the agent knows about its pools' quotas. It is stored in the state directory, so that a restarted agent keeps
//! its gates closed, and reopens them on time, without the cluster.
//!
//! The agent writes the states of the teams' gates to a file, and announces changes by running a command. For example,
//! with a budget of 100 GB, `near_at` 90% and `close_at` 98%, the gate is near from 90 GB, and closed from 98 GB until
//! the license day ends.

use std::collections::BTreeMap;
use std::fmt;

use quartermaster_core::domain::gate::policy::{GatePolicy, PolicyChange, WHOLE};
use quartermaster_core::domain::pool::AUTOMATIC_PREFIX;
use quartermaster_types::api::{PoolHeadroom, Timestamp};
use serde::{Deserialize, Serialize};

use crate::config::gate::Thresholds;
use crate::spool::disk::Disk;

/// The file in the state directory.
pub(super) const NAME: &str = "budget";
/// If the clock is set back to more than this before the last response, the end of the day is no longer known.
const MAX_CLOCK_STEP_MS: u64 = 60_000;

/// The state of a team's gate.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum GateState {
    /// The pool has room, or its usage is unknown.
    #[default]
    Open,
    /// The pool has reached `near_at`.
    Near,
    /// The pool has reached `close_at`.
    Closed,
}

impl GateState {
    /// Returns the state of a pool's gate. The agent's own thresholds replace those of the pool.
    pub(super) fn of(name: &str, pool: &PoolHeadroom, own: Thresholds) -> GateState {
        let Some(budget) = budget(name, pool) else { return GateState::Open };
        let policy = pool.gate.map_or_else(GatePolicy::default, |gate| GatePolicy {
            near_at: gate.near_at.0,
            close_at: gate.close_at.0,
            warn_only: gate.warn_only,
        });
        let policy = policy.with(PolicyChange { near_at: own.near_at, close_at: own.close_at, warn_only: None });

        // A threshold is a share of the budget, in which `WHOLE` stands for 100%.
        let used = u128::from(pool.used_bytes) * u128::from(WHOLE);
        let has_reached = |share: u64| used > 0 && used >= u128::from(budget) * u128::from(share);
        if has_reached(policy.close_at) && !policy.warn_only {
            GateState::Closed
        } else if has_reached(policy.near_at.min(policy.close_at)) {
            GateState::Near
        } else {
            GateState::Open
        }
    }
}

/// Returns the budget that currently limits a pool, if any.
pub(super) fn budget(name: &str, pool: &PoolHeadroom) -> Option<u64> {
    match pool.gate {
        // An operator has opened the gate. The agent does not check `open_until` against its clock, so the gate stays
        // open until a response no longer has that field.
        Some(gate) if gate.open_until.is_some() => None,
        Some(gate) => gate.budget_bytes,
        // The record that an agent of version 0.4 has saved has no gate settings, so the quota serves as the budget. A
        // quota of zero, or that of an automatically created pool, was probably not meant as one.
        None if pool.quota_bytes == 0 || name.starts_with(AUTOMATIC_PREFIX) => None,
        None => Some(pool.quota_bytes),
    }
}

impl fmt::Display for GateState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            GateState::Open => "open",
            GateState::Near => "near",
            GateState::Closed => "closed",
        })
    }
}

/// A team's entry in the gate's file.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Entry {
    pub(crate) state: GateState,
    /// The end of the license day in Unix seconds, or 0 if the gate is open.
    pub(crate) until: u64,
}

/// The entries by team.
pub(crate) type Entries = BTreeMap<String, Entry>;

/// The cluster's last response, and what the gate has made of it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Record {
    /// The time of the cluster's last response, on this machine's clock.
    pub(crate) checked_ms: Option<u64>,
    /// The end of the license day on the cluster's clock.
    pub(crate) day_ends: Timestamp,
    /// The same moment on this machine's clock.
    pub(super) expires_ms: u64,
    pub(super) pools: BTreeMap<String, PoolHeadroom>,
    /// The pool of each team, or of each slave that does not belong to a team.
    pub(crate) teams: BTreeMap<String, String>,
    /// The slave of each entry in `teams`.
    pub(super) slaves: BTreeMap<String, String>,
    /// `None` if there is no gate.
    pub(super) thresholds: Option<Thresholds>,
    /// The entries that the command has been told about, apart from open ones. `None` means that the command started
    /// but did not succeed, so it may or may not have acted.
    pub(super) announced: BTreeMap<String, Option<Entry>>,
    pub(crate) check_problem: Option<String>,
    pub(crate) file_problem: Option<String>,
    pub(crate) command_problem: Option<String>,
}

impl Record {
    /// Reads the record. If it is missing or damaged, all gates are open until the cluster responds.
    pub(crate) fn read(disk: &Disk) -> Record {
        disk.read_json(NAME).unwrap_or_default()
    }

    /// Returns the pools' usage, unless it belongs to a day that has ended.
    pub(crate) fn pools(&self, now_ms: u64) -> Option<&BTreeMap<String, PoolHeadroom>> {
        let earliest = self.checked_ms?.saturating_sub(MAX_CLOCK_STEP_MS);
        (earliest..self.expires_ms).contains(&now_ms).then_some(&self.pools)
    }

    /// Returns each team's entry, or nothing if there is no gate.
    pub(crate) fn entries(&self, now_ms: u64) -> Entries {
        let Some(thresholds) = self.thresholds else { return Entries::new() };
        let pools = self.pools(now_ms);
        let entry = |name: &String| {
            let pool = pools.and_then(|pools| pools.get(name));
            match pool.map_or(GateState::Open, |pool| GateState::of(name, pool, thresholds)) {
                GateState::Open => Entry::default(),
                state => Entry { state, until: self.day_ends.millis() / 1_000 },
            }
        };
        self.teams.iter().map(|(team, pool)| (team.clone(), entry(pool))).collect()
    }
}
