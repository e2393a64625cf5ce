//! Seats for `seat run`, the supervisor that runs a job as a child process.
//!
//! A background task renews the seat until a node says that it has ended. After each attempt, it publishes the seat's
//! `Term`. Unlike `Client::take_seat`, it never gives up or replaces the seat: the supervisor decides what happens to
//! the job. This module is not part of the crate's stable API.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Notify, oneshot, watch};
use tokio::task::JoinHandle;
use tokio::time::Instant;

use super::checkout::Options;
use super::lease::Lease;
pub use super::term::{End, Stopwatch, Term};
use super::{JobEnd, SeatError, SeatRequest, with_random_id};
use crate::types::Seat;
use crate::{Client, ClientError};

/// What a supervisor adds to a [`SeatRequest`].
#[derive(Debug, Clone, Copy)]
pub struct Supervision {
    /// True to ask for a short lease. This only applies if the seats come from another license server.
    pub short_lease: bool,
    /// How long to wait for an unavailable cluster, even if the request does not wait for a seat.
    pub patience: Duration,
    /// True if the license server has just refused this job, which must then not try the withheld seats.
    pub was_refused: bool,
    /// True if the job has just lost a seat because no node answered. Unless it has started, it lets paused jobs go first.
    pub was_cut_off: bool,
    /// When the job began to wait, perhaps for another type. It is `None` if a running job replaces a lost seat.
    pub waiting_since: Option<Instant>,
}

/// Tells the background task to return the seat; see [`SupervisedSeat::release`].
#[derive(Debug, Default)]
struct StopRequest {
    end: Option<JobEnd>,
    patience: Duration,
}

/// A seat that a background task renews.
#[derive(Debug)]
pub struct SupervisedSeat {
    term: watch::Receiver<Term>,
    hurry: Arc<Notify>,
    stop: oneshot::Sender<StopRequest>,
    task: JoinHandle<Result<(), ClientError>>,
}

impl SupervisedSeat {
    /// Takes a seat. After `cancel`, it tries to leave the queue for as long as it could have waited, so that its caller
    /// never has two places. Whenever it has to wait, `progress` gets a message, and the queue entry if that is the reason.
    ///
    /// # Errors
    /// See [`SeatError`].
    pub async fn take(
        client: &Client,
        request: SeatRequest,
        supervision: Supervision,
        cancel: impl Future<Output = ()>,
        progress: impl Fn(&str, Option<&Seat>),
    ) -> Result<SupervisedSeat, SeatError> {
        let options = Options { with_token: true, supervision: Some(supervision) };
        let mut lease = Box::pin(Lease::take(client, with_random_id(request)?, options, cancel, progress)).await?;

        let (term_sender, term) = watch::channel(lease.term.clone());
        let (stop, stopped) = oneshot::channel::<StopRequest>();
        let hurry = Arc::new(Notify::new());
        let hurried = hurry.clone();

        let task = tokio::spawn(async move {
            let keep = async {
                while lease.term.end.is_none() {
                    lease.wait_until_due(hurried.notified()).await;
                    lease.renew().await;
                    term_sender.send_replace(lease.term.clone());
                }
                pending().await
            };
            let StopRequest { end, patience } = tokio::select! {
                biased;
                stopped = stopped => stopped.unwrap_or_default(),
                never = keep => never,
            };
            lease.release(end, lease.release_time().max(patience)).await
        });
        Ok(SupervisedSeat { term, hurry, stop, task })
    }

    /// Returns the current term. The result must not be held across an `await`.
    #[must_use]
    pub fn term(&self) -> watch::Ref<'_, Term> {
        self.term.borrow()
    }

    /// Waits for the result of the next attempt to renew the seat.
    pub async fn changed(&mut self) {
        if self.term.changed().await.is_err() {
            pending().await
        }
    }

    /// Renews the seat without waiting until that is due.
    pub fn hurry(&self) {
        self.hurry.notify_one();
    }

    /// Returns the seat, and keeps trying for at least `patience`.
    ///
    /// # Errors
    /// Fails if no node has confirmed that the seat has ended.
    pub async fn release(self, end: Option<JobEnd>, patience: Duration) -> Result<(), ClientError> {
        let _has_ended = self.stop.send(StopRequest { end, patience });
        self.task.await.unwrap_or_else(|error| Err(ClientError::Config(error.to_string())))
    }
}
