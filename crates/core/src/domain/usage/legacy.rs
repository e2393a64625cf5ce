//! How usage that was counted under older rules is carried over.

use super::day::final_totals_event;
use crate::domain::event::Event;
use crate::domain::state::State;

/// Returns the final totals for all retained days that no longer accept late reports. Early rules versions did not
/// record these totals, so without them, usage that was reported late would be lost when its records are deleted.
pub(in crate::domain) fn backfill_final_totals(state: &State) -> impl Iterator<Item = Event> {
    state.usage.days.range(..state.calendar.oldest()).map(final_totals_event)
}
