//! Decides whether a new checkout gets a seat at once. A free seat is not enough, because the checkout must not take it
//! from a job that is waiting ahead of it. If it is refused here, the caller may put it in the queue.
//!
//! 1. Check the limits of the request's principals, which are its user and the user's groups.
//! 2. Grant a free seat if the queue would serve this request next. To find out, add it to a copy of the queue.
//! 3. If the client cannot wait, try again with the withheld seats.
//!
//! The last step only concerns a bound type. For example, 5 seats are withheld, and waiting jobs need 3. A client that
//! cannot wait may have up to the other 2.
//!
//! For a job of a bound type, `need` and `workers` are both its number of tokens.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::choice::choose;
use super::offer::Standing;
use super::{index, limits};
use crate::domain::refusal::Refusal;
use crate::domain::seat::checkout::{self, Allocation};
use crate::domain::seat::rules::Principal;
use crate::domain::seat::state::Seats;
use crate::domain::seat::types::SeatType;
use crate::domain::seat::{Need, QueueEntry, bound_queue, evidence};
use crate::domain::time::Moment;

/// Finds a seat for a checkout, which is given as the queue entry that it would otherwise become. It gets one only if
/// the queue would choose it.
pub(in crate::domain::seat) fn allocate(
    seats: &Seats,
    definition: &SeatType,
    request: &QueueEntry,
    can_wait: bool,
    now: Moment,
) -> Result<Allocation, Refusal> {
    let principals = &request.principals;
    // Skip the limits if the request is larger than the whole type. `checkout::allocate` then refuses it for its size,
    // which is the more useful reason, because raising a limit would not help.
    if request.need.least <= checkout::max_workers(seats, definition) {
        check_limits(seats, request)?;
    }

    let allocation = checkout::allocate(seats, definition, principals, request.need, now);
    if allocation.is_ok() && would_be_next(seats, definition, request, now) {
        return allocation;
    }

    // If a job is already waiting for room in the limit of one of the user's groups, report that limit as the reason.
    if let Some(group) = choose(seats, definition, now).closed_group(principals) {
        return Err(limit_refusal(seats, request, group));
    }

    // The withheld seats may well be free. Refusing a client that cannot wait would fail its job for certain, so it is
    // allowed to try them.
    if !can_wait && let Some(unwithheld) = evidence::without_withheld(seats, &definition.name) {
        return allocate_left_over(&unwithheld, definition, request, now);
    }

    match allocation {
        // Enough seats are free, but a waiting job comes first.
        Ok(_) => Err(checkout::no_seat(seats, definition)),
        Err(shortage) => Err(shortage),
    }
}

/// Refuses a request for which a limit has no room. If a limit is smaller than the request itself, the refusal names
/// that one, so that the caller can tell that waiting will not help.
fn check_limits(seats: &Seats, request: &QueueEntry) -> Result<(), Refusal> {
    let seat_type = &request.seat_type;
    let tokens = limits::tokens_of(seats, request);
    let is_too_small = |owner: &&Principal| seats.sharing.limit_of(seat_type, owner).is_some_and(|max| max < tokens);
    let is_full = |owner: &&Principal| limits::room(seats, seat_type, owner).is_some_and(|room| room < tokens);

    let principals = &request.principals;
    match principals.iter().find(is_too_small).or_else(|| principals.iter().find(is_full)) {
        Some(principal) => Err(limit_refusal(seats, request, principal)),
        None => Ok(()),
    }
}

fn limit_refusal(seats: &Seats, request: &QueueEntry, principal: &Principal) -> Refusal {
    let seat_type = &request.seat_type;
    Refusal::TokenLimit {
        seat_type: seat_type.clone(),
        user: request.user.clone(),
        principal: principal.clone(),
        limit: seats.sharing.limit_of(seat_type, principal).unwrap_or(0),
        held: limits::held_tokens(seats, seat_type, principal),
        asked: limits::tokens_of(seats, request),
    }
}

/// Returns true if the request would be served at once after joining the queue.
fn would_be_next(seats: &Seats, definition: &SeatType, request: &QueueEntry, now: Moment) -> bool {
    // `lines` has an entry only for the types for which somebody is waiting.
    if !seats.index.lines.contains_key(&definition.name) {
        return true;
    }

    let mut draft = seats.clone();
    draft.insert_queue_entry(Arc::new(request.clone()));
    index::entry_joined(&mut draft, request);
    choose(&draft, definition, now).grant.is_some_and(|grant| grant.entry.id == request.id)
}

/// Finds a seat of a bound type among those that the waiting requests would leave over.
fn allocate_left_over(
    seats: &Seats,
    definition: &SeatType,
    request: &QueueEntry,
    now: Moment,
) -> Result<Allocation, Refusal> {
    let allocation = checkout::allocate(seats, definition, &request.principals, request.need, now)?;

    // Check that the seats would suffice for this request and the waiting ones together.
    let together = request.need.least.saturating_add(competing_tokens(seats, request));
    match checkout::allocate(seats, definition, &request.principals, Need { least: together, most: together }, now) {
        Ok(_) => Ok(allocation),
        Err(_) => Err(checkout::no_seat(seats, definition)),
    }
}

/// Returns the tokens that the waiting requests of the same or a higher priority could take within their limits.
///
/// Each user's demand is capped by their own limit, and the sum of each `Class` by the limits of that class. If two
/// users wait for 4 tokens each, and their group has room for 5, the result is 5.
fn competing_tokens(seats: &Seats, request: &QueueEntry) -> u64 {
    let seat_type = &request.seat_type;
    let Some(line) = seats.index.lines.get(seat_type) else { return 0 };

    // For reserved seats, a request only competes with the other owners of its reservations.
    let is_reserved = request.need.least <= bound_queue::reserved_for(seats, seat_type, &request.principals);
    let competes = |class: &[Principal]| !is_reserved || class.iter().any(|owner| request.principals.contains(owner));

    let mut by_class: BTreeMap<&[Principal], u64> = BTreeMap::new();
    for (user, waiter) in &line.waiters {
        // A user is `Offering` if the queue considers one of their jobs. A lower rank means a higher priority.
        if let Standing::Offering(class) = &waiter.place.standing
            && waiter.place.key.rank <= request.rank
            && competes(class)
        {
            let own_room = limits::room(seats, seat_type, &Principal::User(user.clone()));
            *by_class.entry(&**class).or_default() += own_room.map_or(waiter.workers, |room| waiter.workers.min(room));
        }
    }

    let within_limits = |(class, tokens): (&[Principal], u64)| {
        class.iter().filter_map(|owner| limits::room(seats, seat_type, owner)).fold(tokens, u64::min)
    };
    by_class.into_iter().map(within_limits).sum()
}
