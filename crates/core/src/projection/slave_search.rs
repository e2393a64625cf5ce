//! Finds slaves by pool, status and name. A search may visit all slaves, so it does as few lookups per slave as
//! possible.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

use super::select::{Search, smallest};
use super::slaves::{self, SlaveStatus, SlaveView};
use crate::domain::license::warning;
use crate::domain::name::Name;
use crate::domain::pool::Pool;
use crate::domain::slave::{Slave, pattern};
use crate::domain::state::State;
use crate::domain::usage::{self, placement};

/// A filter on slaves.
#[derive(Debug, Clone, Default)]
pub struct SlaveFilter {
    /// Matches slaves in this pool.
    pub pool: Option<Name>,
    /// Matches slaves with this status.
    pub status: Option<Name>,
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

type Slaves<'a> = Box<dyn Iterator<Item = &'a Arc<Slave>> + 'a>;

impl SlaveFilter {
    /// Returns the matching slaves, ordered by GUID and starting after `after`.
    pub fn slaves<'a>(&'a self, state: &'a State, after: Option<&'a str>) -> impl Iterator<Item = SlaveView<'a>> {
        self.fitting(state, after).map(|slave| self.view(state, slave))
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
        let view = slaves::view(state, slave);
        match &self.within {
            Some(pools) => view.within(state, pools),
            None => view,
        }
    }

    /// Returns the first `most` matching slaves in the given order, and the total number of matches.
    #[must_use]
    pub fn sorted<'a>(
        &'a self,
        state: &'a State,
        (order, descending): (SlaveOrder, bool),
        most: usize,
    ) -> (Vec<SlaveView<'a>>, usize) {
        let mut warnings = BTreeMap::new();
        let keys = self.fitting(state, None).map(|slave| match order {
            SlaveOrder::Label => (0, &slave.label, &slave.id),
            SlaveOrder::Used => (slave.used.on(state.calendar.today), &slave.label, &slave.id),
            SlaveOrder::Warnings => {
                let count = warnings.entry(slave.placement).or_insert_with(|| warning::of_slave(state, slave).len());
                (*count as u64, &slave.label, &slave.id)
            }
            SlaveOrder::LastReport => (slave.last_report.0, &slave.label, &slave.id),
        });
        let mut total = 0;
        let keys = keys.inspect(|_| total += 1);
        let first = if descending {
            smallest(keys.map(Reverse), most).into_iter().map(|Reverse(key)| key).collect()
        } else {
            smallest(keys, most)
        };
        (first.into_iter().filter_map(|(.., id)| self.one(state, id)).collect(), total)
    }

    fn fitting<'a>(&'a self, state: &'a State, after: Option<&'a str>) -> Slaves<'a> {
        let from = after.map_or(Bound::Unbounded, Bound::Excluded);
        let all = state.slaves.range(from, Bound::Unbounded);
        let in_pool: Slaves<'a> = match self.pool.as_ref().map(|name| state.pools.by_name.get(name)) {
            None => Box::new(all),
            Some(None) => Box::new(std::iter::empty()),
            Some(Some(pool)) if !state.pools.patterns.is_empty() => {
                let candidates: Slaves<'a> = if pool.members.all { Box::new(all) } else { listed(state, pool, after) };
                let is_in_pool =
                    |id: &str| placement::pool_in(state, &pool.stack, id).is_some_and(|own| own.uid == pool.uid);
                Box::new(candidates.filter(move |slave| is_in_pool(&slave.id)))
            }
            Some(Some(pool)) if pool.members.all => {
                let mut is_elsewhere = named_by(state, |other| other.stack == pool.stack && other.uid != pool.uid);
                Box::new(all.filter(move |slave| !is_elsewhere(&slave.id)))
            }
            Some(Some(pool)) => {
                let named = pool.members.named.range::<_, str>((from, Bound::Unbounded));
                Box::new(named.filter_map(|id| state.slaves.get(id)))
            }
        };
        let found = in_pool.filter(|slave| {
            self.search.is_in(&slave.id) || (slave.label != slave.id && self.search.is_in(&slave.label))
        });
        let names = &self.names;
        let found = found.filter(|slave| names.is_empty() || names.contains(&slave.id) || names.contains(&slave.label));
        let found = found.filter(move |slave| self.is_within(state, slave));
        match &self.status {
            Some(status) => with_status(state, status, found),
            None => Box::new(found),
        }
    }
}

/// Returns the slaves that match a GUID or pattern of a pool, ordered by GUID and starting after `after`.
fn listed<'a>(state: &'a State, pool: &'a Pool, after: Option<&'a str>) -> Slaves<'a> {
    // The slaves that match a pattern are adjacent, so each member is a range. A pattern sorts before the members that
    // it covers, which are dropped.
    let mut members: Vec<&str> = pool.members.named.iter().map(Name::as_str).collect();
    let start = |member: &'a str| pattern::prefix(member).unwrap_or(member);
    members.sort_by_key(|member| (start(member), pattern::prefix(member).is_none()));
    members.dedup_by(|next, kept| pattern::matches(kept, start(next)));
    Box::new(members.into_iter().flat_map(move |member| {
        let from =
            after.filter(|after| *after >= start(member)).map_or(Bound::Included(start(member)), Bound::Excluded);
        state.slaves.range(from, Bound::Unbounded).take_while(move |slave| pattern::matches(member, &slave.id))
    }))
}

/// Returns the slaves that have this status.
fn with_status<'a>(state: &'a State, name: &str, slaves: impl Iterator<Item = &'a Arc<Slave>> + 'a) -> Slaves<'a> {
    let reports = |slave: &&Arc<Slave>| !usage::is_silent(state, slave);
    let (mut is_orphan, mut is_violating) = (orphans(state), violating(state));
    match SlaveStatus::ALL.into_iter().find(|status| status.name() == name) {
        Some(SlaveStatus::Silent) => Box::new(slaves.filter(move |slave| !reports(slave))),
        Some(SlaveStatus::Orphan) => Box::new(slaves.filter(move |slave| is_orphan(&slave.id)).filter(reports)),
        Some(SlaveStatus::Violating) => {
            Box::new(slaves.filter(reports).filter(move |slave| is_violating(slave) && !is_orphan(&slave.id)))
        }
        Some(SlaveStatus::Active) => {
            Box::new(slaves.filter(reports).filter(move |slave| !is_orphan(&slave.id) && !is_violating(slave)))
        }
        None => Box::new(std::iter::empty()),
    }
}

/// Returns a predicate for slaves that an active pool lists. It must be called in GUID order.
fn named_by<'a>(state: &'a State, counts: impl Fn(&Pool) -> bool + 'a) -> impl FnMut(&Name) -> bool + 'a {
    let others = state.pools.by_name.values().filter(|pool| !pool.members.named.is_empty() && !counts(pool));
    let others: BTreeSet<&Name> = others.map(|pool| &pool.name).collect();
    let mut named = state.pools.by_slave.iter().peekable();
    move |id| {
        while named.next_if(|(slave, _)| *slave < id).is_some() {}
        named
            .next_if(|(slave, _)| *slave == id)
            .is_some_and(|(_, pools)| pools.len() > others.len() || pools.iter().any(|pool| !others.contains(pool)))
    }
}

/// Returns a predicate for slaves in no pool of the active group. It must be called in GUID order.
pub(super) fn orphans(state: &State) -> impl FnMut(&Name) -> bool + '_ {
    let is_active = |pool: &Pool| state.licensing.active_stacks.binary_search(&pool.stack).is_ok();
    let mut is_named = placement::pool_for_all(state).is_none().then(|| named_by(state, is_active));
    move |id| is_named.as_mut().is_some_and(|is_named| !is_named(id) && placement::pool_by_pattern(state, id).is_none())
}

/// Returns a predicate for slaves in violation. A slave's pool is looked up only if the result depends on which active
/// stack it belongs to.
fn violating(state: &State) -> impl FnMut(&Slave) -> bool + '_ {
    let stacks = state.licensing.active_stacks.iter().filter_map(|id| state.licensing.stacks.get(id));
    let stacks: Vec<_> = stacks.map(|stack| (stack, warning::affects_all(state, stack))).collect();
    let mut by_history = BTreeMap::new();
    move |slave| {
        if !state.pools.has_warnings {
            return false;
        }
        let (warnings, agreed) = *by_history.entry(slave.placement).or_insert_with(|| {
            let warnings = warning::of_slave(state, slave).len();
            let violated = stacks.iter().filter(|(stack, all)| *all || warning::is_violation(stack, warnings)).count();
            (warnings, (violated == 0 || violated == stacks.len()).then_some(violated > 0))
        });
        agreed.unwrap_or_else(|| warning::is_violating(state, slave, warnings))
    }
}
