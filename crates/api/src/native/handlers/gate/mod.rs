//! Handlers for the gates of pools. Agents divert a pool's logs while its gate is closed, and an administrator can hold
//! the gate open for a while.
//!
//! A gate's policy sets the percentages of the budget at which it warns (`near_at`) and closes (`close_at`).

pub(crate) mod agent;

use hyper::StatusCode;
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::gate::GateCommand;
use quartermaster_core::domain::gate::enforcement::{self, GateState};
use quartermaster_core::domain::gate::policy::{self, GatePolicy, PolicyChange};
use quartermaster_core::domain::pool::{Pool, Quota};
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::time::Moment;
use quartermaster_presentation::refusal_messages::truncate;
use quartermaster_system::zone::Zone;
use quartermaster_types::duration;

use super::{Call, Result, bad_body, done, pool};
use crate::native::schema::Percent;
use crate::native::{schema, times};

pub(in crate::native) async fn open(call: &mut Call) -> Result {
    let (request, body) = call.json_or_none::<schema::GateOpening>().await?;
    let state = &call.view().state;
    let until = match request.unwrap_or_default().until {
        Some(text) => end_of_opening(state, text.trim())?,
        None => state.calendar.ends,
    };

    let command = Command::Gate(GateCommand::Open { pool: call.path_param(0).into(), until: Some(until) });
    let reply = call.submit(command, &body).await?;
    pool::one(&reply.view.state, call.path_param(0), None, StatusCode::OK)
}

pub(in crate::native) async fn cancel_opening(call: &mut Call) -> Result {
    call.no_body().await?;
    let command = Command::Gate(GateCommand::Open { pool: call.path_param(0).into(), until: None });
    call.submit(command, b"").await.map(|_| done())
}

/// Parses the time until which a gate stays open: a time, a date (meaning its end), or a duration from now.
fn end_of_opening(state: &State, text: &str) -> Result<Moment> {
    if let Some((_, last)) = times::span(text, &Zone::named(&state.settings.zone)) {
        return Ok(last);
    }

    // A bare number would be read as seconds, although it probably means an hour of the day.
    match duration::parse(text) {
        Ok(span) if duration::missing_unit_warning(text).is_none() => Ok(state.now.plus_ms(duration::millis(span))),
        _ => Err(bad_body(format!(
            "until must be a duration such as 2h, or a time such as 2026-11-30T18:00, not {:?}",
            truncate(text)
        ))),
    }
}

/// Returns the change to a policy that a request's fields ask for, if any.
pub(super) fn change(
    near_at: Option<Percent>,
    close_at: Option<Percent>,
    warn_only: Option<bool>,
) -> Option<PolicyChange> {
    let [near_at, close_at] = [near_at, close_at].map(|percent| percent.map(|percent| percent.0));
    let change = PolicyChange { near_at, close_at, warn_only };
    if change == PolicyChange::default() { None } else { Some(change) }
}

pub(super) fn view(state: &State, pool: &Pool) -> schema::PoolGate {
    let GatePolicy { near_at, close_at, warn_only } = GatePolicy::of(state, &pool.name);
    let enforced = Some(enforcement::state_of(state, pool)).filter(|gate| *gate != GateState::Open);
    schema::PoolGate {
        budget_bytes: if let Quota::Bytes(bytes) = pool.quota { Some(bytes) } else { None },
        near_at: Percent(near_at),
        close_at: Percent(close_at),
        warn_only,
        open_until: policy::open_until(state, &pool.name).map(Into::into),
        state: enforced.map(|gate| gate.name().into()),
        until: enforced.map(|_| state.calendar.ends.into()),
    }
}
