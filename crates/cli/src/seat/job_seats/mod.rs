//! The decisions of `seat run`: when a job may start, must pause or must stop, and which seats it holds meanwhile.
//!
//! The caller drives a [`JobSeats`]: `take` waits for all seats, `hold` watches them while the program runs, `requeue`
//! decides whether to start over because the vendor's server refused the program, and `release` returns them.
//!
//! Nothing here touches a process or a signal, so the simulation in `crates/simulation` runs this very code.
//!
//! With a bound seat, the program still checks out the other server's license itself, and can be refused if somebody
//! else was faster. The cluster learns of such use from readings.

mod hold;
mod take;
mod waiting;

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::future::pending;
use std::time::Duration;

use clap::ValueEnum;
use futures_util::future::{join, join_all, select_all};
use quartermaster_client::supervised::{End, SupervisedSeat, Term};
use quartermaster_client::{Client, JobEnd, SeatRequest};
use quartermaster_core::domain::seat::binding::DEFAULT_INTERVAL_MS;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until};
use tokio_util::sync::CancellationToken;

use self::take::Wait;
use self::waiting::Returns;
use super::run::{FAILED, NO_SEAT};
use crate::Failure;

/// Maximum time between SIGTERM and SIGKILL.
pub(super) const MAX_NOTICE: Duration = Duration::from_secs(30);
/// Maximum time to keep trying to return the seats after a terminating signal. It is long enough for an election.
pub(super) const MAX_CLEANUP_TIME: Duration = Duration::from_secs(5);

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum OnLoss {
    /// Stop the program
    Stop,
    /// Print a warning and keep the program running; for a licensed type, wait for another seat
    Continue,
}

/// The options that apply to all seats of a job.
#[derive(Debug, Clone)]
pub struct Policy {
    pub on_loss: Option<OnLoss>,
    /// The exit codes by which the program says that it got no license.
    pub requeue_on: Vec<u8>,
    pub max_requeues: u16,
}

/// Instructions for whoever controls the job's processes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Control {
    /// Set when a seat is lost: the time by which the job must be dead.
    pub stop_by: Option<std::time::Instant>,
    /// True while the job may still get its seats back. It must not run meanwhile, unless it is being stopped.
    pub is_paused: bool,
}

/// A failure, with the exit code that it has in `seat run`.
#[derive(Debug)]
pub struct RunError {
    pub code: u8,
    pub failure: Failure,
    pub is_unknown_type: bool,
}

impl RunError {
    fn no_seat(message: impl Into<String>) -> RunError {
        RunError { code: NO_SEAT, ..Failure::refused(message).into() }
    }
}

impl From<Failure> for RunError {
    fn from(failure: Failure) -> RunError {
        RunError { code: FAILED, failure, is_unknown_type: false }
    }
}

/// A job's need for one seat. A slot holds at most one seat at a time.
struct Slot {
    /// The position on the command line.
    position: usize,
    request: SeatRequest,
    seat: Option<SupervisedSeat>,
    /// The seat that the running program was told about, or `None` before it starts. If that seat is lost, its
    /// replacement must have the same type, workers (parallel tasks) and features.
    promised: Option<Term>,
    /// While the job waits for this slot, it may give back the seats of earlier slots so that others can use them. This
    /// counts how often it has done so.
    returns: Returns,
}

impl Slot {
    fn term(&self) -> Option<watch::Ref<'_, Term>> {
        self.seat.as_ref().map(SupervisedSeat::term)
    }

    fn end(&self) -> Option<End> {
        self.term()?.end
    }

    /// Returns true if the program has started on a bound seat.
    fn is_bound(&self) -> bool {
        self.promised.as_ref().is_some_and(|term| term.seat.bound)
    }
}

/// Waits for news about any of the seats.
async fn any_change(slots: &mut [&mut Slot]) {
    let changes: Vec<_> = slots.iter_mut().filter_map(|slot| Some(Box::pin(slot.seat.as_mut()?.changed()))).collect();
    if changes.is_empty() {
        return pending().await;
    }
    select_all(changes).await;
}

/// Runs `work`, but for at most [`MAX_CLEANUP_TIME`] after `cancel`.
async fn with_limited_cleanup<T>(cancel: &CancellationToken, work: impl Future<Output = T>) -> Option<T> {
    let limit = async {
        cancel.cancelled().await;
        sleep(MAX_CLEANUP_TIME).await;
    };
    tokio::select! {
        biased;
        result = work => Some(result),
        () = limit => None,
    }
}

/// What the decisions about all slots share.
struct Holder {
    client: Client,
    policy: Policy,
    /// The value of `--wait`.
    wait: Option<Duration>,
    requeues: u16,
    print: Box<dyn Fn(&str)>,
    last_message: RefCell<String>,
    /// The types that the user was told are overused.
    overused: RefCell<BTreeSet<String>>,
}

impl Holder {
    /// Prints a message, unless it repeats the previous one.
    fn say(&self, text: &str) {
        if self.last_message.replace(text.to_owned()) != text {
            (self.print)(text);
        }
    }
}

/// The seats of one job, from its first wait to its end.
pub struct JobSeats {
    holder: Holder,
    /// Sorted by type, which is the order in which they are [waited for](waiting).
    slots: Vec<Slot>,
    /// The total time spent waiting for seats before each start of the program. It counts against `--wait`.
    waited: Duration,
    was_stopped: bool,
}

impl JobSeats {
    /// Prepares to take a seat for each request. They must all have the same `wait`.
    pub fn new(client: Client, requests: Vec<SeatRequest>, policy: Policy, print: impl Fn(&str) + 'static) -> JobSeats {
        let wait = requests.first().and_then(|request| request.wait);
        let slot =
            |(position, request)| Slot { position, request, seat: None, promised: None, returns: Returns::default() };
        let mut slots: Vec<Slot> = requests.into_iter().enumerate().map(slot).collect();
        slots.sort_by(|one, other| one.request.product.cmp(&other.request.product));

        let print = Box::new(print);
        let holder = Holder {
            client,
            policy,
            wait,
            requeues: 0,
            print,
            last_message: RefCell::default(),
            overused: RefCell::default(),
        };
        JobSeats { holder, slots, waited: Duration::ZERO, was_stopped: false }
    }

    /// Waits until the program may start. On failure, no seat is held.
    pub async fn take(&mut self, cancel: &CancellationToken) -> Result<(), RunError> {
        let started = Instant::now();
        let take_or_release = async {
            let result = self.take_for_start(cancel).await;
            if result.is_err() {
                self.release_as(Some(JobEnd::Unused)).await;
            }
            result
        };
        with_limited_cleanup(cancel, Box::pin(take_or_release)).await.unwrap_or_else(|| Err(take::cancelled()))?;
        self.waited += started.elapsed();

        for slot in &mut self.slots {
            let term = slot.term().map(|term| term.clone());
            slot.promised = term;
            slot.returns = Returns::default();
            if let (Some(requested), Some(Term { seat, .. })) = (slot.request.workers, &slot.promised)
                && seat.workers < requested
            {
                self.holder.say(&format!(
                    "warning: the job has one seat of {} with {} workers instead of {requested}; use --refuse to insist on all",
                    seat.product, seat.workers
                ));
            }
        }
        Ok(())
    }

    /// Takes a seat for each slot. After a requeue, the seats on which the program was refused are returned first.
    async fn take_for_start(&mut self, cancel: &CancellationToken) -> Result<(), RunError> {
        let wait = Wait::new(self.holder.wait, Duration::ZERO).resumed_after(self.waited);
        let next_reading = Instant::now() + Duration::from_millis(DEFAULT_INTERVAL_MS);
        let refused_ids: Vec<u64> =
            self.slots.iter_mut().filter_map(|slot| Some(slot.promised.take()?.seat.seat)).collect();

        let mut slots: Vec<&mut Slot> = self.slots.iter_mut().collect();
        take::give_back(&mut slots, JobEnd::Refused, wait).await?;
        self.holder.fill(&mut slots, wait, cancel).await?;

        // A refused program should not start again before the next reading, or it would use up all of its requeues at
        // once. A seat with the same id as before shows that the cluster has kept the job's place in the queue, and has
        // made it wait for that reading. Otherwise, the job waits here for the default interval between readings, and
        // then checks its seats again.
        let has_kept_id = slots.iter().filter_map(|slot| slot.term()).any(|term| refused_ids.contains(&term.seat.seat));
        if !refused_ids.is_empty() && !has_kept_id {
            cancel.run_until_cancelled(sleep_until(next_reading)).await;
            self.holder.fill(&mut slots, wait, cancel).await?;
        }
        Ok(())
    }

    /// Returns the seats that the program starts with, in the order of the command line.
    pub(super) fn promised(&self) -> Vec<&Term> {
        let mut slots: Vec<&Slot> = self.slots.iter().collect();
        slots.sort_by_key(|slot| slot.position);
        slots.into_iter().filter_map(|slot| slot.promised.as_ref()).collect()
    }

    /// Holds the seats until `job` has ended, and steers it through `control`.
    pub async fn hold<T>(&mut self, control: &watch::Sender<Control>, job: impl Future<Output = T>) -> T {
        let ended = CancellationToken::new();
        let run = async {
            let result = job.await;
            ended.cancel();
            result
        };

        let keep = Box::pin(self.holder.keep(&mut self.slots, control, &ended));
        let (result, _) = join(run, with_limited_cleanup(&ended, keep)).await;
        self.was_stopped = control.borrow().stop_by.is_some();
        result
    }

    /// Returns true if the program is to start again. `exit_code` is `None` if somebody has asked the job to stop, and
    /// `rewind` gives the program its input back.
    pub fn requeue(&mut self, exit_code: Option<u8>, rewind: impl FnOnce() -> Result<(), String>) -> bool {
        let Policy { requeue_on, max_requeues, .. } = &self.holder.policy;
        let Some(code) = exit_code.filter(|code| requeue_on.contains(code)) else { return false };
        if self.was_stopped || self.holder.requeues >= *max_requeues {
            return false;
        }

        let refusal = format!("the program got no license (exit code {code})");
        if let Err(obstacle) = rewind() {
            self.holder.say(&format!("error: {refusal}, but cannot be requeued: {obstacle}"));
            return false;
        }
        self.holder.requeues += 1;
        self.holder.say(&format!("{refusal}; queueing again ({} of {max_requeues})", self.holder.requeues));
        true
    }

    /// Gives all seats back to the cluster.
    pub async fn release(&mut self) {
        self.release_as(None).await;
    }

    async fn release_as(&mut self, end: Option<JobEnd>) {
        let holder = &self.holder;
        let release = async |seat: SupervisedSeat| {
            let id = seat.term().seat.seat;
            if let Err(error) = seat.release(end, Duration::ZERO).await {
                holder.say(&format!(
                    "warning: cannot return seat {id}, which will be freed when its lease expires: {error}"
                ));
            }
        };
        join_all(self.slots.iter_mut().filter_map(|slot| slot.seat.take()).map(release)).await;
    }
}
