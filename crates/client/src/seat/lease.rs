//! Renews a seat, and uses the local clock to track how long the seat is guaranteed to be held.

use std::pin::pin;
use std::time::{Duration, SystemTime};

use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::checkout::{self, CLEANUP_TIMEOUT, FOREVER, Granted};
use super::{JobEnd, Loss, LossReason, SeatError, SeatRequest, is_unserved};
use crate::types::{BeatRequest, Seat, SeatAnswer, SeatState};
use crate::{Client, ClientError, Credential, Expected, ProofError, Reply, Request, Secret, Verified};

/// Maximum pause after a failed renewal, and between two readings of the clocks.
const PAUSE: Duration = Duration::from_secs(1);

/// Maximum pause after a proof was rejected.
const MAX_PAUSE_AFTER_REJECTION: Duration = Duration::from_secs(30);

pub(super) struct Lease {
    /// Uses the user's own credential, which may expire before the seat does.
    user: Client,
    /// Uses the seat's token.
    holder: Client,
    request: SeatRequest,
    pub(super) seat: Seat,
    length: Duration,
    /// The time at which the last renewal was sent. The cluster's lease starts no earlier.
    began: Instant,
    /// The same time on the wall clock, which keeps running while the machine sleeps.
    began_on_wall: SystemTime,
    is_lost: bool,
    /// The id of the cluster that granted the seat. A restored cluster has a different id.
    cluster: Option<String>,
    /// The last valid proof, if the seat belongs to a licensed program.
    pub(super) verified: Option<Verified>,
    /// The reason why later proofs were rejected.
    rejection: Option<ProofError>,
}

fn length(seat: &Seat) -> Duration {
    let ms = seat.ends.zip(seat.last_beat).map(|(ends, beat)| ends.millis().saturating_sub(beat.millis()));
    ms.map_or(FOREVER, Duration::from_millis).min(FOREVER)
}

fn holder(user: &Client, response: &SeatAnswer) -> Client {
    let token = response.token.as_deref().map(|token| Credential::Bearer(Secret::new(token)));
    token.map_or_else(|| user.clone(), |token| user.with_credential(token))
}

/// Returns true if the error means that the seat has ended. A 401 counts, because the token ends with the seat.
const fn has_ended(error: &ClientError) -> bool {
    matches!(error, ClientError::Refused { status: 401 | 404, .. })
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
        cancel: impl Future<Output = ()>,
        progress: impl Fn(&str),
    ) -> Result<Lease, SeatError> {
        let mut cancel = pin!(cancel);
        let Granted { response, requested } = checkout::run(user, &request, true, cancel.as_mut(), progress).await?;
        let mut lease = Lease {
            user: user.clone(),
            holder: holder(user, &response),
            request,
            length: length(&response.seat),
            seat: response.seat,
            began: requested,
            began_on_wall: user.wall_clock() - requested.elapsed(),
            is_lost: false,
            cluster: None,
            verified: None,
            rejection: None,
        };
        let begin = async {
            let known = send_with_cluster_id(&lease.holder.with_timeout(lease.length / 5), Request::whoami()).await;
            lease.cluster = known.ok().and_then(|(_, cluster)| cluster);
            lease.prove(FOREVER).await
        };
        let begun = tokio::select! {
            begun = begin => begun,
            () = cancel => Err(SeatError::Cancelled),
        };
        if begun.is_err() {
            drop(timeout(CLEANUP_TIMEOUT, lease.release(None)).await);
        }
        begun.map(|()| lease)
    }

    fn age(&self) -> Duration {
        self.began.elapsed().max(self.user.wall_clock().duration_since(self.began_on_wall).unwrap_or_default())
    }

    /// Renews the seat until it is lost. The deadline is local, so a hanging request cannot delay the loss.
    pub(super) async fn keep(&mut self, renewed: impl Fn(&Lease)) -> Loss {
        loop {
            let with_grace = self.length + self.request.grace.min(FOREVER);
            let allowed = self.verified.as_ref().map_or(with_grace, |verified| verified.valid_for.min(FOREVER));
            // The margin allows for clock drift and a late timer.
            let stop_by = self.began + allowed.saturating_sub((self.length / 20).min(PAUSE));
            let notice = self.request.notice.min(self.length / 10);
            let reason = match timeout_at(stop_by - notice, self.renew()).await {
                Ok(Ok(())) => {
                    renewed(self);
                    continue;
                }
                Ok(Err(reason)) => reason,
                Err(_) => self.why_not_renewed(),
            };
            self.is_lost = true;
            return Loss { reason, stop_by: stop_by.into_std() };
        }
    }

    fn why_not_renewed(&mut self) -> LossReason {
        let expired = self.verified.as_ref().filter(|last| last.ends_with_license).and_then(|last| last.expires);
        let error = expired.map(|at| ProofError::Expired { at }).or(self.rejection.take());
        error.map_or(LossReason::NotRenewed, LossReason::Unlicensed)
    }

    /// Waits until a heartbeat is due, then retries it until a node accepts it and the new proof is valid.
    async fn renew(&mut self) -> Result<(), LossReason> {
        let interval = self.seat.next_beat_in_ms.map_or(self.length / 3, Duration::from_millis);
        let interval = self.verified.as_ref().map_or(interval, |last| interval.min(last.lease / 3).max(PAUSE / 4));
        while let Some(left) = interval.checked_sub(self.age()).filter(|left| !left.is_zero()) {
            sleep(left.min(PAUSE)).await;
        }
        // A node that hangs must leave enough time to try the others.
        let request_timeout = self.length / 5;
        let pause = (self.length / 50).min(PAUSE);
        loop {
            let sent = Instant::now();
            let sent_on_wall = self.user.wall_clock();
            match self.heartbeat(request_timeout).await {
                Ok(Some(seat)) => self.seat = seat,
                Ok(None) => return self.replace().await,
                Err(error) if has_ended(&error) && self.age() >= self.length => return self.replace().await,
                Err(error) if has_ended(&error) || error.is_denied() => return Err(LossReason::Released),
                Err(_) => {
                    sleep(pause).await;
                    continue;
                }
            }
            match self.prove(request_timeout).await {
                Ok(()) => {
                    // A borrowed seat has a fixed end, and no lease.
                    if self.seat.state == SeatState::Held {
                        self.length = length(&self.seat);
                    }
                    self.began = sent;
                    self.began_on_wall = sent_on_wall;
                    return Ok(());
                }
                // Heartbeats succeed even without a license. Keep trying, since an operator may be about to add one.
                Err(SeatError::Unlicensed(error)) => {
                    if self.rejection.is_none() {
                        tracing::warn!("{error}; the program will stop when its last valid proof expires");
                    }
                    self.rejection = Some(error);
                    sleep((self.length / 10).min(MAX_PAUSE_AFTER_REJECTION)).await;
                }
                Err(_) => sleep(pause).await,
            }
        }
    }

    /// Requests and verifies a proof, if the seat belongs to a licensed program.
    async fn prove(&mut self, timeout: Duration) -> Result<(), SeatError> {
        let SeatRequest { program: Some(program), product, client, .. } = &self.request else { return Ok(()) };
        let nonce = uuid::Uuid::new_v4().simple().to_string();
        let proof = self.holder.with_timeout(timeout).seat_proof(self.seat.seat, &nonce).await?;
        let mut expected = Expected::fresh(product.clone().unwrap_or_default(), client, nonce);
        expected.is_renewal = self.verified.is_some();
        let verified = program.verify(&proof, &expected).map_err(SeatError::Unlicensed)?;
        // Only a seat's first proof shows that the licenses had room for it, so a renewal must be for the same seat.
        if self.verified.as_ref().is_some_and(|last| last.seat != verified.seat) {
            return Err(SeatError::Unlicensed(ProofError::OtherHolder));
        }
        self.verified = Some(verified);
        self.rejection = None;
        Ok(())
    }

    /// Renews the seat with its token. Returns `None` if the cluster was restored from a backup that lacks the seat.
    ///
    /// A rejected token does not prove that the seat has ended: a claim that timed out at one node may still be applied
    /// later, and replace the token of a newer claim. In that case the seat is claimed again.
    async fn heartbeat(&mut self, timeout: Duration) -> Result<Option<Seat>, ClientError> {
        let id = self.seat.seat;
        let beat = Request::beat_session(id, &BeatRequest::default());
        match send_with_cluster_id(&self.holder.with_timeout(timeout), beat).await {
            Err(ClientError::Refused { status: 401, .. }) => {}
            result => {
                let (reply, cluster) = result?;
                self.cluster = cluster;
                return reply.read().map(Some);
            }
        }
        let user = self.user.with_timeout(timeout);
        let (_, cluster) = send_with_cluster_id(&user, Request::whoami()).await?;
        if cluster.zip(self.cluster.as_ref()).is_some_and(|(now, before)| now != *before) {
            // After a restore, the id may belong to somebody else's seat.
            match user.session(id).await {
                Ok(found) if found.since == self.seat.since && found.client == self.seat.client => {}
                Err(error) if !has_ended(&error) => return Err(error),
                _ => return Ok(None),
            }
        }
        let claimed = user.claim_session(id).await?;
        self.holder = holder(&self.user, &claimed);
        Ok(Some(claimed.seat))
    }

    /// Takes a free seat in place of one that has ended.
    async fn replace(&mut self) -> Result<(), LossReason> {
        let product = self.request.product.clone().or(Some(self.seat.product.clone()));
        let workers = Some(self.seat.workers);
        let request = SeatRequest { product, workers, all_workers: true, wait: None, ..self.request.clone() };
        loop {
            match Lease::take(&self.user, request.clone(), std::future::pending(), |_| {}).await {
                Ok(lease) => {
                    *self = lease;
                    return Ok(());
                }
                Err(SeatError::Client(error)) if is_unserved(&error) => sleep(PAUSE).await,
                Err(SeatError::Unlicensed(error)) => return Err(LossReason::Unlicensed(error)),
                Err(error) if error.is_temporary() => return Err(LossReason::Expired),
                Err(SeatError::Client(error)) => return Err(LossReason::NotReplaced(error)),
                Err(_) => return Err(LossReason::Expired),
            }
        }
    }

    /// Releases the seat. Retries until the client's timeout, even while no node accepts connections.
    pub(super) async fn release(&self, end: Option<JobEnd>) -> Result<(), ClientError> {
        let mut request = Request::return_session(self.seat.seat);
        request.job_end = end.map(|end| if end == JobEnd::Succeeded { "succeeded" } else { "refused" });

        let timeout = self.user.inner.timeout.min(if self.is_lost { CLEANUP_TIMEOUT } else { FOREVER });
        let deadline = Instant::now() + timeout;
        let both = [&self.holder, &self.user];
        let mut clients = both.as_slice();
        while let [client, others @ ..] = clients {
            match client.with_timeout(timeout).send(request.clone()).await {
                Err(ClientError::NoNode { .. }) if Instant::now() < deadline => sleep(PAUSE).await,
                Err(ClientError::Refused { status: 401, .. }) if !self.is_lost => clients = others,
                Err(error) if !has_ended(&error) => return Err(error),
                _ => break,
            }
        }
        Ok(())
    }
}
