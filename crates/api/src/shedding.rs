//! Decides which requests an overloaded node turns away.
//!
//! The listener keeps part of its connections in reserve, and tells each request how much of it is left. Waiting
//! clients are turned away first, then usage reports and other requests. Held seats and administrators come last.
//!
//! The *last reserve* is the final eighth of the connections. It is divided into *shares*, such as the requests about
//! one user's seats. Each share has a limit, so that one user cannot take the whole reserve.

use std::collections::HashMap;
use std::sync::Arc;

use ::metrics::counter;
use hyper::Method;
use parking_lot::Mutex;
use quartermaster_core::domain::account::user::Right;
use quartermaster_core::domain::cluster::settings::Settings;
use quartermaster_core::domain::job::session_of;
use quartermaster_core::domain::name::Name;
use quartermaster_replica::{Unavailable, metrics};

use super::error::ApiError;
use super::request::Head;
use super::router::Route;
use super::{Call, Context, Needs};

/// Maximum number of concurrent requests in one [`Share`] of the last reserve. Such a request takes milliseconds.
const MAX_REQUESTS_PER_SHARE: usize = 100;
/// The delay for usage reports. Agents keep them on disk, so they lose nothing by waiting.
pub(super) const USAGE_RETRY_SECONDS: u64 = 30;
/// The delay for other requests, which fits several times into a client's default timeout.
pub(super) const RETRY_SECONDS: u64 = 3;
/// Maximum number of report intervals that an agent is told to skip.
const MAX_SKIPPED_INTERVALS: u64 = 2;

/// How many connections are in use, in total or from the client's address, whichever is closer to its limit.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Load {
    #[default]
    Normal,
    /// At least half. Only clients near the front of a queue may wait on their connections.
    Crowded,
    /// At least three quarters. The connection serves one request, which may not wait.
    Reserve,
    /// At least seven eighths. The request must be about an existing seat, or come from an administrator.
    LastReserve,
}

impl Load {
    /// Returns the load for a new connection when `others` of the `limit` connections are already in use.
    #[must_use]
    pub const fn of(others: usize, limit: usize) -> Load {
        match others * 8 / limit {
            0..4 => Load::Normal,
            4..6 => Load::Crowded,
            6 => Load::Reserve,
            _ => Load::LastReserve,
        }
    }
}

/// A kind of work that can be postponed.
#[derive(Clone, Copy)]
pub(super) enum Work {
    Waiting,
    Usage,
    /// Any request for which the memory limit has no room.
    Large,
    Other,
}

/// Records that a client was told to come back later.
fn record(cx: &Context, head: &Head, work: Work) {
    let (label, description) = match work {
        Work::Waiting => ("waiting", "waiting clients"),
        Work::Usage => ("usage", "usage reports"),
        Work::Large => ("large", "large requests for lack of memory"),
        Work::Other => ("other", "requests"),
    };
    counter!(metrics::HTTP_SHED, "work" => label).increment(1);
    cx.replica.record_overload(format_args!("postponing {description}, such as from {}", head.peer.to_canonical()));
}

/// Returns the error that tells a client to come back later.
pub(super) fn turn_away(cx: &Context, head: &Head, work: Work, retry_after_s: u64) -> ApiError {
    record(cx, head, work);
    Unavailable::Overloaded { retry_after_s }.into()
}

pub(super) fn is_for_agents(route: &Route) -> bool {
    route.needs == Needs::Right(Right::ReportUsage)
}

/// Returns the time to add before an agent's next report. Rejecting a report would save no CPU time, because its TLS
/// handshake is already done. Delaying the next one saves handshakes, and whole intervals keep the agents spread out.
pub(super) fn extra_report_delay_ms(call: &Call, settings: &Settings) -> u64 {
    if !call.head.is_backlogged {
        return 0;
    }
    record(&call.cx, &call.head, Work::Usage);

    // A slave counts as silent after `silent_after_ms` without a report, so the delay is at most a quarter of that.
    let interval = settings.report_interval_ms;
    interval * MAX_SKIPPED_INTERVALS.min(settings.silent_after_ms / interval / 4)
}

/// Returns the id of the caller's existing seat or queue entry, if the request names it or repeats its checkout.
pub(super) fn own_seat_id(call: &Call) -> Option<u64> {
    let user = &call.caller().actor.user;
    let state = &call.view().state;
    let id = match call.route.path.strip_prefix("/api/v1/sessions")? {
        // A repeated checkout has no id in its path. The reply stored for its idempotency key has the id of whatever
        // the first request created, in the field `token`.
        "" => {
            let key = call.head.header("idempotency-key")?;
            let (first_reply, _) = state.replies.keys.get(user, &key.into())?;
            first_reply.token?
        }
        _ => call.number().ok()?,
    };
    (state.seats.holder_of(id) == Some(user)).then_some(id)
}

/// A group of requests that may use a bounded part of the last reserve.
#[derive(Clone, PartialEq, Eq, Hash)]
enum Share {
    SeatsOf(Name),
    Administrator(Name),
    /// The renewals of all queue entries. Without them, clients that are turned away would lose their places.
    Queues,
}

impl Share {
    fn of(call: &Call) -> Option<Share> {
        let caller = call.caller();
        let user = &caller.actor.user;
        let state = &call.view().state;

        if let Some(id) = own_seat_id(call) {
            let keeps_waiting = state.seats.queue_entries.contains_key(&id) && call.head.method != Method::DELETE;
            return Some(if keeps_waiting { Share::Queues } else { Share::SeatsOf(user.clone()) });
        }
        if session_of(state, caller.actor.credential).is_some() {
            return Some(Share::SeatsOf(user.clone()));
        }

        let is_administrator =
            [Right::ManageCluster, Right::ManageSeats, Right::ManageUsers].into_iter().any(|right| caller.may(right));
        is_administrator.then(|| Share::Administrator(user.clone()))
    }
}

/// The number of running requests in each share of the last reserve.
#[derive(Clone, Default)]
pub struct LastReserve(Arc<Mutex<HashMap<Share, usize>>>);

/// Counts a request toward its share until it is dropped.
pub(super) struct Permit {
    reserve: LastReserve,
    share: Share,
}

impl LastReserve {
    fn acquire(&self, share: Share) -> Option<Permit> {
        let mut running = self.0.lock();
        let count = running.entry(share.clone()).or_default();
        if *count >= MAX_REQUESTS_PER_SHARE {
            return None;
        }
        *count += 1;
        Some(Permit { reserve: self.clone(), share })
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        let mut running = self.reserve.0.lock();
        match running.get_mut(&self.share) {
            Some(count) if *count > 1 => *count -= 1,
            _ => drop(running.remove(&self.share)),
        }
    }
}

/// Decides whether a request may run. Requests without a caller always may, so that administrators can log in.
pub(super) fn admit(call: &Call) -> Result<Option<Permit>, ApiError> {
    let Call { cx, head, .. } = call;
    if head.load < Load::LastReserve || call.caller.is_none() {
        return Ok(None);
    }
    if is_for_agents(call.route) {
        return Err(turn_away(cx, head, Work::Usage, USAGE_RETRY_SECONDS));
    }

    let Some(share) = Share::of(call) else { return Err(turn_away(cx, head, Work::Other, RETRY_SECONDS)) };
    // The delay is short, because a lease may be running out.
    cx.last_reserve.acquire(share).map(Some).ok_or_else(|| turn_away(cx, head, Work::Other, 1))
}

/// Fails unless the request may keep its connection for a long poll.
pub(super) fn admit_long_poll(call: &Call) -> Result<(), ApiError> {
    if call.head.load >= Load::Reserve {
        return Err(turn_away(&call.cx, &call.head, Work::Waiting, RETRY_SECONDS));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_account_cannot_take_the_last_reserve() {
        let reserve = LastReserve::default();
        let permits: Vec<_> = (0..1_000).filter_map(|_| reserve.acquire(Share::SeatsOf("batch".into()))).collect();
        assert_eq!(permits.len(), MAX_REQUESTS_PER_SHARE);
        assert!(reserve.acquire(Share::SeatsOf("cad".into())).is_some());
        assert!(reserve.acquire(Share::Administrator("batch".into())).is_some());

        drop(permits);
        assert!(reserve.0.lock().is_empty());
    }
}
