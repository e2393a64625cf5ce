//! Deadlines: the start and end of licenses, the end of the license day, and the expiry of jobs, seats and credentials.
//!
//! The rules have no timers. Whatever is due by the stamp of a batch is recorded before its intents are decided.
//!
//! One batch handles at most [`MAX_DEADLINES_PER_BATCH`] deadlines and leaves the rest to the next batch. In the
//! meantime, the rules already treat overdue items as expired.

use crate::domain::command::CommandKind;
use crate::domain::event::Event;
use crate::domain::fair_use::repeats;
use crate::domain::job::JobEvent;
use crate::domain::seat::event::SeatEvent;
use crate::domain::seat::{binding, outage};
use crate::domain::state::State;
use crate::domain::time::{Moment, NEVER, Stamp};
use crate::domain::usage::day;
use crate::domain::{gate, job, license, seat};

/// Maximum number of deadlines that one batch handles, so that applying it takes less than 20 ms.
pub const MAX_DEADLINES_PER_BATCH: usize = 1_000;
/// The budget that a license's deadline consumes. It is high because the license's stack is recomputed.
const LICENSE_COST: usize = 20;
/// The budget that a sweep for expired slaves consumes, because it can remove hundreds of them.
const SWEEP_COST: usize = 250;

/// Returns how much of a batch's budget these events consume. Closing the day is free, because it is never postponed.
#[expect(clippy::wildcard_enum_match_arm, reason = "other events are not caused by deadlines")]
pub(in crate::domain) fn cost(events: &[Event]) -> usize {
    let cost_of = |event: &Event| match event {
        Event::LicenseExpired { .. } | Event::LicenseStarted { .. } => LICENSE_COST,
        Event::TokensEnded { ids } => ids.len(),
        Event::LocksEnded { locks } => locks.len(),
        Event::TicketsEnded { nodes } => nodes.len(),
        Event::Seat(SeatEvent::Ended { ids, .. }) => ids.len(),
        // `next` is set if more leases remain to be extended after an outage. The event then uses up the whole budget,
        // so that none of them expires in this batch.
        Event::Seat(SeatEvent::Extended { leases, next }) => next.map_or(leases.len(), |_| MAX_DEADLINES_PER_BATCH),
        Event::Gate(event) if matches!(**event, gate::GateEvent::Swept { .. }) => SWEEP_COST,
        Event::Job(JobEvent::Ended { .. } | JobEvent::Forgotten { .. })
        | Event::TokenPut { .. }
        | Event::Oidc(_)
        | Event::Gate(_)
        | Event::UsageAdjusted(_) => 1,
        _other => 0,
    };
    events.iter().map(cost_of).sum()
}

/// Returns the events of the next deadlines up to `stamp`, at most `budget` of them. The order is roughly
/// chronological: licenses that ended within the current day, the end of the day, other licenses, readings, jobs,
/// seats, gates, credentials.
pub(in crate::domain) fn next(state: &State, stamp: &Stamp, budget: usize) -> Option<(CommandKind, Vec<Event>)> {
    if state.cluster_id.is_empty() {
        return None;
    }

    let day_has_ended = stamp.calendar.today > state.calendar.today;
    // License deadlines from midnight on must wait until the day has been closed.
    let licenses_due_by = if day_has_ended { stamp.at.min(state.calendar.ends.minus_ms(1)) } else { stamp.at };
    if budget >= LICENSE_COST
        && let Some(events) = license::due(state, licenses_due_by, stamp.at)
    {
        let starts = state.rules.records_license_starts() && matches!(events[..], [Event::LicenseStarted { .. }, ..]);
        return Some((if starts { CommandKind::StartLicense } else { CommandKind::ExpireLicense }, events));
    }

    if day_has_ended {
        // Refusals that were too frequent to audit individually are summarized before their day closes.
        if let Some(events) = repeats::next_counts(state) {
            return Some((CommandKind::CountRefusals, events));
        }
        let mut events = vec![day::close(state, &stamp.calendar)];
        events.extend(day::final_totals(state, &stamp.calendar));
        return Some((CommandKind::CloseDay, events));
    }
    if stamp.calendar.today == state.calendar.today && stamp.calendar != state.calendar {
        return Some((CommandKind::PassTime, vec![Event::CalendarChanged { calendar: stamp.calendar }]));
    }

    // A reading of another license server's free seats expires if no newer one arrives.
    let stale = binding::due(state, stamp.at);
    if !stale.is_empty() {
        return Some((CommandKind::PassTime, stale));
    }

    // Jobs come before seats, because a job extends its seat's lease, and so does a queued job that starts when it
    // ends.
    if budget > 0
        && let Some(events) = job::due(state, stamp.at)
    {
        return Some((CommandKind::EndJob, events));
    }
    if let Some(event) = outage::extend(state, budget) {
        return Some((CommandKind::ExtendSeats, vec![Event::Seat(event)]));
    }
    // Seats come before credentials, because a seat's token ends with the seat.
    if let Some(event) = seat::due(state, stamp.at, budget) {
        return Some((CommandKind::ExpireSeats, vec![Event::Seat(event)]));
    }

    if let Some(record) = gate::due(state, stamp.at, budget) {
        return Some(record);
    }

    let events = expired_credentials(state, stamp.at, budget);
    // After an outage, records without events show that the cluster is running, so that a further outage can be
    // measured.
    let is_tick = stamp.at > state.now && outage::next_deadline(state).is_some_and(|due| due <= stamp.at);
    (is_tick || !events.is_empty()).then_some((CommandKind::PassTime, events))
}

/// Returns events for at most `budget` expired tokens, lockouts and tickets.
fn expired_credentials(state: &State, at: Moment, budget: usize) -> Vec<Event> {
    let ids: Vec<u64> = state.accounts.tokens.due(at).take(budget).collect();
    let budget = budget - ids.len();
    let mut events = crate::domain::account::derived::expire(state, ids, at);

    let locks: Vec<_> = state.accounts.locks.due(at).take(budget).collect();
    let budget = budget - locks.len();
    if !locks.is_empty() {
        events.push(Event::LocksEnded { locks });
    }

    let expired_tickets = state.nodes.tickets.values().filter(|ticket| ticket.expires <= at);
    let nodes: Vec<u64> = expired_tickets.take(budget).map(|ticket| ticket.node).collect();
    if !nodes.is_empty() {
        events.push(Event::TicketsEnded { nodes });
    }
    events
}

/// Returns the time of the next deadline, at which the leader submits an empty batch. The time is in the past if more
/// was due than one batch could handle.
#[must_use]
pub fn next_deadline(state: &State) -> Moment {
    if state.cluster_id.is_empty() {
        return NEVER;
    }

    let license = state.licensing.deadlines.get_min().map(|due| due.0);
    let token = state.accounts.tokens.next_deadline();
    let lock = state.accounts.locks.next_deadline();
    let ticket = state.nodes.tickets.values().map(|ticket| ticket.expires).min();
    let seat = state.seats.deadlines.get_min().map(|due| due.0);
    // A queue that can advance is due immediately.
    let queue = (!state.seats.ready.is_empty()).then_some(state.now);
    let job = state.jobs.deadlines.get_min().map(|due| due.0);
    let outage = outage::next_deadline(state);
    let reading = state.seats.bindings.next_deadline();

    [license, token, lock, ticket, seat, queue, job, outage, reading, gate::next_deadline(state)]
        .into_iter()
        .flatten()
        .fold(state.calendar.ends, Moment::min)
}
