//! Extension of leases after an outage. Leases must not expire during an outage, because clients cannot renew them.
//!
//! The leader flags its first batch after an outage. Every seat and queue entry that was active when the outage began
//! then gets a full lease. If another outage occurs before the client renews, only its remaining time is restored, so
//! that frequent restarts do not keep dead clients' seats taken. A client that asked for `SHORT_LEASE_MS` instead of
//! the default lease only ever gets its remaining time back. Borrowed seats are not extended.
//!
//! There may be too many leases for one batch. Until all are extended, their expiry is checked against the start of the
//! outage.
//!
//! For example, a lease of 15 minutes has 4 left when an outage begins. Afterward it has 15 again. If a second outage
//! begins 5 minutes later, and the client has not renewed, it has 10 left after that one.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::Session;
use super::event::SeatEvent;
use super::rules::SHORT_LEASE_MS;
use crate::domain::account::user::Token;
use crate::domain::account::{self};
use crate::domain::name::Set;
use crate::domain::state::State;
use crate::domain::time::Moment;

/// Minimum interval between ticks, which are records that only show that the cluster is running.
const MIN_TICK_MS: u64 = 500;
/// Ticks become rarer over time: their interval is the time since the outage divided by this number.
const TICK_SHARE: u64 = 16;

/// The most recent outage that affected active leases.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outage {
    /// The time of the last record before the outage.
    pub began: Moment,
    pub ended: Moment,
    /// The lowest id whose lease is still to be extended; `None` once all are.
    pub next: Option<u64>,
}

/// The state that is kept about past outages.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Outages {
    pub last: Option<Outage>,
    /// Sessions and queue entries whose leases were extended after an outage, and have not been renewed since.
    pub silent: Set<u64>,
}

/// A session or queue entry that may need an extension.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Candidate {
    id: u64,
    ends: Moment,
    /// The length of a full lease, or `None` for a borrowed seat, which ends at a fixed time.
    lease_ms: Option<u64>,
}

/// Returns the outage whose leases are still being extended, and the id at which to continue.
fn unfinished(state: &State) -> Option<(Outage, u64)> {
    state.seats.outages.last.and_then(|outage| Some((outage, outage.next?)))
}

/// Returns the time against which lease expiry is checked. This is the current time, unless leases are being extended.
#[must_use]
pub fn lease_time(state: &State) -> Moment {
    unfinished(state).map_or(state.now, |(outage, _)| outage.began)
}

impl Session {
    /// Returns true if the session has not expired. Its end may be recorded later.
    #[must_use]
    pub fn is_alive(&self, state: &State) -> bool {
        self.ends > if self.borrowed { state.now } else { lease_time(state) }
    }
}

/// Returns the event for an outage from the last record up to `ended`, if there are leases.
pub(in crate::domain) fn end(state: &State, ended: Moment) -> Option<SeatEvent> {
    let matters = state.rules.extends_leases_after_outage() && ended > state.now && !state.seats.deadlines.is_empty();
    matters.then(|| SeatEvent::OutageEnded { began: lease_time(state), ended })
}

/// Extends the next leases, at most `budget`.
pub(in crate::domain) fn extend(state: &State, budget: usize) -> Option<SeatEvent> {
    if budget == 0 {
        return None;
    }

    let (Outage { began, ended, .. }, from) = unfinished(state)?;
    let seats = &*state.seats;
    let held = seats.sessions.range(from..).map(|(id, session)| {
        let lease_ms = if session.borrowed { None } else { Some(seats.lease_ms(session)) };
        Candidate { id: *id, ends: session.ends, lease_ms }
    });
    let waiting = seats.queue_entries.range(from..).map(|(id, entry)| {
        let lease_ms = Some(seats.rules_of(&entry.seat_type).place_ms);
        Candidate { id: *id, ends: entry.ends, lease_ms }
    });

    // Take one candidate more than the budget, to learn the id at which the next call continues.
    let limit = budget.saturating_add(1);
    let mut candidates: Vec<Candidate> = held.take(limit).chain(waiting.take(limit)).collect();
    candidates.sort_unstable();
    let next = candidates.get(budget).map(|candidate| candidate.id);

    let mut leases = Vec::new();
    for Candidate { id, ends, lease_ms } in candidates.into_iter().take(budget) {
        let Some(lease_ms) = lease_ms else { continue };
        let full_end = ended.plus_ms(lease_ms);
        let resumed_end = ended.plus_ms(ends.0.saturating_sub(began.0));

        let is_short = lease_ms == SHORT_LEASE_MS && seats.evidence.short_leases.contains(&id);
        let until = if is_short || seats.outages.silent.contains(&id) { resumed_end.min(full_end) } else { full_end };
        if ends > began && until > ends {
            leases.push((id, until));
        }
    }
    Some(SeatEvent::Extended { leases, next })
}

/// Returns when the next tick is due. An outage is measured from the last record, so an idle cluster must keep writing
/// records while extended leases have not been renewed.
pub(in crate::domain) fn next_deadline(state: &State) -> Option<Moment> {
    let Outages { last, silent } = &state.seats.outages;
    let Outage { ended, next, .. } = (*last)?;
    if next.is_some() {
        return Some(state.now);
    }
    if silent.is_empty() {
        return None;
    }

    let pause_ms = (state.now.0.saturating_sub(ended.0) / TICK_SHARE).max(MIN_TICK_MS);
    Some(state.now.plus_ms(pause_ms))
}

/// Applies [`SeatEvent::Extended`].
pub(super) fn extended(state: &mut State, leases: &[(u64, Moment)], next: Option<u64>) {
    for &(id, until) in leases {
        move_end(state, id, until);
        Arc::make_mut(&mut state.seats).outages.silent.insert(id);
    }
    if let Some(outage) = &mut Arc::make_mut(&mut state.seats).outages.last {
        outage.next = next;
    }
}

/// Moves the end of a session and its token, or of a queue entry, without counting it as a heartbeat.
fn move_end(state: &mut State, id: u64, until: Moment) {
    let seats = Arc::make_mut(&mut state.seats);
    let (ends, token) = match (seats.sessions.get_mut(&id).map(Arc::make_mut), seats.queue_entries.get_mut(&id)) {
        (Some(session), _) => (&mut session.ends, session.token),
        (None, Some(entry)) => (&mut Arc::make_mut(entry).ends, None),
        (None, None) => return,
    };
    let old_end = std::mem::replace(ends, until);
    seats.deadlines.remove(&(old_end, id));
    seats.deadlines.insert((until, id));

    if let Some(token) = token.and_then(|token| state.accounts.tokens.get(token)).cloned() {
        account::token_put(state, Token { expires: until, ..token });
    }
}
