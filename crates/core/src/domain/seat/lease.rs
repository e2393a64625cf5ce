//! Operations on a seat after checkout: renewing, claiming, borrowing, returning and releasing it.

use std::collections::BTreeSet;

use super::event::{EndCause, SeatEvent};
use super::{QueueEntry, Session, binding, cover, legacy, outage, proofs};
use crate::codec::sha256::Hash;
use crate::domain::account::user::Actor;
use crate::domain::account::{derived, seat_token};
use crate::domain::event::Event;
use crate::domain::license::validity::{Grant, end_of, sum_at};
use crate::domain::license::{SeatGrant, program};
use crate::domain::refusal::Refusal;
use crate::domain::state::State;
use crate::domain::stored::words::Word;
use crate::domain::time::{Moment, Stamp};

/// The session or queue entry of an id. An overdue one counts as ended, even before its end is recorded.
enum Lease<'a> {
    Session(&'a Session),
    QueueEntry(&'a QueueEntry),
}

fn find_live(state: &State, id: u64) -> Result<Lease<'_>, Refusal> {
    let seats = &*state.seats;
    let lease = match seats.sessions.get(&id) {
        Some(session) => Some(Lease::Session(session)),
        None => seats.queue_entries.get(&id).map(|entry| Lease::QueueEntry(entry)),
    };
    let alive = lease.filter(|lease| match lease {
        Lease::Session(session) => session.is_alive(state),
        Lease::QueueEntry(entry) => entry.ends > outage::lease_time(state),
    });

    let has_existed = (1..=seats.last).contains(&id);
    alive.ok_or(if has_existed { Refusal::SeatEnded { id } } else { Refusal::NoSuchSeat { id } })
}

/// Returns the session or queue entry of an id, if it is the actor's own.
fn find_own<'a>(state: &'a State, actor: &Actor, id: u64) -> Result<Lease<'a>, Refusal> {
    let lease = find_live(state, id)?;
    let user = match &lease {
        Lease::Session(session) => &session.user,
        Lease::QueueEntry(entry) => &entry.user,
    };
    if *user == actor.user { Ok(lease) } else { Err(Refusal::NotYourSeat { id }) }
}

/// Returns the session with this id if the actor holds it. A seat token gives access only to its own session.
///
/// # Errors
/// Returns an error if the session has ended, belongs to another user, or is still queued.
pub fn own_session<'a>(state: &'a State, actor: &Actor, id: u64) -> Result<&'a Session, Refusal> {
    if let Some(own) = seat_token::seat_of(state, actor.credential).filter(|own| own.id != id) {
        return Err(Refusal::SeatTokenOnly { id: own.id });
    }
    match find_own(state, actor, id)? {
        // A CI job's expired login remains usable, but only for the seats that it requested itself.
        Lease::Session(_) if derived::is_foreign_seat(state, actor.credential, id) => Err(Refusal::CredentialStale),
        Lease::Session(session) => Ok(session),
        Lease::QueueEntry(_) => Err(Refusal::SeatNotGranted { id }),
    }
}

/// Extends a session or queue entry by another lease. A borrowed seat needs no heartbeat.
pub(super) fn heartbeat(state: &State, actor: &Actor, id: u64) -> Result<Option<SeatEvent>, Refusal> {
    let lease = find_own(state, actor, id)?;
    let until = match lease {
        Lease::Session(session) if session.borrowed => return Ok(None),
        Lease::Session(session) => {
            let until = state.now.plus_ms(state.seats.lease_ms(session));
            // A job extends the lease beyond its own end, and a node that lags may send a heartbeat after that.
            let is_extended = state.rules.keeps_leases_of_jobs() && session.ends > until;
            if is_extended && state.jobs.open_of(id).next().is_some() { session.ends } else { until }
        }
        Lease::QueueEntry(entry) => state.now.plus_ms(state.seats.rules_of(&entry.seat_type).place_ms),
    };
    Ok(Some(SeatEvent::Kept { id, until }))
}

/// Decides a retried checkout, which yields the same seat with the new token, or the same queue entry.
pub(super) fn repeat_checkout(state: &State, actor: &Actor, id: u64, hash: Option<Hash>) -> Result<SeatEvent, Refusal> {
    match (find_own(state, actor, id)?, hash) {
        (Lease::Session(_), Some(hash)) => claim(state, actor, id, hash),
        (Lease::Session(session), None) => {
            Ok(SeatEvent::Kept { id, until: session.ends.max(lease_end(state, session)) })
        }
        (Lease::QueueEntry(entry), _) => {
            let until = state.now.plus_ms(state.seats.rules_of(&entry.seat_type).place_ms);
            Ok(SeatEvent::Kept { id, until })
        }
    }
}

/// Returns the events of a checkout whose client has asked for a shorter lease than the default, so that its death is
/// noticed sooner. That request is ignored unless the type is bound to another license server.
pub(super) fn shorten(state: &State, mut granted: SeatEvent) -> Vec<Event> {
    let is_bound = |seat_type: &str| state.seats.bindings.types.contains_key(seat_type);
    let id = if let SeatEvent::Taken { session, .. } = &mut granted
        && is_bound(&session.seat_type)
    {
        session.ends = state.now.plus_ms(state.seats.rules_of(&session.seat_type).short_lease_ms());
        session.id
    } else if let SeatEvent::Queued { entry } = &granted
        && is_bound(&entry.seat_type)
    {
        entry.id
    } else {
        return vec![Event::Seat(granted)];
    };
    vec![Event::Seat(granted), Event::Seat(SeatEvent::LeaseShortened { id })]
}

fn lease_end(state: &State, session: &Session) -> Moment {
    state.now.plus_ms(state.seats.lease_ms(session))
}

/// Replaces a session's token. A token that was issued for something else is refused.
pub(super) fn claim(state: &State, actor: &Actor, id: u64, hash: Hash) -> Result<SeatEvent, Refusal> {
    let Lease::Session(session) = find_own(state, actor, id)? else { return Err(Refusal::SeatNotGranted { id }) };
    let old_token = session.token.and_then(|token| state.accounts.tokens.get(token));
    let is_unchanged = old_token.is_some_and(|token| token.hash == hash);
    if !is_unchanged && state.accounts.tokens.with_hash(&hash).is_some() {
        return Err(Refusal::BadName { what: Word::TOKEN_HASH, name: "".into() });
    }

    let until = if session.borrowed { session.ends } else { lease_end(state, session) };
    let (token, version) = match old_token {
        Some(token) if is_unchanged => (token.id, token.version),
        Some(token) => (token.id, token.version + 1),
        None => (state.accounts.next_token, 1),
    };
    Ok(SeatEvent::Claimed { id, token, version, hash, until })
}

/// Ends the actor's own session or queue entry, unless the seat stays borrowed.
pub(super) fn return_seat(state: &State, actor: &Actor, id: u64) -> Result<Option<SeatEvent>, Refusal> {
    find_own(state, actor, id)?;

    // Clients return their seats when they exit, so a refusal would make them fail.
    if cover::stays_borrowed_until(state, id).is_some() {
        return Ok(None);
    }
    Ok(Some(SeatEvent::Ended { ids: vec![id], cause: EndCause::Returned }))
}

/// Ends any user's session or queue entry.
pub(super) fn release(state: &State, id: u64, even_borrowed: bool) -> Result<SeatEvent, Refusal> {
    match find_live(state, id)? {
        Lease::Session(session) if cover::stays_borrowed_until(state, id).is_some() => {
            Err(Refusal::SeatStaysBorrowed { id, user: session.user.clone(), until: session.ends })
        }
        Lease::Session(session) if session.borrowed && !even_borrowed => {
            Err(Refusal::SeatIsBorrowed { id, user: session.user.clone(), until: session.ends })
        }
        Lease::Session(_) | Lease::QueueEntry(_) => Ok(SeatEvent::Ended { ids: vec![id], cause: EndCause::Released }),
    }
}

/// Borrows a seat: it stays taken until a fixed time, however long its client is away, but not beyond the end of its
/// licenses and their renewals.
pub(super) fn borrow(state: &State, stamp: &Stamp, actor: &Actor, id: u64, for_ms: u64) -> Result<SeatEvent, Refusal> {
    let Lease::Session(session) = find_own(state, actor, id)? else { return Err(Refusal::SeatNotGranted { id }) };
    let seat_type = &session.seat_type;
    binding::check_not_bound(state, seat_type)?;

    let rules = state.seats.rules_of(seat_type);
    // A borrowed seat that was ended early still counts, because the signed proof for its offline use stays valid.
    let borrowed = state.seats.tally(seat_type).borrowed + proofs::without_seat(state, seat_type);
    if !session.borrowed && borrowed >= rules.borrow_seats {
        return Err(Refusal::BorrowBeyondLimit { seat_type: seat_type.clone(), borrowed, limit: rules.borrow_seats });
    }
    crate::domain::name::check_range(Word::FOR_MS, for_ms, 1_000, rules.borrow_ms)?;

    let wanted = stamp.at.plus_ms(for_ms);
    let earliest_end = cover::stays_borrowed_until(state, id).unwrap_or_default();

    // If sessions of this type are assigned to specific licenses, those licenses determine the end.
    if cover::decides_borrows(state, seat_type) {
        return Ok(SeatEvent::Borrowed { id, until: cover::borrow_until(state, session, wanted)?.max(earliest_end) });
    }

    if let Some(longest_ms) = program::longest_borrow_ms(state, seat_type).filter(|longest_ms| for_ms > *longest_ms) {
        return Err(Refusal::BorrowBeyondLicense { seat_type: seat_type.clone(), longest_ms });
    }
    let definition = state.seats.types.get(seat_type).filter(|seat_type| seat_type.count > 0);
    let Some(definition) = definition else {
        let expired = state.seats.types.get(seat_type).map_or(stamp.at, |seat_type| seat_type.expires);
        return Err(Refusal::SeatTypeExpired { seat_type: seat_type.clone(), expired });
    };

    let licensed = if state.rules.checks_borrows_at_each_expiry() {
        licensed_until(state, session, state.now.plus_ms(1), wanted)
    } else {
        legacy::licensed_until(state, session, definition.expires, wanted)
    };
    Ok(SeatEvent::Borrowed { id, until: wanted.min(licensed).max(earliest_end) })
}

/// Returns the first expiry at or after `from` that leaves too little capacity for this session and the other borrowed
/// ones, or `wanted` if that is earlier.
///
/// For example, two licenses grant one seat each, until day 10 and day 30, and another seat is borrowed until day 15. A
/// borrow until day 20 then ends on day 10, because two seats would be needed from then on, and only one is left.
pub(super) fn licensed_until(state: &State, session: &Session, from: Moment, wanted: Moment) -> Moment {
    if wanted <= from {
        return wanted;
    }

    let grants = |amount: fn(&SeatGrant) -> u64| {
        let mut grants: Vec<Grant> = Vec::new();
        for license in state.licensing.licenses.values().filter(|license| license.is_trusted(state)) {
            let of_type = license.seat_grants().filter(|seats| seats.seat_type == session.seat_type);
            grants.extend(of_type.map(|seats| license.grant(amount(seats))));
        }
        grants
    };
    let seat_grants = grants(|grant| grant.count);
    let worker_grants = grants(|grant| grant.workers);

    let tally = state.seats.tally(&session.seat_type);
    let is_rival = |other: &Session| other.borrowed && other.seat_type == session.seat_type && other.id != session.id;
    let has_room = |at: Moment| {
        let seats = sum_at(&seat_grants, at);
        // A session without workers cannot run short of them, so they count as unlimited.
        let workers = if session.workers > 0 { sum_at(&worker_grants, at) } else { u64::MAX };

        // The totals usually show that there is room, without a visit to any session.
        if seats > tally.borrowed && workers >= tally.workers {
            return true;
        }

        let later =
            state.seats.deadlines.range((at.plus_ms(1), 0)..).filter_map(|(_, id)| state.seats.sessions.get(id));
        let mut needed_seats = 1;
        let mut needed_workers = session.workers;
        for rival in later.filter(|other| is_rival(other)) {
            needed_seats += 1;
            needed_workers += rival.workers;
        }
        seats >= needed_seats && workers >= needed_workers
    };

    let expiries: BTreeSet<Moment> = seat_grants.iter().map(|grant| end_of(grant.expires)).collect();
    expiries.range(from..wanted).copied().find(|at| !has_room(*at)).unwrap_or(wanted)
}

/// Ends sessions and queue entries whose time has passed, at most `budget`.
pub(in crate::domain) fn due(state: &State, at: Moment, budget: usize) -> Option<SeatEvent> {
    let first = state.seats.deadlines.get_min()?.0;

    // Leases that ended before today get their own event, so that the history counts them on the right day.
    let midnight = state.calendar.starts[0];
    let ended_before_today = state.rules.has_exact_seat_history() && (first..=at).contains(&midnight);
    let (until, cause) =
        if ended_before_today { (midnight, EndCause::LeaseEndedEarlier) } else { (at, EndCause::LeaseEnded) };

    let due = state.seats.deadlines.iter().take_while(|(ends, _)| *ends <= until).take(budget);
    let ids: Vec<u64> = due.map(|(_, id)| *id).collect();
    (!ids.is_empty()).then_some(SeatEvent::Ended { ids, cause })
}
