//! A compact form of a day's totals, which is kept after the retention period has ended.

use serde::{Deserialize, Serialize};

use crate::domain::event::{DayTotals, DayUse};
use crate::domain::name::Name;
use crate::domain::pool::PoolUid;
use crate::domain::state::State;
use crate::domain::time::Day;

/// The volume of one day. Pools and stacks are sorted, and unused ones are omitted.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Volume {
    pub unpooled_bytes: u64,
    pub pools: Vec<PoolVolume>,
    pub stacks: Vec<(Name, DayUse)>,
}

/// The volume of one pool on one day.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct PoolVolume {
    pub pool: PoolUid,
    pub bytes: u64,
    /// True if the pool exceeded its quota.
    pub is_over: bool,
}

impl From<&DayTotals> for Volume {
    fn from(totals: &DayTotals) -> Volume {
        let mut pools = Vec::with_capacity(totals.pools.len());
        for (pool, used) in &totals.pools {
            pools.push(PoolVolume { pool: *pool, bytes: used.used_bytes, is_over: used.is_over() });
        }
        let stacks = totals.stacks.iter().map(|(stack, used)| (stack.clone(), *used)).collect();
        Volume { unpooled_bytes: totals.unpooled_bytes, pools, stacks }
    }
}

impl Volume {
    /// Returns the bytes of a pool, or of the slaves that were in no pool.
    #[must_use]
    pub fn bytes_of(&self, pool: Option<PoolUid>) -> u64 {
        let Some(pool) = pool else { return self.unpooled_bytes };
        self.pools.binary_search_by_key(&pool, |used| used.pool).map_or(0, |at| self.pools[at].bytes)
    }

    /// Returns the total of the day.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.pools.iter().map(|used| used.bytes).fold(self.unpooled_bytes, u64::saturating_add)
    }

    pub(super) fn pool_mut(&mut self, pool: PoolUid) -> &mut PoolVolume {
        let at = self.pools.partition_point(|used| used.pool < pool);
        if self.pools.get(at).is_none_or(|used| used.pool != pool) {
            self.pools.insert(at, PoolVolume { pool, bytes: 0, is_over: false });
        }
        &mut self.pools[at]
    }

    /// Returns the entry of a stack, which is created with `quota_bytes` if there is none yet.
    pub(super) fn stack_mut(&mut self, stack: &Name, quota_bytes: u64) -> &mut DayUse {
        let at = self.stacks.partition_point(|(id, _)| id < stack);
        if self.stacks.get(at).is_none_or(|(id, _)| id != stack) {
            self.stacks.insert(at, (stack.clone(), DayUse { used_bytes: 0, quota_bytes }));
        }
        &mut self.stacks[at].1
    }

    pub(super) fn plus(mut self, other: Volume) -> Volume {
        self.unpooled_bytes = self.unpooled_bytes.saturating_add(other.unpooled_bytes);
        for used in other.pools {
            let sum = self.pool_mut(used.pool);
            sum.bytes = sum.bytes.saturating_add(used.bytes);
            sum.is_over |= used.is_over;
        }
        for (stack, used) in other.stacks {
            let sum = self.stack_mut(&stack, used.quota_bytes);
            sum.used_bytes = sum.used_bytes.saturating_add(used.used_bytes);
        }
        self
    }
}

/// Returns the oldest day whose volume is retained or archived.
#[must_use]
pub fn first_day(state: &State) -> Day {
    let oldest = [state.accounting.volume.first(), state.usage.days.get_min().map(|(day, _)| *day)];
    oldest.into_iter().flatten().fold(state.calendar.today, Day::min)
}

/// Returns true if a day is kept, and the cluster ran on it or has received a late report for it.
#[must_use]
pub fn exists(state: &State, day: Day) -> bool {
    day == state.calendar.today
        || state.usage.days.contains_key(&day)
        || state.accounting.volume.on(day).next().is_some()
}

/// Archives the totals of a day whose retention period has ended.
pub(in crate::domain) fn archive(state: &mut State, day: Day, totals: &DayTotals) {
    if state.rules.keeps_accounting() {
        state.accounting.volume.push(day, totals.into(), |volume| 1 + volume.pools.len() + volume.stacks.len());
    }
}
