//! Renews and returns a seat.
//!
//! Callers alternate between `wait_until_due` and `renew`, and finish with `release`. A renewal is a heartbeat. If the
//! seat is for a vendor's licensed program, it also fetches and verifies a proof. The results go into the `Term`, from
//! which callers learn how long work may continue.
//!
//! Heartbeats use a token that belongs to the seat. If a node rejects it, the client claims the seat with the user's
//! own credential, which yields a new token. `End::Released` means that an operator has taken the seat away, whereas
//! `release` returns it voluntarily.

use std::pin::pin;
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use super::checkout::{self, CLEANUP_TIMEOUT, FOREVER, GrantedSeat, Options};
use super::term::{End, Stopwatch, Term};
use super::{JobEnd, SeatError, SeatRequest, is_unserved};
use crate::types::{BeatRequest, Refusal, Seat, SeatAnswer, SeatState};
use crate::{Client, ClientError, Credential, Expected, ProofError, Reply, Request, Secret};

/// The pause after a failed request, and the longest one between two readings of the clocks.
pub(super) const PAUSE: Duration = Duration::from_secs(1);
/// Maximum pause between two attempts to renew a seat during a long outage.
const MAX_PAUSE_IN_OUTAGE: Duration = Duration::from_secs(10);
/// Maximum pause after a proof was rejected.
const MAX_PAUSE_AFTER_REJECTION: Duration = Duration::from_secs(30);

/// A seat that has been checked out, with everything that is needed to renew it.
pub(super) struct Lease {
    /// The client with the user's own credential, which may expire before the seat does.
    pub(super) user: Client,
    /// The client with the seat's token.
    holder: Client,
    pub(super) request: SeatRequest,
    pub(super) term: Term,
    /// The id of the cluster that granted the seat. A restored cluster has a different id.
    cluster: Option<String>,
    /// The number of attempts that have failed since the last renewal.
    failures: u32,
}

/// Returns the length of a seat's lease, or `FOREVER` if the node reports no end or no heartbeat.
fn lease_length(seat: &Seat) -> Duration {
    let (Some(ends), Some(last_beat)) = (seat.ends, seat.last_beat) else { return FOREVER };
    Duration::from_millis(ends.millis().saturating_sub(last_beat.millis())).min(FOREVER)
}

fn holder(user: &Client, response: &SeatAnswer) -> Client {
    match response.token.as_deref() {
        Some(token) => user.with_credential(Credential::Bearer(Secret::new(token))),
        None => user.clone(),
    }
}

/// Returns true if a node says that the seat has ended. A 401 counts, because the token ends with the seat.
fn has_ended(error: &ClientError) -> bool {
    matches!(error.node_status(), Some(401 | 404)) && !is_unserved(error)
}

/// Sends a request, and also returns the id of the cluster that responded.
async fn send_with_cluster_id(client: &Client, mut request: Request) -> Result<(Reply, Option<String>), ClientError> {
    request.asks_for_nodes = true;
    client.deliver(request).await.map(|delivered| (delivered.reply, delivered.cluster.map(|cluster| cluster.id)))
}

impl Lease {
    /// Takes a seat and verifies its first proof. If the proof is invalid, the seat is released.
    pub(super) async fn take(
        user: &Client,
        request: SeatRequest,
        options: Options,
        cancel: impl Future<Output = ()>,
        progress: impl Fn(&str, Option<&Seat>),
    ) -> Result<Lease, SeatError> {
        let mut cancel = pin!(cancel);
        let deadline = options.deadline(&request);
        let GrantedSeat { response, age } = checkout::run(user, &request, options, cancel.as_mut(), progress).await?;

        let holder = holder(user, &response);
        let seat = response.seat;
        let grace = request.grace;
        let length = lease_length(&seat);
        let term = Term { length, seat, age, verified: None, end: None, failure: None, grace, rejection: None };
        let mut lease = Lease { user: user.clone(), holder, request, term, cluster: None, failures: 0 };

        let result = tokio::select! {
            biased;
            result = lease.begin(deadline) => result,
            () = cancel => Err(SeatError::Cancelled),
        };
        if let Err(error) = &result {
            let time = options.cleanup_time(deadline, error);
            drop(timeout(time, lease.release(None, time)).await);
        }
        result.map(|()| lease)
    }

    /// Learns the cluster's id, and verifies the first proof.
    async fn begin(&mut self, deadline: Instant) -> Result<(), SeatError> {
        let response = send_with_cluster_id(&self.holder.with_timeout(self.term.length / 5), Request::whoami()).await;
        self.cluster = response.ok().and_then(|(_, cluster)| cluster);

        loop {
            match self.prove(FOREVER).await {
                Err(SeatError::Client(error)) if is_unserved(&error) && Instant::now() < deadline => sleep(PAUSE).await,
                result => return result,
            }
        }
    }

    /// Waits until the next attempt to renew the seat is due. `hurry` ends the wait, unless the last attempt has failed.
    pub(super) async fn wait_until_due(&self, hurry: impl Future<Output = ()>) {
        let Term { seat, age, length, verified, .. } = &self.term;
        if self.failures > 0 {
            return sleep(self.pause_after_failure()).await;
        }

        // Renew when the node has asked for it, or sooner if a third of the last proof's lease has passed by then.
        let interval = seat.next_beat_in_ms.map_or(*length / 3, Duration::from_millis);
        let interval = verified.as_ref().map_or(interval, |last| interval.min(last.lease / 3).max(PAUSE / 4));

        // Sleep in short steps, because only the wall clock shows that the machine has been suspended.
        let mut hurry = pin!(hurry);
        while let Some(remaining) = interval.checked_sub(age.elapsed()).filter(|remaining| !remaining.is_zero()) {
            if timeout(remaining.min(PAUSE), hurry.as_mut()).await.is_ok() {
                return;
            }
        }
    }

    fn pause_after_failure(&self) -> Duration {
        let length = self.term.length;
        if self.term.rejection.is_some() {
            return (length / 10).min(MAX_PAUSE_AFTER_REJECTION);
        }

        // The pause grows during an outage, but shrinks again towards the end of the lease, when every second counts.
        // With a lease of 300 s, the tenth failure is followed by 5 s if 150 s remain, and by 1 s if 30 s remain.
        let shortest = (length / 50).min(PAUSE);
        let distance_from_end = self.term.max_age().abs_diff(self.term.age.elapsed());
        let longest = (distance_from_end / 30).min(length / 10).clamp(shortest, MAX_PAUSE_IN_OUTAGE);
        shortest.saturating_mul(self.failures).min(longest)
    }

    /// Makes one attempt to renew the seat and its proof, and updates the term. Returns true if it has succeeded.
    pub(super) async fn renew(&mut self) -> bool {
        // A node that hangs must leave enough time to try the others.
        let request_timeout = self.term.length / 5;
        let age = Stopwatch::start(&self.user);
        // The attempt counts as a failure until it has succeeded.
        self.failures = self.failures.saturating_add(1);

        match self.heartbeat(request_timeout).await {
            Ok(Some(seat)) => self.term.seat = seat,
            Ok(None) => self.term.end = Some(End::Expired),
            Err(error) if error.node_status() == Some(403) => self.term.end = Some(End::Released),
            Err(error) if has_ended(&error) => {
                let term = &mut self.term;
                let earliest_expiry = term.length - term.margin();
                term.end = Some(term.age.cause_of_end(&term.seat, earliest_expiry));
            }
            Err(error) => {
                self.record_failure(&error);
                return false;
            }
        }
        if self.term.end.is_some() {
            return false;
        }

        match self.prove(request_timeout).await {
            Ok(()) => {}
            // Heartbeats succeed even without a license. Keep trying, since an operator may be about to add one.
            Err(SeatError::Unlicensed(error)) => {
                if self.term.rejection.is_none() {
                    tracing::warn!("{error}; the program will stop when its last valid proof expires");
                }
                self.term.rejection = Some(error);
                return false;
            }
            Err(SeatError::Client(error)) => {
                self.record_failure(&error);
                return false;
            }
            Err(_) => return false,
        }

        // A borrowed seat has a fixed end, and no lease.
        if self.term.seat.state == SeatState::Held {
            self.term.length = lease_length(&self.term.seat);
        }
        self.term.age = age;
        self.term.failure = None;
        self.failures = 0;
        true
    }

    fn record_failure(&mut self, error: &ClientError) {
        self.term.failure.get_or_insert_with(|| self.holder.explain_failure(error));
    }

    /// Requests and verifies a proof, if the seat belongs to a licensed program.
    async fn prove(&mut self, timeout: Duration) -> Result<(), SeatError> {
        let SeatRequest { program: Some(program), product, client, .. } = &self.request else { return Ok(()) };
        let nonce = uuid::Uuid::new_v4().simple().to_string();
        let proof = self.holder.with_timeout(timeout).seat_proof(self.term.seat.seat, &nonce).await?;

        let mut expected = Expected::fresh(product.clone().unwrap_or_default(), client, nonce);
        expected.is_renewal = self.term.verified.is_some();
        let verified = program.verify(&proof, &expected).map_err(SeatError::Unlicensed)?;

        // Only a seat's first proof shows that the licenses had room for it, so a renewal must be for the same seat.
        if self.term.verified.as_ref().is_some_and(|last| last.seat != verified.seat) {
            return Err(SeatError::Unlicensed(ProofError::OtherHolder));
        }
        self.term.verified = Some(verified);
        self.term.rejection = None;
        Ok(())
    }

    /// Renews the seat with its token. Returns `None` if the cluster was restored from a backup that lacks the seat.
    ///
    /// A rejected token does not prove that the seat has ended: a claim that timed out at one node may still be applied
    /// later, and replace the token of a newer claim. In that case the seat is claimed again.
    async fn heartbeat(&mut self, timeout: Duration) -> Result<Option<Seat>, ClientError> {
        let id = self.term.seat.seat;
        let beat = Request::beat_session(id, &BeatRequest::default());
        match send_with_cluster_id(&self.holder.with_timeout(timeout), beat).await {
            Err(error) if error.node_status() == Some(401) => {}
            result => {
                let (reply, cluster) = result?;
                self.cluster = cluster;
                return reply.read().map(Some);
            }
        }

        let user = self.user.with_timeout(timeout);
        if self.is_lost_in_restore(&user).await? {
            return Ok(None);
        }
        let claimed = match user.claim_session(id).await {
            Err(error) if matches!(error.refusal(), Some(Refusal::NoSuchSeat { .. })) => return Ok(None),
            result => result?,
        };
        self.holder = holder(&self.user, &claimed);
        Ok(Some(claimed.seat))
    }

    /// Returns true if the cluster was restored without this seat. Its id may then belong to another job's seat.
    async fn is_lost_in_restore(&self, user: &Client) -> Result<bool, ClientError> {
        let (_, cluster) = send_with_cluster_id(user, Request::whoami()).await?;
        if cluster.zip(self.cluster.as_ref()).is_none_or(|(now, before)| now == *before) {
            return Ok(false);
        }

        let seat = &self.term.seat;
        match user.session(seat.seat).await {
            Ok(found) => Ok(found.since != seat.since || found.client != seat.client),
            Err(error) if has_ended(&error) => Ok(true),
            Err(error) => Err(error),
        }
    }

    /// Returns how long `release` should keep trying. The time is shorter if the lease has almost run out, because the
    /// cluster has then probably been unreachable for a while.
    pub(super) fn release_time(&self) -> Duration {
        let is_overdue = self.term.time_left() <= self.term.length / 10;
        self.user.inner.timeout.min(if is_overdue { CLEANUP_TIMEOUT } else { FOREVER })
    }

    /// Gives the seat back, unless it has ended. Retries for `time`, even while no node accepts connections.
    pub(super) async fn release(&self, job_end: Option<JobEnd>, time: Duration) -> Result<(), ClientError> {
        if self.term.end == Some(End::Expired) {
            return Ok(());
        }

        let mut request = Request::return_session(self.term.seat.seat);
        request.optional_headers = match job_end {
            None => &[],
            Some(JobEnd::Succeeded) => &[("quartermaster-job", "succeeded")],
            Some(JobEnd::Refused) => &[("quartermaster-job", "refused")],
            // The job never started, and should keep its place in the queue.
            Some(JobEnd::Unused) => &[("quartermaster-seat", "unused")],
        };
        // All retries share one idempotency key. A job that keeps its place gets the same session id again, so a
        // delayed attempt could otherwise end its next session.
        request.ensure_key();

        let deadline = Instant::now() + time.min(FOREVER);
        loop {
            match self.try_release(&request, time).await {
                Err(error) if is_unserved(&error) && Instant::now() + PAUSE < deadline => sleep(PAUSE).await,
                Err(error) if !has_ended(&error) => return Err(error),
                _ => return Ok(()),
            }
        }
    }

    /// Gives the seat back with its own token or, if that is rejected, with the user's credential.
    async fn try_release(&self, request: &Request, timeout: Duration) -> Result<(), ClientError> {
        match self.holder.with_timeout(timeout).send(request.clone()).await {
            Err(error) if error.node_status() == Some(401) && self.term.end.is_none() => {}
            result => return result.map(drop),
        }

        let user = self.user.with_timeout(timeout);
        if !self.is_lost_in_restore(&user).await? {
            user.send(request.clone()).await?;
        }
        Ok(())
    }
}
