//! Determines which signals the program of `seat run` has already received, so that none is delivered twice. The
//! wrapper shares a process group with the program. It sends a copy of each signal to its child, the supervisor, in
//! which this code runs.
//!
//! A signal for the wrapper alone (`kill PID`) must be forwarded. A signal for its process group (Ctrl-C, `kill %1`,
//! `timeout`) or for every process (systemd, `srun`) reaches the program directly. The receiver of a signal cannot tell
//! these cases apart, so an idle process in the same group acts as a witness: if a signal kills it, the program got
//! that signal too.
//!
//! For example, Ctrl-C kills the witness, which is noted in `witnessed`, and a new witness starts. The wrapper's copy
//! of SIGINT waits in `pending` for 100 ms, and is then reported as having reached the group. After `kill PID`, the
//! witness is still alive at that point, so the caller has to forward the signal.
//!
//! If an overloaded machine delays one copy of a signal for every process by more than those 100 ms, the program may
//! get that signal twice.

use std::collections::{BTreeMap, VecDeque};
use std::fs::File;
use std::io::{self, Read as _, Write as _};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::os::unix::process::{CommandExt as _, ExitStatusExt as _};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal};
use signal_hook::consts::{SIGCHLD, SIGINT, SIGQUIT};
use tokio::time::sleep_until;

use super::{platform, processes};
use crate::seat::signals::Signals;

/// Copies of a signal within this time count as one. `timeout` and systemd signal the wrapper first, then the rest.
const MERGE_WINDOW: Duration = Duration::from_millis(100);
/// Maximum time between the witness's death and the arrival of the wrapper's copy of the same signal.
const MAX_COPY_DELAY: Duration = Duration::from_secs(1);
/// Maximum time to wait for the witness to respond. It may have been suspended.
const WITNESS_TIMEOUT: Duration = Duration::from_millis(500);

/// A signal that was sent to `seat run`.
pub(super) struct ReceivedSignal {
    pub(super) signal: i32,
    /// The time at which it was seen to reach the whole process group, or `None` if it did not.
    pub(super) reached_group: Option<Instant>,
}

pub(super) enum Event {
    Signal(ReceivedSignal),
    /// Children have exited, or have been stopped or continued by these signals.
    Children {
        job_control_signals: Vec<i32>,
    },
}

pub(super) struct Relay {
    signals: Signals,
    /// The wrapper's process group, or `None` if it has no id here, as when it was created outside this PID namespace.
    group: Option<Pid>,
    /// `None` if it could not be started, as in a container without `cat`.
    witness: Option<Witness>,
    /// Signals that have killed a witness, and when that was noticed.
    witnessed: BTreeMap<i32, Instant>,
    /// Signals whose merge window is still open, and when each first arrived.
    pending: VecDeque<(i32, Instant)>,
}

impl Relay {
    /// Must be called while this process is still in `group`.
    pub(super) fn start(signals: Signals, group: Option<Pid>) -> Relay {
        let witness = Witness::start(None).ok();
        Relay { signals, group, witness, witnessed: BTreeMap::new(), pending: VecDeque::new() }
    }

    pub(super) fn witness_pid(&self) -> Option<i32> {
        self.witness.as_ref().map(|witness| Pid::from_child(&witness.child).as_raw_pid())
    }

    /// Returns the time at which `signal` was seen to reach the group. That time is forgotten once [`Relay::next`] has
    /// returned the signal.
    pub(super) fn witnessed_at(&self, signal: i32) -> Option<Instant> {
        self.witnessed.get(&signal).copied()
    }

    /// Waits for the next signal. This function is cancel safe.
    pub(super) async fn next(&mut self) -> Event {
        loop {
            let due = self.window_end();
            tokio::select! {
                biased;
                signal = self.signals.next() => {
                    if signal == SIGCHLD {
                        // Collect these signals first. `check_witness` continues a stopped witness, after which the
                        // system no longer reports the signal that has stopped it.
                        let job_control_signals = processes::job_control_signals();
                        self.check_witness();
                        return Event::Children { job_control_signals };
                    }
                    if self.pending.iter().all(|(pending, _)| *pending != signal) {
                        self.pending.push_back((signal, Instant::now()));
                    }
                }
                () = sleep_until(due.unwrap_or_else(Instant::now).into()), if due.is_some() => {
                    self.check_witness();
                    if self.window_end() == due && let Some(received) = self.pop_pending() {
                        return Event::Signal(received);
                    }
                }
            }
        }
    }

    /// Returns all signals that [`Relay::next`] has not returned yet, without waiting for further copies.
    pub(super) fn drain(&mut self) -> Vec<ReceivedSignal> {
        self.check_witness();
        let mut received: Vec<ReceivedSignal> = std::iter::from_fn(|| self.pop_pending()).collect();
        received.extend(self.witnessed.iter().map(|(&signal, &at)| ReceivedSignal { signal, reached_group: Some(at) }));
        received
    }

    /// Returns the end of the oldest merge window. It restarts if the signal kills another witness, or the wrapper's copy
    /// of that signal could just miss the window, and be forwarded. A stream of signals cannot keep it open forever.
    fn window_end(&self) -> Option<Instant> {
        let &(signal, arrived) = self.pending.front()?;
        let latest = self.witnessed_at(signal).unwrap_or(arrived);
        Some(latest.clamp(arrived, arrived + MAX_COPY_DELAY) + MERGE_WINDOW)
    }

    fn pop_pending(&mut self) -> Option<ReceivedSignal> {
        let (signal, arrived) = self.pending.pop_front()?;
        let reached_group = if self.witness.is_some() {
            self.witnessed.remove(&signal).filter(|at| arrived < *at + MAX_COPY_DELAY)
        } else {
            // Without a witness, we have to guess. On a terminal, these two signals most likely come from the keyboard,
            // and so have reached the whole group.
            (matches!(signal, SIGINT | SIGQUIT) && File::open("/dev/tty").is_ok()).then_some(arrived)
        };
        Some(ReceivedSignal { signal, reached_group })
    }

    /// Must be called for every child that is reaped elsewhere, because it may be the witness.
    pub(super) fn child_exited(&mut self, pid: Pid, signal: Option<i32>) {
        if self.witness.take_if(|witness| Pid::from_child(&witness.child) == pid).is_some() {
            self.replace_witness(signal);
        }
    }

    /// Replaces the witness if a signal has killed it.
    pub(super) fn check_witness(&mut self) {
        if let Some(mut dead) = self.witness.take_if(|witness| !witness.is_alive()) {
            self.replace_witness(dead.child.wait().ok().and_then(|status| status.signal()));
        }
    }

    /// Records the signal that has killed the witness, and starts a new one.
    fn replace_witness(&mut self, signal: Option<i32>) {
        // A witness that has exited without a signal is not replaced, because the next one would exit too.
        let Some(signal) = signal else { return };
        self.witnessed.insert(signal, Instant::now());
        // The first witness inherited the group from this process, which has since left it. A new witness has to join
        // the group by its id, so none is started if there is no id.
        self.witness = self.group.and_then(|group| Witness::start(Some(group)).ok());
    }
}

/// An idle `cat`. It is not a copy of this program, which `kill $(pidof quartermaster)` would signal too.
struct Witness {
    child: Child,
    /// Connected to its standard input and output. It exits when this is closed.
    socket: UnixStream,
}

impl Witness {
    /// Starts a witness in `group`, or else in the group of this process.
    fn start(group: Option<Pid>) -> io::Result<Witness> {
        let (socket, remote) = UnixStream::pair()?;
        socket.set_read_timeout(Some(WITNESS_TIMEOUT))?;
        let mut command = Command::new("cat");
        command.stdin(OwnedFd::from(remote.try_clone()?)).stdout(OwnedFd::from(remote)).stderr(Stdio::null());
        if let Some(group) = group {
            command.process_group(group.as_raw_pid());
        }
        let child = command.spawn()?;
        platform::disable_core_dumps(Pid::from_child(&child));
        Ok(Witness { child, socket })
    }

    /// Checks that the witness echoes a byte, which it cannot do once a fatal signal is pending. This detects a signal
    /// even before the witness has exited. A witness that does not respond in time counts as alive.
    fn is_alive(&mut self) -> bool {
        // Ctrl-Z stops the witness along with the job.
        processes::signal(Pid::from_child(&self.child).as_raw_pid(), Signal::CONT);
        match self.socket.write_all(b"\n").and_then(|()| self.socket.read(&mut [0; 64])) {
            Ok(length) => length > 0,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => self.is_alive(),
            Err(error) => error.kind() == io::ErrorKind::WouldBlock,
        }
    }
}

impl Drop for Witness {
    fn drop(&mut self) {
        if matches!(self.child.try_wait(), Ok(None)) {
            drop(self.child.kill());
            drop(self.child.wait());
        }
    }
}
