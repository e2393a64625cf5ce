//! Sums up what the slaves with missing data may add to each stack's demand.
//!
//! A slave with a notice is assumed to have used as much as on its highest day that is still kept. Silent slaves count
//! with the highest day that they had together, because a host that has replaced another never ran beside it.

use std::collections::BTreeMap;

use quartermaster_types::api::MissingReason;

use super::missing_data::{self, Shortfall};
use crate::domain::accounting::{adjustment, figure};
use crate::domain::name::Name;
use crate::domain::state::State;
use crate::domain::time::Day;
use crate::domain::usage::day::first_kept;
use crate::projection::usage::UsageHistory;
use crate::projection::usage::breakdown::{Breakdown, By};

/// The bytes of some slaves, by day.
type UsageByDay<'a> = BTreeMap<&'a str, BTreeMap<Day, u64>>;

/// The missing data of one stack.
#[derive(Debug, Default)]
pub(super) struct Unreported {
    /// What the slaves may add to a day.
    pub(super) bytes: u64,
    /// The slaves that have a loss, in words.
    pub(super) losses: Option<String>,
    /// True if the gap of a counter spans a whole day.
    pub(super) has_long_gap: bool,
    /// A sentence for each reason why data may be missing.
    pub(super) notes: Vec<String>,
}

/// Returns the missing data of each of these stacks. A slave that was in no pool may belong to any of them.
pub(super) fn by_stack<'a>(
    state: &State,
    usage: &UsageHistory,
    stacks: impl Iterator<Item = &'a Name>,
    shortfalls: &[Shortfall<'_>],
) -> BTreeMap<Name, Unreported> {
    let stack_of = |shortfall: &Shortfall<'_>| Some(&state.pools.histories.get(&shortfall.pool(state)?)?.stack);
    let open = shortfalls.iter().filter(|shortfall| shortfall.reason != MissingReason::Forgotten);
    let placed: Vec<(Option<&Name>, Shortfall<'_>)> = open.map(|one| (stack_of(one), *one)).collect();
    let days = usage_by_day(state, usage, placed.iter().map(|(_, shortfall)| shortfall.slave));

    let of_stack = |stack: &Name| {
        let own = placed.iter().filter(|(other, _)| other.is_none_or(|other| other == stack));
        let own: Vec<Shortfall<'_>> = own.map(|(_, shortfall)| *shortfall).collect();
        Unreported {
            bytes: possible_bytes(&own, &days),
            losses: missing_data::loss_text(&own),
            has_long_gap: own.iter().any(|shortfall| !shortfall.is_loss() && shortfall.spans_whole_day()),
            notes: missing_data::possible_loss_notes(&own),
        }
    };
    stacks.map(|stack| (stack.clone(), of_stack(stack))).collect()
}

/// Returns the most that the slaves of these shortfalls may add to a day.
fn possible_bytes(shortfalls: &[Shortfall<'_>], days: &UsageByDay<'_>) -> u64 {
    let mut is_only_silent: BTreeMap<&str, bool> = BTreeMap::new();
    for shortfall in shortfalls {
        *is_only_silent.entry(shortfall.slave).or_insert(true) &= shortfall.reason == MissingReason::Silent;
    }

    let mut separate: u64 = 0;
    let mut joint: BTreeMap<Day, u64> = BTreeMap::new();
    for (slave, is_only_silent) in is_only_silent {
        if !is_only_silent {
            separate = separate.saturating_add(days[slave].values().copied().max().unwrap_or(0));
            continue;
        }
        for (day, bytes) in &days[slave] {
            let sum = joint.entry(*day).or_default();
            *sum = sum.saturating_add(*bytes);
        }
    }
    separate.saturating_add(joint.into_values().max().unwrap_or(0))
}

/// Returns the billed bytes of these slaves on each day that is kept.
fn usage_by_day<'a>(state: &State, usage: &UsageHistory, slaves: impl Iterator<Item = &'a str>) -> UsageByDay<'a> {
    // A slave keeps its last day with usage even after the history has dropped it.
    let last_day = |id: &str| {
        let slave = state.slaves.get(id)?;
        let day = slave.used.day;
        Some((day, figure::billed_to_slave(state, day, &slave.id, slave.used.on(day))))
    };
    let mut all: UsageByDay<'_> = slaves.map(|slave| (slave, last_day(slave).into_iter().collect())).collect();
    if all.is_empty() {
        return all;
    }

    let breakdown = Breakdown { state, usage, by: By::Slave, pools: None };
    for day in (first_kept(state).max(adjustment::first_day(state)).0..state.calendar.today.0).map(Day) {
        let Some(totals) = breakdown.totals(day) else { continue };
        for row in breakdown.rows(day, &totals) {
            if let Some(days) = all.get_mut(&*row.name) {
                days.insert(day, row.used_bytes.0);
            }
        }
    }
    all
}
