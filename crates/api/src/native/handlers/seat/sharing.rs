//! Handlers that keep one user from taking all seats of a type.
//!
//! An administrator can limit how much a user or a group holds at once, cancel a user's waiting jobs, and choose the
//! order of the queue (`arrival` or `fair`).

use std::collections::BTreeSet;

use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::event::Event;
use quartermaster_core::domain::name::Name;
use quartermaster_core::domain::seat::SeatCommand;
use quartermaster_core::domain::seat::event::SeatEvent;
use quartermaster_core::domain::seat::queue::{self, Backlog};
use quartermaster_core::domain::seat::sharing::Order;
use quartermaster_core::domain::state::State;
use quartermaster_presentation::health::{Advice, Finding, kinds, with_name};
use quartermaster_types::quantity::counted;

use super::{fact, one, principal, requested_type};
use crate::native::handlers::{Call, Result, bad_body};
use crate::native::schema::{self, QueueOrder};
use crate::response::Response;

/// A job that was refused more than this many days ago is assumed to have stopped waiting.
const MAX_OUTSIDE_WAIT_DAYS: u32 = 7;

/// Handles `PUT /seats/{type}/limits/{for}`, where `for` is `user:NAME` or `group:NAME`. A limit of 0 removes the
/// limit. Responds with the updated seat type.
pub(in crate::native) async fn limit(call: &mut Call) -> Result {
    let (request, body) = call.json::<schema::NewSeatLimit>().await?;
    let seat_type = call.path_param(0).into();
    let principal = principal(call.path_param(1))?;
    let command = SeatCommand::Limit { seat_type, principal: principal.clone(), tokens: request.tokens };
    let reply = call.submit(Command::Seat(command), &body).await?;
    let state = &reply.view.state;

    let is_removed = request.tokens == 0 && !reply.outcome.events().is_empty();
    Ok(super::warn_of_unknown(one(state, call.path_param(0))?, state, (!is_removed).then_some(&principal)))
}

/// Removes the waiting jobs of the user in the path from one type's queue, or from all queues if the body names no
/// type. Responds with the number of jobs.
pub(in crate::native) async fn cancel_waiting(call: &mut Call) -> Result {
    let (request, body) = call.json_or_none::<schema::CancelWaitingRequest>().await?;
    let seat_type = requested_type(request.unwrap_or_default().seat_type);
    let warning = unreachable_jobs(&call.view().state, seat_type.as_ref());
    let command = SeatCommand::CancelWaiting { seat_type, user: call.path_param(0).into() };
    let reply = call.submit(Command::Seat(command), &body).await?;

    let mut cancelled = 0;
    for event in reply.outcome.events().iter() {
        if let Event::Seat(SeatEvent::Dismissed { entries, .. }) = event {
            cancelled += *entries;
        }
    }

    let response = Response::ok(&schema::CancelledWaiting { cancelled });
    Ok(match warning {
        Some(warning) => response.with_warning(&warning),
        None => response,
    })
}

/// Returns a warning if jobs may be waiting outside the queue of a type, or of any type. The cluster keeps no entry for
/// such a job, and only knows that a rule has refused its first checkout.
fn unreachable_jobs(state: &State, only: Option<&Name>) -> Option<String> {
    let recent_days = state.seats.days.range((state.calendar.today.back(MAX_OUTSIDE_WAIT_DAYS), Name::default())..);
    let mut types = BTreeSet::new();
    for ((_, name), day) in recent_days.filter(|((_, name), _)| only.is_none_or(|only| only == name)) {
        let rules = state.seats.rules_of(name);
        if day.by_rule > 0 && (rules.per_user.is_some() || rules.per_address.is_some()) {
            types.insert(name);
        }
    }

    let first = types.pop_first()?;
    let others =
        if types.is_empty() { String::new() } else { format!(" or {}", counted(types.len() as u64, "other type")) };
    Some(format!(
        "any jobs that wait at the --per-user or --per-address limit of {first}{others} are outside the queue, and keep \
         waiting; stop them on their hosts"
    ))
}

/// Converts the `order` field of a request for the command that changes a type's rules. `None` leaves the order as it
/// is.
pub(super) fn requested_order(order: Option<QueueOrder>) -> Result<Option<Order>> {
    match order {
        None => Ok(None),
        Some(QueueOrder::Arrival) => Ok(Some(Order::Arrival)),
        Some(QueueOrder::Fair) => Ok(Some(Order::Fair)),
        Some(QueueOrder::Other) => Err(bad_body("`order` must be `arrival` or `fair`")),
    }
}

/// Returns a warning for `status` and the console about each type in which one user's waiting jobs block other users.
/// It suggests the fair order.
pub(in crate::native) fn findings(state: &State) -> impl Iterator<Item = Finding<'_>> {
    state.seats.types.keys().filter_map(|name| {
        let Backlog { user, jobs, blocked_users } = queue::blocking_backlog(&state.seats, name)?;
        Some(fact(state, kinds::SEAT_BACKLOG, name).worded(move || {
            let others = counted(blocked_users, "other user");
            let text = format!("user {user} has {jobs} jobs waiting for seat type {name}, ahead of {others}");
            (text, Advice::new("let the users take turns", &with_name("seat rules", name, "--order fair")))
        }))
    })
}
