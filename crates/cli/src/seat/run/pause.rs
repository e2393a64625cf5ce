//! Pauses the processes of a job so that they do not notice it.
//!
//! A parent that sees its child stop may react: `script` and `su` stop themselves, and a shell with job control goes on
//! to its next command. Parents are therefore stopped before their children, and continued after them. That does not
//! suffice for a parent that acts on the SIGCHLD which has arrived meanwhile, so a process that stops again right after
//! the pause is continued once more.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal};
use tokio::time::sleep;

use super::processes::{self, ProcessTable};

/// Maximum time that one pause waits for all of its parents. A process that waits for a disk cannot stop.
const MAX_STOPPING_TIME: Duration = Duration::from_secs(1);
/// The time after a pause in which its processes are continued again.
const WAKING_TIME: Duration = Duration::from_secs(1);
const POLL_INTERVAL: Duration = Duration::from_millis(1);

/// The state of a job's pause. `pids` has the processes that we have stopped. It lacks those that were stopped before, so
/// that the end of a pause does not undo a Ctrl-Z.
#[derive(Debug, Default)]
pub(super) enum Pause {
    #[default]
    Running,
    Paused {
        pids: BTreeSet<i32>,
        since: Instant,
    },
    Waking {
        pids: BTreeSet<i32>,
        until: Instant,
    },
}

impl Pause {
    pub(super) const fn pids(&self) -> &BTreeSet<i32> {
        static NONE: BTreeSet<i32> = BTreeSet::new();
        match self {
            Pause::Running => &NONE,
            Pause::Paused { pids, .. } | Pause::Waking { pids, .. } => pids,
        }
    }

    /// Stops the members that run, and then the group that the program has to itself, if any.
    pub(super) async fn stop(&mut self, members: &ProcessTable, own_group: Option<Pid>) {
        let (mut pids, since) = match std::mem::take(self) {
            Pause::Running => (BTreeSet::new(), Instant::now()),
            Pause::Waking { pids, .. } => (pids, Instant::now()),
            Pause::Paused { pids, since } => (pids, since),
        };

        let parents: BTreeSet<i32> = members.values().map(|process| process.parent).collect();
        for mut generation in processes::generations(members) {
            generation.retain(|pid| !members[pid].is_stopped);
            for pid in &generation {
                processes::signal(*pid, Signal::STOP);
            }
            for parent in generation.iter().filter(|pid| parents.contains(pid)) {
                while since.elapsed() < MAX_STOPPING_TIME && processes::is_running(*parent) {
                    sleep(POLL_INTERVAL).await;
                }
            }
            pids.extend(generation);
        }

        if let Some(group) = own_group {
            processes::signal_group(group, Signal::STOP);
        }
        *self = Pause::Paused { pids, since };
    }

    /// Ends the pause. Call this after each scan, until the state is `Running`.
    pub(super) fn resume(&mut self, members: &ProcessTable, own_group: Option<Pid>) {
        let children_first = || processes::generations(members).into_iter().rev().flatten();
        match std::mem::take(self) {
            Pause::Running => {}
            Pause::Paused { pids, .. } => {
                // A scan may have missed a process that we have stopped.
                let unlisted = pids.iter().copied().filter(|pid| !members.contains_key(pid));
                for pid in unlisted.chain(children_first().filter(|pid| pids.contains(pid))) {
                    processes::signal(pid, Signal::CONT);
                }
                if let Some(group) = own_group.filter(|_| !pids.is_empty()) {
                    processes::signal_group(group, Signal::CONT);
                }
                *self = Pause::Waking { pids, until: Instant::now() + WAKING_TIME };
            }
            Pause::Waking { pids, until } => {
                for pid in children_first().filter(|pid| pids.contains(pid) && members[pid].is_stopped) {
                    processes::signal(pid, Signal::CONT);
                }
                if Instant::now() < until {
                    *self = Pause::Waking { pids, until };
                }
            }
        }
    }
}
