//! Compares a scrape with the stored values to find the bytes that have not been counted yet.
//!
//! A series counts in full only with evidence that it began while the agent was watching: its process started later,
//! its value fell, or it is new in a known process. Its absence from a response is no such evidence. For the
//! same reason, an empty response is no baseline for a process that has been running for a while.

use super::scrape::{Scrape, Series};
use crate::dating::SLOT_MS;
use crate::spool::counters::{CounterChange, CounterState, Known, Previous, Process, SeriesId, Value};

/// The largest value that is taken as a number of bytes (1 EiB).
const MAX_VALUE: f64 = (1_u64 << 60) as f64;
/// Times that differ by no more than this are equal. The `Date` header and the kernel's boot time, from which many
/// programs derive their start time, have a resolution of one second.
const MAX_JITTER_MS: i64 = 2_500;
/// The number of missing series per counter beyond which each new series replaces the one missing for longest.
pub(crate) const MAX_MISSING_SERIES: usize = 10_000;
/// How long a lower value is ignored after a series had conflicting samples. It may just be the other sample.
const CONFLICT_MS: u64 = 3_600_000;

/// Maximum age of a process whose empty response is a baseline. It has probably shipped nothing yet, and otherwise all of
/// its bytes are recent.
const MAX_FRESH_PROCESS_MS: i64 = 5 * 60_000;

/// The relation between the process that responded and the one that responded before.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Continuity {
    /// The process may have been running before the agent began to watch, so this scrape is the baseline.
    First,
    Same,
    /// The process started after the previous attempt to scrape, so none of its bytes have been counted.
    Restarted,
    /// A different process responded that was already running. Its bytes may have been counted, so this scrape is a
    /// new baseline.
    Switched,
}

#[derive(Debug)]
pub(crate) struct Increase<'a> {
    pub(crate) continuity: Continuity,
    /// The earliest time at which the bytes can have been shipped, on the agent's clock.
    pub(crate) since_ms: u64,
    /// `None` if there is nothing to store.
    pub(crate) change: Option<CounterChange>,
    /// The series that have grown, and by how many bytes.
    pub(crate) bytes: Vec<(&'a Series, u64)>,
}

pub(crate) fn increase<'a>(
    stored: &CounterState,
    scrape: &'a Scrape,
    resets_when_missing: bool,
    now_ms: u64,
) -> Increase<'a> {
    let continuity = continuity(stored.previous, scrape.process, now_ms);
    if matches!(continuity, Continuity::First | Continuity::Switched) && !is_baseline(scrape, resets_when_missing) {
        // As after a failed attempt, only a process that starts from now on counts from zero.
        let previous =
            Previous::Failed { at_ms: now_ms, uptime_ms: scrape.process.and_then(|process| process.uptime_ms) };
        let change = stored.previous.is_none().then_some(CounterChange { previous, series: Vec::new() });
        return Increase { continuity, since_ms: now_ms, change, bytes: Vec::new() };
    }

    let (mut changed, mut bytes) = (Vec::new(), Vec::new());
    for (id, series) in &scrape.series {
        let old = stored.series.get(id).copied();
        let (new, grown) = advance(starting_point(old, continuity), series, now_ms);
        if grown > 0 {
            bytes.push((series, grown));
        }
        if old != Some(new) {
            changed.push((*id, Some(new)));
        }
    }
    changed.extend(missing(stored, scrape, continuity, resets_when_missing, now_ms));

    let is_same = changed.is_empty() && is_current(stored.previous, scrape.process, now_ms);
    let previous = Previous::Scraped { at_ms: Some(now_ms), process: scrape.process };
    let change = (!is_same).then_some(CounterChange { previous, series: changed });

    let mut since_ms = match stored.previous {
        Some(Previous::Failed { at_ms, .. } | Previous::Scraped { at_ms: Some(at_ms), .. }) => at_ms,
        Some(Previous::Scraped { at_ms: None, .. }) | None => now_ms,
    };
    if let Some(process) = scrape.process.filter(|_| continuity == Continuity::Restarted) {
        since_ms = since_ms.max(now_ms.saturating_add_signed(process.started_ms - process.scraped_ms));
    }
    Increase { continuity, since_ms, change, bytes }
}

/// Returns true if the series that a process adds after this response can be counted from zero.
fn is_baseline(scrape: &Scrape, resets_when_missing: bool) -> bool {
    let is_fresh = |process: Process| process.scraped_ms - process.started_ms <= MAX_FRESH_PROCESS_MS;
    !scrape.series.is_empty() || resets_when_missing || scrape.process.is_some_and(is_fresh)
}

/// Returns what a series is compared with.
fn starting_point(old: Option<Known>, continuity: Continuity) -> Known {
    let fresh = |value| Known { value: Value::new(value), missing_ms: None, conflict_ms: None };
    match continuity {
        Continuity::First | Continuity::Switched => fresh(f64::NAN),
        Continuity::Same => old.unwrap_or(fresh(0.0)),
        Continuity::Restarted => fresh(0.0),
    }
}

/// Returns the new state of a series that is in the response, and the bytes to count.
fn advance(old: Known, series: &Series, now_ms: u64) -> (Known, u64) {
    let conflict_ms = if series.has_conflict { Some(now_ms) } else { old.conflict_ms };
    let unchanged = Known { value: old.value, missing_ms: None, conflict_ms };
    let new = Known { value: Value::new(series.value), ..unchanged };

    let (counted, value) = (old.value.get(), series.value);
    if !(0.0..=MAX_VALUE).contains(&value) {
        return (unchanged, 0);
    }
    if counted.is_nan() {
        return (new, 0);
    }
    if value >= counted {
        // Subtracting whole numbers carries fractions over to later scrapes.
        return (new, value as u64 - counted as u64);
    }

    match conflict_ms {
        None => (new, value as u64),
        Some(at_ms) if now_ms.abs_diff(at_ms) < CONFLICT_MS => (unchanged, 0),
        Some(_) => (Known { conflict_ms: None, ..new }, 0),
    }
}

/// Returns the changes to the stored series that are not in the response.
fn missing(
    stored: &CounterState,
    scrape: &Scrape,
    continuity: Continuity,
    resets_when_missing: bool,
    now_ms: u64,
) -> Vec<(SeriesId, Option<Known>)> {
    let mut missing: Vec<_> = stored.series.iter().filter(|(id, _)| !scrape.series.contains_key(*id)).collect();
    if resets_when_missing || continuity == Continuity::Restarted {
        return missing.into_iter().map(|(id, _)| (*id, None)).collect();
    }

    // Only new series push old ones out, so an empty response forgets nothing, however many series there are.
    let added = scrape.series.len() + missing.len() - stored.series.len();
    let surplus = missing.len().saturating_sub(MAX_MISSING_SERIES).min(added);
    if surplus > 0 {
        missing.sort_by_key(|(_, known)| known.missing_ms.unwrap_or(u64::MAX));
    }

    let mut changes: Vec<_> = missing.drain(..surplus).map(|(id, _)| (*id, None)).collect();
    for (id, old) in missing {
        let new = Known { missing_ms: old.missing_ms.or(Some(now_ms)), ..starting_point(Some(*old), continuity) };
        if new != *old {
            changes.push((*id, Some(new)));
        }
    }
    changes
}

/// Returns true if the stored scrape is from the same process and the same quarter of an hour, and so the same day.
fn is_current(previous: Option<Previous>, now: Option<Process>, now_ms: u64) -> bool {
    let Some(Previous::Scraped { at_ms: Some(at_ms), process }) = previous else { return false };
    let start = |process: Option<Process>| process.map(|process| process.started_ms);
    start(process) == start(now) && at_ms / SLOT_MS == now_ms / SLOT_MS
}

fn continuity(previous: Option<Previous>, process: Option<Process>, now_ms: u64) -> Continuity {
    match (previous, process) {
        (Some(Previous::Scraped { process: Some(before), .. }), Some(now)) => compare(before, now),
        (Some(Previous::Scraped { .. }), _) => Continuity::Same,
        (Some(Previous::Failed { at_ms, uptime_ms }), Some(now)) => {
            // Comparing durations works even if the two machines' clocks differ, or this one's was set forward.
            let by_uptime = now.uptime_ms.zip(uptime_ms).map(|(now, before)| now - before).filter(|ms| *ms >= 0);
            let watched_ms = now_ms.saturating_sub(at_ms).cast_signed().min(by_uptime.unwrap_or(i64::MAX));
            let is_new = (-MAX_JITTER_MS..=watched_ms + MAX_JITTER_MS).contains(&(now.scraped_ms - now.started_ms));
            if is_new { Continuity::Restarted } else { Continuity::First }
        }
        (Some(Previous::Failed { .. }), None) | (None, _) => Continuity::First,
    }
}

fn compare(before: Process, now: Process) -> Continuity {
    let moved = now.started_ms - before.started_ms;
    // Setting the clock also moves a start time that is derived from the boot time.
    let elapsed = now.uptime_ms.zip(before.uptime_ms).map(|(now, before)| now - before).filter(|ms| *ms >= 0);
    let clock_step = elapsed.map_or(0, |elapsed| now.scraped_ms - before.scraped_ms - elapsed);
    if moved.abs() <= MAX_JITTER_MS || (moved - clock_step).abs() <= MAX_JITTER_MS {
        Continuity::Same
    } else if moved > 0 && now.started_ms >= before.scraped_ms - MAX_JITTER_MS {
        Continuity::Restarted
    } else {
        Continuity::Switched
    }
}
