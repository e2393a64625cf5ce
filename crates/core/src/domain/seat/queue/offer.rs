//! The job that a waiting user offers to the queue, and its place in the order.
//!
//! A job of a bound type may be too large to fit even if its source is idle. A user's principals are the user and their
//! groups.

use std::sync::Arc;

use super::index::Waiter;
use super::{MAX_PASSES, limits};
use crate::domain::name::Name;
use crate::domain::seat::rules::Principal;
use crate::domain::seat::sharing::Order;
use crate::domain::seat::state::Seats;
use crate::domain::seat::{QueueEntry, bound_queue};

/// The order of offers: the fields are compared in turn, and the lowest key is served first. In the order of arrival,
/// only the rank and the id differ.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Key {
    /// The inverse of the user's priority.
    pub(super) rank: u8,
    precedence: Precedence,
    held_tokens: u64,
    /// A number that grows each time the user is sent behind those who hold equally many tokens.
    turn: u64,
    /// The offered job or, if there is none, the user's oldest.
    pub(super) id: u64,
}

/// A reason to serve a user first, however many tokens they hold. Earlier variants win.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Precedence {
    /// Free seats are being kept for the job.
    Chosen,
    /// Later arrivals have overtaken the user [`MAX_PASSES`] times. `since` is the turn at which the wait began.
    Overdue { since: u64 },
    #[default]
    Ordinary,
}

/// Those of a user's principals that have a reservation, or are groups with a limit. Users of the same class compete
/// for exactly the same seats.
pub(super) type Class = Arc<[Principal]>;

/// Whether a user offers a job.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) enum Standing {
    Offering(Class),
    /// An access list or a limit lets none of the user's jobs start.
    Restricted,
    /// None of the user's jobs would fit on an idle server.
    #[default]
    TooLarge,
}

/// A user's place in a queue.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Place {
    pub(super) key: Key,
    pub(super) standing: Standing,
    /// The user's oldest job, if it would not fit on an idle server.
    pub(super) oversized: Option<u64>,
    /// The turn number at which the user's wait began. It is set only in the fair order, for a user who offers a job
    /// and has no precedence yet.
    pub(super) passable_since: Option<u64>,
}

/// Computes the place of the user whose oldest job is `oldest`.
pub(super) fn place(seats: &Seats, waiter: &Waiter, oldest: &QueueEntry) -> Place {
    let QueueEntry { seat_type, user, .. } = oldest;
    let principals = seats.principals_of(oldest);
    let rules = seats.rules_of(seat_type);
    let turn = seats.sharing.turns.get(&(seat_type.clone(), user.clone())).copied().unwrap_or_default();
    let capacity = capacity(seats, seat_type, &principals);

    // A job is skipped if it is larger than a limit itself, and so can never start. A job that only has to wait for its
    // user to return tokens is not skipped, because the user's smaller jobs could then keep it waiting forever.
    let max_tokens =
        principals.iter().filter_map(|owner| seats.sharing.limit_of(seat_type, owner)).fold(capacity, u64::min);
    let job = if rules.admits(&principals) { next_job(seats, waiter, turn.chosen, max_tokens) } else { None };
    let standing = match job {
        Some(job) if limits::is_at_own_limit(seats, job) => Standing::Restricted,
        Some(_) => Standing::Offering(class_of(seats, seat_type, &principals)),
        None if limits::is_restricted(seats, oldest) => Standing::Restricted,
        None => Standing::TooLarge,
    };

    let mut key = Key { rank: rules.rank(&principals), id: job.unwrap_or(oldest).id, ..Key::default() };
    let mut passable_since = None;
    if seats.sharing.order_of(seat_type) == Order::Fair {
        key.held_tokens = limits::held_tokens(seats, seat_type, &Principal::User(user.clone()));
        key.turn = turn.number;
        if turn.chosen == Some(key.id) {
            key.precedence = Precedence::Chosen;
        } else if turn.passes >= MAX_PASSES {
            key.precedence = Precedence::Overdue { since: turn.since };
        } else if matches!(standing, Standing::Offering(_)) {
            passable_since = Some(turn.since);
        }
    }

    let oversized = (limits::tokens_of(seats, oldest) > capacity).then_some(oldest.id);
    Place { key, standing, oversized, passable_since }
}

/// Returns the most tokens that one job of a user with these principals could get if nobody held any.
pub(super) fn capacity(seats: &Seats, seat_type: &Name, principals: &[Principal]) -> u64 {
    if seats.evidence.types.contains_key(seat_type) {
        bound_queue::capacity(seats, seat_type)(principals)
    } else {
        // A job of a licensed type needs only one token, so it is never too large.
        u64::MAX
    }
}

/// Returns the job that free seats are being kept for (`chosen`), or else the user's oldest. Skips jobs that need more
/// than `max_tokens`, or whose address has reached the `per_address` limit.
fn next_job<'a>(seats: &'a Seats, waiter: &Waiter, chosen: Option<u64>, max_tokens: u64) -> Option<&'a QueueEntry> {
    let entry_of = |id: u64| seats.queue_entries.get(&id).map(|entry| &**entry);
    let is_small_enough = |entry: &&QueueEntry| limits::tokens_of(seats, entry) <= max_tokens;
    let has_room = |entry: &&QueueEntry| !limits::is_address_full(seats, entry);

    let preferred = chosen.into_iter().chain(waiter.jobs.get_min().copied()).filter_map(entry_of);
    if let Some(job) = preferred.filter(is_small_enough).find(has_room) {
        return Some(job);
    }

    // Jobs of the same size and address form a lane, so only the first of each lane needs to be checked.
    let firsts = waiter.first_of_each_lane().filter_map(entry_of);
    firsts.take_while(is_small_enough).filter(has_room).min_by_key(|entry| entry.id)
}

fn class_of(seats: &Seats, seat_type: &Name, principals: &[Principal]) -> Class {
    let matters = |principal: &&Principal| {
        let reservation = seats.reservations.get(&(seat_type.clone(), (*principal).clone()));
        let is_group = matches!(principal, Principal::Group(_));
        reservation.is_some_and(|reservation| reservation.seats > 0)
            || (is_group && seats.sharing.limit_of(seat_type, principal).is_some())
    };
    principals.iter().filter(matters).cloned().collect()
}
