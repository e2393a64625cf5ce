//! Finds the pools and stacks that were over quota on a closed day.
//!
//! A nightly script reports a day only after it has ended, and a backlog even later, so today's counters never show their
//! excess. An overage therefore counts until its day is final.

use crate::domain::accounting::figure;
use crate::domain::accounting::withdrawal::Meter;
use crate::domain::event::DayUse;
use crate::domain::license::stack::Stack;
use crate::domain::pool::Pool;
use crate::domain::state::State;
use crate::domain::time::{Day, Moment};

/// A closed day whose usage has exceeded that day's quota.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Overage {
    pub day: Day,
    /// The start of that day.
    pub starts: Moment,
    pub usage: DayUse,
}

/// Returns the existing pools with an overage, by name.
pub fn of_pools(state: &State) -> impl Iterator<Item = (&Pool, Overage)> {
    state.pools.by_name.values().filter_map(|pool| Some((pool, latest(state, &Meter::Pool(pool.uid))?)))
}

/// Returns the existing stacks with an overage, by id.
pub fn of_stacks(state: &State) -> impl Iterator<Item = (&Stack, Overage)> {
    state.licensing.stacks.values().filter_map(|stack| Some((stack, latest(state, &Meter::Stack(stack.id.clone()))?)))
}

fn latest(state: &State, meter: &Meter) -> Option<Overage> {
    state.calendar.late_days().find_map(|(day, starts, _)| {
        let usage = figure::counted(state, day, meter, meter.usage_in(state.usage.days.get(&day)?)?);
        usage.is_over().then_some(Overage { day, starts, usage })
    })
}
