//! The order in which the requests for a bound type are served (since rules version 9).
//!
//! A request makes later ones wait, so that large jobs cannot starve, but only if it would fit on an idle server. Otherwise
//! it keeps its place, and others pass it.

use super::QueueEntry;
use super::rules::Principal;
use super::state::{Reservation, Seats};
use crate::domain::name::Name;

/// Maximum number of oversized requests that others can pass in the queue of one reservation.
const MAX_PASSED_PER_RESERVATION: usize = 100;

/// Returns the sum of a number over the reservations of these principals.
pub(super) fn own(seats: &Seats, seat_type: &Name, who: &[Principal], number: fn(Reservation) -> u64) -> u64 {
    who.iter()
        .filter_map(|principal| seats.reservations.get(&(seat_type.clone(), principal.clone())))
        .copied()
        .map(number)
        .sum()
}

/// Returns the number of tokens that these principals could get on an idle server.
#[must_use]
pub fn capacity(seats: &Seats, seat_type: &Name, who: &[Principal]) -> u64 {
    let Some(bound) = seats.bindings.types.get(seat_type) else { return 0 };
    let by_server = seats.evidence.types.get(seat_type).map_or(0, |evidence| evidence.peak_reserved.value);
    let for_others = seats.reservations_of(seat_type).filter(|(principal, _)| !who.contains(principal));
    let unusable = bound.binding.spare + by_server + for_others.map(|(_, reservation)| reservation.seats).sum::<u64>();
    bound.count.map_or(0, |count| count.issued.saturating_sub(unusable))
}

/// Returns the first request of each size, from the smallest to the largest.
pub fn first_of_each_size<'a>(seats: &'a Seats, seat_type: &'a Name) -> impl Iterator<Item = &'a QueueEntry> {
    let from = move |size: u64| {
        let (name, .., id) = seats.queue_by_size.get_next(&(seat_type.clone(), size, 0, 0))?;
        seats.queue_entries.get(id).filter(|_| name == seat_type).map(AsRef::as_ref)
    };
    std::iter::successors(from(0), move |entry| from(entry.need.least + 1))
}

/// Returns the first request of a reservation's owners that would fit on an idle server.
fn first_of_owner<'a>(seats: &'a Seats, seat_type: &Name, owner: &Principal) -> Option<&'a QueueEntry> {
    let key = |rank, id| (seat_type.clone(), owner.clone(), rank, id);
    let waiting = seats.reservation_queues.range(key(0, 0)..=key(u8::MAX, u64::MAX)).take(MAX_PASSED_PER_RESERVATION);
    let mut entries = waiting.filter_map(|(.., id)| seats.queue_entries.get(id)).map(AsRef::as_ref);
    entries.find(|entry| entry.need.least <= capacity(seats, seat_type, &entry.principals))
}

fn firsts_of_owners<'a>(seats: &'a Seats, seat_type: &'a Name) -> impl Iterator<Item = &'a QueueEntry> {
    seats.reservations_of(seat_type).filter_map(move |(owner, _)| first_of_owner(seats, seat_type, owner))
}

/// Returns the request that the unreserved seats are kept for.
fn head<'a>(seats: &'a Seats, seat_type: &'a Name) -> Option<&'a QueueEntry> {
    let for_anybody = capacity(seats, seat_type, &[]);
    let fitting = first_of_each_size(seats, seat_type).take_while(|entry| entry.need.least <= for_anybody);
    fitting.chain(firsts_of_owners(seats, seat_type)).min_by_key(|entry| (entry.rank, entry.id))
}

/// Returns the ids of the requests that may be served next, in order.
pub(super) fn candidates(seats: &Seats, seat_type: &Name) -> Vec<u64> {
    // The very first request passes nobody, and may fit after all if the server's reservations have shrunk.
    let first = seats.queue.get_next(&(seat_type.clone(), 0, 0)).filter(|(name, ..)| name == seat_type);
    let is_reserved =
        |entry: &&QueueEntry| entry.need.least <= own(seats, seat_type, &entry.principals, Reservation::left);
    let others = head(seats, seat_type).into_iter().chain(firsts_of_owners(seats, seat_type).filter(is_reserved));
    first.map(|(.., id)| *id).into_iter().chain(others.map(|entry| entry.id)).collect()
}

/// Returns the best rank among the waiting requests that need the seats which a new one would take.
pub(super) fn rank_ahead(seats: &Seats, seat_type: &Name, who: &[Principal], tokens: u64) -> Option<u8> {
    if tokens > own(seats, seat_type, who, Reservation::left) {
        return head(seats, seat_type).map(|entry| entry.rank);
    }
    let owners =
        seats.reservations_of(seat_type).filter(|(owner, reservation)| who.contains(owner) && reservation.left() > 0);
    owners.filter_map(|(owner, _)| first_of_owner(seats, seat_type, owner)).map(|entry| entry.rank).min()
}
