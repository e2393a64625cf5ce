//! Renews the lease of a session. Nuix clients send no heartbeats, so any request with the session's token counts as one.
//!
//! A login is the exception. A client that logs in again with its old token would keep alive the seat that it waits for.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use parking_lot::Mutex;
use quartermaster_core::domain::account::user::{Actor, Right};
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::seat::SeatCommand;
use quartermaster_replica::Consistency;
use tokio::time::{Instant, timeout_at};

use super::Nuix;
use super::routes::HEALTH;
use super::session::session_of_token;
use crate::request::Head;
use crate::router::Route;
use crate::{Context, Dialect as _, consistency};

/// A request renews a lease once one of this many parts of it has passed. This limits the writes of a client that polls.
const MAX_RENEWALS_PER_LEASE: u64 = 20;
/// Timeout for a renewal. It outlasts an election.
const RENEWAL_TIMEOUT: Duration = Duration::from_secs(5);

/// The sessions whose renewal is under way.
#[derive(Default)]
pub struct Renewals(Mutex<HashSet<u64>>);

/// Renews the session of the request's token if that is due.
pub(super) async fn renew(cx: &Arc<Context>, head: &Head, served: Option<&Route>) {
    if is_login(head) {
        return;
    }
    let Some((id, actor)) = due_session(cx, head).await else { return };
    if !cx.nuix_renewals.0.lock().insert(id) {
        return;
    }

    let cx = Arc::clone(cx);
    let origin = crate::submit::origin(head).ok();
    // The request may have used up its own time.
    let deadline = Instant::now() + RENEWAL_TIMEOUT;
    let mut renewal = Box::pin(async move {
        let command = Command::Seat(SeatCommand::Heartbeat { id });
        if let Err(error) = cx.replica.submit_from(origin.as_ref(), &actor, None, &command, deadline).await {
            tracing::debug!(?error, "cannot renew a session's lease");
        }
        cx.nuix_renewals.0.lock().remove(&id);
    });

    // A function extends the lease beyond its own end, and before rules version 16 a later heartbeat undoes that. The
    // write is therefore proposed at once, by the first poll, and normally precedes the response.
    if (&mut renewal).now_or_never().is_some() {
        return;
    }
    let renewal = tokio::spawn(renewal);

    // Stale reads, health checks and errors must not depend on a majority.
    if served.is_some_and(|route| route.path != HEALTH) && matches!(consistency(head), Ok(Consistency::Linearizable)) {
        drop(timeout_at(head.deadline, renewal).await);
    }
}

/// A refused request has no route, and its path may have a prefix and a version.
fn is_login(head: &Head) -> bool {
    head.method == hyper::Method::PUT
        && matches!(&head.path[..], [.., users, last] if users == "authenticatedUsers" && last == "login")
}

/// Returns the id and the holder of the token's session, if its lease is due for renewal.
async fn due_session(cx: &Context, head: &Head) -> Option<(u64, Actor)> {
    let credentials = Nuix::credentials(head).ok()?;
    let state = cx.replica.view(Consistency::Stale, head.deadline).await.ok()?.state;
    let session = state.seats.sessions.get(&session_of_token(&state, &credentials)?)?;

    // The view's time may lag by a second, which is a large part of a short lease.
    let now = cx.replica.now().map_or(state.now, |now| now.max(state.now));
    let lease_ms = state.seats.lease_ms(session);
    let remaining_ms = session.ends.0.saturating_sub(now.0);
    if session.borrowed || remaining_ms > lease_ms - lease_ms / MAX_RENEWALS_PER_LEASE {
        return None;
    }

    // A heartbeat that is sure to be refused would only grow the journal. A closing session has no permissions.
    let caller = cx.access.authenticate(&credentials, &state, head.peer).await.ok()?;
    (caller.must(Right::TakeSeats).is_ok() && !caller.is_lapsed).then_some((session.id, caller.actor))
}
