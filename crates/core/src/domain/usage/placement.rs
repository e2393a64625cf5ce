//! Assigns slaves to pools and keeps a history of the assignments, which is used to compute warnings.
//!
//! A history is a list of *steps*, each with a pool and the slave's first day in it. With the steps (day 3, web) and
//! (day 7, shop), a slave gets the warnings of web for days 3 to 6, and those of shop from then on.
//!
//! Only the pools of the active group are used.

use std::collections::BTreeSet;
use std::ops::Bound;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::domain::license::MAX_WINDOW_DAYS;
use crate::domain::name::{Map, Name, Set, SlaveId};
use crate::domain::pool::listing::Listing;
use crate::domain::pool::{Members, Pool, PoolUid};
use crate::domain::slave::table::SlaveKey;
use crate::domain::slave::{Placement, pattern};
use crate::domain::state::State;
use crate::domain::time::{Day, WrongDays};

/// The current and past pools of all slaves.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Placements {
    /// For each pool, the slaves that used it on their most recent day with usage. `None` stands for usage outside any
    /// pool. Entries are therefore not necessarily from today.
    pub pool_users: Set<(Option<PoolUid>, SlaveKey)>,
    /// Slaves whose last report was not counted in any pool.
    pub orphans: Set<SlaveId>,
    /// The slaves' placement histories.
    pub histories: Histories,
}

/// Placement histories by number. Slaves with identical histories share one entry. Checkpoints depend on the order of
/// the fields.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Histories {
    by_number: Map<u64, Placement>,
    /// The reverse index, which finds a history's number by its steps.
    numbers: Map<Vec<(Day, Option<PoolUid>)>, u64>,
    next: u64,
}

/// Maximum number of steps in a history. If a slave moves more often, the oldest steps are dropped.
const MAX_STEPS: usize = 64;
/// Maximum number of slaves that one change of a pool moves by pattern, which bounds the time to apply it. Any others
/// move with their next report.
pub const MAX_MOVED_BY_PATTERN: usize = 20_000;

/// Returns the pool that a slave belongs to. A pool that lists the slave's GUID takes precedence, followed by the pool
/// with the longest matching pattern, the requested pool if it is a catch-all pool, and then any catch-all pool. Among
/// equal matches, the pool with the lowest stack id wins.
#[must_use]
pub fn pool_of<'a>(state: &'a State, slave: &str, requested: &str) -> Option<&'a Pool> {
    chosen_pool(state, slave, requested).or_else(|| pool_for_all(state))
}

/// Like [`pool_of`], but returns `None` instead of falling back to [`pool_for_all`].
#[must_use]
pub fn chosen_pool<'a>(state: &'a State, slave: &str, requested: &str) -> Option<&'a Pool> {
    choose(state, state.pools.by_slave.get(slave), slave, requested)
}

/// Returns the number and stack of the [`chosen_pool`], which is quicker than finding the pool itself.
pub(super) fn chosen_uid_and_stack<'a>(state: &'a State, slave: &str, requested: &str) -> Option<(PoolUid, &'a Name)> {
    let listing = state.pools.by_slave.get(slave);
    let only_pool = listing.and_then(Listing::only_pool).filter(|(_, stack)| is_active(state, stack));
    only_pool.or_else(|| choose(state, listing, slave, requested).map(|pool| (pool.uid, &pool.stack)))
}

fn choose<'a>(state: &'a State, listing: Option<&Listing>, slave: &str, requested: &str) -> Option<&'a Pool> {
    let named = listing.and_then(|listing| first_active(state, listing.names()));
    named.or_else(|| pool_by_pattern(state, slave)).or_else(|| {
        let requested_pool = if requested.is_empty() { None } else { state.pools.by_name.get(requested) };
        requested_pool.filter(|pool| pool.members.all && is_active(state, &pool.stack))
    })
}

/// Returns the pool of the active group that has the longest pattern that matches a name.
#[must_use]
pub fn pool_by_pattern<'a>(state: &'a State, name: &str) -> Option<&'a Pool> {
    if state.pools.patterns.is_empty() {
        return None;
    }
    state.pools.patterns.matching(name).find_map(|pools| first_active(state, pools))
}

/// Returns a slave's pool within one stack, which does not need to be active.
#[must_use]
pub fn pool_in<'a>(state: &'a State, stack: &str, slave: &str) -> Option<&'a Pool> {
    let named = state.pools.by_slave.get(slave).map(Listing::names);
    let listing = named.into_iter().chain(state.pools.patterns.matching(slave)).flatten();
    let listed = listing.filter_map(|name| state.pools.by_name.get(name)).find(|pool| pool.stack == stack);
    listed.or_else(|| state.pools.by_name.get(state.pools.catch_all.get(stack)?))
}

fn first_active<'a>(state: &'a State, names: &Set<Name>) -> Option<&'a Pool> {
    let pools = names.iter().filter_map(|name| state.pools.by_name.get(name));
    pools.filter(|pool| is_active(state, &pool.stack)).min_by(|a, b| a.stack.cmp(&b.stack))
}

fn is_active(state: &State, stack: &Name) -> bool {
    state.licensing.active_stacks.binary_search(stack).is_ok()
}

/// Returns the pool for slaves that are not listed in any pool and do not request one.
#[must_use]
pub fn pool_for_all(state: &State) -> Option<&Pool> {
    state.licensing.active_stacks.iter().find_map(|stack| state.pools.by_name.get(state.pools.catch_all.get(stack)?))
}

impl Placement {
    /// Returns the slave's pool at the end of `day`: `Some(None)` if it was in no pool, and `None` if the history
    /// begins later.
    #[must_use]
    pub fn on(&self, day: Day) -> Option<Option<PoolUid>> {
        self.steps.iter().rev().find(|(from, _)| *from <= day).map(|(_, pool)| *pool)
    }

    /// Returns the most recent pool in the history.
    #[must_use]
    pub fn last(&self) -> Option<PoolUid> {
        self.steps.last().and_then(|(_, pool)| *pool)
    }
}

/// Returns the steps that result from placing a slave in `pool` on `day`, or `None` if nothing changes.
fn steps_after(
    before: &[(Day, Option<PoolUid>)],
    day: Day,
    pool: Option<PoolUid>,
) -> Option<Vec<(Day, Option<PoolUid>)>> {
    let is_unchanged = before.last().is_some_and(|(_, last)| *last == pool);
    if is_unchanged {
        return None;
    }

    // Only the last move of a day counts, and it may undo an earlier move of that day.
    let mut steps = before.to_vec();
    if steps.last().is_some_and(|(from, _)| *from >= day) {
        steps.pop();
    }
    if steps.last().is_none_or(|(_, last)| *last != pool) {
        steps.push((day, pool));
    }

    // A step is stale once the next one began before the longest warning window.
    let horizon = day.back(MAX_WINDOW_DAYS);
    let stale = steps.windows(2).take_while(|pair| pair[1].0 <= horizon).count();
    let surplus = steps.len().saturating_sub(MAX_STEPS);
    steps.drain(..stale.max(surplus));
    Some(steps)
}

impl Histories {
    /// Returns all histories by number.
    #[must_use]
    pub fn by_number(&self) -> &Map<u64, Placement> {
        &self.by_number
    }

    /// Returns true if any slave has ever reported, even if it has been removed since.
    pub(in crate::domain) fn has_had_slaves(&self) -> bool {
        self.next > 0
    }

    /// Returns the history with this number.
    #[must_use]
    pub fn get(&self, number: u64) -> Option<&Placement> {
        self.by_number.get(&number)
    }

    /// Extends a slave's history with `pool` on `day`, and returns the number of the resulting history.
    pub(in crate::domain) fn continue_with(&mut self, number: Option<u64>, day: Day, pool: Option<PoolUid>) -> u64 {
        let before = number.and_then(|number| self.get(number)).map_or(&[][..], |placement| &placement.steps);
        let Some(steps) = steps_after(before, day, pool) else {
            return number.expect("a history that does not change exists");
        };

        if let Some(number) = number {
            self.release(number);
        }
        if let Some(&shared_number) = self.numbers.get(&steps)
            && let Some(placement) = self.by_number.get_mut(&shared_number)
        {
            placement.slaves += 1;
            return shared_number;
        }

        let new_number = self.next;
        self.next += 1;
        self.numbers.insert(steps.clone(), new_number);
        self.by_number.insert(new_number, Placement { steps, slaves: 1 });
        debug_assert!(self.is_consistent(), "each entry of the index is a history");
        new_number
    }

    /// Releases one slave's reference to a history, and deletes the history if no other slave shares it.
    pub(in crate::domain) fn release(&mut self, number: u64) {
        let Some(placement) = self.by_number.get_mut(&number) else { return };
        placement.slaves -= 1;
        if placement.slaves == 0
            && let Some(gone) = self.by_number.remove(&number)
            && self.numbers.get(&gone.steps) == Some(&number)
        {
            self.numbers.remove(&gone.steps);
        }
    }

    /// Corrects the dates in all histories. If two histories become equal, new slaves use the first one.
    pub(in crate::domain) fn redate(&mut self, wrong: WrongDays) {
        let is_wrong = |placement: &Placement| placement.steps.iter().any(|(day, _)| *day >= wrong.from);
        let numbers: Vec<u64> =
            self.by_number.iter().filter(|(_, placement)| is_wrong(placement)).map(|(number, _)| *number).collect();
        for number in numbers {
            let Some(placement) = self.by_number.get_mut(&number) else { continue };
            self.numbers.remove(&placement.steps);
            let mut last = Day(0);
            for (day, _) in &mut placement.steps {
                last = wrong.right_date(*day).max(last);
                *day = last;
            }
            self.numbers.entry(placement.steps.clone()).or_insert(number);
        }
    }

    /// Returns true if the reverse index has no more entries than there are histories. It can have fewer, because
    /// `redate` can make two histories equal.
    #[must_use]
    pub fn is_consistent(&self) -> bool {
        self.numbers.len() <= self.by_number.len()
    }
}

/// Returns the pool that a slave was in at the end of a closed day, or `None` if the slave was not known yet.
#[must_use]
pub fn pool_on(state: &State, slave: &str, day: Day) -> Option<Option<PoolUid>> {
    let slave = state.slaves.get(slave)?;
    state.placements.histories.get(slave.placement)?.on(day)
}

/// Returns the pool that a slave was in on a day. Falls back to its current pool if its history begins later, or names
/// a pool that had been deleted before that day.
#[must_use]
pub(super) fn billed_pool(state: &State, slave: &str, requested: &str, day: Day) -> Option<PoolUid> {
    let existed = |uid: PoolUid| {
        state.pools.names.contains_key(&uid) || state.pools.deleted_on.get(&uid).is_some_and(|deleted| *deleted >= day)
    };
    if let Some(past) = pool_on(state, slave, day)
        && past.is_none_or(existed)
    {
        return past;
    }
    pool_of(state, slave, requested).map(|pool| pool.uid)
}

/// Returns the pool in which a slave's missing usage for a day would be counted if it arrived now.
#[must_use]
pub fn expected_pool(state: &State, slave: &str, day: Day) -> Option<PoolUid> {
    let requested = state.slaves.get(slave).map_or("", |slave| &slave.requested_pool);
    billed_pool(state, slave, requested, day)
}

/// Adds today's pool to the history of each slave that a change of members affects. Otherwise, the backlog of an agent
/// that is stopped would be billed to the old pool until the day of its next report.
pub(in crate::domain) fn members_changed(state: &mut State, before: &Members, after: &Members) {
    if !state.rules.dates_moves_by_edit() {
        return;
    }

    let today = state.calendar.today;
    for id in affected_slaves(state, before, after) {
        let Some(slave) = state.slaves.get(&id) else { continue };
        let old_number = slave.placement;
        let pool = pool_of(state, &id, &slave.requested_pool).map(|pool| pool.uid);

        let number = state.placements.histories.continue_with(Some(old_number), today, pool);
        if number != old_number
            && let Some(slave) = state.slaves.get_mut(&id)
        {
            Arc::make_mut(slave).placement = number;
        }
    }
}

/// Returns the ids that were added to a pool or removed from it, and the slaves that match such a pattern.
fn affected_slaves(state: &State, before: &Members, after: &Members) -> BTreeSet<SlaveId> {
    let removed = before.named.iter().filter(|member| !after.named.contains(*member));
    let added = after.named.iter().filter(|member| !before.named.contains(*member));

    let mut slaves = BTreeSet::new();
    let mut prefixes = Vec::new();
    for member in removed.chain(added) {
        match pattern::prefix(member) {
            Some(prefix) => prefixes.push(prefix),
            None => _ = slaves.insert(member.clone()),
        }
    }
    if before.all != after.all {
        // A change of the catch-all pool can affect any slave, and the empty prefix matches them all.
        prefixes.push("");
    }

    let matching = prefixes.into_iter().flat_map(|prefix| {
        let later = state.slaves.range(Bound::Included(prefix), Bound::Unbounded);
        later.take_while(move |slave| slave.id.starts_with(prefix))
    });
    slaves.extend(matching.take(MAX_MOVED_BY_PATTERN).map(|slave| slave.id.clone()));
    slaves
}

/// Returns true if a history's last pool differs from `pool`, in which a report has just been counted. This can happen
/// because [`members_changed`] extends histories between reports.
pub(super) fn is_outdated(state: &State, history: Option<u64>, pool: Option<PoolUid>) -> bool {
    let history = history.and_then(|number| state.placements.histories.get(number));
    state.rules.dates_moves_by_edit() && history.is_some_and(|history| history.last() != pool)
}
