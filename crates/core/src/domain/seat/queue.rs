//! The queue for a seat type: the order in which clients are served, and estimated wait times.
//!
//! A seat that becomes free is granted by a separate record in the same log entry, so that no other node or client can
//! take it first.

use super::event::{EndCause, SeatEvent};
use super::rules::Principal;
use super::state::Seats;
use super::types::SeatType;
use super::{Need, QueueEntry, Session, apply, bound_queue, checkout};
use crate::domain::event::Event;
use crate::domain::name::Name;
use crate::domain::state::State;
use crate::domain::time::Moment;

/// The number of consecutive ids that are counted together. It is about the square root of the longest queue.
const BLOCK_IDS: u64 = 256;

/// Returns the next steps of all queues, at most `budget`. Empty when no client can be served.
pub(in crate::domain) fn grants(state: &State, budget: usize) -> Vec<Event> {
    if state.seats.ready.is_empty() {
        return Vec::new();
    }

    // Each grant depends on the previous one, but deciding must not change the state, so apply them to a copy.
    let mut draft = (*state.seats).clone();
    let mut events = Vec::new();
    while events.len() < budget {
        let Some(seat_type) = draft.ready.get_min().cloned() else { break };
        let Some(event) = next(&draft, &seat_type, state.now) else { break };
        apply::fold(&mut draft, &event, state.now, state.calendar.today);
        events.push(Event::Seat(event));
    }
    events
}

/// Returns the next step of a type's queue: an entry is served, or ends because it can never be served.
pub(super) fn next(seats: &Seats, seat_type: &Name, now: Moment) -> Option<SeatEvent> {
    let definition = seats.types.get(seat_type)?;
    if definition.count == 0 {
        return None;
    }

    // A reading may be wrong, so it never ends an entry.
    let can_be_passed = seats.evidence.types.contains_key(seat_type);
    let ids = if can_be_passed { bound_queue::candidates(seats, seat_type) } else { candidates(seats, seat_type) };

    for id in ids {
        let Some(entry) = seats.queue_entries.get(&id) else { continue };
        let need = current_need(seats, definition, entry);
        if let Ok(allocation) = checkout::allocate(seats, definition, &entry.principals, need, now) {
            return Some(SeatEvent::Taken { session: Box::new(granted(seats, entry, allocation, now)), hash: None });
        }
        if !can_be_passed && entry.need.least > checkout::max_workers(seats, definition) {
            return Some(SeatEvent::Ended { ids: vec![entry.id], cause: EndCause::Hopeless });
        }
    }
    None
}

/// Returns the workers that an entry needs now. If it was queued while its type had no workers, that is the default for
/// a new checkout. The entry itself is not changed, so it can still be served if the type loses its workers again.
fn current_need(seats: &Seats, definition: &SeatType, entry: &QueueEntry) -> Need {
    if entry.need.most > 0 || definition.workers == 0 || !seats.gives_workers_to_waiting_clients {
        return entry.need;
    }

    let workers = if definition.can_choose_workers { 1 } else { definition.fixed_workers() };
    Need { least: workers, most: workers }
}

/// Returns the first entry of the whole queue, and the first one for each reservation with seats left.
fn candidates(seats: &Seats, seat_type: &Name) -> Vec<u64> {
    let mut ids = match seats.queue.get_next(&(seat_type.clone(), 0, 0)) {
        Some((name, _, id)) if name == seat_type => vec![*id],
        Some(_) | None => return Vec::new(),
    };

    // A client with a reserved seat does not have to wait behind clients that cannot use that seat.
    if seats.tally(seat_type).held_back > 0 {
        for (principal, reservation) in seats.reservations_of(seat_type) {
            if reservation.left() > 0
                && let Some(id) = first_of(seats, seat_type, principal)
            {
                ids.push(id);
            }
        }
    }
    ids
}

fn first_of(seats: &Seats, seat_type: &Name, principal: &Principal) -> Option<u64> {
    let (name, owner, _, id) = seats.reservation_queues.get_next(&(seat_type.clone(), principal.clone(), 0, 0))?;
    if name == seat_type && owner == principal { Some(*id) } else { None }
}

/// Returns the session that a queue entry becomes. Its client has as long to claim it as it had to renew its queue
/// entry.
fn granted(seats: &Seats, entry: &QueueEntry, allocation: checkout::Allocation, now: Moment) -> Session {
    Session {
        id: entry.id,
        seat_type: entry.seat_type.clone(),
        user: entry.user.clone(),
        address: entry.address.clone(),
        client: entry.client.clone(),
        workers: allocation.workers,
        reservation: allocation.reservation,
        since: now,
        waited_ms: now.0.saturating_sub(entry.since.0),
        last_heartbeat: now,
        ends: now.plus_ms(seats.rules_of(&entry.seat_type).place_ms),
        borrowed: false,
        token: None,
    }
}

/// Returns the key of an entry's block in [`Seats::queue_blocks`].
pub(super) fn block_of(entry: &QueueEntry) -> (Name, u8, u64) {
    (entry.seat_type.clone(), entry.rank, entry.id - entry.id % BLOCK_IDS)
}

/// Returns an entry's one-based position in its queue.
#[must_use]
pub fn position(seats: &Seats, entry: &QueueEntry) -> u64 {
    // Every response to a waiting client has its position, so add up whole blocks instead of walking the queue.
    let block = block_of(entry);
    let earlier_blocks = seats.queue_blocks.range((entry.seat_type.clone(), 0, 0)..block.clone());
    let in_earlier_blocks: u64 = earlier_blocks.map(|(_, count)| u64::from(*count)).sum();
    let in_own_block = seats.queue.range(block..(entry.seat_type.clone(), entry.rank, entry.id)).count();
    1 + in_earlier_blocks + in_own_block as u64
}

/// Returns the estimated wait at this position, from how fast seats were returned lately, or `None` if none was
/// returned yet.
#[must_use]
pub fn estimate_ms(seats: &Seats, seat_type: &str, position: u64) -> Option<u64> {
    let pace = seats.tally(seat_type).pace_ms;
    if pace == 0 {
        return None;
    }
    Some(pace.saturating_mul(position))
}
