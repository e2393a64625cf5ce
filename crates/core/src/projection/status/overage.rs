//! Finds the pools and stacks whose latest closed day was over quota.
//!
//! A nightly script reports a day only after it has ended, so today's counters never show its excess. Yesterday's overage
//! therefore always counts. An earlier one counts until a later day is reported or its own day is final, so that it does
//! not end at midnight and return with the script's next run.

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
    state.pools.by_name.values().filter_map(|pool| {
        let overage = latest(state, pool.used.on(state.calendar.today), &Meter::Pool(pool.uid));
        Some((pool, overage?))
    })
}

/// Returns the existing stacks with an overage, by id.
pub fn of_stacks(state: &State) -> impl Iterator<Item = (&Stack, Overage)> {
    state.licensing.stacks.values().filter_map(|stack| {
        let overage = latest(state, stack.used.on(state.calendar.today), &Meter::Stack(stack.id.clone()));
        Some((stack, overage?))
    })
}

fn latest(state: &State, used_today: u64, meter: &Meter) -> Option<Overage> {
    let days = state.calendar.late_days().take(if used_today > 0 { 1 } else { usize::MAX });
    let mut reported = days.filter_map(|(day, starts, _)| {
        let usage = meter.usage_in(state.usage.days.get(&day)?)?;
        Some(Overage { day, starts, usage })
    });
    let latest = reported.find(|latest| latest.usage.used_bytes > 0)?;

    let usage = figure::counted(state, latest.day, meter, latest.usage);
    usage.is_over().then_some(Overage { usage, ..latest })
}
