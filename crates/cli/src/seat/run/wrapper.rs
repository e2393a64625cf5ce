//! The wrapper forwards signals to the supervisor and exits with the supervisor's exit status.
//!
//! There are two processes so that, if either is killed, the other can end the job, which must not run without a seat.

use std::os::unix::process::CommandExt as _;
use std::process::Command;

use rustix::process::{self, Pid, Signal};
use signal_hook::consts::{SIGCHLD, SIGINT, SIGTSTP, SIGWINCH};
use signal_hook::iterator::SignalsInfo;
use signal_hook::iterator::exfiltrator::WithRawSiginfo;

use super::members::{Members, Phase};
use super::processes::POLL_INTERVAL;
use super::{FAILED, Outcome, WRAPPER_VARIABLE, cannot_supervise, platform, processes};
use crate::Failure;
use crate::seat::signals::{FORWARDED, cannot_handle, not_ignored};

/// The `si_code` of a signal that was sent by the kernel, such as a terminal's.
const SI_KERNEL: i32 = 0x80;

/// Starts the supervisor and waits for it to exit.
pub(super) fn run() -> Result<Outcome, Failure> {
    let mut signals = SignalsInfo::<WithRawSiginfo>::new(not_ignored(&FORWARDED)).map_err(cannot_handle)?;
    signals.add_signal(SIGCHLD).map_err(cannot_handle)?;
    let mut orphans = adopt_orphans();

    let mut command = Command::new(platform::own_program().map_err(cannot_supervise)?);
    command.arg0(processes::SUPERVISOR_NAME).args(std::env::args_os().skip(1));
    command.env(WRAPPER_VARIABLE, std::process::id().to_string());
    let supervisor = Pid::from_child(&command.spawn().map_err(cannot_supervise)?);

    // Ignored signals, as under `nohup`, were left alone so far, so that the supervisor would inherit them as ignored.
    // From now on they are forwarded too, in case the program installs a handler.
    for signal in FORWARDED {
        signals.add_signal(signal).map_err(cannot_handle)?;
    }

    // If our group is that of the session leader, as under `ssh -t`, no shell could resume it after Ctrl-Z. The kernel
    // normally discards Ctrl-Z for such a group, but not while the program's parent, the supervisor, is in another one.
    // So the wrapper catches SIGTSTP, and continues the group itself.
    let own_pid = process::getpid();
    let session_group = processes::group_of(own_pid).filter(|group| processes::session_of(own_pid) == Some(*group));
    if session_group.is_some() {
        signals.add_signal(SIGTSTP).map_err(cannot_handle)?;
    }

    let mut got_sigint = false;
    while let Some(info) = signals.forever().next() {
        got_sigint |= info.si_signo == SIGINT;
        if let Some(outcome) = processes::reap(supervisor, |_, _| {}) {
            if let Some(orphans) = &mut orphans {
                kill(orphans);
            }
            got_sigint |= signals.pending().any(|info| info.si_signo == SIGINT);
            // The wrapper only dies of SIGINT, which aborts a calling script, if it has received that signal itself. A
            // SIGINT that only the program received becomes an exit code, like any other signal.
            return Ok(if got_sigint { outcome } else { Outcome::Exited(outcome.code()) });
        }

        match info.si_signo {
            SIGCHLD => {}
            SIGTSTP => {
                if let Some(group) = session_group {
                    processes::signal_group(group, Signal::CONT);
                }
            }
            // The terminal has sent this to the program too. The supervisor only recognizes duplicates of fatal
            // signals, so this one is dropped here.
            SIGWINCH if info.si_code == SI_KERNEL => {}
            number => {
                if let Some(signal) = Signal::from_named_raw(number) {
                    processes::signal(supervisor.as_raw_pid(), signal);
                }
            }
        }
    }
    Ok(Outcome::Exited(FAILED))
}

/// Prepares to inherit the job if the supervisor is killed. If that is impossible, the supervisor prints the warning.
fn adopt_orphans() -> Option<Members> {
    platform::adopt_orphans().ok()?;

    // After a shell's `exec`, its children are ours, such as the `tee` that writes a log. They are not part of the job.
    let wrapper = process::getpid().as_raw_pid();
    let inherited = processes::subtrees(&processes::list()?, &[wrapper]);
    Some(Members::new(wrapper, inherited.get(&wrapper)?.session, inherited))
}

/// Kills what the supervisor has left of the job, and waits until it is gone.
fn kill(members: &mut Members) {
    // With `Running`, orphans that have their own session count as daemons and are spared. With `Stopping` below, the
    // processes that the killing turns into orphans are not.
    members.update(processes::list().as_ref(), Phase::Running);
    while !members.running().is_empty() {
        // Kill parents first, or a script could see its command end and start the next one.
        for pid in processes::generations(&members.running()).concat() {
            processes::signal(pid, Signal::KILL);
        }
        std::thread::sleep(POLL_INTERVAL);

        let Some(table) = processes::list() else { return };
        members.update(Some(&table), Phase::Stopping);
    }
}
