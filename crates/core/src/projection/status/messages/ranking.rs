//! Selects the most urgent messages, without building the others.
//!
//! A `Cause` is much cheaper than its message's text. Causes are ranked by category, and then by a measure that suits
//! the category, such as the share of the quota that is used (`fullness`). Only the best of them are turned into
//! messages.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use quartermaster_types::duration::DAY_MS;

use super::{Category, Cause, MessageView, causes};
use crate::domain::license::warning::is_near_violation;
use crate::domain::state::State;
use crate::projection::license::expiry::{ends_in_lockout, expiry};
use crate::projection::select::fullness;

/// A warning is urgent if it is due within this many days.
pub const URGENT_DAYS: u64 = 7;

/// Returns the most urgent messages in these categories, most urgent first, and the total number of messages.
#[must_use]
pub fn worst(state: &State, categories: &[Category], limit: usize) -> (Vec<MessageView>, usize) {
    let mut worst = BTreeMap::new();
    let mut total = 0;
    for cause in causes(state, categories) {
        // Equally urgent causes keep their order.
        worst.insert((cause.category().rank(), Reverse(cause.urgency(state)), total), cause);
        total += 1;

        // There may be hundreds of thousands of causes, so they are not all held at once.
        if worst.len() > limit {
            worst.pop_last();
        }
    }
    (worst.into_values().map(|cause| cause.view(state)).collect(), total)
}

impl Cause<'_> {
    /// Returns a sort key within the cause's category. A larger one is more urgent.
    #[must_use]
    pub fn urgency(&self, state: &State) -> u128 {
        let today = state.calendar.today;
        match self {
            Cause::PoolOver { pool, quota } => fullness(pool.used.on(today), *quota),
            Cause::StackOver(stack) => fullness(stack.used.on(today), stack.quota_bytes),
            Cause::Exceeded(excess) => fullness(excess.used, excess.limit),
            Cause::Expiring(license, ..) | Cause::Expired(license, _) => {
                // An urgent lockout comes first, because it also stops the users of all other licenses. After that, the
                // earliest expiry is the most urgent.
                let expires = expiry(state, license);
                let is_urgent = expires <= state.now.plus_ms(URGENT_DAYS * DAY_MS);
                let comes_first = is_urgent && ends_in_lockout(state, license);
                (u128::from(comes_first) << u64::BITS) + u128::from(u64::MAX - expires.0)
            }
            Cause::Warnings { pool, warnings } => {
                match state.licensing.stacks.get(&pool.stack) {
                    // 1 of 2 warnings is more urgent than 3 of 5.
                    Some(stack) if stack.max_violations > 0 => {
                        let comes_first = u128::from(is_near_violation(stack, *warnings)) << (u128::BITS - 1);
                        comes_first | fullness(*warnings as u64, stack.max_violations.into())
                    }
                    // A stack whose limit is 0 never enforces it.
                    _ => 0,
                }
            }
            Cause::Violating { slaves, .. } => (*slaves).into(),
            Cause::GateClosed(pool) => pool.used.on(today).into(),
            Cause::Orphan(id) => state.slaves.get(id).map_or(0, |slave| slave.used.on(today).into()),
            Cause::Warned(_, day) => day.0.into(),
        }
    }
}

impl Category {
    /// Returns the category's rank, most urgent first: errors, closed gates, then today's overuse, which is only INFO
    /// but can still be corrected, then warnings.
    pub(super) const fn rank(self) -> usize {
        match self {
            Category::LicenseExpired => 0,
            Category::PoolViolatedSlaveCount => 1,
            Category::PoolGateClosed => 2,
            Category::StackOverQuota => 3,
            Category::PoolOverQuota => 4,
            Category::LimitExceeded => 5,
            Category::LicenseExpiring => 6,
            Category::PoolWarningCount => 7,
            Category::OrphanSlave => 8,
            Category::LicenseWindow => 9,
        }
    }
}
