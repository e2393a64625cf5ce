//! Seat checkout. Seats, workers, reservations, access lists and limits are checked in one decision, so the last seat
//! is never granted twice.

use super::binding::BoundType;
use super::event::SeatEvent;
use super::rules::{Principal, SeatRules};
use super::state::Seats;
use super::types::SeatType;
use super::{
    Checkout, MAX_QUEUE_LENGTH, MAX_QUEUE_LENGTH_BEFORE_RULES_9, MAX_SEATS_PER_TERM, MAX_SEATS_PER_USER,
    MAX_SEATS_PER_USER_BEFORE_RULES_9, MAX_SESSIONS, Need, OverflowPolicy, QueueEntry, Session, bound_queue, evidence,
    lease, principals,
};
use crate::domain::account::MAX_TOKENS;
use crate::domain::command::Intent;
use crate::domain::deduplication;
use crate::domain::job;
use crate::domain::name::{Hash, MAX_NAME_CHARS, Name, check_range, check_text};
use crate::domain::refusal::Refusal;
use crate::domain::rules::Rules;
use crate::domain::state::State;
use crate::domain::time::Moment;

/// A free seat: how many workers come with it, and whose reservation it uses.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Allocation {
    pub(super) workers: u64,
    pub(super) reservation: Option<Principal>,
}

/// Decides a checkout: a seat, a queue entry, or a refusal.
pub(super) fn decide(state: &State, intent: &Intent, request: &Checkout) -> Result<SeatEvent, Refusal> {
    check_text("address", &request.address, MAX_NAME_CHARS)?;
    check_text("client", &request.client, MAX_NAME_CHARS)?;
    if let Some(id) = earlier_checkout(state, intent, request) {
        return lease::repeat_checkout(state, &intent.actor, id, request.hash);
    }
    if request.seat_type.is_none() && state.rules.tries_all_seat_types() {
        return of_any_type(state, intent, request);
    }
    of_type(state, intent, request, find_type(&state.seats, request.seat_type.as_ref())?)
}

/// Decides a checkout that specifies no type. It gets the first type, by name, that has a free seat for this user. If
/// there is none, the client is queued for the first type that it may wait for. Bound types must be named.
fn of_any_type(state: &State, intent: &Intent, request: &Checkout) -> Result<SeatEvent, Refusal> {
    let mut refusals = Vec::new();
    for queue in [false, true] {
        if queue && !request.queue {
            break;
        }
        let request = Checkout { queue, ..request.clone() };
        for seat_type in state.seats.types.values().filter(|one| !state.seats.bindings.is_external(&one.name)) {
            match of_type(state, intent, &request, seat_type) {
                Ok(event) => return Ok(event),
                Err(refusal) => refusals.push(refusal),
            }
        }
    }
    if refusals.is_empty() {
        return Err(Refusal::NoSuchSeatType { seat_type: Name::default() });
    }
    // Prefer to report a type that is merely full, because retrying can help there.
    let is_full = |refusal: &Refusal| matches!(refusal, Refusal::NoSeatLeft { .. } | Refusal::NoWorkersLeft { .. });
    let told = refusals.iter().position(is_full).unwrap_or(0);
    Err(refusals.swap_remove(told))
}

/// Decides a checkout of this type.
fn of_type(state: &State, intent: &Intent, request: &Checkout, seat_type: &SeatType) -> Result<SeatEvent, Refusal> {
    let seats = &*state.seats;
    let name = &seat_type.name;
    let user = &intent.actor.user;
    let who = principals(state, user);
    let rules = seats.rules_of(name);
    let is_bound = seats.bindings.types.contains_key(name);
    if seat_type.count == 0 && !is_bound {
        return Err(Refusal::SeatTypeExpired { seat_type: name.clone(), expired: seat_type.expires });
    }
    check_hash(state, request.hash)?;
    check_limits(state, &rules, name, user, &request.address)?;
    job::limits::check_user(state, name, user)?;
    if !rules.admits(&who) {
        return Err(Refusal::SeatNotAllowed { seat_type: name.clone(), user: user.clone() });
    }
    let need = if is_bound { tokens_of(request) } else { need_of(seat_type, request) }?;
    let rank = rules.rank(&who);
    // A client that cannot wait for the next reading would fail for certain, so it may try the withheld seats.
    let unwithheld = if request.queue { None } else { evidence::without_withheld(seats, name) };
    let allocation =
        allocate_behind_queue(unwithheld.as_ref().unwrap_or(seats), seat_type, &who, need, rank, state.now);
    let id = seats.last + 1;
    let can_wait = request.queue && need.least <= max_workers(seats, seat_type);
    let max_waiting = if state.rules.allows_job_arrays() { MAX_QUEUE_LENGTH } else { MAX_QUEUE_LENGTH_BEFORE_RULES_9 };
    let seat_type = name.clone();
    let user = user.clone();
    let address = request.address.clone();
    let client = request.client.clone();
    match allocation {
        Ok(Allocation { workers, reservation }) => {
            let session = Session {
                id,
                seat_type,
                user,
                address,
                client,
                workers,
                reservation,
                since: state.now,
                waited_ms: 0,
                last_heartbeat: state.now,
                ends: state.now.plus_ms(rules.lease_ms),
                borrowed: false,
                token: request.hash.map(|_| state.accounts.next_token),
            };
            Ok(SeatEvent::Taken { session: Box::new(session), hash: request.hash })
        }
        Err(refusal) if !can_wait => Err(refusal),
        Err(_) if seats.tally(&seat_type).waiting >= max_waiting => {
            Err(Refusal::TooMany { what: "clients in line for one type".into(), limit: max_waiting })
        }
        Err(_) => {
            let ends = state.now.plus_ms(rules.place_ms);
            let since = state.now;
            let id = seats.evidence.place_of(&seat_type, &user, &client).unwrap_or(id);
            let entry = QueueEntry { id, seat_type, user, address, client, need, rank, principals: who, since, ends };
            Ok(SeatEvent::Queued { entry: Box::new(entry) })
        }
    }
}

/// Returns the session or queue entry that an earlier attempt of the same request received. It is found by the
/// idempotency key or, if a node proposes the request again after deduplication has dropped it, by the token.
fn earlier_checkout(state: &State, intent: &Intent, request: &Checkout) -> Option<u64> {
    deduplication::token_of_key(state, intent).or_else(|| {
        let token = state.accounts.tokens.with_hash(&request.hash?)?;
        state.seats.tokens.get(&token.id).copied()
    })
}

/// Refuses a token hash that is already in use, and tokens beyond the limit.
fn check_hash(state: &State, hash: Option<Hash>) -> Result<(), Refusal> {
    if hash.is_some_and(|hash| state.accounts.tokens.with_hash(&hash).is_some()) {
        return Err(Refusal::BadName { what: "token hash".into(), name: Name::default() });
    }
    if hash.is_some() && state.accounts.tokens.len() >= MAX_TOKENS {
        return Err(Refusal::TooMany { what: "tokens".into(), limit: MAX_TOKENS as u64 });
    }
    Ok(())
}

/// Returns the requested seat type. Under the original rules, a request without a type gets the first one.
fn find_type<'a>(seats: &'a Seats, seat_type: Option<&Name>) -> Result<&'a SeatType, Refusal> {
    let found = match seat_type {
        Some(seat_type) => seats.types.get(seat_type),
        None => seats.types.get_min().map(|(_, seat_type)| seat_type),
    };
    found.ok_or_else(|| {
        let seat_type: Name =
            seat_type.map_or_else(Name::default, |name| name.chars().take(MAX_NAME_CHARS).collect::<String>().into());
        Refusal::NoSuchSeatType { seat_type }
    })
}

fn check_limits(
    state: &State,
    rules: &SeatRules,
    seat_type: &Name,
    user: &Name,
    address: &Name,
) -> Result<(), Refusal> {
    let seats = &*state.seats;
    if seats.sessions.len() + seats.queue_entries.len() >= MAX_SESSIONS {
        return Err(Refusal::TooMany { what: "sessions".into(), limit: MAX_SESSIONS as u64 });
    }
    let max_seats =
        if state.rules.allows_job_arrays() { MAX_SEATS_PER_USER } else { MAX_SEATS_PER_USER_BEFORE_RULES_9 };
    if seats.count_of_user(user) >= max_seats {
        return Err(Refusal::TooMany { what: "seats and places of one user".into(), limit: max_seats as u64 });
    }
    let has = seats.per_user.get(&(user.clone(), seat_type.clone())).copied().unwrap_or(0);
    if let Some(limit) = rules.per_user.filter(|limit| has >= *limit) {
        return Err(Refusal::SeatsPerUser { seat_type: seat_type.clone(), user: user.clone(), limit });
    }
    let has = |address: &Name| seats.per_address.get(&(seat_type.clone(), address.clone())).copied().unwrap_or(0);
    // Sessions from before rules version 6 may have the same address in IPv4-mapped form.
    let old = || if state.rules.normalizes_addresses() { has(&format!("::ffff:{address}").into()) } else { 0 };
    match rules.per_address.filter(|limit| has(address) + old() >= *limit) {
        Some(limit) => Err(Refusal::SeatsPerAddress { seat_type: seat_type.clone(), address: address.clone(), limit }),
        None => Ok(()),
    }
}

/// Returns the range of workers that a checkout accepts. If the type has a fixed number of workers per seat, that
/// number overrides the request.
fn need_of(seat_type: &SeatType, request: &Checkout) -> Result<Need, Refusal> {
    if let Some(asked) = request.workers {
        check_range("workers", asked, u64::from(seat_type.workers > 0), MAX_SEATS_PER_TERM)?;
    }
    let asked = request.workers.unwrap_or(u64::from(seat_type.workers > 0));
    if seat_type.workers > 0 && !seat_type.can_choose_workers {
        let fixed = seat_type.fixed_workers();
        return Ok(Need { least: fixed, most: fixed });
    }
    let least = match request.overflow_policy {
        OverflowPolicy::Clamp => asked.min(u64::from(seat_type.workers > 0)),
        OverflowPolicy::Refuse => asked,
    };
    Ok(Need { least, most: asked.min(seat_type.workers.max(least)) })
}

/// Returns the tokens that a checkout of a bound type needs. They are never clamped, because the program would still
/// request all of them from its server.
fn tokens_of(request: &Checkout) -> Result<Need, Refusal> {
    let tokens = request.workers.unwrap_or(1);
    check_range("workers", tokens, 1, MAX_SEATS_PER_TERM)?;
    Ok(Need { least: tokens, most: tokens })
}

/// Returns the largest number of workers that a client can wait for.
pub(super) fn max_workers(seats: &Seats, seat_type: &SeatType) -> u64 {
    let recently_issued = seats.evidence.types.get(&seat_type.name).map_or(0, |evidence| evidence.peak_issued.value);
    seats.bindings.types.get(&seat_type.name).map_or(seat_type.workers, |bound| bound.max_tokens(recently_issued))
}

/// Finds a free seat for a new checkout, but none that a waiting client of the same or a higher priority could use.
fn allocate_behind_queue(
    seats: &Seats,
    seat_type: &SeatType,
    who: &[Principal],
    need: Need,
    rank: u8,
    now: Moment,
) -> Result<Allocation, Refusal> {
    let allocation = allocate(seats, seat_type, who, need, now)?;
    let first = match &allocation.reservation {
        _ if seats.evidence.types.contains_key(&seat_type.name) => {
            bound_queue::rank_ahead(seats, &seat_type.name, who, allocation.workers)
        }
        Some(principal) => seats
            .reservation_queues
            .get_next(&(seat_type.name.clone(), principal.clone(), 0, 0))
            .filter(|(name, of, ..)| *name == seat_type.name && of == principal)
            .map(|(.., rank, _)| *rank),
        None => seats
            .queue
            .get_next(&(seat_type.name.clone(), 0, 0))
            .filter(|(name, ..)| *name == seat_type.name)
            .map(|(_, rank, _)| *rank),
    };
    match first {
        Some(first_rank) if first_rank <= rank => Err(no_seat(seats, seat_type)),
        Some(_) | None => Ok(allocation),
    }
}

/// Finds a free seat of a type and its workers: on a reservation of one of these principals, or an unreserved seat.
pub(super) fn allocate(
    seats: &Seats,
    seat_type: &SeatType,
    who: &[Principal],
    need: Need,
    now: Moment,
) -> Result<Allocation, Refusal> {
    if let Some(bound) = seats.bindings.types.get(&seat_type.name) {
        return allocate_tokens(seats, seat_type, bound, who, need.least.max(1), now);
    }
    let tally = seats.tally(&seat_type.name);
    if tally.held >= seat_type.count {
        return Err(no_seat(seats, seat_type));
    }
    let kept = reservation_of(seats, seat_type, who);
    if kept.is_none() && seat_type.count - tally.held <= tally.held_back {
        return Err(no_seat(seats, seat_type));
    }
    let free = seat_type.workers.saturating_sub(tally.workers);
    if need.least > free {
        return Err(Refusal::NoWorkersLeft {
            seat_type: seat_type.name.clone(),
            asked: need.most.max(need.least),
            free,
            workers: seat_type.workers,
        });
    }
    Ok(Allocation { workers: need.most.min(free), reservation: kept.cloned() })
}

/// Like [`allocate`], for a bound type. Each reserved seat sets one token aside.
fn allocate_tokens(
    seats: &Seats,
    seat_type: &SeatType,
    bound: &BoundType,
    who: &[Principal],
    tokens: u64,
    now: Moment,
) -> Result<Allocation, Refusal> {
    bound.current(now).ok_or_else(|| bound.stale(&seat_type.name))?;
    let tally = seats.tally(&seat_type.name);
    let kept = reservation_of(seats, seat_type, who);
    let unused = seats.free_tokens(&seat_type.name, now);
    let own = if seats.evidence.types.contains_key(&seat_type.name) {
        bound_queue::reserved_for(seats, &seat_type.name, who)
    } else {
        u64::from(kept.is_some())
    };
    let free = unused.min(unused.saturating_sub(tally.held_back) + own);
    if tokens <= free {
        Ok(Allocation { workers: tokens, reservation: kept.cloned() })
    } else if tokens == 1 {
        Err(no_seat(seats, seat_type))
    } else {
        let workers = seat_type.workers.saturating_sub(bound.binding.spare);
        Err(Refusal::NoWorkersLeft { seat_type: seat_type.name.clone(), asked: tokens, free, workers })
    }
}

/// Returns the first of these principals that has a reserved seat left.
fn reservation_of<'a>(seats: &Seats, seat_type: &SeatType, who: &'a [Principal]) -> Option<&'a Principal> {
    who.iter().find(|principal| {
        let key = (seat_type.name.clone(), (*principal).clone());
        seats.reservations.get(&key).is_some_and(|reservation| reservation.left() > 0)
    })
}

fn no_seat(seats: &Seats, seat_type: &SeatType) -> Refusal {
    let tally = seats.tally(&seat_type.name);
    let (held, spare) = seats.bindings.types.get(&seat_type.name).map_or((tally.held, 0), |bound| {
        (tally.workers.saturating_add(bound.count.map_or(0, |count| count.outside)), bound.binding.spare)
    });
    Refusal::NoSeatLeft {
        seat_type: seat_type.name.clone(),
        count: seat_type.count,
        held,
        kept: tally.held_back + spare,
        waiting: tally.waiting,
    }
}
