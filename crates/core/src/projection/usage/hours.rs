//! Usage by hour of arrival. Reports are not summed individually: the current day's counters are sampled when an hour
//! ends, and the increase is attributed to that hour. The state machine never reads this data.
//!
//! For example, if the day's counter stood at 40 GB before the first record after 10:00, and at 55 GB before the first
//! record after 11:00, the hour from 10:00 had 15 GB.
//!
//! There is no timer: the first journal record of a new hour or day triggers the sample.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::domain::engine::record::{Outcome, Record};
use crate::domain::event::{DayTotals, Event};
use crate::domain::name::{Map, Name};
use crate::domain::slave::ReportStatus;
use crate::domain::state::State;
use crate::domain::time::{Day, Moment};

/// Number of hours that are shown, including the current one.
pub const HOURS: u64 = 48;
/// An hour in milliseconds.
pub const HOUR_MS: u64 = 3_600_000;

/// Bytes in total and by stack.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Volume {
    /// Total bytes, including those of slaves that are not in a pool.
    pub bytes: u64,
    /// Bytes by stack.
    pub stacks: BTreeMap<Name, u64>,
}

impl Volume {
    fn of_day(totals: &DayTotals) -> Volume {
        let stacks = totals.stacks.iter().map(|(id, used)| (id.clone(), used.used_bytes));
        Volume { bytes: totals.bytes, stacks: stacks.collect() }
    }

    /// Returns the counters of the current day.
    fn today(state: &State) -> Volume {
        let mut volume = Volume::of_day(&state.usage.today);
        let stacks = state.licensing.stacks.values();
        volume.stacks.extend(stacks.map(|stack| (stack.id.clone(), stack.used.on(state.calendar.today))));
        volume
    }

    /// Returns the counters of the current day without the reports of its last record.
    fn before(record: &Record, state: &State) -> Volume {
        let mut volume = Volume::today(state);
        for report in record.outcome.reports().iter().filter(|report| report.status == ReportStatus::Accepted) {
            volume.bytes = volume.bytes.saturating_sub(report.bytes);
            if report.pool.is_some()
                && let Some(bytes) = volume.stacks.get_mut(&*report.stack)
            {
                *bytes = bytes.saturating_sub(report.bytes);
            }
        }
        volume
    }

    /// Adds what counters gained between two readings.
    fn add_gain(&mut self, from: &Volume, to: &Volume) {
        self.bytes = self.bytes.saturating_add(to.bytes.saturating_sub(from.bytes));
        for (stack, bytes) in &to.stacks {
            let gain = bytes.saturating_sub(from.stacks.get(stack).copied().unwrap_or_default());
            if gain > 0 {
                let sum = self.stacks.entry(stack.clone()).or_default();
                *sum = sum.saturating_add(gain);
            }
        }
    }
}

/// Usage of the last hours, or `None` until the cluster has been upgraded to rules version 6. Under earlier versions,
/// nodes could not save this data, so a node that restarted would know less than the others.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hours(Option<Arc<Samples>>);

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Samples {
    /// When counting began.
    since: Moment,
    /// The interval of the last record.
    open: Interval,
    /// The day's counters when that interval began.
    reading: Volume,
    /// The usage of all earlier intervals, keyed by the start of the hour.
    hours: Map<Moment, Volume>,
}

/// The time between two samples. It is an hour, or a part of one in zones where a day ends within an hour.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Interval {
    /// The start of the hour.
    pub(super) hour: Moment,
    pub(super) day: Day,
}

impl Interval {
    pub(super) fn current(state: &State) -> Interval {
        Interval { hour: start_of_hour(state.now), day: state.calendar.today }
    }
}

pub(super) const fn start_of_hour(at: Moment) -> Moment {
    Moment(at.0 - at.0 % HOUR_MS)
}

impl Hours {
    /// Processes a record. `state` is the state after it.
    pub(super) fn follow(&mut self, record: &Record, state: &State) {
        let open = Interval::current(state);
        let needs_sample = match &self.0 {
            Some(samples) => samples.open != open,
            None => state.rules.counts_usage_by_hour(),
        };
        if needs_sample {
            self.begin(open, record, state);
        }
    }

    /// Ends the previous interval, and begins a new one with this record.
    #[cold]
    fn begin(&mut self, open: Interval, record: &Record, state: &State) {
        let reading = Volume::before(record, state);
        let mut since = state.now;
        let mut hours = Map::<Moment, Volume>::new();

        if let Some(previous) = &self.0 {
            since = since.min(previous.since);
            hours = previous.hours.clone();

            // Closing a day resets the counters, so their final values come from the day's totals.
            let closed = closed_day(record).map(Volume::of_day);
            let final_reading = closed.as_ref().unwrap_or(&reading);
            hours.entry(previous.open.hour).or_default().add_gain(&previous.reading, final_reading);
        }

        // Drop hours in the future, which are left over after the time was set back. Of the rest, keep the latest
        // `HOURS` regardless of their age, so that a clock that jumps ahead cannot delete them.
        let kept = hours.into_iter().rev().filter(|(start, _)| *start <= open.hour).take(HOURS as usize);
        self.0 = Some(Arc::new(Samples { since, open, reading, hours: kept.collect() }));
    }

    /// Returns when counting began, or `None` if it has not.
    #[must_use]
    pub fn since(&self) -> Option<Moment> {
        self.0.as_ref().map(|samples| samples.since)
    }

    /// Returns the last `count` hours with their start times, ending with the current hour. Omits uncounted hours.
    #[must_use]
    pub fn last(&self, count: u64, state: &State) -> Vec<(Moment, Volume)> {
        let Some(samples) = &self.0 else { return Vec::new() };

        let starts = (0..count).rev().map(|back| start_of_hour(state.now).minus_ms(back * HOUR_MS));
        let hours = starts.filter(|start| *start >= start_of_hour(samples.since)).map(|start| {
            let mut volume = samples.hours.get(&start).cloned().unwrap_or_default();
            if start == samples.open.hour {
                volume.add_gain(&samples.reading, &Volume::today(state));
            }
            (start, volume)
        });
        hours.collect()
    }
}

/// Returns the totals of the day that a record closes.
pub(super) fn closed_day(record: &Record) -> Option<&DayTotals> {
    let Outcome::Done(events) = &record.outcome else { return None };
    events.iter().find_map(|event| if let Event::DayClosed(closed) = event { Some(&closed.totals) } else { None })
}
