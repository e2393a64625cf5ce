//! Stops this node if its data cannot be part of the cluster's history. `peers::history` explains how that is detected.
//!
//! A disk that was emptied or rolled back to an older copy breaks Raft's guarantee that all nodes share one history.
//! Peers compare theirs in the greeting, and every second. The reason for a stop (the *verdict*) is stored in the data
//! directory's `conflict` file, which keeps the node from starting again.
//!
//! The other nodes report the conflict until they restart, and then only list the stopped node as down.

mod local;
pub(crate) mod poll;

use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use local::history;
use quartermaster_system::durable;

use crate::log::LogHandle;
use crate::node::shared::{Dirs, Raft, Shared};
use crate::node::start::StartError;
use crate::peers::history::{AppliedPosition, Conflict};
use crate::peers::messages::{LogId, Vote};
use crate::store::{Ballast, REPLACE};
use crate::types::Phase;

/// Supplies this node's data to the peer transport. `run` identifies this process.
pub(crate) fn announce(shared: &Arc<Shared>, log: &LogHandle, run: u64) {
    let data = local::Data { shared: Arc::downgrade(shared), log: log.downgrade(), run };
    shared.peers.history().set_data(data);
}

/// Returns true if this node's history is known to pass through the given position.
pub(crate) async fn includes(shared: &Arc<Shared>, log: &LogHandle, theirs: AppliedPosition) -> bool {
    let own = local::applied(shared);
    let log = log.downgrade();
    let read = local::read_journal(shared, move |shared| local::includes(shared, &log, &own, &theirs));
    read.await.flatten() == Some(true)
}

/// Returns false if this node must not help to elect a candidate, even itself, whose log ends at `last_log`.
///
/// A candidate that lacks an entry which another voter has applied can only win if a voter's disk was rolled back.
/// Until this node has caught up once, its own disk might be that one, so it withholds its vote. The node keeps
/// running, because a missing entry does not prove a rollback: even the leader that wrote the entry may have lost power
/// before it synced it.
pub(crate) fn may_elect(shared: &Shared, last_log: Option<LogId>) -> bool {
    if shared.has_served.load(Ordering::Relaxed) {
        return true;
    }

    let membership = Arc::clone(&shared.published.newest().membership);
    membership.voter_ids().all(|voter| shared.peers.history().applied_by(voter) <= last_log)
}

/// Returns false if one of the leader's entries contradicts what this node has applied, and then exchanges no Raft
/// messages with that leader for a few seconds. Without this check, openraft would skip or replace the applied entries.
/// The comparison of summaries usually detects the conflict earlier.
pub(crate) fn accepts_entries(
    shared: &Shared,
    log: &LogHandle,
    leader: &Vote,
    entries: impl IntoIterator<Item = LogId>,
) -> bool {
    let Some(applied) = shared.published.newest().log else { return true };

    // Log ids compare by term and leader first. Within one history, that order agrees with the order of their indexes.
    // For example, an entry of term 3 at index 8 contradicts an applied entry of term 2 at index 10.
    let contradicts = |entry: LogId| {
        (entry.index <= applied.index && entry > applied) || (entry.index >= applied.index && entry < applied)
    };

    // A contradiction is ignored if this node knows of a newer leader. The deposed one may have entries that were never
    // committed, and openraft rejects its request anyway.
    if !entries.into_iter().any(contradicts) || Some(leader.leader_id) < log.voted_leader() {
        return true;
    }
    shared.peers.history().suspend(leader.leader_id.node_id, Conflict::Diverged);
    false
}

/// Stops this node permanently when a peer's history proves that this node has lost data. If this node is the only
/// voter, it would otherwise go on acknowledging writes that the real cluster never sees.
pub(crate) async fn stop_on_conflict(shared: Arc<Shared>, raft: Raft, log: LogHandle) {
    let mut evidence = shared.peers.history().evidence();
    evidence.mark_changed();
    while evidence.changed().await.is_ok() {
        let Some((peer, theirs)) = evidence.borrow_and_update().clone() else { continue };

        // The greeting used openraft's metrics, which can lag. Check again with its current state before stopping the
        // node.
        let newest = raft.with_raft_state(|state| Arc::clone(state.membership_state.effective())).await;
        let Ok(newest) = newest else { return };
        let Some(conflict) = history(&shared, log.last().is_some(), &newest).has_lost(shared.node, &theirs) else {
            continue;
        };
        return stop_for_lost_data(&shared, peer, &conflict.to_string());
    }
}

fn stop_for_lost_data(shared: &Shared, peer: u64, reason: &str) {
    let dir = shared.storage.dirs.root.display();
    let advice = "If the node's own disk is not mounted, mount it; otherwise";
    stop(shared, &format!("node {peer} rejects the data in {dir}: {reason}. {advice} {REPLACE}"));
}

fn stop_for_majority(shared: &Shared, majority: &BTreeSet<u64>) {
    let nodes: Vec<String> = majority.iter().map(u64::to_string).collect();
    let reason = format!(
        "a majority of the voters (nodes {}) agree on a history that differs from the one in {}, which ends at record \
         {}. If their disks were rolled back, this may be the only copy of acknowledged writes: keep it, and see \
         \"Conflicting histories\" in docs/operate/rollback.md",
        nodes.join(", "),
        shared.storage.dirs.root.display(),
        local::applied(shared).seq,
    );
    stop(shared, &reason);
}

/// Stores the verdict and stops the node. This blocks the replica's thread, so that the node casts no vote in between.
fn stop(shared: &Shared, reason: &str) {
    if matches!(*shared.phase.borrow(), Phase::Failed(_)) && shared.storage.dirs.conflict().exists() {
        return;
    }

    // Without the file, a restarted node would vote again until it meets a peer that has the evidence.
    let store = || durable::replace(&shared.storage.dirs.conflict(), reason.as_bytes(), durable::PUBLIC);
    // The ballast is reserved disk space, which lets this write succeed on a full disk.
    if let Err(error) = Ballast::of(&shared.storage.dirs.root).lend(store) {
        tracing::error!(%error, "cannot record the conflict in the data directory");
    }
    shared.fail(reason);
}

/// Returns an error if a node was stopped for a conflict in this data directory.
pub(crate) fn check_no_conflict(dirs: &Dirs) -> Result<(), StartError> {
    let path = dirs.conflict();
    match quartermaster_types::text::read(&path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        Err(error) => Err(StartError::Other(format!("cannot read {}: {error}", path.display()))),
        Ok(reason) => Err(StartError::Other(format!(
            "{reason}. To keep this data instead, stop the other nodes permanently and run `quartermaster cluster \
             rescue`. This verdict is stored in {}",
            path.display()
        ))),
    }
}
