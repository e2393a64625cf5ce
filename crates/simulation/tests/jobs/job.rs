//! A job: its host, its program, and what has really happened to it.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use quartermaster_core::domain::name::Name;
use quartermaster_simulation::Path;
use tokio::sync::oneshot;

use crate::host::{Host, Supervisor};
use crate::plan::{BOUND, Freeze, JobPlan, NO_LICENSE};
use crate::server::{Program, Server};

/// The longest time between SIGTERM and SIGKILL, according to the manual.
pub(crate) const NOTICE: u64 = 30;

/// A session or a queue entry, according to the journal.
#[derive(Debug, Clone)]
pub(crate) struct Claim {
    pub(crate) seat_type: Name,
    pub(crate) granted: Option<u64>,
    /// The cluster's uptime since both the grant and the job's death.
    pub(crate) orphaned_for: u64,
    /// True if it is being returned unused.
    pub(crate) is_unused: bool,
}

/// One run of a job's program.
pub(crate) struct Process {
    exit: oneshot::Sender<Option<u8>>,
    progress: u64,
    pub(crate) terminated: Option<u64>,
    pub(crate) paused_since: Option<u64>,
    /// True if it is getting its notice after a pause.
    pub(crate) is_saving: bool,
}

/// The facts that the invariants need. Times are in seconds.
#[derive(Default)]
pub(crate) struct Facts {
    pub(crate) claims: BTreeMap<u64, Claim>,
    /// For each type, the last time that its lease was certainly renewed.
    pub(crate) renewed: BTreeMap<Name, u64>,
    pub(crate) last_frozen: Option<u64>,
    /// True if there was a time at which no node was certain to be within its reach.
    pub(crate) was_cut_off: bool,
    pub(crate) has_met_fault: bool,
    pub(crate) has_met_node: bool,
    /// The number of requests that a proxy has rejected before that.
    pub(crate) early_rejections: usize,
    pub(crate) was_released: bool,
    pub(crate) was_killed: bool,
    pub(crate) has_finished: bool,
    /// True if the rules have excluded its user from one of its types at some time.
    pub(crate) was_excluded: bool,
    /// True if it may hold a seat that it took with a token that has been revoked since.
    pub(crate) has_old_token: bool,
    /// The time at which the administrator took away its user's access while its program was running.
    pub(crate) lost_access: Option<u64>,
    /// The types that it was waiting for when it returned an earlier seat.
    pub(crate) stepped_aside_for: BTreeSet<Name>,
    /// For how long it has kept a seat from others while it was not next in the queue of a later type.
    pub(crate) hoarded_for: u64,
    /// The number of its long polls that ended with a 401 instead of its position, because its token was replaced.
    pub(crate) lost_polls: u64,
    /// For how long it has held a later type while it waited for an earlier one.
    pub(crate) inverted_for: u64,
    /// True if the server has refused the last run.
    pub(crate) was_refused: bool,
    /// True if its bound seat was granted while the last reading was known to be unreliable.
    pub(crate) was_granted_in_doubt: bool,
}

pub(crate) struct Job {
    pub(crate) plan: JobPlan,
    pub(crate) program: Program,
    pub(crate) path: Arc<Path>,
    pub(crate) supervisor: Rc<Supervisor>,
    /// `None` before `seat run` starts, and after it has ended.
    pub(crate) host: Option<Host>,
    pub(crate) process: Option<Process>,
    pub(crate) facts: Facts,
    /// The time that the host's monotonic clock has to catch up when it resumes.
    suspended_for: Duration,
}

impl Job {
    pub(crate) fn new(number: u64, plan: JobPlan, path: Arc<Path>) -> Job {
        Job {
            plan,
            program: Program { number, is_job: true, seats: 1, requeues: 0 },
            path,
            supervisor: Rc::default(),
            host: None,
            process: None,
            facts: Facts::default(),
            suspended_for: Duration::ZERO,
        }
    }

    /// Returns the time at which the job got its current seat of a type.
    pub(crate) fn granted(&self, seat_type: &str) -> Option<u64> {
        self.facts.claims.values().find(|claim| claim.seat_type == seat_type)?.granted
    }

    /// Returns the id of its queue entry, and the type that it waits for.
    pub(crate) fn queue_entry(&self) -> Option<(u64, Name)> {
        let (id, claim) = self.facts.claims.iter().find(|(_, claim)| claim.granted.is_none())?;
        Some((*id, claim.seat_type.clone()))
    }

    /// Returns true if nothing has kept `seat run` from acting at once.
    pub(crate) fn is_undisturbed(&self) -> bool {
        self.host.is_some() && !self.facts.was_cut_off && !self.facts.has_met_fault && self.facts.last_frozen.is_none()
    }

    /// Stands still for a second.
    pub(crate) fn freeze(&mut self, freeze: Freeze, now: u64) {
        self.facts.last_frozen = Some(now);
        match freeze {
            Freeze::Suspension => self.suspended_for += Duration::from_secs(1),
            // No lease is safe if neither clock shows that time has passed, so this is left to jobs that do not rely on one.
            Freeze::MachinePause if self.enforced_types().next().is_none() && self.process.is_some() => {
                self.path.lose_time(1_000);
            }
            Freeze::Sleep | Freeze::MachinePause => {}
        }
    }

    pub(crate) fn resume(&mut self) {
        if let Some(host) = &mut self.host
            && !self.suspended_for.is_zero()
        {
            host.skip(std::mem::take(&mut self.suspended_for));
        }
    }

    /// Starts the program if `seat run` has asked for that, and returns whether it has.
    pub(crate) fn start(&mut self) -> bool {
        let Some(exit) = self.supervisor.started.take() else { return false };
        self.process = Some(Process { exit, progress: 0, terminated: None, paused_since: None, is_saving: false });
        self.facts.was_refused = false;
        self.facts.lost_access = None;
        true
    }

    /// Gives the program a second, and returns true if it is still working after that.
    pub(crate) fn work(&mut self, server: &mut Server, now: u64) -> bool {
        let (Some(process), Some(host)) = (&mut self.process, &self.host) else { return false };
        let control = *self.supervisor.control.borrow();

        let was_paused = process.paused_since.is_some();
        process.paused_since = control.is_paused.then(|| process.paused_since.unwrap_or(now));

        let is_cancelled = self.supervisor.cancel.is_cancelled();
        if control.stop_by.is_some() || is_cancelled {
            process.is_saving |= was_paused || control.is_paused;
            let terminated = *process.terminated.get_or_insert(now);
            let is_due = control.stop_by.is_some_and(|stop_by| stop_by <= host.now.into_std());
            assert!(!(is_due && was_paused && terminated == now), "a paused job was killed without a notice");
            if !self.plan.ignores_sigterm || is_due || now >= terminated + NOTICE {
                self.exit(server, None);
                return false;
            }
        }
        if control.is_paused && !process.is_saving {
            return false;
        }

        process.progress += 1;
        let checks_out = process.progress == self.plan.preparation && self.plan.types.contains(&BOUND);
        if checks_out && !server.check_out(self.program) {
            self.facts.was_refused = true;
            self.exit(server, Some(if self.plan.hides_exit_code { 0 } else { NO_LICENSE }));
        } else if process.progress == self.plan.duration {
            self.facts.has_finished = true;
            self.exit(server, Some(0));
        }
        self.process.is_some()
    }

    /// Kills all processes at once.
    pub(crate) fn kill(&mut self, server: &mut Server) {
        self.exit(server, None);
        self.facts.was_killed |= self.host.take().is_some();
    }

    fn exit(&mut self, server: &mut Server, code: Option<u8>) {
        server.check_in(self.program);
        if let Some(process) = self.process.take() {
            process.exit.send(code).expect("`seat run` waits for its program");
        }
    }
}
