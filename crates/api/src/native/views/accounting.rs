//! Converts adjustments, corrections and late usage to their API form.
//!
//! Statements show them all as a `UsageAdjustment`.

use std::collections::BTreeMap;

use quartermaster_core::domain::accounting::adjustment::{Adjustment, Target};
use quartermaster_core::domain::accounting::correction::{self as corrections, Amendment, Effect, SlaveDay};
use quartermaster_core::domain::accounting::late_usage::{CountedUsage, RefusedUsage};
use quartermaster_core::domain::accounting::settlement::Days;
use quartermaster_core::domain::pool::PoolUid;
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::time::Day;
use quartermaster_core::projection::slave::label;
use quartermaster_presentation::health::option;

use super::pool::pool_name;
use super::usage;
use crate::native::schema::UsageAdjustment;

fn change(target: &Target, pool: Option<String>, bytes: i64, reason: &str) -> UsageAdjustment {
    UsageAdjustment {
        day: target.day.into(),
        pool,
        index: target.index.as_ref().map(ToString::to_string),
        bytes,
        reason: reason.to_owned(),
        late: false,
        slave: None,
        moved: false,
        label: None,
        settle_with: None,
    }
}

pub(in crate::native) fn usage_adjustment(adjustment: &Adjustment) -> UsageAdjustment {
    let Adjustment { target, pool_name, bytes, reason } = adjustment;
    change(target, target.pool.is_some().then(|| pool_name.to_string()), *bytes, reason)
}

/// Returns the effects of the corrections of some days. A figure that changes nothing has one too, such as 0 bytes for a
/// missed night, because it settles its day and can be undone.
pub(in crate::native) fn listed_corrections(state: &State, from: Day, to: Day) -> impl Iterator<Item = Effect<'_>> {
    corrections::between(state, from, to).flat_map(|one| {
        let SlaveDay { day, ref slave, pool } = one.usage;
        let is_replaced = |set: &Amendment| set.is_estimate() && one.reported > 0;
        let unchanged = one.set.as_ref().filter(|set| set.bytes == 0 && !is_replaced(set)).map(|set| {
            let target = Target { day, pool, index: set.index.clone() };
            Effect { target, slave, bytes: 0, counted: 0, is_move: false, author: &set.author }
        });
        unchanged.into_iter().chain(one.effects())
    })
}

pub(in crate::native) fn correction(state: &State, effect: &Effect<'_>) -> UsageAdjustment {
    let Effect { target, slave, bytes, counted: _, is_move, author } = effect;
    UsageAdjustment {
        slave: Some(slave.to_string()),
        moved: *is_move,
        label: own_label(state, slave),
        ..change(target, name_of(state, target.pool), *bytes, &author.reason)
    }
}

/// Returns a slave's label, unless that is its GUID.
pub(in crate::native) fn own_label(state: &State, id: &str) -> Option<String> {
    Some(label(state, id)).filter(|label| *label != id).map(str::to_owned)
}

pub(in crate::native) fn name_of(state: &State, pool: Option<PoolUid>) -> Option<String> {
    pool_name(state, pool?).map(ToString::to_string)
}

pub(in crate::native) fn counted_usage(state: &State, late: &CountedUsage) -> UsageAdjustment {
    UsageAdjustment { late: true, ..change(&late.target, name_of(state, late.target.pool), late.bytes, "late usage") }
}

/// Sums refused reports by day, pool, slave and reason.
pub(in crate::native) fn refused_usage<'a>(
    state: &State,
    all: impl Iterator<Item = &'a RefusedUsage>,
) -> Vec<UsageAdjustment> {
    let mut sums: BTreeMap<_, u64> = BTreeMap::new();
    for refused in all {
        // An entry with 0 bytes stands for refusals that were too many to store individually.
        let reason = if refused.bytes == 0 {
            "more late usage was refused than can be listed".to_owned()
        } else {
            format!("late usage of slave {} was refused: {}", refused.slave, usage::reason(&refused.reason))
        };
        let sum = sums.entry((refused.day, refused.pool, reason, &refused.slave)).or_default();
        *sum = sum.saturating_add(refused.bytes);
    }

    let rows = sums.into_iter().map(|((day, pool, reason, slave), bytes)| {
        let bytes = i64::try_from(bytes).unwrap_or(i64::MAX);
        UsageAdjustment {
            late: true,
            slave: (bytes > 0).then(|| slave.to_string()),
            label: own_label(state, slave),
            settle_with: Some(settle_command(slave, Days::only(day))),
            ..change(&Target { day, pool, index: None }, name_of(state, pool), bytes, &reason)
        }
    });
    rows.collect()
}

/// Returns the command that accepts some days of a slave.
pub(in crate::native) fn settle_command(slave: &str, days: Days) -> String {
    adjust_command(days, &option("--slave", slave), "--add 0B")
}

/// Returns a `usage adjust` command. `whose` and `change` are its options.
pub(in crate::native) fn adjust_command(Days { from, to }: Days, whose: &str, change: &str) -> String {
    let days = if from < to { format!("--from {from} --to {to}") } else { format!("--day {from}") };
    format!("quartermaster usage adjust {days} {whose} {change} --reason TEXT")
}

/// Returns the option of `usage adjust` that selects a pool, or the slaves without one.
pub(in crate::native) fn pool_option(name: Option<&str>) -> String {
    name.map_or_else(|| "--no-pool".to_owned(), |name| option("--pool", name))
}
