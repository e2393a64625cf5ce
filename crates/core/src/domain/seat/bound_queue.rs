//! The order in which the requests for a bound type are served (since rules version 9).
//!
//! A request makes later ones wait, so that large jobs cannot starve, but only if it would fit on an idle server. Otherwise
//! it keeps its place, and others pass it.

use super::QueueEntry;
use super::rules::Principal;
use super::state::{Reservation, Seats};
use crate::domain::name::Name;
use crate::domain::time::Moment;

/// Maximum number of oversized requests that others can pass in the queue of one reservation.
const MAX_PASSED_PER_RESERVATION: usize = 100;

fn reservations<'a>(
    seats: &'a Seats,
    seat_type: &'a Name,
    who: &'a [Principal],
) -> impl Iterator<Item = &'a Reservation> {
    who.iter().filter_map(|principal| seats.reservations.get(&(seat_type.clone(), principal.clone())))
}

/// Returns the unused seats that are reserved for these principals.
pub(super) fn reserved_for(seats: &Seats, seat_type: &Name, who: &[Principal]) -> u64 {
    reservations(seats, seat_type, who).map(|reservation| reservation.left()).sum()
}

/// Returns a function for the number of workers that some principals could get on an idle server.
pub fn capacity<'a>(seats: &'a Seats, seat_type: &'a Name) -> impl Fn(&[Principal]) -> u64 + Copy {
    let bound = seats.bindings.types.get(seat_type);
    let issued = bound.and_then(|bound| bound.count).map_or(0, |count| count.issued);
    let spare = bound.map_or(0, |bound| bound.binding.spare);
    let by_server = seats.evidence.types.get(seat_type).map_or(0, |evidence| evidence.peak_reserved.value);
    let reserved: u64 = seats.reservations_of(seat_type).map(|(_, reservation)| reservation.seats).sum();

    move |who: &[Principal]| {
        let own: u64 = reservations(seats, seat_type, who).map(|reservation| reservation.seats).sum();
        issued.saturating_sub(spare + by_server + reserved - own)
    }
}

/// Returns the first request of each size, from the smallest to the largest.
pub fn first_of_each_size<'a>(seats: &'a Seats, seat_type: &'a Name) -> impl Iterator<Item = &'a QueueEntry> {
    let from = move |size: u64| {
        let (name, .., id) = seats.queue_by_size.get_next(&(seat_type.clone(), size, 0, 0))?;
        // All types share the index, so the next key may belong to another type.
        if name != seat_type {
            return None;
        }
        seats.queue_entries.get(id).map(AsRef::as_ref)
    };
    std::iter::successors(from(0), move |entry| from(entry.need.least + 1))
}

/// Returns the first request of a reservation's owners that would fit on an idle server.
fn first_of_owner<'a>(
    seats: &'a Seats,
    seat_type: &Name,
    owner: &Principal,
    capacity: impl Fn(&[Principal]) -> u64,
) -> Option<&'a QueueEntry> {
    let key = |rank, id| (seat_type.clone(), owner.clone(), rank, id);
    let waiting = seats.reservation_queues.range(key(0, 0)..=key(u8::MAX, u64::MAX)).take(MAX_PASSED_PER_RESERVATION);
    let mut entries = waiting.filter_map(|(.., id)| seats.queue_entries.get(id)).map(AsRef::as_ref);
    entries.find(|entry| entry.need.least <= capacity(&entry.principals))
}

fn firsts_of_owners<'a>(seats: &'a Seats, seat_type: &'a Name) -> impl Iterator<Item = &'a QueueEntry> {
    let capacity = capacity(seats, seat_type);
    seats.reservations_of(seat_type).filter_map(move |(owner, _)| first_of_owner(seats, seat_type, owner, capacity))
}

/// Returns the request that the unreserved seats are kept for.
fn head<'a>(seats: &'a Seats, seat_type: &'a Name) -> Option<&'a QueueEntry> {
    let for_anybody = capacity(seats, seat_type)(&[]);
    let fitting = first_of_each_size(seats, seat_type).take_while(|entry| entry.need.least <= for_anybody);
    fitting.chain(firsts_of_owners(seats, seat_type)).min_by_key(|entry| (entry.rank, entry.id))
}

/// Returns the request at the head of the queue if it would not fit even after all sessions have ended, and keeps a
/// smaller one from free seats. Also returns the number of those seats.
#[must_use]
pub fn blocked_by_outside<'a>(seats: &'a Seats, seat_type: &'a Name, now: Moment) -> Option<(&'a QueueEntry, u64)> {
    let count = seats.bindings.types.get(seat_type)?.current(now)?;
    let first = head(seats, seat_type)?;

    // The server's reservations are part of the outside use, but the capacity already excludes them.
    let outside = count.outside.saturating_sub(seats.evidence.types.get(seat_type)?.peak_reserved.value);
    if first.need.least <= capacity(seats, seat_type)(&first.principals).saturating_sub(outside) {
        return None;
    }

    let free = seats.free_bound_workers(seat_type, now).saturating_sub(seats.tally(seat_type).held_back);
    let smallest = first_of_each_size(seats, seat_type).next()?;
    if smallest.need.least <= free { Some((first, free)) } else { None }
}

/// Returns the ids of the requests that may be served next, in order.
pub(super) fn candidates(seats: &Seats, seat_type: &Name) -> Vec<u64> {
    // The very first request passes nobody, and may fit after all if the server's reservations have shrunk.
    let first = seats.queue.get_next(&(seat_type.clone(), 0, 0)).filter(|(name, ..)| name == seat_type);
    let is_reserved = |entry: &&QueueEntry| entry.need.least <= reserved_for(seats, seat_type, &entry.principals);
    let others = head(seats, seat_type).into_iter().chain(firsts_of_owners(seats, seat_type).filter(is_reserved));
    first.map(|(.., id)| *id).into_iter().chain(others.map(|entry| entry.id)).collect()
}

/// Returns the best rank among the waiting requests that need the seats which a new one would take.
pub(super) fn rank_ahead(seats: &Seats, seat_type: &Name, who: &[Principal], workers: u64) -> Option<u8> {
    if workers > reserved_for(seats, seat_type, who) {
        return head(seats, seat_type).map(|entry| entry.rank);
    }

    let capacity = capacity(seats, seat_type);
    let owners =
        seats.reservations_of(seat_type).filter(|(owner, reservation)| who.contains(owner) && reservation.left() > 0);
    owners.filter_map(|(owner, _)| first_of_owner(seats, seat_type, owner, capacity)).map(|entry| entry.rank).min()
}
