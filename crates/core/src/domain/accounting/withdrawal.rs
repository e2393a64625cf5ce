//! Decides whether a day counts as over its quota, and records the warnings that only a wrong figure has caused.
//!
//! A day is over if its reported bytes exceed its quota, and still do after the net sum of the
//! [amendments](super::correction::Amendment) in that pool or stack. For example, with 50 GB reported and a quota of
//! 10 GB, setting one slave 45 GB lower *withdraws* the warning, unless another is set more than 5 GB higher. Moves,
//! adjustments and estimates for days without usage do not count, and no correction adds a warning.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::correction::{self, Author};
use super::figure;
use crate::domain::event::{DayTotals, DayUse};
use crate::domain::name::Name;
use crate::domain::pool::PoolUid;
use crate::domain::state::State;
use crate::domain::time::{Day, Moment};
use crate::domain::usage::day;

/// Something that has a daily quota.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Meter {
    Pool(PoolUid),
    Stack(Name),
}

impl Meter {
    /// Returns a pool and its stack.
    pub fn of_pool(state: &State, pool: Option<PoolUid>) -> impl Iterator<Item = Meter> + use<> {
        let stack = pool.and_then(|uid| state.pools.histories.get(&uid)).map(|pool| Meter::Stack(pool.stack.clone()));
        pool.map(Meter::Pool).into_iter().chain(stack)
    }

    /// Returns true if a pool's usage counts toward this meter.
    pub(super) fn includes(&self, state: &State, pool: Option<PoolUid>) -> bool {
        Meter::of_pool(state, pool).any(|meter| meter == *self)
    }

    /// Returns the meter's part of a day's totals, unless it was not used.
    #[must_use]
    pub fn usage_in(&self, totals: &DayTotals) -> Option<DayUse> {
        match self {
            Meter::Pool(pool) => totals.pools.get(pool).copied(),
            Meter::Stack(stack) => totals.stacks.get(stack).copied(),
        }
    }
}

/// The withdrawal of a closed day's warning. It is kept after the warning has returned, for true-up reports.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Withdrawal {
    pub day: Day,
    pub meter: Meter,
    /// The reported usage and the quota, which the archive does not keep for a pool.
    pub usage: DayUse,
    /// The user whose correction withdrew the warning, and the time of that correction.
    pub by: Name,
    pub at: Moment,
    /// False if the warning has returned.
    pub is_in_force: bool,
}

/// Returns true if a closed day's warning is withdrawn.
#[must_use]
pub fn is_withdrawn(state: &State, day: Day, meter: Meter) -> bool {
    state.accounting.withdrawals.get(&(day, meter)).is_some_and(|withdrawal| withdrawal.is_in_force)
}

/// Returns the withdrawals of a range of days, including those that are no longer in force.
pub fn between(state: &State, from: Day, to: Day) -> impl Iterator<Item = &Withdrawal> {
    let later = state.accounting.withdrawals.range((from, Meter::Pool(0))..).map(|(_, withdrawal)| &**withdrawal);
    later.take_while(move |withdrawal| withdrawal.day <= to)
}

/// Returns the withdrawal that a closed day with this excess has, if its warning is or was withdrawn. `cause` returns
/// the author of a new one.
fn decide<'a>(
    state: &State,
    (day, meter): (Day, Meter),
    usage: DayUse,
    cause: impl FnOnce() -> Option<&'a Author>,
) -> Option<Withdrawal> {
    let is_in_force = !figure::counted(state, day, &meter, usage).is_over();
    let old = state.accounting.withdrawals.get(&(day, meter.clone()));
    if is_in_force && old.is_none_or(|old| !old.is_in_force) {
        let Author { user, at, .. } = cause()?;
        return Some(Withdrawal { day, meter, usage, by: user.clone(), at: *at, is_in_force });
    }
    old.map(|old| Withdrawal { usage, is_in_force, ..Withdrawal::clone(old) })
}

/// Issues or withdraws the warning of a closed day whose reported usage exceeds its quota.
pub(in crate::domain) fn review(state: &mut State, day: Day, meter: Meter, usage: DayUse) {
    // The correction came before the excess, so the latest one counts as the cause.
    let latest = || {
        let of_meter = correction::between(state, day, day).filter(|one| meter.includes(state, one.usage.pool));
        let amendments = of_meter.filter_map(|one| one.set.as_ref());
        amendments
            .filter(|set| set.basis.is_none() || set.counted() != 0)
            .map(|set| &set.author)
            .max_by_key(|author| author.at)
    };
    match decide(state, (day, meter.clone()), usage, latest) {
        Some(withdrawal) => store(state, withdrawal),
        None => day::set_warning(state, day, &meter, true),
    }
}

/// Reviews the amended pools and stacks of a day that has become final. This changes nothing on a node, but a replay of
/// the audit records has not seen the day's late reports.
pub(in crate::domain) fn day_settled(state: &mut State, day: Day, totals: &DayTotals) {
    let amended = correction::between(state, day, day).filter(|one| one.set.is_some());
    let meters: BTreeSet<Meter> = amended.flat_map(|one| Meter::of_pool(state, one.usage.pool)).collect();
    for meter in meters {
        if let Some(usage) = meter.usage_in(totals).filter(|usage| usage.is_over()) {
            review(state, day, meter, usage);
        }
    }
}

/// Returns the withdrawals of these days and meters in a state whose corrections `author` has just changed.
pub(super) fn after_correction(state: &State, meters: BTreeSet<(Day, Meter)>, author: &Author) -> Vec<Withdrawal> {
    let withdrawal = |key: (Day, Meter)| {
        let retained = state.usage.days.get(&key.0).and_then(|totals| key.1.usage_in(totals));
        let usage = retained.or_else(|| state.accounting.withdrawals.get(&key).map(|old| old.usage));
        decide(state, key, usage.filter(|usage| usage.is_over())?, || Some(author))
    };
    meters.into_iter().filter_map(withdrawal).collect()
}

/// Stores a withdrawal, and removes or restores its warning.
pub(super) fn store(state: &mut State, withdrawal: Withdrawal) {
    day::set_warning(state, withdrawal.day, &withdrawal.meter, !withdrawal.is_in_force);
    state.accounting.withdrawals.insert((withdrawal.day, withdrawal.meter.clone()), Arc::new(withdrawal));
}
