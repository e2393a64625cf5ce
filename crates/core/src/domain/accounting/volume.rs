//! A compact form of a day's totals, which is kept after the retention period has ended.

use serde::{Deserialize, Serialize};

use crate::domain::event::{DayTotals, DayUse};
use crate::domain::name::Name;
use crate::domain::pool::PoolUid;
use crate::domain::rules::Rules;
use crate::domain::state::State;
use crate::domain::time::Day;

/// The volume of one day. Unused pools and stacks are omitted.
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

/// Archives the totals of a day whose retention period has ended.
pub(in crate::domain) fn archive(state: &mut State, day: Day, totals: &DayTotals) {
    if state.rules.keeps_accounting() {
        state.accounting.volume.push(day, totals.into(), |volume| 1 + volume.pools.len() + volume.stacks.len());
    }
}
