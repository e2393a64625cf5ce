//! Selects the most urgent messages, without building the others.
//!
//! A `Cause` is much cheaper than its message's text. Causes are ranked by category, and then by a measure that suits
//! the category, such as the share of the quota that is used (`fullness`). Only the best of them are turned into
//! messages.

use std::cmp::Reverse;

use quartermaster_types::duration::DAY_MS;

use super::{Category, Cause, MessageView, causes};
use crate::domain::license::warning::is_near_violation;
use crate::domain::state::State;
use crate::projection::license::expiry::ends_in_lockout;
use crate::projection::select::fullness;

/// A warning is urgent if it is due within this many days.
pub const URGENT_DAYS: u64 = 7;

/// The most urgent messages of a category.
#[derive(Debug)]
pub struct Shortlist {
    /// The messages, most urgent first.
    pub messages: Vec<MessageView>,
    /// The number of all messages in the category.
    pub total: usize,
}

/// Returns the most urgent messages in these categories, most urgent first, and the total number of messages.
#[must_use]
pub fn worst(state: &State, categories: &[Category], limit: usize) -> (Vec<MessageView>, usize) {
    let rankings = rank(state, causes(state, categories), limit);
    let total = rankings.iter().map(|ranking| ranking.total).sum();
    let causes = rankings.into_iter().flat_map(|ranking| ranking.candidates);
    (causes.take(limit).map(|candidate| candidate.cause.view(state)).collect(), total)
}

/// Returns up to `limit` messages of each category that has any, most severe category first. `is_wanted` selects them by
/// the name or id of their license, pool, slave or stack.
#[must_use]
pub fn by_category(
    state: &State,
    categories: &[Category],
    limit: usize,
    is_wanted: &dyn Fn(&str) -> bool,
) -> Vec<Shortlist> {
    let wanted = causes(state, categories).filter(|cause| match cause.license() {
        Some(id) => is_wanted(&hex::encode(id)),
        None => is_wanted(cause.names().into_iter().find(|name| !name.is_empty()).unwrap_or_default()),
    });

    let mut shortlists = Vec::new();
    for Ranking { candidates, total } in rank(state, wanted, limit) {
        if total > 0 {
            let messages = candidates.into_iter().map(|candidate| candidate.cause.view(state)).collect();
            shortlists.push(Shortlist { messages, total });
        }
    }
    shortlists
}

/// The most urgent causes of one category.
#[derive(Default)]
struct Ranking<'a> {
    candidates: Vec<Candidate<'a>>,
    total: usize,
}

struct Candidate<'a> {
    urgency: u128,
    cause: Cause<'a>,
}

impl Ranking<'_> {
    /// Sorts the candidates, and drops those beyond `limit`. Equally urgent ones keep their order.
    fn trim(&mut self, limit: usize) {
        self.candidates.sort_by_key(|candidate| Reverse(candidate.urgency));
        self.candidates.truncate(limit);
    }
}

/// Returns the `limit` most urgent causes of each category, most severe category first.
fn rank<'a>(
    state: &State,
    causes: impl Iterator<Item = Cause<'a>>,
    limit: usize,
) -> [Ranking<'a>; Category::ALL.len()] {
    let mut rankings = Category::ALL.map(|_| Ranking::default());
    for cause in causes {
        let ranking = &mut rankings[cause.category().rank()];
        ranking.candidates.push(Candidate { urgency: cause.urgency(state), cause });
        ranking.total += 1;

        // There may be hundreds of thousands of causes, so they are not all held at once.
        if ranking.candidates.len() > limit.saturating_mul(2) {
            ranking.trim(limit);
        }
    }

    for ranking in &mut rankings {
        ranking.trim(limit);
    }
    rankings
}

impl Cause<'_> {
    /// Returns a sort key within the cause's category. A larger one is more urgent.
    fn urgency(&self, state: &State) -> u128 {
        let today = state.calendar.today;
        match self {
            Cause::PoolOver { pool, quota } => fullness(pool.used.on(today), *quota),
            Cause::StackOver(stack) => fullness(stack.used.on(today), stack.quota_bytes),
            Cause::Exceeded(excess) => fullness(excess.used, excess.limit),
            Cause::Expiring(license, ..) | Cause::Expired(license, _) => {
                // An urgent lockout comes first, because it also stops the users of all other licenses. After that, the
                // earliest expiry is the most urgent.
                let is_urgent = license.expires <= state.now.plus_ms(URGENT_DAYS * DAY_MS);
                let comes_first = is_urgent && ends_in_lockout(state, license);
                (u128::from(comes_first) << u64::BITS) + u128::from(u64::MAX - license.expires.0)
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
    const fn rank(self) -> usize {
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
