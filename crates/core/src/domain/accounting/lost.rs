//! Remembers the days of which a restore or a long outage has lost a part (since rules version 9).
//!
//! A restore loses everything that happened after its backup. An outage loses usage if it lasts longer than the few
//! days for which a past day still accepts reports. Such days are marked, so that their figures are not taken as
//! complete.

use super::MAX_DAYS;
use crate::domain::state::State;
use crate::domain::time::{Calendar, Day, Moment};

/// Returns true if the figures of a day are known to be incomplete.
#[must_use]
pub fn is_lost(state: &State, day: Day) -> bool {
    state.accounting.lost.on(day).next().is_some()
}

fn mark(state: &mut State, day: Day) {
    if !is_lost(state, day) {
        // The archive serves as a set of days: an entry has no data, and counts as one row toward its size limit.
        state.accounting.lost.push(day, (), |()| 1);
    }
}

/// Marks the day of the backup after a restore. The state's clock has not advanced since the backup, so that day is
/// still `today`. `at` is the actual time of the restore.
pub(in crate::domain) fn restored(state: &mut State, at: Moment) {
    if state.rules.records_demand() {
        mark(state, state.calendar.today);
        state.accounting.restored_at = Some(at);
    }
}

/// Marks the days that are lost between the current day and that of the `next` calendar.
pub(in crate::domain) fn close_day(state: &mut State, next: &Calendar) {
    if !state.rules.records_demand() {
        return;
    }

    // The reports that slaves have held back since the outage began are now too old.
    let today = state.calendar.today;
    if today < next.oldest() {
        mark(state, today);
    }

    // If the restore happened after the day of its backup, all days since then are incomplete.
    let restored_at = state.accounting.restored_at.take();
    if restored_at.is_some_and(|at| at >= state.calendar.ends) {
        let first = today.max(next.today.back(MAX_DAYS));
        for day in first.0..=next.today.0 {
            mark(state, Day(day));
        }
    }
}
