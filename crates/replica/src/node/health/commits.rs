//! Checks that the cluster can commit writes. Peers respond to pings from memory even if their disks hang, so only a
//! log entry proves that a write would succeed. An idle leader therefore writes a blank entry every second, which
//! produces no record.

use std::collections::BTreeSet;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use openraft::async_runtime::WatchReceiver as _;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep, timeout};

use crate::ignore;
use crate::log::LogHandle;
use crate::node::shared::{Raft, Shared};

/// The leader writes a blank entry after this long without an applied entry.
const PROBE_INTERVAL: Duration = Duration::from_secs(1);
/// Interval at which a node checks its progress.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// Time that [`probe`] waits for acknowledgements. This is several times the latency of a slow link plus a slow disk,
/// but less than the request timeout.
const PROBE_TIMEOUT: Duration = Duration::from_secs(3);
/// Interval at which [`probe`] checks for acknowledgements.
const PROBE_POLL_INTERVAL: Duration = Duration::from_millis(5);
/// Measured commit times are capped at this value, because a longer one indicates a stall.
const MAX_ROUND: Duration = Duration::from_secs(1);

/// A wait for the next log entry to be committed and applied.
#[derive(Clone, Copy)]
struct Wait {
    /// The last index that had been applied when the wait began.
    applied: u64,
    since: Instant,
}

/// Tracks whether commits arrive when they are expected.
#[derive(Default)]
pub(crate) struct Commits {
    /// Set while this node expects an entry.
    waiting: Mutex<Option<Wait>>,
    /// The time at which this leader's next batch would commit if it took as long as the last one.
    next_due: Mutex<Option<Instant>>,
}

impl Commits {
    /// Records whether this node expects the entry after `applied`. A wait for the same entry keeps its start time.
    fn set_waiting(&self, applied: u64, expects_entry: bool) {
        let mut waiting = self.waiting.lock();
        let ongoing = waiting.filter(|wait| wait.applied == applied);
        *waiting = expects_entry.then(|| ongoing.unwrap_or(Wait { applied, since: Instant::now() }));
    }

    /// Records that one of this leader's batches was committed, and how long that took.
    pub(crate) fn note(&self, took: Duration) {
        *self.next_due.lock() = Some(Instant::now() + took.min(MAX_ROUND));
    }

    /// Returns how long this leader's next commit is overdue, or `None` before its first commit.
    pub(crate) fn overdue(&self) -> Option<Duration> {
        self.next_due.lock().map(|due| due.elapsed())
    }
}

/// Returns how long this node has been waiting for a commit.
#[must_use]
pub(crate) fn stalled(shared: &Shared) -> Duration {
    let waiting = *shared.commits.waiting.lock();
    match waiting {
        Some(wait) if !shared.published.has_applied(wait.applied + 1) => wait.since.elapsed(),
        Some(_) | None => Duration::ZERO,
    }
}

/// Tracks this node's progress and, on the leader, probes with blank entries. Runs until the task is aborted.
pub(crate) async fn watch(shared: Arc<Shared>, raft: Raft, log: LogHandle) {
    let applied = shared.published.applied();
    let mut index = *applied.borrow();
    let mut last_progress = Instant::now();
    loop {
        sleep(POLL_INTERVAL).await;
        let latest = *applied.borrow();
        if latest != index {
            index = latest;
            last_progress = Instant::now();
        }
        let is_pending = log.last().is_some_and(|last| last.index > index);
        let is_idle = last_progress.elapsed() >= PROBE_INTERVAL;

        // An idle node expects a blank entry from its leader.
        let has_leader = shared.leadership.borrow().leader.is_some();
        shared.commits.set_waiting(index, is_pending || (is_idle && has_leader));

        if is_idle && is_pending {
            // The commit may depend on a follower that is waiting for a snapshot.
            shared.peers.retry_snapshots();
        }
        if is_idle && !is_pending && shared.leads() {
            ignore(timeout(POLL_INTERVAL, raft.write_blank()).await);
        }
    }
}

/// Returns the members, including this node, that have synced the log up to `index`, or `None` if this node is not the
/// leader.
#[must_use]
pub(crate) fn synced(raft: &Raft, index: u64) -> Option<BTreeSet<u64>> {
    let metrics = raft.metrics();
    let metrics = metrics.borrow_watched();
    let matched = metrics.replication.as_ref()?.iter();
    Some(matched.filter(|(_, last)| last.is_some_and(|last| last.index >= index)).map(|(&node, _)| node).collect())
}

/// Writes a blank entry and waits until the members that have synced it satisfy `enough`, or until the timeout. Returns
/// those members. Returns `None` if this node is not the leader.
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
