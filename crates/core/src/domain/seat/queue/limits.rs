//! Checks whether an access list or a limit keeps a waiting job from starting. Limits count only held seats here.
//!
//! The limit of a principal counts tokens. The rules `per_user` and `per_address` count sessions instead.

use std::fmt;

use super::WaitReason;
use crate::domain::name::Name;
use crate::domain::seat::rules::Principal;
use crate::domain::seat::state::Seats;
use crate::domain::seat::weight::Weight;
use crate::domain::seat::{QueueEntry, Session};
use crate::domain::time::Moment;

/// The user, group or address that a limit applies to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Limiter {
    Principal(Principal),
    Address(Name),
}

impl fmt::Display for Limiter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Limiter::Principal(principal) => write!(f, "{principal}"),
            Limiter::Address(address) => write!(f, "address:{address}"),
        }
    }
}

/// Returns the number of tokens that a waiting job would hold.
pub(super) fn tokens_of(seats: &Seats, entry: &QueueEntry) -> u64 {
    let is_bound = seats.evidence.types.contains_key(&entry.seat_type);
    let weight = if is_bound { Weight::of_workers(entry.need.least) } else { Weight::ONE };
    weight.seats()
}

/// Returns the tokens that a user holds, or that the current members of a group with a limit hold together.
#[must_use]
pub fn held_tokens(seats: &Seats, seat_type: &Name, principal: &Principal) -> u64 {
    seats.index.held_tokens.get(&(seat_type.clone(), principal.clone())).copied().unwrap_or(0)
}

/// Returns how many more tokens a user or a group may hold, or `None` if it has no limit.
pub(super) fn room(seats: &Seats, seat_type: &Name, principal: &Principal) -> Option<u64> {
    let limit = seats.sharing.limit_of(seat_type, principal)?;
    Some(limit.saturating_sub(held_tokens(seats, seat_type, principal)))
}

/// Returns true if starting the job would exceed its user's own token limit, or the `per_user` rule.
pub(super) fn is_at_own_limit(seats: &Seats, entry: &QueueEntry) -> bool {
    let QueueEntry { seat_type, user, .. } = entry;
    if room(seats, seat_type, &Principal::User(user.clone())).is_some_and(|room| room < tokens_of(seats, entry)) {
        return true;
    }

    let Some(limit) = seats.rules_of(seat_type).per_user else { return false };
    let held_or_waiting = seats.per_user.get(&(user.clone(), seat_type.clone())).copied().unwrap_or(0);
    let waiting = seats.index.waiter(seat_type, user).map_or(0, |waiter| waiter.jobs.len());
    (held_or_waiting as usize).saturating_sub(waiting) >= limit as usize
}

pub(super) fn is_address_full(seats: &Seats, entry: &QueueEntry) -> bool {
    let limit = seats.rules_of(&entry.seat_type).per_address;
    limit.is_some_and(|limit| sessions_at(seats, &entry.seat_type, &entry.address) >= limit)
}

/// Returns the number of seats that are held from an address.
pub(super) fn sessions_at(seats: &Seats, seat_type: &Name, address: &Name) -> u32 {
    let held_or_waiting = seats.per_address.get(&(seat_type.clone(), address.clone())).copied().unwrap_or(0);
    let waiting = seats.index.lines.get(seat_type).and_then(|line| line.waiting_at.get(address));
    held_or_waiting.saturating_sub(waiting.copied().unwrap_or(0))
}

/// Returns the access list or the limit that keeps a job from starting, however many seats are free.
pub(super) fn restriction(seats: &Seats, entry: &QueueEntry) -> Option<WaitReason> {
    if !seats.index.is_active {
        return None;
    }

    let principals = seats.principals_of(entry);
    if !seats.rules_of(&entry.seat_type).admits(&principals) {
        return Some(WaitReason::NotAllowed);
    }

    let tokens = tokens_of(seats, entry);
    let is_full = |principal: &Principal| room(seats, &entry.seat_type, principal).is_some_and(|room| room < tokens);
    let limiter = if is_at_own_limit(seats, entry) {
        Limiter::Principal(Principal::User(entry.user.clone()))
    } else if is_address_full(seats, entry) {
        Limiter::Address(entry.address.clone())
    } else {
        Limiter::Principal(principals.into_iter().find(is_full)?)
    };
    Some(WaitReason::Limit(limiter))
}

/// Returns true if an access list or a limit keeps a job from starting. Its wait is then no sign that seats are short.
#[must_use]
pub fn is_restricted(seats: &Seats, entry: &QueueEntry) -> bool {
    restriction(seats, entry).is_some()
}

/// Returns true if a type has an access list or a limit.
pub(super) fn has_restrictions(seats: &Seats, seat_type: &Name) -> bool {
    let rules = seats.rules_of(seat_type);
    rules.allow.is_some()
        || !rules.deny.is_empty()
        || rules.per_user.is_some()
        || rules.per_address.is_some()
        || seats.sharing.limits_of(seat_type).next().is_some()
}

/// Sets `last_full` on each limit of an ending session's user that has no room for another `tokens`.
/// `waited_for_seats_ms` ignores any wait before that time, because more seats would not have shortened it.
pub(super) fn note_full_limits(seats: &mut Seats, session: &Session, tokens: u64, now: Moment) {
    if seats.sharing.limits.is_empty() {
        return;
    }

    for principal in seats.index.principals(&session.user) {
        if room(seats, &session.seat_type, &principal).is_some_and(|room| room < tokens)
            && let Some(limit) = seats.sharing.limits.get_mut(&(session.seat_type.clone(), principal))
        {
            limit.last_full = now;
        }
    }
}

/// Returns the part of a new session's wait in which its limits had room, and only seats were lacking.
pub(in crate::domain::seat) fn waited_for_seats_ms(seats: &Seats, session: &Session) -> u64 {
    if seats.sharing.limits.is_empty() {
        return session.waited_ms;
    }

    let keys = seats.index.principals(&session.user).into_iter().map(|owner| (session.seat_type.clone(), owner));
    let limits = keys.filter_map(|key| seats.sharing.limits.get(&key));
    limits.map(|limit| session.since.0.saturating_sub(limit.last_full.0)).fold(session.waited_ms, u64::min)
}
