//! Checks out a seat with a full lease. On failure, no seat or queue entry is left behind.

use std::time::Duration;

use quartermaster_types::duration::millis;
use tokio::time::{Instant, sleep, sleep_until, timeout, timeout_at};

use super::{PLACE_EXPIRED, SeatError, SeatRequest, is_unserved};
use crate::types::{BeatRequest, CheckoutRequest, Page, Refusal, Seat, SeatAnswer, SeatState};
use crate::{Client, ClientError, Request};

/// Maximum time that a node lets one request wait for a seat.
const MAX_LONG_POLL: Duration = Duration::from_secs(20);
/// Up to this position, a client waits on an open connection, and so gets its seat without delay.
const MAX_CONNECTED_POSITION: u64 = 250;
/// The pause after a request that no node served, and the minimum pause between two checks of a limit.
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
    /// The number of positions by which the queue entry advanced between the last two responses.
    advance: u64,
    /// The time at which the last successful request was sent.
    renewed: Instant,
}

pub(super) async fn run(
    client: &Client,
    request: &SeatRequest,
    with_token: bool,
    cancel: impl Future<Output = ()>,
    progress: impl Fn(&str),
) -> Result<Granted, SeatError> {
    let deadline = Instant::now() + request.wait.unwrap_or_default().min(FOREVER);
    let mut checkout = Checkout {
        client,
        request,
        with_token,
        progress,
        deadline,
        key: None,
        seat: None,
        advance: 0,
        renewed: Instant::now(),
    };

    let result = tokio::select! {
        result = checkout.get_seat() => result,
        () = cancel => Err(SeatError::Cancelled),
    };

    // If leaving fails too, the seat or queue entry expires at the end of its lease.
    if result.is_err() {
        drop(timeout(CLEANUP_TIMEOUT, checkout.leave()).await);
    }
    result
}

/// Returns true if a checkout exceeded a limit that has no queue.
pub(super) fn is_limit(error: &ClientError) -> bool {
    use Refusal::{AccountLimit, ConcurrentUsers, SeatsPerAddress, SeatsPerUser, TooMany};
    matches!(
        error.refusal(),
        Some(
            SeatsPerUser { .. }
                | SeatsPerAddress { .. }
                | ConcurrentUsers { .. }
                | TooMany { .. }
                | AccountLimit { .. }
        )
    )
}

fn heartbeat_interval(entry: &Seat) -> Duration {
    entry.next_beat_in_ms.map_or(MAX_LONG_POLL, Duration::from_millis).min(MAX_LONG_POLL)
}

impl<P: Fn(&str)> Checkout<'_, P> {
    async fn get_seat(&mut self) -> Result<Granted, SeatError> {
        let mut backoff = PAUSE;
        loop {
            let is_near = self.is_near_front();
            if !is_near {
                self.wait_until_heartbeat().await;
            }

            // Measure the lease from before the request, so that a slow response cannot make it seem longer.
            let requested = Instant::now();
            let result = match self.seat.clone() {
                None => self.request_seat().await,
                Some(seat) if seat.state == SeatState::Waiting => self.wait_in_queue(&seat, is_near).await,
                Some(seat) => self.renew(&seat).await.map(Some),
            };
            let error = match result {
                Ok(Some(response)) => return Ok(Granted { response, requested }),
                Ok(None) => {
                    self.report_position()?;
                    self.renewed = requested;
                    continue;
                }
                Err(error) => error,
            };

            // A queue entry that ended before it could expire was removed by an operator, so do not queue again.
            let kept_ms = self.seat.as_ref().and_then(|seat| seat.next_beat_in_ms).unwrap_or_default() * 2;
            let has_ended = matches!(error.refusal(), Some(Refusal::SeatEnded { .. }));
            let has_lapsed = has_ended && millis(self.renewed.elapsed()) > kept_ms;
            let may_retry = is_unserved(&error) || is_limit(&error) || has_lapsed;
            if !may_retry || Instant::now() >= self.deadline {
                return Err(error.into());
            }

            if timeout_at(self.deadline, self.pause(&error, &mut backoff)).await.is_err() {
                return Err(error.into());
            }
            if has_lapsed {
                (self.progress)(PLACE_EXPIRED);
                // The old key refers to the entry that has ended.
                self.key = None;
                self.seat = None;
            }
        }
    }

    /// Reports the client's position if it is in the queue, or fails if it has waited there until its deadline.
    fn report_position(&self) -> Result<(), SeatError> {
        let Some(seat) = &self.seat else { return Ok(()) };
        let Some(position) = seat.position else { return Ok(()) };
        if Instant::now() >= self.deadline {
            return Err(SeatError::TimedOut { ahead: position.saturating_sub(1) });
        }

        let reason = match &seat.stale_source {
            Some(source) => format!("; source {source} has no recent reading"),
            None => String::new(),
        };
        (self.progress)(&format!("waiting in the queue at position {position}{reason}"));
        Ok(())
    }

    /// Returns false if the client is too far back in the queue to expect a seat before its next heartbeat.
    fn is_near_front(&self) -> bool {
        let position = self.seat.as_ref().and_then(|seat| seat.position).unwrap_or_default();
        position <= MAX_CONNECTED_POSITION + 2 * self.advance || self.client.inner.keeps_connections
    }

    /// Waits without a connection. The jitter spreads the jobs of an array, which all started together.
    async fn wait_until_heartbeat(&self) {
        let interval = self.seat.as_ref().map_or(MAX_LONG_POLL, heartbeat_interval);
        sleep_until(self.deadline.min(self.renewed + interval * 3 / 4 + self.client.jittered(interval / 4))).await;
    }

    /// Waits until a retry may succeed.
    async fn pause(&self, error: &ClientError, backoff: &mut Duration) {
        if is_unserved(error) {
            // A node that asks for a delay also says why.
            let cause = match error.tried().last() {
                Some(attempt) if error.retry_after().is_some() => attempt.why.clone(),
                _ => error.to_string(),
            };
            (self.progress)(&format!("waiting for the cluster: {cause}"));
            sleep(error.retry_after().unwrap_or(PAUSE).clamp(PAUSE, MAX_LONG_POLL)).await;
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
        let time_left = match self.request.wait {
            Some(_) => self.deadline.duration_since(Instant::now()).max(PAUSE),
            None => FOREVER,
        };
        let reply = self.client.with_timeout(time_left).send(self.request(&key)).await;

        // Keep the key while any attempt may have been applied, so that a retry cannot take a second seat. Otherwise,
        // discard it, because the cluster would answer it with the same refusal again.
        if let Err(error) = &reply {
            let is_unclear = error.may_have_been_done() || (was_unclear && is_unserved(error));
            if !is_unclear {
                self.key = None;
            }
        }

        let response: SeatAnswer = reply?.read()?;
        self.seat = Some(response.seat.clone());

        // A seat that came through the queue has only the short lease of a queue entry until it is claimed.
        let has_full_lease = response.token.is_some() || self.request.wait.is_none();
        if has_full_lease || self.client.dry_run {
            return Ok(Some(response));
        }
        Ok(None)
    }

    /// Renews the queue entry, and long-polls for its seat if it `is_near` the front. It uses heartbeats, because the
    /// journal keeps checkouts forever.
    async fn wait_in_queue(&mut self, entry: &Seat, is_near: bool) -> Result<Option<SeatAnswer>, ClientError> {
        let interval = heartbeat_interval(entry);
        let mut body = BeatRequest::default();
        if is_near {
            body.wait_ms = millis(interval.min(self.deadline.duration_since(Instant::now())));
        }

        let beat = Request::beat_session(entry.seat, &body);
        // A client without a connection has not heard of a seat that was granted meanwhile, so it asks one last time.
        let deadline = if is_near { self.deadline } else { self.deadline + PAUSE };
        if let Ok(reply) = timeout_at(deadline, self.client.with_timeout(interval).send(beat)).await {
            let renewed: Seat = reply?.read()?;
            self.advance = entry.position.unwrap_or_default().saturating_sub(renewed.position.unwrap_or_default());
            self.seat = Some(renewed);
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
            _ => return sleep(self.client.jittered(backoff)).await,
        };

        // Poll with reads, because each refused checkout would add a record to the journal.
        let list = Request::sessions().query("type", product).query(filter, value).query("limit", limit);
        let mut pause = backoff;
        let started = Instant::now();
        loop {
            let page = self.client.send(list.clone()).await.and_then(|reply| reply.read::<Page<Seat>>());
            if page.as_ref().is_err_and(|error| !is_unserved(error)) {
                return sleep(self.client.jittered(backoff)).await;
            }
            if page.is_ok_and(|page| page.items.len() < limit as usize) {
                return sleep(pause).await;
            }

            pause = Duration::ZERO;
            // Thousands of jobs may be waiting for the same limit, so the checks slow down.
            sleep(self.client.jittered(started.elapsed().min(2 * MAX_LONG_POLL)).max(PAUSE)).await;
        }
    }

    /// Releases the seat or the queue entry, even if the response to its checkout never arrived.
    async fn leave(&self) -> Result<(), ClientError> {
        if self.client.dry_run {
            return Ok(());
        }

        let client = self.client.with_timeout(CLEANUP_TIMEOUT);
        let id = match (&self.seat, &self.key) {
            (Some(seat), _) => seat.seat,
            // Repeating the checkout with its key reveals the id.
            (None, Some(key)) => client.send(self.request(key)).await?.read::<Seat>()?.seat,
            (None, None) => return Ok(()),
        };
        client.return_session(id).await
    }
}
