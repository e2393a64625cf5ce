//! Renews a seat, and knows by its own clock until when the seat is surely held.

use std::pin::pin;
use std::time::{Duration, SystemTime};

use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::checkout::{self, CLEAN_UP, FOR_EVER, Granted};
use super::{Loss, LossReason, SeatError, SeatRequest, is_unserved};
use crate::types::{Seat, SeatAnswer, SeatState};
use crate::{Client, ClientError, Credential, Expected, ProofError, Reply, Request, Secret, Verified};

/// The longest pause after a failed renewal, and between two looks at the clocks.
const PAUSE: Duration = Duration::from_secs(1);

/// The longest pause after a proof that was refused.
const PAUSE_AFTER_REFUSAL: Duration = Duration::from_secs(30);

pub(super) struct Lease {
    /// With the user's own credential, which may end before the seat does.
    user: Client,
    /// With the seat's token.
    holder: Client,
    request: SeatRequest,
    pub(super) seat: Seat,
    length: Duration,
    /// When the last renewal was sent, so before the cluster began to count.
    began: Instant,
    /// The same by the wall clock, which goes on while the machine sleeps.
    began_on_wall: SystemTime,
    is_lost: bool,
    /// The id of the cluster that has the seat. A restored cluster has another one.
    cluster: Option<String>,
    /// The last valid proof, if the seat is a licensed program's.
    pub(super) verified: Option<Verified>,
    /// Why the proofs since then were refused.
    refused: Option<ProofError>,
}

#[expect(clippy::disallowed_methods, reason = "only this clock shows that the machine has slept")]
fn wall() -> SystemTime {
    SystemTime::now()
}

fn length(seat: &Seat) -> Duration {
    let ms = seat.ends.zip(seat.last_beat).map(|(ends, beat)| ends.millis().saturating_sub(beat.millis()));
    ms.map_or(FOR_EVER, Duration::from_millis).min(FOR_EVER)
}

fn holder(user: &Client, response: &SeatAnswer) -> Client {
    let token = response.token.as_deref().map(|token| Credential::Bearer(Secret::new(token)));
    token.map_or_else(|| user.clone(), |token| user.with_credential(token))
}

/// Whether the seat has ended. Its token ends with it.
const fn has_ended(error: &ClientError) -> bool {
    matches!(error, ClientError::Refused { status: 401 | 404, .. })
}

/// Sends a request whose response names the cluster.
async fn ask(client: &Client, mut request: Request) -> Result<(Reply, Option<String>), ClientError> {
    request.asks_for_nodes = true;
    client.deliver(request).await.map(|delivered| (delivered.reply, delivered.cluster.map(|cluster| cluster.id)))
}

impl Lease {
    /// Gets a seat, and verifies its first proof. If that fails, the seat is returned.
    pub(super) async fn take(
        user: &Client,
        request: SeatRequest,
        cancel: impl Future<Output = ()>,
        progress: impl Fn(&str),
    ) -> Result<Lease, SeatError> {
        let mut cancel = pin!(cancel);
        let Granted { response, asked } = checkout::run(user, &request, true, cancel.as_mut(), progress).await?;
        let mut lease = Lease {
            user: user.clone(),
            holder: holder(user, &response),
            request,
            length: length(&response.seat),
            seat: response.seat,
            began: asked,
            began_on_wall: wall() - asked.elapsed(),
            is_lost: false,
            cluster: None,
            verified: None,
            refused: None,
        };
        let begin = async {
            let known = ask(&lease.holder.with_timeout(lease.length / 5), Request::get(["whoami"])).await;
            lease.cluster = known.ok().and_then(|(_, cluster)| cluster);
            lease.prove(FOR_EVER).await
        };
        let begun = tokio::select! {
            begun = begin => begun,
            () = cancel => Err(SeatError::Cancelled),
        };
        if begun.is_err() {
            drop(timeout(CLEAN_UP, lease.give_back()).await);
        }
        begun.map(|()| lease)
    }

    fn age(&self) -> Duration {
        self.began.elapsed().max(wall().duration_since(self.began_on_wall).unwrap_or_default())
    }

    /// Renews the seat until it is lost. No request can delay the loss.
    pub(super) async fn keep(&mut self, renewed: impl Fn(&Lease)) -> Loss {
        loop {
            let with_grace = self.length + self.request.grace.min(FOR_EVER);
            let allowed = self.verified.as_ref().map_or(with_grace, |verified| verified.valid_for.min(FOR_EVER));
            // The margin is for clocks that run apart, and for a late timer.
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
        let error = expired.map(|at| ProofError::Expired { at }).or(self.refused.take());
        error.map_or(LossReason::NotRenewed, LossReason::Unlicensed)
    }

    /// Waits until a heartbeat is due, and sends it until a node serves it, and its proof is valid.
    async fn renew(&mut self) -> Result<(), LossReason> {
        let interval = self.seat.next_beat_in_ms.map_or(self.length / 3, Duration::from_millis);
        let interval = self.verified.as_ref().map_or(interval, |last| interval.min(last.lease / 3).max(PAUSE / 4));
        while let Some(left) = interval.checked_sub(self.age()).filter(|left| !left.is_zero()) {
            sleep(left.min(PAUSE)).await;
        }
        // A node that hangs must leave time for the others.
        let (patience, pause) = (self.length / 5, (self.length / 50).min(PAUSE));
        loop {
            let (asked, asked_on_wall) = (Instant::now(), wall());
            match self.heartbeat(patience).await {
                Ok(Some(seat)) => self.seat = seat,
                Ok(None) => return self.replace().await,
                Err(error) if has_ended(&error) && self.age() >= self.length => return self.replace().await,
                Err(error) if has_ended(&error) || error.is_denied() => return Err(LossReason::Released),
                Err(_) => {
                    sleep(pause).await;
                    continue;
                }
            }
            match self.prove(patience).await {
                Ok(()) => {
                    // A borrowed seat has a fixed end, and no lease.
                    if self.seat.state == SeatState::Held {
                        self.length = length(&self.seat);
                    }
                    (self.began, self.began_on_wall) = (asked, asked_on_wall);
                    return Ok(());
                }
                // Heartbeats succeed without a license. An operator may be about to add one.
                Err(SeatError::Unlicensed(error)) => {
                    if self.refused.is_none() {
                        tracing::warn!("{error}; the program stops when its last valid proof expires");
                    }
                    self.refused = Some(error);
                    sleep((self.length / 10).min(PAUSE_AFTER_REFUSAL)).await;
                }
                Err(_) => sleep(pause).await,
            }
        }
    }

    /// Asks for a proof of a licensed program's seat, and verifies it.
    async fn prove(&mut self, timeout: Duration) -> Result<(), SeatError> {
        let SeatRequest { program: Some(program), product, client, .. } = &self.request else { return Ok(()) };
        let nonce = uuid::Uuid::new_v4().simple().to_string();
        let proof = self.holder.with_timeout(timeout).seat_proof(self.seat.seat, &nonce).await?;
        let mut expected = Expected::fresh(product.clone().unwrap_or_default(), client, nonce);
        expected.is_renewal = self.verified.is_some();
        let verified = program.verify(&proof, &expected).map_err(SeatError::Unlicensed)?;
        // Only the first proof of a seat shows that there was room for it.
        if self.verified.as_ref().is_some_and(|last| last.seat != verified.seat) {
            return Err(SeatError::Unlicensed(ProofError::OtherHolder));
        }
        (self.verified, self.refused) = (Some(verified), None);
        Ok(())
    }

    /// Renews the seat with its token; `None` if the cluster was restored from a backup that lacks the seat.
    ///
    /// If the token is refused, the seat may live all the same: a claim that was given up at one node, and done there
    /// later, replaces the token of the claim after it. Then the seat is claimed again.
    async fn heartbeat(&mut self, timeout: Duration) -> Result<Option<Seat>, ClientError> {
        let id = self.seat.seat.to_string();
        match ask(&self.holder.with_timeout(timeout), Request::post(["sessions", &id, "beat"])).await {
            Err(ClientError::Refused { status: 401, .. }) => {}
            answered => {
                let (reply, cluster) = answered?;
                self.cluster = cluster;
                return reply.read().map(Some);
            }
        }
        let user = self.user.with_timeout(timeout);
        let (_, cluster) = ask(&user, Request::get(["whoami"])).await?;
        if cluster.zip(self.cluster.as_ref()).is_some_and(|(now, before)| now != *before) {
            // Its id may be somebody else's by now.
            let found = user.send(Request::get(["sessions", &id])).await.and_then(|reply| reply.read::<Seat>());
            match found {
                Ok(found) if found.since == self.seat.since && found.client == self.seat.client => {}
                Err(error) if !has_ended(&error) => return Err(error),
                _ => return Ok(None),
            }
        }
        let claimed: SeatAnswer = user.send(Request::post(["sessions", &id, "claim"])).await?.read()?;
        self.holder = holder(&self.user, &claimed);
        Ok(Some(claimed.seat))
    }

    /// Takes a free seat in place of one that has ended.
    async fn replace(&mut self) -> Result<(), LossReason> {
        let (product, workers) =
            (self.request.product.clone().or(Some(self.seat.product.clone())), Some(self.seat.workers));
        let request = SeatRequest { product, workers, all_workers: true, wait: None, ..self.request.clone() };
        loop {
            match Lease::take(&self.user, request.clone(), std::future::pending(), |_| {}).await {
                Ok(lease) => {
                    *self = lease;
                    return Ok(());
                }
                Err(SeatError::Client(error)) if is_unserved(&error) => sleep(PAUSE).await,
                Err(SeatError::Unlicensed(error)) => return Err(LossReason::Unlicensed(error)),
                Err(_) => return Err(LossReason::Expired),
            }
        }
    }

    /// Returns the seat. It tries for as long as the client's timeout, also while no node takes connections.
    pub(super) async fn give_back(&self) -> Result<(), ClientError> {
        let timeout = self.user.inner.timeout.min(if self.is_lost { CLEAN_UP } else { FOR_EVER });
        let (deadline, both) = (Instant::now() + timeout, [&self.holder, &self.user]);
        let mut clients = both.as_slice();
        while let [client, others @ ..] = clients {
            match client.with_timeout(timeout).send(Request::delete(["sessions", &self.seat.seat.to_string()])).await {
                Err(ClientError::NoNode { .. }) if Instant::now() < deadline => sleep(PAUSE).await,
                Err(ClientError::Refused { status: 401, .. }) if !self.is_lost => clients = others,
                Err(error) if !has_ended(&error) => return Err(error),
                _ => break,
            }
        }
        Ok(())
    }
}
