//! Updates the metrics about the replica and the disk once a second.

use std::path::Path;
use std::time::Duration;

use ::metrics::{counter, gauge};
use quartermaster_replica::metrics::{self, value};
use quartermaster_replica::store::Sizes;
use quartermaster_replica::{Replica, Stats, resume_panic};
use quartermaster_system::space::Space;
use tokio::task::JoinHandle;

/// Update interval; scrapes typically happen every 15 seconds.
const INTERVAL: Duration = Duration::from_secs(1);
/// Number of updates between measurements of the data directory's size, which are relatively expensive.
const DISK_ROUNDS: u32 = 15;

/// Updates the metrics until the task is aborted.
pub(super) async fn run(replica: Replica, data_dir: std::path::PathBuf) {
    let mut last_leader = None;
    let mut measuring: Option<JoinHandle<()>> = None;
    for round in (0..DISK_ROUNDS).cycle() {
        if let Some(stats) = replica.stats() {
            export(&stats);
        }
        counter!(metrics::DROPPED_LOG_LINES).absolute(quartermaster_system::stderr::dropped_lines());

        let leader = replica.status().leader;
        if leader.is_some() && leader != last_leader {
            // The first known leader does not count as a change.
            counter!(metrics::RAFT_LEADER_CHANGES).increment(u64::from(last_leader.is_some()));
            last_leader = leader;
        }

        if let Some(finished) = measuring.take_if(|task| task.is_finished()) {
            drop(finished.await.map_err(resume_panic));
        }
        if round == 0 && measuring.is_none() {
            // Runs on another thread and is not awaited, because the disk may hang or hold very many files.
            let data_dir = data_dir.clone();
            measuring = Some(tokio::task::spawn_blocking(move || disk(&data_dir)));
        }
        tokio::time::sleep(INTERVAL).await;
    }
}

fn export(stats: &Stats) {
    let index = |name: &'static str, index: Option<u64>| gauge!(name).set(value(index.unwrap_or_default()));
    index(metrics::RAFT_LAST_LOG_INDEX, stats.last_log);
    index(metrics::RAFT_COMMITTED_INDEX, stats.committed);
    index(metrics::RAFT_APPLIED_INDEX, stats.applied);
    index(metrics::RAFT_SNAPSHOT_INDEX, stats.snapshot);
    index(metrics::RAFT_PURGED_INDEX, stats.purged);
    index(metrics::RAFT_PROPOSALS_PENDING, Some(stats.waiting));

    // `age` is the time since the node last knew that it was up to date. A leader learns that from a majority's
    // acknowledgments.
    let ack_age = if stats.is_leader { stats.age.as_secs_f64() } else { 0.0 };
    gauge!(metrics::RAFT_QUORUM_ACK_AGE).set(ack_age);
    gauge!(metrics::STATE_DIFFERS).set(f64::from(u8::from(stats.state_differs)));
    gauge!(metrics::DB_DAMAGED_FILES).set(value(stats.damaged_files));
    gauge!(metrics::LOG_FSYNC_PENDING).set(stats.pending_sync.as_secs_f64());
    gauge!(metrics::CLUSTER_TIME_AHEAD).set(-seconds(stats.clock_behind_ms));
    gauge!(metrics::CLOCK_SKEW).set(Duration::from_millis(stats.clock_skew_ms).as_secs_f64());

    // An intent is a write that this node has proposed to Raft. It is unclear if its outcome was unknown, so that it
    // had to be proposed again.
    counter!(metrics::RAFT_PROPOSALS, "result" => "applied").absolute(stats.committed_intents);
    counter!(metrics::RAFT_PROPOSALS, "result" => "failed").absolute(stats.unclear_intents);
    counter!(metrics::RAFT_PROPOSALS, "result" => "forwarded").absolute(stats.forwarded);
    counter!(metrics::LOG_APPEND_BYTES).absolute(stats.appended_bytes);
    for (peer, traffic) in &stats.traffic {
        let peer = peer.to_string();
        counter!(metrics::RAFT_PEER_SENT_BYTES, "peer" => peer.clone()).absolute(traffic.sent_bytes);
        counter!(metrics::RAFT_PEER_RECEIVED_BYTES, "peer" => peer.clone()).absolute(traffic.received_bytes);
        counter!(metrics::RAFT_PEER_SEND_FAILURES, "peer" => peer).absolute(traffic.failures);
    }

    database("log", &stats.log_sizes);
    database("state", &stats.state_sizes);
}

#[expect(clippy::cast_precision_loss, reason = "differences of clocks are far below 2^53 ms")]
fn seconds(ms: i64) -> f64 {
    ms as f64 / 1_000.0
}

fn database(name: &'static str, sizes: &Sizes) {
    gauge!(metrics::DB_SIZE, "db" => name).set(value(sizes.tables + sizes.memory));
    gauge!(metrics::DB_TABLES, "db" => name).set(value(sizes.files));
    gauge!(metrics::DB_PENDING_COMPACTION, "db" => name).set(value(sizes.compaction));
    gauge!(metrics::DB_WRITE_STALL, "db" => name).set(value(sizes.stopped));
}

fn disk(data_dir: &Path) {
    // Free space comes first, because measuring the directory can take a while.
    match Space::at(data_dir).map(Space::known) {
        Ok(space) => {
            // If the file system does not report its size, export NaN. A gauge cannot be removed, and zero would raise
            // the alert for a full disk.
            gauge!(metrics::DATA_DIR_FREE).set(space.map_or(f64::NAN, |space| value(space.free)));
            gauge!(metrics::DATA_DIR_TOTAL).set(space.map_or(f64::NAN, |space| value(space.total)));
        }
        Err(error) => tracing::warn!(%error, "cannot determine the free space of the data directory"),
    }
    gauge!(metrics::DATA_DIR_SIZE).set(value(size_of(data_dir)));
}

/// Returns the total size of all files below `dir`, in bytes. Files deleted in the meantime count as 0.
fn size_of(dir: &Path) -> u64 {
    let entries = std::fs::read_dir(dir).into_iter().flatten().flatten();
    let sizes = entries.map(|entry| match entry.metadata() {
        Ok(metadata) if metadata.is_dir() => size_of(&entry.path()),
        Ok(metadata) => metadata.len(),
        Err(_gone) => 0,
    });
    sizes.sum()
}
