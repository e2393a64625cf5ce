//! Takes seats, both before a job starts and in place of those that it has lost.
//!
//! A job has one [`Slot`] for each seat type, and they are filled in order. A seat may be lost while the job waits for
//! the next one, so all slots are checked again after each step. A slot has a `promised` seat once the program has
//! started.

use std::time::Duration;

use futures_util::future::{join, join_all};
use quartermaster_client::supervised::{End, SupervisedSeat, Supervision, Term};
use quartermaster_client::{JobEnd, LossReason, SeatError, SeatRequest, TIMEOUT};
use quartermaster_types::api::{Refusal, Seat};
use tokio::sync::watch;
use tokio::time::{Instant, timeout};
use tokio_util::sync::CancellationToken;

use super::waiting::{OtherSlots, Status};
use super::{FAILED, Holder, NO_SEAT, OnLoss, RunError, Slot, any_change};
use crate::seat::take::failure;

/// A bound seat is renewed before the program starts if its grant or last renewal is older than this.
const MAX_GRANT_AGE: Duration = Duration::from_secs(10);

/// The time limit for taking all seats of a job.
#[derive(Clone, Copy)]
pub(super) struct Wait {
    started: Instant,
    /// The time to wait in queues, or `None` if the job does not wait for seats.
    for_seats: Option<Duration>,
    /// The time to wait for an unavailable cluster, if the job does not wait for seats.
    for_cluster: Duration,
}

impl Wait {
    pub(super) fn new(for_seats: Option<Duration>, for_cluster: Duration) -> Wait {
        Wait { started: Instant::now(), for_seats, for_cluster }
    }

    /// Counts the time that the job has already waited before it was requeued.
    pub(super) fn resumed_after(self, waited: Duration) -> Wait {
        Wait { started: self.started - waited, ..self }
    }

    pub(super) fn left(self) -> Duration {
        self.for_seats.unwrap_or(self.for_cluster).saturating_sub(self.started.elapsed())
    }
}

/// Whether a job can run on the seat in a slot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Readiness {
    Ready,
    /// The last renewal is too old to rely on.
    Unconfirmed,
    Missing,
    /// A reading since the grant has shown that the license server has no room.
    Contradicted,
    /// An operator has released the seat, so the job must not take another.
    Released,
}

impl Slot {
    fn readiness(&self) -> Readiness {
        let Some(term) = self.term() else { return Readiness::Missing };

        // A program that has not started must still check a bound seat out from the vendor's server.
        let needs_checkout = term.seat.bound && self.promised.is_none();
        let max_age = if needs_checkout { MAX_GRANT_AGE.min(term.length / 2) } else { term.length / 2 };
        match term.end {
            Some(End::Released) => Readiness::Released,
            Some(End::Expired) => Readiness::Missing,
            None if term.age.elapsed() > max_age || term.time_left().is_zero() => Readiness::Unconfirmed,
            None if needs_checkout && term.seat.overcommitted => Readiness::Contradicted,
            None => Readiness::Ready,
        }
    }

    /// Returns the request for this slot. A replacement must have the type and the workers of the promised seat.
    fn next_request(&self, wait: Wait) -> SeatRequest {
        let mut request = self.request.clone();
        // A job does not queue to replace a bound seat. Its program still holds the license at the other server, so it
        // could be waiting for the very license that it occupies.
        request.wait = if wait.for_seats.is_some() && !self.is_bound() { Some(wait.left()) } else { None };
        if let Some(Term { seat, .. }) = &self.promised {
            request.product = Some(seat.product.clone());
            request.workers = Some(seat.workers);
            request.all_workers = true;
        }
        request
    }

    /// Returns true if the seat has all features that the program was told about when it started.
    fn keeps_promise(&self) -> bool {
        let Some(promised) = self.promised.as_ref().and_then(|term| term.verified.as_ref()) else { return true };
        let Some(term) = self.term() else { return false };
        term.verified.as_ref().is_some_and(|verified| verified.features.is_superset(&promised.features))
    }
}

impl Holder {
    /// Waits until every slot has a seat that the job can run on. After a failure, some may still have one.
    pub(super) async fn fill(
        &self,
        slots: &mut [&mut Slot],
        wait: Wait,
        cancel: &CancellationToken,
    ) -> Result<(), RunError> {
        let mut unconfirmed_since = None;
        while !cancel.is_cancelled() {
            let states: Vec<Readiness> = slots.iter().map(|slot| slot.readiness()).collect();
            if states.contains(&Readiness::Released) {
                return Err(RunError::no_seat(LossReason::Released.to_string()));
            }
            if let Some(index) =
                states.iter().position(|state| matches!(state, Readiness::Missing | Readiness::Contradicted))
            {
                Box::pin(self.take_slot(slots, index, wait, cancel)).await?;
                unconfirmed_since = None;
                continue;
            }
            if !states.contains(&Readiness::Unconfirmed) {
                return Ok(());
            }

            // All seats are there, but some must be renewed before the job can rely on them.
            for (slot, state) in slots.iter().zip(states) {
                if state == Readiness::Unconfirmed
                    && let Some(seat) = &slot.seat
                {
                    seat.hurry();
                }
            }
            // Even a job that does not wait gets the time for one request.
            let for_request = TIMEOUT.saturating_sub(unconfirmed_since.get_or_insert_with(Instant::now).elapsed());
            if timeout(wait.left().max(for_request), cancel.run_until_cancelled(any_change(slots))).await.is_err() {
                return Err(RunError::no_seat(LossReason::NotRenewed.to_string()));
            }
        }
        Err(cancelled())
    }

    /// Takes a seat for one slot. Returns early, without one, if an earlier slot loses its seat.
    async fn take_slot(
        &self,
        slots: &mut [&mut Slot],
        index: usize,
        wait: Wait,
        cancel: &CancellationToken,
    ) -> Result<(), RunError> {
        let prefix = match &slots[index].request.product {
            Some(name) if slots.len() > 1 => format!("{name}: "),
            _ => String::new(),
        };
        if slots[index].promised.is_none() && slots[index].seat.is_some() {
            let cause =
                if slots[index].end().is_some() { "its lease has expired" } else { "the license server is full" };
            self.say(&format!("warning: {prefix}the seat is lost, because {cause}; starting over"));
        }

        let was_cut_off = slots[index].term().is_some_and(|term| term.end.is_some() && term.failure.is_some());

        // If this slot had a seat before, that seat and those of the later slots are given back first, so that the job
        // takes them in order again. `Unused` tells the cluster that the program has not started. For one that has,
        // `Refused` is sent although nothing was refused, because it also keeps the job's place in the queue.
        let (earlier, rest) = slots.split_at_mut(index);
        let has_started = rest[0].promised.is_some();
        if has_started || rest[0].seat.is_some() {
            give_back(rest, if has_started { JobEnd::Refused } else { JobEnd::Unused }, wait).await?;
        }
        let (slot, later) = rest.split_first_mut().expect("the index is that of a slot");

        let (status_sender, status_receiver) = watch::channel(Status::Asking);
        let progress = |text: &str, entry: Option<&Seat>| {
            self.say(&format!("{prefix}{text}"));
            status_sender.send_replace(Status::waiting_as(entry));
        };

        // Two futures run side by side. One requests the seat and publishes its status. The other follows that status,
        // gives back the seats that the job should not keep meanwhile, and cancels the request if an earlier seat is
        // lost.
        let give_up = cancel.child_token();
        let request = slot.next_request(wait);
        // `short_lease` asks for a shorter lease on a bound seat, so that a crashed job frees it sooner. Other seats
        // ignore it. With `--on-loss stop` it is not requested, because a brief outage would then stop the job.
        let supervision = Supervision {
            short_lease: self.policy.on_loss != Some(OnLoss::Stop),
            patience: wait.left(),
            was_refused: self.requeues > 0,
            was_cut_off,
            waiting_since: (!has_started).then_some(wait.started),
        };
        let take = async {
            let taken = SupervisedSeat::take(&self.client, request, supervision, give_up.cancelled(), progress).await;
            status_sender.send_replace(Status::Done);
            taken
        };
        let give_back_others = async {
            let given_back = self
                .give_back_while_waiting(OtherSlots { earlier, later }, &mut slot.returns, status_receiver, wait)
                .await;
            give_up.cancel();
            given_back
        };

        let (taken, given_back) = join(take, give_back_others).await;
        match taken {
            Ok(seat) => slot.seat = Some(seat),
            Err(SeatError::Cancelled) => return given_back,
            Err(error) => return Err(run_error(error, &prefix)),
        }
        given_back?;

        if !slot.keeps_promise() {
            return Err(RunError::no_seat("the available seat lacks features that the program was started with"));
        }
        Ok(())
    }
}

/// Gives back seats that the job is about to ask for again, and keeps its places in their queues. It is an error if a
/// seat cannot be given back in time, because the job would then hold two of that type.
pub(super) async fn give_back(slots: &mut [&mut Slot], end: JobEnd, wait: Wait) -> Result<(), RunError> {
    let seats = slots.iter_mut().filter_map(|slot| slot.seat.take());
    for result in join_all(seats.map(|seat| seat.release(Some(end), wait.left()))).await {
        result.map_err(|error| run_error(error.into(), ""))?;
    }
    Ok(())
}

pub(super) fn cancelled() -> RunError {
    run_error(SeatError::Cancelled, "")
}

fn run_error(error: SeatError, prefix: &str) -> RunError {
    let code = if error.is_temporary() { NO_SEAT } else { FAILED };
    let is_unknown_type =
        matches!(&error, SeatError::Client(error) if matches!(error.refusal(), Some(Refusal::NoSuchSeatType { .. })));

    let mut failure = failure(error);
    failure.message.insert_str(0, prefix);
    RunError { code, failure, is_unknown_type }
}
