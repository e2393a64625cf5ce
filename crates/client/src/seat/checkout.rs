//! Gets a seat with a whole lease, or leaves nothing behind.

use std::time::Duration;

use quartermaster_types::duration::millis;
use serde_json::json;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::{SeatError, SeatRequest, is_unserved};
use crate::types::{Page, Refusal, Seat, SeatAnswer, SeatState};
use crate::{Client, ClientError, Request};

/// The longest that a node lets one request wait for a seat.
const LONG_POLL: Duration = Duration::from_secs(20);
/// The pause after a request that no node served, and between two looks at a limit.
const PAUSE: Duration = Duration::from_secs(1);
/// The longest pause between two checkouts that a limit refuses. The journal keeps each refusal forever.
const LONGEST_PAUSE: Duration = Duration::from_secs(300);
/// How long it may take to leave the queue: enough for an election.
pub(super) const CLEAN_UP: Duration = Duration::from_secs(5);
/// Longer than anybody waits, and short enough for an `Instant`.
pub(super) const FOR_EVER: Duration = Duration::from_secs(30 * 365 * 86_400);

/// A seat whose lease began no earlier than `asked`.
pub(super) struct Granted {
    pub(super) response: SeatAnswer,
    pub(super) asked: Instant,
}

struct Checkout<'a, P> {
    client: &'a Client,
    request: &'a SeatRequest,
    with_token: bool,
    progress: P,
    deadline: Instant,
    /// The idempotency key of a checkout that may have been done. Sent again, it names the same seat.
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
    let deadline = Instant::now() + request.wait.unwrap_or_default().min(FOR_EVER);
    let mut checkout = Checkout { client, request, with_token, progress, deadline, key: None, seat: None };
    let result = tokio::select! {
        result = checkout.get_seat() => result,
        () = cancel => Err(SeatError::Cancelled),
    };
    if result.is_err() {
        drop(timeout(CLEAN_UP, checkout.leave()).await);
    }
    result
}

/// Whether a checkout was refused by a limit for which there is no queue.
pub(super) fn is_limit(error: &ClientError) -> bool {
    use Refusal::{ConcurrentUsers, SeatsPerAddress, SeatsPerUser};
    matches!(error.refusal(), Some(SeatsPerUser { .. } | SeatsPerAddress { .. } | ConcurrentUsers { .. }))
}

impl<P: Fn(&str)> Checkout<'_, P> {
    async fn get_seat(&mut self) -> Result<Granted, SeatError> {
        let (mut back_off, mut heard) = (PAUSE, Instant::now());
        loop {
            let asked = Instant::now();
            let result = match self.seat.clone() {
                None => self.ask().await,
                Some(seat) if seat.state == SeatState::Waiting => self.wait_in_queue(&seat).await,
                Some(seat) => self.renew(&seat).await.map(Some),
            };
            let error = match result {
                Ok(Some(response)) => return Ok(Granted { response, asked }),
                Ok(None) => match self.seat.as_ref().and_then(|seat| seat.position) {
                    Some(position) if Instant::now() >= self.deadline => {
                        return Err(SeatError::TimedOut { ahead: position.saturating_sub(1) });
                    }
                    position => {
                        position.inspect(|position| {
                            (self.progress)(&format!("waiting in the queue at position {position}"))
                        });
                        heard = asked;
                        continue;
                    }
                },
                Err(error) => error,
            };
            // A place that ended sooner than by itself was taken away.
            let kept_ms = self.seat.as_ref().and_then(|seat| seat.next_beat_in_ms).unwrap_or_default() * 2;
            let has_ended = matches!(error.refusal(), Some(Refusal::SeatEnded { .. }));
            let has_lapsed = has_ended && millis(heard.elapsed()) > kept_ms;
            let may_pass = is_unserved(&error) || is_limit(&error) || has_lapsed;
            if !may_pass
                || Instant::now() >= self.deadline
                || timeout_at(self.deadline, self.pause(&error, &mut back_off)).await.is_err()
            {
                return Err(error.into());
            }
            if has_lapsed {
                (self.key, self.seat) = (None, None);
            }
        }
    }

    /// Waits until it is worth asking again.
    async fn pause(&self, error: &ClientError, back_off: &mut Duration) {
        if is_unserved(error) {
            (self.progress)(&format!("waiting for the cluster: {error}"));
            sleep(PAUSE).await;
        } else if is_limit(error) {
            (self.progress)(&format!("waiting: {error}"));
            *back_off = (*back_off * 2).min(LONGEST_PAUSE);
            self.wait_for_limit(error, *back_off).await;
        }
    }

    fn request(&self, key: &str) -> Request {
        let SeatRequest { product, workers, all_workers, wait, client, .. } = self.request;
        let body = json!({
            "type": product, "workers": workers, "over": if *all_workers { "refuse" } else { "clamp" },
            "token": self.with_token, "queue": wait.is_some(), "client": client,
        });
        Request::post(["sessions"]).json(&body).key(key)
    }

    /// Asks for a seat; `None` for a place in the queue.
    async fn ask(&mut self) -> Result<Option<SeatAnswer>, ClientError> {
        let was_unclear = self.key.is_some();
        let key = self.key.get_or_insert_with(|| uuid::Uuid::new_v4().to_string()).clone();
        let left = self.request.wait.map_or(FOR_EVER, |_| self.deadline.duration_since(Instant::now()).max(PAUSE));
        let reply = self.client.with_timeout(left).send(self.request(&key)).await;
        let is_unclear = |error: &ClientError| error.may_have_been_done() || (was_unclear && is_unserved(error));
        if reply.as_ref().is_err_and(|error| !is_unclear(error)) {
            self.key = None;
        }
        let response: SeatAnswer = reply?.read()?;
        self.seat = Some(response.seat.clone());
        // A seat that may have come through the queue has only the time of a place, until it is claimed.
        let is_whole = response.token.is_some() || self.request.wait.is_none();
        Ok((is_whole || self.client.dry_run).then_some(response))
    }

    /// Keeps the place, and waits a while for its seat. Heartbeats are not kept forever, as checkouts are.
    async fn wait_in_queue(&mut self, place: &Seat) -> Result<Option<SeatAnswer>, ClientError> {
        let interval = place.next_beat_in_ms.map_or(LONG_POLL, Duration::from_millis).min(LONG_POLL);
        let wait = interval.min(self.deadline.duration_since(Instant::now()));
        let beat = Request::post(["sessions", &place.seat.to_string(), "beat"]);
        let beat = beat.json(&json!({"wait_ms": millis(wait)})).waiting(wait);
        if let Ok(reply) = timeout_at(self.deadline, self.client.with_timeout(interval).send(beat)).await {
            self.seat = Some(reply?.read()?);
        }
        Ok(None)
    }

    /// Gives a seat from the queue its whole lease, and its token.
    async fn renew(&self, seat: &Seat) -> Result<SeatAnswer, ClientError> {
        let action = if self.with_token { "claim" } else { "beat" };
        self.client.send(Request::post(["sessions", &seat.seat.to_string(), action])).await?.read()
    }

    /// Waits until a checkout may pass a limit. Where the seats that fill it cannot be seen, it waits for `back_off`.
    async fn wait_for_limit(&self, error: &ClientError, back_off: Duration) {
        let (product, filter, value, limit) = match error.refusal() {
            Some(Refusal::SeatsPerUser { r#type, user, limit, .. }) => (r#type, "user", user, limit),
            Some(Refusal::SeatsPerAddress { r#type, address, limit, .. }) => (r#type, "address", address, limit),
            _ => return sleep(back_off).await,
        };
        let list = Request::get(["sessions"]).query("type", product).query(filter, value).query("limit", limit);
        let mut pause = back_off;
        loop {
            let page = self.client.send(list.clone()).await.and_then(|reply| reply.read::<Page<Seat>>());
            if page.is_ok_and(|page| page.items.len() < limit as usize) {
                return sleep(pause).await;
            }
            pause = Duration::ZERO;
            sleep(PAUSE).await;
        }
    }

    /// Returns the seat or the place, also if the response to its checkout never came.
    async fn leave(&self) -> Result<(), ClientError> {
        let client = self.client.with_timeout(CLEAN_UP);
        let id = match (&self.seat, &self.key) {
            _ if client.dry_run => return Ok(()),
            (Some(seat), _) => seat.seat,
            (None, Some(key)) => client.send(self.request(key)).await?.read::<Seat>()?.seat,
            (None, None) => return Ok(()),
        };
        client.send(Request::delete(["sessions", &id.to_string()])).await.map(drop)
    }
}
