//! Attention items for the pools and stacks that were over their quota on their latest closed day.
//!
//! They have the same kinds as today's overages, which take their place. They are never urgent, because their day is over.

use std::cmp::Reverse;

use quartermaster_core::domain::pool;
use quartermaster_core::domain::state::State;
use quartermaster_core::projection::select::fullness;
use quartermaster_core::projection::status::overage::{self, Overage};
use quartermaster_presentation::health::{ItemBuilder as _, Kind, item, kinds, option};
use quartermaster_types::quantity::used_of;

use super::Scope;
use crate::native::schema::{AttentionItem, Remedy, Severity, Topic};

/// A pool or stack with an overage, and its figures of today.
struct Subject<'a> {
    name: &'a str,
    overage: Overage,
    used_today: u64,
    quota_today: u64,
}

/// Returns the items about stacks, the worst first.
pub(super) fn of_stacks(state: &State, scope: &Scope<'_>) -> Vec<AttentionItem> {
    let stacks = overage::of_stacks(state).map(|(stack, overage)| Subject {
        name: &stack.id,
        overage,
        used_today: stack.used.on(state.calendar.today),
        quota_today: stack.quota_bytes,
    });

    let to_item = |stack: Subject<'_>| {
        let warning = stack.warning(Topic::Stack, kinds::STACK_OVER_QUOTA);
        let command = format!("usage history --top --day {}", stack.overage.day);
        match stack.step_if_resolved() {
            Some(step) => warning.next(step, &command),
            None => warning
                .next("see which pool used the most, or add a license", &command)
                .offer(Remedy::InstallLicense, ""),
        }
    };
    worst_first(stacks, scope).map(to_item).collect()
}

/// Returns the items about pools, the worst first.
pub(super) fn of_pools(state: &State, scope: &Scope<'_>) -> Vec<AttentionItem> {
    let sized_sums = pool::sized_sums(state);
    let pools = overage::of_pools(state).map(|(pool, overage)| Subject {
        name: &pool.name,
        overage,
        used_today: pool.used.on(state.calendar.today),
        quota_today: pool::effective_quota(state, pool, &sized_sums),
    });

    let to_item = |pool: Subject<'_>| {
        let warning = pool.warning(Topic::Pool, kinds::POOL_OVER_QUOTA);
        let command = format!("usage history --top {} --day {}", option("--pool", pool.name), pool.overage.day);
        match pool.step_if_resolved() {
            Some(step) => warning.next(step, &command),
            None => warning
                .next("check that day's top consumers, or raise the quota", &command)
                .offer(Remedy::RaiseQuota, pool.name),
        }
    };
    worst_first(pools, scope).map(to_item).collect()
}

/// Leaves out the subjects that are also over their quota today.
fn worst_first<'a>(subjects: impl Iterator<Item = Subject<'a>>, scope: &Scope<'_>) -> std::vec::IntoIter<Subject<'a>> {
    let is_wanted = |subject: &Subject<'_>| subject.used_today <= subject.quota_today && scope.includes(subject.name);
    let mut wanted: Vec<_> = subjects.filter(is_wanted).collect();
    wanted
        .sort_by_key(|Subject { overage, .. }| Reverse(fullness(overage.usage.used_bytes, overage.usage.quota_bytes)));
    wanted.into_iter()
}

impl Subject<'_> {
    fn warning(&self, topic: Topic, kind: &Kind) -> AttentionItem {
        let Overage { day, usage, .. } = self.overage;
        let amounts = used_of(usage.used_bytes, usage.quota_bytes);
        let text = format!("{topic} {} was over its quota on {day}: {amounts}", self.name);
        AttentionItem { day: Some(day.into()), ..item(Severity::Warn, topic, kind, text).about(self.name) }
    }

    /// Returns the next step if the quota has since been raised far enough, so that only waiting is left.
    const fn step_if_resolved(&self) -> Option<&'static str> {
        if self.quota_today < self.overage.usage.used_bytes {
            return None;
        }

        // An overage stays until a later day with usage has closed, or its own day is final.
        Some(if self.used_today > 0 {
            "today's quota would cover that day; this warning ends at midnight"
        } else {
            "today's quota would cover that day; this warning ends by itself within three days"
        })
    }
}
