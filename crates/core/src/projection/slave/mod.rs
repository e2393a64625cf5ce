//! Slaves: their usage, pools, warnings and features.
//!
//! A slave can have a pool in every stack, but its usage only counts in the active group. Its *features* are the
//! product functions that its licenses enable. Searching is turned off while it is in violation. The *license master*
//! is the cluster itself, which one vendor's API lists as a slave.

pub mod host_name;
pub mod search;

use std::collections::BTreeSet;
use std::ops::Bound;
use std::sync::Arc;

use smallvec::SmallVec;

use crate::domain::license::warning::{self, Features};
use crate::domain::name::Name;
use crate::domain::pool::{Pool, PoolUid};
use crate::domain::slave::{Level, Slave};
use crate::domain::state::State;
use crate::domain::time::Day;
use crate::domain::usage::{self, level, placement};

/// The status of a slave.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum SlaveStatus {
    /// The slave is reporting.
    Active,
    /// The slave has not reported for longer than the settings allow.
    Silent,
    /// The slave needs a pool, but is in none of the active group.
    Orphan,
    /// The slave has too many warnings.
    Violating,
}

impl SlaveStatus {
    /// All variants.
    pub const ALL: [SlaveStatus; 4] =
        [SlaveStatus::Active, SlaveStatus::Silent, SlaveStatus::Orphan, SlaveStatus::Violating];

    /// Returns the name used in responses.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            SlaveStatus::Active => "active",
            SlaveStatus::Silent => "silent",
            SlaveStatus::Orphan => "orphan",
            SlaveStatus::Violating => "violating",
        }
    }
}

/// A list that mostly has one element, and then needs no heap allocation.
pub type InlineVec<T> = SmallVec<T, 1>;

/// A slave.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SlaveView<'a> {
    /// As stored in the state.
    pub slave: &'a Arc<Slave>,
    /// Bytes today, in all pools and in none.
    pub used_bytes: u64,
    /// Bytes today of sourcetypes that its stack does not allow.
    pub disallowed_bytes: u64,
    pub levels: &'a [Level],
    /// Bytes today by the name of the pool, in order. Deleted pools have their last name; usage in no pool has an empty
    /// one.
    pub used_by_pool: InlineVec<(Name, u64)>,
    /// The current warnings: the day, and the pool that exceeded its quota.
    pub warnings: Vec<(Day, PoolUid)>,
    /// The slave's pool in the active group, if any.
    pub active_pool: Option<&'a Name>,
    /// The slave's pool in each stack, including stacks of inactive groups.
    pub pools: InlineVec<&'a Name>,
    pub status: SlaveStatus,
    /// True if it has too many warnings.
    pub in_violation: bool,
    pub features: Features,
}

impl SlaveView<'_> {
    /// Removes the names of all other pools, and the slave's usage in them.
    #[must_use]
    pub fn within(mut self, state: &State, pools: &BTreeSet<Name>) -> Self {
        self.used_by_pool.clear();
        if self.slave.used.day == state.calendar.today {
            for (uid, bytes) in &self.slave.by_pool {
                if let Some(uid) = uid
                    && let Some(name) = state.pools.names.get(uid)
                    && pools.contains(name)
                {
                    self.used_by_pool.push((name.clone(), *bytes));
                }
            }
        }
        self.used_by_pool.sort_unstable();

        self.used_bytes = self.used_by_pool.iter().map(|(_, bytes)| bytes).sum();
        self.disallowed_bytes = self.disallowed_bytes.min(self.used_bytes);
        self.pools.retain(|name| pools.contains(*name));
        self
    }
}

/// Returns all slaves, ordered by GUID and starting after `after`.
pub fn slaves<'a>(state: &'a State, after: Option<&str>) -> impl Iterator<Item = SlaveView<'a>> + use<'a> {
    let from = after.map_or(Bound::Unbounded, Bound::Excluded);
    state.slaves.range(from, Bound::Unbounded).map(|slave| view(state, slave))
}

/// Returns the slave with this GUID, which must be spelled as it is stored.
#[must_use]
pub fn slave<'a>(state: &'a State, id: &str) -> Option<SlaveView<'a>> {
    state.slaves.get(id).map(|slave| view(state, slave))
}

/// Returns a slave's label; its GUID if it has none, or is not known.
#[must_use]
pub fn label<'a>(state: &'a State, id: &'a str) -> &'a str {
    state.slaves.get(id).map(|slave| slave.label.as_str()).filter(|label| !label.trim().is_empty()).unwrap_or(id)
}

/// Returns false for a slave that reports only levels, because a pool only counts bytes.
#[must_use]
pub fn needs_pool(slave: &Slave) -> bool {
    slave.levels.is_empty() || slave.used.bytes > 0
}

pub(super) fn view<'a>(state: &'a State, slave: &'a Arc<Slave>) -> SlaveView<'a> {
    let today = state.calendar.today;
    let active_pool = placement::pool_of(state, &slave.id, &slave.requested_pool).map(|pool| &pool.name);
    let warnings = warning::of_slave(state, slave);
    let in_violation = warning::is_violating(state, slave, warnings.len());

    let status = if usage::is_silent(state, slave) {
        SlaveStatus::Silent
    } else if active_pool.is_none() && needs_pool(slave) {
        SlaveStatus::Orphan
    } else if in_violation {
        SlaveStatus::Violating
    } else {
        SlaveStatus::Active
    };

    SlaveView {
        slave,
        used_bytes: slave.used.on(today),
        disallowed_bytes: slave.disallowed.on(today),
        levels: level::of_slave(state, slave),
        used_by_pool: used_by_pool(state, slave),
        warnings,
        active_pool,
        pools: pools_of(state, &slave.id).map(|pool| &pool.name).collect(),
        status,
        in_violation,
        features: Features::when(state, in_violation),
    }
}

/// Returns the GUID under which the license master appears as its own slave. This is the cluster's id, so it is the
/// same on every node.
#[must_use]
pub fn master_id(state: &State) -> Name {
    state.cluster_id.to_uppercase().into()
}

/// An instance's own view of its license.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LocalView {
    pub id: Name,
    /// The display name.
    pub label: Name,
    /// The number of current warnings.
    pub warnings: usize,
    /// The features that the instance may use.
    pub features: Features,
}

/// Returns a slave's view of its license, or the license master's own view if `slave` is `None`. The license master
/// reports no usage, and has the warnings of its pool.
#[must_use]
pub fn local(state: &State, slave: Option<&Slave>) -> LocalView {
    if let Some(slave) = slave {
        let warnings = warning::of_slave(state, slave).len();
        let features = Features::when(state, warning::is_violating(state, slave, warnings));
        return LocalView { id: slave.id.clone(), label: slave.label.clone(), warnings, features };
    }

    let id = master_id(state);
    let no_requested_pool = "";
    let pool = placement::pool_of(state, &id, no_requested_pool);
    let warnings = pool.map_or(0, |pool| warning::pool_days(state, pool.uid).len());
    let stack = pool.and_then(|pool| state.licensing.stacks.get(&pool.stack));
    let violating =
        stack.is_some_and(|stack| warning::is_violation(stack, warnings) || warning::affects_all(state, stack));
    LocalView { id, label: state.cluster_name.clone(), warnings, features: Features::when(state, violating) }
}

/// Returns a slave's pool in each stack, whether it has reported or not.
pub fn pools_of<'a>(state: &'a State, id: &str) -> impl Iterator<Item = &'a Pool> {
    state.licensing.stacks.keys().filter_map(move |stack| placement::pool_in(state, stack, id))
}

fn used_by_pool(state: &State, slave: &Slave) -> InlineVec<(Name, u64)> {
    if slave.used.day != state.calendar.today {
        return InlineVec::new();
    }

    let name = |uid: &Option<PoolUid>| {
        uid.and_then(|uid| state.pools.histories.get(&uid)).map_or_default(|history| history.name.clone())
    };
    let mut used: InlineVec<_> = slave.by_pool.iter().map(|(uid, bytes)| (name(uid), *bytes)).collect();
    used.sort_unstable();

    // A pool that was deleted and created again has a new id and the same name.
    used.dedup_by(|(name, bytes), (previous_name, sum)| {
        let is_same = name == previous_name;
        if is_same {
            *sum += *bytes;
        }
        is_same
    });
    used
}
