//! Checks out the seats for a job, holds them while the job runs, and returns them.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use clap::ValueEnum;
use futures_util::future::{join_all, select_all};
use quartermaster_client::{Client, JobEnd, Loss, LossReason, Seat, SeatError, SeatRequest};
use quartermaster_core::domain::seat::binding::DEFAULT_INTERVAL_MS;
use quartermaster_types::api::Refusal;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::job::Control;
use super::messages::{say, say_changes};
use super::{FAILED, NO_SEAT, RunError};
use crate::Failure;
use crate::seat::take::failure;

/// Maximum interval between two checks of whether this process was suspended.
const MAX_TICK: Duration = Duration::from_secs(1);

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(super) enum OnLoss {
    /// Stop the program
    Stop,
    /// Print a warning, keep the program running, and wait for another seat
    Continue,
}

/// Takes a seat for each request, and returns them in the same order. On failure, no seat is held.
///
/// Every job takes its seats in the order of their type names. A job therefore only waits for types that sort after
/// those it holds, and no cycle of waiting jobs can form.
async fn take_all(
    client: &Client,
    requests: &[SeatRequest],
    cancel: &CancellationToken,
) -> Result<Vec<Seat>, RunError> {
    let mut sorted: Vec<(usize, &SeatRequest)> = requests.iter().enumerate().collect();
    sorted.sort_by_key(|&(_, request)| &request.product);
    let started = Instant::now();
    let mut held = BTreeMap::new();
    while let Some(&(index, request)) = sorted.get(held.len()) {
        let mut request = request.clone();
        request.wait = request.wait.map(|wait| wait.saturating_sub(started.elapsed()));
        let prefix = request.product.as_ref().filter(|_| requests.len() > 1).map(|name| format!("{name}: "));
        let prefix = prefix.unwrap_or_default();
        let say = say_changes();
        let mut lost = None;
        let give_up = async { lost = cancel.run_until_cancelled(first_loss(&mut held)).await };
        let error = match client.take_seat_until(request, give_up, |text| say(&format!("{prefix}{text}"))).await {
            Ok(seat) => {
                held.insert(index, seat);
                continue;
            }
            Err(error) => error,
        };
        release_all(std::mem::take(&mut held).into_values().collect()).await;
        match lost {
            Some(loss) if loss.reason == LossReason::Released => {
                return Err(RunError { code: NO_SEAT, ..Failure::refused(loss.to_string()).into() });
            }
            // Taking the lost seat again while holding later ones would break the order, so start over.
            Some(loss) => say(&format!("warning: {loss}; starting over")),
            None => {
                let code = if error.is_temporary() { NO_SEAT } else { FAILED };
                let is_unknown_type = matches!(
                    &error,
                    SeatError::Client(error) if matches!(error.refusal(), Some(Refusal::NoSuchSeatType { .. }))
                );
                let mut failure = failure(error);
                failure.message.insert_str(0, &prefix);
                return Err(RunError { code, failure, is_unknown_type });
            }
        }
    }
    Ok(held.into_values().collect())
}

async fn first_loss(seats: &mut BTreeMap<usize, Seat>) -> Loss {
    if seats.is_empty() {
        return std::future::pending().await;
    }
    select_all(seats.values_mut().map(|seat| Box::pin(seat.lost()))).await.0
}

pub(super) async fn release_all(seats: Vec<Seat>) {
    join_all(seats.into_iter().map(release)).await;
}

/// Like [`take_all`], for a job whose program got no license while it had the `refused` seats, if there are any.
pub(super) async fn take_all_after(
    refused: &[u64],
    client: &Client,
    requests: &[SeatRequest],
    cancel: &CancellationToken,
) -> Result<Vec<Seat>, RunError> {
    let pause = sleep(Duration::from_millis(DEFAULT_INTERVAL_MS));
    let seats = take_all(client, requests, cancel).await?;

    // A cluster that waits for a new reading also keeps the job's id. With any other, all requeues would be used up at once.
    if !refused.is_empty() && !seats.iter().any(|seat| refused.contains(&seat.details().seat)) {
        cancel.run_until_cancelled(pause).await;
    }
    Ok(seats)
}

async fn release(seat: Seat) {
    release_after(seat, None).await;
}

async fn release_after(seat: Seat, end: Option<JobEnd>) {
    let id = seat.details().seat;
    if let Err(error) = seat.release_after(end).await {
        say(&format!("warning: cannot return seat {id}, which will be freed when its lease expires: {error}"));
    }
}

/// Returns the environment variables that describe the seats to the program.
pub(super) fn variables(seats: &[Seat]) -> Vec<(&'static str, String)> {
    let list = |value: fn(&Seat) -> String| seats.iter().map(value).collect::<Vec<_>>().join(" ");
    let mut variables = vec![
        ("QUARTERMASTER_SEAT", list(|seat| seat.details().seat.to_string())),
        ("QUARTERMASTER_WORKERS", list(|seat| seat.details().workers.to_string())),
    ];
    // A feature that was licensed for one seat type must not unlock it for another.
    let features = seats.iter().filter_map(Seat::verified).map(|verified| verified.features);
    if let Some(common) = features.reduce(|common, next| &common & &next) {
        variables.push(("QUARTERMASTER_FEATURES", Vec::from_iter(common).join("\n")));
    }
    variables
}

/// Returns the length of a seat's lease.
pub(super) fn lease(seat: &Seat) -> Duration {
    let details = seat.details();
    let ms = details.ends.zip(details.last_beat).map(|(ends, beat)| ends.millis().saturating_sub(beat.millis()));
    ms.map_or(Duration::MAX, Duration::from_millis)
}

/// Holds the seats of a running job.
pub(super) struct Holder<'a> {
    pub(super) client: &'a Client,
    pub(super) on_loss: OnLoss,
    pub(super) control: watch::Sender<Control>,
    pub(super) job_ended: CancellationToken,
    /// How the job has ended, if that says anything about its seats.
    pub(super) end: Cell<Option<JobEnd>>,
}

impl Holder<'_> {
    /// Holds a seat until the job has ended, then returns it.
    pub(super) async fn hold(&self, mut request: SeatRequest, mut seat: Seat) {
        request.product = Some(seat.details().product);
        while let Some((loss, was_suspended)) = self.job_ended.run_until_cancelled(wait_for_loss(&mut seat)).await {
            let replacement = if self.on_loss == OnLoss::Continue {
                say(&format!("warning: {loss}; the program keeps running"));
                self.queue_again(&request, seat).await
            } else if was_suspended && matches!(loss.reason, LossReason::NotRenewed | LossReason::Unlicensed(_)) {
                self.replace_while_paused(&request, seat, &loss).await
            } else {
                self.stop_job(&loss, &loss.to_string());
                // The job may use the seat until it is dead, so it is not returned yet.
                self.job_ended.cancelled().await;
                break;
            };
            let Some(replacement) = replacement else { return self.job_ended.cancelled().await };
            seat = replacement;
            say(&format!("the program now holds seat {}", seat.details().seat));
        }
        release_after(seat, self.end.get()).await;
    }

    async fn queue_again(&self, request: &SeatRequest, lost: Seat) -> Option<Seat> {
        let mut request = request.clone();
        request.wait = Some(Duration::MAX);
        release(lost).await;
        match self.client.take_seat_until(request, self.job_ended.cancelled(), say_changes()).await {
            Ok(seat) => return Some(seat),
            Err(SeatError::Cancelled) => {}
            Err(error) => say(&format!("warning: the program is running without a seat: {error}")),
        }
        None
    }

    /// Takes a free seat in place of one that expired while the job was suspended, or else stops the job. The job is
    /// paused meanwhile, so it cannot overlap with another job or run without a valid proof.
    async fn replace_while_paused(&self, request: &SeatRequest, lost: Seat, loss: &Loss) -> Option<Seat> {
        self.control.send_modify(|control| control.replacing += 1);
        let mut request = request.clone();
        request.wait = None;
        request.workers = Some(lost.details().workers);
        request.all_workers = true;
        // The program was told its features when it started.
        let features = lost.verified().map(|verified| verified.features).unwrap_or_default();
        release(lost).await;
        let replacement = match self.client.take_seat_until(request, self.job_ended.cancelled(), |_| {}).await {
            Ok(seat) if features.iter().all(|feature| seat.has_feature(feature)) => Ok(seat),
            Ok(seat) => {
                release(seat).await;
                Err("the available seat lacks features that the program was started with".to_owned())
            }
            Err(SeatError::Cancelled) => return None,
            Err(error) => Err(error.to_string()),
        };
        if let Err(cause) = &replacement {
            self.stop_job(loss, &format!("cannot replace the seat that expired while the job was suspended: {cause}"));
        }
        self.control.send_modify(|control| control.replacing -= 1);
        replacement.ok()
    }

    fn stop_job(&self, loss: &Loss, cause: &str) {
        self.control.send_modify(|control| {
            control.stop_by = Some(control.stop_by.map_or(loss.stop_by, |earlier| earlier.min(loss.stop_by)));
        });
        say(&format!("error: {cause}; stopping the program"));
    }
}

/// Waits until the seat is lost. Also returns whether this process was suspended until shortly before, and so had no
/// chance to renew it. A late timer reveals that, whether the cause was SIGSTOP or a frozen cgroup.
async fn wait_for_loss(seat: &mut Seat) -> (Loss, bool) {
    let warn = say_changes();
    let mut resumed = None;
    loop {
        // A gap of three ticks is too short to cost a seat, which is renewed after a third of its lease.
        let tick = MAX_TICK.min(lease(seat) / 10);
        let before = Instant::now();
        let renewal = timeout(tick, seat.renewed()).await;
        if before.elapsed() > 3 * tick {
            resumed = Some(Instant::now());
        }
        match renewal {
            Ok(Err(loss)) => {
                let was_suspended = loss.stop_by <= before || resumed.is_some_and(|at| at.elapsed() < 3 * tick);
                return (loss, was_suspended);
            }
            Ok(Ok(details)) if details.unlicensed_seats.is_some() => {
                warn(&format!("warning: more seats of {} are in use than the licenses allow", details.product));
            }
            Ok(Ok(_)) | Err(_) => {}
        }
    }
}
