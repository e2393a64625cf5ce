//! Keeps the Raft log within its size limit, however slow a follower is.

use std::sync::Arc;
use std::time::Duration;

use openraft::async_runtime::WatchReceiver as _;
use tokio::time::{sleep, timeout};

use super::shared::{Raft, Shared};
use crate::log::LogHandle;
use crate::types::undocumented;

/// Interval between checks of the log's size. Under full load, the log grows by tens of megabytes in this time.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// Interval between checks whether a snapshot is finished.
const SNAPSHOT_POLL_INTERVAL: Duration = Duration::from_millis(200);
/// Maximum number of log entries that a purge keeps. An idle cluster's entries are so small that the byte limit alone
/// would keep them for months.
const MAX_KEPT_ENTRIES: u64 = 500_000;
/// Time to wait for a snapshot before postponing the purge that depends on it.
const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(300);

/// Purges the log whenever it holds twice as many bytes or entries as should be kept for lagging followers.
///
/// The purge waits for followers that are receiving the entries, or a snapshot that precedes them, but only until the
/// log holds three times as much. Such a follower then gets an incremental snapshot.
pub(crate) async fn run(shared: Arc<Shared>, raft: Raft, log: LogHandle, keep_bytes: u64) {
    let mut target = 0;
    loop {
        sleep(CHECK_INTERVAL).await;
        let live_bytes = log.live_bytes();
        let purged = log.purged().map_or(0, |log| log.index);
        let applied = *shared.published.applied().borrow();
        let is_at_limit = live_bytes > keep_bytes.saturating_mul(3) || applied > purged + 3 * MAX_KEPT_ENTRIES;

        // A pending purge keeps its target, because every new target needs a new snapshot.
        if target <= purged || is_at_limit {
            if live_bytes > keep_bytes.saturating_mul(2) {
                target = target.max(shared.counters.purge_to(keep_bytes, live_bytes).unwrap_or(0));
            }
            if applied > purged + 2 * MAX_KEPT_ENTRIES {
                target = target.max(applied - MAX_KEPT_ENTRIES);
            }
        }

        let upto = match shared.peers.oldest_snapshot_in_flight() {
            Some(index) if !is_at_limit => target.min(index),
            Some(_) | None => target,
        };
        if upto <= purged {
            continue;
        }

        let snapshot = raft.metrics().borrow_watched().snapshot.map(|log| log.index);
        if snapshot < Some(upto) && !renew_snapshot(&shared, &raft).await {
            continue;
        }

        // Never purge beyond the flushed position: after a crash, later records are rebuilt from the log.
        let flushed = *shared.flusher.flushed.borrow();
        if raft.trigger().purge_log(upto.min(flushed)).await.is_err() {
            return;
        }
        if is_at_limit {
            interrupt_slow_followers(&shared, &raft, upto).await;
        }
    }
}

/// Ends the streams that keep openraft from purging the log up to `upto`.
async fn interrupt_slow_followers(shared: &Shared, raft: &Raft, upto: u64) {
    // Wait until openraft has seen the purge, or it would restart the streams from the same entries.
    crate::ignore(undocumented::wait_for_triggers(raft).await);

    let progress = raft.metrics().borrow_watched().replication.clone().unwrap_or_default();
    for (node, matched) in progress {
        if matched.is_none_or(|matched| matched.index < upto) {
            shared.peers.interrupt_entries(node);
        }
    }
}

/// Takes a new snapshot so that the log can be purged. Returns false on timeout.
pub(crate) async fn renew_snapshot(shared: &Shared, raft: &Raft) -> bool {
    let applied = *shared.published.applied().borrow();
    // openraft ignores the trigger while it is building an older snapshot, so repeat it. It also ignores a purge beyond
    // its last snapshot, so wait until its metrics show the new one.
    let renewal = async {
        while raft.trigger().snapshot().await.is_ok() {
            sleep(SNAPSHOT_POLL_INTERVAL).await;
            if raft.metrics().borrow_watched().snapshot.is_some_and(|log| log.index >= applied) {
                return true;
            }
        }
        false
    };
    timeout(SNAPSHOT_TIMEOUT, renewal).await.unwrap_or(false)
}
