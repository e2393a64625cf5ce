//! A job is the program and all processes that it starts. The supervisor signals, pauses and stops these processes.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::time::{Duration, Instant};

use rustix::process::{self, Pid, Signal};
use signal_hook::consts::{SIGINT, SIGTERM};
use tokio::sync::watch;
use tokio::time::sleep;

use super::messages::say;
use super::processes::{self, POLL_INTERVAL, Process};
use super::relay::{Received, Relay};
use super::{FAILED, Outcome, platform};
use crate::seat::job_seats::{Control, MAX_NOTICE};
use crate::seat::signals::{Signals, TERMINATING, not_ignored};

/// A paused program cannot handle a terminating signal, so it is killed if it is still paused after this time.
const MAX_PAUSE_AFTER_SIGNAL: Duration = Duration::from_secs(3);
/// The interval between scans while all processes are paused, which can last for hours.
const PAUSED_POLL_INTERVAL: Duration = Duration::from_millis(500);

pub(super) struct Job {
    program: Pid,
    wrapper: Pid,
    /// The wrapper's process group, in which the program starts. It may have no id.
    group: Option<Pid>,
    relay: Relay,
    /// The terminating signals that were not ignored when `seat run` started.
    terminating: Vec<i32>,
    /// How and when the program exited.
    exit: Option<(Outcome, Instant)>,
    /// A terminating signal that came too late for the program, and so applies to `seat run` itself.
    late_signal: Option<i32>,
    /// The last terminating signal, and its time.
    cancelled: Option<(i32, Instant)>,
    /// The signal that the program has died of in effect, because it was paused and had to be killed instead.
    unhandled_signal: Option<i32>,
    /// The last time that somebody sent SIGTERM to the whole group.
    group_terminated: Option<Instant>,
    /// The processes that we have sent SIGSTOP.
    paused: BTreeSet<i32>,
}

impl Job {
    /// Starts the program with `spawn`, then moves this process out of the wrapper's process group. From there it keeps
    /// renewing the seats during Ctrl-Z, and can return them after the group has been killed.
    pub(super) fn start(spawn: impl FnOnce() -> io::Result<Pid>, signals: Signals, wrapper: Pid) -> io::Result<Job> {
        let group = processes::group_of(process::getpid());
        let terminating = not_ignored(&TERMINATING);
        if let Err(error) = platform::adopt_orphans() {
            say(&format!("warning: cannot adopt orphans: {error}; background processes may outlive the seat"));
        }
        let program = spawn()?;
        let relay = Relay::start(signals, group);
        if let Err(error) = process::setpgid(None, None) {
            say(&format!("warning: cannot leave the job's process group: {error}"));
        }
        Ok(Job {
            program,
            wrapper,
            group,
            relay,
            terminating,
            exit: None,
            late_signal: None,
            cancelled: None,
            unhandled_signal: None,
            group_terminated: None,
            paused: BTreeSet::new(),
        })
    }

    /// Forwards signals until every process of the job has exited.
    ///
    /// The job is stopped when a seat is lost, when the wrapper dies, or when processes outlive the program by `linger`.
    /// It gets SIGTERM first, and SIGKILL after `notice` or at [`Control::stop_by`], whichever comes first.
    pub(super) async fn wait(&mut self, mut control: watch::Receiver<Control>, linger: Duration, notice: Duration) {
        let mut stopping_since = None;
        let mut paused_since = None;
        loop {
            let outcome = processes::reap(self.program, |pid, signal| self.relay.child_exited(pid, signal));
            self.exit = self.exit.or(outcome.map(|outcome| (outcome, Instant::now())));
            let Control { stop_by, is_paused } = *control.borrow_and_update();
            let must_stop = stop_by.is_some() || self.late_signal.is_some() || process::getppid() != Some(self.wrapper);
            let must_poll = must_stop || self.exit.is_some() || is_paused;
            let running = if must_poll { self.processes() } else { BTreeMap::new() };
            // A scan can miss a process whose parent exits meanwhile, so confirm the result with a second one.
            if self.exit.is_some() && running.is_empty() && self.processes().is_empty() {
                return platform::signal_program_group(self.program, Signal::KILL);
            }
            let has_lingered = self.exit.is_some_and(|(_, at)| at.elapsed() >= linger);
            if stopping_since.is_none() && (must_stop || has_lingered) {
                if self.exit.is_some() {
                    say(&leftover_warning(&running, has_lingered));
                }
                self.terminate(&running);
                stopping_since = Some(Instant::now());
            }
            let is_due = stop_by.is_some_and(|stop_by| Instant::now() + POLL_INTERVAL >= stop_by);
            paused_since = is_paused.then(|| paused_since.unwrap_or_else(Instant::now));
            self.unhandled_signal = self.unhandled_signal.or_else(|| self.overdue_signal(paused_since?));
            let is_stuck = (is_paused && must_stop) || self.unhandled_signal.is_some();
            if is_due || is_stuck || stopping_since.is_some_and(|since| since.elapsed() >= notice) {
                running.keys().for_each(|pid| processes::signal(*pid, Signal::KILL));
                platform::signal_program_group(self.program, Signal::KILL);
            } else if is_paused {
                self.pause(&running);
            } else {
                self.resume();
            }

            let is_idle = is_paused && running.values().all(|process| process.is_stopped);
            let interval = if is_idle { PAUSED_POLL_INTERVAL } else { POLL_INTERVAL };
            tokio::select! {
                received = self.relay.next() => received.into_iter().for_each(|received| self.handle(&received)),
                Ok(()) = control.changed() => {}
                () = sleep(interval), if must_poll => {}
            }
        }
    }

    /// Returns the terminating signal that has waited too long for the end of a pause. Schedulers send CONT and TERM
    /// together, so a signal just before the pause counts too.
    fn overdue_signal(&self, paused_since: Instant) -> Option<i32> {
        let (signal, at) = self.cancelled?;
        let is_recent = at + MAX_PAUSE_AFTER_SIGNAL >= paused_since;
        (is_recent && at.max(paused_since).elapsed() >= MAX_PAUSE_AFTER_SIGNAL).then_some(signal)
    }

    /// Waits for a terminating signal after the job has ended.
    pub(super) async fn wait_for_late_signal(&mut self) {
        while self.late_signal.is_none() {
            if let Some(received) = self.relay.next().await {
                self.handle(&received);
            }
        }
    }

    pub(super) fn handle_pending_signals(&mut self) {
        for received in self.relay.drain() {
            self.handle(&received);
        }
    }

    /// Returns the program's exit code, unless somebody has asked the job to stop.
    pub(super) fn own_exit_code(&self) -> Option<u8> {
        self.exit.filter(|_| self.cancelled.is_none()).map(|(outcome, _)| outcome.code())
    }

    /// Returns the outcome of `seat run`. A late Ctrl-C takes precedence, then `failure`, then the program's outcome.
    pub(super) fn finish(self, failure: Option<Outcome>) -> Outcome {
        if self.late_signal == Some(SIGINT) {
            return Outcome::Interrupted;
        }
        let own = self.unhandled_signal.map(Outcome::from_signal).or(self.exit.map(|(outcome, _)| outcome));
        failure.or(own).unwrap_or(Outcome::Exited(FAILED))
    }

    fn handle(&mut self, received: &Received) {
        let Received { signal, reached_group } = *received;
        if self.terminating.contains(&signal) {
            self.cancelled = Some((signal, Instant::now()));
        }
        if signal == SIGTERM {
            self.group_terminated = reached_group.or(self.group_terminated);
        }
        if let Some((_, exited)) = self.exit {
            let is_late = reached_group.is_none_or(|at| at > exited);
            if is_late && self.terminating.contains(&signal) && self.late_signal != Some(SIGINT) {
                self.late_signal = Some(signal);
            }
            return;
        }
        let Some(signal) = Signal::from_named_raw(signal) else { return };
        if reached_group.is_none() {
            processes::signal(self.program.as_raw_pid(), signal);
        } else if processes::group_of(self.program) == Some(self.program) {
            // The program has started its own group, as `timeout` does. Run directly from a shell, it would have been
            // the leader of the group that got the signal.
            processes::signal_group(self.program, signal);
        }
    }

    /// Returns the job's live processes. The witness and the supervisor's other helpers are not among them.
    fn processes(&self) -> BTreeMap<i32, Process> {
        let mut all = processes::descendants(&self.relay.witness_pid().into_iter().collect());
        let supervisor = process::getpid().as_raw_pid();
        all.retain(|_, process| process.group != supervisor);
        if self.exit.is_none() {
            // The scan skips the program if it has started its own session, or if there is no `/proc`.
            all.entry(self.program.as_raw_pid()).or_default();
        }
        all
    }

    /// Sends SIGTERM, except to processes that have just received one: many programs abort their cleanup at the second.
    fn terminate(&mut self, running: &BTreeMap<i32, Process>) {
        let spare_group = self.group_terminated.is_some_and(|at| at.elapsed() < MAX_NOTICE);
        for (pid, process) in running {
            if !(spare_group && process.group == Pid::as_raw(self.group)) {
                processes::signal(*pid, Signal::TERM);
            }
        }
        platform::signal_program_group(self.program, Signal::TERM);
    }

    /// Processes that somebody else has stopped are left alone, so that [`Job::resume`] does not undo a Ctrl-Z.
    fn pause(&mut self, running: &BTreeMap<i32, Process>) {
        for (pid, _) in running.iter().filter(|(_, process)| !process.is_stopped) {
            processes::signal(*pid, Signal::STOP);
            self.paused.insert(*pid);
        }
    }

    fn resume(&mut self) {
        for pid in std::mem::take(&mut self.paused) {
            processes::signal(pid, Signal::CONT);
        }
    }
}

fn leftover_warning(running: &BTreeMap<i32, Process>, has_lingered: bool) -> String {
    let names: BTreeSet<&str> = running.values().map(|process| process.name.as_str()).collect();
    let names = Vec::from_iter(names).join(", ");
    let hint = if has_lingered { "; use --linger to give them more time" } else { "" };
    format!("warning: stopping processes that outlived the program ({names}){hint}")
}
