//! Collects the values for a replica's metrics.
//!
//! This module also decides whether the node has lost its quorum.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::time::Duration;

use openraft::Instant as _;
use openraft::async_runtime::WatchReceiver;

use super::health::{commits, succession};
use super::shared::Shared;
use crate::apply::retention;
use crate::log::LogHandle;
use crate::peers::Traffic;
use crate::store::Sizes;

/// The counters and measurements of a replica. Indexes are those of log entries; `None` means that there is none.
#[derive(Debug, Clone, Default)]
pub struct Stats {
    /// True if this node is the leader.
    pub is_leader: bool,
    pub term: u64,
    /// The last entry.
    pub last_log: Option<u64>,
    /// The last committed entry.
    pub committed: Option<u64>,
    /// The last applied entry.
    pub applied: Option<u64>,
    /// The last entry whose effect is flushed to the state database.
    pub flushed: u64,
    /// The last entry in the newest snapshot.
    pub snapshot: Option<u64>,
    /// The last purged entry.
    pub purged: Option<u64>,
    /// The last applied record.
    pub applied_seq: u64,
    /// Cluster time, in milliseconds since the Unix epoch.
    pub cluster_time_ms: u64,
    /// Number of callers that are waiting for their record.
    pub waiting: u64,
    /// Records applied since the start.
    pub records: u64,
    /// Intents committed through this node.
    pub committed_intents: u64,
    /// Intents that were retried after an attempt that definitely failed.
    pub repeated_intents: u64,
    /// Intents proposed again because the outcome of the first attempt was unknown.
    pub unclear_intents: u64,
    /// Batches that other nodes forwarded to this one.
    pub forwarded: u64,
    /// Journal rows replayed at the last start.
    pub replayed: u64,
    /// Bytes of the journal that are not in the database yet.
    pub tail_bytes: u64,
    /// Bytes appended to the log since the start.
    pub appended_bytes: u64,
    /// Bytes of entries in the log.
    pub log_bytes: u64,
    /// This node's wall clock minus cluster time, in milliseconds.
    pub clock_behind_ms: i64,
    /// The largest difference between another node's wall clock and this one's, in milliseconds.
    pub clock_skew_ms: u64,
    /// Time since this node last knew that it was up to date.
    pub age: Duration,
    /// The sizes of the log database.
    pub log_sizes: Sizes,
    /// The sizes of the state database.
    pub state_sizes: Sizes,
    /// The size that is compared with the setting `retention_bytes`.
    pub retained_bytes: Option<u64>,
    /// Traffic to and from each peer.
    pub traffic: BTreeMap<u64, Traffic>,
    /// True if this node's state differs from another node's.
    pub state_differs: bool,
    /// Number of state database files that are known to be damaged.
    pub damaged_files: u64,
    /// Elapsed time of the log sync in progress.
    pub pending_sync: Duration,
}

/// Returns the time since this node last knew that it was up to date.
#[must_use]
pub(crate) fn age(shared: &Shared) -> Duration {
    let acked = shared.raft().and_then(|raft| {
        let metrics = raft.metrics();
        let acked = metrics.borrow_watched().last_quorum_acked;
        acked.map(|acked| acked.elapsed())
    });
    let since_read = shared.published.age();
    acked.map_or(since_read, |acked| acked.min(since_read))
}

/// A node is considered cut off if no majority has confirmed its leader for this long. This is longer than an election
/// takes, but short enough not to keep the node's clients waiting.
const CUT_OFF: Duration = Duration::from_secs(3);

/// Returns how long the quorum has been lost, or `None` if there is a quorum. It is lost if no majority has confirmed
/// the leader, or committed the pending entries, for `CUT_OFF`. Receiving heartbeats is not enough, because a leader
/// also sends them without a majority. The quorum counts as lost without that delay if the leader has changed, and this
/// node's disk or connections keep it from following the new one.
///
/// Readiness, status and metrics use this to tell whether this node accepts writes.
/// [`super::background::confirm_leader`] requests the confirmations.
#[must_use]
pub(crate) fn quorum_lost(shared: &Shared) -> Option<Duration> {
    let age = age(shared).max(commits::stalled(shared));
    (age > CUT_OFF || succession::is_left_behind(shared)).then_some(age)
}

/// Collects the current values.
#[must_use]
pub(crate) fn stats(shared: &Shared, log: &LogHandle) -> Stats {
    let count = |counter: &std::sync::atomic::AtomicU64| counter.load(Ordering::Relaxed);
    let published = shared.published.newest();
    let leadership = *shared.leadership.borrow();
    let counters = &shared.counters;

    let mut stats = Stats {
        is_leader: leadership.leader == Some(shared.node),
        term: leadership.term,
        applied: published.log.map(|log| log.index),
        flushed: *shared.storage.flusher.flushed.borrow(),
        snapshot: shared.storage.snapshots.index(),
        applied_seq: published.state.heads.seq,
        cluster_time_ms: published.state.now.0,
        waiting: shared.waiters.count() as u64,
        records: count(&counters.records),
        committed_intents: count(&counters.committed),
        repeated_intents: count(&counters.repeated),
        unclear_intents: count(&counters.unclear),
        forwarded: count(&counters.forwarded),
        replayed: count(&counters.replayed),
        tail_bytes: shared.storage.journal.tail_bytes() as u64,
        appended_bytes: count(&log.stats().bytes),
        log_bytes: log.live_bytes(),
        clock_behind_ms: shared.clock.behind_ms(),
        clock_skew_ms: shared.peer_reports.largest_skew_ms(),
        age: age(shared),
        log_sizes: log.sizes(),
        state_sizes: shared.storage.journal.with_db(|db| Ok(db.sizes())).unwrap_or_default(),
        retained_bytes: shared.storage.journal.with_db(retention::retained_bytes).ok(),
        traffic: shared.peers.traffic(),
        state_differs: shared.published.newest().membership.nodes().any(|(&node, _)| shared.differs_from(node)),
        damaged_files: shared.storage.maintenance.findings().damage.len() as u64,
        pending_sync: shared.sync_times.pending(),
        ..Stats::default()
    };

    if let Some(raft) = shared.raft() {
        let metrics = raft.metrics();
        let metrics = metrics.borrow_watched();
        stats.last_log = metrics.last_log_index;
        stats.committed = metrics.local_committed.map(|log| log.index);
        stats.purged = metrics.purged.map(|log| log.index);
    }
    stats
}

/// On the leader, returns the number of entries by which each peer lags. A peer is omitted until it has
/// acknowledged an entry to this leader, because its position is unknown.
pub(crate) fn peer_lag(shared: &Shared) -> BTreeMap<u64, u64> {
    let Some(raft) = shared.raft() else { return BTreeMap::new() };
    let metrics = raft.metrics();
    let metrics = metrics.borrow_watched();

    let next = metrics.last_log_index.map_or(0, |index| index + 1);
    let replication = metrics.replication.iter().flatten().filter(|(node, _)| **node != shared.node);
    replication.filter_map(|(&node, matched)| Some((node, next.saturating_sub(matched.as_ref()?.index + 1)))).collect()
}
