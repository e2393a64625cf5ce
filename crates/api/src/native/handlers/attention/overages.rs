//! Findings about the pools and stacks that were over their quota on a closed day that is not final.
//!
//! They have the same kinds as today's overages, which take their place. They are never urgent, because their day is over.

use std::cmp::Reverse;

use quartermaster_core::domain::pool::{self, Pool};
use quartermaster_core::domain::state::State;
use quartermaster_core::projection::select::fullness;
use quartermaster_core::projection::status::overage::{self, Overage};
use quartermaster_presentation::health::{Advice, Fact, Finding, kinds};
use quartermaster_types::quantity::used_of;

use super::volume::{Need, more_volume, top_consumers};
use crate::native::schema::Topic;

/// A pool or stack with an overage, and its figures of today.
struct Subject<'a> {
    name: &'a str,
    /// `None` for a stack.
    pool: Option<&'a Pool>,
    overage: Overage,
    used_today: u64,
    quota_today: u64,
}

/// Returns the findings about stacks and then those about pools, each with the worst first.
pub(super) fn findings(state: &State) -> impl Iterator<Item = Finding<'_>> {
    let today = state.calendar.today;
    let stacks = overage::of_stacks(state).map(|(stack, overage)| Subject {
        name: &stack.id,
        pool: None,
        overage,
        used_today: stack.used.on(today),
        quota_today: stack.quota_bytes,
    });
    let sized_sums = pool::sized_sums(state);
    let pools = overage::of_pools(state).map(|(pool, overage)| Subject {
        name: &pool.name,
        pool: Some(pool),
        overage,
        used_today: pool.used.on(today),
        quota_today: pool::effective_quota(state, pool, &sized_sums),
    });

    // They are sorted instead of ranked, so that all of them follow today's overages.
    let mut subjects: Vec<_> =
        stacks.chain(pools).filter(|subject| subject.used_today <= subject.quota_today).collect();
    subjects.sort_by_key(|Subject { pool, overage: Overage { usage, .. }, .. }| {
        (pool.is_some(), Reverse(fullness(usage.used_bytes, usage.quota_bytes)))
    });
    subjects.into_iter().map(|subject| subject.finding(state))
}

impl<'a> Subject<'a> {
    fn finding(self, state: &'a State) -> Finding<'a> {
        let Subject { name, pool, overage: Overage { day, usage, .. }, .. } = self;
        let (kind, topic) = match pool {
            Some(_) => (kinds::POOL_OVER_QUOTA, Topic::Pool),
            None => (kinds::STACK_OVER_QUOTA, Topic::Stack),
        };

        Fact { day: Some(day.into()), ..Fact::new(kind, topic).about(name) }.worded(move || {
            // If the quota has since been raised far enough, only waiting is left.
            let advice = if self.quota_today < usage.used_bytes {
                more_volume(state, topic, name, Need::OverOn(day))
            } else {
                let step = "today's quota would cover that day; this warning ends by itself within three days";
                Advice::new(step, &top_consumers(pool, Some(day)))
            };
            let amounts = used_of(usage.used_bytes, usage.quota_bytes);
            (format!("{topic} {name} was over its quota on {day}: {amounts}"), advice)
        })
    }
}
