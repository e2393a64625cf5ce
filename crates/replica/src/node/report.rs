//! Builds this node's report, and polls those of its peers.
//!
//! A report describes a node's version, position, clock and health. It has nothing to do with usage reports.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use quartermaster_system::space::Space;
use tokio::time::{Instant, sleep};

use super::obstacles::addresses;
use super::shared::Shared;
use super::stats;
use crate::cluster::{clock, rescue_notice};
use crate::host;
use crate::types::{Disk, NodeReport, PeerStatus};

/// Pause between two polls of the peers, and the timeout of a poll.
pub(super) const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Maximum number of damaged files listed by name.
const MAX_NAMED_FILES: usize = 10;

/// Returns this node's report without accessing the disk.
pub(crate) fn own(shared: &Shared) -> NodeReport {
    let findings = shared.storage.maintenance.findings().clone();
    let disk = *shared.disk.lock();
    let certificates = shared.certificates.lock().clone();
    // A peer stays in `reaches` for a few seconds after its last report. `just_lost` has those that are already silent.
    let mut reaches = shared.peer_reports.live();
    reaches.retain(|&node| shared.peers.history().allows_raft(node).is_ok() && !shared.peers.is_blocked(node));
    let responds = |node: u64| shared.peers.is_connected(node) && shared.peer_reports.answered_last_poll(node);
    let just_lost = reaches.iter().copied().filter(|&node| !responds(node)).collect();
    let serves_rules = shared.published.newest().state.rules >= shared.oldest_served_rules();

    NodeReport {
        version: Some(env!("CARGO_PKG_VERSION").to_owned()),
        newest_rules: Some(shared.newest_rules),
        running_time: shared.is_upgrading().then(|| shared.running_time.get()),
        holds_upgrade: shared.holds_upgrade,
        machine: shared.machine.clone(),
        certificates,
        lacks_backup_folder: !shared.has_backup_folder,
        status: own_status(shared),
        takes_writes: Some(stats::quorum_lost(shared).is_none() && !shared.busy.get() && serves_rules),
        is_busy: shared.busy.get(),
        is_overloaded: shared.overload.is_current(),
        majority_time: shared.rescue_notice.majority_time.get(),
        two_clusters: rescue_notice::two_clusters(shared),
        reaches: Some(reaches),
        just_lost,
        lookups: addresses::problems(shared),
        snapshot_errors: shared.peers.snapshot_errors(),
        snapshot_transfer: shared.peers.incoming_snapshot().get(),
        disk,
        room: findings.room,
        short_past: findings.short_past,
        sync: shared.sync_times.average(),
        pending_sync: shared.sync_times.pending(),
        damaged_files: findings.damage.into_keys().take(MAX_NAMED_FILES).collect(),
    }
}

/// Returns this node's position and clock.
pub(super) fn own_status(shared: &Shared) -> PeerStatus {
    let newest = shared.published.newest();
    PeerStatus {
        applied_seq: newest.state.heads.seq,
        digest: newest.state.journal_digest(),
        states: shared.state_digests.digests(),
        wall_ms: i64::try_from(clock::wall().0).unwrap_or(i64::MAX),
    }
}

/// Keeps [`Shared::disk`] up to date. If the file system hangs, only this task and one blocking thread wait for it.
pub(super) async fn measure_disk(shared: Arc<Shared>) {
    loop {
        let dir = shared.storage.dirs.log();
        let space = host::file_io(move || host::space(&dir)).await.ok().and_then(Space::known);
        let disk = space.map(|space| Disk { free_bytes: space.free, total_bytes: space.total });
        *shared.disk.lock() = disk;
        sleep(POLL_INTERVAL).await;
    }
}

/// Keeps [`Shared::peer_reports`] up to date, and compares the digests of the peers' states with this node's.
pub(super) async fn poll_peers(shared: Arc<Shared>) {
    loop {
        poll_once(&shared).await;
        sleep(POLL_INTERVAL).await;
    }
}

/// Asks every peer for its report, and returns those that have responded.
pub(crate) async fn poll_once(shared: &Shared) -> Vec<u64> {
    let members = Arc::clone(&shared.published.newest().membership);
    let nodes: Vec<u64> = members.nodes().map(|(&node, _)| node).filter(|&node| node != shared.node).collect();
    shared.peer_reports.begin_poll(&nodes);
    shared.state_digests.keep(|node| nodes.contains(&node));

    join_all(nodes.into_iter().map(|node| poll_peer(shared, node))).await.into_iter().flatten().collect()
}

async fn poll_peer(shared: &Shared, node: u64) -> Option<u64> {
    let own_seq = shared.published.newest().state.heads.seq;
    let report = shared.peers.report(node, Instant::now() + POLL_INTERVAL).await?;

    shared.state_digests.compare(node, &report.status.states);
    shared.peer_reports.update(node, report, shared.node, own_seq);
    Some(node)
}
