//! Finds where metering has stopped, in the whole site or in one pool. No quota can warn there.
//!
//! Credentials and firewall rules tend to fail for a whole team. Some teams also rest, so the time that a pool may be
//! silent depends on its past: a pool with usage on every day should report daily, and any other at least weekly.

use std::collections::BTreeMap;

use quartermaster_types::duration::DAY_MS;

use crate::domain::accounting::silence::{MIN_SILENCE_MS, PoolDays};
use crate::domain::pool::{Pool, PoolUid};
use crate::domain::slave::Slave;
use crate::domain::state::State;
use crate::domain::time::Moment;
use crate::domain::usage::level::sends_only_levels;

/// The time for which a pool may be silent if it is not used every day.
const MAX_PAUSE_MS: u64 = 8 * DAY_MS;

/// The times of the first and the newest report of some slaves.
#[derive(Clone, Copy)]
struct Reports {
    first: Moment,
    newest: Moment,
}

impl Reports {
    const fn of(slave: &Slave) -> Reports {
        Reports { first: slave.first_report, newest: slave.last_report }
    }

    fn join(self, other: Reports) -> Reports {
        Reports { first: self.first.min(other.first), newest: self.newest.max(other.newest) }
    }

    /// Returns false for reports that all came within one day, which have only tried out metering.
    fn have_stopped(self, state: &State, allowed_ms: u64) -> bool {
        !is_recent(state, self.newest, allowed_ms) && self.newest.0.abs_diff(self.first.0) > DAY_MS
    }
}

/// Returns the time of the newest report if all slaves have stopped reporting.
pub fn of_site(state: &State) -> Option<Moment> {
    // In a healthy site, this ends the search after a few slaves.
    if metered_slaves(state).any(|slave| is_recent(state, slave.last_report, MIN_SILENCE_MS)) {
        return None;
    }
    let reports = metered_slaves(state).map(Reports::of).reduce(Reports::join)?;
    reports.have_stopped(state, MIN_SILENCE_MS).then_some(reports.newest)
}

/// Returns the pools of the active group whose slaves have all stopped reporting, each with the time of its newest
/// report. The newest silence comes first.
pub fn of_pools(state: &State) -> Vec<(&Pool, Moment)> {
    let is_idle = |pool: &&Pool| pool.used.on(state.calendar.today) == 0;
    let active = state.pools.by_name.values().filter(|pool| state.licensing.active_stacks.contains(&pool.stack));
    let idle: Vec<&Pool> = active.filter(is_idle).collect();
    if idle.is_empty() {
        return Vec::new();
    }

    let by_pool = reports_by_pool(state);
    let mut days = PoolDays::new(state);
    let mut silent = Vec::new();
    for pool in idle {
        let Some(reports) = by_pool.get(&pool.uid) else { continue };
        // The slaves of a steady pool need not have lived for long themselves.
        if reports.have_stopped(state, MAX_PAUSE_MS)
            || (!is_recent(state, reports.newest, MIN_SILENCE_MS) && days.was_steady(pool.uid, reports.newest))
        {
            silent.push((pool, reports.newest));
        }
    }
    silent.sort_by_key(|(_, since)| std::cmp::Reverse(*since));
    silent
}

/// Returns the slaves that send volume, transient or not.
fn metered_slaves(state: &State) -> impl Iterator<Item = &Slave> {
    // A report that appears to be in the future was received before cluster time was corrected.
    let all = state.slaves.values().map(AsRef::as_ref);
    all.filter(|slave: &&Slave| slave.last_report <= state.now && !sends_only_levels(state, slave))
}

fn is_recent(state: &State, report: Moment, allowed_ms: u64) -> bool {
    report.plus_ms(allowed_ms.max(state.settings.silent_after_ms)) >= state.now
}

fn reports_by_pool(state: &State) -> BTreeMap<PoolUid, Reports> {
    let mut by_pool: BTreeMap<PoolUid, Reports> = BTreeMap::new();
    for slave in metered_slaves(state) {
        if let Some(pool) = state.placements.histories.get(slave.placement).and_then(|history| history.last()) {
            let own = Reports::of(slave);
            by_pool.entry(pool).and_modify(|all| *all = all.join(own)).or_insert(own);
        }
    }
    by_pool
}
