//! Decides which processes are *members* of the job that `seat run` has started. The seats are held until all members
//! have exited, and members are terminated if a seat is lost. A session here is a Unix session, as `setsid` creates.
//!
//! A *daemon* has its own session, and lost its parent before the job began to stop or pause. Daemons and their
//! descendants are not part of the job. Every other descendant of the program is.
//!
//! Each update first finds the *roots*, which are the program and the orphans that descend from it. It then decides for
//! each root whether it is a daemon. A root's descendants share its fate.
//!
//! For example, the program 20 starts process 21, which starts a session of its own. Both are members while 20 lives.
//! If 20 exits by itself, 21 becomes a daemon and is left alone. If 20 exits because the job is being stopped, 21 stays
//! a member and is stopped too.

use std::collections::BTreeSet;

use super::processes::{self, Process, ProcessTable};

/// Determines how an orphan with its own session is judged. The system does not record when it lost its parent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Phase {
    /// Nothing has disturbed the job, so the orphan is a daemon.
    Running,
    /// The job is paused, or a signal may have killed the parent. The orphan stays in the job if it was there before.
    Interrupted,
    /// The job is being stopped. The orphan belongs to it unless it was a daemon before.
    Stopping,
}

/// The processes of a job, as of the last update.
#[derive(Debug, Default)]
pub(super) struct Members {
    /// The process whose children are roots. On Linux, it adopts all orphans.
    reaper: i32,
    /// The session in which the job has started.
    session: i32,
    /// Processes that were there before the job.
    outsiders: ProcessTable,
    /// The program, until it has been reaped. It is a member even if it starts a session.
    pub(super) program: Option<i32>,
    /// If orphans are not adopted, the process group in which they can be found.
    pub(super) orphan_group: Option<i32>,
    running: ProcessTable,
    daemons: ProcessTable,
}

impl Members {
    pub(super) fn new(reaper: i32, session: i32, outsiders: ProcessTable) -> Members {
        Members { reaper, session, outsiders, ..Members::default() }
    }

    /// Finds the members in `table`. If the processes could not be listed, the known members stay.
    pub(super) fn update(&mut self, table: Option<&ProcessTable>, phase: Phase) {
        match table {
            Some(table) => self.classify(table, phase),
            None => self.running.retain(|pid, _| processes::may_signal(*pid)),
        }

        if let Some(program) = self.program {
            let unlisted = Process { group: self.orphan_group.unwrap_or_default(), ..Process::default() };
            self.running.entry(program).or_insert(unlisted);
        }
    }

    /// Returns the members. Those that this user may not signal are left out, because nothing could stop them.
    pub(super) fn running(&self) -> ProcessTable {
        let mut running = self.running.clone();
        running.retain(|pid, _| processes::may_signal(*pid));
        running
    }

    /// Returns the daemons that the job has started, and their descendants.
    pub(super) const fn daemons(&self) -> &ProcessTable {
        &self.daemons
    }

    /// Returns the ids of all members and daemons.
    pub(super) fn known(&self) -> impl Iterator<Item = i32> {
        self.running.keys().chain(self.daemons.keys()).copied()
    }

    fn classify(&mut self, table: &ProcessTable, phase: Phase) {
        let mut undecided: Vec<i32> = table.keys().copied().filter(|pid| self.is_root(table, *pid)).collect();
        let mut running = ProcessTable::new();

        // A session that an orphan shares with a member is not its own, so each new member can bring in more roots.
        loop {
            let sessions: BTreeSet<i32> = running.values().map(|member| member.session).chain([self.session]).collect();
            let (joining, others): (Vec<i32>, Vec<i32>) = undecided
                .into_iter()
                .partition(|pid| sessions.contains(&table[pid].session) || !self.is_daemon(table, *pid, phase));
            undecided = others;
            if joining.is_empty() {
                break;
            }
            running.extend(processes::subtrees(table, &joining));
        }

        self.running = running;
        self.daemons = processes::subtrees(table, &undecided);
    }

    fn is_root(&self, table: &ProcessTable, pid: i32) -> bool {
        let process = &table[&pid];
        if is_in_both(table, &self.outsiders, pid) {
            return false;
        }
        if process.parent == self.reaper {
            return true;
        }

        // An orphan that init has adopted is recognized from an earlier update, or by its group.
        if is_in_both(table, &self.running, pid) {
            return !is_in_both(table, &self.running, process.parent);
        }
        let has_parent_in_session = table.get(&process.parent).is_some_and(|parent| parent.session == self.session);
        Some(process.group) == self.orphan_group && !has_parent_in_session
    }

    /// Judges a root that has its own session.
    fn is_daemon(&self, table: &ProcessTable, pid: i32, phase: Phase) -> bool {
        if Some(pid) == self.program {
            return false;
        }
        match phase {
            Phase::Running => true,
            Phase::Interrupted => !is_in_both(table, &self.running, pid),
            Phase::Stopping => self.daemons.values().any(|daemon| daemon.session == table[&pid].session),
        }
    }
}

/// Returns true if both tables have this id, and it stands for the same process.
fn is_in_both(table: &ProcessTable, earlier: &ProcessTable, pid: i32) -> bool {
    table.get(&pid).zip(earlier.get(&pid)).is_some_and(|(now, before)| now.started == before.started)
}

#[cfg(test)]
mod tests {
    use super::*;

    const REAPER: i32 = 10;
    const SESSION: i32 = 5;

    /// Updates the members from rows of id, parent and session. Returns the ids of the members.
    fn update(members: &mut Members, phase: Phase, rows: &[[i32; 3]]) -> Vec<i32> {
        let entry = |&[pid, parent, session]: &[i32; 3]| (pid, Process { parent, session, ..Process::default() });
        members.update(Some(&rows.iter().map(entry).collect()), phase);
        members.running.keys().copied().collect()
    }

    fn members() -> Members {
        Members::new(REAPER, SESSION, ProcessTable::new())
    }

    #[test]
    fn a_child_with_its_own_session_is_a_daemon_only_if_its_parent_exits_first() {
        for (phase, expected) in [(Phase::Running, vec![]), (Phase::Interrupted, vec![21]), (Phase::Stopping, vec![21])]
        {
            let mut members = members();
            assert_eq!(update(&mut members, Phase::Running, &[[20, REAPER, SESSION], [21, 20, 21]]), [20, 21]);
            assert_eq!(update(&mut members, phase, &[[21, REAPER, 21]]), expected, "{phase:?}");
        }
    }

    #[test]
    fn a_stop_takes_new_orphans_but_not_those_of_a_daemon() {
        let mut members = members();
        assert!(update(&mut members, Phase::Running, &[[30, REAPER, 30]]).is_empty());
        assert_eq!(update(&mut members, Phase::Stopping, &[[31, REAPER, 30], [40, REAPER, 40]]), [40]);
    }

    #[test]
    fn an_orphan_that_shares_a_session_with_a_member_is_no_daemon() {
        let rows = [[20, REAPER, SESSION], [21, 20, 21], [22, REAPER, 21]];
        assert_eq!(update(&mut members(), Phase::Running, &rows), [20, 21, 22]);
    }

    #[test]
    fn a_process_that_reuses_the_id_of_a_member_is_left_alone() {
        let mut members = members();
        update(&mut members, Phase::Running, &[[20, REAPER, SESSION], [21, 20, SESSION]]);
        assert_eq!(update(&mut members, Phase::Running, &[[21, 1, SESSION]]), [21]);

        let stranger = Process { parent: 1, session: SESSION, started: "later".into(), ..Process::default() };
        members.update(Some(&ProcessTable::from([(21, stranger)])), Phase::Stopping);
        assert!(members.running.is_empty());
    }
}
