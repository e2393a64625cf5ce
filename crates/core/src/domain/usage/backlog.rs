//! Counts a reporter's backlog, which may reach into days that are final (since rules version 10).
//!
//! Every report passes the checks of an ordinary one, and is counted as such if its day still accepts it. A reporter can
//! therefore send its reports in order, without knowing where that limit is. The others become [`late_usage`].

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::report::{CountedReport, ReportRef};
use super::{BatchCounter, apply, conflict, placement, shape};
use crate::codec;
use crate::codec::blake3::blake3;
use crate::domain::account::user::Actor;
use crate::domain::accounting::{adjustment, forgotten, late_usage};
use crate::domain::engine::record::RECORD_FORMAT;
use crate::domain::event::{Event, ReportCounted};
use crate::domain::name::{Name, SlaveId, is_name};
use crate::domain::pool::PoolUid;
use crate::domain::refusal::Refusal;
use crate::domain::slave::spelling::{canonical, known_as};
use crate::domain::slave::{MAX_REPORTS_PER_INTENT, Report, ReportRefusal, ReportStatus};
use crate::domain::state::State;
use crate::domain::stored::words::Word;
use crate::domain::time::{Day, Moment};

/// Maximum time by which a reporter's clock is assumed to be ahead of cluster time.
pub const MAX_CLOCK_LEAD_MS: u64 = 3_600_000;

/// A report that is to be counted even if its day is final.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BacklogReport {
    pub report: Report,
    /// The date of the report's time. The accepting node supplies it, because the rules know no time zones.
    pub day: Day,
    /// A cluster time before which the report was certainly not sent.
    pub unsent_at: Option<Moment>,
}

impl BacklogReport {
    /// Returns the earliest time at which an earlier attempt can have been counted.
    fn earliest_attempt(&self, now: Moment) -> Moment {
        match self.unsent_at {
            Some(at) if at <= now => at,
            Some(_) | None => self.report.time.unwrap_or_default().minus_ms(MAX_CLOCK_LEAD_MS),
        }
    }
}

/// A report for a final day, which was either counted or refused.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LateUsageReported {
    pub report: ReportCounted,
    pub day: Day,
    /// The pool and the size of the report, even if it was refused.
    pub pool: Option<PoolUid>,
    pub bytes: u64,
    /// A hash of the slave, time and rows, which identifies the report even after it was renumbered. It is never 0.
    pub fingerprint: u64,
    /// The account that sent the report.
    pub account: Name,
}

/// Returns one event for each report, followed by events that close its slave's oldest gaps (ranges of missing sequence
/// numbers) and epochs (series of sequence numbers), if the slave now has too many.
pub(in crate::domain) fn count(
    state: &State,
    actor: &Actor,
    backlog: &[BacklogReport],
    is_from_agent: bool,
) -> Result<Vec<Event>, Refusal> {
    if backlog.len() > MAX_REPORTS_PER_INTENT {
        return Err(Refusal::TooMany { what: Word::REPORTS, limit: MAX_REPORTS_PER_INTENT as u64 });
    }

    let backlog = normalized(state, backlog);
    let mut counter = BatchCounter::new(state, actor, backlog.len(), is_from_agent);
    let mut results = Vec::with_capacity(backlog.len());
    let mut closed = Vec::with_capacity(backlog.len());
    for sent in &backlog {
        let mut counted = CountedReport { report: ReportRef::from(&sent.report), ..CountedReport::default() };
        let mut closing_events = counter.count_report(&mut counted);

        // A report that is refused as too old has already passed the checks of its sender, its format and its sequence
        // number, so it can be counted as late usage.
        if counted.status == ReportStatus::Refused(ReportRefusal::TooOld) {
            match counter.count_as_late_usage(sent, &mut counted) {
                Ok(late_events) => closing_events = late_events,
                Err(refusal) => counted.status = ReportStatus::Refused(refusal),
            }
        }

        results.push(counted);
        closed.push(closing_events);
    }

    if counter.may_have_conflicts() {
        let sent: Vec<_> = backlog.iter().map(|sent| ReportRef::from(&sent.report)).collect();
        conflict::refuse(state, &sent, &mut results);
    }

    let mut events = Vec::with_capacity(backlog.len());
    for ((sent, counted), closing_events) in backlog.iter().zip(results).zip(closed) {
        events.push(result_event(state, actor, sent, counted));
        events.extend(closing_events);
    }
    Ok(events)
}

/// Replaces each slave's id with the spelling under which the cluster knows it. Also caps each `day` at the last final
/// day, because the calendar can disagree with the accepting node after a change of time zone.
fn normalized(state: &State, backlog: &[BacklogReport]) -> Vec<BacklogReport> {
    let mut spellings: BTreeMap<String, SlaveId> = BTreeMap::new();
    let mut backlog = backlog.to_vec();
    for sent in &mut backlog {
        sent.day = sent.day.min(state.calendar.oldest().back(1));

        let slave = sent.report.slave.clone();
        if is_name(&slave) && !state.slaves.contains_key(&slave) {
            sent.report.slave = spellings.entry(canonical(&slave)).or_insert_with(|| known_as(state, &slave)).clone();
        }
    }
    backlog
}

impl<'a> BatchCounter<'_, 'a> {
    /// Sets the result of a new report for a final day. Returns the events that close surplus gaps and epochs.
    fn count_as_late_usage(
        &mut self,
        sent: &'a BacklogReport,
        counted: &mut CountedReport<'a>,
    ) -> Result<Vec<Event>, ReportRefusal> {
        let state = self.state;
        let report = ReportRef::from(&sent.report);
        let bytes = shape::sum(&report.rows).ok_or(ReportRefusal::Overflow)?;

        // An empty report changes no figure, and refusing it would leave a gap in the sequence.
        if bytes > 0 {
            if sent.day < adjustment::first_day(state) {
                return Err(ReportRefusal::TooOld);
            }
            // If the cluster has discarded the slave's sequence numbers since the report may first have been sent, it
            // cannot rule out a duplicate.
            if !forgotten::remembers(state, report.slave, &sent.report.epoch, sent.earliest_attempt(state.now)) {
                return Err(ReportRefusal::Forgotten);
            }
        }

        let lookup = state.slaves.find(counted.slot, report.slave);
        if let Some(admission) = &mut self.admission {
            admission.admit(lookup.slave.map(Arc::as_ref), &report, bytes)?;
        }
        let closed = self.mark_counted(lookup, &report);

        counted.status = ReportStatus::Late(sent.day);
        counted.bytes = bytes;
        counted.pool = pool_of(state, sent);
        if let Some(pool) = counted.pool.and_then(|uid| state.pools.histories.get(&uid)) {
            counted.stack = pool.stack.clone();
        }
        counted.report.rows = report.rows;
        shape::squash(&mut counted.report.rows, state.settings.squash_threshold);
        Ok(closed)
    }
}

/// Returns the pool that the slave was in on the report's day, or its current pool if that is not known.
fn pool_of(state: &State, sent: &BacklogReport) -> Option<PoolUid> {
    let Report { slave, pool: requested, .. } = &sent.report;
    placement::billed_pool(state, slave, requested, sent.day)
}

fn result_event(state: &State, actor: &Actor, sent: &BacklogReport, mut counted: CountedReport<'_>) -> Event {
    let Report { slave, time, rows, .. } = &sent.report;
    let is_final = time.is_some_and(|time| state.calendar.day_of(time).is_none());
    // A conflict does not mark its day as incomplete, because a figure has been counted under its number.
    let is_number_used =
        matches!(counted.status, ReportStatus::Duplicate | ReportStatus::Refused(ReportRefusal::Conflict));
    if !is_final || is_number_used {
        return Event::ReportCounted(ReportCounted::from(&counted));
    }

    // A report for a slave that the account may not report for must not affect any pool's figures. It was refused
    // before the length of its names was checked, so they are truncated for the journal.
    let is_foreign = counted.status == ReportStatus::Refused(ReportRefusal::NotYourSlave);
    if is_foreign {
        shape::shorten(&mut counted.report);
        if state.rules.ignores_foreign_late_usage() {
            return Event::ReportCounted(ReportCounted::from(&counted));
        }
    }

    let hash = blake3(&[&codec::encode(RECORD_FORMAT, &(canonical(slave), time, rows))]);
    Event::LateUsageReported(Box::new(LateUsageReported {
        report: ReportCounted::from(&counted),
        day: sent.day,
        pool: if is_foreign { None } else { pool_of(state, sent) },
        bytes: rows.iter().map(|row| row.bytes).fold(0, u64::saturating_add),
        fingerprint: u64::from_be_bytes(std::array::from_fn(|at| hash[at])).max(1),
        account: actor.user.clone(),
    }))
}

pub(in crate::domain) fn reported(state: &mut State, event: &LateUsageReported) {
    if matches!(event.report.status, ReportStatus::Late(_)) {
        // A new slave joins its pool today, so that it does not inherit the pool's earlier warnings.
        let today = state.calendar.today;
        let counts_toward_today = false;
        apply::update_slave(state, &CountedReport::from(&event.report), today, counts_toward_today);
    }
    late_usage::reported(state, event);
}

/// Returns the report's result if the event is about an ordinary report or late usage.
#[must_use]
pub fn result_of(event: &Event) -> Option<&ReportCounted> {
    if let Event::LateUsageReported(late) = event {
        return Some(&late.report);
    }
    if let Event::ReportCounted(report) = event { Some(report) } else { None }
}
