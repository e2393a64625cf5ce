//! `PUT /usage/adjustments`: corrects the usage of a day.
//!
//! An adjustment adds or subtracts bytes for a day and a pool, and optionally for an index. It replaces any earlier
//! adjustment for the same day, pool and index, and 0 bytes removes it. The checks here catch likely mistakes before
//! the command is submitted.

use quartermaster_core::domain::accounting::adjustment::{self, AdjustUsage};
use quartermaster_core::domain::accounting::late_usage;
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::time::Day;
use quartermaster_core::projection::usage::Dimension;
use quartermaster_presentation::refusal_messages::truncate;
use quartermaster_replica::check_rules_version;
use quartermaster_types::quantity::volume;

use super::period;
use crate::error::BadRequest;
use crate::native::handlers::{Call, Result, bad_body, done};
use crate::native::schema::{NewAdjustment, UsageAdjustment};
use crate::native::views::accounting::usage_adjustment;
use crate::submit::origin;

pub(in crate::native) async fn put(call: &mut Call) -> Result {
    let (request, body) = call.json::<NewAdjustment>().await?;
    let state = &call.view().state;

    let reason = origin(&call.head)?.reason;
    let day = period::day_of(request.day);
    let command = Command::AdjustUsage(Box::new(AdjustUsage {
        day,
        pool: request.pool.as_deref().map(Into::into),
        index: request.index.as_deref().map(Into::into),
        bytes: request.bytes,
        reason: reason.clone(),
    }));

    // If the cluster needs an upgrade to support adjustments, say so first. Such a cluster lacks the data that the
    // checks below read, so their errors would mislead.
    check_rules_version(state.rules, &command)?;
    if reason.is_empty() {
        let what = "an adjustment requires a reason (--reason on the command line)".to_owned();
        return Err(BadRequest::BadHeader { name: "Quartermaster-Reason", what }.into());
    }

    let first = adjustment::first_day(state);
    if day < first || day > state.calendar.today {
        return Err(bad_body(format!("the day must be between {first} and today, {}", state.calendar.today)));
    }
    check_others(call, day, &request)?;
    check_index(call, day, &request)?;

    call.submit(command, &body).await.map(|_| done())
}

/// Rejects a request that is probably meant to replace or remove an adjustment, but names another index.
fn check_others(call: &Call, day: Day, request: &NewAdjustment) -> Result<()> {
    let all = adjustment::between(&call.view().state, day, day).map(usage_adjustment);
    let of_pool: Vec<UsageAdjustment> = all.filter(|other| other.pool == request.pool).collect();
    let Some(other) = of_pool.first() else { return Ok(()) };

    // The pool already has an adjustment on this day. The request may replace it, or add one if both name an index.
    let is_replacement = of_pool.iter().any(|other| other.index == request.index);
    let adds_an_index = request.bytes != 0 && request.index.is_some() && other.index.is_some();
    if is_replacement || adds_an_index {
        return Ok(());
    }

    let description =
        other.index.as_ref().map_or("without an index".to_owned(), |index| format!("for index {:?}", truncate(index)));
    Err(bad_body(format!("the pool has an adjustment {description} on {day}; change or undo that one")))
}

/// Rejects a request that subtracts more than its index has on that day, which usually means that the name is
/// misspelled. The state machine cannot check this, because it has no totals by index.
fn check_index(call: &Call, day: Day, request: &NewAdjustment) -> Result<()> {
    let Some(index) = &request.index else { return Ok(()) };
    let reported = call.view().usage.on(day, Dimension::Index).get(index.as_str()).copied().unwrap_or(0);

    // This pool's own adjustment does not count, because the request replaces it.
    let all = adjustment::between(&call.view().state, day, day).map(usage_adjustment);
    let of_other_pools = all.filter(|other| other.index == request.index && other.pool != request.pool);
    let late = late_usage::counted(&call.view().state, day, day);
    let of_index = late.filter(|late| late.target.index.as_deref() == Some(index.as_str()));
    let changes = of_other_pools.map(|other| other.bytes).chain(of_index.map(|late| late.bytes));
    let available = reported.saturating_add_signed(changes.fold(0, i64::saturating_add));

    if request.bytes < 0 && request.bytes.unsigned_abs() > available {
        return Err(bad_body(format!("index {:?} has only {} on {day}", truncate(index), volume(available))));
    }
    Ok(())
}
