//! Seat checkout. Seats, workers, reservations, access lists and limits are checked in one decision, so the last seat
//! is never granted twice.
//!
//! A checkout first passes the checks that apply even if it could wait (`admit`). It then gets a seat if one is free
//! and no waiting client comes first. Otherwise it is queued, if it has asked for that, or refused.
//!
//! The seats of a licensed type share a number of workers.

use super::binding::BoundType;
use super::event::SeatEvent;
use super::rules::{Principal, SeatRules};
use super::state::Seats;
use super::types::SeatType;
use super::{
    Checkout, MAX_SEATS_PER_TERM, MAX_SESSIONS, Need, OverflowPolicy, QueueEntry, Session, bound_queue, lease,
    principals, queue,
};
use crate::codec::sha256::Hash;
use crate::domain::account::MAX_TOKENS;
use crate::domain::command::Intent;
use crate::domain::engine::deduplication;
use crate::domain::job;
use crate::domain::limits::Limits;
use crate::domain::name::{MAX_NAME_CHARS, Name, check_range, check_text};
use crate::domain::refusal::Refusal;
use crate::domain::state::State;
use crate::domain::stored::words::Word;
use crate::domain::time::Moment;

/// A free seat: how many workers come with it, and whose reservation it uses.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Allocation {
    pub(super) workers: u64,
    pub(super) reservation: Option<Principal>,
}

/// Decides a checkout: a seat, a queue entry, or a refusal.
pub(super) fn decide(state: &State, intent: &Intent, request: &Checkout) -> Result<SeatEvent, Refusal> {
    check_text(Word::ADDRESS, &request.address, MAX_NAME_CHARS)?;
    check_text(Word::CLIENT, &request.client, MAX_NAME_CHARS)?;

    // A client that lost the response sends its request again, and must not get a second seat.
    if let Some(id) = earlier_checkout(state, intent, request) {
        return lease::repeat_checkout(state, &intent.actor, id, request.hash);
    }

    if request.seat_type.is_none() && state.rules.tries_all_seat_types() {
        return decide_for_any_type(state, intent, request);
    }
    decide_for_type(state, intent, request, find_type(&state.seats, request.seat_type.as_ref())?)
}

/// Decides a checkout that specifies no type. It gets the first type, by name, that has a free seat for this user. If
/// there is none, the client is queued for the first type that it may wait for. Bound types are skipped, because a
/// client must request them by name.
fn decide_for_any_type(state: &State, intent: &Intent, request: &Checkout) -> Result<SeatEvent, Refusal> {
    let mut types: Vec<_> =
        state.seats.types.values().filter(|one| !state.seats.bindings.is_external(&one.name)).collect();
    if request.workers > Some(0) && state.rules.prefers_types_with_workers() {
        // A type without workers most likely belongs to another program.
        types.sort_by_key(|seat_type| seat_type.workers == 0);
    }

    let mut refusals = Vec::new();
    // Try every type without queueing first, so that the client does not wait while another type has a free seat.
    for queue in [false, true] {
        if queue && !request.queue {
            break;
        }

        let request = Checkout { queue, ..request.clone() };
        for seat_type in &types {
            match decide_for_type(state, intent, &request, seat_type) {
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
    let index = refusals.iter().position(is_full).unwrap_or(0);
    Err(refusals.swap_remove(index))
}

/// Decides a checkout of this type.
fn decide_for_type(
    state: &State,
    intent: &Intent,
    request: &Checkout,
    seat_type: &SeatType,
) -> Result<SeatEvent, Refusal> {
    let seats = &*state.seats;
    let name = &seat_type.name;
    let mut entry = admit(state, &intent.actor.user, request, seat_type)?;

    // Rules version 11 replaced the legacy queue, as `index.is_active` shows. Both functions call `allocate` below, and
    // also consider the queue.
    let allocate_in_turn = if seats.index.is_active { queue::newcomer::allocate } else { queue::legacy::allocate };
    let refusal = match allocate_in_turn(seats, seat_type, &entry, request.queue, state.now) {
        Ok(allocation) => return Ok(taken(state, request, entry, allocation)),
        Err(refusal) => refusal,
    };

    // Waiting cannot help a request that is larger than the type or a limit. An expired type is an exception, because
    // its renewal may be large enough.
    let exceeds_type = entry.need.least > max_workers(seats, seat_type) && !is_expired(seats, seat_type);
    let exceeds_limit = matches!(refusal, Refusal::TokenLimit { limit, asked, .. } if asked > limit);
    if !request.queue || exceeds_type || exceeds_limit {
        return Err(refusal);
    }
    let max_waiting = Limits::of(state.rules).queue_length;
    if seats.tally(name).waiting >= max_waiting {
        return Err(Refusal::TooMany { what: Word::WAITING_CLIENTS, limit: max_waiting });
    }

    // A job that has returned its seat in order to ask again gets its earlier id back. A user's jobs are ordered by id,
    // so it keeps its position.
    entry.id = seats.evidence.place_of(name, &entry.user, &request.client).unwrap_or(entry.id);
    Ok(SeatEvent::Queued { entry: Box::new(entry) })
}

/// Makes the checks that refuse a checkout even if it could wait, and returns the queue entry that it would become.
fn admit(state: &State, user: &Name, request: &Checkout, seat_type: &SeatType) -> Result<QueueEntry, Refusal> {
    let seats = &*state.seats;
    let name = &seat_type.name;
    let who = principals(state, user);
    let rules = seats.rules_of(name);

    // A client that accepts any type must not wait for one that may never be renewed.
    let awaits_renewal =
        request.queue && request.seat_type.is_some() && seat_type.licensed && state.rules.has_shared_queues();
    if is_expired(seats, seat_type) && !awaits_renewal {
        return Err(Refusal::SeatTypeExpired { seat_type: name.clone(), expired: seat_type.expires });
    }
    check_hash(state, request.hash)?;
    check_limits(state, &rules, name, user, &request.address)?;
    job::limits::check_user(state, name, user)?;
    if !rules.admits(&who) {
        return Err(Refusal::SeatNotAllowed { seat_type: name.clone(), user: user.clone() });
    }

    let need = if seats.bindings.types.contains_key(name) {
        need_of_bound(request)?
    } else if is_expired(seats, seat_type) {
        need_of_expired(seat_type, request)?
    } else {
        need_of(seat_type, request)?
    };
    Ok(QueueEntry {
        id: seats.last + 1,
        seat_type: name.clone(),
        user: user.clone(),
        address: request.address.clone(),
        client: request.client.clone(),
        need,
        rank: rules.rank(&who),
        principals: who,
        since: state.now,
        ends: state.now.plus_ms(rules.place_ms),
    })
}

fn is_expired(seats: &Seats, seat_type: &SeatType) -> bool {
    seat_type.count == 0 && !seats.bindings.types.contains_key(&seat_type.name)
}

/// Returns the event of a checkout that gets its seat at once.
fn taken(state: &State, request: &Checkout, entry: QueueEntry, allocation: Allocation) -> SeatEvent {
    let QueueEntry { id, seat_type, user, address, client, .. } = entry;
    let session = Session {
        id,
        ends: state.now.plus_ms(state.seats.rules_of(&seat_type).lease_ms),
        seat_type,
        user,
        address,
        client,
        workers: allocation.workers,
        reservation: allocation.reservation,
        since: state.now,
        waited_ms: 0,
        last_heartbeat: state.now,
        borrowed: false,
        token: if request.hash.is_some() { Some(state.accounts.next_token) } else { None },
    };
    SeatEvent::Taken { session: Box::new(session), hash: request.hash }
}

/// Returns the session or queue entry that an earlier attempt of the same request received. It is found by the
/// idempotency key. If the cluster no longer remembers the request, it is found by the hash of the session's access
/// token, which a resubmitted request repeats.
fn earlier_checkout(state: &State, intent: &Intent, request: &Checkout) -> Option<u64> {
    // For a checkout, the id that is remembered with the key is that of the session or queue entry.
    if let Some(id) = deduplication::token_of_key(state, intent) {
        return Some(id);
    }

    let token = state.accounts.tokens.with_hash(&request.hash?)?;
    state.seats.tokens.get(&token.id).copied()
}

/// Refuses a token hash that is already in use, and tokens beyond the limit.
fn check_hash(state: &State, hash: Option<Hash>) -> Result<(), Refusal> {
    let Some(hash) = hash else { return Ok(()) };

    if state.accounts.tokens.with_hash(&hash).is_some() {
        return Err(Refusal::BadName { what: Word::TOKEN_HASH, name: Name::default() });
    }
    if state.accounts.tokens.len() >= MAX_TOKENS {
        return Err(Refusal::TooMany { what: Word::TOKENS, limit: MAX_TOKENS as u64 });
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
        return Err(Refusal::TooMany { what: Word::SESSIONS, limit: MAX_SESSIONS as u64 });
    }

    let max_seats = Limits::of(state.rules).seats_per_user;
    if seats.count_of_user(user) >= max_seats {
        return Err(Refusal::TooMany { what: Word::SEATS_AND_PLACES_OF_USER, limit: max_seats as u64 });
    }

    let of_user = seats.per_user.get(&(user.clone(), seat_type.clone())).copied().unwrap_or(0);
    if let Some(limit) = rules.per_user
        && of_user >= limit
    {
        return Err(Refusal::SeatsPerUser { seat_type: seat_type.clone(), user: user.clone(), limit });
    }

    let Some(limit) = rules.per_address else { return Ok(()) };
    let count_at = |address: Name| seats.per_address.get(&(seat_type.clone(), address)).copied().unwrap_or(0);
    let mut at_address = count_at(address.clone());
    if state.rules.normalizes_addresses() {
        // Sessions from before rules version 6 may have the same address in IPv4-mapped form.
        at_address += count_at(format!("::ffff:{address}").into());
    }
    if at_address >= limit {
        return Err(Refusal::SeatsPerAddress { seat_type: seat_type.clone(), address: address.clone(), limit });
    }
    Ok(())
}

/// Returns the range of workers that a checkout accepts. If the type has a fixed number of workers per seat, that
/// number overrides the request.
fn need_of(seat_type: &SeatType, request: &Checkout) -> Result<Need, Refusal> {
    let has_workers = seat_type.workers > 0;
    let min_workers = u64::from(has_workers);
    if let Some(requested) = request.workers {
        check_range(Word::WORKERS, requested, min_workers, MAX_SEATS_PER_TERM)?;
    }

    if has_workers && !seat_type.can_choose_workers {
        let fixed = seat_type.fixed_workers();
        return Ok(Need { least: fixed, most: fixed });
    }

    let requested = request.workers.unwrap_or(min_workers);
    let least = match request.overflow_policy {
        OverflowPolicy::Clamp => requested.min(min_workers),
        OverflowPolicy::Refuse => requested,
    };
    Ok(Need { least, most: requested.min(seat_type.workers.max(least)) })
}

/// Like [`need_of`], for a type that waits for its renewal. A `least` of 0 means that the minimum is determined later,
/// from the renewed license.
fn need_of_expired(seat_type: &SeatType, request: &Checkout) -> Result<Need, Refusal> {
    let requested = request.workers.unwrap_or(0);
    check_range(Word::WORKERS, requested, 0, MAX_SEATS_PER_TERM)?;

    let needs_all = seat_type.can_choose_workers && request.overflow_policy == OverflowPolicy::Refuse;
    Ok(Need { least: if needs_all { requested } else { 0 }, most: requested })
}

/// Like [`need_of`], for a bound type. Its workers are never clamped, because the program would still request all of
/// them from its server.
fn need_of_bound(request: &Checkout) -> Result<Need, Refusal> {
    let workers = request.workers.unwrap_or(1);
    check_range(Word::WORKERS, workers, 1, MAX_SEATS_PER_TERM)?;
    Ok(Need { least: workers, most: workers })
}

/// Returns the largest number of workers that a client can wait for.
pub(super) fn max_workers(seats: &Seats, seat_type: &SeatType) -> u64 {
    let Some(bound) = seats.bindings.types.get(&seat_type.name) else { return seat_type.workers };
    let recently_issued = seats.evidence.types.get(&seat_type.name).map_or(0, |evidence| evidence.peak_issued.value);
    bound.max_workers(recently_issued)
}

/// Returns how many checkouts of the default size would succeed now, for clients without a reservation or a priority.
/// Access lists and limits are not considered, because they differ between clients.
#[must_use]
pub fn available(seats: &Seats, seat_type: &SeatType, now: Moment) -> u64 {
    let name = &seat_type.name;
    let workers = seat_type.min_workers();
    let need = Need { least: workers, most: workers };
    let rank = seats.rules_of(name).rank(&[]);
    let has_seat = if seats.index.is_active {
        let is_ahead = |first: &QueueEntry| seats.rules_of(name).rank(&seats.principals_of(first)) <= rank;
        allocate(seats, seat_type, &[], need, now).is_ok() && !queue::head(seats, name, now).is_some_and(is_ahead)
    } else {
        queue::legacy::allocate_behind_queue(seats, seat_type, &[], need, rank, now).is_ok()
    };
    if !has_seat {
        return 0;
    }

    let tally = seats.tally(name);
    if seats.bindings.types.contains_key(name) {
        return seats.free_bound_workers(name, now).saturating_sub(tally.held_back);
    }

    let unreserved = seat_type.count.saturating_sub(tally.held).saturating_sub(tally.held_back);
    let limit_by_workers = seat_type.workers.saturating_sub(tally.workers).checked_div(workers);
    unreserved.min(limit_by_workers.unwrap_or(u64::MAX))
}

/// Finds a free seat of a type and its workers: on a reservation of one of these principals, or an unreserved seat.
pub(super) fn allocate(
    seats: &Seats,
    seat_type: &SeatType,
    principals: &[Principal],
    need: Need,
    now: Moment,
) -> Result<Allocation, Refusal> {
    if let Some(bound) = seats.bindings.types.get(&seat_type.name) {
        return allocate_bound(seats, seat_type, bound, principals, need.least.max(1), now);
    }

    let tally = seats.tally(&seat_type.name);
    if tally.held >= seat_type.count {
        return Err(no_seat(seats, seat_type));
    }

    // Without a reservation, the client cannot have the free seats that are held back for others.
    let reservation = reservation_of(seats, seat_type, principals);
    if reservation.is_none() && seat_type.count - tally.held <= tally.held_back {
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
    Ok(Allocation { workers: need.most.min(free), reservation: reservation.cloned() })
}

/// Like [`allocate`], for a bound type. Each reserved seat sets one worker aside.
fn allocate_bound(
    seats: &Seats,
    seat_type: &SeatType,
    bound: &BoundType,
    principals: &[Principal],
    workers: u64,
    now: Moment,
) -> Result<Allocation, Refusal> {
    if bound.current(now).is_none() {
        return Err(bound.stale(&seat_type.name));
    }

    let tally = seats.tally(&seat_type.name);
    let reservation = reservation_of(seats, seat_type, principals);
    let unused = seats.free_bound_workers(&seat_type.name, now);

    // A client may use the unreserved seats and its own reserved ones. Before rules version 9, which added `evidence`,
    // one checkout could use at most one reserved seat.
    let own = if seats.evidence.types.contains_key(&seat_type.name) {
        bound_queue::reserved_for(seats, &seat_type.name, principals)
    } else {
        u64::from(reservation.is_some())
    };
    let free = unused.min(unused.saturating_sub(tally.held_back) + own);

    if workers <= free {
        return Ok(Allocation { workers, reservation: reservation.cloned() });
    }
    if workers == 1 {
        return Err(no_seat(seats, seat_type));
    }
    let usable = seat_type.workers.saturating_sub(bound.binding.spare);
    Err(Refusal::NoWorkersLeft { seat_type: seat_type.name.clone(), asked: workers, free, workers: usable })
}

/// Returns the first of these principals that has a reserved seat left.
fn reservation_of<'a>(seats: &Seats, seat_type: &SeatType, principals: &'a [Principal]) -> Option<&'a Principal> {
    principals.iter().find(|principal| {
        let key = (seat_type.name.clone(), (*principal).clone());
        seats.reservations.get(&key).is_some_and(|reservation| reservation.left() > 0)
    })
}

pub(super) fn no_seat(seats: &Seats, seat_type: &SeatType) -> Refusal {
    let tally = seats.tally(&seat_type.name);
    let mut held = tally.held;
    let mut spare = 0;
    if let Some(bound) = seats.bindings.types.get(&seat_type.name) {
        // Report the other server's seats, including those that are held outside the queue.
        held = tally.workers.saturating_add(bound.count.map_or(0, |count| count.outside));
        spare = bound.binding.spare;
    }

    Refusal::NoSeatLeft {
        seat_type: seat_type.name.clone(),
        count: seat_type.count,
        held,
        kept: tally.held_back + spare,
        waiting: tally.waiting,
    }
}
