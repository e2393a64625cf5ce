//! What `docs/reference/guarantees.md` promises about jobs. The numbers come from the manual, and times are in seconds.

use quartermaster_cli::job_seats::{OnLoss, RunError};
use quartermaster_core::domain::seat::queue;
use quartermaster_core::domain::state::State;

use crate::job::{Job, NOTICE};
use crate::plan::{AccountChange, BOUND};
use crate::referee::is_first;
use crate::server::Server;

pub(crate) const HOARDING: &str = "a job keeps a seat from others while it is not next in the queue of another type";
pub(crate) const ENDED_BY_PASSWORD: &str = "a user's own new password has ended a seat or a place";

const LEASE: u64 = 15 * 60;
/// A client counts its lease from the first attempt of a request, which can be this long before the one that succeeds.
const REQUEST_TIMEOUT: u64 = 15;
/// The second that a client keeps for clock drift, and one step of the simulation.
const MARGIN: u64 = 2;
/// A job can start without having heard of the readings of this last period.
const MAX_GRANT_AGE: u64 = 10;
const MAX_ORPHAN_UPTIME: u64 = 3 * 60;
/// A waiting job hears of its position at least this often.
const POLL_INTERVAL: u64 = 20;
/// The time between two heartbeats of a short lease.
const SHORT_HEARTBEAT: u64 = 40;

/// A reading that has reached the cluster.
pub(crate) struct Reading {
    pub(crate) at: u64,
    pub(crate) desktops_hold_all: bool,
}

impl Job {
    /// Returns the types without whose seats the program must not run.
    pub(crate) fn enforced_types(&self) -> impl Iterator<Item = &str> {
        self.plan.types.iter().copied().filter(|seat_type| match self.plan.on_loss {
            None => *seat_type != BOUND,
            Some(on_loss) => on_loss == OnLoss::Stop,
        })
    }

    /// Checks that there is a reason to stop the program.
    pub(crate) fn check_stop(&self, now: u64) {
        if self.facts.was_released && self.plan.on_loss != Some(OnLoss::Continue) {
            return;
        }
        assert!(self.enforced_types().next().is_some(), "a job that needs no lease was stopped");
        assert!(self.facts.was_cut_off || self.facts.last_frozen.is_some(), "a job was stopped although a node serves");

        let has_run_out = |seat_type: &&str| {
            now + NOTICE + REQUEST_TIMEOUT + MARGIN >= self.facts.renewed[*seat_type] + LEASE + self.plan.grace
        };
        let lost: Vec<&str> =
            self.enforced_types().filter(|name| self.granted(name).is_none() || has_run_out(name)).collect();
        assert!(!lost.is_empty(), "a job was stopped although it has its seats");

        if let Some(wait) = self.plan.wait.filter(|_| self.plan.on_loss.is_none() && !self.facts.was_excluded) {
            let paused = self.process.as_ref().and_then(|process| process.paused_since);
            let has_waited = paused.is_some_and(|since| now + MARGIN >= since + wait);
            assert!(has_waited || self.facts.last_frozen.is_some(), "a job was stopped while its wait lasts");
        }
        if let Some((frozen, wait)) = self.facts.last_frozen.zip(self.plan.wait)
            && !self.facts.was_excluded
            && lost.iter().all(|seat_type| *seat_type != BOUND && frozen > self.facts.renewed[*seat_type])
        {
            assert!(now >= frozen + wait, "a suspended job was stopped instead of waiting");
        }
    }

    /// Checks that a working program has its seats. The cluster never grants one twice.
    pub(crate) fn check_working(&self, now: u64) {
        if let Some(lost) = self.facts.lost_access
            && self.is_undisturbed()
        {
            let heartbeat = if self.plan.types.contains(&BOUND) { SHORT_HEARTBEAT } else { LEASE / 3 };
            assert!(now <= lost + heartbeat + MARGIN, "a job runs on although its user has lost access");
        }

        // The manual allows an overlap with a grace period, until the heartbeat after an operator's release, and during the
        // notice after a pause.
        let is_saving = self.process.as_ref().is_some_and(|process| process.is_saving);
        if self.plan.grace == 0 && !self.facts.was_released && !is_saving {
            assert!(self.enforced_types().all(|name| self.granted(name).is_some()), "a job runs without its seat");
        }
    }

    /// Checks that there is a reason to give up before the program has started.
    pub(crate) fn check_failure(&self, error: &RunError, now: u64) {
        let has_timed_out = now + MARGIN >= self.plan.submitted + self.plan.wait.unwrap_or(0);
        let was_rejected_first =
            !self.facts.has_met_node || self.facts.early_rejections >= self.plan.entrance.addresses();
        let has_wrong_address = was_rejected_first && error.failure.message.contains("not from a node");
        let was_told = self.supervisor.cancel.is_cancelled() || self.facts.was_released || self.facts.was_excluded;
        assert!(has_timed_out || has_wrong_address || was_told, "a waiting job has failed: {}", error.failure.message);
    }

    /// Checks that the readings since a grant have not all shown that its seat is gone.
    pub(crate) fn check_start(&self, readings: &[Reading], now: u64) {
        let Some(granted) = self.granted(BOUND) else { return };
        let first_full = readings.iter().rev().take_while(|reading| reading.desktops_hold_all).last();
        let is_contradicted =
            first_full.is_some_and(|full| granted < full.at && full.at + MAX_GRANT_AGE + MARGIN < now);
        assert!(!is_contradicted, "a job has started on a contradicted grant");
    }

    /// Checks that a job that the server has refused has lost a race of its own.
    pub(crate) fn check_refusal(&self, now: u64) {
        // A job that cannot wait, or not any longer, may try the withheld seats.
        let can_wait = self.plan.wait.is_some_and(|wait| now + MARGIN < self.plan.submitted + wait);
        assert!(!can_wait || !self.facts.was_granted_in_doubt, "a job got a seat that was not free");
    }

    /// Checks a new session or queue entry.
    pub(crate) fn check_claim(&self, seat_type: &str) {
        let count = self.facts.claims.values().filter(|claim| claim.seat_type == seat_type).count();
        assert_eq!(count, 1, "a job has two seats for one request");
    }

    /// Checks what a change of its user's account has left of its seats and places. All jobs use API tokens.
    pub(crate) fn check_account_change(&self, change: AccountChange, state: &State) {
        let mut survivals = self.facts.claims.keys().map(|id| state.seats.holder_of(*id).is_some());
        if change == AccountChange::NewPassword {
            assert!(self.facts.has_old_token || survivals.all(|survives| survives), "{ENDED_BY_PASSWORD}");
        } else if self.is_undisturbed() && self.process.is_some() {
            assert!(survivals.all(|survives| !survives), "a job keeps its seat although its user has lost access");
        }
    }

    /// Counts a second in which the job may be holding some types while it waits for another.
    pub(crate) fn check_holding(&mut self, state: &State) {
        let mut is_inverted = false;
        let mut is_hoarding = false;
        if let Some((id, awaited)) = self.queue_entry()
            && self.is_undisturbed()
            && !self.facts.was_released
        {
            let mut held = self.facts.claims.values().filter(|claim| claim.granted.is_some());
            is_inverted = held.clone().any(|claim| claim.seat_type > awaited);

            // A job that has stepped aside before may stand firm, or it could starve.
            is_hoarding = !self.facts.stepped_aside_for.contains(&awaited)
                && held.next().is_some()
                && !is_first(&queue::wait_reason(&state.seats, &state.seats.queue_entries[&id], state.now));
        }

        let facts = &mut self.facts;
        facts.inverted_for = if is_inverted { facts.inverted_for + 1 } else { 0 };
        facts.hoarded_for = if is_hoarding { facts.hoarded_for + 1 } else { 0 };
        assert!(facts.inverted_for <= MARGIN, "a job waits for an earlier type while it holds a later one");
        assert!(facts.hoarded_for <= (1 + facts.lost_polls) * POLL_INTERVAL + MARGIN, "{HOARDING}");
    }

    /// Counts a second of the cluster's uptime after the job was killed.
    pub(crate) fn check_orphans(&mut self) {
        for claim in self.facts.claims.values_mut().filter(|claim| claim.seat_type == BOUND && claim.granted.is_some())
        {
            claim.orphaned_for += 1;
            let needs_long_lease = self.plan.on_loss == Some(OnLoss::Stop);
            assert!(needs_long_lease || claim.orphaned_for <= MAX_ORPHAN_UPTIME, "a killed job keeps its bound seat");
        }
    }
}

/// Checks that the cluster counts every job and desktop once, directly after a reading.
pub(crate) fn check_count(state: &State, server: &Server, jobs: &[Job]) {
    let mut expected = server.used[0];
    for job in jobs {
        let is_listed = server.holders.contains_key(&job.program.number);
        let is_queued = job.facts.claims.values().any(|claim| claim.seat_type == BOUND && claim.granted.is_none());
        assert!(!(is_listed && is_queued), "a job waits for the seat that it holds itself");
        expected += u64::from(is_listed || job.granted(BOUND).is_some());
    }

    let count = state.seats.bindings.types[BOUND].count.expect("there is a reading");
    assert_eq!(state.seats.tally(BOUND).workers + count.outside, expected, "a job is not counted exactly once");
}
