//! Each pool's usage in the current and the previous hour, from which forecasts compute its rate. It has no effect on
//! the outcome of writes.
//!
//! The state only has a counter of each pool's bytes today. The first journal record of a new hour or day triggers a
//! sample (`reading`) of these counters, and the time between two samples is an *interval*. For example, if a counter
//! was 40 GB at 10:00 and 55 GB at 11:00, and is 58 GB now, the recent usage is 15 + 3 GB. [`super::hours`] does the
//! same for stacks.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::hours::{HOUR_MS, Interval, closed_day, start_of_hour};
use crate::domain::engine::record::Record;
use crate::domain::pool::{Pool, PoolUid};
use crate::domain::slave::ReportStatus;
use crate::domain::state::State;
use crate::domain::time::Moment;

type BytesByPool = BTreeMap<PoolUid, u64>;

/// Recent usage by pool, or `None` until the cluster has been upgraded to rules version 7. Before that, nodes neither
/// count it nor write it to disk.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PoolHours(Option<Arc<Samples>>);

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Samples {
    /// When counting began.
    since: Moment,
    /// The interval of the last record.
    open: Interval,
    /// The pools' counters when that interval began.
    reading: BytesByPool,
    /// One entry for each recent interval that has ended: the start of its hour, and each pool's usage in it. Hours
    /// are in UTC, so midnight in a zone such as UTC+5:30 splits one into two entries with the same start.
    hours: Vec<(Moment, BytesByPool)>,
}

impl Samples {
    /// Returns how much a pool's counter has grown since the last sample.
    fn gain(&self, pool: PoolUid, counter: u64) -> u64 {
        counter.saturating_sub(self.reading.get(&pool).copied().unwrap_or_default())
    }
}

impl PoolHours {
    /// Processes a record. `state` is the state after it.
    pub(super) fn follow(&mut self, record: &Record, state: &State) {
        let open = Interval::current(state);
        let needs_sample = match &self.0 {
            Some(samples) => samples.open != open,
            None => state.rules.counts_usage_by_pool(),
        };
        if needs_sample {
            self.begin(open, record, state);
        }
    }

    /// Ends the previous interval, and begins a new one with this record.
    #[cold]
    fn begin(&mut self, open: Interval, record: &Record, state: &State) {
        // The record's own reports belong to the new interval, so they are subtracted from the sample.
        let counters = state.pools.by_name.values().map(|pool| (pool.uid, pool.used.on(open.day)));
        let mut reading: BytesByPool = counters.filter(|(_, bytes)| *bytes > 0).collect();
        for report in record.outcome.reports().iter().filter(|report| report.status == ReportStatus::Accepted) {
            if let Some(bytes) = report.pool.and_then(|pool| reading.get_mut(&pool)) {
                *bytes = bytes.saturating_sub(report.bytes);
            }
        }

        let mut since = state.now;
        let mut hours = Vec::new();
        if let Some(last) = &self.0 {
            // Closing a day resets the counters, so their final values come from the day's totals.
            let gains = match closed_day(record) {
                Some(day) => day.pools.iter().map(|(&pool, used)| (pool, last.gain(pool, used.used_bytes))).collect(),
                None => reading.iter().map(|(&pool, &bytes)| (pool, last.gain(pool, bytes))).collect(),
            };
            since = since.min(last.since);
            hours.clone_from(&last.hours);
            hours.push((last.open.hour, gains));
            hours.retain(|(start, _)| (open.hour.minus_ms(HOUR_MS)..=open.hour).contains(start));
        }

        self.0 = Some(Arc::new(Samples { since, open, reading, hours }));
    }

    /// Returns true if counting has begun.
    #[must_use]
    pub fn is_counted(&self) -> bool {
        self.0.is_some()
    }

    /// Returns a pool's usage in the current and the previous hour, and the start of that period. Returns `None` if
    /// counting has not begun.
    pub(in crate::projection) fn recent(&self, pool: &Pool, state: &State) -> Option<(u64, Moment)> {
        let samples = self.0.as_ref()?;
        let from = start_of_hour(state.now).minus_ms(HOUR_MS);

        let open = (samples.open.hour, samples.gain(pool.uid, pool.used.on(samples.open.day)));
        let earlier = samples.hours.iter().filter_map(|(start, bytes)| Some((*start, *bytes.get(&pool.uid)?)));
        let recent = earlier.chain([open]).filter(|(start, _)| *start >= from);
        let bytes = recent.map(|(_, bytes)| bytes).fold(0, u64::saturating_add);
        Some((bytes, from.max(samples.since)))
    }
}
