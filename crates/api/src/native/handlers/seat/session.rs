//! Handlers for sessions: taking, waiting for, renewing, claiming, borrowing and returning seats.
//!
//! A *checkout* results in a session, or in a queue entry that later becomes a session with the same id. Heartbeats
//! renew both.

use std::sync::Arc;
use std::time::Duration;

use ::metrics::histogram;
use hyper::StatusCode;
use quartermaster_core::codec::sha256::Hash;
use quartermaster_core::domain::account::user::Right;
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::engine::origin::client_address;
use quartermaster_core::domain::engine::record::Outcome;
use quartermaster_core::domain::event::Event;
use quartermaster_core::domain::name::Name;
use quartermaster_core::domain::refusal::Refusal;
use quartermaster_core::domain::seat::event::SeatEvent;
use quartermaster_core::domain::seat::evidence::Ending;
use quartermaster_core::domain::seat::queue::WaitReason;
use quartermaster_core::domain::seat::{Checkout, OverflowPolicy, QueueEntry, SeatCommand, Session, cover, proofs};
use quartermaster_core::domain::state::State;
use quartermaster_core::projection::seat::{self, SeatView};
use quartermaster_replica::metrics;
use tokio::time::Instant;

use super::{may_see, requested_type, wait};
use crate::auth::token;
use crate::error::{ApiError, BadRequest};
use crate::native::handlers::journal::audit::failed;
use crate::native::handlers::list::Rows;
use crate::native::handlers::{Call, Result, bad_body, done, list, missing};
use crate::native::schema;
use crate::native::schema::SeatState;
use crate::native::views::seat::shown_reason;
use crate::request::Head;
use crate::response::Response;
use crate::{borrow_proof, checkout_metrics, submit};

/// Minimum time allowed for the claim after a wait, because the request's own deadline may have passed by then.
const MIN_CLAIM_TIME: Duration = Duration::from_secs(5);

/// Gives back the caller's own seat.
pub(in crate::native) async fn give_back(call: &mut Call) -> Result {
    let id = call.number()?;
    call.no_body().await?;

    let reported = reported_ending(&call.head)?;
    let never_started = says_job_never_started(&call.head)?;

    let state = &call.view().state;
    let ending = if never_started {
        Some(Ending::Unused)
    } else if state.seats.evidence.sessions.contains_key(&id) {
        reported
    } else {
        // Only sessions of bound types are in `evidence`. For other sessions, it does not matter how the job ended.
        None
    };
    end(call, id, SeatCommand::Return { id, ending }, b"").await
}

/// Returns how the job ended.
fn reported_ending(head: &Head) -> Result<Option<Ending>> {
    match head.header("quartermaster-job") {
        None => Ok(None),
        Some("succeeded") => Ok(Some(Ending::Succeeded)),
        Some("refused") => Ok(Some(Ending::Refused)),
        Some(_) => {
            let what = "expected succeeded or refused".to_owned();
            Err(BadRequest::BadHeader { name: "Quartermaster-Job", what }.into())
        }
    }
}

/// Returns true if the job never started, because it must wait for a seat of another type.
fn says_job_never_started(head: &Head) -> Result<bool> {
    match head.header("quartermaster-seat") {
        None => Ok(false),
        Some("unused") => Ok(true),
        Some(_) => Err(BadRequest::BadHeader { name: "Quartermaster-Seat", what: "expected unused".to_owned() }.into()),
    }
}

/// Releases another user's seat.
pub(in crate::native) async fn release(call: &mut Call) -> Result {
    let id = call.number()?;
    let (request, body) = call.json_or_none::<schema::ReleaseRequest>().await?;
    let even_borrowed = request.unwrap_or_default().even_borrowed;
    end(call, id, SeatCommand::Release { id, even_borrowed }, &body).await
}

/// Converts a session or queue entry to its API form.
pub(in crate::native) fn seat(state: &State, view: &SeatView<'_>) -> schema::Seat {
    match view {
        SeatView::Session(session) => schema::Seat {
            seat: session.id,
            state: state_of(session),
            product: session.seat_type.to_string(),
            user: session.user.to_string(),
            address: session.address.to_string(),
            client: session.client.to_string(),
            workers: session.workers,
            reservation: session.reservation.as_ref().map(ToString::to_string),
            since: session.since.into(),
            held_ms: Some(state.now.0.saturating_sub(session.since.0)),
            waited_ms: Some(session.waited_ms),
            last_beat: Some(session.last_heartbeat.into()),
            ends: session.ends.unless_never(),
            next_beat_in_ms: (!session.borrowed).then(|| {
                let usual_delay_ms = state.seats.next_heartbeat_ms(session);
                let granted_lease_ms = session.ends.0.saturating_sub(session.last_heartbeat.0);
                usual_delay_ms.min(granted_lease_ms / 2)
            }),
            position: None,
            estimate_ms: None,
            unlicensed_seats: unlicensed(state, &session.seat_type),
            stale_source: None,
            bound: state.seats.bindings.types.contains_key(&session.seat_type),
            overcommitted: state.seats.is_overcommitted(&session.seat_type),
            reason: None,
            limit_of: None,
        },
        SeatView::QueueEntry { entry, position, estimate_ms, reason } => schema::Seat {
            seat: entry.id,
            state: SeatState::Waiting,
            product: entry.seat_type.to_string(),
            user: entry.user.to_string(),
            address: entry.address.to_string(),
            client: entry.client.to_string(),
            workers: entry.need.most,
            reservation: None,
            since: entry.since.into(),
            held_ms: None,
            waited_ms: None,
            last_beat: None,
            ends: entry.ends.unless_never(),
            // A queue entry expires after `place_ms` without a heartbeat.
            next_beat_in_ms: Some(state.seats.rules_of(&entry.seat_type).place_ms / 3),
            position: Some(*position),
            estimate_ms: *estimate_ms,
            unlicensed_seats: None,
            stale_source: stale_source(state, &entry.seat_type),
            bound: false,
            overcommitted: false,
            reason: Some(shown_reason(state, &entry.seat_type, reason)),
            limit_of: if let WaitReason::Limit(limiter) = reason { Some(limiter.to_string()) } else { None },
        },
    }
}

/// Returns the source of a bound type if it has no current reading.
fn stale_source(state: &State, seat_type: &Name) -> Option<String> {
    let bound = state.seats.bindings.types.get(seat_type)?;
    if bound.current(state.now).is_some() {
        return None;
    }
    Some(bound.binding.source.to_string())
}

/// Returns the number of held seats beyond the licensed count, if there are any.
fn unlicensed(state: &State, seat_type: &Name) -> Option<u64> {
    if state.seats.bindings.is_external(seat_type) {
        return None;
    }

    let licensed = state.seats.types.get(seat_type).map_or(0, |definition| definition.count);
    let held = state.seats.tally(seat_type).held;
    if held > licensed { Some(held - licensed) } else { None }
}

const fn state_of(session: &Session) -> SeatState {
    if session.borrowed { SeatState::Borrowed } else { SeatState::Held }
}

fn find_seat(state: &State, id: u64) -> Result<schema::Seat> {
    let found = seat::seat(state, id).ok_or(ApiError::Refused(Refusal::SeatEnded { id }))?;
    Ok(seat(state, &found))
}

/// Lists the caller's own sessions and queue entries, or everyone's if the caller has the `view` right.
pub(in crate::native) fn list(call: &Call) -> Result {
    may_see(call)?;

    let param = |name| call.head.param(name).map(Name::from);
    let seat_type = param("type");
    let state = param("state");
    let address = param("address");
    let user = if call.caller().may(Right::View) { param("user") } else { Some(call.caller().actor.user.clone()) };
    let search = list::search(call);

    // The total of a filtered list is omitted, because counting it would require a scan.
    let is_unfiltered =
        seat_type.is_none() && state.is_none() && address.is_none() && user.is_none() && search.is_empty();
    let seats = &call.view().state.seats;
    let total = if is_unfiltered { Some(seats.sessions.len() + seats.queue_entries.len()) } else { None };

    list::response(call, total, move |view, after, limit| {
        let snapshot = &view.state;
        let first_id = after.and_then(|after| after.parse().ok()).map_or(0, |after: u64| after.saturating_add(1));
        let matches =
            |expected: &Option<Name>, found: &str| expected.as_ref().is_none_or(|expected| **expected == *found);
        let row = |found: SeatSummary<'_>| {
            let is_match = matches(&seat_type, found.seat_type)
                && matches(&state, found.state.as_str())
                && matches(&address, found.address)
                && [found.user, found.seat_type, found.address, found.client].iter().any(|text| search.is_in(text));
            let seat = if is_match { find_seat(snapshot, found.id).ok() } else { None };
            (found.id, seat)
        };

        let sessions = &snapshot.seats.sessions;
        let entries = &snapshot.seats.queue_entries;
        match &user {
            Some(user) => {
                let ids = snapshot.seats.by_user.range((user.clone(), first_id)..=(user.clone(), u64::MAX));
                let summary_of = |id: &u64| {
                    sessions.get(id).map(SeatSummary::held).or_else(|| entries.get(id).map(SeatSummary::waiting))
                };
                Rows::collect(ids.filter_map(|(_, id)| summary_of(id)).map(row), limit)
            }
            None => {
                let held = sessions.range(first_id..).map(|(_, session)| SeatSummary::held(session));
                let waiting = entries.range(first_id..).map(|(_, entry)| SeatSummary::waiting(entry));
                Rows::collect(merge(held, waiting).map(row), limit)
            }
        }
    })
}

/// The fields of a session or queue entry that filters need. A full row costs more, because of its queue position.
struct SeatSummary<'a> {
    id: u64,
    state: SeatState,
    seat_type: &'a str,
    user: &'a str,
    address: &'a str,
    client: &'a str,
}

impl<'a> SeatSummary<'a> {
    fn held(session: &'a Arc<Session>) -> SeatSummary<'a> {
        let Session { id, seat_type, user, address, client, .. } = &**session;
        SeatSummary { id: *id, state: state_of(session), seat_type, user, address, client }
    }

    fn waiting(entry: &'a Arc<QueueEntry>) -> SeatSummary<'a> {
        let QueueEntry { id, seat_type, user, address, client, .. } = &**entry;
        SeatSummary { id: *id, state: SeatState::Waiting, seat_type, user, address, client }
    }
}

/// Merges two iterators that are sorted by id into one.
fn merge<'a>(
    left: impl Iterator<Item = SeatSummary<'a>>,
    right: impl Iterator<Item = SeatSummary<'a>>,
) -> impl Iterator<Item = SeatSummary<'a>> {
    let mut left = left.peekable();
    let mut right = right.peekable();
    std::iter::from_fn(move || match (left.peek(), right.peek()) {
        (Some(a), Some(b)) if a.id > b.id => right.next(),
        (None, Some(_)) => right.next(),
        (Some(_), _) => left.next(),
        (None, None) => None,
    })
}

pub(in crate::native) fn get(call: &Call) -> Result {
    let id = call.number()?;
    may_see(call)?;

    let state = &call.view().state;
    let not_found = || missing("seat or place in line", &id.to_string());
    let found = seat(state, &seat::seat(state, id).ok_or_else(not_found)?);
    if !call.caller().may(Right::View) && *found.user != *call.caller().actor.user {
        return Err(not_found());
    }
    Ok(Response::ok(&found))
}

/// Takes a seat, or waits for one.
pub(in crate::native) async fn checkout(call: &mut Call) -> Result {
    let (request, body) = call.json::<schema::CheckoutRequest>().await?;
    let wait = wait::wait_time(request.wait_ms)?;
    wait::admit(call, wait)?;

    let overflow_policy = match request.over.as_deref() {
        None | Some("clamp") => OverflowPolicy::Clamp,
        Some("refuse") => OverflowPolicy::Refuse,
        Some(_) => return Err(bad_body("`over` must be `clamp` or `refuse`")),
    };
    // The token is generated here, because the domain rules cannot use randomness. Only its hash enters the log.
    let token = if request.token && !call.head.dry_run { Some(token::fresh()?) } else { None };
    let command = Checkout {
        seat_type: requested_type(request.seat_type),
        workers: request.workers,
        overflow_policy,
        hash: token.as_ref().map(|(_, hash)| *hash),
        queue: request.queue,
        address: client_address(call.view().state.rules, call.head.peer),
        client: request.client.into(),
    };

    let seat_type = command.seat_type.clone();
    let short_lease = wants_short_lease(&call.head)?;
    let submitted = call.submit(Command::Seat(SeatCommand::Checkout { request: command, short_lease }), &body).await;
    let reply = match submitted {
        Ok(reply) => reply,
        Err(error) => {
            checkout_metrics::count_failure(&call.cx, &call.head, seat_type.as_ref(), &error).await;
            return Err(error);
        }
    };

    let id = seat_id(&reply.outcome).ok_or_else(|| missing("seat or place in line", "for this request"))?;
    // Wait if the request was queued. If there is still no session afterwards, respond with the queue entry.
    let state = wait::wait(call, reply.view, id, wait).await?.state;
    let Some(session) = state.seats.sessions.get(&id) else { return seat_response(&state, id, None) };
    checkout_metrics::count_grant(&call.head, &session.seat_type);

    let Some((token, hash)) = token else { return seat_response(&state, id, None) };
    let stored_token = session.token.and_then(|id| state.accounts.tokens.get(id));
    if stored_token.is_some_and(|stored| stored.hash == hash) {
        return seat_response(&state, id, Some(token));
    }

    // A seat that was granted from the queue has no token yet, so assigning one takes a second write.
    set_token(call, id, token, hash).await
}

/// Returns true if the client asks for a shorter lease than usual, so that its seat is freed sooner if it crashes. Only
/// bound types grant one.
fn wants_short_lease(head: &Head) -> Result<bool> {
    match head.header("quartermaster-lease") {
        None => Ok(false),
        Some("short") => Ok(true),
        Some(_) => Err(BadRequest::BadHeader { name: "Quartermaster-Lease", what: "expected short".to_owned() }.into()),
    }
}

fn seat_response(state: &State, id: u64, token: Option<String>) -> Result {
    let seat = find_seat(state, id)?;
    let status = if seat.state == SeatState::Waiting { StatusCode::ACCEPTED } else { StatusCode::CREATED };
    Ok(Response::json(status, &schema::SeatAnswer { token, seat }).with("cache-control", "no-store"))
}

/// Assigns a token to the session. The caller's idempotency key is not used, because it belongs to the checkout.
async fn set_token(call: &Call, id: u64, token: String, hash: Hash) -> Result {
    let command = Command::Seat(SeatCommand::Claim { id, hash });
    let mut head = Head::clone(&call.head);
    head.deadline = head.deadline.max(Instant::now() + MIN_CLAIM_TIME);

    let reply = submit(&call.cx, &head, &call.caller().actor, None, &command).await?;
    call.head.record.set(reply.seq);

    // A dry run stores nothing, so its token would not work.
    let token = if call.head.dry_run { None } else { Some(token) };
    seat_response(&reply.view.state, id, token)
}

/// The id of the seat or queue entry that a checkout resulted in.
fn seat_id(outcome: &Outcome) -> Option<u64> {
    let Outcome::Done(events) = outcome else { return None };
    events.iter().find_map(|event| match event {
        Event::Seat(SeatEvent::Taken { session, .. }) => Some(session.id),
        Event::Seat(SeatEvent::Queued { entry }) => Some(entry.id),
        Event::Seat(SeatEvent::Kept { id, .. } | SeatEvent::Claimed { id, .. }) => Some(*id),
        _other => None,
    })
}

/// Renews a session, or renews a queue entry and waits for its seat.
pub(in crate::native) async fn heartbeat(call: &mut Call) -> Result {
    let id = call.number()?;
    let (request, body) = call.json_or_none::<schema::BeatRequest>().await?;
    let wait = wait::wait_time(request.unwrap_or_default().wait_ms)?;
    wait::admit(call, wait)?;

    let reply = call.submit(Command::Seat(SeatCommand::Heartbeat { id }), &body).await?;
    let view = wait::wait(call, reply.view, id, wait).await?;
    Ok(Response::ok(&find_seat(&view.state, id)?))
}

pub(in crate::native) async fn claim(call: &mut Call) -> Result {
    let id = call.number()?;
    call.no_body().await?;
    let (token, hash) = token::fresh()?;
    set_token(call, id, token, hash).await
}

pub(in crate::native) async fn borrow(call: &mut Call) -> Result {
    let id = call.number()?;
    let (request, body) = call.json::<schema::BorrowRequest>().await?;
    if let Some(signer) = &call.cx.signer {
        // Check first that a proof can be signed, so that no seat is borrowed without one.
        signer.at(call.view().state.now.seconds()).map_err(failed)?;
    }

    let reply = call.submit(Command::Seat(SeatCommand::Borrow { id, for_ms: request.for_ms }), &body).await?;
    let state = &reply.view.state;
    let session = state.seats.sessions.get(&id).ok_or(ApiError::Refused(Refusal::SeatEnded { id }))?;

    let proof = if call.head.dry_run { None } else { borrow_proof::prove(&call.cx, state, session).map_err(failed)? };
    let shortened = session.ends < reply.at.plus_ms(request.for_ms);
    let response = Response::ok(&schema::BorrowAnswer { seat: find_seat(state, id)?, proof, shortened });
    Ok(borrow_proof::warn_if_kept(response, state, id))
}

/// Ends a session or a queue entry, or warns that its seat stays borrowed.
async fn end(call: &mut Call, id: u64, command: SeatCommand, body: &[u8]) -> Result {
    // The state after the write no longer contains the session. The view may be stale, so it only serves the metric.
    let held = call.view().state.seats.sessions.get(&id).cloned();
    let reply = call.submit(Command::Seat(command), body).await?;
    if cover::stays_borrowed_until(&reply.view.state, id).is_some() {
        return Ok(borrow_proof::warn_if_kept(done(), &reply.view.state, id));
    }

    if let Some(session) = held.filter(|_| !reply.repeated && !call.head.dry_run) {
        let seconds = reply.at.0.saturating_sub(session.since.0) / 1_000;
        histogram!(metrics::SESSION_DURATION, "product" => metrics::label(&session.seat_type))
            .record(metrics::value(seconds));
    }

    let Some(until) = proofs::valid_until(&reply.view.state, id) else { return Ok(done()) };
    let until = schema::Timestamp::from(until);
    Ok(done().with_warning(&format!(
        "the proof of this borrowed seat stays valid until {until}, and counts against the borrow limit until then"
    )))
}
