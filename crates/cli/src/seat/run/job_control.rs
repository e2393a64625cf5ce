//! Keeps a job from staying stopped, as after Ctrl-Z, and holding its seats, when no shell is left to continue it. This
//! runs in the supervisor, which is the program's parent, but is in another process group.
//!
//! The kernel normally prevents that. A process group is *orphaned* if none of its processes has a parent in another
//! group of the same session. A stopped group that becomes orphaned gets SIGHUP and SIGCONT, and the terminal cannot stop
//! an orphaned group. But the supervisor is such a parent, so the job's group is never orphaned, and the supervisor has to
//! apply these rules itself. It cannot leave the session instead, because it has to start further processes there.

use std::collections::BTreeSet;

use signal_hook::consts::{SIGTSTP, SIGTTIN, SIGTTOU};

use super::processes::{self, ProcessTable};

/// What to do with a stopped group that no shell can continue.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Remedy {
    /// Send SIGHUP and SIGCONT, because the shell that started the group has exited.
    HangUp,
    /// The kernel would have discarded the SIGTSTP. Send SIGCONT.
    Continue,
    /// It has used the terminal from the background, and would do so again. Terminate the job.
    Stop,
}

/// The shell that can continue a group, and its child in that group.
#[derive(Debug, Clone, Copy)]
struct Shell {
    pid: i32,
    child: i32,
}

#[derive(Debug, Default)]
pub(super) struct JobControl {
    /// The terminal's signal that has stopped a child since the last check.
    stop_signal: Option<i32>,
    /// True if the last check found the job stopped.
    was_stopped: bool,
    /// The shell that the stopped job had then.
    shell: Option<Shell>,
}

impl JobControl {
    /// Records a signal that has stopped or continued a child.
    pub(super) const fn observe(&mut self, signal: i32) {
        if matches!(signal, SIGTSTP | SIGTTIN | SIGTTOU) {
            self.stop_signal = Some(signal);
        }
    }

    /// Returns true if the group is stopped, and has a shell. Nothing announces that shell's exit, so it must be polled.
    pub(super) const fn waits_for_shell(&self) -> bool {
        self.shell.is_some()
    }

    /// Returns the process that gets another parent when that shell exits.
    pub(super) fn child_of_shell(&self) -> Option<i32> {
        self.shell.map(|shell| shell.child)
    }

    /// Checks the job's process group. `table` has at least the job and [`JobControl::child_of_shell`]. The processes in
    /// `paused` were stopped by the supervisor, which will continue them.
    pub(super) fn check(
        &mut self,
        table: &ProcessTable,
        group: i32,
        paused: &BTreeSet<i32>,
        list_all: impl FnOnce() -> Option<ProcessTable>,
    ) -> Option<Remedy> {
        if !table.iter().any(|(pid, process)| process.group == group && process.is_stopped && !paused.contains(pid)) {
            *self = JobControl::default();
            return None;
        }

        // The group may have processes outside the job, so only the list of all processes shows whether it has a shell.
        // A job can stay stopped for days, so that list is only read after a change.
        let has_lost_shell =
            self.shell.is_some_and(|shell| table.get(&shell.child).is_none_or(|child| child.parent != shell.pid));
        if self.was_stopped && self.stop_signal.is_none() && !has_lost_shell {
            return None;
        }

        let shell = find_shell(&list_all()?, group);
        let JobControl { stop_signal, shell: former_shell, .. } =
            std::mem::replace(self, JobControl { stop_signal: None, was_stopped: true, shell });
        if shell.is_some() {
            return None;
        }
        if former_shell.is_some() {
            return Some(Remedy::HangUp);
        }

        // Without a signal from the terminal, the group was stopped by SIGSTOP. That needs no remedy, because whoever
        // sent it, such as a scheduler, will also continue the group.
        stop_signal.map(|signal| if signal == SIGTSTP { Remedy::Continue } else { Remedy::Stop })
    }
}

/// Returns the group's shell, or `None` if the group would be orphaned without `seat run`.
fn find_shell(table: &ProcessTable, group: i32) -> Option<Shell> {
    let members: Vec<i32> = table.iter().filter(|(_, process)| process.group == group).map(|(pid, _)| *pid).collect();

    // A shell gives each of its jobs a new group, so it never controls that of the session leader.
    if members.iter().any(|pid| table[pid].session == group) {
        return None;
    }

    // Look for a parent in the same session that is not a supervisor. There can be several of those, as under
    // `make -j`, and each descends from a process in the group, unless its wrapper has been killed.
    let family = processes::subtrees(table, &members);
    let parents = members.iter().map(|child| Shell { pid: table[child].parent, child: *child });
    parents.filter(|shell| !family.contains_key(&shell.pid)).find(|shell| match table.get(&shell.pid) {
        Some(parent) => parent.session == table[&shell.child].session && !processes::is_supervisor(shell.pid),
        // `/proc` may hide the shell of another user.
        None => shell.pid > 1,
    })
}

#[cfg(test)]
mod tests {
    use signal_hook::consts::SIGSTOP;

    use super::*;
    use crate::seat::run::processes::Process;

    const SHELL: i32 = 5;
    const GROUP: i32 = 10;

    /// Returns a shell, and a stopped group with two wrappers. Their supervisors are 11 and 21.
    fn stopped_jobs(parent_of_group: i32) -> ProcessTable {
        let rows = [[SHELL, 1, SHELL], [10, parent_of_group, GROUP], [11, 10, 11], [12, 11, GROUP]];
        let second_job = [[20, 10, GROUP], [21, 20, 21], [22, 21, GROUP]];
        let entry = |[pid, parent, group]: [i32; 3]| {
            (pid, Process { parent, group, session: SHELL, is_stopped: group == GROUP, ..Process::default() })
        };
        rows.into_iter().chain(second_job).map(entry).collect()
    }

    fn check(control: &mut JobControl, parent_of_group: i32) -> Option<Remedy> {
        let table = stopped_jobs(parent_of_group);
        control.check(&table, GROUP, &BTreeSet::new(), || Some(table.clone()))
    }

    #[test]
    fn a_stopped_group_is_hung_up_once_when_it_loses_its_shell() {
        let mut control = JobControl::default();
        let remedies = [SHELL, 1, 1].map(|parent| check(&mut control, parent));
        assert_eq!(remedies, [None, Some(Remedy::HangUp), None]);
    }

    #[test]
    fn the_group_of_a_session_leader_has_no_shell() {
        let mut table = stopped_jobs(1);
        for process in table.values_mut() {
            process.session = GROUP;
        }

        // The second job's wrapper has been killed.
        table.remove(&20);
        table.get_mut(&21).unwrap().parent = 1;
        assert!(find_shell(&table, GROUP).is_none());
    }

    #[test]
    fn only_sigstop_keeps_an_orphaned_group_stopped() {
        for (signal, expected) in [(SIGSTOP, None), (SIGTSTP, Some(Remedy::Continue)), (SIGTTIN, Some(Remedy::Stop))] {
            let mut control = JobControl::default();
            control.observe(signal);
            assert_eq!(check(&mut control, 1), expected);
        }
    }
}
