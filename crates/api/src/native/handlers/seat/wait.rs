//! Long polls for a seat.
//!
//! A client in a seat queue renews its entry, and the node normally holds the request until the seat is granted. If the
//! node cannot spare the connection, it alternates between two responses:
//!
//! 1. [`wait()`] returns at once after the renewal. A client that expects a long poll then asks again immediately.
//! 2. [`admit`] sees that the entry was just renewed, and rejects the request with a time at which to retry.
//!
//! Early successes alone would make such a client spin, and errors alone would leave its entry without a renewal.

use std::time::Duration;

use quartermaster_core::domain::account::user::{Credential, TokenKind};
use quartermaster_core::domain::seat::{QueueEntry, queue};
use quartermaster_core::domain::state::State;
use quartermaster_replica::{Consistency, View};
use tokio::time::timeout;

use crate::auth::AuthError;
use crate::native::handlers::{Call, Result, bad_body};
use crate::pipeline::check_caller_again;
use crate::shedding;
use crate::shedding::{Load, Work};

/// Maximum wait for a seat. A long poll gets an extended deadline, which leaves time for the claim.
const MAX_WAIT_MS: u64 = 20_000;
/// On a crowded node, clients up to this position keep their connections, so that freed seats are not left idle.
const MAX_POSITION_WHEN_CROWDED: u64 = 250;
/// A client is only turned away this soon after its entry was renewed, so that it has most of its lease left.
const MAX_RENEWAL_AGE_MS: u64 = 5_000;

pub(in crate::native) fn wait_time(wait_ms: u64) -> Result<Duration> {
    if wait_ms > MAX_WAIT_MS {
        return Err(bad_body(format!(
            "wait_ms must be at most {MAX_WAIT_MS}; to wait longer, repeat the request (you keep your queue position)"
        )));
    }
    Ok(Duration::from_millis(wait_ms))
}

/// Waits until a renewed entry leaves the queue, for at most half of its lease. Local state is enough, because the log
/// replicates the change to every node. Fails if the caller has lost access in the meantime.
pub(in crate::native) async fn wait(call: &Call, view: View, id: u64, wait: Duration) -> Result<View> {
    // The entry of a dry run exists only in the previewed state.
    if wait.is_zero() || call.head.dry_run {
        return Ok(view);
    }

    let Some(entry) = view.state.seats.queue_entries.get(&id) else { return Ok(view) };
    if !may_wait(call.head.load, &view.state, entry) {
        return Ok(view);
    }

    let lease = Duration::from_millis(view.state.seats.rules_of(&entry.seat_type).place_ms);
    let is_job = is_job_login(&view.state, call.caller().actor.credential);
    // Holding the view would keep an old state in memory for each waiting request.
    drop(view);
    let queued = call.cx.stopping.run_until_cancelled(call.cx.replica.wait_while_queued(id));
    let _timed_out = timeout(wait.min(lease / 2), queued).await;

    let view = call.cx.replica.view(Consistency::Stale, call.head.deadline).await?;
    match check_caller_again(call, &view).await {
        // A job's login may expire while it waits. That is tolerated, because its ID token may be too old to sign in
        // again.
        Err(AuthError::Expired { .. }) if is_job => {}
        result => result?,
    }
    Ok(view)
}

fn is_job_login(state: &State, credential: Credential) -> bool {
    let Credential::Token { id, .. } = credential else { return false };
    state.accounts.tokens.get(id).is_some_and(|token| token.kind == TokenKind::Job)
}

/// Turns a client away if it may not wait, and its entry has only just been renewed.
pub(in crate::native) fn admit(call: &Call, wait: Duration) -> Result<()> {
    if wait.is_zero() || call.head.load == Load::Normal {
        return Ok(());
    }

    let state = &call.view().state;
    let Some(entry) = shedding::own_seat_id(call).and_then(|id| state.seats.queue_entries.get(&id)) else {
        return Ok(());
    };

    let lease_ms = state.seats.rules_of(&entry.seat_type).place_ms;
    let max_age_ms = MAX_RENEWAL_AGE_MS.min(lease_ms / 10);
    // An entry ends one lease after its renewal, so this is true if the renewal is more than `max_age_ms` old.
    let needs_renewal = entry.ends < state.now.plus_ms(lease_ms - max_age_ms);
    if needs_renewal || may_wait(call.head.load, state, entry) {
        return Ok(());
    }

    // The first few clients return sooner, because a granted seat stays idle until its client does.
    let position = queue::position(&state.seats, entry);
    let heartbeat_interval_s = lease_ms / 3 / 1_000;
    let retry_after_s = heartbeat_interval_s.min(wait.as_secs()).min(position).max(1);
    Err(shedding::turn_away(&call.cx, &call.head, Work::Waiting, retry_after_s))
}

/// Returns true if the node can keep this client's connection open. `load` says how close it is to its connection
/// limit.
fn may_wait(load: Load, state: &State, entry: &QueueEntry) -> bool {
    match load {
        Load::Normal => true,
        Load::Crowded => queue::position(&state.seats, entry) <= MAX_POSITION_WHEN_CROWDED,
        Load::Reserve | Load::LastReserve => false,
    }
}
