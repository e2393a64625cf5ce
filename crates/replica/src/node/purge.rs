//! Keeps the Raft log within its size limit, however slow a follower is.
//!
//! A purge deletes the oldest log entries. The newest `keep_bytes` stay, so that a lagging follower can catch up from
//! the log instead of needing a snapshot. For example, with `keep_bytes` at 64 MB:
//!
//! - Up to 128 MB, nothing is purged.
//! - Above 128 MB, a target is chosen: the index after which about 64 MB remain. The purge then waits for followers
//!   that are still receiving older entries or an older snapshot.
//! - Above 192 MB, the hard limit, it no longer waits. Such a follower is interrupted and gets a new snapshot.
//!
//! The number of entries is limited in the same way, at two and three times `MAX_KEPT_ENTRIES`.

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

/// Checks the size of the log periodically, and purges it when needed.
///
/// All positions here are indexes of log entries.
pub(crate) async fn run(shared: Arc<Shared>, raft: Raft, log: LogHandle, keep_bytes: u64) {
    // The last entry to purge. The purge is pending while `purged < target`, which can last for several rounds.
    let mut target = 0;
    loop {
        sleep(CHECK_INTERVAL).await;
        let live_bytes = log.live_bytes();
        let purged = log.purged().map_or(0, |log| log.index);
        let applied = *shared.published.applied().borrow();
        let is_at_limit = live_bytes > keep_bytes.saturating_mul(3) || applied > purged + 3 * MAX_KEPT_ENTRIES;

        // Choose a new target only once the last one is reached, or at the hard limit. A target that moved in every
        // round would need a new snapshot in every round.
        if target <= purged || is_at_limit {
            if live_bytes > keep_bytes.saturating_mul(2) {
                target = target.max(shared.counters.purge_to(keep_bytes, live_bytes).unwrap_or(0));
            }
            if applied > purged + 2 * MAX_KEPT_ENTRIES {
                target = target.max(applied - MAX_KEPT_ENTRIES);
            }
        }

        // A follower that is receiving a snapshot will need the entries after it, so this round stops there.
        let upto = match shared.peers.oldest_snapshot_in_flight() {
            Some(index) if !is_at_limit => target.min(index),
            Some(_) | None => target,
        };
        if upto <= purged {
            continue;
        }

        // openraft only purges entries that its newest snapshot includes.
        let snapshot = raft.metrics().borrow_watched().snapshot.map(|log| log.index);
        if snapshot < Some(upto) && !renew_snapshot(&shared, &raft).await {
            continue;
        }

        // Keep the entries whose results are not flushed to the state database yet: a crash would need them.
        let flushed = *shared.storage.flusher.flushed.borrow();
        if raft.trigger().purge_log(upto.min(flushed)).await.is_err() {
            return;
        }
        if is_at_limit {
            interrupt_slow_followers(&shared, &raft, upto).await;
        }
    }
}

/// Ends the replication streams of the followers that have not reached `upto`. openraft postpones a purge for as long
/// as a stream still has to send the entries.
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

/// Takes a snapshot of everything that has been applied. Returns false on timeout, or if openraft has stopped.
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
