//! Each pool's usage in the current and the previous hour, used for forecasts. As in [`super::hours`], counters are
//! sampled when an hour or a day ends. The state machine never reads this data.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::hours::{HOUR_MS, closed_day, start_of_hour};
use crate::domain::engine::record::Record;
use crate::domain::pool::{Pool, PoolUid};
use crate::domain::rules::Rules;
use crate::domain::slave::ReportStatus;
use crate::domain::state::State;
use crate::domain::time::{Day, Moment};

type Bytes = BTreeMap<PoolUid, u64>;

/// Recent usage by pool. It is counted since rules version 7, because older checkpoints cannot hold it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PoolHours(Option<Arc<Counted>>);

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Counted {
    /// When counting began.
    since: Moment,
    /// The hour and the license day of the last record.
    open: (Moment, Day),
    /// The pools' counters when that hour or day began.
    reading: Bytes,
    /// The usage before that sample, with the start of its hour. An hour in which a day ends occurs twice.
    hours: Vec<(Moment, Bytes)>,
}

impl Counted {
    fn gain(&self, pool: PoolUid, counter: u64) -> u64 {
        counter.saturating_sub(self.reading.get(&pool).copied().unwrap_or_default())
    }
}

impl PoolHours {
    /// Processes a record. `state` is the state after it.
    pub(super) fn follow(&mut self, record: &Record, state: &State) {
        let open = (start_of_hour(state.now), state.calendar.today);
        if self.0.as_ref().map_or(state.rules.counts_usage_by_pool(), |counted| counted.open != open) {
            self.begin(open, record, state);
        }
    }

    /// Begins an hour or a day with this record.
    #[cold]
    fn begin(&mut self, open: (Moment, Day), record: &Record, state: &State) {
        let counters = state.pools.by_name.values().map(|pool| (pool.uid, pool.used.on(open.1)));
        let mut reading: Bytes = counters.filter(|(_, bytes)| *bytes > 0).collect();
        for report in record.outcome.reports().iter().filter(|report| report.status == ReportStatus::Accepted) {
            if let Some(bytes) = report.pool.and_then(|pool| reading.get_mut(&pool)) {
                *bytes = bytes.saturating_sub(report.bytes);
            }
        }
        let (mut since, mut hours) = (state.now, Vec::new());
        if let Some(last) = &self.0 {
            let gains = match closed_day(record) {
                Some(day) => day.pools.iter().map(|(&pool, used)| (pool, last.gain(pool, used.used_bytes))).collect(),
                None => reading.iter().map(|(&pool, &bytes)| (pool, last.gain(pool, bytes))).collect(),
            };
            (since, hours) = (since.min(last.since), last.hours.clone());
            hours.push((last.open.0, gains));
            hours.retain(|(start, _)| (open.0.minus_ms(HOUR_MS)..=open.0).contains(start));
        }
        self.0 = Some(Arc::new(Counted { since, open, reading, hours }));
    }

    /// Returns true if counting has begun.
    #[must_use]
    pub fn is_counted(&self) -> bool {
        self.0.is_some()
    }

    /// Returns a pool's usage in the current and the previous hour, and the start of that period. Returns `None` if
    /// counting has not begun.
    pub(super) fn recent(&self, pool: &Pool, state: &State) -> Option<(u64, Moment)> {
        let (counted, from) = (self.0.as_ref()?, start_of_hour(state.now).minus_ms(HOUR_MS));
        let open = (counted.open.0, counted.gain(pool.uid, pool.used.on(counted.open.1)));
        let earlier = counted.hours.iter().filter_map(|(start, bytes)| Some((*start, *bytes.get(&pool.uid)?)));
        let recent = earlier.chain([open]).filter(|(start, _)| *start >= from);
        Some((recent.map(|(_, bytes)| bytes).fold(0, u64::saturating_add), from.max(counted.since)))
    }
}
