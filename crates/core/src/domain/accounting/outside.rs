//! The seat time of a bound type's feature that no job of the queue holds (since rules version 20).
//!
//! Each reading counts those checkouts, and lasts as it does for [the features](super::features). The time is kept by
//! seat type, so that it outlasts the binding and the source.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::features::{covered_ms, has_lapsed};
use crate::domain::name::Name;
use crate::domain::seat::event::SeatEvent;
use crate::domain::state::State;
use crate::domain::time::Moment;

/// The types that were bound on one day.
pub type OutsideDay = BTreeMap<Name, OutsideTime>;

/// The use of one type outside the queue on one day.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OutsideTime {
    /// The seat time in milliseconds, or `None` without any reading.
    pub ms: Option<u64>,
    pub is_whole: bool,
}

/// The measurement of one type on the current day.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::domain) struct OpenOutside {
    /// The seat time up to `since`.
    ms: u64,
    since: Moment,
    /// The time of the last reading.
    read: Moment,
    /// The seats that the last reading has counted, or 0 if it has ended.
    seats: u64,
    has_long_gap: bool,
}

impl OpenOutside {
    fn end_reading(&mut self, at: Moment) {
        self.ms = self.ms.saturating_add(self.seats.saturating_mul(covered_ms(self.read, self.since, at)));
        self.seats = 0;
    }
}

fn end_reading(state: &mut State, seat_type: &Name) {
    if let Some(open) = state.accounting.open_outside.get_mut(seat_type) {
        open.end_reading(state.now);
    }
}

/// Ends the last reading of a source. If the next one has a type's feature, its count follows in the same record.
pub(super) fn reading_ended(state: &mut State, source: &Name) {
    let bound: Vec<Name> = state.seats.bindings.of_source(source).map(|(seat_type, _)| seat_type.clone()).collect();
    for seat_type in &bound {
        end_reading(state, seat_type);
    }
}

/// Measures the effect of an event. Must be called before the event is applied to the seats.
pub(in crate::domain) fn measure(state: &mut State, event: &SeatEvent) {
    if !state.rules.measures_features() {
        return;
    }

    let now = state.now;
    if let SeatEvent::Assessed { seat_type, count, assessment } = event {
        let first = OpenOutside { read: now, has_long_gap: true, ..OpenOutside::default() };
        let open = state.accounting.open_outside.entry(seat_type.clone()).or_insert(first);
        open.has_long_gap |= has_lapsed(open.read, now);
        open.since = now;
        open.read = now;
        open.seats = count.outside.saturating_sub(assessment.reserved).saturating_sub(assessment.queued);
    } else if let SeatEvent::Unbound { seat_type } = event {
        end_reading(state, seat_type);
    } else if let SeatEvent::Bound { seat_type, binding } = event
        && let Some(old) = state.seats.bindings.types.get(seat_type)
        && (&old.binding.source, &old.binding.feature) != (&binding.source, &binding.feature)
    {
        end_reading(state, seat_type);
    }
}

/// Returns the time of the current day so far.
#[must_use]
pub fn today(state: &State) -> OutsideDay {
    let mut day: OutsideDay =
        state.seats.bindings.types.keys().map(|seat_type| (seat_type.clone(), OutsideTime::default())).collect();

    let end = state.now.min(state.calendar.ends);
    for (seat_type, mut open) in state.accounting.open_outside.clone() {
        open.end_reading(end);
        let is_whole = !open.has_long_gap && !has_lapsed(open.read, end);
        day.insert(seat_type, OutsideTime { ms: Some(open.ms), is_whole });
    }
    day
}

/// Archives what has been measured today. Must be followed by [`restart`].
pub(super) fn archive(state: &mut State) {
    if state.rules.measures_features() {
        let day = today(state);
        state.accounting.outside.push(state.calendar.today, day, |day| 1 + day.len());
    }
}

/// Discards the current measurements, and starts new ones at `since`.
pub(super) fn restart(state: &mut State, since: Moment) {
    for (seat_type, open) in std::mem::take(&mut state.accounting.open_outside) {
        if state.seats.bindings.types.contains_key(&seat_type) && !has_lapsed(open.read, since) {
            state.accounting.open_outside.insert(seat_type, OpenOutside { ms: 0, since, has_long_gap: false, ..open });
        }
    }
}

pub(super) fn time_back(state: &mut State, correct: impl Fn(Moment) -> Moment) {
    for (seat_type, open) in state.accounting.open_outside.clone() {
        state.accounting.open_outside.insert(seat_type, OpenOutside { read: correct(open.read), ..open });
    }
}
