//! Handles requests from peers. This connects the peer transport to the rest of the replica.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::StreamExt;
use openraft::alias::SnapshotOf;
use openraft::base::BoxStream;
use tokio::sync::mpsc;

use super::report;
use super::shared::{Raft, Shared};
use crate::apply::{delta, snapshot};
use crate::cluster::election::Elections;
use crate::cluster::{clock_sync, history, members};
use crate::log::LogHandle;
use crate::peers::messages::{
    AppendRequest, AppendResult, LeaderId, PeerCall, PeerReply, Purpose, SnapshotMeta, SnapshotResponse,
    TransferRequest, TransferResponse, Vote, VoteRequest, VoteResponse,
};
use crate::peers::{HandlerError, RequestHandler};
use crate::read::leadership;
use crate::types::{DeltaBase, Phase, SnapshotFiles, TypeConfig};
use crate::write::batcher::Attempt;
use crate::{Unavailable, host};

/// The handler of peer requests.
pub(crate) struct PeerRequests {
    shared: Arc<Shared>,
    log: LogHandle,
}

impl PeerRequests {
    /// Creates a handler for the given replica.
    #[must_use]
    pub(crate) const fn new(shared: Arc<Shared>, log: LogHandle) -> PeerRequests {
        PeerRequests { shared, log }
    }

    fn raft(&self) -> Result<&Raft, HandlerError> {
        // When the node fails, openraft keeps running for a moment. It must not vote during that time.
        if let Phase::Failed(reason) = &*self.shared.phase.borrow() {
            return Err(HandlerError(reason.clone()));
        }
        self.shared.raft().ok_or_else(|| HandlerError("it is starting".to_owned()))
    }

    fn elections(&self) -> Result<Elections<'_>, HandlerError> {
        Ok(Elections { shared: &self.shared, raft: self.raft()?, log: &self.log })
    }

    fn not_leader(&self) -> PeerReply {
        PeerReply::NotLeader { leader: self.shared.leadership.borrow().leader }
    }

    /// Tells a follower which log index it must apply before it serves a linearizable read.
    async fn read_index(&self, from: u64, followed_leader: LeaderId) -> PeerReply {
        if !clock_sync::allows_reads(&self.shared) {
            return PeerReply::Busy;
        }
        match leadership::read_index(&self.shared, Some((from, followed_leader))).await {
            Some(log_index) => {
                self.shared.peers.send_commit_now(from);
                PeerReply::ReadIndex { log_index }
            }
            None => self.not_leader(),
        }
    }

    /// Commits the encoded commands that a follower has forwarded.
    async fn propose(&self, from: u64, intents: Vec<Bytes>) -> PeerReply {
        if !self.shared.leads() {
            return self.not_leader();
        }
        // An idle follower sends an empty batch every second, only to check whether the leader's queue has room.
        if !intents.is_empty() {
            self.shared.counters.forwarded();
        }

        match self.shared.proposals.forwarded(intents).await {
            Some(Attempt::Committed) => {
                self.shared.peers.send_commit_now(from);
                PeerReply::Proposed
            }
            Some(Attempt::NotProposed) => self.not_leader(),
            Some(Attempt::Unclear) => PeerReply::Unclear,
            None => PeerReply::Busy,
        }
    }
}

/// Converts the result of a membership change into the reply for the node that requested it.
fn change_reply(result: Result<(), Unavailable>, shared: &Shared) -> PeerReply {
    match result {
        Ok(()) => PeerReply::Done,
        Err(Unavailable::NoLeader) => PeerReply::NotLeader { leader: shared.leadership.borrow().leader },
        Err(Unavailable::Busy) => PeerReply::Busy,
        Err(Unavailable::Unknown | Unavailable::ResultLost(_) | Unavailable::NotServing(_)) => PeerReply::Unclear,
        Err(error) => PeerReply::Refused(error.to_string()),
    }
}

impl RequestHandler for PeerRequests {
    fn may_connect(&self, node: u64, purpose: Purpose) -> bool {
        let published = self.shared.published.newest();
        let state = &published.state;
        if state.nodes.by_id.get(&node).is_some_and(|node| node.removed.is_some()) {
            return false;
        }
        // A ticket is the permission for a new node to join under this id.
        if matches!(purpose, Purpose::Join) {
            return state.nodes.tickets.contains_key(&node) || state.nodes.by_id.contains_key(&node);
        }

        // A node that may have joined after this node's last applied entry is accepted, because it may be the leader by
        // now. If a lagging node relied on its outdated member list, no leader could bring it up to date.
        let may_have_joined_since = node >= state.nodes.next || state.nodes.tickets.contains_key(&node);
        let members = &published.membership;
        may_have_joined_since || members.get_node(&node).is_some() || state.nodes.by_id.contains_key(&node)
    }

    fn followed_leader(&self) -> Option<LeaderId> {
        // A leader counts this response as a confirmation for its reads. This node must confirm nothing until the
        // startup check for lost data has passed, and `raft()` returns `None` until then.
        self.shared.raft()?;
        self.log.voted_leader()
    }

    fn append(
        &self,
        _from: u64,
        requests: BoxStream<'static, AppendRequest>,
    ) -> BoxStream<'static, Result<AppendResult, HandlerError>> {
        let raft = match self.raft() {
            Ok(raft) => raft,
            Err(stopped) => return Box::pin(futures_util::stream::iter([Err(stopped)])),
        };

        let shared = Arc::clone(&self.shared);
        let log = self.log.clone();
        // End the stream at the first request that contradicts an entry which this node has applied.
        let requests = requests.take_while(move |request| {
            shared.succession.note_leader(request.vote.leader_id.term);
            let entries = request.prev_log_id.into_iter().chain(request.entries.iter().map(|entry| entry.log_id));
            std::future::ready(history::accepts_entries(&shared, &log, &request.vote, entries))
        });
        Box::pin(raft.stream_append(requests).map(|result| result.map_err(|fatal| HandlerError(fatal.to_string()))))
    }

    async fn vote(&self, request: VoteRequest) -> Result<VoteResponse, HandlerError> {
        self.elections()?.vote(request).await.map_err(|error| HandlerError(error.to_string()))
    }

    async fn pre_vote(&self, request: VoteRequest) -> Result<VoteResponse, HandlerError> {
        self.elections()?.pre_vote(request).await.map_err(|error| HandlerError(error.to_string()))
    }

    async fn transfer_leader(&self, request: TransferRequest) -> Result<TransferResponse, HandlerError> {
        self.shared.succession.note_transfer(request.from_leader().leader_id.term);
        self.raft()?.handle_transfer_leader(request).await.map_err(|error| HandlerError(error.to_string()))
    }

    async fn install_snapshot(
        &self,
        vote: Vote,
        meta: SnapshotMeta,
        files: SnapshotFiles,
    ) -> Result<SnapshotResponse, HandlerError> {
        if !history::accepts_entries(&self.shared, &self.log, &vote, meta.last_log_id) {
            return Err(HandlerError("the snapshot conflicts with entries that this node has applied".to_owned()));
        }
        if !files.is_verified
            && let Err(reason) = snapshot::verify(&self.shared.published, files.dir.clone()).await
        {
            tracing::warn!(%reason, "rejected a snapshot");
            return Err(HandlerError(reason.to_string()));
        }

        let snapshot = SnapshotOf::<TypeConfig, SnapshotFiles> { meta, snapshot: files };
        self.raft()?.install_full_snapshot(vote, snapshot).await.map_err(|fatal| HandlerError(fatal.to_string()))
    }

    async fn check_room(&self, bytes: u64) -> io::Result<()> {
        let shared = Arc::clone(&self.shared);
        host::file_io(move || delta::check_room(&shared.storage, bytes)).await
    }

    fn delta_base(&self) -> Option<DeltaBase> {
        delta::base(&self.shared.storage, &self.shared.published)
    }

    async fn receive_delta(&self, base: DeltaBase, chunks: mpsc::Receiver<Bytes>) -> io::Result<SnapshotFiles> {
        delta::receive(Arc::clone(&self.shared), base, chunks).await
    }

    async fn call(&self, from: u64, call: PeerCall) -> PeerReply {
        match call {
            PeerCall::Propose { intents } => self.propose(from, intents).await,
            PeerCall::ReadIndex { followed_leader } => self.read_index(from, followed_leader).await,
            PeerCall::Join { node, secret, member } if node == from => {
                members::join(&self.shared, node, secret, member).await
            }
            PeerCall::Join { node, secret, member }
                if self.shared.published.newest().membership.get_node(&from).is_some() =>
            {
                members::join_as_leader(&self.shared, node, &secret, member).await
            }
            // Only members may forward joins. The sender may be a member that this node does not know yet, so let it
            // retry.
            PeerCall::Join { .. } => PeerReply::Busy,
            PeerCall::Status => {
                self.shared.peer_reports.reached_by(from);
                PeerReply::Status(report::own_status(&self.shared))
            }
            PeerCall::Report => {
                self.shared.peer_reports.reached_by(from);
                PeerReply::Report(Box::new(report::own(&self.shared)))
            }
            PeerCall::Compare(theirs) => match self.shared.peers.history().compare(from, &theirs).await {
                Some(own) => PeerReply::Compared(Box::new(own)),
                None => PeerReply::Busy,
            },
            PeerCall::Includes(theirs) => {
                PeerReply::Includes(history::includes(&self.shared, &self.log, *theirs).await)
            }
            PeerCall::Members(change) => {
                change_reply(members::change_as_leader(&self.shared, change).await, &self.shared)
            }
        }
    }
}
