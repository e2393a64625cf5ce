//! `PUT /usage/adjustments/slaves`: sets or moves the usage of slaves, or removes such corrections.
//!
//! The state machine has no usage by slave for closed days, so `selection` looks it up for the command. `result`
//! describes the state after the command.

mod figure;
mod result;
mod selection;

use std::sync::Arc;

use quartermaster_core::domain::account::user::Right;
use quartermaster_core::domain::accounting::correction::{self, CorrectUsage, DropEstimates};
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::state::State;
use quartermaster_core::projection::usage::Dimension;
use quartermaster_presentation::health::{Finding, kinds};
use quartermaster_types::quantity::volume;
use selection::{Selection, pool_text};

use super::adjustment::{check_index, required_reason};
use crate::native::handlers::usage::late::{CORRECT_BILLS, of_recent_days};
use crate::native::handlers::{Call, Result, bad_body};
use crate::native::schema::NewCorrection;
use crate::response::Response;

pub(in crate::native) async fn put(call: &mut Call) -> Result {
    let (request, body) = call.json::<NewCorrection>().await?;
    let mut command = CorrectUsage {
        usage: Vec::new(),
        set: request.set_bytes,
        index: request.index.as_deref().map(Into::into),
        move_to: request.move_to.as_deref().map(Into::into),
        reason: required_reason(call)?,
    };
    check_fields(&request)?;

    let Selection { usage, mut notes } = Selection::of(call.view(), &request)?;
    command.usage.clone_from(&usage);
    if !request.drop_estimate {
        check_totals(call, &command)?;
    }

    let has_index = |day| call.view().usage.on(day, Dimension::Index).keys().any(|index| !index.is_empty());
    if command.set.is_some() && command.index.is_none() && usage.iter().any(|(one, _)| has_index(one.day)) {
        notes.push("Statements by index leave this out. If you bill by index, repeat it with --index.".to_owned());
    }

    let command = if request.drop_estimate {
        Command::DropEstimates(Box::new(DropEstimates { usage: command.usage, reason: command.reason }))
    } else {
        Command::CorrectUsage(Box::new(command))
    };
    let before = Arc::clone(&call.view().state);
    let reply = call.submit(command, &body).await?;

    let mut corrected = result::describe(&reply.view.state, &request, &usage, notes);
    if call.caller().may(Right::View) {
        corrected.pools = result::billed_days(&before, &reply.view.state, &usage);
    }
    Ok(Response::ok(&corrected))
}

fn check_fields(request: &NewCorrection) -> Result<()> {
    let changes = [request.set_bytes.is_some() || request.move_to.is_some(), request.undo, request.drop_estimate];
    let problem = if changes.into_iter().filter(|is_requested| *is_requested).count() != 1 {
        "a correction needs `set_bytes`, `move_to` or both, or else `undo` or `drop_estimate`"
    } else if request.slaves.is_empty() {
        "a correction needs at least one slave"
    } else if request.set_bytes.is_some() && (request.slaves.len() > 1 || request.slaves[0].trim().ends_with('*')) {
        "a figure can be set for only one slave at a time, and not for a pattern"
    } else if request.index.is_some() && request.set_bytes.is_none() {
        "an index can be given only with a new figure, because a move changes no index"
    } else if request.from > request.to {
        "the first day must not be after the last one"
    } else {
        return Ok(());
    };
    Err(bad_body(problem))
}

/// Rejects a command that would take an index or a pool below zero. The state machine checks the pools too, but its
/// refusal does not say which one on which day.
fn check_totals(call: &Call, command: &CorrectUsage) -> Result<()> {
    let state = &call.view().state;
    if let Some((index, figure)) = command.index.as_ref().zip(command.set) {
        for (usage, reported) in &command.usage {
            let old = correction::get(state, usage).and_then(|old| old.set.as_ref());
            let replaced = old.filter(|old| old.index == command.index).map_or(0, |old| old.bytes);
            check_index(call, usage.day, index, replaced, reported.saturating_sub(figure))?;
        }
    }

    let Some(deficit) = correction::deficit_of(state, &call.caller().actor.user, command) else { return Ok(()) };
    Err(bad_body(format!(
        "the usage {} would be {} below zero on {day}, because an adjustment already subtracts from it; see \
         quartermaster statement --from {day} --to {day}, and undo that adjustment first",
        pool_text(state, deficit.pool),
        volume(deficit.subtracted - deficit.available),
        day = deficit.day,
    )))
}

/// Returns a note about the final days that corrections have changed lately.
pub(in crate::native) fn finding(state: &State) -> Option<Finding<'_>> {
    of_recent_days(state, kinds::USAGE_CORRECTED, correction::revised_days(state), CORRECT_BILLS, |days| {
        format!("corrections of slaves have changed days that were final: {days}")
    })
}
