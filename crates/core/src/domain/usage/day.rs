//! License days: the usage of the current day, and the totals that are recorded when it closes.
//!
//! When a day's retention period ends, it moves into a more compact archive.
//!
//! Closing a day is O(pools), regardless of the number of slaves. Per-slave counters need no reset, because each one
//! stores the day that it belongs to and reads as 0 on any other day.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::late::{self, DayQuotas};
use super::level::LevelReporter;
use super::report::CountedReport;
use crate::domain::accounting::volume;
use crate::domain::accounting::withdrawal::{self, Meter};
use crate::domain::event::{DayClosed, DayTotals, DayUse, Event};
use crate::domain::license::{MAX_WINDOW_DAYS, stack, warning};
use crate::domain::name::{Map, Name, Set, SlaveId};
use crate::domain::pool::{self, PoolUid};
use crate::domain::state::State;
use crate::domain::time::{Calendar, Day};

/// Usage by day.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Usage {
    /// Slaves that report current counts, such as a number of shards.
    pub slaves_with_gauges: Set<SlaveId>,
    /// Today's usage, excluding the counters of existing pools and stacks, which [`totals`] adds.
    pub today: DayTotals,
    /// Closed days within the retention period.
    pub days: Map<Day, DayTotals>,
    /// The quotas for the days that still accept late reports. Only days closed under rules version 7 or later are
    /// included.
    #[serde(skip)]
    pub late_quotas: Map<Day, Arc<DayQuotas>>,
    /// The slaves with levels that have reported under rules version 13 or later.
    #[serde(skip)]
    pub level_reporters: Map<SlaveId, LevelReporter>,
}

/// Returns the earliest day that is retained or still accepts late reports.
#[must_use]
pub fn first_kept(state: &State) -> Day {
    let oldest = state.calendar.oldest();
    state.usage.days.get_min().map_or(oldest, |(day, _)| oldest.min(*day))
}

/// Returns the usage of the current day so far, including existing pools and stacks.
#[must_use]
pub fn totals(state: &State) -> DayTotals {
    let today = state.calendar.today;
    let fixed_quota_sums = pool::sized_sums(state);
    let mut totals = state.usage.today.clone();
    for pool in state.pools.by_name.values() {
        let used_bytes = pool.used.on(today);
        if used_bytes > 0 {
            let quota_bytes = pool::effective_quota(state, pool, &fixed_quota_sums);
            totals.pools.insert(pool.uid, DayUse { used_bytes, quota_bytes });
        }
    }
    for stack in state.licensing.stacks.values() {
        let used_bytes = stack.used.on(today);
        if used_bytes > 0 {
            totals.stacks.insert(stack.id.clone(), DayUse { used_bytes, quota_bytes: stack.quota_bytes });
        }
    }
    totals
}

/// Returns the event that closes the current day. `calendar` is that of the day which follows.
pub(in crate::domain) fn close(state: &State, calendar: &Calendar) -> Event {
    let mut at_end = state.clone();
    if state.rules.covers_last_day() && calendar.today > state.calendar.today {
        // Recompute the quotas as of midnight. After an outage, the stored ones may still lack licenses that have
        // started, because a batch processes only a limited number of those.
        at_end.now = state.calendar.ends;
        stack::refresh_quotas(&mut at_end);
    }
    Event::DayClosed(Box::new(DayClosed {
        day: state.calendar.today,
        totals: totals(&at_end),
        bulk_head: state.heads.bulk,
        calendar: *calendar,
    }))
}

/// Returns the final totals of the closed days that stop accepting late reports under the `next` calendar.
pub(in crate::domain) fn final_totals(state: &State, next: &Calendar) -> Vec<Event> {
    if !state.rules.records_final_totals() {
        return Vec::new();
    }
    let days = state.usage.days.range(state.calendar.oldest()..).take_while(|(day, _)| **day < next.oldest());
    days.map(final_totals_event).collect()
}

pub(super) fn final_totals_event((day, totals): (&Day, &DayTotals)) -> Event {
    Event::DaySettled { day: *day, totals: Box::new(totals.clone()) }
}

/// Applies [`Event::DayClosed`]: issues the day's warnings, stores its totals, and starts the next day.
pub(in crate::domain) fn closed(state: &mut State, closed: &DayClosed) {
    let horizon = closed.calendar.today.back(MAX_WINDOW_DAYS + 1);
    for (pool, used) in &closed.totals.pools {
        if used.is_over() {
            withdrawal::review(state, closed.day, Meter::Pool(*pool), *used);
        }
    }
    for (stack, used) in &closed.totals.stacks {
        if used.is_over() {
            withdrawal::review(state, closed.day, Meter::Stack(stack.clone()), *used);
        }
    }
    forget_before(state, horizon);

    state.usage.days.insert(closed.day, closed.totals.clone());
    archive_old_days(state, closed.calendar.today);

    state.usage.today = DayTotals::default();
    if state.rules.keeps_late_quotas() {
        late::keep_quotas(state, &closed.calendar);
    }
    state.calendar = closed.calendar;
    if state.rules.covers_last_day() {
        state.licensing.removed_today = Arc::default();
        stack::refresh_quotas(state);
    }

    if state.rules.keeps_deleted_pools() {
        // Remember a deleted pool only while a retained or archived day can refer to it.
        let first = state.accounting.volume.first().into_iter().fold(first_kept(state), Day::min);
        state.pools.deleted_on = state.pools.deleted_on.clone().into_iter().filter(|(_, day)| *day >= first).collect();
    }
}

/// Moves the days whose retention period has ended into the archive.
fn archive_old_days(state: &mut State, today: Day) {
    let oldest = today.back(state.settings.retention_days);
    // Keep a minimum number of days, so that a clock that jumps ahead cannot delete the history.
    let min_days = if state.rules.retains_days_by_count() { state.settings.retention_days as usize } else { 0 };
    while state.usage.days.len() > min_days
        && let Some(day) = state.usage.days.get_min().map(|(day, _)| *day).filter(|day| *day < oldest)
    {
        if let Some(totals) = state.usage.days.remove(&day) {
            volume::archive(state, day, &totals);
        }
    }
}

/// Drops warnings that are outside every warning window, and deleted pools that no warning or retained day refers to.
fn forget_before(state: &mut State, horizon: Day) {
    let has_stale_days = |days: &[Day]| days.first().is_some_and(|day| *day < horizon);
    let is_needed = |uid: &PoolUid| state.pools.names.contains_key(uid) || state.pools.deleted_on.contains_key(uid);

    let pools: Vec<PoolUid> = state
        .pools
        .histories
        .iter()
        .filter(|(uid, history)| {
            has_stale_days(&history.over_days) || (history.over_days.is_empty() && !is_needed(uid))
        })
        .map(|(uid, _)| *uid)
        .collect();
    for uid in pools {
        let Some(history) = state.pools.histories.get_mut(&uid) else { continue };
        history.over_days.retain(|day| *day >= horizon);
        if history.over_days.is_empty() && !is_needed(&uid) {
            state.pools.histories.remove(&uid);
        }
    }

    let stacks: Vec<Name> =
        state.pools.stack_over_days.iter().filter(|(_, days)| has_stale_days(days)).map(|(id, _)| id.clone()).collect();
    for id in stacks {
        if let Some(days) = state.pools.stack_over_days.get_mut(&id) {
            days.retain(|day| *day >= horizon);
        }
    }
}

/// Records whether a pool or stack has a warning for a closed day. After removing one, the caller must refresh what is
/// derived from warnings.
pub(in crate::domain) fn set_warning(state: &mut State, day: Day, meter: &Meter, is_warned: bool) {
    let days = match meter {
        Meter::Pool(pool) => state.pools.histories.get_mut(pool).map(|history| &mut history.over_days),
        Meter::Stack(stack) => Some(state.pools.stack_over_days.entry(stack.clone()).or_default()),
    };
    let Some(days) = days else { return };
    match days.binary_search(&day) {
        Err(index) if is_warned => days.insert(index, day),
        Ok(index) if !is_warned => _ = days.remove(index),
        Ok(_) | Err(_) => {}
    }

    if is_warned && let Meter::Pool(pool) = meter {
        warning::pool_warned(state, *pool);
    }
}

/// Accumulates consecutive reports for the same pool on the current day, so that the pool and its stack are updated
/// only once.
#[derive(Default)]
pub(in crate::domain) struct PoolUsage<'a> {
    pool: Option<PoolUid>,
    stack: Option<&'a str>,
    bytes: u64,
    reports: u64,
}

impl<'a> PoolUsage<'a> {
    /// Adds a counted report. If it is for another pool, the previous sum is written first.
    pub(in crate::domain) fn add(&mut self, state: &mut State, counted: &'a CountedReport<'_>) {
        if self.pool != counted.pool {
            self.flush(state);
        }
        *self = PoolUsage {
            pool: counted.pool,
            stack: Some(&counted.stack),
            bytes: self.bytes + counted.bytes,
            reports: self.reports + 1,
        };
    }

    /// Adds the sum to the day, the pool and the stack, and resets it to 0.
    pub(in crate::domain) fn flush(&mut self, state: &mut State) {
        let PoolUsage { pool, stack, bytes, reports } = std::mem::take(self);
        let today = state.calendar.today;
        state.usage.today.bytes += bytes;
        state.usage.today.reports += reports;

        let Some((uid, stack)) = pool.zip(stack) else {
            state.usage.today.unpooled_bytes += bytes;
            return;
        };
        let name = state.pools.names.get(&uid).expect("a report is counted in an existing pool");
        let pool = state.pools.by_name.get_mut(name).expect("an existing pool has a name");
        pool.used.add(today, bytes);
        let stack = state.licensing.stacks.get_mut(stack).expect("a pool of the active group has a stack");
        stack.used.add(today, bytes);
    }
}
