//! Remembers which of a daily script's missed days an operator has settled (since rules version 17).
//!
//! The script in the manual uses the day's number as its sequence number, so the gaps of its epoch are the days that it
//! has missed. Whether an epoch is numbered like that is a guess, which is left to the views.

use super::adjustment;
use crate::domain::name::SlaveId;
use crate::domain::pool::PoolUid;
use crate::domain::slave::{Epoch, Range};
use crate::domain::state::State;
use crate::domain::time::Day;
use crate::domain::usage::placement;

/// Returns the ranges of numbers that an epoch lacks, lowest first.
pub fn gaps(epoch: &Epoch) -> impl Iterator<Item = &Range> {
    epoch.closed.iter().chain(&epoch.missing)
}

/// Returns true if the slave's pool was adjusted for this day after the slave had skipped it.
#[must_use]
pub fn is_settled(state: &State, slave: &SlaveId, day: Day) -> bool {
    state.accounting.settled_days.contains(&(day, slave.clone()))
}

/// Settles a day for those of a pool's slaves that have skipped its number.
pub(super) fn settle(state: &mut State, day: Day, pool: Option<PoolUid>) {
    if !state.rules.tracks_missed_days() {
        return;
    }

    // The numbers before an epoch's first report were not skipped.
    let skips_day = |gap: &Range| gap.first > 0 && (gap.first..=gap.last).contains(&u64::from(day.0));
    let slaves = state.slaves.values().filter(|slave| slave.epochs.iter().flat_map(gaps).any(skips_day));
    let of_pool = slaves.filter(|slave| placement::expected_pool(state, &slave.id, day) == pool);
    let settled: Vec<_> = of_pool.map(|slave| (day, slave.id.clone())).collect();
    state.accounting.settled_days.extend(settled);
}

/// Drops the days that are no longer kept.
pub(in crate::domain) fn forget_old(state: &mut State) {
    let first_day = adjustment::first_day(state);
    let settled = &mut state.accounting.settled_days;
    while settled.get_min().is_some_and(|(day, _)| *day < first_day) {
        settled.remove_min();
    }
}
