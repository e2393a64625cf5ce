//! Finds what a slave has reported in each pool on a day, without guessing.
//!
//! Today's figures are in the slaves' own counters. For a closed day, `PoolUsage` usually has them too. If it has
//! only the largest slaves of each pool, `SlaveDays` has each slave's total, and a slave's placements have its pool at
//! each midnight.

use std::collections::{BTreeMap, BTreeSet};

use super::UsageHistory;
use super::slave_usage::COMBINED;
use crate::domain::accounting::late_usage;
use crate::domain::event::DayTotals;
use crate::domain::name::SlaveId;
use crate::domain::pool::PoolUid;
use crate::domain::state::State;
use crate::domain::time::Day;
use crate::domain::usage::placement::{expected_pool, pool_on};

/// A slave's bytes in each pool in which it had usage.
pub type Figures = Vec<(Option<PoolUid>, u64)>;

/// The reason why a slave's figures are not known.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Unknown {
    /// The day had too many slaves to keep each one's total.
    Bytes,
    /// The slave may have been in more than one pool.
    Pool,
    /// This pool has late usage, of which the slave is not known.
    LateUsage(Option<PoolUid>),
}

/// The usage by slave of a day within the retention period.
pub struct SlaveFigures<'a> {
    state: &'a State,
    usage: &'a UsageHistory,
    day: Day,
    totals: Option<&'a DayTotals>,
    /// The entries of `PoolUsage`, by slave.
    listed: BTreeMap<&'a SlaveId, Figures>,
    /// The sum of each pool's entries.
    listed_bytes: BTreeMap<Option<PoolUid>, u64>,
    /// The late usage whose slave is known, and the pools that have more.
    late: BTreeMap<&'a SlaveId, Figures>,
    pools_with_late_usage: BTreeSet<Option<PoolUid>>,
}

impl<'a> SlaveFigures<'a> {
    #[must_use]
    pub fn new(state: &'a State, usage: &'a UsageHistory, day: Day) -> SlaveFigures<'a> {
        let totals = state.usage.days.get(&day);
        let mut listed: BTreeMap<&SlaveId, Figures> = BTreeMap::new();
        let mut listed_bytes: BTreeMap<Option<PoolUid>, u64> = BTreeMap::new();
        for &pool in totals.iter().flat_map(|totals| totals.pools.keys()) {
            for (slave, bytes) in usage.pools.slaves(day, pool) {
                listed.entry(slave).or_default().push((Some(pool), bytes));
                let sum = listed_bytes.entry(Some(pool)).or_default();
                *sum = sum.saturating_add(bytes);
            }
        }

        let mut late: BTreeMap<&SlaveId, Figures> = BTreeMap::new();
        for (usage, bytes) in late_usage::of_slaves(state, day) {
            late.entry(&usage.slave).or_default().push((usage.pool, bytes));
        }

        let pools_with_late_usage = late_usage::pools_without_slaves(state, day);
        SlaveFigures { state, usage, day, totals, listed, listed_bytes, late, pools_with_late_usage }
    }

    /// Returns the slaves that are known to have had usage on a closed day, including those that have been forgotten.
    /// A slave may occur twice.
    pub fn slaves(&self) -> impl Iterator<Item = &'a SlaveId> {
        let with_totals = self.usage.slaves.on(self.day).into_iter().flat_map(|slaves| slaves.keys());
        with_totals.filter(|id| *id != COMBINED).chain(self.listed.keys().chain(self.late.keys()).copied())
    }

    /// Returns true if every slave with usage is either among [`SlaveFigures::slaves`], or still exists.
    #[must_use]
    pub fn has_all_slaves(&self) -> bool {
        // No slave has an empty id, so its total is known only if that of every absent slave is.
        self.total("").is_some()
    }

    /// Returns a slave's figures, including its late usage.
    ///
    /// # Errors
    /// Fails if they are not known for certain.
    pub fn of(&self, slave: &SlaveId) -> Result<Figures, Unknown> {
        if self.day == self.state.calendar.today {
            let counters = self.state.slaves.get(slave).filter(|slave| slave.used.day == self.day);
            let by_pool = counters.into_iter().flat_map(|slave| slave.by_pool.iter().copied());
            return Ok(by_pool.filter(|(_, bytes)| *bytes > 0).collect());
        }

        let mut figures = self.of_closed_day(slave)?;
        for &(pool, bytes) in self.late.get(slave).into_iter().flatten() {
            match figures.iter_mut().find(|(other, _)| *other == pool) {
                Some((_, sum)) => *sum = sum.saturating_add(bytes),
                None => figures.push((pool, bytes)),
            }
        }

        let expected = self.state.slaves.contains_key(slave).then(|| expected_pool(self.state, slave, self.day));
        let mut pools = figures.iter().map(|(pool, _)| *pool).chain(expected);
        match pools.find(|pool| self.pools_with_late_usage.contains(pool)) {
            Some(pool) => Err(Unknown::LateUsage(pool)),
            None => Ok(figures),
        }
    }

    fn of_closed_day(&self, slave: &SlaveId) -> Result<Figures, Unknown> {
        let listed = self.listed.get(slave).cloned().unwrap_or_default();
        let Some(total) = self.total(slave) else {
            // The slave can only be missing from a pool whose list is incomplete.
            let is_known = |pool: Option<PoolUid>| {
                listed.iter().any(|(other, _)| *other == pool) || self.unlisted_bytes(pool) == 0
            };
            let mut placed = [self.day.back(1), self.day].into_iter().filter_map(|day| pool_on(self.state, slave, day));
            let has_evidence = !listed.is_empty() || self.only_pool(slave).is_some();
            return if has_evidence && placed.all(is_known) { Ok(listed) } else { Err(Unknown::Bytes) };
        };
        if listed.iter().map(|(_, bytes)| u128::from(*bytes)).sum::<u128>() == u128::from(total) {
            return Ok(listed);
        }

        // Placements do not show a move that was reversed on the same day, so the figures must not contradict them.
        let pool = self.only_pool(slave).filter(|pool| listed.is_empty() && total <= self.unlisted_bytes(*pool));
        pool.map(|pool| vec![(pool, total)]).ok_or(Unknown::Pool)
    }

    /// Returns the pool that a slave was in at both the start and the end of the day.
    #[must_use]
    pub fn only_pool(&self, slave: &str) -> Option<Option<PoolUid>> {
        let pools = &self.state.pools;
        let existed =
            |uid| pools.names.contains_key(&uid) || pools.deleted_on.get(&uid).is_some_and(|day| *day >= self.day);
        let pool = pool_on(self.state, slave, self.day).filter(|pool| pool.is_none_or(existed))?;
        (pool_on(self.state, slave, self.day.back(1)) == Some(pool)).then_some(pool)
    }

    /// Returns a slave's bytes in all pools, if they are kept.
    fn total(&self, slave: &str) -> Option<u64> {
        if self.totals.is_none_or(|totals| totals.bytes == 0) {
            return Some(0);
        }
        let slaves = self.usage.slaves.on(self.day)?;
        slaves.get(slave).copied().or_else(|| (!slaves.contains_key(COMBINED)).then_some(0))
    }

    /// Returns the bytes of a pool's slaves that have no entry.
    fn unlisted_bytes(&self, pool: Option<PoolUid>) -> u64 {
        let Some(totals) = self.totals else { return 0 };
        let all = pool.map_or(totals.unpooled_bytes, |uid| totals.pools.get(&uid).map_or(0, |used| used.used_bytes));
        all.saturating_sub(self.listed_bytes.get(&pool).copied().unwrap_or(0))
    }
}
