//! Lists, signals and reaps processes. [`members`](super::members) decides which of them belong to a job.

use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;
use std::{fs, io};

use rustix::process::{self, Pid, Signal, WaitId, WaitIdOptions, WaitOptions};

use super::Outcome;

/// The shortest interval between two looks at the processes.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(25);
/// The supervisor's `argv[0]`. Under this name, it survives `pkill -9 quartermaster` and can stop the job.
pub(super) const SUPERVISOR_NAME: &str = "seat-supervisor";
/// The unit of the times in `/proc`, which is the same on all of Linux's common architectures.
const TICK_MS: u64 = 10;
/// The columns that `ps` prints for [`Process::from_ps`]. They have the same names on macOS and Linux.
const PS_COLUMNS: [&str; 7] = ["pid=", "ppid=", "pgid=", "sess=", "state=", "lstart=", "ucomm="];

/// Live processes by id.
pub(super) type ProcessTable = BTreeMap<i32, Process>;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Process {
    pub(super) name: String,
    pub(super) is_stopped: bool,
    pub(super) parent: i32,
    pub(super) group: i32,
    pub(super) session: i32,
    /// The start time, in any format. It tells apart two processes that have had the same id.
    pub(super) started: String,
    /// The processor time that it and its ended children have used. It is zero without `/proc`.
    pub(super) cpu: Duration,
}

impl Process {
    fn read(pid: i32) -> Option<Process> {
        Process::from_stat(&fs::read(format!("/proc/{pid}/stat")).ok()?)
    }

    /// Parses `/proc/PID/stat`. Returns `None` for a zombie. The name is in parentheses, and may contain any byte.
    fn from_stat(stat: &[u8]) -> Option<Process> {
        let stat = String::from_utf8_lossy(stat);
        let (name, fields) = stat.split_once('(')?.1.rsplit_once(')')?;
        let mut fields = fields.split_ascii_whitespace();
        let state = fields.next().filter(|state| *state != "Z")?;
        Some(Process {
            name: name.to_owned(),
            is_stopped: state == "T",
            parent: fields.next()?.parse().ok()?,
            group: fields.next()?.parse().ok()?,
            session: fields.next()?.parse().ok()?,
            // The session is field 6, the processor times are fields 14 to 17, and the start time is field 22.
            cpu: Duration::from_millis(
                fields.by_ref().skip(7).take(4).flat_map(str::parse::<u64>).sum::<u64>() * TICK_MS,
            ),
            started: fields.nth(4)?.to_owned(),
        })
    }

    /// Parses a line of `ps` into an id and its process. Returns `None` for a zombie.
    fn from_ps(line: &str) -> Option<(i32, Process)> {
        let fields: Vec<&str> = line.split_ascii_whitespace().collect();
        // Five columns of one word each are followed by the five words of the start time. The rest is the name.
        let ([pid, parent, group, session, state, started @ ..], name) = fields.split_at_checked(10)? else {
            return None;
        };
        if state.starts_with('Z') {
            return None;
        }

        // The `ps` of macOS prints 0 for every session.
        let pid = pid.parse().ok()?;
        let session = if cfg!(target_os = "linux") {
            session.parse().ok()?
        } else {
            Pid::as_raw(session_of(Pid::from_raw(pid)?))
        };
        let process = Process {
            name: name.join(" "),
            is_stopped: state.starts_with('T'),
            parent: parent.parse().ok()?,
            group: group.parse().ok()?,
            session,
            started: started.join(" "),
            cpu: Duration::ZERO,
        };
        Some((pid, process))
    }
}

/// Returns all processes, or `None` if they cannot be listed. On a shared host, this is too costly to do periodically.
pub(super) fn list() -> Option<ProcessTable> {
    if !has_proc() {
        return list_with_ps();
    }

    let entries = fs::read_dir("/proc").ok()?.flatten();
    let pids = entries.filter_map(|entry| entry.file_name().to_str()?.parse::<i32>().ok());
    Some(read_all(pids))
}

/// Returns those of these processes that `/proc` shows to be alive.
pub(super) fn read_all(pids: impl IntoIterator<Item = i32>) -> ProcessTable {
    pids.into_iter().filter_map(|pid| Some((pid, Process::read(pid)?))).collect()
}

/// Returns true if [`list_subtrees`] works, which needs a Linux kernel with `CONFIG_PROC_CHILDREN`.
pub(super) fn can_list_children() -> bool {
    Path::new(&format!("/proc/self/task/{}/children", std::process::id())).exists()
}

/// Returns the processes in `roots` and their descendants, without reading any other.
pub(super) fn list_subtrees(roots: impl Iterator<Item = i32>) -> ProcessTable {
    let mut unvisited: Vec<i32> = roots.collect();
    let mut found = BTreeSet::new();
    while let Some(pid) = unvisited.pop() {
        if !found.insert(pid) {
            continue;
        }

        // A child is listed under the thread that has started it.
        for thread in fs::read_dir(format!("/proc/{pid}/task")).into_iter().flatten().flatten() {
            let children = fs::read_to_string(thread.path().join("children")).unwrap_or_default();
            unvisited.extend(children.split_ascii_whitespace().filter_map(|child| child.parse::<i32>().ok()));
        }
    }
    read_all(found)
}

fn has_proc() -> bool {
    Path::new("/proc/self/stat").exists()
}

fn list_with_ps() -> Option<ProcessTable> {
    let mut command = Command::new("ps");
    command.arg("-A").args(PS_COLUMNS.iter().flat_map(|column| ["-o", *column]));
    // The start time must always have the same five words, and no width may cut off the name.
    command.env("LC_ALL", "C").env("TZ", "UTC").env_remove("COLUMNS");
    let child = command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::null()).spawn().ok()?;
    let ps_pid = Pid::from_child(&child).as_raw_pid();
    let output = child.wait_with_output().ok().filter(|output| output.status.success())?;

    let mut table: ProcessTable =
        String::from_utf8_lossy(&output.stdout).lines().filter_map(Process::from_ps).collect();
    table.remove(&ps_pid);
    Some(table)
}

/// Returns the processes in `roots`, and all of their descendants.
pub(super) fn subtrees(table: &ProcessTable, roots: &[i32]) -> ProcessTable {
    let mut members = ProcessTable::new();
    let mut generation: BTreeSet<i32> = roots.iter().copied().collect();
    while !generation.is_empty() {
        members.extend(generation.iter().filter_map(|pid| Some((*pid, table.get(pid)?.clone()))));
        let children = table.iter().filter(|(_, process)| generation.contains(&process.parent));
        generation = children.map(|(pid, _)| *pid).filter(|pid| !members.contains_key(pid)).collect();
    }
    members
}

/// Returns the ids of the processes by generation, beginning with those whose parents are not in the table.
pub(super) fn generations(table: &ProcessTable) -> Vec<Vec<i32>> {
    let mut children: BTreeMap<Option<i32>, Vec<i32>> = BTreeMap::new();
    for (pid, process) in table {
        children.entry(table.contains_key(&process.parent).then_some(process.parent)).or_default().push(*pid);
    }

    let roots = children.remove(&None);
    let next = |parents: &Vec<i32>| {
        let generation: Vec<i32> = parents.iter().filter_map(|pid| children.remove(&Some(*pid))).flatten().collect();
        (!generation.is_empty()).then_some(generation)
    };
    std::iter::successors(roots, next).collect()
}

/// Returns the processor time that the processes in `now` have used since `before`. Each root is compared with its own
/// earlier subtree, because the time of a root that has ended is missing from `now`.
pub(super) fn cpu_since(before: &ProcessTable, now: &ProcessTable) -> Duration {
    let cpu = |table: &ProcessTable, root: i32| subtrees(table, &[root]).values().map(|process| process.cpu).sum();
    let roots = now.iter().filter(|(_, process)| !now.contains_key(&process.parent));
    roots.map(|(root, _)| Duration::saturating_sub(cpu(now, *root), cpu(before, *root))).sum()
}

/// Returns true if the process exists, and is not stopped.
pub(super) fn is_running(pid: i32) -> bool {
    Pid::from_raw(pid).and_then(find).is_some_and(|process| !process.is_stopped)
}

fn find(pid: Pid) -> Option<Process> {
    if has_proc() { Process::read(pid.as_raw_pid()) } else { list_with_ps()?.remove(&pid.as_raw_pid()) }
}

/// Returns the process group of `pid`, or `None` if its id is 0. That happens if the group was created outside this PID
/// namespace, or if init has never created one.
pub(super) fn group_of(pid: Pid) -> Option<Pid> {
    // rustix's `getpgid` assumes that the id is never 0. On Linux it can be, so it is read from the process list there.
    if cfg!(target_os = "linux") { Pid::from_raw(find(pid)?.group) } else { process::getpgid(Some(pid)).ok() }
}

/// Returns the session of `pid`. As with [`group_of`], it may have no id.
pub(super) fn session_of(pid: Pid) -> Option<Pid> {
    if cfg!(target_os = "linux") { Pid::from_raw(find(pid)?.session) } else { process::getsid(Some(pid)).ok() }
}

/// Returns true if `/proc` shows that `pid` is the supervisor of any job.
pub(super) fn is_supervisor(pid: i32) -> bool {
    fs::read(format!("/proc/{pid}/cmdline")).is_ok_and(|line| line.starts_with(SUPERVISOR_NAME.as_bytes()))
}

/// Moves this process into a new session. The leader of a group may not do that, so it first joins a helper's group.
pub(super) fn leave_session() -> io::Result<()> {
    let mut helper = Command::new("cat").stdin(Stdio::piped()).process_group(0).spawn()?;
    let result = process::setpgid(None, Some(Pid::from_child(&helper))).and_then(|()| process::setsid());

    // Waiting closes the helper's input, which ends it.
    helper.wait()?;
    Ok(result.map(drop)?)
}

/// Reaps all children that have exited. Returns the outcome of `child` if it is one of them.
///
/// An exit status can only be collected once, so `observe` gets each child with the signal that killed it, if any.
pub(super) fn reap(child: Pid, mut observe: impl FnMut(Pid, Option<i32>)) -> Option<Outcome> {
    let mut child_status = None;
    while let Ok(Some((pid, status))) = process::wait(WaitOptions::NOHANG) {
        observe(pid, status.terminating_signal());
        if pid == child {
            child_status = Some(status);
        }
    }

    let status = child_status?;
    match status.terminating_signal() {
        Some(signal) => Some(Outcome::from_signal(signal)),
        None => u8::try_from(status.exit_status()?).ok().map(Outcome::Exited),
    }
}

/// Returns the signals that have stopped or continued children since the last call.
pub(super) fn job_control_signals() -> Vec<i32> {
    let options = WaitIdOptions::STOPPED | WaitIdOptions::CONTINUED | WaitIdOptions::NOHANG;
    let changes = std::iter::from_fn(|| process::waitid(WaitId::All, options).ok().flatten());
    changes.map(|status| status.stopping_signal().unwrap_or(Signal::CONT.as_raw())).collect()
}

/// Returns true if the process exists, and this user may signal it.
pub(super) fn may_signal(pid: i32) -> bool {
    Pid::from_raw(pid).is_some_and(|pid| process::test_kill_process(pid).is_ok())
}

pub(super) fn signal(pid: i32, signal: Signal) {
    if let Some(pid) = Pid::from_raw(pid) {
        ignore_error(process::kill_process(pid, signal));
    }
}

pub(super) fn signal_group(group: Pid, signal: Signal) {
    // In a container the group can be 1, and `kill(-1)` would signal every process.
    if !group.is_init() {
        ignore_error(process::kill_process_group(group, signal));
    } else if group_of(process::getpid()) == Some(group) {
        ignore_error(process::kill_current_process_group(signal));
    } else {
        let members = list().into_iter().flatten().filter(|(_, process)| process.group == 1);
        for (pid, _) in members {
            self::signal(pid, signal);
        }
    }
}

/// Discards the result of a call on another process, which may have exited since it was last seen.
pub(super) fn ignore_error<T>(_: rustix::io::Result<T>) {}

#[cfg(test)]
mod tests {
    use super::*;

    fn stopped(name: &str, started: &str) -> Process {
        Process {
            name: name.into(),
            is_stopped: true,
            parent: 7,
            group: 8,
            session: 9,
            started: started.into(),
            cpu: Duration::ZERO,
        }
    }

    /// Returns a table from rows of id, parent and seconds of processor time.
    fn table(rows: &[(i32, i32, u64)]) -> ProcessTable {
        let process = |parent, seconds| Process { parent, cpu: Duration::from_secs(seconds), ..Process::default() };
        rows.iter().map(|&(pid, parent, seconds)| (pid, process(parent, seconds))).collect()
    }

    #[test]
    fn parents_come_before_their_children_whatever_their_ids() {
        let processes = table(&[(2, 30, 0), (3, 2, 0), (30, 1, 0), (31, 30, 0), (40, 1, 0)]);
        assert_eq!(generations(&processes), [vec![30, 40], vec![2, 31], vec![3]]);
    }

    #[test]
    fn a_process_that_has_ended_hides_no_processor_time() {
        // 20 ends, 21 computes for 4 s, and 22 only collects the 9 s that its child 23 had used before.
        let before = table(&[(20, 1, 50), (21, 1, 50), (22, 1, 0), (23, 22, 9)]);
        assert_eq!(cpu_since(&before, &table(&[(21, 1, 54), (22, 1, 9)])), Duration::from_secs(4));
    }

    #[test]
    fn stat_is_parsed_whatever_the_process_name_contains() {
        let stat = b"41 (a) Z 1 \xff) T 7 8 9 0 -1 4194304 80 0 0 0 1 2 3 4 20 0 1 0 5150 2990080";
        assert_eq!(
            Process::from_stat(stat),
            Some(Process { cpu: Duration::from_millis(100), ..stopped("a) Z 1 \u{fffd}", "5150") })
        );
        assert_eq!(Process::from_stat(b"41 (sleep) Z 7 8 9 0 -1"), None);
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn a_line_of_ps_is_parsed_with_spaces_in_the_name() {
        let line = "   41     7     8     9 T+   Mon Mar  1 09:30:00 2027 My Solver   ";
        assert_eq!(Process::from_ps(line), Some((41, stopped("My Solver", "Mon Mar 1 09:30:00 2027"))));
        assert_eq!(Process::from_ps(&line.replace("T+", "Z+")), None);
        assert_eq!(Process::from_ps("41 7"), None);
    }
}
