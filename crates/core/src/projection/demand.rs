//! How much of what is licensed was needed in a period, as a basis for renewals.

use std::collections::{BTreeMap, BTreeSet};

use super::statement::{Period, volume_on};
use crate::domain::name::Name;
use crate::domain::seat::history::SeatDay;
use crate::domain::state::State;
use crate::domain::time::Day;

/// The daily volume of a stack.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct StackDays {
    /// The bytes of each of the period's [days](Period::volume_days), including idle ones.
    pub bytes: Vec<u64>,
    /// The days on which the stack exceeded its quota.
    pub over: BTreeSet<Day>,
}

/// Returns the daily volume of the stacks that exist or were used in the period.
#[must_use]
pub fn stacks(state: &State, period: Period) -> BTreeMap<Name, StackDays> {
    let idle = StackDays { bytes: vec![0; period.volume_days(state).count()], over: BTreeSet::new() };
    let mut stacks: BTreeMap<_, _> = state.licensing.stacks.keys().map(|id| (id.clone(), idle.clone())).collect();
    for (nth, day) in period.volume_days(state).enumerate() {
        for volume in volume_on(state, day) {
            for (id, used) in &volume.stacks {
                let stack = stacks.entry(id.clone()).or_insert_with(|| idle.clone());
                stack.bytes[nth] = stack.bytes[nth].saturating_add(used.used_bytes);
                stack.over.extend(used.is_over().then_some(day));
            }
        }
    }
    stacks
}

/// Returns the statistics of each seat type for the days of the period on which it had any activity.
#[must_use]
pub fn seat_days(state: &State, period: Period) -> BTreeMap<&Name, Vec<&SeatDay>> {
    let mut types: BTreeMap<_, Vec<_>> = BTreeMap::new();
    let Some(first) = period.recent_days(state).next() else { return types };
    let later = state.seats.days.range((first, Name::default())..);
    for ((_, seat_type), statistics) in later.take_while(|((day, _), _)| *day <= period.to) {
        types.entry(seat_type).or_default().push(statistics);
    }
    types
}

/// Returns the smallest value such that it and all smaller values have at least `percent` of the total weight. This is
/// the nearest-rank percentile. `weighted` holds values with their weights, in ascending order of value.
#[must_use]
pub fn percentile(weighted: &[(u64, u64)], percent: u8) -> Option<u64> {
    let total: u128 = weighted.iter().map(|(_, weight)| u128::from(*weight)).sum();
    let mut covered = 0;
    let reached = weighted.iter().find(|(_, weight)| {
        covered += u128::from(*weight);
        covered * 100 >= total * u128::from(percent)
    });
    reached.map(|(value, _)| *value)
}
