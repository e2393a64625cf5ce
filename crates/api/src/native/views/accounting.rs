//! Converts usage adjustments to their API form.

use quartermaster_core::domain::accounting::adjustment::Adjustment;

use crate::native::schema::UsageAdjustment;

pub(in crate::native) fn usage_adjustment(adjustment: &Adjustment) -> UsageAdjustment {
    let Adjustment { target, pool_name, bytes, reason } = adjustment;
    UsageAdjustment {
        day: target.day.into(),
        pool: target.pool.is_some().then(|| pool_name.to_string()),
        index: target.index.as_ref().map(ToString::to_string),
        bytes: *bytes,
        reason: reason.to_string(),
    }
}
