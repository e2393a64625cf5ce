//! Describes this node's history to its peers, and stops the node if a peer's history shows that it has lost data.

use std::io::ErrorKind;
use std::sync::{Arc, OnceLock};

use openraft::alias::StoredMembershipOf;
use openraft::async_runtime::WatchReceiver as _;
use quartermaster_core::domain::name::Hash;
use quartermaster_core::domain::rules::Rules;

use crate::log::LogHandle;
use crate::node::shared::{Dirs, Raft, Shared};
use crate::node::start::StartError;
use crate::peers::History;
use crate::store::{REPLACE, durable};
use crate::types::TypeConfig;

/// Supplies this node's history to the peer transport, which sends it in every greeting.
pub(crate) fn announce(shared: &Arc<Shared>, log: LogHandle) {
    let has_entries = log.entries_probe();
    // Weak, because `shared` owns the closure.
    let weak = Arc::downgrade(shared);
    let bootstrap = OnceLock::new();
    shared.peers.history().set_source(move || {
        let Some(shared) = weak.upgrade() else { return History::default() };
        let bootstrap =
            bootstrap.get().copied().or_else(|| bootstrap_mark(&shared).map(|mark| *bootstrap.get_or_init(|| mark)));
        // Use the metrics, because openraft does not respond while it saves a vote. They are empty right after startup.
        let newest = shared.raft().map(|raft| Arc::clone(&raft.server_metrics().borrow_watched().membership_config));
        let applied = Arc::clone(&shared.published.newest().membership);
        let newest = newest.filter(|newest| newest.log_id() >= applied.log_id()).unwrap_or(applied);
        history(&shared, has_entries(), bootstrap, &newest)
    });
}

fn bootstrap_mark(shared: &Shared) -> Option<Hash> {
    if shared.published.newest().state.heads.seq == 0 {
        return None;
    }
    shared.journal.get(1).ok().flatten().map(|first| first.digest)
}

/// `newest` is the last membership in the log, committed or not.
fn history(
    shared: &Shared,
    has_entries: bool,
    bootstrap: Option<Hash>,
    newest: &StoredMembershipOf<TypeConfig>,
) -> History {
    let published = shared.published.newest();
    let index = |membership: &StoredMembershipOf<TypeConfig>| membership.log_id().map(|id| id.index);
    // After a crash, a node's applied position may be lower than before. However, a final configuration with several
    // voters always follows a committed joint configuration, so it counts as evidence even if it has not been applied
    // yet.
    let has_several_voters = matches!(&newest.membership().get_joint_config()[..], [voters] if voters.len() > 1);
    History {
        bootstrap,
        has_log: has_entries || published.log.is_some(),
        is_strict: published.state.rules.requires_founding_mark(),
        voters: newest.voter_ids().collect(),
        membership: index(if has_several_voters { newest } else { &published.membership }),
        only_voter_at: index(newest).filter(|_| newest.voter_ids().eq([shared.node])),
    }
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
        let Some(conflict) =
            history(&shared, log.last().is_some(), bootstrap_mark(&shared), &newest).has_lost(shared.node, &theirs)
        else {
            continue;
        };
        let reason = format!(
            "node {peer} rejects the data in {}: {conflict}. If the node's own disk is not mounted, mount it; otherwise \
             {REPLACE}",
            shared.dirs.root.display()
        );
        // Without the file, a restarted node would serve again until the next peer connects.
        if let Err(error) = durable::replace(&shared.dirs.conflict(), reason.as_bytes(), durable::PUBLIC) {
            tracing::error!(%error, "cannot record the conflict in the data directory");
        }
        return shared.fail(&reason);
    }
}

/// Returns an error if [`stop_on_conflict`] has stopped a node in this data directory.
pub(crate) fn check_no_conflict(dirs: &Dirs) -> Result<(), StartError> {
    let path = dirs.conflict();
    match quartermaster_types::text::read(&path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        Err(error) => Err(StartError::Other(format!("cannot read {}: {error}", path.display()))),
        Ok(reason) => Err(StartError::Other(format!(
            "{reason}. To keep this data instead, stop the other nodes permanently and delete {}",
            path.display()
        ))),
    }
}
