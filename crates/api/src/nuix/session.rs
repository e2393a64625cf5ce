//! Login, which checks out a seat, and logout, which returns it.

use std::time::Duration;

use hyper::StatusCode;
use quartermaster_core::codec::sha256::sha256;
use quartermaster_core::domain::account::user::Right;
use quartermaster_core::domain::cluster::policy::{Choice, Policy, current_choice};
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::engine::origin::client_address;
use quartermaster_core::domain::engine::record::Outcome;
use quartermaster_core::domain::event::Event;
use quartermaster_core::domain::job::{JobCommand, session_of};
use quartermaster_core::domain::name::Name;
use quartermaster_core::domain::refusal::Refusal;
use quartermaster_core::domain::seat::event::SeatEvent;
use quartermaster_core::domain::seat::{Checkout, OverflowPolicy, SeatCommand, Session, cover};
use quartermaster_core::domain::state::State;
use quartermaster_replica::{Consistency, Reply, Unavailable};
use serde_json::json;
use tokio::time::Instant;

use super::handlers::render;
use super::schema::{LoginResponse, Media, Members};
use crate::auth::{AuthError, Credentials, token};
use crate::error::{ApiError, BadRequest};
use crate::router::Result;
use crate::{Call, borrow_proof, checkout_metrics, idempotency_key, login, submit};

/// How long a forced logout waits for the session's jobs: Nuix tries three times, five seconds apart.
const FORCED_LOGOUT_WAIT: Duration = Duration::from_secs(15);
/// Shortest time between two checks while it waits.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// Maximum number of workers that a client can request: Nuix reads a signed 32-bit number.
const MAX_WORKERS: u64 = i32::MAX as u64;

/// The parameters of a login.
struct LoginRequest {
    username: String,
    password: String,
    seat_type: Option<Name>,
    workers: Option<u64>,
}

impl LoginRequest {
    fn from_members(members: &Members) -> Result<LoginRequest> {
        let seat_type = match (members.text("licenseShortName")?, members.text("licenceShortName")?) {
            (Some(one), Some(other)) if one != other => {
                let what = "conflicts with licenceShortName".to_owned();
                return Err(BadRequest::BadQuery { name: "licenseShortName", what }.into());
            }
            (one, other) => one.or(other).filter(|name| !name.is_empty()),
        };
        Ok(LoginRequest {
            username: members.required("username")?,
            password: members.required("password")?,
            seat_type: seat_type.map(Name::from),
            workers: members.number("workers", MAX_WORKERS)?,
        })
    }
}

/// Grants a token, a seat and its workers, or none of them. A token that the client sends has no effect on that.
pub(super) async fn login(call: &mut Call) -> Result {
    let media = Media::accepted(&call.head)?;
    let body = call.body.read(&call.head, call.cx.limits.login_bytes).await?;
    let LoginRequest { username, password, seat_type, workers } =
        LoginRequest::from_members(&Members::parse(&call.head, &body)?)?;
    let (caller, _) = login::check_password(&call.cx, &call.head, username, password).await?;
    let (token, hash) = token::fresh()?;

    // The block releases the state before the write.
    let (choice, address) = {
        let state = call.cx.replica.view(Consistency::Stale, call.head.deadline).await?.state;
        (current_choice(&state, Policy::WorkersBeyondFree), client_address(state.rules, call.head.peer))
    };
    let overflow_policy = match choice {
        Choice::Refuse => OverflowPolicy::Refuse,
        Choice::Accept | Choice::Clamp => OverflowPolicy::Clamp,
    };

    let key = idempotency_key(&call.head, format!("seat {seat_type:?} {workers:?}").as_bytes())?;
    let command = Command::Seat(SeatCommand::Checkout {
        request: Checkout {
            seat_type: seat_type.clone(),
            workers,
            overflow_policy,
            hash: Some(hash),
            queue: false,
            address,
            client: "".into(),
        },
        short_lease: false,
    });
    let reply = submit(&call.cx, &call.head, &caller.actor, key.as_ref(), &command).await;
    if let Err(error) = &reply {
        checkout_metrics::count_failure(&call.cx, &call.head, seat_type.as_ref(), error).await;
    }
    // The pipeline normally logs forbidden writes. It does not know the user of a public route, so that is done here.
    let reply = reply.inspect_err(|error| call.cx.rejected_writes.record(&call.head, &caller.actor.user, error))?;

    let session = granted_session(&reply)
        .ok_or_else(|| Unavailable::ResultLost("the seat has not been replicated to this node yet".to_owned()))?;
    checkout_metrics::count_grant(&call.head, &session.seat_type);

    let response = LoginResponse {
        username: session.user.to_string(),
        auth_token: token,
        license_short_name: session.seat_type.to_string(),
        cluster_system_license_short_name: None,
        worker_count: session.workers,
        workers_granted: session.workers,
    };
    Ok(render(StatusCode::CREATED, media, &response).with("cache-control", "no-store"))
}

/// Returns the session that a checkout granted: a new one or, for a repeated request, the earlier one.
fn granted_session(reply: &Reply) -> Option<Session> {
    let Outcome::Done(events) = &reply.outcome else { return None };
    events.iter().find_map(|event| match event {
        Event::Seat(SeatEvent::Taken { session, .. }) => Some((**session).clone()),
        Event::Seat(SeatEvent::Claimed { id, .. }) => {
            reply.view.state.seats.sessions.get(id).map(|session| (**session).clone())
        }
        _other => None,
    })
}

/// Returns the session of the request's token.
pub(super) fn own_session(call: &Call) -> Result<u64> {
    let found = session_of(&call.view().state, call.caller().actor.credential);
    found.ok_or_else(|| AuthError::Wrong.into())
}

/// Returns the session that a token was issued for, without checking that the token is still valid.
pub(super) fn session_of_token(state: &State, credentials: &Credentials) -> Option<u64> {
    let Credentials::Token(text) = credentials else { return None };
    let token = state.accounts.tokens.with_hash(&sha256(&[text.as_bytes()]))?;
    state.seats.tokens.get(&token.id).copied()
}

/// Ends the session of the request's token: at once, or when its jobs are done. Never ends another session.
pub(super) async fn logout(call: &mut Call) -> Result {
    let media = Media::accepted(&call.head)?;
    let forced = call.head.flag("forceSynchronous")?;
    // Finished jobs are ignored by default. Otherwise, the session stays open until their results expire.
    let ignore_done = call.head.param("ignoreCompleted").is_none() || call.head.flag("ignoreCompleted")?;
    let limit = call.cx.limits.login_bytes;
    call.body.read(&call.head, limit).await?;
    if &*call.caller().actor.user != call.path_param(0) {
        return Err(AuthError::Forbidden { needs: Right::ManageSeats }.into());
    }

    let session = own_session(call)?;
    let command = Command::Job(JobCommand::Close { session, ignore_done });
    let reply = match call.submit(command, b"").await {
        Err(ApiError::Refused(Refusal::SeatEnded { .. } | Refusal::CredentialStale)) => {
            return Err(AuthError::Wrong.into());
        }
        other => other?,
    };

    if forced && is_open(&reply.view.state, session) {
        wait_until_ended(call, session).await?;
    }
    let response = render(StatusCode::OK, media, &json!({"success": true}));
    Ok(borrow_proof::warn_if_kept(response, &reply.view.state, session))
}

/// Returns true if a forced logout still has to wait. If the seat stays borrowed, it waits only for the jobs.
fn is_open(state: &State, session: u64) -> bool {
    if cover::stays_borrowed_until(state, session).is_some() {
        return state.jobs.open_of(session).next().is_some();
    }
    state.seats.sessions.contains_key(&session)
}

/// Waits until a session has ended, for [`FORCED_LOGOUT_WAIT`] at most. A session that takes longer ends later.
async fn wait_until_ended(call: &Call, session: u64) -> Result<()> {
    let until = Instant::now() + FORCED_LOGOUT_WAIT;
    loop {
        // The last read starts when the wait ends, so it needs a later deadline.
        let view = call.cx.replica.view(Consistency::Linearizable, until + FORCED_LOGOUT_WAIT).await?;
        let remaining = until.saturating_duration_since(Instant::now());
        if !is_open(&view.state, session) || remaining.is_zero() || call.cx.stopping.is_cancelled() {
            return Ok(());
        }

        // Wait for the next record, which may end the session.
        let after = view.state.heads.seq;
        drop(view);
        call.cx.wait_for_record(after, remaining).await?;
        // The journal's wait can end early. The sleep keeps that from becoming a busy loop.
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
