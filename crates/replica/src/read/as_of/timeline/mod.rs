//! Finds the latest record as of a given time.
//!
//! Time only goes backward at records where an administrator set it, so binary search works between two such records. A
//! time that occurred twice resolves to its last occurrence, because the clock was wrong the first time.
//!
//! For example, records 1 to 3 have the times 10, 20 and 90, record 4 sets the time back to 30, and record 5 has the
//! time 40. A query for the time 35 searches records 4 and 5, and finds 4. A query for 25 searches 1 to 3, and finds 2.

mod runs;

use quartermaster_core::domain::command::CommandKind;
use quartermaster_core::domain::engine::record::{Outcome, Record, StoredRecord};
use quartermaster_core::domain::event::Event;
use quartermaster_core::domain::time::Moment;

use super::{Archive, AsOfError, Point, Query, When};
use crate::apply::journal::JournalError;
use crate::{Page, PageBack};

/// Number of audit records read at a time. These are the records that are kept forever, such as changes of the time.
const RECORDS_AT_A_TIME: usize = 4_096;

/// A cache of the records that set cluster time. It is only refreshed after the time is set again.
#[derive(Default)]
pub(super) struct Timeline {
    /// Number of times that cluster time had been set as of the last search.
    times_set: u32,
    /// The records that set the time, newest first.
    set_at: Vec<Point>,
}

impl Timeline {
    /// Returns the record that a query refers to, and the time at which to show its state.
    pub(super) fn find(&mut self, archive: &impl Archive, query: Query) -> Result<Point, AsOfError> {
        let kept_from = point(&record(archive, earliest(archive)?)?);
        let time = match query.when {
            When::Record(seq) if seq < kept_from.seq => return Err(AsOfError::Forgotten { kept_from }),
            When::Record(seq) => return Ok(point(&record(archive, seq)?)),
            When::Time(time) => time,
        };

        if query.times_set > self.times_set {
            *self = Timeline::search(archive, query, kept_from.seq)?;
        }

        // Search the newest run of ordered timestamps that begins at or before `time`.
        let mut last = query.last;
        let run_starts = self.set_at.iter().filter(|set| set.seq > kept_from.seq).chain([&kept_from]);
        for first in run_starts.filter(|first| first.seq <= query.last) {
            if first.time <= time {
                let seq = newest_at(archive, time, first.seq, last)?;
                check_not_lost(&record(archive, seq)?, time)?;
                return Ok(Point { seq, time });
            }
            last = first.seq - 1;
        }
        Err(AsOfError::Forgotten { kept_from })
    }

    /// Reads the audit records backward until it has found all that set the time, or has reached `earliest`.
    fn search(archive: &impl Archive, query: Query, earliest: u64) -> Result<Timeline, JournalError> {
        let mut set_at = Vec::new();
        let mut before = query.last + 1;
        while before > earliest && set_at.len() < query.times_set as usize {
            let page = archive.records_back(PageBack { before, limit: RECORDS_AT_A_TIME, audit_only: true })?;
            before = page.last().map_or(0, |oldest| oldest.seq);
            for stored in &page {
                if let Some(time) = time_set(&decode(stored)?) {
                    set_at.push(Point { seq: stored.seq, time });
                }
            }
        }
        Ok(Timeline { times_set: query.times_set, set_at })
    }
}

/// Returns the earliest record whose state can be rebuilt, either from the empty state or from a checkpoint that
/// follows the dropped records.
fn earliest(archive: &impl Archive) -> Result<u64, AsOfError> {
    let dropped = archive.dropped()?;
    if dropped == 0 {
        return Ok(1);
    }

    let oldest_usable = archive.checkpoints()?.into_iter().rfind(|seq| *seq >= dropped);
    oldest_usable.ok_or_else(|| AsOfError::failed("no checkpoint found"))
}

/// Returns the last record in `first..=last` with a timestamp at or before `time`. The timestamp of `first` must be at
/// or before `time`.
fn newest_at(archive: &impl Archive, time: Moment, mut first: u64, mut last: u64) -> Result<u64, AsOfError> {
    while first < last {
        let middle = first + (last - first).div_ceil(2);
        if record(archive, middle)?.at <= time { first = middle } else { last = middle - 1 }
    }
    Ok(first)
}

/// Fails if `time` lies between a backup and its restore. The restore record still carries the backup's time.
fn check_not_lost(record: &Record, time: Moment) -> Result<(), AsOfError> {
    if let Outcome::Done(events) = &record.outcome
        && let [Event::ClusterRestored(restored)] = &events[..]
        && time < restored.now
    {
        let kept_from = Point { seq: record.seq, time: restored.now };
        return Err(AsOfError::Lost { last_saved: restored.seq, kept_from });
    }
    Ok(())
}

fn point(record: &Record) -> Point {
    Point { seq: record.seq, time: time_set(record).unwrap_or(record.at) }
}

/// Returns the time that a record sets, if any. The record's own timestamp is the time before the change.
fn time_set(record: &Record) -> Option<Moment> {
    if record.kind != CommandKind::SetTime {
        return None;
    }

    let Outcome::Done(events) = &record.outcome else { return None };
    events.iter().find_map(|event| if let Event::TimeSet { to, .. } = event { Some(*to) } else { None })
}

fn record(archive: &impl Archive, seq: u64) -> Result<Record, AsOfError> {
    let page = archive.records(Page { after: seq - 1, limit: 1 })?;
    let Some(stored) = page.first().filter(|stored| stored.seq == seq) else {
        return Err(AsOfError::failed(format_args!("record {seq} is missing")));
    };
    Ok(decode(stored)?)
}

fn decode(stored: &StoredRecord) -> Result<Record, JournalError> {
    Record::decode(&stored.bytes).map_err(|_malformed| JournalError::Row(stored.seq))
}
