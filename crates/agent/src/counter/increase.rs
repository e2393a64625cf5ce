//! Compares a scrape with the stored values to find the bytes that have not been counted yet.

use super::scrape::{Scrape, Series};
use crate::spool::counters::{CounterChange, CounterState, Process, Value};

/// The largest value that is taken as a number of bytes (1 EiB).
const MAX_VALUE: f64 = (1_u64 << 60) as f64;
/// Times that differ by no more than this are equal. The `Date` header and the kernel's boot time, from which many
/// programs derive their start time, have a resolution of one second.
const MAX_JITTER_MS: i64 = 2_500;

/// The relation between the process that responded and the one that responded before.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Continuity {
    /// There was no earlier scrape, so this one is the baseline.
    First,
    Same,
    /// The process started after the previous scrape, so none of its bytes have been counted.
    Restarted,
    /// A different process responded that was already running. Its bytes may have been counted, so this scrape is a
    /// new baseline.
    Switched,
}

#[derive(Debug)]
pub(crate) struct Increase<'a> {
    pub(crate) continuity: Continuity,
    /// `None` if there is nothing to store.
    pub(crate) change: Option<CounterChange>,
    /// The series that have grown, and by how many bytes.
    pub(crate) bytes: Vec<(&'a Series, u64)>,
}

pub(crate) fn increase<'a>(stored: Option<&CounterState>, scrape: &'a Scrape) -> Increase<'a> {
    let continuity = match stored.map(|stored| stored.process.zip(scrape.process)) {
        None => Continuity::First,
        Some(None) => Continuity::Same,
        Some(Some((before, now))) => continuity(before, now),
    };
    let (mut values, mut bytes) = (Vec::new(), Vec::new());
    for (id, series) in &scrape.series {
        let old = stored.and_then(|stored| stored.values.get(id)).copied();
        // The value up to which the series has been counted; NaN if that is unknown.
        let counted = match continuity {
            Continuity::First | Continuity::Switched => f64::NAN,
            Continuity::Same => old.map_or(0.0, Value::get),
            Continuity::Restarted => 0.0,
        };
        let is_usable = (0.0..=MAX_VALUE).contains(&series.value);
        let value = if is_usable { series.value } else { counted };
        // Subtracting whole numbers carries fractions over to later scrapes. A lower value means a reset.
        let grown = if value >= counted { value as u64 - counted as u64 } else { value as u64 };
        if grown > 0 && !counted.is_nan() {
            bytes.push((series, grown));
        }
        if old != Some(Value::new(value)) {
            values.push((*id, Some(Value::new(value))));
        }
    }
    let known = stored.iter().flat_map(|stored| stored.values.keys());
    values.extend(known.filter(|id| !scrape.series.contains_key(*id)).map(|id| (*id, None)));
    let start = |process: Option<Process>| process.map(|process| process.started_ms);
    let is_same = values.is_empty() && stored.is_some_and(|stored| start(stored.process) == start(scrape.process));
    Increase { continuity, change: (!is_same).then_some(CounterChange { process: scrape.process, values }), bytes }
}

fn continuity(before: Process, now: Process) -> Continuity {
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
