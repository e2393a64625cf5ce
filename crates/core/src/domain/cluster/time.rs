//! Lets an administrator correct cluster time after incorrect system clocks have skewed it.
//!
//! When time moves forward, the skipped deadlines are handled the same way as after an outage. When it moves back,
//! timestamps that were set while the time was wrong are shifted by the same amount. Objects therefore keep their
//! remaining lifetime, and expired ones stay expired. Licenses are the exception: their dates are fixed, so an expired
//! license can become valid again.
//!
//! For example, time is set back from 15:00 to 10:00. A token that was created at 14:30 for an hour now counts as
//! created at 9:30, and expires at 10:30. A token that was created at 9:00 is not changed.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::domain::account::user::{Token, TokenKind};
use crate::domain::event::Event;
use crate::domain::license::stack::DayCounter;
use crate::domain::license::{self, Format, License};
use crate::domain::name::{Map, check_range};
use crate::domain::refusal::Refusal;
use crate::domain::seat::{QueueEntry, Session, binding, cover, history, outage};
use crate::domain::slave::REPORT_ID_MEMORY_MS;
use crate::domain::state::State;
use crate::domain::stored::words::Word;
use crate::domain::time::{Calendar, MAX_LATE_DAYS, Moment, NEVER, WrongDays};
use crate::domain::usage::day;
use crate::domain::{accounting, gate, job, source};

/// Sets cluster time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetTime {
    /// The correct time, according to the clocks of a majority of nodes.
    pub to: Moment,
    /// The license days around `to`. The current day is never one that has already been closed.
    pub calendar: Calendar,
}

/// Sets cluster time. Moving forward leaves the calendar unchanged, and the next batch closes the day. Moving back
/// closes the current day if its date is wrong.
pub(in crate::domain) fn set(state: &State, set: &SetTime) -> Result<Vec<Event>, Refusal> {
    let SetTime { to, calendar } = *set;
    check_range(Word::TIME, to.0, calendar.starts[MAX_LATE_DAYS].0, calendar.ends.0.saturating_sub(1))?;

    let days_back = state.calendar.today.0.saturating_sub(calendar.today.0);
    if to >= state.now || days_back == 0 {
        let set = Event::TimeSet { to, calendar: state.calendar, wrong: None };
        return Ok(std::iter::once(set).chain(outage::end(state, to).map(Event::Seat)).collect());
    }

    let wrong = Some(WrongDays { from: calendar.today, by: days_back });
    Ok(vec![day::close(state, &calendar), Event::TimeSet { to, calendar, wrong }])
}

/// A backward correction: the new time and the size of the shift.
#[derive(Debug, Clone, Copy)]
struct Rewind {
    to: Moment,
    ms: u64,
}

impl Rewind {
    /// Returns the corrected time of a past event.
    fn moment(self, at: Moment) -> Moment {
        if at > self.to { at.minus_ms(self.ms) } else { at }
    }

    /// Returns the corrected end of something that was created or renewed at `since`.
    fn end(self, since: Moment, ends: Moment) -> Moment {
        if since > self.to && ends != NEVER { ends.minus_ms(self.ms) } else { ends }
    }
}

/// Applies [`Event::TimeSet`].
pub(in crate::domain) fn was_set(state: &mut State, to: Moment, calendar: &Calendar, wrong: Option<WrongDays>) {
    let before = state.now;
    // If the date was wrong, the day has just been closed, which archived its seat time.
    if to < before && wrong.is_none() {
        accounting::seats::archive(state);
    }

    state.now = to;
    state.calendar = *calendar;
    state.times_set += 1;
    if to >= before {
        return;
    }

    let rewind = Rewind { to, ms: before.0 - to.0 };
    if let Some(wrong) = wrong {
        rewind_days(state, wrong);
    }
    rewind_credentials(state, rewind);
    if state.rules.redates_backups() {
        Arc::make_mut(&mut state.backups).redate(|at| rewind.moment(at));
    }
    rewind_seats(state, rewind);
    binding::time_back(state, |at| rewind.moment(at));
    accounting::seats::restart(state, to);
    accounting::features::time_back(state, |at| rewind.moment(at));
    accounting::forgotten::time_back(state);
    gate::time_back(state, rewind.ms);
    source::time_back(state, |at| rewind.moment(at));
    job::time_back(state, |at| rewind.moment(at), |since, ends| rewind.end(since, ends));
    state.replies.redate(to, |at| rewind.moment(at));
    // The ids that detect duplicate usage reports are stored with their arrival time plus `REPORT_ID_MEMORY_MS`, so the
    // threshold needs the same offset.
    state.report_ids.redate(to.plus_ms(REPORT_ID_MEMORY_MS), |at| at.minus_ms(rewind.ms));

    rewind_licenses(state, rewind);
    cover::time_back(state);
    if state.rules.covers_last_day() {
        Arc::make_mut(&mut state.licensing.removed_today).retain(|license| license.expires <= to);
        license::stack::refresh_quotas(state);
    }
    if state.rules.has_exact_seat_history() {
        history::carry_over(state);
    }
}

/// Corrects the dates of days that were closed under a wrong clock. Their warnings are dropped, because the licenses
/// may have looked expired at the time.
fn rewind_days(state: &mut State, wrong: WrongDays) {
    rewind_counters(state, wrong);

    for uid in keys_of(&state.pools.histories) {
        if let Some(history) = state.pools.histories.get_mut(&uid) {
            history.over_days.retain(|day| *day < wrong.from);
        }
    }
    for stack in keys_of(&state.pools.stack_over_days) {
        if let Some(over) = state.pools.stack_over_days.get_mut(&stack) {
            over.retain(|day| *day < wrong.from);
        }
    }

    for day in state.usage.days.keys().filter(|day| **day >= wrong.from).copied().collect::<Vec<_>>() {
        if let Some(totals) = state.usage.days.remove(&day) {
            state.usage.days.entry(wrong.right_date(day)).or_default().add(&totals);
        }
    }

    state.accounting.redate(wrong);
    state.placements.histories.redate(wrong);

    let jobs = Arc::make_mut(&mut state.jobs);
    for seat_type in keys_of(&jobs.audited) {
        if let Some((day, _)) = jobs.audited.get_mut(&seat_type) {
            *day = wrong.right_date(*day);
        }
    }

    let seats = Arc::make_mut(&mut state.seats);
    for key in seats.days.keys().filter(|(day, _)| *day >= wrong.from).cloned().collect::<Vec<_>>() {
        if let Some(day) = seats.days.remove(&key) {
            seats.days.entry((wrong.right_date(key.0), key.1)).or_insert(day);
        }
    }
}

/// Resets the counters of wrongly dated days, so that they start at zero when those days really arrive.
fn rewind_counters(state: &mut State, wrong: WrongDays) {
    let clear = |counter: &mut DayCounter| {
        if counter.day >= wrong.from {
            *counter = DayCounter::default();
        }
    };

    for pool in keys_of(&state.pools.by_name) {
        if let Some(pool) = state.pools.by_name.get_mut(&pool) {
            clear(&mut pool.used);
        }
    }
    for stack in keys_of(&state.licensing.stacks) {
        if let Some(stack) = state.licensing.stacks.get_mut(&stack) {
            clear(&mut stack.used);
            stack.reset = stack.reset.map(|through| through.min(wrong.from.back(1)));
        }
    }

    let reported = state.slaves.values().filter(|slave| slave.used.day >= wrong.from);
    for slave in reported.map(|slave| slave.id.clone()).collect::<Vec<_>>() {
        if let Some(slave) = state.slaves.get_mut(&slave).map(Arc::make_mut) {
            clear(&mut slave.used);
            clear(&mut slave.disallowed);
        }
    }
}

/// Returns a copy of a map's keys, so that the caller can change the map while it visits them.
fn keys_of<K: Ord + Clone, V: Clone>(map: &Map<K, V>) -> Vec<K> {
    map.keys().cloned().collect()
}

fn rewind_credentials(state: &mut State, rewind: Rewind) {
    let misdated = state.accounts.tokens.by_id().values().filter(|token| token.created > rewind.to).cloned();
    for token in misdated.collect::<Vec<_>>() {
        let expires = rewind.end(token.created, token.expires);
        state.accounts.tokens.insert(Token { created: rewind.moment(token.created), expires, ..token });
    }
    for (id, at) in state.accounts.tokens.last_used().clone() {
        state.accounts.tokens.use_at(id, rewind.moment(at));
    }

    // Lockouts and tickets are short-lived, so they all keep their remaining time.
    let locks: Vec<_> = state.accounts.locks.due(NEVER).collect();
    for (user, address) in locks {
        state.accounts.locks.redate(&user, &address, |at| at.minus_ms(rewind.ms));
    }
    for node in keys_of(&state.nodes.tickets) {
        if let Some(ticket) = state.nodes.tickets.get_mut(&node) {
            ticket.expires = ticket.expires.minus_ms(rewind.ms);
        }
    }

    for node in keys_of(&state.nodes.by_id) {
        if let Some(node) = state.nodes.by_id.get_mut(&node) {
            node.joined = rewind.moment(node.joined);
            node.removed = node.removed.map(|removed| rewind.moment(removed));
        }
    }
}

fn rewind_seats(state: &mut State, rewind: Rewind) {
    let seats = Arc::make_mut(&mut state.seats);
    for seat_type in keys_of(&seats.tallies) {
        if let Some(tally) = seats.tallies.get_mut(&seat_type) {
            tally.last_freed = rewind.moment(tally.last_freed);
        }
    }

    // A proof is the signed statement with which a borrowed seat is used offline. If it outlasts the longest possible
    // borrow, it was issued under the wrong clock.
    for key in keys_of(&seats.proofs) {
        let max_borrow_ms = seats.rules_of(&key.0).borrow_ms;
        if let Some(until) = seats.proofs.get_mut(&key).filter(|until| **until > rewind.to.plus_ms(max_borrow_ms)) {
            *until = until.minus_ms(rewind.ms);
        }
    }

    let outage_ended = seats.outages.last.map_or(Moment(0), |outage| outage.ended);
    if let Some(outage) = &mut seats.outages.last {
        outage.began = rewind.moment(outage.began);
        outage.ended = rewind.moment(outage.ended);
    }

    rewind_sessions(state, rewind, outage_ended);
    rewind_queue_entries(state, rewind);
}

/// Shifts the sessions that were renewed under the wrong clock. The end of the last outage counts as a renewal for the
/// sessions whose leases were extended then.
fn rewind_sessions(state: &mut State, rewind: Rewind, outage_ended: Moment) {
    let seats = Arc::make_mut(&mut state.seats);
    for id in keys_of(&seats.sessions) {
        // `silent` has the sessions that were extended after the outage, and have sent no heartbeat since.
        let extended_at = if seats.outages.silent.contains(&id) { outage_ended } else { Moment(0) };
        let renewed = |session: &Session| session.last_heartbeat.max(extended_at);
        let max_borrow_ms = seats.sessions.get(&id).map_or(0, |session| seats.rules_of(&session.seat_type).borrow_ms);
        let Some(session) = seats.sessions.get_mut(&id).filter(|session| renewed(session) > rewind.to) else {
            continue;
        };

        // A borrow that began before the clock went wrong keeps its end.
        let keeps_end = session.borrowed && session.ends <= rewind.to.plus_ms(max_borrow_ms);
        let ends = if keeps_end { session.ends } else { rewind.end(renewed(session), session.ends) };
        seats.deadlines.remove(&(session.ends, id));
        seats.deadlines.insert((ends, id));

        let since = rewind.moment(session.since);
        let last_heartbeat = rewind.moment(session.last_heartbeat);
        *session = Arc::new(Session { since, last_heartbeat, ends, ..Session::clone(session) });

        let token = session.token.and_then(|token| state.accounts.tokens.get(token));
        if let Some(token) = token.filter(|token| token.kind == TokenKind::Seat).cloned() {
            state.accounts.tokens.insert(Token { expires: ends, ..token });
        }
    }
}

/// Shifts all queue entries. They are short-lived, so each keeps its remaining time.
fn rewind_queue_entries(state: &mut State, rewind: Rewind) {
    let seats = Arc::make_mut(&mut state.seats);
    for id in keys_of(&seats.queue_entries) {
        let Some(entry) = seats.queue_entries.get_mut(&id) else { continue };
        let ends = entry.ends.minus_ms(rewind.ms);
        seats.deadlines.remove(&(entry.ends, id));
        seats.deadlines.insert((ends, id));
        *entry = Arc::new(QueueEntry { since: rewind.moment(entry.since), ends, ..QueueEntry::clone(entry) });
    }
}

/// Revives licenses that have not really expired yet. Built-in licenses are shifted instead, because their term starts
/// at installation.
fn rewind_licenses(state: &mut State, rewind: Rewind) {
    state.licensing.deadlines.clear();
    let redated = license::succession::redated(state, rewind.to);
    let licenses: Vec<Arc<License>> = state.licensing.licenses.values().cloned().collect();
    for license in &licenses {
        let mut license = License::clone(license);
        if license.format == Format::Builtin {
            license.expires = rewind.end(license.installed, license.expires);
            license.starts = rewind.moment(license.starts);
            license.created = rewind.moment(license.created);
        }

        license.installed = redated.get(&license.id).copied().unwrap_or_else(|| rewind.moment(license.installed));
        if license.ends(state) > rewind.to {
            license.expired = false;
        }
        license::schedule(state, &license);
        state.licensing.licenses.insert(license.id, Arc::new(license));
    }

    licenses.iter().for_each(|license| license::refresh(state, license));
}
