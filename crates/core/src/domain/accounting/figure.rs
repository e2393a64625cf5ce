//! The three figures of a pool's or a stack's day. Every view gets them from here.
//!
//! The *reported* figure is what arrived before the day was final. Nothing changes it afterwards, because signed reports
//! rest on it. The figure that is *counted* against the quota decides the day's warning. The *billed* one is what
//! somebody pays for.
//!
//! | change | reported | counted | billed |
//! |---|---|---|---|
//! | a report, until its day is final | yes | yes | yes |
//! | late usage | no | no | yes |
//! | the adjustment of a pool | no | no | yes |
//! | a figure that is set for a slave | no | if the net sum is negative | yes |
//! | an estimate for a slave | no | like a figure, unless the day had no usage | what reports have not replaced |
//! | the move of a slave's day | no | no | yes |
//!
//! | figure | views |
//! |---|---|
//! | reported | the vendors' APIs, the metrics of use, true-up reports, and the history by hour or by a dimension |
//! | counted | warnings, violations, forecasts and the replay of a dry run |
//! | billed | statements, renewals, gates, and the history by pool, stack or slave |

use super::adjustment::{self, Target};
use super::volume::Volume;
use super::withdrawal::{self, Meter};
use super::{correction, late_usage};
use crate::domain::event::DayUse;
use crate::domain::name::{Name, SlaveId};
use crate::domain::pool::PoolUid;
use crate::domain::state::State;
use crate::domain::time::Day;
use crate::domain::usage::day;

/// Returns the reported volume of a day, if it [exists](super::volume::exists).
#[must_use]
pub fn reported(state: &State, day: Day) -> Option<Volume> {
    let recent = if day == state.calendar.today {
        Some(Volume::from(&day::totals(state)))
    } else {
        state.usage.days.get(&day).map(Volume::from)
    };
    state.accounting.volume.on(day).map(|volume| Volume::clone(volume)).chain(recent).reduce(Volume::plus)
}

/// Returns the usage that counts against a day's quota: as reported, less what amendments have removed in total.
#[must_use]
pub fn counted(state: &State, day: Day, meter: &Meter, reported: DayUse) -> DayUse {
    let removed = correction::amended(state, day, meter).min(0);
    DayUse { used_bytes: reported.used_bytes.saturating_add_signed(removed), ..reported }
}

/// Returns true if a day whose reported usage exceeds its quota is within it as [`counted`].
#[must_use]
pub fn is_excused(state: &State, day: Day, meter: Meter) -> bool {
    if day != state.calendar.today {
        return withdrawal::is_withdrawn(state, day, meter);
    }
    correction::amended(state, day, &meter) < 0
        && meter.usage_in(&day::totals(state)).is_some_and(|reported| !counted(state, day, &meter, reported).is_over())
}

/// Returns the billed volume of a day, given the reported one.
#[must_use]
pub fn billed(state: &State, day: Day, reported: Volume) -> Volume {
    with_changes(state, reported, changes(state, day, day))
}

/// Returns the billed bytes of a pool on a day, given the reported ones.
#[must_use]
pub fn billed_to_pool(state: &State, day: Day, pool: Option<PoolUid>, reported: u64) -> u64 {
    let late = late_usage::of_pool(state, day, pool);
    reported.saturating_add(late).saturating_add_signed(manual_change(state, day, pool))
}

/// Returns the billed bytes of a stack on a day, given the reported ones.
#[must_use]
pub fn billed_to_stack(state: &State, day: Day, stack: &Name, reported: u64) -> u64 {
    let meter = Meter::Stack(stack.clone());
    let of_stack = changes(state, day, day).filter(|(target, _)| meter.includes(state, target.pool));
    reported.saturating_add_signed(of_stack.map(|(_, bytes)| bytes).fold(0, i64::saturating_add))
}

/// Returns the bytes of a slave's day after its corrections, in all pools, given the reported ones.
#[must_use]
pub fn billed_to_slave(state: &State, day: Day, slave: &SlaveId, reported: u64) -> u64 {
    let amendments = correction::of_slave(state, day, slave).filter_map(|one| one.set.as_ref());
    amendments.map(|set| set.bytes).fold(reported, u64::saturating_add_signed)
}

/// Returns the sum of a pool's adjustments and corrections on a day.
pub(super) fn manual_change(state: &State, day: Day, pool: Option<PoolUid>) -> i64 {
    let adjustments = adjustment::of_pool(state, day, pool).map(|one| one.bytes);
    adjustments.fold(correction::sum(state, day, pool), i64::saturating_add)
}

/// Returns every difference between the reported and the billed usage of a range of days.
pub fn changes(state: &State, from: Day, to: Day) -> impl Iterator<Item = (Target, i64)> {
    pool_changes(state, from, to).chain(slave_changes(state, from, to))
}

/// Returns the [`changes`] by late usage, and then those by adjustments.
pub fn pool_changes(state: &State, from: Day, to: Day) -> impl Iterator<Item = (Target, i64)> {
    let adjustments = adjustment::between(state, from, to).map(|one| (one.target.clone(), one.bytes));
    late_changes(state, from, to).chain(adjustments)
}

/// Returns the [`changes`] by corrections.
pub fn slave_changes(state: &State, from: Day, to: Day) -> impl Iterator<Item = (Target, i64)> {
    correction::effects(state, from, to).map(|effect| (effect.target, effect.bytes))
}

/// Returns the [`changes`] of a day whose slave is known: some of its late usage, and then its corrections.
pub fn changes_by_slave(state: &State, day: Day) -> impl Iterator<Item = (&SlaveId, Target, i64)> {
    let late = late_usage::of_slaves(state, day).map(move |(usage, bytes)| {
        (&usage.slave, Target { day, pool: usage.pool, index: None }, i64::try_from(bytes).unwrap_or(i64::MAX))
    });
    late.chain(correction::effects(state, day, day).map(|effect| (effect.slave, effect.target, effect.bytes)))
}

pub(super) fn late_changes(state: &State, from: Day, to: Day) -> impl Iterator<Item = (Target, i64)> {
    late_usage::counted(state, from, to).map(|late| (late.target.clone(), late.bytes))
}

/// Adds some of a day's [`changes`] to its volume.
#[must_use]
pub fn with_changes(state: &State, mut volume: Volume, changes: impl Iterator<Item = (Target, i64)>) -> Volume {
    // Additions go first, so that no intermediate result is negative.
    let mut changes: Vec<_> = changes.collect();
    changes.sort_by_key(|(_, bytes)| *bytes < 0);

    for (target, bytes) in changes {
        let add = |sum: &mut u64| *sum = sum.saturating_add_signed(bytes);
        let Some(pool) = target.pool else {
            add(&mut volume.unpooled_bytes);
            continue;
        };

        add(&mut volume.pool_mut(pool).bytes);
        if let Some(history) = state.pools.histories.get(&pool) {
            add(&mut volume.stack_mut(&history.stack, 0).used_bytes);
        }
    }
    volume
}
