//! Decides what happens to a running job whose seat is in doubt, or has ended.
//!
//! Only this module keeps a job from running without its licensed seat, whereas the source of a bound seat enforces its
//! own limit. A *suspension* is a time in which this process did not run, and so could not renew its leases.
//!
//! | seat | lease ends despite retries | it ends in a suspension, or a node reports expiry | an operator releases it |
//! |---|---|---|---|
//! | licensed, with `--wait` | pause, and get a seat again | pause, and get a seat again | stop |
//! | licensed without it, or `--on-loss stop` | stop | pause, and get a seat again | stop |
//! | bound | run on | run on, as outside use | stop |
//! | `--on-loss continue` | run on | run on, and queue again unless it is bound | as in the previous column |
//!
//! A background task renews the seats. `enforce` implements the first two rows of the table, and `tolerate` the others.
//!
//! A job that stays suspended past its lease cannot tell an operator's release from an expiry.

use std::time::Duration;

use futures_util::future::{join, join_all};
use quartermaster_client::LossReason;
use quartermaster_client::supervised::{End, Stopwatch, Term};
use tokio::sync::watch;
use tokio::time::{Instant, timeout};
use tokio_util::sync::CancellationToken;

use super::take::Wait;
use super::{Control, Holder, MAX_NOTICE, OnLoss, RunError, Slot, any_change};

/// Maximum interval between two checks of whether this process was suspended.
const MAX_TICK: Duration = Duration::from_secs(1);

/// A seat that a job can no longer run on.
enum Trouble {
    /// The job had no chance to renew it or can wait for an answer, or a node has confirmed that it has expired.
    Recoverable(Term),
    /// An operator has released it, or its time has run out and the job cannot wait.
    Final(Term),
}

/// Returns the time that a job gets to exit: a tenth of the lease, up to [`MAX_NOTICE`] (30 s).
fn notice(term: &Term) -> Duration {
    MAX_NOTICE.min(term.length / 10)
}

/// Returns the time until the job must be paused or told to stop. If 20 s of a lease of 60 s are left, that is in 14 s.
fn time_until_notice(term: &Term) -> Duration {
    term.time_left().saturating_sub(notice(term))
}

/// Returns true if neither a node nor a proof has said that the seat is over.
fn is_undecided(term: &Term) -> bool {
    term.end.is_none() && matches!(term.loss_reason(), LossReason::NotRenewed)
}

/// Returns the trouble with a seat, or `None` if the job can keep running on it. `resumed` is the end of the last
/// suspension.
fn trouble(term: &Term, resumed: Option<Instant>, can_wait: bool) -> Option<Trouble> {
    let was_suspended_since_renewal = resumed.is_some_and(|at| at >= term.age.started);
    match term.end {
        Some(End::Released) => Some(Trouble::Final(term.clone())),
        Some(End::Expired) => Some(Trouble::Recoverable(term.clone())),
        None if !time_until_notice(term).is_zero() => None,
        None if can_wait && is_undecided(term) => Some(Trouble::Recoverable(term.clone())),
        // The time is up. A job that was suspended had no chance to renew, so it may try now. However, if the time is
        // up within half a lease of a renewal, the license itself is expiring, and renewing would not help.
        None if was_suspended_since_renewal && term.age.elapsed() > term.length / 2 => {
            Some(Trouble::Recoverable(term.clone()))
        }
        None => Some(Trouble::Final(term.clone())),
    }
}

impl Holder {
    /// Watches the seats until the job has `ended`, or has been told to stop.
    pub(super) async fn keep(&self, slots: &mut [Slot], control: &watch::Sender<Control>, ended: &CancellationToken) {
        // The vendor's server enforces a bound type, so stopping its job would protect nothing.
        let (mut enforced, others): (Vec<&mut Slot>, Vec<&mut Slot>) = slots
            .iter_mut()
            .partition(|slot| self.policy.on_loss.map_or(!slot.is_bound(), |on_loss| on_loss == OnLoss::Stop));

        let tolerated = join_all(others.into_iter().map(|slot| self.tolerate(slot, control, ended)));
        join(self.enforce(&mut enforced, control, ended), tolerated).await;
    }

    /// Lets the job run only while it has all of these seats.
    async fn enforce(&self, slots: &mut [&mut Slot], control: &watch::Sender<Control>, ended: &CancellationToken) {
        while let Some(trouble) = ended.run_until_cancelled(self.wait_for_trouble(slots)).await {
            let term = match trouble {
                Trouble::Final(term) => return self.stop(control, &term, &term.loss_reason().to_string()),
                Trouble::Recoverable(term) => term,
            };

            control.send_modify(|control| control.is_paused = true);
            self.say(&format!("the lease of seat {} has run out; the program is paused", term.seat.seat));

            // A machine that has just woken up may not have its network back. Even without `--wait`, the job therefore
            // waits for the cluster for as long as a seat lasts without a renewal.
            let wait = Wait::new(self.wait, term.max_age());
            let result = self.fill(slots, wait, ended).await;
            match &result {
                Ok(()) => self.say_holding(slots),
                Err(_) if ended.is_cancelled() => {}
                // The job has had no chance to save its work, so it gets the usual notice although its lease has ended.
                Err(RunError { failure, .. }) => {
                    let has_ended = slots.iter().any(|slot| slot.seat.is_none());
                    let context = if has_ended { "cannot replace the seat: " } else { "" };
                    self.stop_within(control, notice(&term), &format!("{context}{}", failure.message));
                }
            }

            control.send_modify(|control| control.is_paused = false);
            if result.is_err() {
                return;
            }
        }
    }

    /// Returns true if the job is paused instead of stopped when no node answers.
    const fn can_wait(&self) -> bool {
        self.wait.is_some() && self.policy.on_loss.is_none()
    }

    /// Checks the seats at every tick and whenever one changes, until the job can no longer run on one of them.
    async fn wait_for_trouble(&self, slots: &mut [&mut Slot]) -> Trouble {
        if slots.is_empty() {
            return std::future::pending().await;
        }

        // A job only starts on seats that were renewed within half a lease. If one is older already, this process must
        // have been suspended since then.
        let is_old = slots.iter().filter_map(|slot| slot.term()).any(|term| term.age.elapsed() > term.length / 2);
        let mut resumed = is_old.then(Instant::now);
        let mut tick = MAX_TICK;
        let mut since_last_check = Stopwatch::start(&self.client);
        let mut was_failing = false;
        loop {
            self.report_renewals(slots, &mut was_failing);

            // If more than three ticks have passed since the last check, this process was suspended, whether by
            // SIGSTOP, a frozen cgroup or sleep. A shorter gap cannot cost a seat: a tick is at most a tenth of the
            // lease, and a seat is renewed after a third of it.
            let previous_check = std::mem::replace(&mut since_last_check, Stopwatch::start(&self.client));
            if previous_check.elapsed() > 3 * tick {
                resumed = Some(Instant::now());
            }

            let mut until_next_check = MAX_TICK;
            for term in slots.iter().filter_map(|slot| slot.term()) {
                self.warn_of_overuse(&term);
                // If this process was suspended during this very check, `resumed` is out of date. The result is then
                // ignored, and the next round decides.
                if let Some(trouble) = trouble(&term, resumed, self.can_wait())
                    && since_last_check.elapsed() <= 3 * tick
                {
                    return trouble;
                }
                tick = tick.min(term.length / 10);
                until_next_check = until_next_check.min(tick).min(time_until_notice(&term));
            }
            let _timed_out = timeout(until_next_check, any_change(slots)).await;
        }
    }

    /// Watches a seat that the job can run without.
    async fn tolerate(&self, slot: &mut Slot, control: &watch::Sender<Control>, ended: &CancellationToken) {
        let slots = &mut [slot];
        while let Some(term) = ended.run_until_cancelled(self.wait_for_end(slots)).await {
            let loss = term.loss_reason();
            if term.end == Some(End::Released) && self.policy.on_loss.is_none() {
                return self.stop(control, &term, &loss.to_string());
            }
            // The program still has its license from the other server, and the cluster will count that as outside use
            // when the server is next polled. Taking a new seat could count the program twice.
            if slots[0].is_bound() {
                return self.say(&format!("warning: {loss}; the program keeps running outside the queue"));
            }

            self.say(&format!("warning: {loss}; the program keeps running"));
            slots[0].seat = None;
            let forever = Wait::new(Some(Duration::MAX), Duration::MAX);
            match self.fill(slots, forever, ended).await {
                Ok(()) => self.say_holding(slots),
                Err(_) if ended.is_cancelled() => return,
                Err(error) => {
                    return self
                        .say(&format!("warning: the program is running without a seat: {}", error.failure.message));
                }
            }
        }
    }

    /// Waits until a node says that a seat has ended. A lease that runs out without a response only causes a warning,
    /// because the cluster extends leases after an outage, and so may still have the seat.
    async fn wait_for_end(&self, slots: &mut [&mut Slot]) -> Term {
        let mut was_overdue = false;
        let mut was_failing = false;
        loop {
            self.report_renewals(slots, &mut was_failing);

            for term in slots.iter().filter_map(|slot| slot.term()) {
                self.warn_of_overuse(&term);
                if term.end.is_some() {
                    return term.clone();
                }

                let is_overdue = term.time_left().is_zero();
                let id = term.seat.seat;
                if is_overdue && !was_overdue {
                    self.say(&format!("warning: no node has renewed seat {id}; the program keeps running"));
                } else if was_overdue && !is_overdue {
                    self.say(&format!("seat {id} has been renewed"));
                }
                was_overdue = is_overdue;
            }
            any_change(slots).await;
        }
    }

    /// Tells the job to stop. It may use its seats until it is dead, so they are not returned yet.
    fn stop(&self, control: &watch::Sender<Control>, term: &Term, cause: &str) {
        self.stop_within(control, term.time_left(), cause);
    }

    fn stop_within(&self, control: &watch::Sender<Control>, time: Duration, cause: &str) {
        let stop_by = (Instant::now() + time).into_std();
        control.send_modify(|control| control.stop_by = Some(control.stop_by.unwrap_or(stop_by).min(stop_by)));
        self.say(&format!("error: {cause}; stopping the program"));
    }

    fn say_holding(&self, slots: &[&mut Slot]) {
        for term in slots.iter().filter_map(|slot| slot.term()) {
            self.say(&format!("the program now holds seat {}", term.seat.seat));
        }
    }

    /// Warns of the first failed renewal of an outage, while there is still time to act, and reports the outage's end.
    fn report_renewals(&self, slots: &[&mut Slot], was_failing: &mut bool) {
        let failure = slots.iter().find_map(|slot| slot.term()?.failure.clone());
        match &failure {
            Some(failure) if !*was_failing => self.say(&format!("warning: cannot renew a seat, retrying: {failure}")),
            None if *was_failing => {
                for term in slots.iter().filter_map(|slot| slot.term()) {
                    self.say(&format!("seat {} has been renewed", term.seat.seat));
                }
            }
            Some(_) | None => {}
        }
        *was_failing = failure.is_some();
    }

    fn warn_of_overuse(&self, Term { seat, .. }: &Term) {
        if seat.unlicensed_seats.is_some() && self.overused.borrow_mut().insert(seat.product.clone()) {
            self.say(&format!("warning: more seats of {} are in use than the licenses allow", seat.product));
        }
    }
}
