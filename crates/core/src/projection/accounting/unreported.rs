//! Sums up what the slaves with missing data may add to each stack's demand.
//!
//! Such a slave is assumed to have used as much as on its highest day that is still kept.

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

/// The missing data of one stack.
#[derive(Debug, Default)]
pub(super) struct Unreported {
    /// The sum of the slaves' highest days.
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
    let highest = highest_days(state, usage, placed.iter().map(|(_, shortfall)| shortfall.slave));

    let of_stack = |stack: &Name| {
        let own = placed.iter().filter(|(other, _)| other.is_none_or(|other| other == stack));
        let own: Vec<Shortfall<'_>> = own.map(|(_, shortfall)| *shortfall).collect();
        let by_slave: BTreeMap<&str, u64> = own.iter().map(|one| (one.slave, highest[one.slave])).collect();
        Unreported {
            bytes: by_slave.into_values().fold(0, u64::saturating_add),
            losses: missing_data::loss_text(&own),
            has_long_gap: own.iter().any(|shortfall| !shortfall.is_loss() && shortfall.spans_whole_day()),
            notes: missing_data::possible_loss_notes(&own),
        }
    };
    stacks.map(|stack| (stack.clone(), of_stack(stack))).collect()
}

/// Returns the billed bytes of each slave's highest day.
fn highest_days<'a>(
    state: &State,
    usage: &UsageHistory,
    slaves: impl Iterator<Item = &'a str>,
) -> BTreeMap<&'a str, u64> {
    // A slave keeps its last day with usage even after the history has dropped it.
    let last_day = |id: &str| {
        let slave = state.slaves.get(id)?;
        Some(figure::billed_to_slave(state, slave.used.day, &slave.id, slave.used.on(slave.used.day)))
    };
    let mut highest: BTreeMap<&str, u64> = slaves.map(|slave| (slave, last_day(slave).unwrap_or(0))).collect();
    if highest.is_empty() {
        return highest;
    }

    let breakdown = Breakdown { state, usage, by: By::Slave, pools: None };
    for day in (first_kept(state).max(adjustment::first_day(state)).0..state.calendar.today.0).map(Day) {
        let Some(totals) = breakdown.totals(day) else { continue };
        for row in breakdown.rows(day, &totals) {
            if let Some(bytes) = highest.get_mut(&*row.name) {
                *bytes = row.used_bytes.0.max(*bytes);
            }
        }
    }
    highest
}
