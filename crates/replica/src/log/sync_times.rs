//! Measures the sync latency of the log's disk.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// Approximate number of recent syncs in the moving average.
const AVERAGED: u32 = 8;

/// The log writer's sync times. They can be read even if the writer hangs.
#[derive(Debug, Default)]
pub struct SyncTimes(Mutex<Times>);

#[derive(Debug, Default)]
struct Times {
    busy_since: Option<Instant>,
    average: Option<Duration>,
}

impl SyncTimes {
    /// Returns the moving average of recent sync times, or `None` if there has been no sync yet.
    #[must_use]
    pub fn average(&self) -> Option<Duration> {
        self.0.lock().average
    }

    /// Returns how long the writer has been waiting for the disk, or zero if it is idle.
    #[must_use]
    pub fn pending(&self) -> Duration {
        self.0.lock().busy_since.map_or(Duration::ZERO, |since| since.elapsed())
    }

    pub(super) fn begin(&self) {
        self.0.lock().busy_since = Some(Instant::now());
    }

    pub(super) fn end(&self) {
        self.0.lock().busy_since = None;
    }

    pub(super) fn record(&self, took: Duration) {
        let mut times = self.0.lock();
        times.average = Some(times.average.map_or(took, |before| (before * (AVERAGED - 1) + took) / AVERAGED));
    }
}
