//! Everything that relies on behavior which openraft does not document. `tests/log/undocumented.rs` has a test for each
//! assumption.
//!
//! For some time after a leader's last message (openraft's own lease), openraft neither campaigns nor votes for another
//! node, unless the leader is transferring leadership. This crate has its own, shorter timers, so the first two
//! functions pretend that there is such a transfer. That is safe only because no read relies on a lease.

use std::sync::Arc;

use openraft::Raft;
use openraft::alias::VoteOf;
use openraft::errors::Fatal;
use openraft::raft::{TransferLeaderRequest, VoteRequest, VoteResponse};
use openraft::storage::RaftStateMachine;
use tokio::sync::Notify;

use super::TypeConfig;

type Vote = VoteOf<TypeConfig>;

/// Ends the lease of a follower's leader, so that the follower can ask for pre-votes.
///
/// Assumes that openraft accepts a transfer from the leader to itself, which elects nobody.
pub(crate) async fn end_lease<M: RaftStateMachine<TypeConfig>>(
    raft: &Raft<TypeConfig, M>,
    leader: Vote,
) -> Result<(), Fatal<TypeConfig>> {
    let transfer = TransferLeaderRequest::new(leader, leader.leader_id.node_id, None);
    raft.handle_transfer_leader(transfer).await.map(|_queued| ())
}

/// Decides a vote by term and log alone, unless this node's own vote is no longer `current`.
///
/// Assumes that a request may claim a transfer that the leader never began, even if this node is that leader.
pub(crate) async fn vote_despite_lease<M: RaftStateMachine<TypeConfig>>(
    raft: &Raft<TypeConfig, M>,
    current: Vote,
    request: VoteRequest<TypeConfig>,
) -> Result<VoteResponse<TypeConfig>, Fatal<TypeConfig>> {
    let response = raft.vote(VoteRequest { leadership_transfer_from: Some(current), ..request }).await;
    response.map_err(|error| error.into_fatal().unwrap_or(Fatal::Stopped))
}

/// Waits until openraft has seen all earlier requests made through `Raft::trigger`, such as a purge of the log.
///
/// Assumes that triggers and reads of the state are handled in the order of their submission.
pub(crate) async fn wait_for_triggers<M: RaftStateMachine<TypeConfig>>(
    raft: &Raft<TypeConfig, M>,
) -> Result<(), Fatal<TypeConfig>> {
    raft.with_raft_state(|_| ()).await
}

/// Returns false if `vote` only marks the previous vote as committed, which does not change whom this node voted for.
///
/// Assumes that a node which restarts without that mark accepts its own log, and follows the leader again.
pub(crate) fn must_be_durable(vote: Vote, previous: Option<Vote>) -> bool {
    !vote.committed || previous != Some(Vote { committed: false, ..vote })
}

/// A part of each network client that reports a panic in a replication task, because openraft does not watch those.
///
/// Assumes that such a task owns its client, and so drops it while unwinding.
pub(crate) struct PanicAlarm(pub Arc<Notify>);

impl Drop for PanicAlarm {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.0.notify_one();
        }
    }
}
