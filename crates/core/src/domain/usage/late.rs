//! Late reports, which are counted against the quotas of the closed day that they belong to.
//!
//! Licenses and pools may change before a day is final, so its quotas are saved when it closes.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::domain::accounting::withdrawal::{self, Meter};
use crate::domain::event::DayUse;
use crate::domain::license::entitlement::Entitlement;
use crate::domain::name::{Map, Name};
use crate::domain::pool::{self, Pool, PoolHistory, PoolUid, Quota};
use crate::domain::state::State;
use crate::domain::time::{Calendar, Day};

/// The quotas for a closed day in bytes, including those of unused stacks and pools.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DayQuotas {
    stacks: BTreeMap<Name, u64>,
    pools: BTreeMap<PoolUid, u64>,
}

/// Stores the quotas of the days that accept late reports under the `next` calendar. Days that were skipped during an
/// outage use the licenses and pools of the current day.
pub(super) fn keep_quotas(state: &mut State, next: &Calendar) {
    let sized = pool::sized_sums(state);
    let mut kept = Map::new();
    for (day, starts, ends) in next.late_days() {
        if let Some(quotas) = state.usage.late_quotas.get(&day) {
            kept.insert(day, Arc::clone(quotas));
        } else if day >= state.calendar.today {
            let stacks = Entitlement::new(state, &state.licensing.removed_today, starts, ends).quotas();
            let share = |pool: &Pool| pool.share_of(stacks.get(&pool.stack).copied().unwrap_or(0), &sized);
            let pools = state.pools.by_name.values().map(|pool| (pool.uid, share(pool))).collect();
            kept.insert(day, Arc::new(DayQuotas { stacks, pools }));
        }
    }
    state.usage.late_quotas = kept;
}

/// Returns the pool with this number if it accepts late reports for `day`. A deleted pool accepts them only if it had a
/// quota on that day.
pub(super) fn pool_on(state: &State, uid: PoolUid, day: Day) -> Option<&PoolHistory> {
    let takes_reports = !state.rules.keeps_late_quotas()
        || state.pools.names.contains_key(&uid)
        || state.usage.late_quotas.get(&day).is_some_and(|quotas| quotas.pools.contains_key(&uid))
        || state.usage.days.get(&day).is_some_and(|totals| totals.pools.contains_key(&uid));
    if !takes_reports {
        return None;
    }
    state.pools.histories.get(&uid)
}

/// Counts a late report on its closed day, which may cause a warning for that day.
pub(super) fn count(state: &mut State, day: Day, pool: Option<PoolUid>, stack: &str, bytes: u64) {
    let totals = state.usage.days.entry(day).or_default();
    totals.bytes += bytes;
    totals.reports += 1;
    let Some(uid) = pool else {
        totals.unpooled_bytes += bytes;
        return;
    };
    if bytes == 0 {
        return;
    }

    let (pool_quota, stack_quota) = quotas(state, day, uid, stack);
    let totals = state.usage.days.entry(day).or_default();
    let used = totals.pools.entry(uid).or_insert(DayUse { used_bytes: 0, quota_bytes: pool_quota });
    used.used_bytes += bytes;
    let of_pool = *used;

    let used = totals.stacks.entry(stack.into()).or_insert(DayUse { used_bytes: 0, quota_bytes: stack_quota });
    used.used_bytes += bytes;
    let of_stack = *used;

    if of_pool.is_over() {
        withdrawal::review(state, day, Meter::Pool(uid), of_pool);
    }
    if of_stack.is_over() {
        withdrawal::review(state, day, Meter::Stack(stack.into()), of_stack);
    }
}

/// Returns the quotas of a pool and its stack on a closed day. A pool created after that day gets its share of the
/// stack's quota for the day.
///
/// Today's quotas are used for days that predate the cluster, its use of rules version 7, or the stack. That excuses no
/// lapse, because an expired license stays installed, so its stack is saved with a quota of 0.
fn quotas(state: &State, day: Day, uid: PoolUid, stack: &str) -> (u64, u64) {
    let kept = state.usage.late_quotas.get(&day);
    let stack_quota = match kept.map(|quotas| quotas.stacks.get(stack)) {
        Some(Some(quota)) => *quota,
        Some(None) if !state.rules.covers_days_before_a_stack() => 0,
        Some(None) | None => state.licensing.stacks.get(stack).map_or(0, |stack| stack.quota_bytes),
    };

    let pool_quota = kept.and_then(|quotas| quotas.pools.get(&uid).copied()).or_else(|| {
        let pool = state.pools.by_name.get(state.pools.names.get(&uid)?)?;
        // Only a `MAX` pool needs these sums, and computing them scans all pools.
        let sized = if pool.quota == Quota::Max { pool::sized_sums(state) } else { Map::new() };
        Some(pool.share_of(stack_quota, &sized))
    });
    (pool_quota.unwrap_or(0), stack_quota)
}
