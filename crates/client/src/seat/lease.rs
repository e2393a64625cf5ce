//! Renews a seat, and knows by its own clock until when the seat is surely held.

use std::time::{Duration, SystemTime};

use tokio::time::{Instant, sleep, timeout_at};

use super::checkout::{self, CLEAN_UP, FOR_EVER, Granted};
use super::{Loss, LossReason, SeatError, SeatRequest, is_unserved};
use crate::types::{Seat, SeatAnswer, SeatState};
use crate::{Client, ClientError, Credential, Request, Secret};

/// The longest pause after a failed renewal, and between two looks at the clocks.
const PAUSE: Duration = Duration::from_secs(1);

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

impl Lease {
    pub(super) fn new(user: Client, request: SeatRequest, Granted { response, asked }: Granted) -> Lease {
        let holder = holder(&user, &response);
        let (length, began_on_wall) = (length(&response.seat), wall() - asked.elapsed());
        Lease { user, holder, request, seat: response.seat, length, began: asked, began_on_wall, is_lost: false }
    }

    fn age(&self) -> Duration {
        self.began.elapsed().max(wall().duration_since(self.began_on_wall).unwrap_or_default())
    }

    /// Renews the seat until it is lost. No request can delay the loss.
    pub(super) async fn keep(&mut self, renewed: impl Fn(&Seat)) -> Loss {
        loop {
            // The margin is for clocks that run apart, and for a late timer.
            let margin = (self.length / 20).min(PAUSE);
            let stop_by = self.began + self.length + self.request.grace.min(FOR_EVER) - margin;
            let notice = self.request.notice.min(self.length / 10);
            match timeout_at(stop_by - notice, self.renew()).await.unwrap_or(Err(LossReason::NotRenewed)) {
                Ok(()) => renewed(&self.seat),
                Err(reason) => {
                    self.is_lost = true;
                    return Loss { reason, stop_by: stop_by.into_std() };
                }
            }
        }
    }

    /// Waits until a heartbeat is due, and sends it until a node serves it.
    async fn renew(&mut self) -> Result<(), LossReason> {
        let interval = self.seat.next_beat_in_ms.map_or(self.length / 3, Duration::from_millis);
        while let Some(left) = interval.checked_sub(self.age()).filter(|left| !left.is_zero()) {
            sleep(left.min(PAUSE)).await;
        }
        loop {
            let (asked, asked_on_wall) = (Instant::now(), wall());
            // A node that hangs must leave time for the others.
            match self.heartbeat(self.length / 5).await {
                Ok(seat) => {
                    // A borrowed seat has a fixed end, and no lease.
                    if seat.state == SeatState::Held {
                        self.length = length(&seat);
                    }
                    (self.seat, self.began, self.began_on_wall) = (seat, asked, asked_on_wall);
                    return Ok(());
                }
                Err(error) if has_ended(&error) && self.age() >= self.length => return self.replace().await,
                Err(error) if has_ended(&error) || error.is_denied() => return Err(LossReason::Released),
                Err(_) => sleep((self.length / 50).min(PAUSE)).await,
            }
        }
    }

    /// Renews the seat with its token. If that is refused, the seat may live all the same: a claim that was given up at
    /// one node, and done there later, replaces the token of the claim after it. Then the seat is claimed again.
    async fn heartbeat(&mut self, timeout: Duration) -> Result<Seat, ClientError> {
        let request = |action| Request::post(["sessions", &self.seat.seat.to_string(), action]);
        match self.holder.with_timeout(timeout).send(request("beat")).await {
            Err(ClientError::Refused { status: 401, .. }) => {
                let claimed: SeatAnswer = self.user.with_timeout(timeout).send(request("claim")).await?.read()?;
                self.holder = holder(&self.user, &claimed);
                Ok(claimed.seat)
            }
            reply => reply?.read(),
        }
    }

    /// Takes a free seat in place of one whose lease has ended.
    async fn replace(&mut self) -> Result<(), LossReason> {
        let (product, workers) = (Some(self.seat.product.clone()), Some(self.seat.workers));
        let request = SeatRequest { product, workers, all_workers: true, wait: None, ..self.request.clone() };
        loop {
            match checkout::run(&self.user, &request, true, std::future::pending(), |_| {}).await {
                Ok(granted) => {
                    *self = Lease::new(self.user.clone(), request, granted);
                    return Ok(());
                }
                Err(SeatError::Client(error)) if is_unserved(&error) => sleep(PAUSE).await,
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
