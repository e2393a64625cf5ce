//! Explains why a queued job has not started, for its client and for the statistics.
//!
//! Some reasons, such as withheld seats, apply only to a bound type.

use super::choice::choose;
use super::limits::{self, Limiter};
use super::offer::{self, Standing};
use super::{current_need, legacy};
use crate::domain::name::Name;
use crate::domain::seat::rules::Principal;
use crate::domain::seat::state::Seats;
use crate::domain::seat::types::SeatType;
use crate::domain::seat::{QueueEntry, checkout, evidence};
use crate::domain::time::Moment;

/// The reason for which a job has not started.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum WaitReason {
    /// The allow or deny list excludes its user.
    NotAllowed,
    /// A limit has no room for it, or for an earlier job.
    Limit(Limiter),
    /// The type has no valid license.
    NoLicense,
    /// The bound feature has no recent reading.
    NoReading,
    /// It would not fit on an idle server.
    TooLarge,
    /// Another job is served first.
    OthersAhead,
    /// It is first, and would fit if no seats were withheld.
    NextReading,
    /// It is first, and would fit if no seats were reserved for others.
    Reservation,
    /// It is first, and too few seats are free.
    InUse,
}

/// Returns the reason that would remain longest, so the job's own obstacles come before its position.
#[must_use]
pub fn wait_reason(seats: &Seats, entry: &QueueEntry, now: Moment) -> WaitReason {
    let seat_type = &entry.seat_type;
    if let Some(reason) = limits::restriction(seats, entry) {
        return reason;
    }

    let Some(definition) = seats.types.get(seat_type) else { return WaitReason::NoLicense };
    match seats.bindings.types.get(seat_type) {
        Some(bound) if bound.current(now).is_none() => return WaitReason::NoReading,
        None if definition.count == 0 => return WaitReason::NoLicense,
        Some(_) | None => {}
    }

    let principals = seats.principals_of(entry);
    if limits::tokens_of(seats, entry) > offer::capacity(seats, seat_type, &principals) {
        return WaitReason::TooLarge;
    }

    let Some(waiter) = seats.index.waiter(seat_type, &entry.user) else {
        // The index of waiting users is empty before rules version 11.
        let is_first = legacy::position(seats, entry) == 1;
        return if is_first { shortage(seats, definition, entry, now) } else { WaitReason::OthersAhead };
    };
    // This job is within its limits, but an earlier job of the same user is not, and holds it up.
    if waiter.place.standing == Standing::Restricted {
        return WaitReason::Limit(Limiter::Principal(Principal::User(entry.user.clone())));
    }

    let choice = choose(seats, definition, now);
    if choice.first.is_some_and(|first| first.id == entry.id) {
        return shortage(seats, definition, entry, now);
    }
    match choice.closed_group(&principals) {
        Some(group) => WaitReason::Limit(Limiter::Principal(group.clone())),
        None => WaitReason::OthersAhead,
    }
}

/// Returns why the first job of a queue does not fit. It tries the job on a copy of the seats, first with no seats
/// withheld, and then also with none reserved.
fn shortage(seats: &Seats, definition: &SeatType, entry: &QueueEntry, now: Moment) -> WaitReason {
    let principals = seats.principals_of(entry);
    let need = current_need(seats, definition, entry);
    let fits = |seats: &Seats| checkout::allocate(seats, definition, &principals, need, now).is_ok();

    let mut relaxed = evidence::without_withheld(seats, &definition.name).unwrap_or_else(|| seats.clone());
    if fits(&relaxed) && !fits(seats) {
        return WaitReason::NextReading;
    }

    let tally = relaxed.tallies.entry(definition.name.clone()).or_default();
    let has_reservations = std::mem::take(&mut tally.held_back) > 0;
    if has_reservations && fits(&relaxed) { WaitReason::Reservation } else { WaitReason::InUse }
}

/// Returns false if only access lists and limits keep a type's jobs waiting, so that more seats would not help them.
pub(in crate::domain::seat) fn lacks_seats(seats: &Seats, seat_type: &Name) -> bool {
    let Some(line) = seats.index.lines.get(seat_type) else { return true };
    let Some(definition) = seats.types.get(seat_type) else { return true };
    if !limits::has_restrictions(seats, seat_type) || !line.oversized.is_empty() {
        return true;
    }

    // Waiting only for the next reading is no shortage: it can happen whenever a job ends and makes room in a limit.
    // With `Moment(0)` as the time, a reading counts as current until an event records its expiry.
    let first = choose(seats, definition, Moment(0)).first;
    first.is_some_and(|first| shortage(seats, definition, first, Moment(0)) != WaitReason::NextReading)
}
