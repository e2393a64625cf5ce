//! Views of pools: their quotas, their usage, and the slaves that use them.

pub mod headroom;

use std::cmp::Reverse;
use std::ops::Bound;

use crate::domain::license::warning::{self, PoolWarnings};
use crate::domain::name::{Map, Name, SlaveId};
use crate::domain::pool::{self, Pool, PoolUid, Quota};
use crate::domain::slave::table::SlaveKey;
use crate::domain::state::State;
use crate::domain::time::Day;
use crate::projection::select::{fullness, smallest};

/// A pool.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PoolView<'a> {
    /// As stored in the state.
    pub pool: &'a Pool,
    /// Bytes a day; `None` for `MAX`.
    pub quota_bytes: Option<u64>,
    /// The quota in effect, in bytes a day: for `MAX`, what is left of the stack's quota.
    pub effective_quota_bytes: u64,
    /// Bytes used today: the sum over its slaves.
    pub used_bytes: u64,
    /// True if its stack is in the active group.
    pub is_active: bool,
    /// Days in its stack's window on which it was over its quota.
    pub days_over: Vec<Day>,
    /// Warnings of its slaves.
    pub warnings: PoolWarnings,
    /// True if it was over its quota too often.
    pub in_violation: bool,
}

/// Returns all pools, by name.
pub fn pools(state: &State) -> impl Iterator<Item = PoolView<'_>> {
    views(state, state.pools.by_name.values().collect())
}

/// Returns views of these pools, in the same order.
pub fn views<'a>(state: &'a State, pools: Vec<&'a Pool>) -> impl Iterator<Item = PoolView<'a>> {
    let sized = pool::sized_sums(state);
    let warnings = warning::of_pools(state, &pools);
    pools.into_iter().zip(warnings).map(move |(pool, warnings)| view(state, pool, &sized, warnings))
}

/// Returns the pools that have used the largest share of their quota today, fullest first.
#[must_use]
pub fn fullest<'a>(state: &State, pools: &[&'a Pool], limit: usize) -> Vec<&'a Pool> {
    let sized = pool::sized_sums(state);
    let used_share =
        |pool: &Pool| fullness(pool.used.on(state.calendar.today), pool::effective_quota(state, pool, &sized));
    let fullest = smallest(pools.iter().map(|pool| Reverse(used_share(pool))).zip(0_usize..), limit);
    fullest.into_iter().map(|(_, index)| pools[index]).collect()
}

/// Returns the pool with this name.
#[must_use]
pub fn pool<'a>(state: &'a State, name: &str) -> Option<PoolView<'a>> {
    let pool = state.pools.by_name.get(name)?;
    Some(view(state, pool, &pool::sized_sums(state), warning::of_pool(state, pool)))
}

/// Builds a pool's view. `sized` has the sum of the fixed quotas in each stack, from which a `MAX` quota follows.
fn view<'a>(state: &'a State, pool: &'a Pool, sized: &Map<Name, u64>, warnings: PoolWarnings) -> PoolView<'a> {
    let over = warning::pool_days(state, pool.uid);
    let stack = state.licensing.stacks.get(&pool.stack);
    let in_violation = stack.is_some_and(|stack| warning::is_violation(stack, over.len()));

    PoolView {
        pool,
        quota_bytes: match pool.quota {
            Quota::Max => None,
            Quota::Bytes(bytes) => Some(bytes),
        },
        effective_quota_bytes: pool::effective_quota(state, pool, sized),
        used_bytes: pool.used.on(state.calendar.today),
        is_active: stack.is_some_and(|stack| stack.group == state.licensing.active_group),
        days_over: over,
        warnings,
        in_violation,
    }
}

/// Returns each slave's usage of a pool today, ordered by GUID and starting after `after`.
pub fn slaves_used<'a>(
    state: &'a State,
    pool: &Pool,
    after: Option<&str>,
) -> impl Iterator<Item = (SlaveId, u64)> + 'a {
    slaves_used_of(state, pool.uid, after).map(|(slave, bytes)| (slave.clone(), bytes))
}

/// Like [`slaves_used`], but by the pool's number, so it also works for a deleted pool.
pub(super) fn slaves_used_of<'a>(
    state: &'a State,
    pool: PoolUid,
    after: Option<&str>,
) -> impl Iterator<Item = (&'a SlaveId, u64)> + use<'a> {
    // `pool_users` is a sorted set of (pool, slave) pairs, where the pool `None` stands for usage outside any pool. It
    // describes each slave's latest day with usage, which need not be today.
    let uid = Some(pool);
    // No slave has an empty id, so without `after` the range begins before all slaves.
    let after = SlaveKey::from(SlaveId::from(after.unwrap_or_default()));
    let today = state.calendar.today;

    state
        .placements
        .pool_users
        .range((Bound::Excluded((uid, after)), Bound::Unbounded))
        .take_while(move |(pool, _)| *pool == uid)
        .filter_map(|(_, slave)| state.slaves.get(slave.id()))
        .filter(move |slave| slave.used.day == today)
        .filter_map(move |slave| {
            let bytes = slave.by_pool.iter().find(|(pool, _)| *pool == uid).map(|(_, bytes)| *bytes)?;
            Some((&slave.id, bytes))
        })
}
