//! The queue of a seat type. It works alike for licensed and bound types.
//!
//! Each waiting user *offers* one job: their oldest that could start if enough seats were free. One function, `choose`,
//! sorts the offers and serves the first. If that job does not fit yet, the free seats are kept for it, so that a large
//! job cannot starve. The rules, limits and groups are always the current ones, and a job that they do not let start
//! keeps its place while others overtake it.
//!
//! Offers are sorted by *rank*, which is an inverted priority, so the lowest comes first. Within a rank, they are in
//! the order of arrival or in the *fair* order, in which the user who holds the fewest tokens comes first, and users
//! who hold equally many take turns.
//!
//! For example, Ann holds all 4 seats and has 500 jobs waiting when Bob submits 3. In the order of arrival, Bob's jobs
//! come last. In the fair order, the next seat is Bob's, because he holds 0 seats and she holds 3. So is the one after
//! that, at 1 against 2. From then on they hold 2 each, and a seat that one of them returns goes back to that user.
//!
//! A seat that becomes free is granted by a separate record in the same log entry, so that no other node or client can
//! take it first.
//!
//! | module | job |
//! |---|---|
//! | `offer` | finds the job that a user offers, and its place in the order |
//! | `choice` | chooses among the offers |
//! | `limits` | says what the rules and limits forbid |
//! | `turns` | remembers whose turn it is in the fair order |
//! | `index` | keeps the offers sorted, so that a grant visits neither all users nor all jobs |
//! | `newcomer` | decides whether a new checkout gets a seat at once |
//! | `position`, `reason` | explain the queue to its clients |
//! | `legacy` | the queue before rules version 11 |

mod choice;
pub(super) mod index;
pub(super) mod legacy;
pub(super) mod limits;
pub(super) mod newcomer;
mod offer;
mod position;
mod reason;
pub(super) mod turns;

pub use index::Index;
pub use limits::{Limiter, held_tokens, is_restricted};
pub use position::{Backlog, backlogs, blocking_backlog, estimate_ms, in_order, next_position, position};
pub(super) use reason::lacks_seats;
pub use reason::{WaitReason, wait_reason};
pub use turns::MAX_PASSES;

use super::event::{EndCause, SeatEvent};
use super::sharing::Order;
use super::state::Seats;
use super::types::SeatType;
use super::{Need, QueueEntry, Session, apply, checkout, evidence};
use crate::domain::event::Event;
use crate::domain::name::Name;
use crate::domain::state::State;
use crate::domain::time::Moment;

/// Maximum number of dismissed entries that one event ends. A user's entries are *dismissed* when they are all
/// cancelled, or when the user is added to the deny list.
const MAX_DISMISSED_PER_EVENT: usize = 100;

/// Returns the next steps of all queues, until they have used up `budget`. Empty when no client can be served.
pub(in crate::domain) fn grants(state: &State, budget: usize) -> Vec<Event> {
    if state.seats.ready.is_empty() {
        return Vec::new();
    }

    // Each grant depends on the previous one, but deciding must not change the state, so apply them to a copy.
    let mut draft = (*state.seats).clone();
    let mut events = Vec::new();
    let mut spent = 0;
    while spent < budget {
        let Some(seat_type) = draft.ready.get_min().cloned() else { break };
        let Some(event) = end_dismissed(&draft, &seat_type).or_else(|| next_step(&draft, &seat_type, state.now)) else {
            break;
        };
        apply::fold(&mut draft, &event, state.now, state.calendar.today);
        spent += cost(&event);
        events.push(Event::Seat(event));
    }
    events
}

/// Returns how much a step uses of the budget that limits the work for one log entry. A dismissed entry counts twice,
/// because it is removed both from the copy in `grants` and from the real state.
fn cost(step: &SeatEvent) -> usize {
    if let SeatEvent::Ended { ids, cause: EndCause::Released | EndCause::Denied } = step { 2 * ids.len() } else { 1 }
}

/// Returns true if a type's queue has a step to take. The result is cached, so it must not depend on the time. With
/// `Moment(0)` as the time, a reading counts as current until an event records its expiry.
pub(super) fn can_advance(seats: &Seats, seat_type: &Name) -> bool {
    seats.sharing.next_dismissal(seat_type).is_some() || next_step(seats, seat_type, Moment(0)).is_some()
}

/// Ends some of the entries of a dismissed user.
fn end_dismissed(seats: &Seats, seat_type: &Name) -> Option<SeatEvent> {
    let (user, dismissal) = seats.sharing.next_dismissal(seat_type)?;
    let waiter = seats.index.waiter(seat_type, user)?;
    let ids = waiter.jobs.range(..=dismissal.last_id).take(MAX_DISMISSED_PER_EVENT).copied().collect();
    Some(SeatEvent::Ended { ids, cause: dismissal.cause })
}

/// Returns the next step of a type's queue: an entry gets a seat, has the free seats kept for it, or ends because it
/// can never be served.
fn next_step(seats: &Seats, seat_type: &Name, now: Moment) -> Option<SeatEvent> {
    let definition = seats.types.get(seat_type).filter(|definition| definition.count > 0)?;
    if !seats.index.is_active {
        return legacy::next_step(seats, definition, now);
    }

    let choice = choice::choose(seats, definition, now);
    if let Some(grant) = choice.grant {
        return Some(granted(seats, grant.entry, grant.allocation, now));
    }

    // End a request that needs more workers than the licenses grant. Bound types, which are those in `evidence.types`,
    // are exempt, because the reading that gave their size may be wrong.
    let first = choice.first?;
    if !seats.evidence.types.contains_key(seat_type) && first.need.least > definition.workers {
        return Some(SeatEvent::Ended { ids: vec![first.id], cause: EndCause::Hopeless });
    }

    // The fair order changes whenever a job ends. Once free seats are kept for a large request, it is therefore marked
    // as *chosen* and stays first. Otherwise another job could take the seats that were left idle for it. While not
    // even the smallest request would fit, nothing is being kept, so the order may still change.
    let can_be_chosen = seats.sharing.order_of(seat_type) == Order::Fair && !turns::is_chosen(seats, first);
    let smallest = Need { least: 1, most: 1 };
    let keeps_seats = || checkout::allocate(seats, definition, &seats.principals_of(first), smallest, now).is_ok();
    (can_be_chosen && keeps_seats()).then_some(SeatEvent::Chosen { id: first.id })
}

/// Returns the request that the free seats go to next, or are kept for.
pub(crate) fn head<'a>(seats: &'a Seats, seat_type: &'a Name, now: Moment) -> Option<&'a QueueEntry> {
    if !seats.index.is_active {
        return legacy::bound_head(seats, seat_type);
    }

    let choice = choice::choose(seats, seats.types.get(seat_type)?, now);
    choice.first.or_else(|| choice.grant.map(|grant| grant.entry))
}

/// Returns true if removing this entry would let another waiting job start.
#[must_use]
pub fn blocks_next_job(state: &State, entry: &QueueEntry) -> bool {
    // Withheld seats count as free, because they only wait for the next reading.
    let mut draft =
        evidence::without_withheld(&state.seats, &entry.seat_type).unwrap_or_else(|| (*state.seats).clone());
    let removal = SeatEvent::Ended { ids: vec![entry.id], cause: EndCause::Released };
    apply::fold(&mut draft, &removal, state.now, state.calendar.today);
    matches!(next_step(&draft, &entry.seat_type, state.now), Some(SeatEvent::Taken { .. }))
}

/// Returns the workers that an entry needs now. If it was queued while its type had no workers, it needs what a new
/// checkout would. The entry itself is not changed, so it can still be served if the type loses its workers again.
fn current_need(seats: &Seats, definition: &SeatType, entry: &QueueEntry) -> Need {
    if entry.need.least > 0 || definition.workers == 0 || !seats.gives_workers_to_waiting_clients {
        return entry.need;
    }

    if definition.can_choose_workers {
        return Need { least: 1, most: entry.need.most.max(1) };
    }
    Need { least: definition.fixed_workers(), most: definition.fixed_workers() }
}

/// Returns the event that turns a queue entry into a session. Its client has as long to claim it as it had to renew its
/// queue entry.
fn granted(seats: &Seats, entry: &QueueEntry, allocation: checkout::Allocation, now: Moment) -> SeatEvent {
    let session = Session {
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
    };
    SeatEvent::Taken { session: Box::new(session), hash: None }
}
