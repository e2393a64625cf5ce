//! Whether the cluster commits. Peers answer pings from memory, also when their disks hang: only a log entry shows that
//! a write would succeed. So an idle leader writes a blank entry every second. That makes no record, and every release
//! understands it.

use std::collections::BTreeSet;
use std::pin::pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::FutureExt as _;
use openraft::async_runtime::WatchReceiver as _;
use tokio::time::{Instant, sleep, timeout};

use crate::ignore;
use crate::log::LogHandle;
use crate::node::shared::{Raft, Shared};

/// After how long without an applied entry the leader writes a blank one.
const PROBE_INTERVAL: Duration = Duration::from_secs(1);
/// How often a node looks at its progress.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// How long [`probe`] waits for acknowledgements: several times what a slow link and a slow disk take together, and less
/// than a request may take.
const PROBE_TIMEOUT: Duration = Duration::from_secs(3);
/// How often [`probe`] looks for them.
const PROBE_POLL_INTERVAL: Duration = Duration::from_millis(5);
/// A commit that took longer was a stall, and is counted as this.
const LONGEST_ROUND: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(crate) struct Commits {
    /// While an entry is due: the last applied one, and since when this node has been waiting for the next.
    waiting: Mutex<Option<(u64, Instant)>>,
    /// When this leader's next batch would be committed, if it took as long as the last.
    next_due: Mutex<Option<Instant>>,
}

impl Commits {
    fn lock(&self) -> MutexGuard<'_, Option<(u64, Instant)>> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Notes that a batch of this leader is committed, and how long that took.
    pub(crate) fn note(&self, took: Duration) {
        *self.next_due.lock().unwrap_or_else(PoisonError::into_inner) = Some(Instant::now() + took.min(LONGEST_ROUND));
    }

    /// For how long this leader's next commit is overdue; `None` before its first.
    pub(crate) fn overdue(&self) -> Option<Duration> {
        self.next_due.lock().unwrap_or_else(PoisonError::into_inner).map(|due| due.elapsed())
    }
}

/// How long this node has been waiting for a commit without getting any.
#[must_use]
pub(crate) fn stalled(shared: &Shared) -> Duration {
    let waiting = *shared.commits.lock();
    let waiting = waiting.filter(|(applied, _)| !shared.published.has_applied(applied + 1));
    waiting.map_or(Duration::ZERO, |(_, since)| since.elapsed())
}

/// Watches this node's progress, and probes as the leader. Runs until the task is aborted.
pub(crate) async fn watch(shared: Arc<Shared>, raft: Raft, log: LogHandle) {
    let applied = shared.published.applied();
    let (mut index, mut moved) = (*applied.borrow(), Instant::now());
    loop {
        sleep(POLL_INTERVAL).await;
        let now = *applied.borrow();
        if now != index {
            (index, moved) = (now, Instant::now());
        }
        let is_pending = log.last().is_some_and(|last| last.index > index);
        let is_idle = moved.elapsed() >= PROBE_INTERVAL;
        // A leader of version 0.2 or earlier tells no health, and does not probe.
        let leader = shared.leadership.borrow().leader;
        let probes = |leader| leader == shared.node || shared.peer_statuses.health(leader).is_some();
        let is_due = is_pending || (is_idle && leader.is_some_and(probes));
        {
            let mut waiting = shared.commits.lock();
            let before = waiting.filter(|(before, _)| *before == index);
            *waiting = is_due.then(|| before.unwrap_or((index, Instant::now())));
        }
        if is_idle && !is_pending && shared.leads() {
            ignore(timeout(POLL_INTERVAL, raft.write_blank()).await);
        }
    }
}

/// As the leader: the members that have synced the log up to `index`, this node included. `None` if it does not lead.
#[must_use]
pub(crate) fn synced(raft: &Raft, index: u64) -> Option<BTreeSet<u64>> {
    let metrics = raft.metrics();
    let metrics = metrics.borrow_watched();
    let matched = metrics.replication.as_ref()?.iter();
    Some(matched.filter(|(_, last)| last.is_some_and(|last| last.index >= index)).map(|(&node, _)| node).collect())
}

/// As the leader: writes a blank entry, and returns the members that have synced it, as soon as they are `enough` or the
/// time is over. `None` if this node does not lead.
pub(crate) async fn probe(raft: &Raft, enough: impl Fn(&BTreeSet<u64>) -> bool) -> Option<BTreeSet<u64>> {
    let index = raft.metrics().borrow_watched().last_log_index.map_or(0, |last| last + 1);
    let until = Instant::now() + PROBE_TIMEOUT;
    let mut write = pin!(raft.write_blank().fuse());
    loop {
        if let Ok(Err(_)) = timeout(PROBE_POLL_INTERVAL, &mut write).await {
            return None;
        }
        let synced = synced(raft, index)?;
        if enough(&synced) || Instant::now() >= until {
            return Some(synced);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_next_commit_may_take_as_long_as_the_last_unless_that_stalled() {
        let commits = Commits::default();
        assert_eq!(commits.overdue(), None);
        for (took_ms, later_ms, overdue_ms) in [(500, 0, 0), (500, 500, 0), (500, 800, 300), (4_000, 1_300, 300)] {
            commits.note(Duration::from_millis(took_ms));
            tokio::time::advance(Duration::from_millis(later_ms)).await;
            assert_eq!(commits.overdue(), Some(Duration::from_millis(overdue_ms)));
        }
    }
}
