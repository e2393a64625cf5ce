//! Signals, pauses and stops the processes of a job. [`members`](super::members) decides which processes those are.
//!
//! This code runs in the supervisor, which sleeps until a signal arrives, the seats change, or a scan of the processes
//! is due. After each scan, it sends the signals that the job's state calls for.
//!
//! A *scan* lists the supervisor's descendants to find the members. A job is [*paused*](super::pause) while a seat
//! is being replaced. To *stop* a job means to end it, with SIGTERM and then SIGKILL, whereas `is_stopped` on a process
//! has the Unix meaning of suspended. Members that outlive the program may *linger* for a while before they are
//! stopped.

use std::collections::BTreeSet;
use std::io;
use std::time::{Duration, Instant};

use rustix::process::{self, Pid, Signal};
use signal_hook::consts::{SIGINT, SIGKILL, SIGTERM};
use tokio::sync::watch;
use tokio::time::sleep_until;

use super::job_control::{JobControl, Remedy};
use super::members::{Members, Phase};
use super::messages::say;
use super::pause::Pause;
use super::processes::{self, POLL_INTERVAL, ProcessTable};
use super::relay::{Event, ReceivedSignal, Relay};
use super::{FAILED, Linger, Outcome, platform};
use crate::seat::job_seats::{Control, MAX_NOTICE};
use crate::seat::signals::{FORWARDED, Signals, TERMINATING, not_ignored};

/// The time after an exit in which the remaining processes may still be about to end, or to become daemons.
const SETTLING_TIME: Duration = Duration::from_secs(5);
/// A program that succeeds within this time may be a script that only starts the real work.
const MAX_START_SCRIPT_TIME: Duration = Duration::from_secs(60);
/// The processes that outlive such a script count as work if they use this much of a core. Idle helpers use less.
const MIN_WORK_PERCENT: u32 = 10;
/// Limits of the interval between scans while the program runs undisturbed. These scans are needed because a signal to
/// the whole group can kill a parent at any time. Its children then look like daemons, unless an earlier scan has
/// recorded them as members.
const MIN_SAMPLING_INTERVAL: Duration = Duration::from_millis(250);
const MAX_SAMPLING_INTERVAL: Duration = Duration::from_secs(10);
/// Maximum interval between scans while the job is paused or being stopped.
const MAX_ENFORCING_INTERVAL: Duration = Duration::from_millis(500);
/// Maximum interval between scans while waiting for the exit of a process that is not our child.
const MAX_WAITING_INTERVAL: Duration = Duration::from_secs(2);

/// How and when the program exited.
#[derive(Clone, Copy)]
struct ProgramExit {
    outcome: Outcome,
    at: Instant,
}

/// A terminating signal that was sent to `seat run`.
#[derive(Clone, Copy)]
struct Cancellation {
    signal: i32,
    at: Instant,
}

/// A running program and the processes that it has started.
pub(super) struct Job {
    program: Pid,
    wrapper: Pid,
    /// The wrapper's process group, in which the program normally starts. It is `None` if the group has no id here, as
    /// when it was created outside this PID namespace.
    group: Option<Pid>,
    /// The group that the program was started in instead; see [`platform::needs_own_group`].
    own_group: Option<Pid>,
    linger: Linger,
    /// The terminating signals that were not ignored when `seat run` started.
    terminating: Vec<i32>,
    relay: Relay,
    members: Members,
    job_control: JobControl,
    /// The latest instructions from the seats.
    control: Control,

    started_at: Instant,
    /// The time of the last event that called for a scan. Scans become rarer as it recedes.
    changed_at: Instant,
    next_scan: Option<Instant>,

    exit: Option<ProgramExit>,
    has_announced_linger: bool,
    /// The members at the first scan after the program's exit.
    members_at_exit: Option<ProcessTable>,
    /// True if the program has reported success, but its work had to be stopped.
    has_stopped_work: bool,
    /// A terminating signal that arrived after the program's exit, and so applies to `seat run` itself.
    late_signal: Option<i32>,
    last_cancellation: Option<Cancellation>,
    /// The last time that somebody sent SIGTERM to the whole group.
    group_terminated: Option<Instant>,
    stopping_since: Option<Instant>,
    pause: Pause,
}

impl Job {
    /// Starts the program with `spawn`, then moves this process out of the wrapper's process group. From there it keeps
    /// renewing the seats during Ctrl-Z, and can return them after the group has been killed.
    pub(super) fn start(
        spawn: impl FnOnce() -> io::Result<Pid>,
        mut signals: Signals,
        wrapper: Pid,
        linger: Linger,
    ) -> io::Result<Job> {
        let group = processes::group_of(process::getpid());
        let terminating = not_ignored(&TERMINATING);
        if let Err(error) = platform::adopt_orphans() {
            say(&format!("warning: cannot adopt orphans: {error}; background processes may outlive the seat"));
        }
        let mut members = members_before_start(wrapper, group);

        let program = spawn()?;

        // From now on, also forward the signals that were inherited as ignored, because the program may install
        // handlers for them. This can only fail for an invalid signal number.
        drop(signals.add(&FORWARDED));
        let relay = Relay::start(signals, group);
        if let Err(error) = process::setpgid(None, None) {
            say(&format!("warning: cannot leave the job's process group: {error}"));
        }

        let own_group = platform::needs_own_group().then_some(program);
        members.program = Some(program.as_raw_pid());
        members.orphan_group = own_group.map(|group| group.as_raw_pid()).or(members.orphan_group);
        let now = Instant::now();
        Ok(Job {
            program,
            wrapper,
            group,
            own_group,
            linger,
            terminating,
            relay,
            members,
            job_control: JobControl::default(),
            control: Control::default(),
            started_at: now,
            changed_at: now,
            next_scan: Some(now + MIN_SAMPLING_INTERVAL),
            exit: None,
            has_announced_linger: false,
            members_at_exit: None,
            has_stopped_work: false,
            late_signal: None,
            last_cancellation: None,
            group_terminated: None,
            stopping_since: None,
            pause: Pause::Running,
        })
    }

    /// Forwards signals until every process of the job has exited.
    ///
    /// The job is stopped when a seat is lost, when the wrapper dies, or when processes outlive the program for too long.
    /// It gets SIGTERM first, and SIGKILL after `notice` or at [`Control::stop_by`], whichever comes first.
    pub(super) async fn wait(&mut self, mut control: watch::Receiver<Control>, notice: Duration) {
        loop {
            self.reap();
            let previous = std::mem::replace(&mut self.control, *control.borrow_and_update());
            if self.control != previous || (self.must_stop() && self.stopping_since.is_none()) {
                self.scan_soon();
            }

            if self.next_scan.is_some_and(|at| at <= Instant::now()) {
                let table = self.scan();
                if self.has_ended() {
                    return self.clean_up();
                }
                if let Some(table) = table {
                    self.apply_job_control(&table);
                }

                let now = Instant::now();
                self.steer(now, notice).await;
                self.next_scan = self.plan_scan(now, notice);
            }

            let next_scan = self.next_scan;
            tokio::select! {
                event = self.relay.next() => self.handle_event(event),
                Ok(()) = control.changed() => {}
                () = sleep_until(next_scan.unwrap_or_else(Instant::now).into()), if next_scan.is_some() => {}
            }
        }
    }

    /// Waits for a terminating signal after the job has ended.
    pub(super) async fn wait_for_late_signal(&mut self) {
        while self.late_signal.is_none() {
            let event = self.relay.next().await;
            self.handle_event(event);
        }
    }

    pub(super) fn handle_pending_signals(&mut self) {
        for received in self.relay.drain() {
            self.handle_signal(&received);
        }
    }

    /// Returns the program's exit code, unless somebody has asked the job to stop.
    pub(super) fn own_exit_code(&self) -> Option<u8> {
        if self.last_cancellation.is_some() {
            return None;
        }
        self.exit.map(|exit| exit.outcome.code())
    }

    /// Moves this process back into the wrapper's process group. This must happen before the witness is dropped. Its
    /// exit could otherwise [orphan](super::job_control) the group, which hangs it up if any of its processes is stopped.
    pub(super) fn rejoin_group(&self) -> rustix::io::Result<()> {
        process::setpgid(None, self.group)
    }

    /// Returns the outcome of `seat run`. A late Ctrl-C takes precedence, then `failure`, then the program's outcome.
    ///
    /// The seats must have been returned, because a SIGKILL for the wrapper's group reaches this process from here on.
    pub(super) fn finish(self, failure: Option<Outcome>) -> Outcome {
        if self.group.is_some() {
            processes::ignore_error(self.rejoin_group());
        } else {
            // A group without an id cannot be joined, but a parent in another session has no effect on it either.
            drop(processes::leave_session());
        }

        if self.late_signal == Some(SIGINT) {
            return Outcome::Interrupted;
        }

        // With `--linger forever`, the program may only have launched the real work. If a signal has cut that work
        // short, the signal is reported instead of the program's success.
        let late_signal = if self.linger == Linger::Forever { self.late_signal } else { None };
        let by_signal = late_signal.map(Outcome::from_signal);
        let failure = failure.or(self.has_stopped_work.then_some(Outcome::Exited(FAILED)));
        failure.or(by_signal).or(self.exit.map(|exit| exit.outcome)).unwrap_or(Outcome::Exited(FAILED))
    }

    fn reap(&mut self) {
        let mut has_reaped = false;
        let outcome = processes::reap(self.program, |pid, signal| {
            has_reaped = true;
            self.relay.child_exited(pid, signal);
        });
        if let Some(outcome) = outcome {
            self.exit.get_or_insert(ProgramExit { outcome, at: Instant::now() });
            self.members.program = None;
        }

        // The last process of a job is always our child if we adopt orphans, so its exit needs no polling.
        if has_reaped && self.exit.is_some() {
            self.scan_soon();
        }
    }

    fn scan_soon(&mut self) {
        self.changed_at = Instant::now();
        self.next_scan = Some(self.changed_at);
    }

    /// Updates the members, if possible without reading any unrelated process.
    fn scan(&mut self) -> Option<ProcessTable> {
        if !platform::adopts_orphans() || !processes::can_list_children() {
            return self.update_members(processes::list());
        }

        // The kernel's list of children can skip one while another exits. A member or a daemon that a scan has missed
        // could be misjudged by the next one, so all known processes are looked up by their ids too.
        let mut table = processes::list_subtrees(self.members.known().chain([process::getpid().as_raw_pid()]));
        let for_job_control = self.job_control.child_of_shell().into_iter().chain([self.wrapper.as_raw_pid()]);
        table.extend(processes::read_all(for_job_control));
        self.update_members(Some(table))
    }

    /// Finds the members in `table`, and returns it without the supervisor's helpers.
    fn update_members(&mut self, mut table: Option<ProcessTable>) -> Option<ProcessTable> {
        let supervisor = process::getpid().as_raw_pid();
        let witness = self.relay.witness_pid();
        if let Some(table) = &mut table {
            table.retain(|pid, _| Some(*pid) != witness);
            // The supervisor's children in its own group are helpers, such as the shell that writes a message.
            table.retain(|_, process| process.parent != supervisor || process.group != supervisor);
        }

        // The witness is checked after the processes are listed. If a signal to the group has killed some of them, it
        // has then reached the witness too, and their orphans are not mistaken for daemons.
        self.relay.check_witness();
        let phase = if self.stopping_since.is_some() {
            Phase::Stopping
        } else if matches!(self.pause, Pause::Paused { .. }) || self.was_interrupted() {
            Phase::Interrupted
        } else {
            Phase::Running
        };
        self.members.update(table.as_ref(), phase);
        table
    }

    /// Returns true if the job got a terminating signal within the last `MAX_NOTICE`. Once the program has exited,
    /// every signal since `MAX_NOTICE` before that exit counts.
    fn was_interrupted(&self) -> bool {
        let witnessed = self.terminating.iter().chain(&[SIGKILL]).filter_map(|signal| self.relay.witnessed_at(*signal));
        let latest = witnessed.chain(self.last_cancellation.map(|cancellation| cancellation.at)).max();
        let end = self.exit.map_or_else(Instant::now, |exit| exit.at);
        latest.is_some_and(|at| at + MAX_NOTICE >= end)
    }

    fn has_ended(&mut self) -> bool {
        if self.exit.is_none() || !self.members.running().is_empty() {
            return false;
        }

        // A scan can miss a process whose parent exits meanwhile, so confirm the result with the list of all processes.
        self.update_members(processes::list());
        self.members.running().is_empty()
    }

    fn clean_up(&self) {
        // All known members have exited. Kill the program's own group anyway, in case the scans could not list
        // processes.
        self.signal_own_group(Signal::KILL);

        let daemons = self.members.daemons();
        if !daemons.is_empty() {
            say(&format!("warning: daemons that the program started keep running without a seat ({})", names(daemons)));
        }
    }

    /// Continues or ends a job that the terminal has suspended, if no shell is left to do so.
    fn apply_job_control(&mut self, table: &ProcessTable) {
        let Some(group) = self.group else { return };
        let Some(remedy) = self.job_control.check(table, group.as_raw_pid(), self.pause.pids(), processes::list) else {
            return;
        };
        match remedy {
            Remedy::HangUp => processes::signal_group(group, Signal::HUP),
            Remedy::Continue => {}
            // The job is already being stopped, and was continued then to handle SIGTERM. Another SIGCONT would only
            // make it use the terminal and be suspended again.
            Remedy::Stop if self.stopping_since.is_some() => return,
            Remedy::Stop => {
                say("error: the program needs the terminal, but no shell can bring it to the foreground; stopping it");
                self.terminate(Instant::now());
            }
        }
        processes::signal_group(group, Signal::CONT);
    }

    /// Stops, kills, pauses or resumes the members. A job that is being stopped always runs, so that it can save its work.
    async fn steer(&mut self, now: Instant, notice: Duration) {
        let must_stop = self.must_stop();
        let has_lingered = self.linger_deadline().is_some_and(|at| at <= now);
        if self.stopping_since.is_none() {
            self.report_leftovers(now, must_stop, has_lingered);
            if must_stop || has_lingered {
                self.terminate(now);
            }
        }

        if self.kill_deadline(notice).is_some_and(|at| at <= now) {
            self.kill();
        } else if self.control.is_paused && self.stopping_since.is_none() {
            self.pause.stop(&self.members.running(), self.own_group).await;
        } else {
            self.pause.resume(&self.members.running(), self.own_group);
        }
    }

    /// Returns true if a seat is lost, a signal has ended a pause or followed the program's exit, or the wrapper has died.
    ///
    /// A signal just before the pause counts too: a scheduler cancels a suspended job by sending CONT and TERM together,
    /// and a pause would then freeze the job while it saves its work.
    fn must_stop(&self) -> bool {
        self.control.stop_by.is_some()
            || (self.control.is_paused && self.was_interrupted())
            || self.late_signal.is_some()
            || process::getppid() != Some(self.wrapper)
    }

    /// Returns the time at which the processes that have outlived the program are stopped.
    fn linger_deadline(&self) -> Option<Instant> {
        let limit = match self.linger {
            Linger::For(limit) => limit,
            Linger::Default => SETTLING_TIME,
            // A terminating signal is meant to cancel the whole job, including its background processes.
            Linger::Forever if self.was_interrupted() => SETTLING_TIME,
            Linger::Forever => return None,
        };
        self.exit?.at.checked_add(limit)
    }

    /// Returns the time for SIGKILL: `notice` after SIGTERM, or just before a lost seat's time is up if that is
    /// earlier.
    fn kill_deadline(&self, notice: Duration) -> Option<Instant> {
        let before_loss = self.control.stop_by.map(|at| at.checked_sub(POLL_INTERVAL).unwrap_or(at));
        let after_notice = self.stopping_since.map(|since| since + notice);
        before_loss.into_iter().chain(after_notice).min()
    }

    /// Says what happens to the processes that have outlived the program.
    fn report_leftovers(&mut self, now: Instant, must_stop: bool, has_lingered: bool) {
        let Some(exit) = self.exit else { return };
        let running = self.members.running();
        let names = names(&running);
        let members_at_exit = self.members_at_exit.get_or_insert_with(|| running.clone());

        if must_stop || has_lingered {
            let is_busy = processes::cpu_since(members_at_exit, &running) >= SETTLING_TIME * MIN_WORK_PERCENT / 100;
            let is_cancelled = must_stop || self.was_interrupted();
            let was_start_script =
                exit.outcome == Outcome::Exited(0) && exit.at <= self.started_at + MAX_START_SCRIPT_TIME;
            self.has_stopped_work = self.linger == Linger::Default && !is_cancelled && was_start_script && is_busy;

            let (level, what) =
                if self.has_stopped_work { ("error", "busy processes") } else { ("warning", "processes") };
            let hint = if is_cancelled { "" } else { "; use --linger forever to hold the seat until they end" };
            say(&format!("{level}: stopping {what} that outlived the program ({names}){hint}"));
        } else if self.linger == Linger::Forever && !self.has_announced_linger && exit.at + SETTLING_TIME <= now {
            self.has_announced_linger = true;
            say(&format!("the program has exited; holding the seat until its other processes end ({names})"));
        }
    }

    /// Returns the time of the next scan, or `None` if only an event can change anything.
    ///
    /// The interval is half of the time since the last change, or since the start, within limits that depend on the
    /// job's state. For example, a program that has run undisturbed for 8 s is scanned again after 4 s.
    fn plan_scan(&self, now: Instant, notice: Duration) -> Option<Instant> {
        let since_change = now.saturating_duration_since(self.changed_at);
        let interval = if self.stopping_since.is_some() || !matches!(self.pause, Pause::Running) {
            Some((since_change / 2).clamp(POLL_INTERVAL, MAX_ENFORCING_INTERVAL))
        } else if self.job_control.waits_for_shell() {
            Some((since_change / 2).clamp(MIN_SAMPLING_INTERVAL, MAX_WAITING_INTERVAL))
        } else if self.exit.is_none() {
            Some((self.started_at.elapsed() / 2).clamp(MIN_SAMPLING_INTERVAL, MAX_SAMPLING_INTERVAL))
        } else if since_change < SETTLING_TIME || !platform::adopts_orphans() {
            Some((since_change / 2).clamp(POLL_INTERVAL, MAX_WAITING_INTERVAL))
        } else {
            None
        };

        let times = [interval.map(|interval| now + interval), self.linger_deadline(), self.kill_deadline(notice)];
        times.into_iter().flatten().filter(|at| *at > now).min()
    }

    fn handle_event(&mut self, event: Event) {
        match event {
            Event::Signal(received) => self.handle_signal(&received),
            Event::Children { job_control_signals } => {
                for signal in job_control_signals {
                    self.job_control.observe(signal);
                    self.scan_soon();
                }
            }
        }
    }

    /// Records a signal, and forwards it unless the program has exited or has received it as part of the group.
    fn handle_signal(&mut self, received: &ReceivedSignal) {
        let ReceivedSignal { signal, reached_group } = *received;
        let is_terminating = self.terminating.contains(&signal);
        if is_terminating {
            // The signal that is about to be forwarded may turn the program's children into orphans. Scan first, so
            // that they are known as members.
            if reached_group.is_none() && self.exit.is_none() {
                self.scan();
            }
            self.last_cancellation = Some(Cancellation { signal, at: Instant::now() });
        }
        if signal == SIGTERM {
            self.group_terminated = reached_group.or(self.group_terminated);
        }

        if let Some(exit) = self.exit {
            let is_late = reached_group.is_none_or(|at| at > exit.at);
            if is_late && is_terminating && self.late_signal != Some(SIGINT) {
                self.late_signal = Some(signal);
            }
            return;
        }

        let Some(signal) = Signal::from_named_raw(signal) else { return };
        if reached_group.is_none() {
            processes::signal(self.program.as_raw_pid(), signal);
        } else if self.own_group.or_else(|| processes::group_of(self.program)) == Some(self.program) {
            // The program has its own group, as `timeout` does. Run directly from a shell, it would have been the leader
            // of the group that got the signal.
            processes::signal_group(self.program, signal);
        }
    }

    /// Sends SIGTERM, except to processes that have just received one: many programs abort their cleanup at the second.
    fn terminate(&mut self, now: Instant) {
        self.stopping_since = Some(now);
        self.changed_at = now;

        let is_group_terminated = self.group_terminated.is_some_and(|at| at.elapsed() < MAX_NOTICE);
        let terminated_group = if is_group_terminated { self.group } else { None };
        // The loop below skips the group that gets, or has just got, the signal as a whole.
        let spared_group = self.own_group.or(terminated_group);
        // If the wrapper's group has just got SIGTERM, `handle_signal` has forwarded it to the program's own group, so
        // it is not sent again. A late signal is the exception, because nothing is forwarded after the program's exit.
        if !is_group_terminated || self.late_signal.is_some() {
            self.signal_own_group(Signal::TERM);
        }
        // A signal to `seat run` alone was forwarded to the program.
        let was_forwarded = self
            .last_cancellation
            .is_some_and(|Cancellation { signal, at }| signal == SIGTERM && at.elapsed() < MAX_NOTICE);
        let spared_program = self.members.program.filter(|_| was_forwarded);

        // Parents get the signal first. A script that saw its child die would otherwise go on to its next command, or end
        // without running its trap.
        let members = self.members.running();
        let parents_first = processes::generations(&members).concat();
        for &pid in &parents_first {
            if spared_group.is_none_or(|group| group.as_raw_pid() != members[&pid].group) && Some(pid) != spared_program
            {
                processes::signal(pid, Signal::TERM);
            }
        }

        // A suspended process must be continued to handle the signal. As after a pause, children come first.
        for &pid in parents_first.iter().rev().filter(|pid| members[pid].is_stopped) {
            processes::signal(pid, Signal::CONT);
        }
    }

    fn kill(&self) {
        for pid in processes::generations(&self.members.running()).concat() {
            processes::signal(pid, Signal::KILL);
        }
        self.signal_own_group(Signal::KILL);
    }

    fn signal_own_group(&self, signal: Signal) {
        if let Some(group) = self.own_group {
            processes::signal_group(group, signal);
        }
    }
}

/// Prepares to find the processes of a job that is about to start in the wrapper's `group`.
fn members_before_start(wrapper: Pid, group: Option<Pid>) -> Members {
    let supervisor = process::getpid();
    // The wrapper and the supervisor are in the same session. The wrapper is looked up first, because under QEMU's
    // emulation, a process gets made-up values when it reads its own entry in `/proc`.
    let session = Pid::as_raw(processes::session_of(wrapper).or_else(|| processes::session_of(supervisor)));

    // If orphans are not adopted and the program has no group of its own, they can only be found in the wrapper's
    // group. That is safe if the wrapper leads the group, because a shell has then created it for this command line. A
    // group that a script leads can also have the orphans of its other commands.
    let needs_wrappers_group = !platform::adopts_orphans() && !platform::needs_own_group();
    if needs_wrappers_group
        && group == Some(wrapper)
        && let Some(outsiders) = processes::list()
    {
        let mut members = Members::new(supervisor.as_raw_pid(), session, outsiders);
        members.orphan_group = Some(wrapper.as_raw_pid());
        return members;
    }
    Members::new(supervisor.as_raw_pid(), session, ProcessTable::new())
}

/// Returns the distinct names of the processes, for a message.
fn names(processes: &ProcessTable) -> String {
    let names: BTreeSet<&str> = processes.values().map(|process| process.name.as_str()).collect();
    Vec::from_iter(names).join(", ")
}
