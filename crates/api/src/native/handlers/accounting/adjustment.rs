//! `PUT /usage/adjustments`: corrects the usage of a day, or settles days without changing it.
//!
//! An adjustment adds or subtracts bytes for a day and a pool, and optionally for an index. It replaces any earlier
//! adjustment for the same day, pool and index, and 0 bytes removes it. The checks here catch likely mistakes before
//! the command is submitted.

use quartermaster_core::domain::accounting::acceptance::{self, AcceptLosses, ReopenLosses};
use quartermaster_core::domain::accounting::adjustment::{self, AdjustUsage};
use quartermaster_core::domain::accounting::settlement::{Days, SettleUsage};
use quartermaster_core::domain::accounting::{correction, figure, late_usage, notice, silence};
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::name::Name;
use quartermaster_core::domain::slave::spelling::known_as;
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::time::Day;
use quartermaster_core::projection::accounting::entries;
use quartermaster_core::projection::usage::Dimension;
use quartermaster_presentation::health::option;
use quartermaster_presentation::refusal_messages::truncate;
use quartermaster_types::quantity::volume;

use super::period;
use crate::error::BadRequest;
use crate::native::handlers::{Call, Result, bad_body, done, missing};
use crate::native::schema::{NewAdjustment, UsageAdjustment};
use crate::native::views::accounting::{name_of, pool_option, usage_adjustment};
use crate::submit::origin;

pub(in crate::native) async fn put(call: &mut Call) -> Result {
    let (request, body) = call.json::<NewAdjustment>().await?;
    let state = &call.view().state;

    let days = Days { from: period::day_of(request.day), to: period::day_of(request.to.unwrap_or(request.day)) };
    let adjust = AdjustUsage {
        day: days.from,
        pool: request.pool.as_deref().map(Into::into),
        index: request.index.as_deref().map(Into::into),
        bytes: request.bytes,
        reason: required_reason(call)?,
    };
    check_fields(state, &request, days)?;
    if let Some(slave) = &request.slave {
        let command = of_slave(state, slave, days, adjust.reason, request.reopen)?;
        return call.submit(command, &body).await.map(|_| done());
    }
    if request.settle == Some(true) {
        let command = Command::SettleUsage(SettleUsage { days, pool: adjust.pool });
        return call.submit(command, &body).await.map(|_| done());
    }

    let day = days.from;
    let of_day = adjustment::between(state, day, day).map(usage_adjustment);
    let of_pool: Vec<UsageAdjustment> = of_day.filter(|other| other.pool == request.pool).collect();
    let has_refusals = late_usage::refused(state, day, day).any(|refused| name_of(state, refused.pool) == request.pool);
    check_others(&of_pool, &request, has_refusals)?;
    if let Some(index) = &request.index {
        let replaced = of_pool.iter().filter(|old| old.index == request.index).map(|old| old.bytes);
        check_index(call, day, index, replaced.fold(0, i64::saturating_add), request.bytes.min(0).unsigned_abs())?;
    }

    let has_corrections =
        correction::effects(state, day, day).any(|effect| name_of(state, effect.target.pool) == request.pool);
    let command = if request.settle == Some(false) { Command::UndoAdjustment } else { Command::AdjustUsage };
    call.submit(command(Box::new(adjust)), &body).await?;
    if !has_corrections {
        return Ok(done());
    }
    Ok(done().with_warning("this pool and day also have corrections of slaves, which this has not replaced or removed"))
}

fn check_fields(state: &State, request: &NewAdjustment, days: Days) -> Result<()> {
    let (first, today) = (adjustment::first_day(state), state.calendar.today);
    let settles = request.settle == Some(true);
    let problem = if (request.settle.is_some() || request.reopen) && request.bytes != 0 {
        "`settle` and `reopen` require 0 bytes".to_owned()
    } else if request.reopen && (request.slave.is_none() || request.settle.is_some()) {
        "`reopen` requires `slave`, and cannot be combined with `settle`".to_owned()
    } else if request.slave.is_some() && !settles && !request.reopen {
        "`slave` requires `settle` or `reopen`; a slave's amount is changed by setting its figure".to_owned()
    } else if request.slave.is_some() && (request.pool.is_some() || request.index.is_some()) {
        "a slave's entries are accepted or reopened without a pool or an index".to_owned()
    } else if days.from != days.to && !settles && !request.reopen {
        "a range of days can only be settled; an amount is for a single day".to_owned()
    } else if days.from > days.to {
        "the first day must not be after the last one".to_owned()
    } else if days.from < first || days.to > today {
        format!("the day must be between {first} and today, {today}")
    } else {
        return Ok(());
    };
    Err(bad_body(problem))
}

/// Returns the command that accepts the entries of one slave, or takes that back.
fn of_slave(state: &State, name: &str, days: Days, reason: Name, reopens: bool) -> Result<Command> {
    let slave = known_as(state, name.trim());
    let losses = entries::losses(state, &slave, days);

    // An entry can also be about a slave that was forgotten, a host, or a pattern.
    let is_known = state.slaves.contains_key(&slave)
        || !losses.is_empty()
        || acceptance::of_slave(state, &slave).next().is_some()
        || notice::all(state).any(|stored| stored.notice.key.slave == slave)
        || silence::closed(state).any(|(other, _)| *other == slave);
    if !is_known && slave.ends_with('*') {
        return Err(bad_body("entries are accepted or reopened for one slave at a time, and not for a pattern"));
    }
    if !is_known {
        return Err(missing("slave", name));
    }

    Ok(if reopens {
        Command::ReopenLosses(ReopenLosses { slave, days })
    } else {
        Command::AcceptLosses(Box::new(AcceptLosses { slave, days, losses, reason }))
    })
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

/// Rejects a request that would replace one of its pool's adjustments unasked, or is probably meant to replace or remove
/// one but names another index. A repetition is harmless, unless it would settle usage that was refused since.
fn check_others(of_pool: &[UsageAdjustment], request: &NewAdjustment, has_refusals: bool) -> Result<()> {
    let Some(other) = of_pool.first() else { return Ok(()) };
    let day = request.day;

    let replaced =
        of_pool.iter().find(|old| old.index == request.index && (old.bytes != request.bytes || has_refusals));
    if let Some(old) = replaced.filter(|_| request.keep_earlier) {
        let index = old.index.as_ref().map_or_default(|index| format!(" {}", option("--index", index)));
        return Err(bad_body(format!(
            "the pool already has an adjustment of {} on {day} ({}); remove it first, and then enter the sum of both: \
             quartermaster usage adjust --day {day} {}{index} --undo --reason TEXT",
            old.change(),
            truncate(&old.reason),
            pool_option(request.pool.as_deref()),
        )));
    }

    // The pool already has an adjustment on this day. The request may replace it, or add one if both name an index.
    let is_replacement = of_pool.iter().any(|other| other.index == request.index);
    let adds_an_index = request.bytes != 0 && request.index.is_some() && other.index.is_some();
    if is_replacement || adds_an_index {
        return Ok(());
    }

    let (description, index) = match &other.index {
        Some(index) => (format!("for index {:?}", truncate(index)), format!(" {}", option("--index", index))),
        None => ("without an index".to_owned(), String::new()),
    };
    Err(bad_body(format!(
        "the pool has an adjustment {description} on {day}, and a day's adjustments must either all name an index, or be a \
         single one; to remove it, run: quartermaster usage adjust --day {day} {}{index} --undo --reason TEXT",
        pool_option(request.pool.as_deref()),
    )))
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
