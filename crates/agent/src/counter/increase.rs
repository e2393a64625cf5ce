//! Compares a scrape with the stored values to find the bytes that have not been counted yet.
//!
//! A *baseline* is a value that is stored without being counted, so that only growth beyond it counts. A series has a
//! *conflict* if one response lists it twice with different values.
//!
//! A series counts in full only with evidence that it began while the agent was watching: its process started later,
//! its value fell, or it is new in a known process. Its absence from a response is no such evidence. For the
//! same reason, an empty response is no baseline for a process that has been running for a while.
//!
//! For example, these are successive scrapes of one series:
//!
//! ```text
//! value  process                          counted
//!   500  running before the agent began         0  (the baseline)
//!   800  the same                             300
//!   100  the same                             100  (the counter was reset)
//!   150  started since the last scrape        150
//!   900  another that was already running       0  (a new baseline)
//! ```

use super::scrape::{Scrape, Series};
use crate::dating::SLOT_MS;
use crate::spool::counters::{CounterChange, CounterState, PreviousScrape, Process, SeriesId, SeriesState, Value};

/// The largest value that is taken as a number of bytes (1 EiB).
const MAX_VALUE: f64 = (1_u64 << 60) as f64;
/// Times that differ by no more than this are equal. The `Date` header and the kernel's boot time, from which many
/// programs derive their start time, have a resolution of one second.
const MAX_JITTER_MS: i64 = 2_500;
/// The number of missing series per counter beyond which each new series replaces the one missing for longest.
pub(crate) const MAX_MISSING_SERIES: usize = 10_000;
/// How long a lower value is ignored after a series had conflicting samples. It may just be the other sample.
const CONFLICT_MS: u64 = 3_600_000;

/// Maximum age of a process whose empty response is a baseline. Series that appear later then count from zero. Even if
/// they existed already, that adds only the bytes of these few minutes.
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
    /// If the counter does not continue from its stored values, the time from which it is known to be counted again.
    pub(crate) resumed_ms: Option<u64>,
    /// `None` if there is nothing to store.
    pub(crate) change: Option<CounterChange>,
    /// The series that have grown, and by how many bytes.
    pub(crate) bytes: Vec<(&'a Series, u64)>,
}

/// Returns the growth since the stored scrape. `resets_when_missing` is the setting for exporters that drop an idle
/// series, and later start it again from zero.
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
            PreviousScrape::Failed { at_ms: now_ms, uptime_ms: scrape.process.and_then(|process| process.uptime_ms) };
        let change = stored.previous.is_none().then_some(CounterChange { previous, series: Vec::new() });
        return Increase { continuity, since_ms: now_ms, resumed_ms: Some(now_ms), change, bytes: Vec::new() };
    }

    let mut changed = Vec::new();
    let mut bytes = Vec::new();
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

    let has_nothing_to_store = changed.is_empty() && is_current(stored.previous, scrape.process, now_ms);
    let previous = PreviousScrape::Scraped { at_ms: Some(now_ms), process: scrape.process };
    let change = (!has_nothing_to_store).then_some(CounterChange { previous, series: changed });

    let since_ms = growth_start_ms(stored.previous, scrape.process, continuity, now_ms);
    let resumed_ms = match continuity {
        Continuity::Same if scrape.process.is_some() || continues(stored, scrape) => None,
        Continuity::Restarted => Some(since_ms),
        Continuity::Same | Continuity::First | Continuity::Switched => Some(now_ms),
    };
    Increase { continuity, since_ms, resumed_ms, change, bytes }
}

/// Returns false if every series of the previous response has fallen or is gone, which reveals the restart of a process
/// without a start time.
fn continues(stored: &CounterState, scrape: &Scrape) -> bool {
    let mut previous =
        stored.series.iter().filter(|(_, old)| old.missing_ms.is_none() && old.value.get() > 0.0).peekable();
    previous.peek().is_none()
        || previous.any(|(id, old)| scrape.series.get(id).is_some_and(|series| series.value >= old.value.get()))
}

/// Returns the time of the previous attempt to scrape, or the start of a restarted process if that is later.
fn growth_start_ms(
    previous: Option<PreviousScrape>,
    process: Option<Process>,
    continuity: Continuity,
    now_ms: u64,
) -> u64 {
    let previous_ms = match previous {
        Some(PreviousScrape::Failed { at_ms, .. } | PreviousScrape::Scraped { at_ms: Some(at_ms), .. }) => at_ms,
        Some(PreviousScrape::Scraped { at_ms: None, .. }) | None => now_ms,
    };
    match process {
        Some(process) if continuity == Continuity::Restarted => {
            previous_ms.max(now_ms.saturating_add_signed(process.started_ms - process.scraped_ms))
        }
        _ => previous_ms,
    }
}

/// Returns true if the series that a process adds after this response can be counted from zero.
fn is_baseline(scrape: &Scrape, resets_when_missing: bool) -> bool {
    let is_fresh = |process: Process| process.scraped_ms - process.started_ms <= MAX_FRESH_PROCESS_MS;
    !scrape.series.is_empty() || resets_when_missing || scrape.process.is_some_and(is_fresh)
}

/// Returns what a series is compared with. A value of NaN makes its next value the baseline.
fn starting_point(old: Option<SeriesState>, continuity: Continuity) -> SeriesState {
    let fresh = |value| SeriesState { value: Value::new(value), missing_ms: None, conflict_ms: None };
    match continuity {
        Continuity::First | Continuity::Switched => fresh(f64::NAN),
        Continuity::Same => old.unwrap_or(fresh(0.0)),
        Continuity::Restarted => fresh(0.0),
    }
}

/// Returns the new state of a series that is in the response, and the bytes to count.
fn advance(old: SeriesState, series: &Series, now_ms: u64) -> (SeriesState, u64) {
    let conflict_ms = if series.has_conflict { Some(now_ms) } else { old.conflict_ms };
    let unchanged = SeriesState { value: old.value, missing_ms: None, conflict_ms };
    let new = SeriesState { value: Value::new(series.value), ..unchanged };

    let counted = old.value.get();
    let value = series.value;
    if !(0.0..=MAX_VALUE).contains(&value) {
        return (unchanged, 0);
    }
    if counted.is_nan() {
        return (new, 0);
    }
    if value >= counted {
        // Both values are rounded down first, so that fractions add up: 0.6 to 1.2 counts one byte.
        return (new, value as u64 - counted as u64);
    }

    // The value fell. That is a reset, unless the series has had conflicting samples.
    match conflict_ms {
        None => (new, value as u64),
        Some(at_ms) if now_ms.abs_diff(at_ms) < CONFLICT_MS => (unchanged, 0),
        // The conflict is old, so the lower value becomes a new baseline.
        Some(_) => (SeriesState { conflict_ms: None, ..new }, 0),
    }
}

/// Returns the changes to the stored series that are not in the response. `None` deletes a series.
fn missing(
    stored: &CounterState,
    scrape: &Scrape,
    continuity: Continuity,
    resets_when_missing: bool,
    now_ms: u64,
) -> Vec<(SeriesId, Option<SeriesState>)> {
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
        let new = SeriesState { missing_ms: old.missing_ms.or(Some(now_ms)), ..starting_point(Some(*old), continuity) };
        if new != *old {
            changes.push((*id, Some(new)));
        }
    }
    changes
}

/// Returns true if the stored scrape is from the same process and the same quarter of an hour, and so the same day.
fn is_current(previous: Option<PreviousScrape>, current: Option<Process>, now_ms: u64) -> bool {
    let Some(PreviousScrape::Scraped { at_ms: Some(at_ms), process }) = previous else { return false };
    let start = |process: Option<Process>| process.map(|process| process.started_ms);
    start(process) == start(current) && at_ms / SLOT_MS == now_ms / SLOT_MS
}

fn continuity(previous: Option<PreviousScrape>, process: Option<Process>, now_ms: u64) -> Continuity {
    match (previous, process) {
        (Some(PreviousScrape::Scraped { process: Some(before), .. }), Some(current)) => compare(before, current),
        (Some(PreviousScrape::Scraped { .. }), _) => Continuity::Same,
        (Some(PreviousScrape::Failed { at_ms, uptime_ms }), Some(current)) => {
            // Comparing durations works even if the two machines' clocks differ, or this one's was set forward.
            let by_uptime = elapsed_ms(uptime_ms, current.uptime_ms);
            let watched_ms = now_ms.saturating_sub(at_ms).cast_signed().min(by_uptime.unwrap_or(i64::MAX));
            let process_age_ms = current.scraped_ms - current.started_ms;
            let is_new = (-MAX_JITTER_MS..=watched_ms + MAX_JITTER_MS).contains(&process_age_ms);
            if is_new { Continuity::Restarted } else { Continuity::First }
        }
        (Some(PreviousScrape::Failed { .. }), None) | (None, _) => Continuity::First,
    }
}

/// Returns the time between two uptimes, unless one is unknown or a reboot has made it negative.
fn elapsed_ms(before_ms: Option<i64>, now_ms: Option<i64>) -> Option<i64> {
    let elapsed_ms = now_ms? - before_ms?;
    (elapsed_ms >= 0).then_some(elapsed_ms)
}

/// Relates the processes of two scrapes by their start times.
fn compare(before: Process, current: Process) -> Continuity {
    let start_shift = current.started_ms - before.started_ms;
    // Setting the clock also moves a start time that is derived from the boot time.
    let elapsed = elapsed_ms(before.uptime_ms, current.uptime_ms);
    let clock_step = elapsed.map_or(0, |elapsed| current.scraped_ms - before.scraped_ms - elapsed);

    if start_shift.abs() <= MAX_JITTER_MS || (start_shift - clock_step).abs() <= MAX_JITTER_MS {
        Continuity::Same
    } else if start_shift > 0 && current.started_ms >= before.scraped_ms - MAX_JITTER_MS {
        Continuity::Restarted
    } else {
        Continuity::Switched
    }
}
