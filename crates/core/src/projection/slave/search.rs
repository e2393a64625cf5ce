//! Finds slaves by pool, status and name.
//!
//! A search may visit all slaves, so it avoids lookups per slave. It walks them in GUID order, which lets it step
//! through other sorted maps alongside, and it computes warnings once for all slaves with the same history of pools.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

use crate::domain::license::warning;
use crate::domain::name::Name;
use crate::domain::pool::Pool;
use crate::domain::slave::{Slave, pattern};
use crate::domain::state::State;
use crate::domain::time::Moment;
use crate::domain::usage::{self, placement};
use crate::projection::select::{Search, smallest};
use crate::projection::slave::{self, SlaveStatus, SlaveView};

/// A filter on slaves.
#[derive(Debug, Clone, Default)]
pub struct SlaveFilter {
    /// Matches slaves in this pool.
    pub pool: Option<Name>,
    /// Matches slaves with this status.
    pub status: Option<Name>,
    /// Matches slaves whose last report is older than this.
    pub reported_before: Option<Moment>,
    /// Matches slaves whose GUID or label contains this text.
    pub search: Search,
    /// Matches slaves whose GUID or label is one of these. An empty list matches all.
    pub names: BTreeSet<Name>,
    /// Matches slaves whose usage is counted in one of these pools, and hides what concerns other pools.
    pub within: Option<BTreeSet<Name>>,
}

/// A sort order for slaves, other than by GUID.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SlaveOrder {
    Label,
    /// Bytes today.
    Used,
    /// The number of current warnings.
    Warnings,
    LastReport,
}

/// A slave's position in a [`SlaveOrder`]. The label and the GUID break ties.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct SortKey<'a> {
    value: u64,
    label: &'a Name,
    id: &'a Name,
}

/// Slaves in ascending order of GUID.
type Slaves<'a> = Box<dyn Iterator<Item = &'a Arc<Slave>> + 'a>;

impl SlaveFilter {
    /// Returns the matching slaves, ordered by GUID and starting after `after`.
    pub fn slaves<'a>(&'a self, state: &'a State, after: Option<&'a str>) -> impl Iterator<Item = SlaveView<'a>> {
        self.matching(state, after).map(|slave| self.view(state, slave))
    }

    /// Returns the slave with this GUID, unless [`SlaveFilter::within`] hides it.
    #[must_use]
    pub fn one<'a>(&self, state: &'a State, id: &str) -> Option<SlaveView<'a>> {
        state.slaves.get(id).filter(|slave| self.is_within(state, slave)).map(|slave| self.view(state, slave))
    }

    fn is_within(&self, state: &State, slave: &Slave) -> bool {
        self.within.as_ref().is_none_or(|pools| {
            placement::pool_of(state, &slave.id, &slave.requested_pool).is_some_and(|pool| pools.contains(&pool.name))
        })
    }

    fn view<'a>(&self, state: &'a State, slave: &'a Arc<Slave>) -> SlaveView<'a> {
        let view = slave::view(state, slave);
        match &self.within {
            Some(pools) => view.within(state, pools),
            None => view,
        }
    }

    /// Returns the first `limit` matching slaves in the given order, and the total number of matches.
    #[must_use]
    pub fn sorted<'a>(
        &'a self,
        state: &'a State,
        (order, descending): (SlaveOrder, bool),
        limit: usize,
    ) -> (Vec<SlaveView<'a>>, usize) {
        // Slaves with the same `placement` have been in the same pools, so they have the same warnings.
        let mut warning_counts = BTreeMap::new();
        let mut total = 0;
        let keys = self.matching(state, None).map(|slave| {
            total += 1;
            let value = match order {
                SlaveOrder::Label => 0,
                SlaveOrder::Used => slave.used.on(state.calendar.today),
                SlaveOrder::Warnings => {
                    let count = || warning::of_slave(state, slave).len() as u64;
                    *warning_counts.entry(slave.placement).or_insert_with(count)
                }
                SlaveOrder::LastReport => slave.last_report.0,
            };
            SortKey { value, label: &slave.label, id: &slave.id }
        });

        let first = if descending {
            smallest(keys.map(Reverse), limit).into_iter().map(|Reverse(key)| key).collect()
        } else {
            smallest(keys, limit)
        };
        let views = first.into_iter().filter_map(|key| self.one(state, key.id)).collect();
        (views, total)
    }

    fn matching<'a>(&'a self, state: &'a State, after: Option<&'a str>) -> Slaves<'a> {
        let candidates: Slaves<'a> = match &self.pool {
            Some(name) => in_pool(state, name, after),
            None => Box::new(state.slaves.range(start_after(after), Bound::Unbounded)),
        };

        let matching = candidates.filter(move |slave| {
            self.reported_before.is_none_or(|time| slave.last_report < time)
                && self.matches_search(slave)
                && self.matches_names(slave)
                && self.is_within(state, slave)
        });
        match &self.status {
            Some(status) => with_status(state, status, matching),
            None => Box::new(matching),
        }
    }

    fn matches_search(&self, slave: &Slave) -> bool {
        self.search.is_in(&slave.id) || (slave.label != slave.id && self.search.is_in(&slave.label))
    }

    fn matches_names(&self, slave: &Slave) -> bool {
        self.names.is_empty() || self.names.contains(&slave.id) || self.names.contains(&slave.label)
    }
}

fn start_after(after: Option<&str>) -> Bound<&str> {
    after.map_or(Bound::Unbounded, Bound::Excluded)
}

/// Returns the slaves that belong to the pool with this name, starting after `after`.
fn in_pool<'a>(state: &'a State, name: &str, after: Option<&'a str>) -> Slaves<'a> {
    let Some(pool) = state.pools.by_name.get(name) else { return Box::new(std::iter::empty()) };
    let from = start_after(after);
    let all = state.slaves.range(from, Bound::Unbounded);

    // Once any pool has a pattern, several pools can match one slave, so each candidate has to be looked up.
    if !state.pools.patterns.is_empty() {
        let candidates: Slaves<'a> =
            if pool.members.all { Box::new(all) } else { matching_members(state, pool, after) };
        return Box::new(candidates.filter(move |slave| {
            placement::pool_in(state, &pool.stack, &slave.id).is_some_and(|actual| actual.uid == pool.uid)
        }));
    }

    if pool.members.all {
        let mut is_elsewhere = listed_by(state, move |other| other.stack == pool.stack && other.uid != pool.uid);
        return Box::new(all.filter(move |slave| !is_elsewhere(&slave.id)));
    }

    let listed = pool.members.named.range::<_, str>((from, Bound::Unbounded));
    Box::new(listed.filter_map(|id| state.slaves.get(id)))
}

/// Returns the slaves that match a GUID or pattern of a pool, starting after `after`.
///
/// The slaves that match a pattern are adjacent in GUID order, so each member of the pool is one range of slaves.
/// Members that a pattern covers are dropped, so that no slave is returned twice. For example, of `db-1`, `web-*`,
/// `web-1` and `web-eu-*`, only `db-1` and `web-*` are read.
fn matching_members<'a>(state: &'a State, pool: &'a Pool, after: Option<&'a str>) -> Slaves<'a> {
    let range_start = |member: &'a str| pattern::prefix(member).unwrap_or(member);

    // In this order, a pattern comes directly before the members that it covers.
    let mut members: Vec<&str> = pool.members.named.iter().map(Name::as_str).collect();
    members.sort_by_key(|member| (range_start(member), pattern::prefix(member).is_none()));
    members.dedup_by(|next, previous| pattern::matches(previous, range_start(next)));

    Box::new(members.into_iter().flat_map(move |member| {
        let from = match after {
            Some(after) if after >= range_start(member) => Bound::Excluded(after),
            _ => Bound::Included(range_start(member)),
        };
        state.slaves.range(from, Bound::Unbounded).take_while(move |slave| pattern::matches(member, &slave.id))
    }))
}

/// Returns those of `slaves` that have the status with this name. A slave has the first status that applies to it:
/// silent, orphan, violating or active.
fn with_status<'a>(state: &'a State, name: &str, slaves: impl Iterator<Item = &'a Arc<Slave>> + 'a) -> Slaves<'a> {
    let is_reporting = |slave: &&Arc<Slave>| !usage::is_silent(state, slave);
    let mut is_orphan = orphan_predicate(state);
    let mut is_violating = violation_predicate(state);

    match SlaveStatus::ALL.into_iter().find(|status| status.name() == name) {
        Some(SlaveStatus::Silent) => Box::new(slaves.filter(move |slave| !is_reporting(slave))),
        Some(SlaveStatus::Orphan) => Box::new(slaves.filter(move |slave| is_orphan(&slave.id)).filter(is_reporting)),
        Some(SlaveStatus::Violating) => {
            Box::new(slaves.filter(is_reporting).filter(move |slave| is_violating(slave) && !is_orphan(&slave.id)))
        }
        Some(SlaveStatus::Active) => {
            Box::new(slaves.filter(is_reporting).filter(move |slave| !is_orphan(&slave.id) && !is_violating(slave)))
        }
        None => Box::new(std::iter::empty()),
    }
}

/// Returns a predicate that is true for a GUID if a pool that passes `is_relevant` lists exactly that GUID. The
/// predicate must be called with strictly ascending GUIDs.
///
/// `state.pools.by_slave` is a sorted map from each member, a GUID or a pattern, to the pools that list it. Instead of
/// searching it on every call, the predicate moves a cursor forward through it. Patterns are compared as plain text, so
/// the cursor passes over them, and callers must match them separately.
///
/// For example, let the map be `a: {lab}, b*: {web}, c: {lab, web}`, and only pool `web` be relevant. The result is
/// false for `a`, which only `lab` lists, false for `b1`, which has no entry of its own, and true for `c`.
fn listed_by<'a>(state: &'a State, is_relevant: impl Fn(&Pool) -> bool + 'a) -> impl FnMut(&Name) -> bool + 'a {
    // Usually all pools are relevant, and there may be thousands. It is therefore cheaper to remember the exceptions.
    let listing_pools = state.pools.by_name.values().filter(|pool| !pool.members.named.is_empty());
    let ignored_pools: BTreeSet<&Name> =
        listing_pools.filter(|pool| !is_relevant(pool)).map(|pool| &pool.name).collect();
    let mut cursor = state.pools.by_slave.iter().peekable();

    move |id| {
        // Skip all smaller keys, and then take the entry of this GUID.
        while cursor.next_if(|(listed, _)| listed.id() < id).is_some() {}
        let Some((_, pools)) = cursor.next_if(|(listed, _)| listed.id() == id) else { return false };

        // An entry has at least one pool, so its names only need to be checked if some pools are ignored.
        ignored_pools.is_empty() || pools.names().iter().any(|pool| !ignored_pools.contains(pool))
    }
}

/// Returns a predicate for orphans, which are the slaves in no pool of an active stack. It must be called with strictly
/// ascending GUIDs.
pub(in crate::projection) fn orphan_predicate(state: &State) -> impl FnMut(&Name) -> bool + '_ {
    let is_active = |pool: &Pool| state.licensing.active_stacks.binary_search(&pool.stack).is_ok();
    let has_catch_all = placement::pool_for_all(state).is_some();
    let mut is_listed = if has_catch_all { None } else { Some(listed_by(state, is_active)) };
    let needs_pool = |id: &Name| {
        !state.usage.slaves_with_gauges.contains(id)
            || state.slaves.get(id).is_some_and(|slave| slave::needs_pool(slave))
    };

    move |id| match &mut is_listed {
        Some(is_listed) => !is_listed(id) && placement::pool_by_pattern(state, id).is_none() && needs_pool(id),
        // A catch-all pool leaves no orphans.
        None => false,
    }
}

/// The warnings of all slaves with the same history of pools.
#[derive(Clone, Copy)]
struct SharedWarnings {
    count: usize,
    /// Whether these slaves are in violation, or `None` if that depends on their stack.
    in_violation: Option<bool>,
}

/// Returns a predicate for slaves in violation.
///
/// Each stack has its own limit of warnings, but a slave's stack is only looked up if the active stacks disagree. For
/// example, with limits of 3 and 5, only the slaves with 3 or 4 warnings need the lookup.
fn violation_predicate(state: &State) -> impl FnMut(&Slave) -> bool + '_ {
    let stacks = state.licensing.active_stacks.iter().filter_map(|id| state.licensing.stacks.get(id));
    // A stack that is over its quota today, and has a pool in violation, puts all of its slaves in violation.
    let stacks: Vec<_> = stacks.map(|stack| (stack, warning::affects_all(state, stack))).collect();
    let mut by_history: BTreeMap<u64, SharedWarnings> = BTreeMap::new();

    move |slave| {
        if !state.pools.has_warnings {
            return false;
        }

        let warnings = *by_history.entry(slave.placement).or_insert_with(|| {
            let count = warning::of_slave(state, slave).len();
            let violated_stacks = stacks
                .iter()
                .filter(|(stack, affects_all_slaves)| *affects_all_slaves || warning::is_violation(stack, count))
                .count();
            let stacks_agree = violated_stacks == 0 || violated_stacks == stacks.len();
            SharedWarnings { count, in_violation: stacks_agree.then_some(violated_stacks > 0) }
        });
        warnings.in_violation.unwrap_or_else(|| warning::is_violating(state, slave, warnings.count))
    }
}
