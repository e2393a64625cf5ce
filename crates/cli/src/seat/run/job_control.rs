//! Keeps a job from staying stopped, as after Ctrl-Z, and holding its seats, when no shell is left to continue it. This
//! runs in the *supervisor*, the process of `seat run` that holds the seats. It is the program's parent, but is in
//! another process group.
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

#[derive(Debug, Default)]
pub(super) struct JobControl {
    /// The terminal's signal that has stopped a child since the last check.
    stop_signal: Option<i32>,
    waits_for_shell: bool,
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
        self.waits_for_shell
    }

    /// Checks the job's process group. The processes in `paused` were stopped by the supervisor, which will continue them.
    pub(super) fn check(&mut self, table: &ProcessTable, group: i32, paused: &BTreeSet<i32>) -> Option<Remedy> {
        // Both fields describe the time since the previous check, so they are reset here.
        let JobControl { stop_signal, waits_for_shell: had_shell } = std::mem::take(self);
        if !table.iter().any(|(pid, process)| process.group == group && process.is_stopped && !paused.contains(pid)) {
            return None;
        }
        if has_shell(table, group) {
            self.waits_for_shell = true;
            return None;
        }
        if had_shell {
            return Some(Remedy::HangUp);
        }

        // Without a signal from the terminal, the group was stopped by SIGSTOP. That needs no remedy, because whoever
        // sent it, such as a scheduler, will also continue the group.
        stop_signal.map(|signal| if signal == SIGTSTP { Remedy::Continue } else { Remedy::Stop })
    }
}

/// Returns true if the group would not be orphaned without `seat run`.
fn has_shell(table: &ProcessTable, group: i32) -> bool {
    let members: Vec<i32> = table.iter().filter(|(_, process)| process.group == group).map(|(pid, _)| *pid).collect();

    // Look for a parent in the same session that is not a supervisor. There can be several of those, as under
    // `make -j`, but each descends from a process in the group. So only parents outside that family count.
    let family = processes::subtrees(table, &members);
    let mut eldest = members.iter().map(|pid| &table[pid]).filter(|member| !family.contains_key(&member.parent));
    eldest.any(|member| match table.get(&member.parent) {
        Some(parent) => parent.session == member.session,
        // `/proc` may hide the shell of another user.
        None => member.parent > 1,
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

    #[test]
    fn a_stopped_group_is_hung_up_once_when_it_loses_its_shell() {
        let mut control = JobControl::default();
        let remedies = [SHELL, 1, 1].map(|parent| control.check(&stopped_jobs(parent), GROUP, &BTreeSet::new()));
        assert_eq!(remedies, [None, Some(Remedy::HangUp), None]);
    }

    #[test]
    fn only_sigstop_keeps_an_orphaned_group_stopped() {
        for (signal, expected) in [(SIGSTOP, None), (SIGTSTP, Some(Remedy::Continue)), (SIGTTIN, Some(Remedy::Stop))] {
            let mut control = JobControl::default();
            control.observe(signal);
            assert_eq!(control.check(&stopped_jobs(1), GROUP, &BTreeSet::new()), expected);
        }
    }
}
