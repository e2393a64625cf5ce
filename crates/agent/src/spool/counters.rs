//! The stored state of a counter: the value up to which each of its series has been counted.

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

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct CounterState {
    /// `None` if the process does not expose its start time.
    pub(crate) process: Option<Process>,
    pub(crate) values: BTreeMap<SeriesId, Value>,
}

/// The difference between two scrapes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct CounterChange {
    pub(crate) process: Option<Process>,
    /// The new values; `None` for a series that has ended.
    pub(crate) values: Vec<(SeriesId, Option<Value>)>,
}

impl CounterState {
    pub(crate) fn apply(&mut self, change: CounterChange) {
        self.process = change.process;
        for (series, value) in change.values {
            match value {
                Some(value) => self.values.insert(series, value),
                None => self.values.remove(&series),
            };
        }
    }

    /// Returns the change that turns an empty state into this one.
    pub(crate) fn as_change(&self) -> CounterChange {
        let values = self.values.iter().map(|(series, value)| (*series, Some(*value))).collect();
        CounterChange { process: self.process, values }
    }
}
