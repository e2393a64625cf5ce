//! Computes the state of the licenses at a future time, for use in previews.

use super::validity::end_of;
use super::{due, stack};
use crate::domain::evolve;
use crate::domain::state::State;
use crate::domain::time::{Moment, NEVER};

/// Returns the latest future start date among the licenses that a change adds or removes.
#[must_use]
pub fn later_start(before: &State, after: &State) -> Option<Moment> {
    let old = &before.licensing.licenses;
    let new = &after.licensing.licenses;
    let changed = old.iter().chain(new).filter(|(id, _)| old.contains_key(*id) != new.contains_key(*id));
    changed.map(|(_, license)| license.starts).max().filter(|starts| *starts > after.now)
}

/// Returns a state with today's usage, pools and sessions, but with the licenses that are valid at `at`.
#[must_use]
pub fn as_of(state: &State, at: Moment) -> State {
    // Move past the last second of a license that expires at 23:59:59, and start a new day, so that expired licenses no
    // longer count.
    let at = end_of(at);
    let mut future = State { now: at, ..state.clone() };
    future.calendar.starts[0] = at;
    future.calendar.ends = NEVER;

    while let Some(events) = due(&future, at, at) {
        events.iter().for_each(|event| evolve(&mut future, event));
    }
    state.licensing.stacks.keys().for_each(|id| stack::refresh(&mut future, id));
    future
}
