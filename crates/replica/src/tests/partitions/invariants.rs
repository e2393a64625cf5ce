//! Invariants that must hold on each node at all times, and across nodes at the end of a run.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::try_join_all;
use tokio::time::{sleep, timeout};

use super::testbed::{POLL_INTERVAL, Testbed};
use crate::tests::fixture::Node;
use crate::{Phase, Status};

/// How often the nodes are looked at.
const INTERVAL: Duration = Duration::from_millis(250);

/// Returns as soon as a node has failed, or its positions are out of order. Notes in the timeline what the nodes say.
pub(super) async fn watch(testbed: &Testbed) -> String {
    let mut said = BTreeMap::new();
    loop {
        for node in testbed.running() {
            let Status { term, leader, quorum_lost, problem, .. } = node.replica.status();
            let quorum = if quorum_lost.is_some() { "no quorum" } else { "a quorum" };
            let problem = problem.map(|problem| format!(", {problem}")).unwrap_or_default();
            let says = format!("node {}: term {term}, leader {leader:?}, {quorum}{problem}", node.id);
            if said.insert(node.id, says.clone()).as_ref() != Some(&says) {
                testbed.note(&says);
            }
        }
        if let Err(broken) = try_join_all(testbed.running().iter().map(|node| check(node))).await {
            return broken;
        }
        sleep(INTERVAL).await;
    }
}

async fn check(node: &Node) -> Result<(), String> {
    if let Phase::Failed(reason) = &*node.cluster.phase().borrow() {
        return Err(format!("node {} has failed: {reason}", node.id));
    }
    match positions(node).await {
        Some(positions) if !positions.is_sorted() => {
            Err(format!("node {}: purged, flushed, applied and committed are out of order: {positions:?}", node.id))
        }
        Some(_) | None => Ok(()),
    }
}

/// The last purged, flushed, applied and committed entry; `None` if the node does not say. They only grow, so reading
/// them in this order needs no lock.
async fn positions(node: &Node) -> Option<[u64; 4]> {
    use openraft::async_runtime::WatchReceiver as _;
    let shared = node.cluster.shared().ok()?;
    let raft = shared.raft()?;
    let purged = raft.metrics().borrow_watched().purged.map_or(0, |log| log.index);
    let flushed = *shared.flusher.flushed.borrow();
    let applied = shared.journal.position().log.map_or(0, |log| log.index);
    // openraft does not answer while it waits for a sync of its vote.
    let committed = raft.with_raft_state(|state| state.local_committed().map_or(0, |log| log.index));
    Some([purged, flushed, applied, timeout(POLL_INTERVAL, committed).await.ok()?.ok()?])
}

/// What the nodes hold for requests and transfers, apart from what is zero. An idle cluster holds nothing.
pub(super) fn held(testbed: &Testbed) -> Vec<String> {
    let of_node = |node: Rc<Node>| {
        let shared = node.cluster.parts();
        let entries = |dir: PathBuf| std::fs::read_dir(dir).into_iter().flatten().flatten();
        let sent = entries(shared.dirs.snapshots()).filter(|dir| dir.file_name().to_string_lossy().starts_with("sent"));
        let counts = [
            ("forwarded batches", shared.proposals.forwarded_count()),
            ("waiting writes", shared.waiters.count()),
            ("bytes of waiting writes", shared.waiters.bytes()),
            ("snapshot errors", shared.peers.snapshot_errors().len()),
            ("snapshots to send", sent.count()),
            ("received snapshots", entries(shared.dirs.received()).count()),
        ];
        let id = node.id;
        counts
            .into_iter()
            .filter(|(_, count)| *count > 0)
            .map(move |(what, count)| format!("node {id}: {count} {what}"))
    };
    testbed.running().into_iter().flat_map(of_node).collect()
}

/// Checks that nodes that have ended count no connections and no requests.
pub(super) fn check_released(testbed: &Testbed) -> Result<(), String> {
    testbed.running().iter().try_for_each(|node| {
        let shared = node.cluster.parts();
        match (shared.peers.incoming_count(), shared.proposals.forwarded_count()) {
            (0, 0) => Ok(()),
            counts => Err(format!("node {} has ended, and counts connections and batches: {counts:?}", node.id)),
        }
    })
}

/// Checks that all nodes have the same journal, up to the last record that any has applied. Waits for those that lag.
pub(super) async fn check_digests(testbed: &Testbed) -> Result<(), String> {
    let nodes = testbed.running();
    let seq = nodes.iter().map(|node| node.applied_seq()).max().expect("there are nodes");
    let mut digests = Vec::new();
    for node in &nodes {
        digests.push(loop {
            match node.replica.digest_at(seq).await {
                Ok(Some(digest)) => break digest,
                Ok(None) | Err(_) => sleep(POLL_INTERVAL).await,
            }
        });
    }
    if digests.iter().all(|digest| *digest == digests[0]) {
        return Ok(());
    }
    Err(format!("the journals differ at record {seq}: {digests:02x?}"))
}
