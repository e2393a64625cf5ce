//! Daily statistics for each seat type: peaks, checkouts, denials and queue activity.
//!
//! A checkout that is later served from the queue is not a denial: it counts as queued and served. Denials are
//! checkouts that were refused outright, and clients that left the queue without a seat.
//!
//! Advice on renewals takes any wait as a sign that seats are short. A job that waits only because its user or group
//! has reached a limit therefore does not count as queued or waiting. If it gives up, it counts as refused by a rule.
//! So does a job that is removed from the queue by `seat cancel`, by an operator, or with its account.
//!
//! A job may make several requests before it starts, and withdraw all but the last as unused. Those are subtracted
//! again, so that the job counts once. Only `granted`, `queued` and `served` can decrease, so no metric exports them.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::event::EndCause;
use super::state::Seats;
use super::{QueueEntry, Session, queue};
use crate::domain::command::CommandKind;
use crate::domain::license::entitlement::Entitlement;
use crate::domain::name::Name;
use crate::domain::refusal::Refusal;
use crate::domain::state::State;
use crate::domain::time::{Calendar, Day};

/// Number of days that are kept. Thirteen months allow comparing a month with the same month a year earlier.
pub const MAX_HISTORY_DAYS: u32 = 400;
/// Maximum number of entries that are removed when a day closes.
const MAX_EVICTIONS_PER_DAY: usize = 2 * super::MAX_SEAT_TYPES;

/// One day of one type.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SeatDay {
    /// Checkouts that got a seat at once.
    pub granted: u64,
    /// Checkouts that had to wait.
    pub queued: u64,
    /// Checkouts that got a seat after waiting.
    pub served: u64,
    /// Checkouts that left the queue without a seat, or whose queue entry expired.
    pub unserved: u64,
    /// Refused: no seat was known to be free, or a license allowed no more users at once.
    pub no_seats: u64,
    /// Refused: too few workers were free.
    pub no_workers: u64,
    /// Refused: the type had no valid license.
    pub expired: u64,
    /// Refused by an allow or deny list or a limit, or cancelled.
    pub by_rule: u64,
    /// Sessions given back by their holders.
    pub returned: u64,
    /// Sessions whose lease ended.
    pub lease_ended: u64,
    /// Sessions that were released by others, or whose holder's credential or account ended.
    pub taken_away: u64,
    /// Borrows.
    pub borrowed: u64,
    /// Maximum number of seats held at a time.
    pub peak_held: u64,
    /// Maximum number of workers held at a time.
    pub peak_workers: u64,
    /// Maximum number of clients in the queue at a time.
    pub peak_waiting: u64,
    /// Seats that licenses granted for the day. For the current day, and before rules version 7, this is the number at
    /// the time of the entry's last update.
    pub count: u64,
    /// Total time for which the ended sessions were held.
    pub held_ms: u64,
    /// Total waiting time of the served checkouts.
    pub waited_ms: u64,
}

impl SeatDay {
    /// Returns the number of checkouts that never got a seat, excluding those that seat rules refused.
    #[must_use]
    pub const fn true_denials(&self) -> u64 {
        self.no_seats + self.no_workers + self.expired + self.unserved
    }
}

/// Returns the entry of a day and type, with its peaks updated from current use.
pub(super) fn day_entry<'a>(seats: &'a mut Seats, today: Day, seat_type: &Name) -> &'a mut SeatDay {
    let tally = seats.tally(seat_type);
    let count = seats.types.get(seat_type).map_or(0, |seat_type| seat_type.count);
    let key = (today, seat_type.clone());
    let is_longest_queue = tally.waiting > 0
        && seats.days.get(&key).is_none_or(|day| tally.waiting > day.peak_waiting)
        && queue::lacks_seats(seats, seat_type);

    let day = seats.days.entry(key).or_default();
    day.count = count;
    day.peak_held = day.peak_held.max(tally.held);
    day.peak_workers = day.peak_workers.max(tally.workers);
    if is_longest_queue {
        day.peak_waiting = tally.waiting;
    }
    day
}

/// Counts the existing sessions and queue entries toward today's peaks, in case there is no activity today.
pub(in crate::domain) fn carry_over(state: &mut State) {
    for (seat_type, tally) in state.seats.tallies.clone() {
        if tally.held > 0 || tally.waiting > 0 {
            day_entry(Arc::make_mut(&mut state.seats), state.calendar.today, &seat_type);
        }
    }
}

/// Stores the number of licensed seats for the day that is closing.
pub(in crate::domain) fn keep_counts(state: &mut State) {
    if !state.rules.covers_last_day() {
        return;
    }

    let counts = Entitlement::today(state).seats();
    for (key, day) in state.seats.days.clone().range((state.calendar.today, Name::default())..) {
        let (_, seat_type) = key;
        let is_external = state.seats.bindings.is_external(seat_type);
        let count = if is_external { day.count } else { counts.get(seat_type).copied().unwrap_or(0) };
        Arc::make_mut(&mut state.seats).days.insert(key.clone(), SeatDay { count, ..*day });
    }
}

/// Returns the statistics in which to count the end of a session or queue entry. `workers` is the session's number of
/// workers, or `None` for a queue entry. If the session or queue entry ended before today, it is counted on its last
/// day and subtracted from today's peaks, which wrongly included it.
pub(super) fn day_of_end<'a>(
    seats: &'a mut Seats,
    today: Day,
    seat_type: &Name,
    cause: EndCause,
    workers: Option<u64>,
) -> &'a mut SeatDay {
    if cause != EndCause::LeaseEndedEarlier {
        return day_entry(seats, today, seat_type);
    }

    let open_day = day_entry(seats, today, seat_type);
    let peak = if workers.is_some() { &mut open_day.peak_held } else { &mut open_day.peak_waiting };
    *peak = peak.saturating_sub(1);
    open_day.peak_workers = open_day.peak_workers.saturating_sub(workers.unwrap_or(0));

    let last_day = seats.days.get_prev(&(today, Name::default())).map_or(today, |((day, _), _)| *day);
    seats.days.entry((last_day, seat_type.clone())).or_default()
}

/// Returns the queue entries among `ids` whose end is a [true denial](SeatDay::true_denials). This must be called before
/// anything ends, because a session in `ids` may be what fills the limit of an entry.
pub(super) fn denied_entries(state: &State, ids: &[u64], cause: EndCause) -> BTreeSet<u64> {
    let is_cancelled = matches!(cause, EndCause::Released | EndCause::CredentialEnded | EndCause::HolderGone);
    if is_cancelled && state.rules.counts_jobs_in_seat_history() {
        return BTreeSet::new();
    }

    let entries = ids.iter().filter_map(|id| state.seats.queue_entries.get(id));
    entries.filter(|entry| !queue::is_restricted(&state.seats, entry)).map(|entry| entry.id).collect()
}

/// Subtracts the checkout of a session that its job has not used. Its waiting time stays, because the job did wait. The
/// figures of a closed day stay too, since reports may have cited them.
pub(super) fn withdraw_session(seats: &mut Seats, session: &Session, calendar: &Calendar) {
    let midnight = calendar.starts[0];
    if session.since < midnight {
        return;
    }

    let has_queued_today =
        session.since.minus_ms(session.waited_ms) >= midnight && queue::limits::waited_for_seats_ms(seats, session) > 0;
    let day = day_entry(seats, calendar.today, &session.seat_type);
    day.queued = day.queued.saturating_sub(has_queued_today.into());

    // A session that the queue has served within a millisecond looks like one that was granted at once.
    let counter = if session.waited_ms == 0 && day.granted > 0 { &mut day.granted } else { &mut day.served };
    *counter = counter.saturating_sub(1);
}

/// Like [`withdraw_session`], for a queue entry.
pub(super) fn withdraw_entry(seats: &mut Seats, entry: &QueueEntry, calendar: &Calendar) {
    if entry.since >= calendar.starts[0] && !queue::is_restricted(seats, entry) {
        let day = day_entry(seats, calendar.today, &entry.seat_type);
        day.queued = day.queued.saturating_sub(1);
    }
}

/// Counts the end of a session.
pub(super) fn count_end(day: &mut SeatDay, cause: EndCause, held_ms: u64) {
    day.held_ms = day.held_ms.saturating_add(held_ms);
    match cause {
        EndCause::Returned => day.returned += 1,
        EndCause::LeaseEnded | EndCause::LeaseEndedEarlier => day.lease_ended += 1,
        EndCause::Released
        | EndCause::CredentialEnded
        | EndCause::HolderGone
        | EndCause::Hopeless
        | EndCause::Denied => {
            day.taken_away += 1;
        }
    }
}

/// Selects a counter of a day.
type Counter = fn(&mut SeatDay) -> &mut u64;

/// Returns the seat type that a refusal is about, and its counter.
#[expect(clippy::wildcard_enum_match_arm, reason = "other refusals are not about how many seats there are")]
fn counter_of(refusal: &Refusal) -> Option<(&Name, Counter)> {
    let found: (&Name, Counter) = match refusal {
        Refusal::NoSeatLeft { seat_type, .. }
        | Refusal::ConcurrentUsers { seat_type, .. }
        | Refusal::ReadingStale { seat_type, .. } => (seat_type, |day| &mut day.no_seats),
        Refusal::NoWorkersLeft { seat_type, .. } => (seat_type, |day| &mut day.no_workers),
        Refusal::SeatTypeExpired { seat_type, .. } => (seat_type, |day| &mut day.expired),
        Refusal::SeatNotAllowed { seat_type, .. }
        | Refusal::TokenLimit { seat_type, .. }
        | Refusal::SeatsPerUser { seat_type, .. }
        | Refusal::SeatsPerAddress { seat_type, .. } => (seat_type, |day| &mut day.by_rule),
        _other => return None,
    };
    Some(found)
}

/// Returns the seat type for which a refusal is counted, if any.
#[must_use]
pub fn refused_type(refusal: &Refusal) -> Option<&Name> {
    counter_of(refusal).map(|(seat_type, _)| seat_type)
}

/// Returns the seat type for which a refusal is a [true denial](SeatDay::true_denials), if any.
pub(in crate::domain) fn denied_type(refusal: &Refusal) -> Option<&Name> {
    let (seat_type, counter) = counter_of(refusal)?;

    // Count the refusal on a blank day and ask `true_denials`, to avoid repeating its list of counters here.
    let mut day = SeatDay::default();
    *counter(&mut day) = 1;
    (day.true_denials() > 0).then_some(seat_type)
}

/// Counts refusals if they are for checkouts. This is done separately because a refusal has no events.
pub fn count_refusals(state: &mut State, kind: CommandKind, refusal: &Refusal, count: u64) {
    if kind != CommandKind::TakeSeat
        || (!state.rules.has_exact_seat_history() && matches!(refusal, Refusal::ConcurrentUsers { .. }))
    {
        return;
    }

    if let Some((seat_type, counter)) = counter_of(refusal) {
        *counter(day_entry(Arc::make_mut(&mut state.seats), state.calendar.today, seat_type)) += count;
    }
}

/// Removes days that are too old.
pub(super) fn drop_old_days(seats: &mut Seats, today: Day) {
    let oldest = today.back(MAX_HISTORY_DAYS);
    for _ in 0..MAX_EVICTIONS_PER_DAY {
        let Some((key, _)) = seats.days.get_min().filter(|((day, _), _)| *day < oldest) else { return };
        let key = key.clone();
        seats.days.remove(&key);
    }
}
