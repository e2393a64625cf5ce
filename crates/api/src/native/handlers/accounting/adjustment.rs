//! `PUT /usage/adjustments`: corrects the usage of a day.
//!
//! An adjustment adds or subtracts bytes for a day and a pool, and optionally for an index. It replaces any earlier
//! adjustment for the same day, pool and index, and 0 bytes removes it. The checks here catch likely mistakes before
//! the command is submitted.

use quartermaster_core::domain::accounting::adjustment::{self, AdjustUsage};
use quartermaster_core::domain::accounting::{correction, figure};
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::name::Name;
use quartermaster_core::domain::time::Day;
use quartermaster_core::projection::usage::Dimension;
use quartermaster_presentation::refusal_messages::truncate;
use quartermaster_types::quantity::volume;

use super::period;
use crate::error::BadRequest;
use crate::native::handlers::{Call, Result, bad_body, done};
use crate::native::schema::{NewAdjustment, UsageAdjustment};
use crate::native::views::accounting::{name_of, usage_adjustment};
use crate::submit::origin;

pub(in crate::native) async fn put(call: &mut Call) -> Result {
    let (request, body) = call.json::<NewAdjustment>().await?;
    let state = &call.view().state;

    let day = period::day_of(request.day);
    let command = Command::AdjustUsage(Box::new(AdjustUsage {
        day,
        pool: request.pool.as_deref().map(Into::into),
        index: request.index.as_deref().map(Into::into),
        bytes: request.bytes,
        reason: required_reason(call)?,
    }));

    let first = adjustment::first_day(state);
    if day < first || day > state.calendar.today {
        return Err(bad_body(format!("the day must be between {first} and today, {}", state.calendar.today)));
    }
    check_others(call, day, &request)?;
    if let Some(index) = &request.index {
        let all = adjustment::between(state, day, day).map(usage_adjustment);
        let replaced = all.filter(|old| old.index == request.index && old.pool == request.pool).map(|old| old.bytes);
        check_index(call, day, index, replaced.fold(0, i64::saturating_add), request.bytes.min(0).unsigned_abs())?;
    }

    // An older command takes the corrections in a statement for an adjustment that this request replaces.
    let has_corrections =
        correction::effects(state, day, day).any(|effect| name_of(state, effect.target.pool) == request.pool);

    call.submit(command, &body).await?;
    if !has_corrections {
        return Ok(done());
    }
    Ok(done().with_warning("this pool and day also have corrections of slaves, which this has not replaced or removed"))
}

/// Returns the request's reason, which statements will show.
pub(super) fn required_reason(call: &Call) -> Result<Name> {
    let reason = origin(&call.head)?.reason;
    if reason.is_empty() {
        let what = "an adjustment requires a reason (--reason on the command line)".to_owned();
        return Err(BadRequest::BadHeader { name: "Quartermaster-Reason", what }.into());
    }
    Ok(reason)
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
/// misspelled. The state machine cannot check this, because it has no totals by index. `replaced` is the earlier change
/// that the request replaces.
pub(super) fn check_index(call: &Call, day: Day, index: &str, replaced: i64, subtracted: u64) -> Result<()> {
    let reported = call.view().usage.on(day, Dimension::Index).get(index).copied().unwrap_or(0);
    let changes = figure::changes(&call.view().state, day, day);
    let of_index = changes.filter(|(target, _)| target.index.as_deref() == Some(index)).map(|(_, bytes)| bytes);
    let available = reported.saturating_add_signed(of_index.fold(0, i64::saturating_add).saturating_sub(replaced));

    if subtracted > available {
        return Err(bad_body(format!("index {:?} has only {} on {day}", truncate(index), volume(available))));
    }
    Ok(())
}
