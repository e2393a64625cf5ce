//! Attention items for the pools and stacks that were over their quota on their latest closed day.
//!
//! They have the same kinds as today's overages, which take their place. They are never urgent, because their day is over.

use std::cmp::Reverse;

use quartermaster_core::domain::pool;
use quartermaster_core::domain::state::State;
use quartermaster_core::projection::select::fullness;
use quartermaster_core::projection::status::overage::{self, Overage};
use quartermaster_presentation::health::{Advice as _, item, kinds, option};
use quartermaster_types::quantity::used_of;

use super::Scope;
use crate::native::schema::{AttentionItem, Remedy, Severity, Topic};

/// Returns the items about stacks, the worst first.
pub(super) fn of_stacks(state: &State, scope: &Scope<'_>) -> Vec<AttentionItem> {
    let past = overage::of_stacks(state).filter(|(stack, _)| stack.used.on(state.calendar.today) <= stack.quota_bytes);
    let to_item = |(id, overage): (&str, Overage)| {
        item(Severity::Warn, Topic::Stack, kinds::STACK_OVER_QUOTA, text("stack", id, overage))
            .next(
                "see which pool used the most, or add a license",
                &format!("usage history --top --day {}", overage.day),
            )
            .about(id)
            .offer(Remedy::InstallLicense, "")
    };
    worst_first(past.map(|(stack, overage)| (stack.id.as_str(), overage)), scope).map(to_item).collect()
}

/// Returns the items about pools, the worst first.
pub(super) fn of_pools(state: &State, scope: &Scope<'_>) -> Vec<AttentionItem> {
    let sized_sums = pool::sized_sums(state);
    let past = overage::of_pools(state)
        .filter(|(pool, _)| pool.used.on(state.calendar.today) <= pool::effective_quota(state, pool, &sized_sums));
    let to_item = |(name, overage): (&str, Overage)| {
        let command = format!("usage history --top {} --day {}", option("--pool", name), overage.day);
        item(Severity::Warn, Topic::Pool, kinds::POOL_OVER_QUOTA, text("pool", name, overage))
            .next("check that day's top consumers, or raise the quota", &command)
            .about(name)
            .offer(Remedy::RaiseQuota, name)
    };
    worst_first(past.map(|(pool, overage)| (pool.name.as_str(), overage)), scope).map(to_item).collect()
}

fn worst_first<'a>(
    overages: impl Iterator<Item = (&'a str, Overage)>,
    scope: &Scope<'_>,
) -> std::vec::IntoIter<(&'a str, Overage)> {
    let mut wanted: Vec<_> = overages.filter(|(name, _)| scope.includes(name)).collect();
    wanted.sort_by_key(|(_, overage)| Reverse(fullness(overage.usage.used_bytes, overage.usage.quota_bytes)));
    wanted.into_iter()
}

fn text(noun: &str, name: &str, Overage { day, usage, .. }: Overage) -> String {
    format!("{noun} {name} was over its quota on {day}: {}", used_of(usage.used_bytes, usage.quota_bytes))
}
