//! Finds, signals and reaps the descendants of this process.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::time::Duration;

use rustix::process::{self, Pid, Signal, WaitOptions};

use super::Outcome;

/// The interval at which processes are checked while they are being stopped.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(25);

/// The fields of `/proc/PID/stat` that we need.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Process {
    pub(super) name: String,
    pub(super) is_stopped: bool,
    parent: i32,
    pub(super) group: i32,
    session: i32,
}

impl Process {
    /// Returns `None` for a zombie. The name is in parentheses, and may contain any byte.
    fn parse(stat: &[u8]) -> Option<Process> {
        let stat = String::from_utf8_lossy(stat);
        let (name, fields) = stat.split_once('(')?.1.rsplit_once(')')?;
        let mut fields = fields.split_ascii_whitespace();
        let state = fields.next().filter(|state| *state != "Z")?;
        let mut number = || fields.next()?.parse().ok();
        Some(Process {
            name: name.to_owned(),
            is_stopped: state == "T",
            parent: number()?,
            group: number()?,
            session: number()?,
        })
    }

    fn read(pid: i32) -> Option<Process> {
        Process::parse(&fs::read(format!("/proc/{pid}/stat")).ok()?)
    }
}

/// Returns the process group of `pid`, or `None` if its id is 0. That happens if the group was created outside this PID
/// namespace, or if init has never created one.
pub(super) fn group_of(pid: Pid) -> Option<Pid> {
    // rustix assumes that the id is never 0, which holds only on other systems.
    if cfg!(target_os = "linux") {
        Pid::from_raw(Process::read(pid.as_raw_pid())?.group)
    } else {
        process::getpgid(Some(pid)).ok()
    }
}

/// Returns the session of `pid`. As with [`group_of`], it may have no id.
pub(super) fn session_of(pid: Pid) -> Option<Pid> {
    if cfg!(target_os = "linux") {
        Pid::from_raw(Process::read(pid.as_raw_pid())?.session)
    } else {
        process::getsid(Some(pid)).ok()
    }
}

/// Returns the live descendants of this process by id, without the subtrees of `except`. In a subreaper, that includes
/// orphans. Daemons, which start their own session, and processes that this user may not signal are left out.
pub(super) fn descendants(except: &BTreeSet<i32>) -> BTreeMap<i32, Process> {
    let mut children: BTreeMap<i32, Vec<(i32, Process)>> = BTreeMap::new();
    for entry in fs::read_dir("/proc").into_iter().flatten().flatten() {
        let Some(pid) = entry.file_name().to_str().and_then(|name| name.parse().ok()) else { continue };
        if let Some(process) = Process::read(pid).filter(|_| !except.contains(&pid)) {
            children.entry(process.parent).or_default().push((pid, process));
        }
    }
    let own_pid = process::getpid().as_raw_pid();
    let own_session = Process::read(own_pid).map(|process| process.session);
    let mut found = BTreeMap::new();
    let mut parents = vec![own_pid];
    while let Some(parent) = parents.pop() {
        for (pid, process) in children.remove(&parent).unwrap_or_default() {
            let may_signal = Pid::from_raw(pid).is_some_and(|pid| process::test_kill_process(pid).is_ok());
            if may_signal && Some(process.session) == own_session {
                found.insert(pid, process);
            }
            parents.push(pid);
        }
    }
    found
}

/// Reaps all children that have exited. Returns the outcome of `child` if it is one of them.
///
/// An exit status can only be collected once, so `observe` gets each child with the signal that killed it, if any.
pub(super) fn reap(child: Pid, mut observe: impl FnMut(Pid, Option<i32>)) -> Option<Outcome> {
    let exited = std::iter::from_fn(|| process::wait(WaitOptions::NOHANG).ok().flatten());
    let exited = exited.inspect(|(pid, status)| observe(*pid, status.terminating_signal()));
    let (_, status) = exited.filter(|(pid, _)| *pid == child).last()?;
    match status.terminating_signal() {
        Some(signal) => Some(Outcome::from_signal(signal)),
        None => u8::try_from(status.exit_status()?).ok().map(Outcome::Exited),
    }
}

/// Kills all descendants, and waits until they are gone.
pub(super) fn kill_descendants(except: &BTreeSet<i32>) {
    while let Some(running) = Some(descendants(except)).filter(|running| !running.is_empty()) {
        running.keys().for_each(|pid| signal(*pid, Signal::KILL));
        std::thread::sleep(POLL_INTERVAL);
    }
}

pub(super) fn signal(pid: i32, signal: Signal) {
    if let Some(pid) = Pid::from_raw(pid) {
        ignore_error(process::kill_process(pid, signal));
    }
}

pub(super) fn signal_group(group: Pid, signal: Signal) {
    if group_of(process::getpid()) == Some(group) {
        // In a container the group can be 1, and `kill(-1)` would signal every process.
        ignore_error(process::kill_current_process_group(signal));
    } else {
        ignore_error(process::kill_process_group(group, signal));
    }
}

/// A process may have exited since it was last seen.
pub(super) fn ignore_error<T>(_: rustix::io::Result<T>) {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stat_is_parsed_whatever_the_process_name_contains() {
        let name = "a) Z 1 \u{fffd}".to_owned();
        let expected = Process { name, is_stopped: true, parent: 7, group: 8, session: 9 };
        assert_eq!(Process::parse(b"41 (a) Z 1 \xff) T 7 8 9 0 -1"), Some(expected));
        assert_eq!(Process::parse(b"41 (sleep) Z 7 8 9 0 -1"), None);
    }
}
