//! The processes of a job: started, signalled, and ended to the last one.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::os::unix::process::CommandExt as _;
use std::process::Command;
use std::time::{Duration, Instant};

use rustix::process::{self, Pid, Signal, WaitOptions};
use signal_hook::consts::{SIGALRM, SIGCHLD};
use tokio::sync::watch;
use tokio::time::sleep;

use super::signals::Signals;

/// The signal that the supervisor gets when the wrapper dies.
pub(super) const WRAPPER_DIED: i32 = SIGALRM;
/// How often a job that is being stopped is looked at.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(25);

pub(super) struct Job {
    program: Pid,
    group: Pid,
    /// The program's exit code, once it has ended.
    code: Option<u8>,
}

impl Job {
    /// Starts a program. On a terminal it stays in the wrapper's process group, so that it can read, and gets Ctrl-C
    /// and Ctrl-Z. This process leaves that group: whoever kills the group must leave it to return the seat.
    pub(super) fn start(command: &mut Command) -> io::Result<Job> {
        let shared = File::open("/dev/tty").is_ok().then(process::getpgrp);
        super::platform::adopt_orphans()?;
        process::setpgid(None, None)?;
        let program = Pid::from_child(&command.process_group(Pid::as_raw(shared)).spawn()?);
        Ok(Job { program, group: shared.unwrap_or(program), code: None })
    }

    /// Passes signals on until the program and all that it started have ended, and returns its exit code.
    ///
    /// The job is stopped when `stop_by` is set, when the wrapper dies, and when the program leaves processes behind.
    /// It gets SIGTERM at once, and SIGKILL after `notice` or at `stop_by`, whichever is sooner.
    pub(super) async fn wait(
        mut self,
        signals: &mut Signals,
        mut stop_by: watch::Receiver<Option<Instant>>,
        notice: Duration,
    ) -> u8 {
        let (mut is_orphan, mut stopped) = (false, None);
        loop {
            self.code = self.code.or(reap(self.program));
            let limit = *stop_by.borrow();
            if self.code.is_some() || is_orphan || limit.is_some() {
                let mut left = descendants(&BTreeMap::new());
                left.extend(self.code.is_none().then(|| (self.program.as_raw_pid(), 0)));
                if let Some(code) = self.code.filter(|_| left.is_empty()) {
                    self.stop(&left, Signal::KILL);
                    return code;
                }
                let since = *stopped.get_or_insert_with(|| {
                    self.stop(&left, Signal::TERM);
                    Instant::now()
                });
                if since.elapsed() >= notice || limit.is_some_and(|limit| Instant::now() + POLL_INTERVAL >= limit) {
                    self.stop(&left, Signal::KILL);
                }
            }
            tokio::select! {
                signal = signals.next() => match signal {
                    SIGCHLD => {}
                    WRAPPER_DIED => is_orphan = true,
                    other => self.pass_on(other),
                },
                Ok(()) = stop_by.changed() => {}
                () = sleep(POLL_INTERVAL), if stopped.is_some() => {}
            }
        }
    }

    /// Signals the processes that are left. Without `/proc`, only their group reaches them.
    fn stop(&self, left: &BTreeMap<i32, i32>, signal: Signal) {
        send(left.keys(), signal);
        if cfg!(not(target_os = "linux")) && self.group == self.program {
            ignore(process::kill_process_group(self.group, signal));
        }
    }

    /// Signals the job's process group, but not those who share it on a terminal.
    fn pass_on(&self, signal: i32) {
        let Some(signal) = Signal::from_named_raw(signal) else { return };
        if self.group == self.program {
            ignore(process::kill_process_group(self.group, signal));
        } else {
            let all = descendants(&BTreeMap::new());
            let members = all
                .iter()
                .filter(|(pid, group)| **pid == self.program.as_raw_pid() || **group == self.group.as_raw_pid());
            send(members.map(|(pid, _)| pid), signal);
        }
    }
}

/// Reaps the children that have ended. Returns the exit code of `child`, as a shell gives it, if it is among them.
pub(super) fn reap(child: Pid) -> Option<u8> {
    let ended = std::iter::from_fn(|| process::wait(WaitOptions::NOHANG).ok().flatten());
    let (_, status) = ended.filter(|(pid, _)| *pid == child).last()?;
    u8::try_from(status.exit_status().or(status.terminating_signal().map(|signal| 128 + signal))?).ok()
}

/// Kills all that is left of a job.
pub(super) fn kill_descendants(except: &BTreeMap<i32, i32>) {
    while let Some(left) = Some(descendants(except)).filter(|left| !left.is_empty()) {
        send(left.keys(), Signal::KILL);
        std::thread::sleep(POLL_INTERVAL);
    }
}

pub(super) fn send<'a>(pids: impl IntoIterator<Item = &'a i32>, signal: Signal) {
    pids.into_iter().filter_map(|pid| Pid::from_raw(*pid)).for_each(|pid| ignore(process::kill_process(pid, signal)));
}

/// A process may have ended since it was seen.
fn ignore(_: rustix::io::Result<()>) {}

/// The living descendants of this process, with their process groups. As their subreaper it also has the orphans.
/// Daemons, which begin a session of their own, are no part of a job, and nor is what this user may not signal.
pub(super) fn descendants(except: &BTreeMap<i32, i32>) -> BTreeMap<i32, i32> {
    let mut children: BTreeMap<i32, Vec<(i32, i32, i32)>> = BTreeMap::new();
    for entry in fs::read_dir("/proc").into_iter().flatten().flatten() {
        let Some(pid) = entry.file_name().to_str().and_then(|name| name.parse().ok()) else { continue };
        if let Some([parent, group, session]) = fs::read(entry.path().join("stat")).ok().and_then(|stat| family(&stat))
        {
            children.entry(parent).or_default().push((pid, group, session));
        }
    }
    let own_session = fs::read("/proc/self/stat").ok().and_then(|stat| family(&stat)).map(|[.., session]| session);
    let (mut found, mut parents) = (BTreeMap::new(), vec![process::getpid().as_raw_pid()]);
    while let Some(parent) = parents.pop() {
        let found_here = children.remove(&parent).unwrap_or_default().into_iter();
        for (pid, group, session) in found_here.filter(|(pid, ..)| !except.contains_key(pid)) {
            let is_ours = Pid::from_raw(pid).is_some_and(|pid| process::test_kill_process(pid).is_ok());
            found.extend((is_ours && Some(session) == own_session).then_some((pid, group)));
            parents.push(pid);
        }
    }
    found
}

/// Parent, group and session in `/proc/PID/stat`; `None` for a zombie. The name before them may hold any character.
fn family(stat: &[u8]) -> Option<[i32; 3]> {
    let text = std::str::from_utf8(stat.rsplit(|byte| *byte == b')').next()?).ok()?;
    let mut fields = text.split_ascii_whitespace();
    fields.next().filter(|state| *state != "Z")?;
    let mut number = || fields.next()?.parse().ok();
    Some([number()?, number()?, number()?])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_process_s_family_is_read_behind_any_name() {
        assert_eq!(family(b"41 (a) Z 1 \xff) S 7 8 9 0 -1"), Some([7, 8, 9]));
        assert_eq!(family(b"41 (sleep) Z 7 8 9 0 -1"), None);
    }
}
