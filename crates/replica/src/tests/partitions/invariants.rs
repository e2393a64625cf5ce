//! Invariants that must hold on each node at all times, and across nodes at the end of a run.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::rc::Rc;
use std::time::Duration;

use futures_util::future::try_join_all;
use openraft::async_runtime::WatchReceiver as _;
use tokio::time::{sleep, timeout};

use super::testbed::{POLL_INTERVAL, Testbed};
use crate::Status;
use crate::apply::journal::{POSITION_KEY, Position};
use crate::cluster::successor::Transfer;
use crate::host::disk::HANGS;
use crate::store::StateDb;
use crate::tests::fixture::Node;

/// How often the nodes are looked at.
const INTERVAL: Duration = Duration::from_millis(250);

/// Returns as soon as a node breaks an invariant. Adds each change of a node's status to the trace.
pub(super) async fn watch(testbed: &Testbed) -> String {
    let mut described = BTreeMap::new();
    let mut checked_purges = BTreeMap::new();
    loop {
        let nodes = testbed.all_running();
        for node in &nodes {
            let description = describe(node);
            if described.insert(node.id, description.clone()).as_ref() != Some(&description) {
                testbed.note(&description);
            }
            let checked = check_failure(testbed, node)
                .and_then(|()| check_purge(node, &mut checked_purges))
                .and_then(|()| check_transfers(testbed, node));
            if let Err(broken) = checked {
                return broken;
            }
        }

        if let Err(broken) = try_join_all(nodes.into_iter().map(check_order)).await {
            return broken;
        }
        sleep(INTERVAL).await;
    }
}

fn describe(node: &Node) -> String {
    let Status { term, leader, quorum_lost, problem, rejected, .. } = node.replica.status();
    let mut parts = vec![format!("node {}: term {term}, leader {leader:?}", node.id)];
    if quorum_lost.is_some() {
        parts.push("no quorum".to_owned());
    }
    if !rejected.is_empty() {
        parts.push(format!("rejects {rejected:?}"));
    }
    if let Some(index) = node.cluster.shared().ok().and_then(|shared| shared.storage.snapshots.installed()) {
        parts.push(format!("installed a snapshot up to entry {index}"));
    }
    parts.extend(problem);
    parts.join(", ")
}

/// Checks that a node stops only because of a full disk, a conflict after a rollback, or a rescue.
fn check_failure(testbed: &Testbed, node: &Node) -> Result<(), String> {
    let Some(reason) = node.failure() else { return Ok(()) };
    let has_conflict = testbed.has_rolled_back.get() && node.dir.join("conflict").exists();
    let obeys_notice = testbed.expects_rescue_notice.get() && reason.contains("was given up");
    if has_conflict || obeys_notice || testbed.machine(node.id).process.disk.has_refused_a_write() {
        return Ok(());
    }
    Err(format!("node {} has failed: {reason}", node.id))
}

/// Checks that a leader that is not stopping gives up only for a successor that can win. A fault that the nodes have had
/// no time to notice may still defeat the successor, and then only the time limits apply.
fn check_transfers(testbed: &Testbed, node: &Node) -> Result<(), String> {
    let Ok(shared) = node.cluster.shared() else { return Ok(()) };
    let transfers = std::mem::take(&mut *shared.transfers.lock());
    let conditions = testbed.conditions.borrow();
    let works = |id: u64| !testbed.machine(id).is_down && conditions.sync_time(id) != HANGS;

    for Transfer { at, successor, voters } in transfers {
        testbed.note(&format!("node {} gave up for node {successor}", node.id));
        testbed.transferred_at.set(Some(at));
        let is_reached = |id: u64| conditions.can_connect(successor, id) && testbed.unannounced.get() != Some(id);
        let votes = voters.iter().filter(|&&id| works(id) && (id == successor || is_reached(id))).count();
        let can_win = works(successor) && votes * 2 > voters.len();
        if !can_win && at >= testbed.noticed_at.get() {
            return Err(format!("node {} gave up for node {successor}, which cannot win", node.id));
        }
    }
    Ok(())
}

/// Checks that the files of the state database cover all purged entries, whatever the node believes it has flushed.
fn check_purge(node: &Node, checked: &mut BTreeMap<u64, u64>) -> Result<(), String> {
    let Some(raft) = node.cluster.shared().ok().and_then(|shared| shared.raft()) else { return Ok(()) };
    let Some(purged) = raft.metrics().borrow_watched().purged else { return Ok(()) };
    if checked.insert(node.id, purged.index) == Some(purged.index) {
        return Ok(());
    }

    let db = StateDb::open_read_only(&node.cluster.parts().storage.dirs.state()).expect("a state database");
    let position = db.meta(POSITION_KEY).expect("a readable database");
    let flushed = position.and_then(|bytes| Position::decode(&bytes).expect("a position").log);
    if flushed < Some(purged) {
        return Err(format!("node {} has purged {purged}, but its files end at {flushed:?}", node.id));
    }
    Ok(())
}

async fn check_order(node: Rc<Node>) -> Result<(), String> {
    match positions(&node).await {
        Some(positions) if !positions.is_sorted() => {
            Err(format!("node {}: purged, flushed, applied and committed are out of order: {positions:?}", node.id))
        }
        Some(_) | None => Ok(()),
    }
}

/// The last purged, flushed, applied and committed entry; `None` if the node does not say. They only grow, so reading
/// them in this order needs no lock.
async fn positions(node: &Node) -> Option<[u64; 4]> {
    let shared = node.cluster.shared().ok()?;
    let raft = shared.raft()?;
    let purged = raft.metrics().borrow_watched().purged.map_or(0, |log| log.index);
    let flushed = *shared.storage.flusher.flushed.borrow();
    let applied = shared.storage.journal.position().log.map_or(0, |log| log.index);
    // openraft does not answer while it waits for a sync of its vote.
    let committed = raft.with_raft_state(|state| state.local_committed().map_or(0, |log| log.index));
    Some([purged, flushed, applied, timeout(POLL_INTERVAL, committed).await.ok()?.ok()?])
}

/// What the nodes hold for requests and transfers, apart from what is zero. An idle cluster holds nothing.
pub(super) fn held(testbed: &Testbed) -> Vec<String> {
    let of_node = |node: Rc<Node>| {
        let shared = node.cluster.parts();
        let entries = |dir: PathBuf| std::fs::read_dir(dir).into_iter().flatten().flatten();
        let sent = entries(shared.storage.dirs.snapshots())
            .filter(|dir| dir.file_name().to_string_lossy().starts_with("sent"));
        let counts = [
            ("forwarded batches", shared.proposals.forwarded_count()),
            ("waiting writes", shared.waiters.count()),
            ("bytes of waiting writes", shared.waiters.bytes()),
            ("snapshot errors", shared.peers.snapshot_errors().len()),
            ("snapshots to send", sent.count()),
            ("received snapshots", entries(shared.storage.dirs.received()).count()),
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
    testbed.ids().into_iter().try_for_each(|id| {
        let node = testbed.node(id);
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
        testbed.note(&format!("all journals have the digest {:02x?} at record {seq}", &digests[0][..8]));
        return Ok(());
    }
    Err(format!("the journals differ at record {seq}: {digests:02x?}"))
}
