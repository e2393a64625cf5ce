//! Nuix functions, which are jobs that keep a session open. In Nuix they process cases, whereas here they only run for
//! a given time.

use hyper::StatusCode;
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::job::{Job, JobCommand, Kind, MAX_RUN_MS, NewJob, Stage, session_of};
use quartermaster_core::domain::refusal::Refusal;
use quartermaster_core::domain::state::State;
use serde_json::{Value, json};

use super::Nuix;
use super::handlers::render;
use super::schema::{FunctionReference, FunctionStatus, Media, Members};
use super::session::{own_session, session_of_token};
use crate::error::{ApiError, BadRequest};
use crate::request::Head;
use crate::router::{MAX_QUICK_ROWS, Result};
use crate::{Call, Dialect as _};

/// The kinds of functions, by their names in requests.
const ACTIONS: [(&str, Kind); 2] = [("processing", Kind::Processing), ("legalHold", Kind::LegalHold)];

/// Counts the functions of the request's session, but only until they are too many for a quick request.
pub(super) fn count(state: &State, head: &Head) -> usize {
    let session = Nuix::credentials(head).ok().and_then(|credentials| session_of_token(state, &credentials));
    session.map_or(0, |session| state.jobs.of_session(session).take(MAX_QUICK_ROWS + 1).count())
}

/// Returns the functions of the session.
pub(super) fn list(call: &Call) -> Result {
    let state = &call.view().state;
    let session = session_of(state, call.caller().actor.credential);
    let jobs = session.into_iter().flat_map(|session| state.jobs.of_session(session));

    let param = |name| call.head.param(name).filter(|word| !word.is_empty());
    let case = param("caseId");
    let label = param("friendlyName");
    // A case is Nuix's collection of evidence. This server has none, so a filter by case matches no function.
    let jobs = jobs.filter(|job| case.is_none() && label.is_none_or(|label| *job.label == *label));

    let media = Media::accepted(&call.head)?;
    Ok(render(StatusCode::OK, media, &jobs.map(|job| status(job, state)).collect::<Vec<_>>()))
}

/// Returns one function.
pub(super) fn get(call: &Call) -> Result {
    let job = find(call, call.path_param(0))?;
    Ok(render(StatusCode::OK, Media::accepted(&call.head)?, &status(job, &call.view().state)))
}

/// Returns one of the caller's own functions. Those of other users are reported as missing.
fn find<'a>(call: &'a Call, key: &str) -> Result<&'a Job> {
    let job = call.view().state.jobs.by_key(key).filter(|job| job.user == call.caller().actor.user);
    job.ok_or_else(|| missing(key))
}

fn missing(key: &str) -> ApiError {
    ApiError::NotFound { what: "function", name: key.to_owned() }
}

/// Starts a function.
pub(super) async fn start(call: &mut Call) -> Result {
    let media = Media::accepted(&call.head)?;
    let limit = call.cx.limits.login_bytes;
    let body = call.body.read(&call.head, limit).await?;
    let members = Members::parse(&call.head, &body)?;

    let (default_action, _) = ACTIONS[0];
    let action = members.text("action")?.unwrap_or_else(|| default_action.to_owned());
    let kind = ACTIONS.iter().find(|(name, _)| *name == action).map(|(_, kind)| *kind);
    let kind = kind.ok_or_else(|| BadRequest::BadQuery {
        name: "action",
        what: format!("supported values are {}", ACTIONS.map(|(name, _)| name).join(" and ")),
    })?;
    let run_ms = members.number("runMs", MAX_RUN_MS)?;
    let run_ms =
        run_ms.ok_or_else(|| BadRequest::BadQuery { name: "runMs", what: super::schema::MISSING.to_owned() })?;

    let job = NewJob {
        session: own_session(call)?,
        key: uuid::Uuid::new_v4().to_string().into(),
        kind,
        label: members.text("friendlyName")?.unwrap_or_default().into(),
        bytes: members.number("bytes", u64::MAX / 2)?.unwrap_or(0),
        run_ms,
    };
    let key = job.key.to_string();
    call.submit(Command::Job(JobCommand::Submit(Box::new(job))), &body).await?;

    let location = format!("/svc/v1/asyncFunctions/{key}");
    Ok(render(StatusCode::CREATED, media, &FunctionReference { function_key: key, location }))
}

/// Stops a function.
pub(super) async fn stop(call: &mut Call) -> Result {
    let media = Media::accepted(&call.head)?;
    let limit = call.cx.limits.login_bytes;
    call.body.read(&call.head, limit).await?;
    cancel(call).await?;
    Ok(render(StatusCode::OK, media, &json!({"success": true})))
}

async fn cancel(call: &mut Call) -> Result<()> {
    let key = call.path_param(0).to_owned();
    let is_missing = |refusal: &Refusal| matches!(refusal, Refusal::NoSuchJob { .. } | Refusal::NotYourSeat { .. });
    match call.submit(Command::Job(JobCommand::Cancel { key: key.as_str().into() }), b"").await {
        Ok(_) => Ok(()),
        Err(ApiError::Refused(refusal)) if is_missing(&refusal) => Err(missing(&key)),
        Err(error) => Err(error),
    }
}

/// Stops a function by setting its status.
pub(super) async fn set_status(call: &mut Call) -> Result {
    let media = Media::accepted(&call.head)?;
    let limit = call.cx.limits.login_bytes;
    let body = call.body.read(&call.head, limit).await?;
    let status = Members::parse(&call.head, &body)?.required("status")?;
    if !matches!(status.as_str(), "CANCELLED" | "STOPPED") {
        let what = "expected CANCELLED or STOPPED; functions cannot be paused or started manually".to_owned();
        return Err(BadRequest::BadQuery { name: "status", what }.into());
    }
    cancel(call).await?;
    Ok(render(StatusCode::OK, media, &json!({"success": true})))
}

/// Returns the functions that wait to run.
pub(super) fn queue(call: &Call) -> Result {
    let state = &call.view().state;
    let session = session_of(state, call.caller().actor.credential);
    let running = session.map_or(0, |session| state.jobs.running(session));
    let waiting: Vec<&str> = session
        .into_iter()
        .flat_map(|session| state.jobs.open_of(session))
        .filter(|job| job.stage == Stage::Queued)
        .map(|job| &*job.key)
        .collect();

    let queue = json!({
        "executeImmediate": waiting.is_empty(),
        "singleItemQueue": waiting,
        "paused": false,
        "pausedBy": null,
        "pausedUntil": null,
        "caseQueues": [],
        "totalRunningFunctions": running,
    });
    Ok(render(StatusCode::OK, Media::accepted(&call.head)?, &queue))
}

fn status(job: &Job, state: &State) -> FunctionStatus {
    let (status, ran_ms) = match job.stage {
        Stage::Queued => ("QUEUED", 0),
        Stage::Running => {
            let ran_ms = job.begun.map_or(0, |begun| state.now.0.saturating_sub(begun.0));
            ("IN_PROGRESS", ran_ms.min(job.run_ms))
        }
        Stage::Done => ("FINISHED", job.run_ms),
        Stage::Cancelled => ("CANCELLED", 0),
    };
    let ended = if job.is_open() { None } else { job.ends };

    FunctionStatus {
        done: !job.is_open(),
        cancelled: job.stage == Stage::Cancelled,
        result: Value::Null,
        token: Value::Null,
        function_key: job.key.to_string(),
        progress: ran_ms,
        total: job.run_ms,
        percent_complete: ran_ms * 100 / job.run_ms.max(1),
        updated_on: state.now.0,
        status,
        status_id: status,
        request_time: job.asked.0,
        start_time: job.begun.map(|begun| begun.0),
        finish_time: ended.map(|ended| ended.0),
        case_id: Value::Null,
        case_name: Value::Null,
        has_successfully_completed: job.stage == Stage::Done,
        friendly_name: job.label.to_string(),
        case_location: Value::Null,
        requestor: job.user.to_string(),
        license_short_name: job.seat_type.to_string(),
        action: ACTIONS.iter().find(|(_, kind)| *kind == job.kind).map_or("", |(name, _)| name),
        options: json!({}),
        participating_in_case_function_queue: false,
        processed_by: Value::Null,
        error: Value::Null,
    }
}
