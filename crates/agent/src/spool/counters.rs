//! The stored state of a counter: the value up to which each of its series has been counted.
//!
//! The agent reports the difference between two scrapes as usage. It also stores when the exporting process started,
//! because a restarted process counts from zero.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The beginning of a hash of a series' labels.
pub(crate) type SeriesId = [u8; 16];

/// A series' value, stored as the bits of an `f64`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Value(u64);

impl Value {
    pub(crate) const fn new(value: f64) -> Value {
        Value(value.to_bits())
    }

    pub(crate) const fn get(self) -> f64 {
        f64::from_bits(self.0)
    }
}

/// The times that show whether two scrapes came from the same process, in milliseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Process {
    /// The process's start time, on its own clock.
    pub(crate) started_ms: i64,
    /// The time of the scrape, on the same clock.
    pub(crate) scraped_ms: i64,
    /// The uptime of the agent's machine at the scrape, which setting a clock does not affect.
    pub(crate) uptime_ms: Option<i64>,
}

/// What the agent remembers about a series. Times are on the agent's clock.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SeriesState {
    /// The value up to which the series has been counted; NaN if that is unknown.
    pub(crate) value: Value,
    /// The time since which the series has been missing from the responses.
    pub(crate) missing_ms: Option<u64>,
    /// The last time at which a response had samples of the series with different values.
    pub(crate) conflict_ms: Option<u64>,
}

/// The last attempt to scrape a counter that was worth storing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum PreviousScrape {
    /// No scrape has succeeded yet. These are the time and the machine's uptime at the first failure.
    Failed { at_ms: u64, uptime_ms: Option<i64> },
    Scraped {
        /// `None` if version 0.4 stored the scrape without a time.
        at_ms: Option<u64>,
        /// `None` if the process does not expose its start time.
        process: Option<Process>,
    },
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct CounterState {
    pub(crate) previous: Option<PreviousScrape>,
    pub(crate) series: BTreeMap<SeriesId, SeriesState>,
}

/// The difference between two scrapes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct CounterChange {
    pub(crate) previous: PreviousScrape,
    /// The changed series; `None` for one that is forgotten.
    pub(crate) series: Vec<(SeriesId, Option<SeriesState>)>,
}

/// A [`CounterChange`] as version 0.4 stored it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct CounterChangeV4 {
    process: Option<Process>,
    values: Vec<(SeriesId, Option<Value>)>,
}

impl From<CounterChangeV4> for CounterChange {
    fn from(CounterChangeV4 { process, values }: CounterChangeV4) -> CounterChange {
        let at_ms = process.and_then(|process| u64::try_from(process.scraped_ms).ok());
        let state = |value| SeriesState { value, missing_ms: None, conflict_ms: None };
        let series = values.into_iter().map(|(id, value)| (id, value.map(state))).collect();
        CounterChange { previous: PreviousScrape::Scraped { at_ms, process }, series }
    }
}

impl CounterState {
    pub(crate) fn apply(&mut self, change: CounterChange) {
        self.previous = Some(change.previous);
        for (id, state) in change.series {
            match state {
                Some(state) => self.series.insert(id, state),
                None => self.series.remove(&id),
            };
        }
    }

    /// Returns the change that turns an empty state into this one.
    pub(crate) fn as_change(&self) -> Option<CounterChange> {
        let series = self.series.iter().map(|(id, state)| (*id, Some(*state))).collect();
        Some(CounterChange { previous: self.previous?, series })
    }
}
