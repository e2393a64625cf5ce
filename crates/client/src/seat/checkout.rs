//! Checks out a seat with a full lease. On failure, no seat or queue entry is left behind.

use std::time::Duration;

use quartermaster_types::duration::millis;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::{SeatError, SeatRequest, is_unserved};
use crate::types::{BeatRequest, CheckoutRequest, Page, Refusal, Seat, SeatAnswer, SeatState};
use crate::{Client, ClientError, Request};

/// Maximum time that a node lets one request wait for a seat.
const MAX_LONG_POLL: Duration = Duration::from_secs(20);
/// The pause after a request that no node served, and between two checks of a limit.
const PAUSE: Duration = Duration::from_secs(1);
/// Maximum pause between two checkouts that exceed a limit. The journal keeps every refusal forever.
const MAX_BACKOFF: Duration = Duration::from_secs(300);
/// Maximum time spent on leaving the queue. It is long enough for an election.
pub(super) const CLEANUP_TIMEOUT: Duration = Duration::from_secs(5);
/// Effectively forever, but short enough to be added to an `Instant`.
pub(super) const FOREVER: Duration = Duration::from_secs(30 * 365 * 86_400);

/// A seat whose lease started no earlier than `requested`.
pub(super) struct Granted {
    pub(super) response: SeatAnswer,
    pub(super) requested: Instant,
}

struct Checkout<'a, P> {
    client: &'a Client,
    request: &'a SeatRequest,
    with_token: bool,
    progress: P,
    deadline: Instant,
    /// The idempotency key of a checkout that may have been applied. Sending it again returns the same seat.
    key: Option<String>,
    /// The seat or queue entry, once it is known.
    seat: Option<Seat>,
}

pub(super) async fn run(
    client: &Client,
    request: &SeatRequest,
    with_token: bool,
    cancel: impl Future<Output = ()>,
    progress: impl Fn(&str),
) -> Result<Granted, SeatError> {
    let deadline = Instant::now() + request.wait.unwrap_or_default().min(FOREVER);
    let mut checkout = Checkout { client, request, with_token, progress, deadline, key: None, seat: None };
    let result = tokio::select! {
        result = checkout.get_seat() => result,
        () = cancel => Err(SeatError::Cancelled),
    };
    if result.is_err() {
        drop(timeout(CLEANUP_TIMEOUT, checkout.leave()).await);
    }
    result
}

/// Returns true if a checkout exceeded a limit that has no queue.
pub(super) fn is_limit(error: &ClientError) -> bool {
    use Refusal::{ConcurrentUsers, SeatsPerAddress, SeatsPerUser};
    matches!(error.refusal(), Some(SeatsPerUser { .. } | SeatsPerAddress { .. } | ConcurrentUsers { .. }))
}

impl<P: Fn(&str)> Checkout<'_, P> {
    async fn get_seat(&mut self) -> Result<Granted, SeatError> {
        let mut backoff = PAUSE;
        let mut last_response = Instant::now();
        loop {
            let requested = Instant::now();
            let result = match self.seat.clone() {
                None => self.request_seat().await,
                Some(seat) if seat.state == SeatState::Waiting => self.wait_in_queue(&seat).await,
                Some(seat) => self.renew(&seat).await.map(Some),
            };
            let error = match result {
                Ok(Some(response)) => return Ok(Granted { response, requested }),
                Ok(None) => match self.seat.as_ref().and_then(|seat| seat.position) {
                    Some(position) if Instant::now() >= self.deadline => {
                        return Err(SeatError::TimedOut { ahead: position.saturating_sub(1) });
                    }
                    position => {
                        let stale = self.seat.as_ref().and_then(|seat| seat.stale_source.as_ref());
                        let why = stale.map(|source| format!("; source {source} has no recent reading"));
                        position.inspect(|position| {
                            let why = why.unwrap_or_default();
                            (self.progress)(&format!("waiting in the queue at position {position}{why}"));
                        });
                        last_response = requested;
                        continue;
                    }
                },
                Err(error) => error,
            };
            // A queue entry that ended before it could expire was removed by an operator, so do not queue again.
            let kept_ms = self.seat.as_ref().and_then(|seat| seat.next_beat_in_ms).unwrap_or_default() * 2;
            let has_ended = matches!(error.refusal(), Some(Refusal::SeatEnded { .. }));
            let has_lapsed = has_ended && millis(last_response.elapsed()) > kept_ms;
            let may_retry = is_unserved(&error) || is_limit(&error) || has_lapsed;
            if !may_retry
                || Instant::now() >= self.deadline
                || timeout_at(self.deadline, self.pause(&error, &mut backoff)).await.is_err()
            {
                return Err(error.into());
            }
            if has_lapsed {
                (self.key, self.seat) = (None, None);
            }
        }
    }

    /// Waits until a retry may succeed.
    async fn pause(&self, error: &ClientError, backoff: &mut Duration) {
        if is_unserved(error) {
            (self.progress)(&format!("waiting for the cluster: {error}"));
            sleep(PAUSE).await;
        } else if is_limit(error) {
            (self.progress)(&format!("waiting: {error}"));
            *backoff = (*backoff * 2).min(MAX_BACKOFF);
            self.wait_for_limit(error, *backoff).await;
        }
    }

    fn request(&self, key: &str) -> Request {
        let SeatRequest { product, workers, all_workers, wait, client, .. } = self.request;
        let mut body = CheckoutRequest::default();
        body.seat_type.clone_from(product);
        body.workers = *workers;
        body.over = Some(if *all_workers { "refuse" } else { "clamp" }.to_owned());
        body.token = self.with_token;
        body.queue = wait.is_some();
        body.client.clone_from(client);
        Request::checkout(&body).key(key)
    }

    /// Requests a seat. Returns `None` if it still has to be waited for or claimed.
    async fn request_seat(&mut self) -> Result<Option<SeatAnswer>, ClientError> {
        let was_unclear = self.key.is_some();
        let key = self.key.get_or_insert_with(|| uuid::Uuid::new_v4().to_string()).clone();
        let left = self.request.wait.map_or(FOREVER, |_| self.deadline.duration_since(Instant::now()).max(PAUSE));
        let reply = self.client.with_timeout(left).send(self.request(&key)).await;
        let is_unclear = |error: &ClientError| error.may_have_been_done() || (was_unclear && is_unserved(error));
        if reply.as_ref().is_err_and(|error| !is_unclear(error)) {
            self.key = None;
        }
        let response: SeatAnswer = reply?.read()?;
        self.seat = Some(response.seat.clone());
        // A seat that came through the queue has only the short lease of a queue entry until it is claimed.
        let has_full_lease = response.token.is_some() || self.request.wait.is_none();
        Ok((has_full_lease || self.client.dry_run).then_some(response))
    }

    /// Renews the queue entry and long-polls for its seat. It uses heartbeats, because the journal keeps checkouts forever.
    async fn wait_in_queue(&mut self, entry: &Seat) -> Result<Option<SeatAnswer>, ClientError> {
        let mut body = BeatRequest::default();
        let interval = entry.next_beat_in_ms.map_or(MAX_LONG_POLL, Duration::from_millis).min(MAX_LONG_POLL);
        body.wait_ms = millis(interval.min(self.deadline.duration_since(Instant::now())));
        let beat = Request::beat_session(entry.seat, &body);
        if let Ok(reply) = timeout_at(self.deadline, self.client.with_timeout(interval).send(beat)).await {
            self.seat = Some(reply?.read()?);
        }
        Ok(None)
    }

    /// Gives a seat from the queue its full lease, and a token if one was requested.
    async fn renew(&self, seat: &Seat) -> Result<SeatAnswer, ClientError> {
        if self.with_token {
            return self.client.claim_session(seat.seat).await;
        }
        self.client.send(Request::beat_session(seat.seat, &BeatRequest::default())).await?.read()
    }

    /// Waits until the limit has room. If the seats that count against it are not visible, waits for `backoff` instead.
    async fn wait_for_limit(&self, error: &ClientError, backoff: Duration) {
        let (product, filter, value, limit) = match error.refusal() {
            Some(Refusal::SeatsPerUser { r#type, user, limit, .. }) => (r#type, "user", user, limit),
            Some(Refusal::SeatsPerAddress { r#type, address, limit, .. }) => (r#type, "address", address, limit),
            _ => return sleep(backoff).await,
        };
        let list = Request::get(["sessions"]).query("type", product).query(filter, value).query("limit", limit);
        let mut pause = backoff;
        loop {
            let page = self.client.send(list.clone()).await.and_then(|reply| reply.read::<Page<Seat>>());
            if page.is_ok_and(|page| page.items.len() < limit as usize) {
                return sleep(pause).await;
            }
            pause = Duration::ZERO;
            sleep(PAUSE).await;
        }
    }

    /// Releases the seat or the queue entry, even if the response to its checkout never arrived.
    async fn leave(&self) -> Result<(), ClientError> {
        let client = self.client.with_timeout(CLEANUP_TIMEOUT);
        let id = match (&self.seat, &self.key) {
            _ if client.dry_run => return Ok(()),
            (Some(seat), _) => seat.seat,
            (None, Some(key)) => client.send(self.request(key)).await?.read::<Seat>()?.seat,
            (None, None) => return Ok(()),
        };
        client.return_session(id).await
    }
}
