//! `PUT /usage/adjustments`: corrects the usage of a day.

use quartermaster_core::domain::accounting::adjustment::{self, AdjustUsage, Adjustment};
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::rules::Rules;
use quartermaster_core::domain::time::Day;
use quartermaster_core::projection::usage::Dimension;
use quartermaster_types::quantity::volume;

use super::{Call, Result, bad_body, done, period};
use crate::api::error::BadRequest;
use crate::api::native::schema::{NewAdjustment, UsageAdjustment};
use crate::api::submit::{needs_upgrade, origin};
use crate::api::truncate;

pub(in crate::api::native) async fn put(call: &mut Call) -> Result {
    let (request, body) = call.json::<NewAdjustment>().await?;
    let state = &call.view().state;
    if !state.rules.has_adjustments() {
        return Err(needs_upgrade("adjusting usage").into());
    }

    let reason = origin(&call.head)?.reason;
    if reason.is_empty() {
        let what = "an adjustment requires a reason (--reason on the command line)".to_owned();
        return Err(BadRequest::BadHeader { name: "Quartermaster-Reason", what }.into());
    }

    let day = period::day_of(request.day);
    let first = adjustment::first_day(state);
    if day < first || day > state.calendar.today {
        return Err(bad_body(format!("the day must be between {first} and today, {}", state.calendar.today)));
    }
    check_index(call, day, &request)?;

    let NewAdjustment { pool, index, bytes, .. } = request;
    let adjust = AdjustUsage { day, pool: pool.map(Into::into), index: index.map(Into::into), bytes, reason };
    call.submit(Command::AdjustUsage(Box::new(adjust)), &body).await.map(|_| done())
}

/// Catches a misspelled index. The state machine cannot, because it has no totals by index.
fn check_index(call: &Call, day: Day, request: &NewAdjustment) -> Result<()> {
    let Some(index) = &request.index else { return Ok(()) };
    let reported = call.view().usage.on(day, Dimension::Index).get(index.as_str()).copied().unwrap_or(0);
    if request.bytes < 0 && request.bytes.unsigned_abs() > reported {
        return Err(bad_body(format!("index {:?} has only {} on {day}", truncate(index), volume(reported))));
    }
    Ok(())
}

pub(in crate::api::native) fn view(adjustment: &Adjustment) -> UsageAdjustment {
    let Adjustment { target, pool_name, bytes, reason } = adjustment;
    UsageAdjustment {
        day: target.day.into(),
        pool: target.pool.is_some().then(|| pool_name.to_string()),
        index: target.index.as_ref().map(ToString::to_string),
        bytes: *bytes,
        reason: reason.to_string(),
    }
}
