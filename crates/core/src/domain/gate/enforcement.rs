//! The states that agents enforce on the current license day, and the journal's record of them.
//!
//! Each agent reports the state of the gate that it enforces for a pool, and the strictest one counts. When that
//! changes, the pool is *unrecorded* until `next_change` has put the change into the journal.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::agent::AgentKey;
use super::{Entry, GateEvent};
use crate::domain::command::CommandKind;
use crate::domain::event::Event;
use crate::domain::name::{Map, Set};
use crate::domain::pool::{Pool, PoolUid};
use crate::domain::state::State;
use crate::domain::time::Moment;

/// Maximum number of a pool's changes per day that become audit records. Those are kept forever, and any reporter can
/// cause a change, so further ones become bulk records.
pub const MAX_AUDITED_CHANGES: u32 = 20;

/// The state of a gate, ordered by strictness.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum GateState {
    #[default]
    Open,
    /// The pool is close to its budget.
    Near,
    Closed,
}

impl GateState {
    /// Returns the name used in responses and metrics.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            GateState::Open => "open",
            GateState::Near => "near",
            GateState::Closed => "closed",
        }
    }
}

/// The gates that one agent reports as `Near` or `Closed`, sorted by pool.
pub type EnforcedGates = Arc<Vec<(PoolUid, GateState)>>;

/// The latest change of a pool in the journal.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordedChange {
    state: GateState,
    at: Moment,
    /// The number of changes today.
    changes: u32,
}

/// The gates that are not open today.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Enforcement {
    by_agent: Map<AgentKey, EnforcedGates>,
    recorded: Map<PoolUid, RecordedChange>,
    /// The number of agents that enforce each state. Derived from `by_agent`.
    counts: Map<(PoolUid, GateState), u64>,
    /// The pools whose state differs from the recorded one. Derived from the other fields.
    unrecorded: Set<PoolUid>,
}

impl Enforcement {
    /// Returns what an agent enforces.
    #[must_use]
    pub fn of_agent(&self, key: &AgentKey) -> &[(PoolUid, GateState)] {
        self.by_agent.get(key).map_or(&[], |pools| pools)
    }

    /// Returns the time of a pool's latest recorded change.
    #[must_use]
    pub fn changed_at(&self, pool: PoolUid) -> Option<Moment> {
        self.recorded.get(&pool).map(|recorded| recorded.at)
    }

    fn strictest(&self, pool: PoolUid) -> GateState {
        let is_enforced = |state: &GateState| self.counts.contains_key(&(pool, *state));
        [GateState::Closed, GateState::Near].into_iter().find(is_enforced).unwrap_or_default()
    }

    pub(super) fn has_unrecorded(&self) -> bool {
        !self.unrecorded.is_empty()
    }

    pub(super) fn entries(&self) -> impl Iterator<Item = Entry> {
        // The ignored fields are rebuilt.
        let Enforcement { by_agent, recorded, counts: _, unrecorded: _ } = self;
        let enforced = by_agent.iter().map(|(key, pools)| Entry::Enforced(key.clone(), Arc::clone(pools)));
        enforced.chain(recorded.iter().map(|(pool, recorded)| Entry::Recorded(*pool, *recorded)))
    }

    /// Replaces what an agent enforces.
    pub(super) fn set(&mut self, key: &AgentKey, pools: EnforcedGates) {
        let before = self.by_agent.remove(key).unwrap_or_default();
        for gate in before.iter() {
            if let Some(count) = self.counts.remove(gate)
                && count > 1
            {
                self.counts.insert(*gate, count - 1);
            }
        }
        for gate in pools.iter() {
            *self.counts.entry(*gate).or_default() += 1;
        }

        for (pool, _) in before.iter().chain(pools.iter()) {
            self.update_unrecorded(*pool);
        }
        if !pools.is_empty() {
            self.by_agent.insert(key.clone(), pools);
        }
    }

    pub(super) fn record(&mut self, pool: PoolUid, state: GateState, at: Moment) {
        let changes = self.recorded(pool).changes.saturating_add(1);
        self.set_recorded(pool, RecordedChange { state, at, changes });
    }

    pub(super) fn set_recorded(&mut self, pool: PoolUid, recorded: RecordedChange) {
        self.recorded.insert(pool, recorded);
        self.update_unrecorded(pool);
    }

    pub(super) fn remove_pool(&mut self, pool: PoolUid) {
        for (key, pools) in self.by_agent.clone() {
            if pools.binary_search_by_key(&pool, |(uid, _)| *uid).is_ok() {
                self.set(&key, Arc::new(pools.iter().copied().filter(|(uid, _)| *uid != pool).collect()));
            }
        }
        self.recorded.remove(&pool);
        self.unrecorded.remove(&pool);
    }

    fn recorded(&self, pool: PoolUid) -> RecordedChange {
        self.recorded.get(&pool).copied().unwrap_or_default()
    }

    fn update_unrecorded(&mut self, pool: PoolUid) {
        if self.strictest(pool) == self.recorded(pool).state {
            self.unrecorded.remove(&pool);
        } else {
            self.unrecorded.insert(pool);
        }
    }
}

/// Returns the strictest state that any agent enforces for a pool.
#[must_use]
pub fn state_of(state: &State, pool: &Pool) -> GateState {
    // Agents reopen their gates at midnight even if the cluster cannot close the day.
    if state.now >= state.calendar.ends {
        return GateState::Open;
    }
    state.gates.today.strictest(pool.uid)
}

/// Returns the record for one pool whose state has changed.
pub(super) fn next_change(state: &State) -> Option<(CommandKind, Vec<Event>)> {
    let today = &state.gates.today;
    let uid = *today.unrecorded.get_min()?;
    let pool = state.pools.names.get(&uid)?.clone();

    let is_audited = today.recorded(uid).changes < MAX_AUDITED_CHANGES;
    // The kind decides how long a record is kept: `ChangeGate` makes an audit record, and `PassTime` a bulk record.
    let kind = if is_audited { CommandKind::ChangeGate } else { CommandKind::PassTime };
    Some((kind, vec![GateEvent::Changed { pool, state: today.strictest(uid), until: state.calendar.ends }.into()]))
}
