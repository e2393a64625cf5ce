//! Warnings and violations, which are computed on demand from the days on which pools exceeded their quota.
//!
//! A slave in violation is told to disable searching. A slave's warnings follow from its placement history, which
//! slaves with the same past share.
//!
//! Warnings belong to slaves, so a slave keeps its warnings when it moves to another pool or another group becomes
//! active.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

use super::stack::Stack;
use crate::domain::event::Event;
use crate::domain::name::{Map, Name};
use crate::domain::pool;
use crate::domain::pool::PoolUid;
use crate::domain::slave::{Placement, Slave};
use crate::domain::state::State;
use crate::domain::time::Day;
use crate::domain::usage::placement;

/// Number of days for which a warning counts after its stack was removed. It matches the default window of licenses.
const WINDOW_WITHOUT_STACK: u32 = 30;

/// Features that a violation switches off: everything that searches. Indexing continues.
pub static SEARCH_FEATURES: LazyLock<[Name; 5]> =
    LazyLock::new(|| ["LocalSearch", "DistSearch", "RcvSearch", "ScheduledSearch", "Alerting"].map(Name::from));

/// Whether a feature works for a slave.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum FeatureStatus {
    /// The feature is available.
    Enabled,
    /// No valid license enables the feature.
    DisabledDueToLicense,
    /// Too many warnings.
    DisabledDueToViolation,
}

/// Returns the days in its stack's window on which a pool, existing or deleted, exceeded its quota.
#[must_use]
pub fn pool_days(state: &State, pool: PoolUid) -> Vec<Day> {
    state.pools.histories.get(&pool).map_or_default(|history| counting_days(state, history).to_vec())
}

/// Returns the days over quota that count against a pool: those within its stack's window and after the last reset.
#[must_use]
pub fn counting_days<'a>(state: &State, history: &'a pool::PoolHistory) -> &'a [Day] {
    if history.over_days.is_empty() {
        return &[];
    }
    let (window_days, reset) = match state.licensing.stacks.get(&history.stack) {
        Some(stack) => (stack.window_days, stack.reset),
        None if state.rules.expires_warnings_without_stack() => (WINDOW_WITHOUT_STACK, None),
        None => return &history.over_days,
    };

    let window_start = state.calendar.today.back(window_days);
    let no_longer_counts = |day: &Day| *day < window_start || reset.is_some_and(|through| *day <= through);
    &history.over_days[history.over_days.partition_point(no_longer_counts)..]
}

/// Returns the warnings of each slave with this history: the day, and the pool that exceeded its quota.
#[must_use]
pub fn of_placement(state: &State, history: &Placement) -> Vec<(Day, PoolUid)> {
    let mut warnings = Vec::new();

    // Each step of the history lasts until the day of the next one.
    let ends = history.steps.iter().skip(1).map(|(day, _)| Some(*day)).chain([None]);
    for ((from, pool), end) in history.steps.iter().zip(ends) {
        let Some(pool) = pool else { continue };
        let days = pool_days(state, *pool).into_iter();
        warnings.extend(days.filter(|day| day >= from && end.is_none_or(|end| *day < end)).map(|day| (day, *pool)));
    }
    warnings.sort_unstable();
    warnings.dedup();
    warnings
}

/// Returns a slave's warnings.
#[must_use]
pub fn of_slave(state: &State, slave: &Slave) -> Vec<(Day, PoolUid)> {
    state.placements.histories.get(slave.placement).map_or_default(|history| of_placement(state, history))
}

/// Returns true if this many warnings are a violation in this stack. A stack whose limit is 0 never enforces it.
#[must_use]
pub fn is_violation(stack: &Stack, warnings: usize) -> bool {
    stack.max_violations > 0 && warnings as u64 >= u64::from(stack.max_violations)
}

/// Returns true if one more warning would be a violation in this stack.
pub fn is_near_violation(stack: &Stack, warnings: usize) -> bool {
    is_violation(stack, warnings + 1)
}

/// Returns the first day on which too few of these warnings count for a violation, or `None` if they are too few now.
fn violation_end(state: &State, stack: &Stack, warnings: &[(Day, PoolUid)]) -> Option<Day> {
    if !is_violation(stack, warnings.len()) {
        return None;
    }

    // A slave that has moved can have warnings from stacks with different windows.
    let window = |pool| Some(state.licensing.stacks.get(&state.pools.histories.get(pool)?.stack)?.window_days);
    let mut expiries = Vec::new();
    for (day, pool) in warnings {
        expiries.push(Day((day.0 + 1).saturating_add(window(pool).unwrap_or(WINDOW_WITHOUT_STACK))));
    }
    expiries.sort_unstable();
    Some(expiries[warnings.len() - stack.max_violations as usize])
}

/// Returns true if a violation affects all slaves of a stack: one of its pools is in violation, and the whole stack
/// exceeds its quota today. While the stack is within its quota, only the pools in violation are affected.
#[must_use]
pub fn affects_all(state: &State, stack: &Stack) -> bool {
    stack.used.on(state.calendar.today) > stack.quota_bytes
        && state.pools.violating.values().any(|stack_id| *stack_id == stack.id)
}

/// Returns true if a pool has so many warnings that its slaves are in violation.
fn is_violating_pool(state: &State, pool: &pool::Pool) -> bool {
    let stack = state.licensing.stacks.get(&pool.stack);
    stack.is_some_and(|stack| is_violation(stack, pool_days(state, pool.uid).len()))
}

/// Computes `Pools::violating`, the existing pools in violation and their stacks. Visits all pools.
#[must_use]
pub fn violating_pools(state: &State) -> Map<PoolUid, Name> {
    let violating = state.pools.by_name.values().filter(|pool| is_violating_pool(state, pool));
    violating.map(|pool| (pool.uid, pool.stack.clone())).collect()
}

/// Computes `Pools::has_warnings`: whether any pool, existing or deleted, exceeded its quota on a remembered day.
/// Visits all pools.
#[must_use]
pub fn has_warnings(state: &State) -> bool {
    state.pools.histories.values().any(|history| !history.over_days.is_empty())
}

/// Updates `Pools::has_warnings` and `Pools::violating` after a pool exceeded its quota on one more day.
pub(in crate::domain) fn pool_warned(state: &mut State, uid: PoolUid) {
    state.pools.has_warnings = true;
    let pool = state.pools.names.get(&uid).and_then(|name| state.pools.by_name.get(name));
    if let Some(pool) = pool.filter(|pool| is_violating_pool(state, pool)) {
        state.pools.violating.insert(uid, pool.stack.clone());
    }
}

/// Recomputes `Pools::violating`, `Pools::has_warnings` and `Licensing::features` after an event that can
/// change all warnings at once, such as the end of a day or a change of a stack's terms.
pub(in crate::domain) fn refresh_after(state: &mut State, event: &Event) {
    let affects_all_warnings = matches!(
        event,
        Event::ClusterInitialized { .. }
            | Event::RulesAdopted { .. }
            | Event::KeyTrusted { .. }
            | Event::KeyDistrusted { .. }
            | Event::LicenseInstalled { .. }
            | Event::LicenseRemoved { .. }
            | Event::LicenseStarted { .. }
            | Event::LicenseExpired { .. }
            | Event::LicenseRevoked { .. }
            | Event::WarningsReset { .. }
            | Event::UsageCorrected(_)
            | Event::EstimatesDropped(_)
            | Event::GroupActivated { .. }
            | Event::DayClosed(_)
            | Event::CalendarChanged { .. }
            | Event::TimeSet { .. }
    );
    if affects_all_warnings {
        state.pools.violating = violating_pools(state);
        state.pools.has_warnings = has_warnings(state);
        state.licensing.features = known_features(state);
    }
}

/// Returns the stack whose terms apply to a slave: that of its pool, else the first of the active group.
#[must_use]
pub fn stack_of<'a>(state: &'a State, slave: &Slave) -> Option<&'a Stack> {
    match placement::pool_of(state, &slave.id, &slave.requested_pool) {
        Some(pool) => state.licensing.stacks.get(&pool.stack),
        None => state.licensing.active_stacks.first().and_then(|stack| state.licensing.stacks.get(stack)),
    }
}

/// Returns true if no slave with this many warnings can be in violation.
#[must_use]
pub fn cannot_violate(state: &State, warnings: usize) -> bool {
    state.pools.violating.is_empty() && warnings == 0
}

/// Returns true if a slave with this many warnings is in violation.
#[must_use]
pub fn is_violating(state: &State, slave: &Slave, warnings: usize) -> bool {
    !cannot_violate(state, warnings)
        && stack_of(state, slave).is_some_and(|stack| is_violation(stack, warnings) || affects_all(state, stack))
}

/// Computes `Licensing::features`: all features, and whether the active group's stacks enable them. Visits all stacks.
#[must_use]
pub fn known_features(state: &State) -> Arc<[(Name, bool)]> {
    let mut known: BTreeMap<&Name, bool> = SEARCH_FEATURES.iter().map(|feature| (feature, false)).collect();
    for stack in state.licensing.stacks.values() {
        let active = stack.group == state.licensing.active_group;
        for feature in &stack.features {
            *known.entry(feature).or_default() |= active;
        }
    }
    known.into_iter().map(|(feature, enabled)| (feature.clone(), enabled)).collect()
}

/// The features of one slave: those that its group's stacks enable, except those that a violation switches off.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Features {
    known: Arc<[(Name, bool)]>,
    violating: bool,
}

impl Features {
    /// Returns the features of a slave that is in violation, or of one that is not.
    #[must_use]
    pub fn when(state: &State, violating: bool) -> Features {
        Features { known: Arc::clone(&state.licensing.features), violating }
    }

    /// Returns all features, in order.
    pub fn iter(&self) -> impl Iterator<Item = (&Name, FeatureStatus)> {
        let status = |feature: &Name, enabled: bool| match enabled {
            false => FeatureStatus::DisabledDueToLicense,
            true if self.violating && SEARCH_FEATURES.contains(feature) => FeatureStatus::DisabledDueToViolation,
            true => FeatureStatus::Enabled,
        };
        self.known.iter().map(move |(feature, enabled)| (feature, status(feature, *enabled)))
    }
}

/// Returns the warnings of the slaves that were in a pool by their last report.
#[must_use]
pub fn of_pool(state: &State, pool: &pool::Pool) -> PoolWarnings {
    let mut summary = PoolWarnings::default();
    let Some(stack) = state.licensing.stacks.get(&pool.stack) else { return summary };
    let is_stack_affected = affects_all(state, stack);
    for history in state.placements.histories.by_number().values().filter(|history| history.last() == Some(pool.uid)) {
        summary.add(state, history, stack, is_stack_affected);
    }
    summary
}

/// [`of_pool`] for each of these pools, in one pass over the histories.
#[must_use]
pub fn of_pools(state: &State, pools: &[&pool::Pool]) -> Vec<PoolWarnings> {
    let positions: BTreeMap<PoolUid, usize> = pools.iter().map(|pool| pool.uid).zip(0..).collect();
    let stacks = state.licensing.stacks.iter().map(|(id, stack)| (id, (stack, affects_all(state, stack))));
    let stacks: BTreeMap<_, _> = stacks.collect();

    let mut summary = vec![PoolWarnings::default(); pools.len()];
    for history in state.placements.histories.by_number().values() {
        if let Some(&at) = history.last().and_then(|uid| positions.get(&uid))
            && let Some(&(stack, is_stack_affected)) = stacks.get(&pools[at].stack)
        {
            summary[at].add(state, history, stack, is_stack_affected);
        }
    }
    summary
}

/// Warnings of a pool's slaves.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct PoolWarnings {
    /// Number of slaves in the pool.
    pub slaves: u64,
    /// The highest number of warnings among those slaves.
    pub most: usize,
    /// Number of those slaves that are in violation.
    pub violating: u64,
    /// The first day on which none of those slaves has too many warnings, unless more are added. `None` if none has now.
    pub violation_end: Option<Day>,
}

impl PoolWarnings {
    /// Adds the slaves with this history. `is_stack_affected` is the result of [`affects_all`].
    fn add(&mut self, state: &State, history: &Placement, stack: &Stack, is_stack_affected: bool) {
        let warnings = if state.pools.has_warnings { of_placement(state, history) } else { Vec::new() };
        self.slaves += history.slaves;
        self.most = self.most.max(warnings.len());
        self.violation_end = self.violation_end.max(violation_end(state, stack, &warnings));
        if is_stack_affected || is_violation(stack, warnings.len()) {
            self.violating += history.slaves;
        }
    }
}
