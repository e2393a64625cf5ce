//! Counting of usage reports. Each byte is counted exactly once, on its day and in its pool.
//!
//! The current license day is *open*. It is *closed* at midnight, but accepts *late* reports for three more days, after
//! which it is *final*: its reported totals no longer change. What arrives even later is *late usage*, which is stored
//! beside those totals. A reporter's *backlog* consists of the reports that it could not deliver earlier.
//!
//! A slave's *placement history* lists the pools that it has been in, and determines which warnings it gets.
//!
//! Reports arrive in batches, one for each intent. A report is counted in two steps:
//!
//! 1. `count_reports` in this file decides the result. For each report, `BatchCounter::count_report` checks its form
//!    (`shape`), whether it was counted before (`sequence`, or its id), its day and the account's limits; then it
//!    chooses the pool (`placement`) and sets the [`ReportStatus`]. Afterwards, `conflict` refuses the duplicates that
//!    differ from what was counted. Nothing in this step changes the state.
//! 2. `apply::apply_reports` adds the result to the state: to the slave, the pool, the stack and the day ([`day`]).
//!
//! [`report`] defines the types for a single report, and [`batch`] defines their encoding in the log and the journal.

pub(super) mod apply;
pub mod backlog;
pub mod batch;
mod conflict;
pub mod day;
pub mod late;
pub(super) mod legacy;
pub mod level;
pub mod placement;
pub mod report;
pub mod report_ids;
pub mod sequence;
pub(super) mod shape;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use batch::{CountedBatch, ReportBatch};
use report::{CountedReport, ReportRef, RowRefs};
use sequence::{SequenceStatus, Surplus};
use shape::{check_shape, disallowed, shorten, sum};

use super::account::scope;
use super::account::user::Actor;
use super::accounting::forgotten;
use super::engine::record::{Decision, Outcome};
use super::event::Event;
use super::fair_use::reports::{Admission, MAX_IDS};
use super::limits::Limits;
use super::name::{Name, Set, SlaveId};
use super::pool::PoolUid;
use super::refusal::Refusal;
use super::slave::pending::{PendingCount, PendingCounts, PendingEpochs};
use super::slave::spelling::respelled;
use super::slave::table::{PREFETCHED, SlaveLookup};
use super::slave::transient::is_transient;
use super::slave::{
    MAX_REPORT_IDS_BEFORE_RULES_8, MAX_REPORTS_PER_INTENT, MAX_TIME_LEAD_MS, REPORT_ID_MEMORY_MS, ReportRefusal,
    ReportStatus, Slave,
};
use super::state::State;
use super::time::{Day, Moment};
use crate::codec::sha256::sha256;
use crate::domain::stored::words::Word;

/// Counts the reports of one intent. The state is not updated until all of them have been processed, so this struct
/// tracks what has been counted so far.
struct BatchCounter<'s, 'a> {
    state: &'s State,
    /// The pool for slaves that are not listed in any pool and do not request one, which is true of nearly all slaves.
    default_pool: Option<CountingPool<'s>>,
    /// The slave or pattern that the actor may report for. `None` means any.
    own_slave: Option<SlaveId>,
    /// Enforces the actor's fair-use limits. `None` before rules version 8.
    admission: Option<Admission<'s, 'a>>,
    pending: PendingCounts<'a>,
    /// True if the intent has several reports. A single report needs no tracking.
    has_several_reports: bool,
    /// True if conflicts and times far ahead are refused. An agent is exempt, because its host's clock may be wrong, and
    /// nobody is there to correct its reports.
    refuses_doubtful: bool,
    /// True if a report was a duplicate.
    has_duplicates: bool,
    /// The hashes of the report ids that this intent has counted.
    ids: BTreeSet<u64>,
    /// Total bytes by day. The list stays short, because only reports for recent days are accepted.
    bytes: Vec<(Day, u64)>,
}

/// The pool that a report is counted in.
#[derive(Clone, Copy)]
struct CountingPool<'a> {
    uid: PoolUid,
    stack: &'a Name,
    /// The sourcetypes that the stack allows. `None` means all.
    sourcetypes: Option<&'a Set<Name>>,
}

impl<'a> CountingPool<'a> {
    fn new(state: &'a State, pool: PoolUid, stack: &'a Name) -> CountingPool<'a> {
        let sourcetypes = state.licensing.stacks.get(stack).and_then(|stack| stack.sourcetypes.as_ref());
        CountingPool { uid: pool, stack, sourcetypes }
    }
}

/// Removes the host and source from reports that have more distinct rows than the threshold. This is idempotent.
pub fn squash(reports: &mut [CountedReport<'_>], threshold: u32) {
    for counted in reports {
        shape::squash(&mut counted.report.rows, threshold);
    }
}

/// Counts reports in order. An invalid report never causes the others to be refused.
pub(super) fn count_reports<'a>(
    state: &State,
    actor: &Actor,
    reports: &'a ReportBatch,
) -> Result<Decision<'a>, Refusal> {
    if reports.len() > MAX_REPORTS_PER_INTENT {
        return Err(Refusal::TooMany { what: Word::REPORTS, limit: MAX_REPORTS_PER_INTENT as u64 });
    }

    let mut counted = reports.reports();
    let closed = count_all(state, actor, reports, &mut counted);

    // A slave that was not found may exist under another spelling of its GUID. This is rare, so check for it
    // afterwards and count the batch again if necessary.
    if let Some(reports) = respelled(state, reports, &counted) {
        let mut counted = reports.reports();
        let closed = count_all(state, actor, &reports, &mut counted);
        return Ok(events(&counted, closed).into());
    }

    // In the common case there are no other events, so the record can keep the compact batch encoding.
    if closed.is_empty() && !reports.is_empty() {
        return Ok(Decision { outcome: Outcome::Counted(CountedBatch::new(reports, &counted)), reports: counted });
    }
    Ok(events(&counted, closed).into())
}

/// Returns one event per report. Each is followed by events for any gaps and epochs that were closed as a result.
fn events(counted: &[CountedReport<'_>], closed: Vec<(usize, Event)>) -> Vec<Event> {
    let mut closed = closed.into_iter().peekable();
    let mut events = Vec::with_capacity(counted.len());
    for (number, report) in counted.iter().enumerate() {
        events.push(Event::ReportCounted(report.into()));
        while let Some((_, event)) = closed.next_if(|(after, _)| *after == number) {
            events.push(event);
        }
    }
    events
}

/// Sets the result of each report in place. If a slave now has too many sequence gaps or epochs, returns the events
/// that close the excess ones, each with the index of the report that caused it.
fn count_all(
    state: &State,
    actor: &Actor,
    batch: &ReportBatch,
    reports: &mut [CountedReport<'_>],
) -> Vec<(usize, Event)> {
    let mut counter = BatchCounter::new(state, actor, reports.len(), batch.is_from_agent);

    let mut closed = Vec::new();
    let mut number = 0;
    for chunk in reports.chunks_mut(PREFETCHED) {
        if counter.has_several_reports {
            let slots = state.slaves.prefetch(chunk.iter().map(|counted| counted.report.slave));
            for (counted, slot) in chunk.iter_mut().zip(slots) {
                counted.slot = slot;
            }
        }
        for counted in chunk {
            closed.extend(counter.count_report(counted).into_iter().map(|event| (number, event)));
            number += 1;
        }
    }

    if counter.may_have_conflicts() {
        let sent: Vec<_> = batch.reports().into_iter().map(|sent| sent.report).collect();
        conflict::refuse(state, &sent, reports);
    }
    closed
}

impl<'s, 'a> BatchCounter<'s, 'a> {
    #[inline]
    fn new(state: &'s State, actor: &Actor, reports: usize, is_from_agent: bool) -> BatchCounter<'s, 'a> {
        let own_slave = scope::own_slave(state, &actor.user);
        let is_single_slave = !scope::is_fleet(own_slave.as_ref());
        BatchCounter {
            state,
            default_pool: placement::pool_for_all(state).map(|pool| CountingPool::new(state, pool.uid, &pool.stack)),
            admission: Admission::new(state, &actor.user, is_single_slave, reports),
            own_slave,
            pending: PendingCounts::new(reports),
            has_several_reports: reports > 1,
            refuses_doubtful: state.rules.refuses_doubtful_reports() && !is_from_agent,
            has_duplicates: false,
            ids: BTreeSet::new(),
            bytes: Vec::new(),
        }
    }

    const fn may_have_conflicts(&self) -> bool {
        self.has_duplicates && self.refuses_doubtful
    }

    /// Sets the result of one report. If the slave now has too many sequence gaps or epochs, returns the events that
    /// close the excess ones.
    #[inline]
    fn count_report(&mut self, counted: &mut CountedReport<'a>) -> Vec<Event> {
        let lookup = self.state.slaves.find(counted.slot, counted.report.slave);

        let mut closed = Vec::new();
        let status = match self.day_and_bytes(lookup, &counted.report) {
            Err(refusal) => ReportStatus::Refused(refusal),
            Ok(None) => ReportStatus::Duplicate,
            Ok(Some((day, bytes))) => {
                closed = self.mark_counted(lookup, &counted.report);
                if let Some(pool) = self.pool_for(&counted.report, day, bytes) {
                    counted.pool = Some(pool.uid);
                    counted.stack = pool.stack.clone();
                    counted.disallowed = disallowed(self.state.rules, pool.sourcetypes, &counted.report.rows);
                }
                counted.bytes = bytes;
                shape::squash(&mut counted.report.rows, self.state.settings.squash_threshold);

                if day == self.state.calendar.today { ReportStatus::Accepted } else { ReportStatus::Late(day) }
            }
        };

        // The result goes into the journal, which does not need the contents of a report that was not counted.
        if matches!(status, ReportStatus::Refused(_) | ReportStatus::Duplicate) {
            counted.report.rows = RowRefs::default();
            counted.report.levels.clear();
        }
        if status == ReportStatus::Refused(ReportRefusal::Malformed) {
            shorten(&mut counted.report);
        }

        counted.report.time = None;
        counted.status = status;
        counted.slot = lookup.slot;
        closed
    }

    /// Returns the day that a report is counted on and its size in bytes, or `None` if it has already been counted.
    fn day_and_bytes(
        &mut self,
        lookup: SlaveLookup<'_>,
        report: &ReportRef<'a>,
    ) -> Result<Option<(Day, u64)>, ReportRefusal> {
        if self.own_slave.as_ref().is_some_and(|own| !scope::allows(self.state, own, report.slave)) {
            return Err(ReportRefusal::NotYourSlave);
        }
        check_shape(lookup.slave.is_some(), report)?;
        if lookup.slave.is_none() && self.state.rules.has_strict_names() && matches!(report.slave.trim(), "." | "..") {
            return Err(ReportRefusal::Malformed);
        }

        // Detect duplicates before checking the age and the limits, which must not refuse a report that was counted.
        if self.is_duplicate(lookup, report)? {
            self.has_duplicates = true;
            return Ok(None);
        }

        let calendar = &self.state.calendar;
        let day = match report.time {
            Some(time) if self.refuses_doubtful && time > self.state.now.plus_ms(MAX_TIME_LEAD_MS) => {
                return Err(ReportRefusal::TooNew);
            }
            Some(time) => calendar.day_of(time).ok_or(ReportRefusal::TooOld)?,
            // After cluster time was set back, the open day may not have begun yet.
            None if self.state.rules.dates_reports_by_cluster_time() => {
                calendar.day_of(self.state.now).unwrap_or(calendar.today)
            }
            None => calendar.today,
        };

        let bytes = sum(&report.rows).ok_or(ReportRefusal::Overflow)?;
        self.bytes_on(day).checked_add(bytes).ok_or(ReportRefusal::Overflow)?;
        if let Some(admission) = &mut self.admission {
            admission.admit(lookup.slave.map(Arc::as_ref), report, bytes)?;
        }
        Ok(Some((day, bytes)))
    }

    /// Returns the total bytes for a day, including those counted so far in this intent. No other sum can exceed this
    /// total, so it is the only one that needs an overflow check.
    fn bytes_on(&self, day: Day) -> u64 {
        if let Some((_, bytes)) = self.bytes.iter().find(|(counted_day, _)| *counted_day == day) {
            return *bytes;
        }
        if day == self.state.calendar.today {
            return self.state.usage.today.bytes;
        }
        self.state.usage.days.get(&day).map_or(0, |totals| totals.bytes)
    }

    fn is_duplicate(&self, lookup: SlaveLookup<'_>, report: &ReportRef<'_>) -> Result<bool, ReportRefusal> {
        let Some(sequence) = report.sequence else { return self.is_duplicate_id(report) };

        let status = match (self.pending.get(report.slave, lookup.slot), lookup.slave) {
            (Some(PendingCount::Epochs(pending)), _) => {
                sequence::status(&pending.open, &pending.closed, &report.epoch, sequence)
            }
            (Some(PendingCount::UpTo(highest)), Some(stored_slave))
                if stored_slave.is_latest(&report.epoch) && sequence <= *highest =>
            {
                let stored =
                    sequence::status(&stored_slave.epochs, &stored_slave.closed_epochs, &report.epoch, sequence);
                // If the sequence number is above the highest one in the state, it was counted earlier in this intent.
                // A lower number may still fill an old gap.
                let is_pending = stored_slave.epochs.last().is_some_and(|latest| sequence > latest.highest);
                if is_pending { SequenceStatus::Counted } else { stored }
            }
            (Some(PendingCount::UpTo(_)) | None, Some(stored_slave)) => {
                sequence::status(&stored_slave.epochs, &stored_slave.closed_epochs, &report.epoch, sequence)
            }
            (Some(PendingCount::UpTo(_)) | None, None) => SequenceStatus::New,
        };

        match status {
            // The number also looks new if the slave has been removed since the report was counted.
            SequenceStatus::New => Ok(forgotten::was_counted(self.state, report, sequence)),
            SequenceStatus::Counted => Ok(true),
            SequenceStatus::Refused(refusal) => Err(refusal),
        }
    }

    /// Returns true if a report without a sequence number has already been counted. Report ids are remembered for an
    /// hour, so the report's timestamp must be within that hour.
    fn is_duplicate_id(&self, report: &ReportRef<'_>) -> Result<bool, ReportRefusal> {
        if report.report_id.is_empty() {
            return Err(ReportRefusal::Unidentified);
        }

        let state = self.state;
        let id = id_hash(report.slave, &report.report_id);
        if self.ids.contains(&id) || state.report_ids.is_known(id, state.now) {
            return Ok(true);
        }

        let is_recent = |time: &Moment| {
            time.plus_ms(REPORT_ID_MEMORY_MS) > state.now && *time <= state.now.plus_ms(REPORT_ID_MEMORY_MS)
        };
        if !report.time.as_ref().is_some_and(is_recent) {
            return Err(ReportRefusal::TimeRequired);
        }

        let max = if state.rules.has_account_limits() { MAX_IDS } else { MAX_REPORT_IDS_BEFORE_RULES_8 };
        // A full table still has room if its oldest id has expired.
        if state.report_ids.len() + self.ids.len() >= max && !state.report_ids.has_stale(state.now) {
            return Err(ReportRefusal::TooManyReportIds);
        }
        Ok(false)
    }

    /// Chooses the pool for an accepted report, and adds its bytes to the running total.
    fn pool_for(&mut self, report: &ReportRef<'_>, day: Day, bytes: u64) -> Option<CountingPool<'s>> {
        let state = self.state;
        if self.has_several_reports {
            let total = self.bytes_on(day).saturating_add(bytes);
            match self.bytes.iter_mut().find(|(counted_day, _)| *counted_day == day) {
                Some((_, before)) => *before = total,
                None => self.bytes.push((day, total)),
            }
        }

        // A late report belongs to the pool that its slave was in on that day. If the slave was in no pool, neither is
        // the report.
        if day != state.calendar.today
            && let Some(past_pool) = placement::pool_on(state, report.slave, day)
        {
            let uid = past_pool?;
            if let Some(history) = late::pool_on(state, uid, day) {
                return Some(CountingPool::new(state, uid, &history.stack));
            }
        }

        if state.pools.by_slave.is_empty() && report.pool.is_empty() {
            return self.default_pool;
        }
        match placement::chosen_uid_and_stack(state, report.slave, &report.pool) {
            Some((uid, stack)) => Some(CountingPool::new(state, uid, stack)),
            None => self.default_pool,
        }
    }

    /// Marks a report as counted, so that a duplicate later in the same intent is detected. If the slave now has too
    /// many sequence gaps or epochs, returns the events that close the excess ones.
    #[inline]
    fn mark_counted(&mut self, lookup: SlaveLookup<'_>, report: &ReportRef<'a>) -> Vec<Event> {
        let slave = report.slave;
        let Some(sequence) = report.sequence else {
            self.ids.insert(id_hash(slave, &report.report_id));
            return Vec::new();
        };

        let before = self.pending.get(slave, lookup.slot);

        // `UpTo(n)` means that this intent has so far only continued the latest epoch, up to number n. After any other
        // change, `Epochs` holds an updated copy of all epochs.
        if let Some(latest) = lookup.slave.and_then(|stored_slave| stored_slave.epochs.last())
            && latest.is(&report.epoch)
            && let Some(highest) = match before {
                Some(PendingCount::UpTo(highest)) => Some(*highest),
                Some(PendingCount::Epochs(..)) => None,
                None => Some(latest.highest),
            }
            && highest.checked_add(1) == Some(sequence)
        {
            // A report is usually the next one in the latest epoch. It then adds neither a gap nor an epoch, so nothing
            // needs to be closed.
            if self.has_several_reports {
                self.pending.put(slave, lookup.slot, PendingCount::UpTo(sequence));
            }
            return Vec::new();
        }

        // Deciding must not change the state, so find out on a copy of the epochs what has to be closed.
        let mut pending = match before {
            Some(PendingCount::Epochs(pending)) => pending.clone(),
            Some(PendingCount::UpTo(_)) | None => {
                let mut epochs = match lookup.slave {
                    Some(stored) => PendingEpochs { open: stored.epochs.clone(), closed: stored.closed_epochs.clone() },
                    None => PendingEpochs::default(),
                };
                if let Some(PendingCount::UpTo(highest)) = before
                    && let Some(latest) = epochs.open.last_mut()
                {
                    latest.highest = *highest;
                    latest.last = self.state.now;
                }
                Box::new(epochs)
            }
        };

        sequence::mark_counted(&mut pending.open, &report.epoch, sequence, self.state.now);
        let closed = close_surplus(report, &mut pending, Limits::of(self.state.rules).open_epochs);
        if self.has_several_reports {
            self.pending.put(slave, lookup.slot, PendingCount::Epochs(pending));
        }
        closed
    }
}

/// Closes a slave's sequence gaps and epochs until it no longer has too many of either.
fn close_surplus(report: &ReportRef<'_>, pending: &mut PendingEpochs, max_epochs: usize) -> Vec<Event> {
    let PendingEpochs { open: epochs, closed } = pending;
    let slave = SlaveId::from(report.slave);
    let mut events = Vec::new();
    while let Some(surplus) = sequence::surplus(epochs, max_epochs) {
        match surplus {
            Surplus::Gap(range) => {
                sequence::close_gap(epochs, &report.epoch, range);
                events.push(Event::GapClosed { slave: slave.clone(), epoch: report.epoch.text().into(), range });
            }
            Surplus::Epoch(epoch) => {
                sequence::close_epoch(epochs, closed, &epoch);
                events.push(Event::EpochClosed { slave: slave.clone(), epoch });
            }
        }
    }
    events
}

/// Returns the hash that identifies a report without a sequence number.
pub(super) fn id_hash(slave: &str, id: &str) -> u64 {
    let hash = sha256(&[&(slave.len() as u64).to_be_bytes(), slave.as_bytes(), id.as_bytes()]);
    u64::from_be_bytes(*hash.first_chunk::<8>().expect("a SHA-256 has 32 bytes"))
}

/// Returns the sum of each level (a gauge, such as a number of shards) across all slaves that have reported recently.
///
/// The `shards` of a slave that reports no such total are the sum of its RAM and flash shards.
#[must_use]
pub fn levels(state: &State) -> BTreeMap<&str, u64> {
    let mut sums = BTreeMap::new();
    let mut add = |name, value| {
        let sum: &mut u64 = sums.entry(name).or_default();
        *sum = sum.saturating_add(value);
    };

    for slave in live(state, &state.usage.slaves_with_gauges) {
        let levels = level::of_slave(state, slave);
        let has_total = levels.iter().any(|level| level.name.as_str() == "shards");
        for level in levels {
            add(level.name.as_str(), level.value);
            if !has_total && matches!(level.name.as_str(), "ram_shards" | "flash_shards") {
                add("shards", level.value);
            }
        }
    }
    sums
}

fn live<'a>(state: &'a State, slaves: &'a Set<SlaveId>) -> impl Iterator<Item = &'a Arc<Slave>> {
    slaves.iter().filter_map(|id| state.slaves.get(id)).filter(|slave| !is_silent(state, slave))
}

/// Returns true if the time since the slave's last report exceeds the configured limit. A transient slave,
/// which is expected to disappear, is never silent.
#[must_use]
pub fn is_silent(state: &State, slave: &Slave) -> bool {
    // If the last report appears to be in the future, it was received before cluster time was corrected.
    let is_overdue =
        slave.last_report > state.now || slave.last_report.plus_ms(state.settings.silent_after_ms) < state.now;
    is_overdue && !is_transient(state, slave)
}
