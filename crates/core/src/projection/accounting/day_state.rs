//! Decides how far the figures of a license day can be relied on.
//!
//! For example, a day is unknown if a restore or a long outage lost its data. Most figures are final at midnight, but
//! volume stays provisional for three more days, in which slaves may still report it.

use quartermaster_types::api::DayState;

use crate::domain::accounting::late_usage::RefusedUsage;
use crate::domain::accounting::lost::is_lost;
use crate::domain::accounting::{late_usage, volume};
use crate::domain::state::State;
use crate::domain::time::Day;

/// Returns the state of a day's volume, which late reports can still add to.
#[must_use]
pub fn of_volume(state: &State, day: Day) -> DayState {
    of_part(state, day, |_| true)
}

/// Like [`of_volume`], for a pool or a slave. `concerns` selects the refused reports that would have added to it.
#[must_use]
pub fn of_part(state: &State, day: Day, concerns: impl Fn(&RefusedUsage) -> bool) -> DayState {
    // The volume is incomplete if the cluster has no totals for the day, or has refused a late report for it.
    let is_whole = volume::exists(state, day) && !late_usage::refused(state, day, day).any(concerns);
    match of_measured(state, day, is_whole) {
        // `oldest` is the oldest day that still accepts late reports.
        DayState::Final if day >= state.calendar.oldest() => DayState::Provisional,
        other => other,
    }
}

/// Returns the state of a figure that is final when its day ends. `is_whole` is true if it was measured all day.
#[must_use]
pub fn of_measured(state: &State, day: Day, is_whole: bool) -> DayState {
    if !is_whole || is_lost(state, day) {
        return DayState::Unknown;
    }
    if day < state.calendar.today { DayState::Final } else { DayState::Provisional }
}
