//! Per-slave usage for closed days. A slave stores only its most recent day's usage, so that value is copied here when
//! the day closes. The state machine never reads the copy.
//!
//! A day is either kept with all of its bytes or not at all, because a partial list would look complete.

use std::cmp::Reverse;

use serde::{Deserialize, Serialize};

use crate::domain::name::{Map, SlaveId};
use crate::domain::slave::Slave;
use crate::domain::slave::transient::is_transient;
use crate::domain::state::State;
use crate::domain::time::Day;
use crate::domain::usage::day::first_kept;
use crate::projection::select::smallest;

/// Maximum number of slaves on a closed day that is kept. Copying this many takes a few milliseconds.
pub const MAX_SLAVES_PER_DAY: usize = 10_000;
/// Maximum number of slaves that are ranked when a day is closed. Before rules version 18, idle ones count too.
const MAX_SEARCHED_SLAVES: usize = 100_000;
/// The key of the combined slaves. It is not a valid name, so no slave has it.
pub(in crate::projection) const COMBINED: &str = "/";

/// Bytes by day and slave. Days of more than [`MAX_SLAVES_PER_DAY`] slaves are left out, unless they fit once the
/// smallest transient (short-lived) slaves are combined into one entry.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SlaveDays(Map<Day, Map<SlaveId, u64>>);

impl SlaveDays {
    /// Copies each slave's usage of the day that has just closed, and keeps only the latest `max_days` days.
    pub fn close(&mut self, day: Day, state: &State, max_days: usize) {
        if let Some(active) = active_slaves(state, day) {
            if (1..=MAX_SLAVES_PER_DAY).contains(&active.len()) {
                self.0.insert(day, active.iter().map(|(slave, bytes)| (slave.id.clone(), *bytes)).collect());
            } else if active.len() > MAX_SLAVES_PER_DAY
                && state.rules.has_transient_slaves()
                && let Some(combined) = combine_smallest(state, &active)
            {
                self.0.insert(day, combined);
            }
        }

        while self.0.len() > max_days
            && let Some(&(oldest, _)) = self.0.get_min()
        {
            self.0.remove(&oldest);
        }
    }

    /// Retains the same days as the state. Days that have no usage but accept late reports start out empty.
    pub(super) fn keep_days_of(&mut self, state: &State) {
        while let Some(&(oldest, _)) = self.0.get_min()
            && oldest < first_kept(state)
        {
            self.0.remove(&oldest);
        }

        for (day, ..) in state.calendar.late_days() {
            if state.usage.days.get(&day).is_none_or(|totals| totals.bytes == 0) {
                self.0.entry(day).or_default();
            }
        }
    }

    /// Drops `day` and all later days, because some of their usage was moved to other dates.
    pub(super) fn forget_from(&mut self, day: Day) {
        while let Some(&(last, _)) = self.0.get_max()
            && last >= day
        {
            self.0.remove(&last);
        }
    }

    /// Adds a late report to its day.
    pub(super) fn add_late(&mut self, day: Day, slave: &str, bytes: u64) {
        let Some(slaves) = self.0.get_mut(&day) else { return };
        if bytes == 0 {
            return;
        }

        let is_combined = slaves.contains_key(COMBINED) && !slaves.contains_key(slave);
        let key = if is_combined { COMBINED } else { slave };
        let sum = slaves.entry(key.into()).or_default();
        *sum = sum.saturating_add(bytes);

        if slaves.len() > MAX_SLAVES_PER_DAY {
            self.0.remove(&day);
        }
    }

    /// Returns the bytes of a closed day by slave, or `None` if they were not kept.
    #[must_use]
    pub fn on(&self, day: Day) -> Option<&Map<SlaveId, u64>> {
        self.0.get(&day)
    }

    /// Returns true if some slaves were combined on any day.
    pub(in crate::projection) fn has_combined(&self) -> bool {
        self.0.values().any(|slaves| slaves.contains_key(COMBINED))
    }

    /// Returns true if no day is kept.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

/// Returns the slaves that have usage on a day, with their bytes, unless there are too many to consider.
fn active_slaves(state: &State, day: Day) -> Option<Vec<(&Slave, u64)>> {
    let limit = if state.rules.ignores_idle_slaves() { MAX_SEARCHED_SLAVES } else { MAX_SLAVES_PER_DAY };
    if state.slaves.len() > limit && !state.rules.counts_reporting_slaves_only() {
        return None;
    }

    let all = state.slaves.values().map(|slave| (slave.as_ref(), slave.used.on(day)));
    let active: Vec<_> = all.filter(|(_, bytes)| *bytes > 0).take(limit + 1).collect();
    (active.len() <= limit).then_some(active)
}

/// Returns a day's usage with the smallest transient slaves combined, or `None` if there are too many other slaves.
fn combine_smallest(state: &State, active: &[(&Slave, u64)]) -> Option<Map<SlaveId, u64>> {
    // Permanent slaves rank before transient ones, and larger slaves before smaller ones.
    let ranked = active.iter().map(|(slave, bytes)| (is_transient(state, slave), Reverse(*bytes), &slave.id));
    let mut kept = smallest(ranked, MAX_SLAVES_PER_DAY);

    // The lowest-ranked slave gives up its place to the combined entry. Permanent slaves are never combined, so if it
    // is one of them, the day cannot be kept.
    let (is_last_transient, ..) = kept.pop()?;
    if !is_last_transient {
        return None;
    }

    let mut used: Map<SlaveId, u64> = kept.into_iter().map(|(_, bytes, id)| (id.clone(), bytes.0)).collect();
    let total: u64 = active.iter().map(|(_, bytes)| bytes).sum();
    used.insert(COMBINED.into(), total - used.values().sum::<u64>());
    Some(used)
}
