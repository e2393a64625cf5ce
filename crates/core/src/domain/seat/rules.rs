//! The rules for a seat type: access lists, limits, leases and reservations. Changes take effect immediately, also
//! for waiting jobs since rules version 11, but do not end existing sessions.

use serde::{Deserialize, Serialize};

use super::event::SeatEvent;
use super::sharing::{self, Order};
use super::{MAX_SEATS_PER_TERM, any_of, binding};
use crate::domain::event::Event;
use crate::domain::name::{Map, Name, Set, check_name, check_range};
use crate::domain::refusal::Refusal;
use crate::domain::state::State;
use crate::domain::stored::words::Word;

/// Default for how long a session lives without a heartbeat, in milliseconds.
pub const DEFAULT_LEASE_MS: u64 = 15 * 60_000;
/// The lease that replaces the default if a client asks for a short one. Such a client's job keeps running if the lease
/// ends, so a short lease is safe, and frees the seat of a dead client sooner.
pub const SHORT_LEASE_MS: u64 = 2 * 60_000;
/// Default lifetime, in milliseconds, of a queue entry that is not renewed. It is also the time that a client has to
/// claim a seat granted from the queue.
pub const DEFAULT_QUEUE_ENTRY_MS: u64 = 60_000;
/// Maximum duration of a lease or a borrow.
const MAX_LEASE_MS: u64 = 366 * 24 * 3_600_000;
/// Minimum duration of a lease. Heartbeats at a third of this interval still cause little load.
const MIN_LEASE_MS: u64 = 5_000;
/// Default for how long a seat may be borrowed: a week, the usual default of license managers.
const DEFAULT_BORROW_MS: u64 = 7 * 24 * 3_600_000;
/// Maximum number of names in a list of a type's rules.
pub const MAX_LISTED_PRINCIPALS: usize = 1_000;
/// Maximum number of reservations of one type: each change of the free seats visits them all.
pub const MAX_RESERVATIONS: usize = 256;

/// A user, or a group of users. New variants go at the end.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Principal {
    /// One user.
    User(Name),
    /// All users of a group.
    Group(Name),
}

impl Principal {
    /// Returns the first principal in sort order.
    #[must_use]
    pub fn first() -> Principal {
        Principal::User(Name::default())
    }

    /// Returns the user or group name, without a prefix.
    #[must_use]
    pub const fn name(&self) -> &Name {
        match self {
            Principal::User(name) | Principal::Group(name) => name,
        }
    }

    /// Parses `user:ann` or `group:lab`; `None` for anything else.
    #[must_use]
    pub fn parse(text: &str) -> Option<Principal> {
        match text.split_once(':')? {
            ("user", name) => Some(Principal::User(name.into())),
            ("group", name) => Some(Principal::Group(name.into())),
            _other => None,
        }
    }
}

impl std::fmt::Display for Principal {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Principal::User(name) => write!(f, "user:{name}"),
            Principal::Group(name) => write!(f, "group:{name}"),
        }
    }
}

/// The rules of a seat type.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SeatRules {
    /// The principals that may take seats. `None` allows everybody with the right to take seats.
    #[serde(deserialize_with = "crate::codec::collections::optional_set")]
    pub allow: Option<Set<Principal>>,
    /// The principals that may not take seats, even if `allow` lists them.
    #[serde(deserialize_with = "crate::codec::collections::set")]
    pub deny: Set<Principal>,
    /// Maximum number of seats and queue entries of one user. When a waiting job is served, only the held seats count
    /// against this limit.
    pub per_user: Option<u32>,
    /// Like `per_user`, for one address.
    pub per_address: Option<u32>,
    /// Priorities in the queue: 1 to 255, all others have 0. The highest priority of a user's principals counts.
    #[serde(deserialize_with = "crate::codec::collections::map")]
    pub priorities: Map<Principal, u8>,
    /// Lifetime of a session without a heartbeat.
    pub lease_ms: u64,
    /// Lifetime of a queue entry that its client does not renew.
    pub place_ms: u64,
    /// Maximum number of seats that may be borrowed at a time. 0 disables borrowing.
    pub borrow_seats: u64,
    /// Maximum duration of a borrow, in milliseconds.
    pub borrow_ms: u64,
}

impl Default for SeatRules {
    fn default() -> SeatRules {
        SeatRules {
            allow: None,
            deny: Set::new(),
            per_user: None,
            per_address: None,
            priorities: Map::new(),
            lease_ms: DEFAULT_LEASE_MS,
            place_ms: DEFAULT_QUEUE_ENTRY_MS,
            borrow_seats: 0,
            borrow_ms: DEFAULT_BORROW_MS,
        }
    }
}

impl SeatRules {
    /// Returns true if a user with these principals may have seats.
    #[must_use]
    pub fn admits(&self, principals: &[Principal]) -> bool {
        !any_of(&self.deny, principals) && self.allow.as_ref().is_none_or(|allow| any_of(allow, principals))
    }

    /// Returns the rank in the queue of a user with these principals: a lower rank is served first.
    #[must_use]
    pub fn rank(&self, principals: &[Principal]) -> u8 {
        let priority =
            principals.iter().filter_map(|principal| self.priorities.get(principal)).max().copied().unwrap_or(0);
        u8::MAX - priority
    }

    /// Returns the lease of a client that has asked for a short one. The request is ignored if an operator has changed
    /// the type's lease from the default.
    pub(super) const fn short_lease_ms(&self) -> u64 {
        if self.lease_ms == DEFAULT_LEASE_MS { SHORT_LEASE_MS } else { self.lease_ms }
    }
}

/// A change of a type's rules. Absent fields are left unchanged.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangeSeatRules {
    /// [`SeatRules::allow`]
    pub allow: Option<Option<Set<Principal>>>,
    /// [`SeatRules::deny`]
    pub deny: Option<Set<Principal>>,
    /// [`SeatRules::per_user`]
    pub per_user: Option<Option<u32>>,
    /// [`SeatRules::per_address`]
    pub per_address: Option<Option<u32>>,
    /// [`SeatRules::priorities`]
    pub priorities: Option<Map<Principal, u8>>,
    /// [`SeatRules::lease_ms`]
    pub lease_ms: Option<u64>,
    /// [`SeatRules::place_ms`]
    pub place_ms: Option<u64>,
    /// [`SeatRules::borrow_seats`]
    pub borrow_seats: Option<u64>,
    /// [`SeatRules::borrow_ms`]
    pub borrow_ms: Option<u64>,
}

/// Changes the given rules. Produces no event if nothing changes.
pub(super) fn change(
    state: &State,
    seat_type: &Name,
    changes: &ChangeSeatRules,
    order: Option<Order>,
) -> Result<Vec<Event>, Refusal> {
    check_type_exists(state, seat_type)?;
    let current = state.seats.rules_of(seat_type);
    let changes = changes.clone();
    let rules = SeatRules {
        allow: changes.allow.unwrap_or_else(|| current.allow.clone()),
        deny: changes.deny.unwrap_or_else(|| current.deny.clone()),
        per_user: changes.per_user.unwrap_or(current.per_user),
        per_address: changes.per_address.unwrap_or(current.per_address),
        priorities: changes.priorities.unwrap_or_else(|| current.priorities.clone()),
        lease_ms: changes.lease_ms.unwrap_or(current.lease_ms),
        place_ms: changes.place_ms.unwrap_or(current.place_ms),
        borrow_seats: changes.borrow_seats.unwrap_or(current.borrow_seats),
        borrow_ms: changes.borrow_ms.unwrap_or(current.borrow_ms),
    };
    check(&rules)?;
    if rules.borrow_seats > current.borrow_seats {
        binding::check_not_bound(state, seat_type)?;
    }

    let mut events = Vec::new();
    if rules != *current {
        let newly_denied: Set<Principal> =
            rules.deny.iter().filter(|principal| !current.deny.contains(*principal)).cloned().collect();
        events.push(Event::Seat(SeatEvent::RulesSet { seat_type: seat_type.clone(), rules: Box::new(rules) }));
        events.extend(sharing::dismiss_denied(state, seat_type, &newly_denied));
    }
    if let Some(order) = order.filter(|order| *order != state.seats.sharing.order_of(seat_type)) {
        events.push(Event::Seat(SeatEvent::OrderSet { seat_type: seat_type.clone(), order }));
    }
    Ok(events)
}

/// Checks the names and the ranges.
///
/// # Errors
/// Returns an error if a name or a number is invalid.
pub fn check(rules: &SeatRules) -> Result<(), Refusal> {
    let listed = rules.allow.iter().flatten().chain(&rules.deny).chain(rules.priorities.keys());
    let mut count = 0;
    for principal in listed {
        check_name(Word::USER_OR_GROUP, principal.name())?;
        count += 1;
    }

    check_range(Word::NAMES_IN_LISTS, count, 0, MAX_LISTED_PRINCIPALS as u64)?;
    check_range(Word::LEASE_MS, rules.lease_ms, MIN_LEASE_MS, MAX_LEASE_MS)?;
    check_range(Word::PLACE_MS, rules.place_ms, MIN_LEASE_MS, MAX_LEASE_MS)?;
    check_range(Word::BORROW_MS, rules.borrow_ms, MIN_LEASE_MS, MAX_LEASE_MS)?;
    for limit in [rules.per_user, rules.per_address].into_iter().flatten() {
        check_range(Word::SEATS_OF_USER_OR_ADDRESS, u64::from(limit), 1, u64::from(u32::MAX))?;
    }
    Ok(())
}

pub(super) fn check_type_exists(state: &State, seat_type: &Name) -> Result<(), Refusal> {
    let known = state.seats.types.contains_key(seat_type);
    if known { Ok(()) } else { Err(Refusal::NoSuchSeatType { seat_type: seat_type.clone() }) }
}

/// Reserves seats for a user or group. Refused if all reservations of the type together would exceed its seats.
pub(super) fn reserve(
    state: &State,
    seat_type: &Name,
    principal: &Principal,
    seats: u64,
) -> Result<Vec<Event>, Refusal> {
    check_type_exists(state, seat_type)?;
    check_name(Word::USER_OR_GROUP, principal.name())?;

    let definition = &state.seats.types[seat_type];
    let existing = state.seats.reservations.get(&(seat_type.clone(), principal.clone()));
    let before = existing.map_or(0, |reservation| reservation.seats);
    if seats == before {
        return Ok(vec![]);
    }

    let of_others = state.seats.reservations_of(seat_type).filter(|(owner, _)| *owner != principal);
    let others: u64 = of_others.map(|(_, reservation)| reservation.seats).sum();
    // If the type's seats belong to another license server, their number is unknown until an agent has polled it.
    let is_unread = state.seats.bindings.types.get(seat_type).is_some_and(|bound| bound.count.is_none());
    let capacity = if is_unread { MAX_SEATS_PER_TERM } else { definition.count };
    let free = capacity.saturating_sub(others);
    if seats > before && seats > free {
        return Err(Refusal::ReservedBeyondCount {
            seat_type: seat_type.clone(),
            asked: seats,
            free,
            count: definition.count,
        });
    }

    if before == 0 && state.seats.reservations_of(seat_type).count() >= MAX_RESERVATIONS {
        return Err(Refusal::TooMany { what: Word::RESERVATIONS_OF_TYPE, limit: MAX_RESERVATIONS as u64 });
    }

    let event = SeatEvent::Reserved { seat_type: seat_type.clone(), principal: principal.clone(), seats };
    Ok(vec![Event::Seat(event)])
}

/// Removes the allow entries, priorities and reservations of a user or group that is being deleted, so that a namesake
/// does not inherit them. An allow list that becomes empty admits nobody. Deny entries and limits stay, because a
/// provider's person can return.
pub(in crate::domain) fn withdraw_grants(state: &State, principal: &Principal) -> Vec<Event> {
    if !state.rules.cleans_up_after_accounts() {
        return Vec::new();
    }

    let mut events = Vec::new();
    for (seat_type, current) in &state.seats.rules {
        let mut rules = Box::new(SeatRules::clone(current));
        let was_allowed = rules.allow.as_mut().and_then(|allow| allow.remove(principal)).is_some();
        if rules.priorities.remove(principal).is_some() || was_allowed {
            events.push(Event::Seat(SeatEvent::RulesSet { seat_type: seat_type.clone(), rules }));
        }
    }
    for ((seat_type, holder), reservation) in &state.seats.reservations {
        if holder == principal && reservation.seats > 0 {
            events.push(Event::Seat(SeatEvent::Reserved {
                seat_type: seat_type.clone(),
                principal: holder.clone(),
                seats: 0,
            }));
        }
    }
    events
}
