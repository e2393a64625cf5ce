//! Checks out a seat. On failure, no seat or queue entry is left behind.
//!
//! A checkout has up to three stages. The first request returns a seat, or an entry in the queue. Heartbeats keep that
//! entry alive until it turns into a seat. A last request claims that seat, to replace the entry's lease with a seat's
//! *full lease*. Until the deadline, the client retries after an outage, after the expiry of its entry, and at a limit.
//! If the deadline passes while seats are withheld, it asks once more without queueing.
//!
//! A *limit* is a cap such as the seats per user. It has no queue, so the client polls until there is room. A
//! supervisor such as `seat run` may cancel a checkout and start another for the same job.
//!
//! If an outage of the network outlasts the leases, running and waiting jobs all ask for seats at its end. A job that has
//! not started then *holds back* for a moment, so that those which have work to lose come first.

use std::time::Duration;

use quartermaster_types::duration::millis;
use tokio::time::{Instant, sleep, sleep_until, timeout, timeout_at};

use super::supervised::Supervision;
use super::term::{End, Stopwatch};
use super::{PLACE_EXPIRED, SeatError, SeatRequest, is_unserved};
use crate::types::{BeatRequest, CheckoutRequest, Page, Refusal, Seat, SeatAnswer, SeatState, WaitReason};
use crate::{Client, ClientError, Request};

/// Maximum time that a node lets one request wait for a seat.
const MAX_LONG_POLL: Duration = Duration::from_secs(20);
/// Up to this position, a client waits on an open connection, and so gets its seat without delay.
const MAX_CONNECTED_POSITION: u64 = 250;
/// The pause after a request that no node served, and the minimum pause between two checks of a limit.
const PAUSE: Duration = Duration::from_secs(1);
/// Maximum pause between two checkouts that exceed a limit. The journal keeps every refusal forever.
const MAX_BACKOFF: Duration = Duration::from_secs(300);
/// A job that is cancelled within this time was probably not wanted any more, so its wait is not counted as a denial.
const WITHDRAWAL_PERIOD: Duration = Duration::from_secs(300);
/// A job without a place holds back if no node has answered for this long. An election takes far less.
const MIN_OUTAGE: Duration = Duration::from_secs(60);
/// How long it holds back after the first answer. A paused job asks at least every 10 seconds.
const HOLD_BACK_TIME: Duration = Duration::from_secs(15);
/// The part of a wait in which a job no longer holds back, so that it has time for its checkout.
const CHECKOUT_TIME: Duration = Duration::from_secs(5);
/// Maximum time spent on leaving the queue. It is long enough for an election.
pub(super) const CLEANUP_TIMEOUT: Duration = Duration::from_secs(5);
/// Effectively forever, but short enough to be added to an `Instant`.
pub(super) const FOREVER: Duration = Duration::from_secs(30 * 365 * 86_400);

pub(super) struct GrantedSeat {
    pub(super) response: SeatAnswer,
    /// The time since the last request was sent, which is at least the age of the lease.
    pub(super) age: Stopwatch,
}

#[derive(Clone, Copy)]
pub(super) struct Options {
    /// True to ask for the seat's own token, with which it can be renewed.
    pub(super) with_token: bool,
    pub(super) supervision: Option<Supervision>,
}

impl Options {
    /// Returns the end of a wait that begins now.
    pub(super) fn deadline(self, request: &SeatRequest) -> Instant {
        let patience = self.supervision.map(|supervision| supervision.patience);
        Instant::now() + request.wait.or(patience).unwrap_or_default().min(FOREVER)
    }

    /// Returns the time until which a checkout that begins now can be cancelled without counting as a denial.
    fn withdrawal_deadline(self) -> Option<Instant> {
        let waiting_since = self.supervision.map_or(Some(Instant::now()), |supervision| supervision.waiting_since)?;
        Some(waiting_since + WITHDRAWAL_PERIOD)
    }

    /// Returns how long to keep trying to return the seat or queue entry of a failed checkout. A supervisor that has
    /// cancelled it may ask again, and must not end up with two entries, so it tries until the deadline.
    pub(super) fn cleanup_time(self, deadline: Instant, error: &SeatError) -> Duration {
        if self.supervision.is_some() && *error == SeatError::Cancelled {
            CLEANUP_TIMEOUT.max(deadline - Instant::now())
        } else {
            CLEANUP_TIMEOUT
        }
    }
}

struct Checkout<'a, P> {
    client: &'a Client,
    request: &'a SeatRequest,
    options: Options,
    progress: P,
    deadline: Instant,
    /// True if the next checkout may join the queue.
    may_queue: bool,
    /// The idempotency key of a checkout that may have been applied. Sending it again returns the same seat.
    key: Option<String>,
    /// The seat or queue entry, once it is known.
    seat: Option<Seat>,
    /// The number of positions by which the queue entry advanced between the last two responses.
    advance: u64,
    /// The time since the last successful request was sent.
    age: Stopwatch,
    /// The time since the first of the requests that have gone unanswered in a row.
    silence: Option<Stopwatch>,
    /// True if paused jobs may be about to ask for seats.
    was_cut_off: bool,
}

/// Checks out a seat. Whenever it has to wait, `progress` gets a message, and the queue entry if that is the reason.
pub(super) async fn run(
    client: &Client,
    request: &SeatRequest,
    options: Options,
    cancel: impl Future<Output = ()>,
    progress: impl Fn(&str, Option<&Seat>),
) -> Result<GrantedSeat, SeatError> {
    let deadline = options.deadline(request);
    let withdrawal_deadline = options.withdrawal_deadline();
    let mut checkout = Checkout {
        client,
        request,
        options,
        progress,
        deadline,
        may_queue: request.wait.is_some(),
        key: None,
        seat: None,
        advance: 0,
        age: Stopwatch::start(client),
        silence: None,
        was_cut_off: options.supervision.is_some_and(|supervision| supervision.was_cut_off),
    };

    let result = tokio::select! {
        biased;
        result = checkout.get_seat_with_last_try() => result,
        () = cancel => Err(SeatError::Cancelled),
    };

    // If leaving fails too, the seat or queue entry expires at the end of its lease.
    if let Err(error) = &result {
        let is_early = withdrawal_deadline.is_some_and(|end| Instant::now() < end.min(deadline));
        let is_withdrawn = is_early && *error == SeatError::Cancelled;
        let _timed_out = timeout(options.cleanup_time(deadline, error), checkout.leave(is_withdrawn)).await;
    }
    result
}

/// Returns a request that ends a queue entry, and keeps it out of the history.
fn withdrawal(entry: &Seat) -> Request {
    let mut request = Request::return_session(entry.seat);
    request.optional_headers = &[("quartermaster-seat", "unused")];
    request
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

impl<P: Fn(&str, Option<&Seat>)> Checkout<'_, P> {
    /// Only a client that does not wait may take withheld seats. Without the last try, a short wait would therefore fail
    /// where no wait at all succeeds.
    async fn get_seat_with_last_try(&mut self) -> Result<GrantedSeat, SeatError> {
        let timed_out = match self.get_seat().await {
            Err(error @ SeatError::TimedOut { .. }) => error,
            result => return result,
        };

        let was_refused = self.options.supervision.is_some_and(|supervision| supervision.was_refused);
        let Some(entry) = &self.seat else { return Err(timed_out) };
        if was_refused || !self.waits_for_reading(entry).await {
            return Err(timed_out);
        }

        // The history counts the result of the last try instead of this entry.
        if self.client.with_timeout(CLEANUP_TIMEOUT).send(withdrawal(entry)).await.is_err() {
            return Err(timed_out);
        }

        self.key = None;
        self.seat = None;
        self.may_queue = false;
        self.get_seat().await.or(Err(timed_out))
    }

    /// Returns true if withheld seats may be all that keeps an entry waiting.
    async fn waits_for_reading(&self, entry: &Seat) -> bool {
        // Only the first entry is told so, and its reason may have changed since the last heartbeat.
        if !matches!(entry.reason, Some(WaitReason::OthersAhead | WaitReason::InUse)) {
            return entry.reason == Some(WaitReason::NextReading);
        }

        let seat_type = self.client.with_timeout(PAUSE).seat_type(&entry.product).await;
        seat_type.is_ok_and(|seat_type| seat_type.binding.is_some_and(|binding| binding.withheld > 0))
    }

    /// Sends the request of the current stage, until one of them returns the seat with its full lease.
    async fn get_seat(&mut self) -> Result<GrantedSeat, SeatError> {
        let mut backoff = PAUSE;
        loop {
            let is_near = self.is_near_front();
            if !is_near {
                self.wait_until_heartbeat().await;
            }

            // Measure the lease from before the request, so that a slow response cannot make it seem longer.
            let age = Stopwatch::start(self.client);
            let result = match self.seat.clone() {
                None if self.must_hold_back() => self.hold_back().await,
                None => self.request_seat().await,
                Some(seat) if seat.state == SeatState::Waiting => self.wait_in_queue(&seat, is_near).await,
                Some(seat) => self.claim(&seat).await.map(Some),
            };
            let error = match result {
                Ok(Some(response)) => return Ok(GrantedSeat { response, age }),
                // The request has succeeded, but the seat still has to be waited for or claimed.
                Ok(None) => {
                    self.report_position()?;
                    self.age = age;
                    self.silence = None;
                    self.was_cut_off = false;
                    continue;
                }
                Err(error) => error,
            };

            let has_lapsed = self.has_lapsed(&error);
            if is_unserved(&error) {
                self.was_cut_off |= self.silence.get_or_insert(age).elapsed() >= MIN_OUTAGE;
            } else {
                self.was_cut_off = self.silence.take().is_some() && has_lapsed;
            }

            let may_retry =
                self.is_unavailable(&error) || has_lapsed || (is_limit(&error) && self.request.wait.is_some());
            if !may_retry || Instant::now() >= self.deadline {
                return Err(error.into());
            }

            if timeout_at(self.deadline, self.pause(&error, &mut backoff)).await.is_err() {
                return Err(error.into());
            }
            if has_lapsed {
                self.forget_place();
            }
        }
    }

    /// Returns true if a job that has not started should let others go first, and has the time for that.
    fn must_hold_back(&self) -> bool {
        let has_started = self.options.supervision.is_some_and(|supervision| supervision.waiting_since.is_none());
        self.was_cut_off && !has_started && Instant::now() + CHECKOUT_TIME < self.deadline
    }

    /// Waits for a while after a node has answered. A read shows that, because a checkout would already take the seat.
    async fn hold_back(&self) -> Result<Option<SeatAnswer>, ClientError> {
        let latest = self.deadline - CHECKOUT_TIME;
        let Ok(probe) = timeout_at(latest, self.client.send(Request::whoami())).await else { return Ok(None) };
        if let Some(error) = probe.err().filter(is_unserved) {
            return Err(error);
        }

        (self.progress)("waiting for paused jobs to take their seats again after the outage", None);
        sleep_until(latest.min(Instant::now() + HOLD_BACK_TIME)).await;
        Ok(None)
    }

    /// Returns true if the place in the queue is gone, and it was not an operator who has removed it.
    fn has_lapsed(&self, error: &ClientError) -> bool {
        match error.refusal() {
            Some(Refusal::SeatEnded { .. }) => self.seat.as_ref().is_none_or(|seat| {
                // The node does not say why the entry has ended. An entry lasts at least two heartbeat intervals, so an
                // earlier end is taken to be an operator's doing.
                let safe_for = Duration::from_millis(seat.next_beat_in_ms.unwrap_or_default()) * 2;
                self.age.cause_of_end(seat, safe_for) == End::Expired
            }),
            // The cluster was restored from a backup that lacks the entry.
            Some(Refusal::NoSuchSeat { .. } | Refusal::NotYourSeat { .. }) => true,
            _ => false,
        }
    }

    fn forget_place(&mut self) {
        (self.progress)(PLACE_EXPIRED, None);
        // The old key refers to the entry that has ended.
        self.key = None;
        self.seat = None;
    }

    /// Returns true if a retry may reach a node. An address that has never led to the API is taken to be wrong.
    fn is_unavailable(&self, error: &ClientError) -> bool {
        let has_wrong_path = error.node_status() == Some(404) && self.seat.is_none();
        let has_wrong_host = error.is_foreign() && !self.client.inner.contact.lock().has_met_node;
        is_unserved(error) && !has_wrong_path && !has_wrong_host
    }

    /// Reports the client's position if it is in the queue, or fails if it has waited there until its deadline.
    fn report_position(&self) -> Result<(), SeatError> {
        let Some(seat) = &self.seat else { return Ok(()) };
        let Some(position) = seat.position else { return Ok(()) };
        if Instant::now() >= self.deadline {
            return Err(SeatError::TimedOut { ahead: position.saturating_sub(1) });
        }

        let reason = seat.why_waiting().map_or_default(|reason| format!("; {reason}"));
        (self.progress)(&format!("waiting in the queue at position {position}{reason}"), Some(seat));
        Ok(())
    }

    /// Returns false if the client is too far back in the queue to expect a seat before its next heartbeat.
    fn is_near_front(&self) -> bool {
        let position = self.seat.as_ref().and_then(|seat| seat.position).unwrap_or_default();
        // The client is near if its next advance, even at twice the size of the last one, could take it to
        // `MAX_CONNECTED_POSITION`.
        position <= MAX_CONNECTED_POSITION + 2 * self.advance
    }

    /// Waits without a connection. The jitter spreads out the heartbeats of jobs that were all started together.
    async fn wait_until_heartbeat(&self) {
        let interval = self.seat.as_ref().map_or(MAX_LONG_POLL, heartbeat_interval);
        sleep_until(self.deadline.min(self.age.started + interval * 3 / 4 + self.client.jittered(interval / 4))).await;
    }

    /// Waits until a retry may succeed.
    async fn pause(&self, error: &ClientError, backoff: &mut Duration) {
        if is_unserved(error) {
            // If a node or a proxy has responded, its reason is more specific than the error's summary.
            let cause = match error.tried().last() {
                Some(attempt) if !matches!(error, ClientError::NoNode { .. }) => attempt.why.clone(),
                _ => error.to_string(),
            };
            (self.progress)(&format!("waiting for the cluster: {cause}"), None);
            sleep(error.retry_after().unwrap_or(PAUSE).clamp(PAUSE, MAX_LONG_POLL)).await;
        } else if is_limit(error) {
            (self.progress)(&format!("waiting: {error}"), None);
            *backoff = (*backoff * 2).min(MAX_BACKOFF);
            self.wait_for_limit(error, *backoff).await;
        }
    }

    fn request(&self, key: &str) -> Request {
        let SeatRequest { product, workers, all_workers, client, .. } = self.request;
        let mut body = CheckoutRequest::default();
        body.seat_type.clone_from(product);
        body.workers = *workers;
        body.over = Some(if *all_workers { "refuse" } else { "clamp" }.to_owned());
        body.token = self.options.with_token;
        body.queue = self.may_queue;
        body.client.clone_from(client);

        let mut request = Request::checkout(&body).key(key);
        // A shorter lease reveals a dead client sooner. It only applies to seats from another license server.
        if self.options.supervision.is_some_and(|supervision| supervision.short_lease) {
            request.optional_headers = &[("quartermaster-lease", "short")];
        }
        request
    }

    /// Requests a seat. Returns `None` if it still has to be waited for or claimed.
    async fn request_seat(&mut self) -> Result<Option<SeatAnswer>, ClientError> {
        let was_unclear = self.key.is_some();
        let key = self.key.get_or_insert_with(crate::short_id::random).clone();
        let time_left = if self.may_queue { self.deadline.duration_since(Instant::now()).max(PAUSE) } else { FOREVER };
        let reply = self.client.with_timeout(time_left).send(self.request(&key)).await;

        // Keep the key while any attempt may have been applied, so that a retry cannot take a second seat. Otherwise,
        // discard it, because the cluster would answer it with the same refusal again.
        if let Err(error) = &reply {
            // A refusal that the cluster has stored under the key proves that no earlier attempt was applied. It does
            // not store those with status 401 or 429, which are about the caller.
            let is_stored = error.refusal().is_some() && !matches!(error.node_status(), Some(401 | 429));
            let is_unclear = error.may_have_been_done() || (was_unclear && !is_stored);
            if !is_unclear {
                self.key = None;
            }
        }

        let response: SeatAnswer = reply?.read()?;
        self.seat = Some(response.seat.clone());

        // A seat from the queue keeps the queue entry's lease until it is claimed. No claim is needed if the response
        // already has the seat's token, or if the request could not have joined the queue.
        let has_full_lease = response.token.is_some() || !self.may_queue;
        if has_full_lease || self.client.dry_run {
            return Ok(Some(response));
        }
        Ok(None)
    }

    /// Renews the queue entry, and long-polls for its seat if it `is_near` the front. It sends a heartbeat instead of
    /// repeating the checkout, because the journal keeps checkouts forever. It never returns `Some`, since even a
    /// granted seat must still be claimed.
    async fn wait_in_queue(&mut self, entry: &Seat, is_near: bool) -> Result<Option<SeatAnswer>, ClientError> {
        let interval = heartbeat_interval(entry);
        let mut body = BeatRequest::default();
        if is_near {
            body.wait_ms = millis(interval.min(self.deadline.duration_since(Instant::now())));
        }

        let beat = Request::beat_session(entry.seat, &body);
        // A client far back in the queue may have slept until its deadline. Give it time for one last heartbeat, in
        // case it was granted a seat meanwhile.
        let deadline = if is_near { self.deadline } else { self.deadline + PAUSE };
        if let Ok(reply) = timeout_at(deadline, self.client.with_timeout(interval).send(beat)).await {
            let renewed: Seat = reply?.read()?;
            // After a restore, the id may belong to another job of the same user.
            if (&renewed.client, &renewed.product) != (&entry.client, &entry.product) {
                self.forget_place();
                return Ok(None);
            }

            self.advance = entry.position.unwrap_or_default().saturating_sub(renewed.position.unwrap_or_default());
            self.seat = Some(renewed);
        }
        Ok(None)
    }

    /// Gives a seat from the queue its full lease, and a token if one was requested.
    async fn claim(&self, seat: &Seat) -> Result<SeatAnswer, ClientError> {
        if self.options.with_token {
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
        // If the very first check shows room, the list may not show everything that counts, so the backoff applies.
        let mut pause_before_retry = backoff;
        let started = Instant::now();
        loop {
            let page = self.client.send(list.clone()).await.and_then(|reply| reply.read::<Page<Seat>>());
            if page.as_ref().is_err_and(|error| !is_unserved(error)) {
                return sleep(self.client.jittered(backoff)).await;
            }
            if page.is_ok_and(|page| page.items.len() < limit as usize) {
                return sleep(pause_before_retry).await;
            }

            pause_before_retry = Duration::ZERO;
            // Thousands of jobs may be waiting for the same limit, so the checks slow down.
            sleep(self.client.jittered(started.elapsed().min(2 * MAX_LONG_POLL)).max(PAUSE)).await;
        }
    }

    /// Releases the seat or the queue entry, even if the response to its checkout never arrived.
    async fn leave(&self, is_withdrawn: bool) {
        while !self.client.dry_run
            && self.try_to_leave(is_withdrawn).await.is_err_and(|error| self.is_unavailable(&error))
        {
            sleep(PAUSE).await;
        }
    }

    async fn try_to_leave(&self, is_withdrawn: bool) -> Result<(), ClientError> {
        let client = self.client.with_timeout(CLEANUP_TIMEOUT);
        let seat = match (&self.seat, &self.key) {
            (Some(seat), _) => seat.clone(),
            // Repeating the checkout with its key reveals the id.
            (None, Some(key)) => client.send(self.request(key)).await?.read::<Seat>()?,
            (None, None) => return Ok(()),
        };

        // A seat that is returned as unused would keep its place for a job that will not ask again.
        if is_withdrawn && seat.state == SeatState::Waiting {
            return client.send(withdrawal(&seat)).await.map(drop);
        }
        client.return_session(seat.seat).await
    }
}
