//! Converts adjustments, corrections and late usage to their API form.
//!
//! Statements show them all as a `UsageAdjustment`.

use std::collections::BTreeMap;

use quartermaster_core::domain::accounting::adjustment::Adjustment;
use quartermaster_core::domain::accounting::correction::Effect;
use quartermaster_core::domain::accounting::late_usage::{CountedUsage, RefusedUsage};
use quartermaster_core::domain::pool::PoolUid;
use quartermaster_core::domain::state::State;

use super::pool::pool_name;
use super::usage;
use crate::native::schema::UsageAdjustment;

pub(in crate::native) fn usage_adjustment(adjustment: &Adjustment) -> UsageAdjustment {
    let Adjustment { target, pool_name, bytes, reason } = adjustment;
    UsageAdjustment {
        day: target.day.into(),
        pool: target.pool.is_some().then(|| pool_name.to_string()),
        index: target.index.as_ref().map(ToString::to_string),
        bytes: *bytes,
        reason: reason.to_string(),
        late: false,
        slave: None,
        moved: false,
    }
}

pub(in crate::native) fn correction(state: &State, effect: Effect<'_>) -> UsageAdjustment {
    let Effect { target, slave, bytes, is_move, author } = effect;
    UsageAdjustment {
        day: target.day.into(),
        pool: name_of(state, target.pool),
        index: target.index.map(Into::into),
        bytes,
        reason: author.reason.to_string(),
        late: false,
        slave: Some(slave.to_string()),
        moved: is_move,
    }
}

pub(in crate::native) fn name_of(state: &State, pool: Option<PoolUid>) -> Option<String> {
    pool_name(state, pool?).map(ToString::to_string)
}

pub(in crate::native) fn counted_usage(state: &State, late: &CountedUsage) -> UsageAdjustment {
    UsageAdjustment {
        day: late.target.day.into(),
        pool: name_of(state, late.target.pool),
        index: late.target.index.as_ref().map(ToString::to_string),
        bytes: late.bytes,
        reason: "late usage".to_owned(),
        late: true,
        slave: None,
        moved: false,
    }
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
        let sum = sums.entry((refused.day, refused.pool, reason)).or_default();
        *sum = sum.saturating_add(refused.bytes);
    }

    let rows = sums.into_iter().map(|((day, pool, reason), bytes)| UsageAdjustment {
        day: day.into(),
        pool: name_of(state, pool),
        index: None,
        bytes: i64::try_from(bytes).unwrap_or(i64::MAX),
        reason,
        late: true,
        slave: None,
        moved: false,
    });
    rows.collect()
}
