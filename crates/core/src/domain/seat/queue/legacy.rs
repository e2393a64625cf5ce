//! The queue before rules version 11. Entries are served by the priority and the reservations that they had when they
//! began to wait, and then in the order of arrival.
//!
//! A principal *owns* the seats that are reserved for it. Since rules version 9, a bound type has an entry in
//! `seats.evidence.types`, and others may pass a request that is too large for its source.

use super::index::block_of;
use super::{current_need, granted};
use crate::domain::name::{Map, Name, Set};
use crate::domain::refusal::Refusal;
use crate::domain::seat::bound_queue::{capacity, first_of_each_size, reserved_for};
use crate::domain::seat::checkout::{self, Allocation};
use crate::domain::seat::event::{EndCause, SeatEvent};
use crate::domain::seat::rules::Principal;
use crate::domain::seat::state::Seats;
use crate::domain::seat::types::SeatType;
use crate::domain::seat::{Need, QueueEntry, apply, evidence};
use crate::domain::time::Moment;

/// Maximum number of oversized requests that others can pass in the queue of one reservation.
const MAX_PASSED_PER_RESERVATION: usize = 100;

/// The index of all queues. Empty since rules version 11.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(in crate::domain) struct Index {
    /// The order of all queues: type, rank, id of the queue entry.
    queue: Set<(Name, u8, u64)>,
    /// The number of entries in each block of consecutive keys of `queue`, by the block's first possible key.
    blocks: Map<(Name, u8, u64), u32>,
    /// Like `queue`, for each principal whose reservation a queue entry may use.
    by_owner: Set<(Name, Principal, u8, u64)>,
}

impl Index {
    pub(in crate::domain::seat) fn insert(&mut self, entry: &QueueEntry) {
        let QueueEntry { seat_type, rank, id, .. } = entry;
        self.queue.insert((seat_type.clone(), *rank, *id));
        *self.blocks.entry((seat_type.clone(), *rank, block_of(*id))).or_default() += 1;
        for principal in &entry.principals {
            self.by_owner.insert((seat_type.clone(), principal.clone(), *rank, *id));
        }
    }

    pub(in crate::domain::seat) fn remove(&mut self, entry: &QueueEntry) {
        let QueueEntry { seat_type, rank, id, .. } = entry;
        self.queue.remove(&(seat_type.clone(), *rank, *id));
        apply::decrement(&mut self.blocks, (seat_type.clone(), *rank, block_of(*id)));
        for principal in &entry.principals {
            self.by_owner.remove(&(seat_type.clone(), principal.clone(), *rank, *id));
        }
    }

    /// Returns the rank and the id of the first entry of a type.
    fn first(&self, seat_type: &Name) -> Option<(u8, u64)> {
        // The index holds many queues, so the next key may belong to another one.
        let (name, rank, id) = self.queue.get_next(&(seat_type.clone(), 0, 0))?;
        (name == seat_type).then_some((*rank, *id))
    }

    /// Like [`Index::first`], among the entries that may use a reservation.
    fn first_of(&self, seat_type: &Name, principal: &Principal) -> Option<(u8, u64)> {
        let (name, owner, rank, id) = self.by_owner.get_next(&(seat_type.clone(), principal.clone(), 0, 0))?;
        (name == seat_type && owner == principal).then_some((*rank, *id))
    }
}

/// Returns the next step of a type's queue: an entry is served, or ends because it can never be served.
pub(super) fn next_step(seats: &Seats, definition: &SeatType, now: Moment) -> Option<SeatEvent> {
    // A reading of a bound type may be wrong, so an entry that seems too large stays queued, and others may overtake
    // it.
    let seat_type = &definition.name;
    let can_be_passed = seats.evidence.types.contains_key(seat_type);
    let ids = if can_be_passed { bound_candidates(seats, seat_type) } else { candidates(seats, seat_type) };

    for id in ids {
        let Some(entry) = seats.queue_entries.get(&id) else { continue };
        let need = current_need(seats, definition, entry);
        if let Ok(allocation) = checkout::allocate(seats, definition, &entry.principals, need, now) {
            return Some(granted(seats, entry, allocation, now));
        }
        if !can_be_passed && entry.need.least > checkout::max_workers(seats, definition) {
            return Some(SeatEvent::Ended { ids: vec![entry.id], cause: EndCause::Hopeless });
        }
    }
    None
}

/// Returns the first entry of the whole queue, and the first one for each reservation with seats left.
fn candidates(seats: &Seats, seat_type: &Name) -> Vec<u64> {
    let Some((_, first)) = seats.legacy_index.first(seat_type) else { return Vec::new() };
    let mut ids = vec![first];

    // A client with a reserved seat does not have to wait behind clients that cannot use that seat.
    if seats.tally(seat_type).held_back > 0 {
        for (principal, reservation) in seats.reservations_of(seat_type) {
            if reservation.left() > 0
                && let Some((_, id)) = seats.legacy_index.first_of(seat_type, principal)
            {
                ids.push(id);
            }
        }
    }
    ids
}

/// Like [`candidates`], for a bound type. Others pass a request that would not fit on an idle server.
fn bound_candidates(seats: &Seats, seat_type: &Name) -> Vec<u64> {
    // The first request is always tried, even if it seems too large. Serving it is unfair to nobody, and it may fit if
    // the server's reservations have shrunk.
    let first = seats.legacy_index.first(seat_type).map(|(_, id)| id);
    let is_reserved = |entry: &&QueueEntry| entry.need.least <= reserved_for(seats, seat_type, &entry.principals);
    let head = bound_head(seats, seat_type);
    let with_reservation = firsts_of_owners(seats, seat_type).filter(is_reserved);

    let others = head.into_iter().chain(with_reservation).map(|entry| entry.id);
    first.into_iter().chain(others).collect()
}

/// Returns the request that the unreserved seats of a bound type are kept for.
pub(super) fn bound_head<'a>(seats: &'a Seats, seat_type: &'a Name) -> Option<&'a QueueEntry> {
    let unreserved_capacity = capacity(seats, seat_type)(&[]);
    let fitting = first_of_each_size(seats, seat_type).take_while(|entry| entry.need.least <= unreserved_capacity);
    fitting.chain(firsts_of_owners(seats, seat_type)).min_by_key(|entry| (entry.rank, entry.id))
}

/// Returns [`first_of_owner`] for each reservation of a type.
fn firsts_of_owners<'a>(seats: &'a Seats, seat_type: &'a Name) -> impl Iterator<Item = &'a QueueEntry> {
    let capacity = capacity(seats, seat_type);
    seats.reservations_of(seat_type).filter_map(move |(owner, _)| first_of_owner(seats, seat_type, owner, capacity))
}

/// Returns the first request of a reservation's owners that would fit on an idle server.
fn first_of_owner<'a>(
    seats: &'a Seats,
    seat_type: &Name,
    owner: &Principal,
    capacity: impl Fn(&[Principal]) -> u64,
) -> Option<&'a QueueEntry> {
    let key = |rank, id| (seat_type.clone(), owner.clone(), rank, id);
    let waiting = seats.legacy_index.by_owner.range(key(0, 0)..=key(u8::MAX, u64::MAX));
    let waiting = waiting.take(MAX_PASSED_PER_RESERVATION);
    let mut entries = waiting.filter_map(|(.., id)| seats.queue_entries.get(id)).map(AsRef::as_ref);
    entries.find(|entry| entry.need.least <= capacity(&entry.principals))
}

/// Finds a seat for a checkout, which is given as the queue entry that it would otherwise become.
pub(in crate::domain::seat) fn allocate(
    seats: &Seats,
    definition: &SeatType,
    request: &QueueEntry,
    can_wait: bool,
    now: Moment,
) -> Result<Allocation, Refusal> {
    // When a reading may no longer be accurate, its free seats are withheld until the next one. Refusing a client that
    // cannot wait would fail its job for certain, so it is allowed to try those seats.
    let unwithheld = if can_wait { None } else { evidence::without_withheld(seats, &definition.name) };
    let seats = unwithheld.as_ref().unwrap_or(seats);
    allocate_behind_queue(seats, definition, &request.principals, request.need, request.rank, now)
}

/// Finds a free seat for a new checkout, but none that a waiting client of the same or a higher priority could use.
pub(in crate::domain::seat) fn allocate_behind_queue(
    seats: &Seats,
    definition: &SeatType,
    principals: &[Principal],
    need: Need,
    rank: u8,
    now: Moment,
) -> Result<Allocation, Refusal> {
    let allocation = checkout::allocate(seats, definition, principals, need, now)?;

    // A lower rank is served first.
    if let Some(waiting_rank) = first_waiting_rank(seats, &definition.name, principals, &allocation)
        && waiting_rank <= rank
    {
        return Err(checkout::no_seat(seats, definition));
    }
    Ok(allocation)
}

/// Returns the rank of the first waiting client that competes for this allocation.
fn first_waiting_rank(
    seats: &Seats,
    seat_type: &Name,
    principals: &[Principal],
    allocation: &Allocation,
) -> Option<u8> {
    if !seats.evidence.types.contains_key(seat_type) {
        let first = match &allocation.reservation {
            Some(principal) => seats.legacy_index.first_of(seat_type, principal),
            None => seats.legacy_index.first(seat_type),
        };
        return first.map(|(rank, _)| rank);
    }

    // A job of a bound type competes with the head of the queue, unless its own reservations are enough for it.
    if allocation.workers > reserved_for(seats, seat_type, principals) {
        return bound_head(seats, seat_type).map(|entry| entry.rank);
    }

    let capacity = capacity(seats, seat_type);
    let owners = seats
        .reservations_of(seat_type)
        .filter(|(owner, reservation)| principals.contains(owner) && reservation.left() > 0);
    owners.filter_map(|(owner, _)| first_of_owner(seats, seat_type, owner, capacity)).map(|entry| entry.rank).min()
}

/// Returns an entry's one-based position in its queue.
pub(super) fn position(seats: &Seats, entry: &QueueEntry) -> u64 {
    let Index { queue, blocks, .. } = &seats.legacy_index;
    let key = |rank, id| (entry.seat_type.clone(), rank, id);
    let block = key(entry.rank, block_of(entry.id));

    let in_earlier_blocks: u64 = blocks.range(key(0, 0)..block.clone()).map(|(_, count)| u64::from(*count)).sum();
    let in_own_block = queue.range(block..key(entry.rank, entry.id)).count();
    1 + in_earlier_blocks + in_own_block as u64
}

pub(super) fn in_order<'a>(seats: &'a Seats, seat_type: &Name) -> Vec<&'a QueueEntry> {
    let keys = seats.legacy_index.queue.range((seat_type.clone(), 0, 0)..).take_while(|(name, ..)| name == seat_type);
    keys.filter_map(|(.., id)| seats.queue_entries.get(id)).map(|entry| &**entry).collect()
}
