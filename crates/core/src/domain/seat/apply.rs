//! Applies seat events to the state. This cannot fail, because all checks were made before the event was written.
//!
//! The helpers are named after the events that they apply. For example, `taken` applies `SeatEvent::Taken`.
//!
//! Sessions and queue entries share one sequence of ids. A type's *tally* has its running totals, in which `held_back`
//! counts the free seats that are reserved for a principal. `evidence` tracks what is known about the seats of a bound
//! type between two readings.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::event::{EndCause, SeatEvent};
use super::evidence::Ending;
use super::queue::{index, limits, turns};
use super::rules::Principal;
use super::sharing::Dismissal;
use super::state::Seats;
use super::{QueueEntry, Session, binding, cover, evidence, history, outage, principals, proofs, queue};
use crate::codec::sha256::Hash;
use crate::domain::account::user::{Token, TokenKind};
use crate::domain::name::{Map, Name};
use crate::domain::state::State;
use crate::domain::time::{Calendar, Day, Moment};
use crate::domain::{account, accounting, job};

/// Roughly how many ended sessions are covered by `pace_ms`, the moving average of the time between freed seats.
const PACE_WINDOW: u64 = 8;

/// Applies an event to the seats, and to the tokens that belong to them.
pub(in crate::domain) fn evolve(state: &mut State, event: &SeatEvent) {
    // The order matters: these updates read sessions that the event is about to remove.
    let mut denied = BTreeSet::new();
    if let SeatEvent::Ended { ids, cause } = event {
        denied = history::denied_entries(state, ids, *cause);
        job::sessions_gone(state, ids);
        cover::sessions_ending(state, ids);
        accounting::demand::entries_denied(state, ids.iter().filter(|id| denied.contains(id)));
        for id in ids {
            state.accounts.derived.seat_ended(*id);
        }
    }
    proofs::remember(state, event);
    accounting::seats::measure(state, event);
    accounting::outside::measure(state, event);

    prepare(state, event);

    let now = state.now;
    let today = state.calendar.today;
    let seats = Arc::make_mut(&mut state.seats);
    if let SeatEvent::Ended { ids, cause } = event {
        // After an outage, leases may have ended long before their end is recorded.
        let ends_with_lease =
            matches!(cause, EndCause::LeaseEnded | EndCause::LeaseEndedEarlier) && state.rules.has_exact_seat_history();
        all_ended(seats, ids, *cause, &denied, |session| if ends_with_lease { session.ends } else { now }, today);
    } else {
        fold(seats, event, now, today);
    }

    cover::session_changed(state, event);
    accounting::demand::seats_changed(state, event);
}

/// Applies the parts of an event that need more of the state than [`fold`] has, such as the session's token.
fn prepare(state: &mut State, event: &SeatEvent) {
    match event {
        SeatEvent::Taken { session, hash } => {
            let first_version = 1;
            put_token(state, session, first_version, *hash);
            // A session of a bound type is charged to the reservations of its user and groups, which are looked up in
            // the accounts. If the client has waited, `fold` does this instead, using the queue entry.
            if state.seats.evidence.types.contains_key(&session.seat_type)
                && !state.seats.queue_entries.contains_key(&session.id)
            {
                let who = principals(state, &session.user);
                evidence::session_starting(Arc::make_mut(&mut state.seats), session, &who);
            }
        }
        SeatEvent::Claimed { id, token, version, hash, until } => {
            if let Some(session) = state.seats.sessions.get(id) {
                let session = Session { token: Some(*token), ends: *until, ..(**session).clone() };
                put_token(state, &session, *version, Some(*hash));
            }
        }
        SeatEvent::Kept { id, until } | SeatEvent::Borrowed { id, until } => {
            let token =
                state.seats.sessions.get(id).and_then(|session| state.accounts.tokens.get(session.token?)).cloned();
            if let Some(token) = token {
                account::token_put(state, Token { expires: *until, ..token });
            }
        }
        SeatEvent::Ended { ids, cause } => {
            // Unless the holder has returned the seat, the program may still be using it at the other server. Marking
            // the session as unconfirmed keeps the seat from being granted before the next poll.
            if *cause != EndCause::Returned && state.rules.frees_only_listed_and_returned_seats() {
                Arc::make_mut(&mut state.seats).evidence.set_confirmed(ids, false);
            }

            let sessions = ids.iter().filter_map(|id| state.seats.sessions.get(id));
            let tokens: Vec<u64> = sessions.filter_map(|session| session.token).collect();
            account::tokens_ended(state, &tokens);
        }
        SeatEvent::Finished { id, ending: Ending::Unused } if state.rules.counts_jobs_in_seat_history() => {
            withdrawn(Arc::make_mut(&mut state.seats), *id, &state.calendar);
        }
        SeatEvent::Extended { leases, next } => outage::extended(state, leases, *next),
        SeatEvent::Bound { seat_type, .. } if state.rules.needs_seat_evidence() => {
            Arc::make_mut(&mut state.seats).evidence.types.entry(seat_type.clone()).or_default();
        }
        SeatEvent::Queued { .. }
        | SeatEvent::Assessed { .. }
        | SeatEvent::Finished { .. }
        | SeatEvent::LeaseShortened { .. }
        | SeatEvent::ReservationsNamed { .. }
        | SeatEvent::Reserved { .. }
        | SeatEvent::RulesSet { .. }
        | SeatEvent::OrderSet { .. }
        | SeatEvent::LimitSet { .. }
        | SeatEvent::Chosen { .. }
        | SeatEvent::Dismissed { .. }
        | SeatEvent::Bound { .. }
        | SeatEvent::Unbound { .. }
        | SeatEvent::Counted { .. }
        | SeatEvent::CountExpired { .. }
        | SeatEvent::OutageEnded { .. } => {}
    }
}

fn put_token(state: &mut State, session: &Session, version: u32, hash: Option<Hash>) {
    let Some(id) = session.token else { return };
    let Some(hash) = hash else { return };

    let token = Token {
        id,
        version,
        user: session.user.clone(),
        hash,
        kind: TokenKind::Seat,
        label: session.seat_type.clone(),
        created: state.now,
        expires: session.ends,
    };
    account::token_put(state, token);
}

/// Sessions whose tokens were revoked end with them.
pub(in crate::domain) fn tokens_ended(state: &mut State, tokens: &[u64]) {
    let ids: Vec<u64> = tokens.iter().filter_map(|token| state.seats.tokens.get(token).copied()).collect();
    if !ids.is_empty() {
        evolve(state, &SeatEvent::Ended { ids, cause: EndCause::CredentialEnded });
    }
}

/// Ends the sessions and queue entries of a deleted user.
pub(in crate::domain) fn user_gone(state: &mut State, user: &Name) {
    let ids: Vec<u64> = state.seats.ids_of_user(user).collect();
    if !ids.is_empty() {
        evolve(state, &SeatEvent::Ended { ids, cause: EndCause::HolderGone });
    }
}

/// Starts the new day's history, and removes entries that are too old.
pub(in crate::domain) fn day_closed(state: &mut State, closed: Day) {
    let today = state.calendar.today;
    // If the day closes because time is being set back, held seats are carried over after the days have been redated.
    if state.rules.has_exact_seat_history() && today > closed {
        history::carry_over(state);
    }

    proofs::forget_ended(state);
    binding::forget_former(state);
    evidence::forget_old_places(state);
    if !state.seats.days.is_empty() {
        history::drop_old_days(Arc::make_mut(&mut state.seats), today);
    }
}

/// Applies an event to the seats alone. The queue uses this on a copy to plan several steps ahead.
pub(super) fn fold(seats: &mut Seats, event: &SeatEvent, now: Moment, today: Day) {
    match event {
        SeatEvent::Taken { session, .. } => taken(seats, session, today),
        SeatEvent::Queued { entry } => queued(seats, entry, today),
        SeatEvent::Kept { id, until } => renewed(seats, *id, *until, now, today),
        SeatEvent::Claimed { id, token, until, .. } => {
            renewed(seats, *id, *until, now, today);
            if let Some(session) = seats.sessions.get_mut(id) {
                // The id changes if a restore has ended the earlier token.
                if let Some(earlier) = Arc::make_mut(session).token.replace(*token) {
                    seats.tokens.remove(&earlier);
                }
                seats.tokens.insert(*token, *id);
            }
        }
        // Only the queue's copy gets here, and its history is discarded.
        SeatEvent::Ended { ids, cause } => all_ended(seats, ids, *cause, &BTreeSet::new(), |_| now, today),
        SeatEvent::Borrowed { id, until } => borrowed(seats, *id, *until, now, today),
        SeatEvent::Reserved { seat_type, principal, seats: count } => reserved(seats, seat_type, principal, *count),
        SeatEvent::RulesSet { seat_type, rules } => {
            seats.rules.insert(seat_type.clone(), Arc::new((**rules).clone()));
            reorder(seats, seat_type);
        }
        SeatEvent::OrderSet { seat_type, order } => {
            seats.sharing.set_order(seat_type, *order);
            reorder(seats, seat_type);
        }
        SeatEvent::LimitSet { seat_type, principal, tokens } => {
            seats.sharing.set_limit(seat_type, principal, *tokens);
            index::recount_groups(seats, seat_type);
            reorder(seats, seat_type);
        }
        SeatEvent::Chosen { id } => {
            if let Some(entry) = seats.queue_entries.get(id).cloned() {
                turns::mark_chosen(seats, &entry);
                update_ready(seats, &entry.seat_type);
            }
        }
        SeatEvent::Dismissed { seat_type, users, cause, .. } => {
            let dismissal = Dismissal { last_id: seats.last, cause: *cause };
            seats.sharing.dismissals.extend(users.iter().map(|user| ((seat_type.clone(), user.clone()), dismissal)));
            update_ready(seats, seat_type);
        }
        SeatEvent::OutageEnded { began, ended } => {
            // `next` is the lowest id whose lease still has to be extended, so 0 covers all of them.
            seats.outages.last = Some(outage::Outage { began: *began, ended: *ended, next: Some(0) });
        }
        SeatEvent::Bound { seat_type, binding } => binding::bound(seats, seat_type, binding),
        SeatEvent::Unbound { seat_type } => binding::unbound(seats, seat_type),
        SeatEvent::Counted { seat_type, count } => binding::counted(seats, seat_type, *count, now),
        SeatEvent::CountExpired { seat_type } => binding::expired(seats, seat_type),
        SeatEvent::Assessed { seat_type, count, assessment } => {
            seats.evidence.assessed(seat_type, count.issued, assessment);
            binding::counted(seats, seat_type, *count, now);
        }
        SeatEvent::Finished { id, ending } => evidence::job_finished(seats, *id, *ending, now),
        SeatEvent::ReservationsNamed { seat_type, reservations } => {
            seats.evidence.reservations_named(seat_type, reservations);
            update_ready(seats, seat_type);
        }
        SeatEvent::LeaseShortened { id } => _ = seats.evidence.short_leases.insert(*id),
        // `evolve` handles this event, because it also changes tokens.
        SeatEvent::Extended { .. } => {}
    }
}

fn taken(seats: &mut Seats, session: &Session, today: Day) {
    let seat_type = &session.seat_type;
    // If this grant overtakes a user who has waited longer, record that while the entry is still in the queue.
    turns::count_pass(seats, session);

    let queue_entry = seats.queue_entries.get(&session.id).cloned();
    match &queue_entry {
        Some(entry) => {
            // The entry already counts against the limits of its user and address.
            leave_queue(seats, entry);
            let who = seats.principals_of(entry);
            evidence::session_starting(seats, session, &who);
        }
        None => {
            count_in(seats, &session.user, seat_type, &session.address, session.id);
            // If the client kept its place in the queue when it returned an earlier seat, that place is now used up.
            seats.evidence.use_place(seat_type, &session.user, &session.client);
        }
    }

    let tally = seats.tallies.entry(seat_type.clone()).or_default();
    tally.held += 1;
    tally.workers += session.workers;
    if let Some(principal) = &session.reservation
        && let Some(reservation) = seats.reservations.get_mut(&(seat_type.clone(), principal.clone()))
    {
        let before = reservation.left();
        reservation.used += 1;
        tally.held_back -= before - reservation.left();
    }

    if let Some(token) = session.token {
        seats.tokens.insert(token, session.id);
    }
    seats.last = seats.last.max(session.id);
    seats.deadlines.insert((session.ends, session.id));
    seats.sessions.insert(session.id, Arc::new(session.clone()));
    seats.bindings.session_started(session);
    index::session_started(seats, session);

    let waited_ms = limits::waited_for_seats_ms(seats, session);
    let day = history::day_entry(seats, today, seat_type);
    if queue_entry.is_some() {
        day.served += 1;
        day.waited_ms = day.waited_ms.saturating_add(waited_ms);
    } else {
        day.granted += 1;
    }
    update_ready(seats, seat_type);
}

fn queued(seats: &mut Seats, entry: &QueueEntry, today: Day) {
    let seat_type = &entry.seat_type;
    seats.evidence.use_place(seat_type, &entry.user, &entry.client);
    seats.insert_queue_entry(Arc::new(entry.clone()));
    seats.tallies.entry(seat_type.clone()).or_default().waiting += 1;
    seats.last = seats.last.max(entry.id);
    index::entry_joined(seats, entry);

    // A wait that an access list or a limit causes does not count as a shortage in the history.
    let lacks_seats = !queue::is_restricted(seats, entry);
    history::day_entry(seats, today, seat_type).queued += u64::from(lacks_seats);
    update_ready(seats, seat_type);
}

fn leave_queue(seats: &mut Seats, entry: &QueueEntry) {
    let seat_type = &entry.seat_type;
    let id = entry.id;
    seats.queue_entries.remove(&id);
    seats.outages.silent.remove(&id);
    seats.deadlines.remove(&(entry.ends, id));
    seats.queue_by_size.remove(&(seat_type.clone(), entry.need.least, entry.rank, id));
    seats.tallies.entry(seat_type.clone()).or_default().waiting -= 1;
    if seats.index.is_active {
        index::entry_left(seats, entry);
    } else {
        seats.legacy_index.remove(entry);
    }
}

fn renewed(seats: &mut Seats, id: u64, until: Moment, now: Moment, today: Day) {
    if let Some(session) = seats.sessions.get_mut(&id) {
        seats.deadlines.remove(&(session.ends, id));
        let session = Arc::make_mut(session);
        session.last_heartbeat = now;
        session.ends = until;
        let seat_type = session.seat_type.clone();
        // This call creates today's history entry if necessary, and updates its peaks.
        history::day_entry(seats, today, &seat_type);
    } else if let Some(entry) = seats.queue_entries.get_mut(&id) {
        seats.deadlines.remove(&(entry.ends, id));
        Arc::make_mut(entry).ends = until;
    } else {
        return;
    }

    seats.deadlines.insert((until, id));
    seats.outages.silent.remove(&id);
}

fn borrowed(seats: &mut Seats, id: u64, until: Moment, now: Moment, today: Day) {
    renewed(seats, id, until, now, today);

    let Some(session) = seats.sessions.get_mut(&id) else { return };
    let is_first_borrow = !session.borrowed;
    Arc::make_mut(session).borrowed = true;
    let seat_type = session.seat_type.clone();
    if is_first_borrow {
        seats.tallies.entry(seat_type.clone()).or_default().borrowed += 1;
    }
    history::day_entry(seats, today, &seat_type).borrowed += 1;
}

/// Takes a request out of the history, because its job will ask again. A queue entry is removed at once, so that the
/// `Ended` event that follows finds no denial to count.
fn withdrawn(seats: &mut Seats, id: u64, calendar: &Calendar) {
    if let Some(session) = seats.sessions.get(&id).cloned() {
        history::withdraw_session(seats, &session, calendar);
    } else if let Some(entry) = seats.queue_entries.get(&id).cloned() {
        history::withdraw_entry(seats, &entry, calendar);
        count_out(seats, &entry.user, &entry.seat_type, &entry.address, id);
        leave_queue(seats, &entry);
        forget_unlicensed(seats, &entry.seat_type);
        update_ready(seats, &entry.seat_type);
    }
}

/// Ends sessions and queue entries. The entries in `denied` count as true denials, and `end_of` returns the time at which
/// a session has ended.
fn all_ended(
    seats: &mut Seats,
    ids: &[u64],
    cause: EndCause,
    denied: &BTreeSet<u64>,
    end_of: impl Fn(&Session) -> Moment,
    today: Day,
) {
    for id in ids {
        seats.evidence.short_leases.remove(id);
        if let Some(entry) = seats.queue_entries.get(id).cloned() {
            entry_ended(seats, &entry, cause, denied.contains(id), today);
        } else if let Some(at) = seats.sessions.get(id).map(|session| end_of(session)) {
            session_ended(seats, *id, cause, at, today);
        }
    }
}

fn entry_ended(seats: &mut Seats, entry: &QueueEntry, cause: EndCause, is_denial: bool, today: Day) {
    count_out(seats, &entry.user, &entry.seat_type, &entry.address, entry.id);
    leave_queue(seats, entry);

    let day = history::day_of_end(seats, today, &entry.seat_type, cause, None);
    if is_denial {
        day.unserved += 1;
    } else {
        day.by_rule += 1;
    }
    forget_unlicensed(seats, &entry.seat_type);
    update_ready(seats, &entry.seat_type);
}

fn session_ended(seats: &mut Seats, id: u64, cause: EndCause, now: Moment, today: Day) {
    let Some(session) = seats.sessions.remove(&id) else { return };
    let seat_type = &session.seat_type;
    seats.deadlines.remove(&(session.ends, id));
    seats.bindings.session_ended(&session);
    seats.outages.silent.remove(&id);
    if let Some(token) = session.token {
        seats.tokens.remove(&token);
    }
    count_out(seats, &session.user, seat_type, &session.address, id);

    // Update the history first, so that the day's peak still includes this session.
    let day = history::day_of_end(seats, today, seat_type, cause, Some(session.workers));
    history::count_end(day, cause, now.0.saturating_sub(session.since.0));

    let tally = seats.tallies.entry(seat_type.clone()).or_default();
    tally.held -= 1;
    tally.workers -= session.workers;
    tally.borrowed -= u64::from(session.borrowed);

    // The moving average of the time between freed seats is the basis of the queue's estimated waits.
    let gap_ms = now.0.saturating_sub(tally.last_freed.0);
    tally.pace_ms = if tally.last_freed == Moment(0) {
        0
    } else if tally.pace_ms == 0 {
        gap_ms.max(1)
    } else {
        (tally.pace_ms.saturating_mul(PACE_WINDOW - 1).saturating_add(gap_ms) / PACE_WINDOW).max(1)
    };
    tally.last_freed = now;

    if let Some(principal) = &session.reservation {
        give_up_reservation(seats, seat_type, principal, 1);
    }
    let weight = seats.evidence.weight_of(id).seats();
    evidence::session_ended(seats, &session, now);
    index::session_ended(seats, &session, weight, now);
    forget_unlicensed(seats, seat_type);
    update_ready(seats, seat_type);
}

/// Returns `count` used seats to a reservation, which holds them back for its owner again.
pub(super) fn give_up_reservation(seats: &mut Seats, seat_type: &Name, principal: &Principal, count: u64) {
    let key = (seat_type.clone(), principal.clone());
    let Some(reservation) = seats.reservations.get_mut(&key) else { return };

    let before = reservation.left();
    reservation.used -= count;
    seats.tallies.entry(seat_type.clone()).or_default().held_back += reservation.left() - before;

    if reservation.seats == 0 && reservation.used == 0 {
        seats.reservations.remove(&key);
    }
}

pub(super) fn reserved(seats: &mut Seats, seat_type: &Name, principal: &Principal, count: u64) {
    let key = (seat_type.clone(), principal.clone());
    let reservation = seats.reservations.entry(key.clone()).or_default();
    let before = reservation.left();
    reservation.seats = count;
    let after = reservation.left();
    if count == 0 && reservation.used == 0 {
        seats.reservations.remove(&key);
    }

    let tally = seats.tallies.entry(seat_type.clone()).or_default();
    tally.held_back = tally.held_back + after - before;
    reorder(seats, seat_type);
}

/// Removes a seat type that is neither licensed nor bound once its last session and queue entry have ended.
pub(super) fn forget_unlicensed(seats: &mut Seats, seat_type: &Name) {
    let tally = seats.tally(seat_type);
    let unlicensed = seats.types.get(seat_type).is_some_and(|seat_type| !seat_type.licensed);
    if unlicensed && tally.held == 0 && tally.waiting == 0 && !seats.bindings.types.contains_key(seat_type) {
        seats.types.remove(seat_type);
    }
}

/// Applies a change of a type's rules, order, limits or reservations to its waiting jobs.
fn reorder(seats: &mut Seats, seat_type: &Name) {
    index::update_places(seats, seat_type);
    update_ready(seats, seat_type);
}

/// Updates whether a type's queue can advance.
pub(super) fn update_ready(seats: &mut Seats, seat_type: &Name) {
    index::follow_server_size(seats, seat_type);
    let can_advance = seats.tally(seat_type).waiting > 0 && queue::can_advance(seats, seat_type);
    if can_advance {
        seats.ready.insert(seat_type.clone());
    } else {
        seats.ready.remove(seat_type);
    }
}

/// Counts a session or queue entry against the limits of its user and its address.
pub(super) fn count_in(seats: &mut Seats, user: &Name, seat_type: &Name, address: &Name, id: u64) {
    seats.by_user.insert((user.clone(), id));
    let of_user = seats.per_user.entry((user.clone(), seat_type.clone())).or_default();
    *of_user += 1;
    if *of_user == 1 {
        *seats.user_counts.entry(seat_type.clone()).or_default() += 1;
    }
    *seats.per_address.entry((seat_type.clone(), address.clone())).or_default() += 1;
}

/// Reverses [`count_in`].
fn count_out(seats: &mut Seats, user: &Name, seat_type: &Name, address: &Name, id: u64) {
    seats.by_user.remove(&(user.clone(), id));
    if decrement(&mut seats.per_user, (user.clone(), seat_type.clone())) {
        let users = seats.user_counts.get(seat_type).map_or(0, |users| users.saturating_sub(1));
        if users == 0 {
            seats.user_counts.remove(seat_type);
        } else {
            seats.user_counts.insert(seat_type.clone(), users);
        }
    }
    decrement(&mut seats.per_address, (seat_type.clone(), address.clone()));
}

/// Decrements a counter and removes it at 0. Returns whether it was removed.
pub(super) fn decrement<K: Ord + Clone>(counts: &mut Map<K, u32>, key: K) -> bool {
    let Some(count) = counts.get_mut(&key) else { return false };
    *count -= 1;
    let is_zero = *count == 0;
    if is_zero {
        counts.remove(&key);
    }
    is_zero
}

/// Computes the sessions by host and the queues, once all chunks of a checkpoint are loaded.
pub(in crate::domain) fn finish_loading(state: &mut State) {
    binding::index_sessions(Arc::make_mut(&mut state.seats));
    adopt_rules(state);
}

/// Computes the order of the queues, and which of them can advance, under the active rules.
pub(in crate::domain) fn adopt_rules(state: &mut State) {
    index::build(state);

    let seats = Arc::make_mut(&mut state.seats);
    seats.gives_workers_to_waiting_clients = state.rules.gives_workers_to_waiting_clients();
    for (seat_type, _) in seats.tallies.clone().iter().filter(|(_, tally)| tally.waiting > 0) {
        update_ready(seats, seat_type);
    }
}

impl Seats {
    /// Loads a session of a checkpoint and updates the indexes.
    pub(in crate::domain) fn load_session(&mut self, session: Arc<Session>) {
        count_in(self, &session.user, &session.seat_type, &session.address, session.id);
        self.deadlines.insert((session.ends, session.id));
        if let Some(token) = session.token {
            self.tokens.insert(token, session.id);
        }
        self.sessions.insert(session.id, session);
    }

    /// Adds a queue entry and updates the indexes, but not the tallies, which checkpoints store separately.
    pub(in crate::domain) fn insert_queue_entry(&mut self, entry: Arc<QueueEntry>) {
        count_in(self, &entry.user, &entry.seat_type, &entry.address, entry.id);
        self.deadlines.insert((entry.ends, entry.id));
        self.queue_by_size.insert((entry.seat_type.clone(), entry.need.least, entry.rank, entry.id));
        if !self.index.is_active {
            self.legacy_index.insert(&entry);
        }
        self.queue_entries.insert(entry.id, entry);
    }
}
