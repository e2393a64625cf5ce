//! Computes how large a request for a bound type can be (since rules version 9).
//!
//! A request's size is its number of workers. Even on an idle server, it cannot have the spare seats, those that the
//! server itself reserves, or those that this cluster reserves for other principals. With 20 seats, of which 2 are
//! spare, 3 are reserved by the server and 4 for another group, its *capacity* is 11.
//!
//! A request makes later ones wait, so that large jobs cannot starve, but only if it would fit on an idle server.
//! Otherwise it keeps its place, and others pass it.

use super::rules::Principal;
use super::state::{Reservation, Seats};
use super::{QueueEntry, queue};
use crate::domain::name::Name;
use crate::domain::time::Moment;

fn reservations<'a>(
    seats: &'a Seats,
    seat_type: &'a Name,
    principals: &'a [Principal],
) -> impl Iterator<Item = &'a Reservation> {
    principals.iter().filter_map(|principal| seats.reservations.get(&(seat_type.clone(), principal.clone())))
}

/// Returns the unused seats that are reserved for these principals.
pub(super) fn reserved_for(seats: &Seats, seat_type: &Name, principals: &[Principal]) -> u64 {
    reservations(seats, seat_type, principals).map(|reservation| reservation.left()).sum()
}

/// Returns the number of the server's seats that are neither spare nor reserved by the server itself.
pub(super) fn server_size(seats: &Seats, seat_type: &Name) -> u64 {
    let bound = seats.bindings.types.get(seat_type);
    let issued = bound.and_then(|bound| bound.count).map_or(0, |count| count.issued);
    let spare = bound.map_or(0, |bound| bound.binding.spare);
    let by_server = seats.evidence.types.get(seat_type).map_or(0, |evidence| evidence.peak_reserved.value);
    issued.saturating_sub(spare + by_server)
}

/// Returns a function for the number of workers that some principals could get on an idle server.
pub fn capacity<'a>(seats: &'a Seats, seat_type: &'a Name) -> impl Fn(&[Principal]) -> u64 + Copy {
    let size = server_size(seats, seat_type);
    let reserved: u64 = seats.reservations_of(seat_type).map(|(_, reservation)| reservation.seats).sum();

    move |principals: &[Principal]| {
        let own: u64 = reservations(seats, seat_type, principals).map(|reservation| reservation.seats).sum();
        size.saturating_sub(reserved - own)
    }
}

/// Returns the first request of each size, from the smallest to the largest.
pub fn first_of_each_size<'a>(seats: &'a Seats, seat_type: &'a Name) -> impl Iterator<Item = &'a QueueEntry> {
    let first_at_least = move |size: u64| {
        let (name, .., id) = seats.queue_by_size.get_next(&(seat_type.clone(), size, 0, 0))?;
        // All types share the index, so the next key may belong to another type.
        if name != seat_type {
            return None;
        }
        seats.queue_entries.get(id).map(AsRef::as_ref)
    };
    std::iter::successors(first_at_least(0), move |entry| first_at_least(entry.need.least + 1))
}

/// Detects a queue that is stalled by outside use. Returns the first request if it would not fit even after all
/// sessions have ended, while a smaller one would fit in the free seats. Also returns the number of those seats.
#[must_use]
pub fn blocked_by_outside<'a>(seats: &'a Seats, seat_type: &'a Name, now: Moment) -> Option<(&'a QueueEntry, u64)> {
    let count = seats.bindings.types.get(seat_type)?.current(now)?;
    let first = queue::head(seats, seat_type, now)?;

    // The server's reservations are part of the outside use, but the capacity already excludes them.
    let outside = count.outside.saturating_sub(seats.evidence.types.get(seat_type)?.peak_reserved.value);
    if first.need.least <= capacity(seats, seat_type)(&seats.principals_of(first)).saturating_sub(outside) {
        return None;
    }

    let free = seats.free_bound_workers(seat_type, now).saturating_sub(seats.tally(seat_type).held_back);
    let smallest = first_of_each_size(seats, seat_type).next()?;
    if smallest.need.least <= free { Some((first, free)) } else { None }
}
