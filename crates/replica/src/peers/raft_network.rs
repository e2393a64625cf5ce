//! Implements openraft's network traits on top of the peer transport.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use futures_util::{Stream, StreamExt as _, TryStreamExt as _, stream};
use openraft::base::{BoxFuture, BoxStream};
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Timeout, Unreachable};
use openraft::network::{
    Backoff, NetBackoff, NetSnapshot, NetStreamAppend, NetTransferLeader, NetVote, RPCOption, RPCTypes,
    RaftNetworkFactory,
};
use openraft::raft::VoteRequest;
use openraft::{OptionalSend, alias};
use tokio::time::{Instant, timeout};

use super::messages::{
    AppendRequest, AppendResult, RequestBody, ResponseBody, RpcError, SnapshotResponse, TransferRequest,
    TransferResponse, Vote, VoteResponse,
};
use super::snapshot_retry::Retries;
use super::{Appender, CallError, LinkError, Peer, Peers, STALL_TIMEOUT, commit_notices};
use crate::host;
use crate::types::undocumented::PanicAlarm;
use crate::types::{Member, SnapshotFiles, TypeConfig};

/// Initial backoff after openraft fails to reach a peer. It doubles each time.
const FIRST_BACKOFF: Duration = Duration::from_millis(20);
/// Maximum backoff. It is short enough that a returning peer hears from its leader before it starts an election.
const MAX_BACKOFF: Duration = Duration::from_millis(150);

/// openraft's client for one peer. openraft creates one for entries, one for heartbeats, and one per snapshot or vote.
/// Each opens its own append connection on demand, and all share the peer's call connection.
pub struct Network {
    peers: Peers,
    peer: Arc<Peer>,
    appender: Appender,
    /// The retry state; set once a snapshot transfer has failed.
    retries: Option<Retries>,
    /// Reports a panic of the openraft task that owns this client, when it is dropped during unwinding.
    _alarm: PanicAlarm,
}

impl RaftNetworkFactory<TypeConfig> for Peers {
    type Network = Network;

    async fn new_client(&mut self, target: u64, node: &Member) -> Network {
        let peer = self.get_or_add(target, node);
        let appender = Appender::new(self.clone(), Arc::clone(&peer));
        let alarm = PanicAlarm(Arc::clone(self.replication_panicked()));
        Network { peers: self.clone(), peer, appender, retries: None, _alarm: alarm }
    }

    // A separate client has a separate connection, so heartbeats never wait for entries.
    async fn new_heartbeat_client(&mut self, target: u64, node: &Member) -> Network {
        let mut network = self.new_client(target, node).await;
        network.appender.is_for_heartbeats = true;
        network
    }
}

/// The two ends of a connection, for error messages.
#[derive(Clone, Copy)]
struct Endpoints {
    id: u64,
    target: u64,
}

impl Endpoints {
    /// Converts the failure of an established connection. openraft retries immediately unless the peer is unreachable.
    fn rpc_error(self, error: &LinkError, action: RPCTypes) -> RpcError {
        match error {
            LinkError::Slow(_) => RPCError::Timeout(self.timeout(action, STALL_TIMEOUT)),
            LinkError::Closed | LinkError::Io(_) | LinkError::CertificateExpired(_) | LinkError::Unexpected => {
                RPCError::Network(NetworkError::new(error))
            }
            LinkError::Malformed(_)
            | LinkError::TooLong(_)
            | LinkError::Rejected(_)
            | LinkError::Paused
            | LinkError::TooOld(_)
            | LinkError::Conflict(_)
            | LinkError::OwnConflict(_)
            | LinkError::Replaced
            | LinkError::NotLoopback(_) => RPCError::Unreachable(Unreachable::new(error)),
        }
    }

    const fn timeout(self, action: RPCTypes, timeout: Duration) -> Timeout<TypeConfig> {
        Timeout { action, id: self.id, target: self.target, timeout }
    }
}

impl Network {
    fn endpoints(&self) -> Endpoints {
        Endpoints { id: self.peers.local().node, target: self.peer.node }
    }

    async fn request(&self, body: RequestBody, action: RPCTypes, within: Duration) -> Result<ResponseBody, RpcError> {
        self.peers.request(&self.peer, body, Instant::now() + within).await.map_err(|failed| match failed {
            CallError::Unreachable { .. } => RPCError::Unreachable(Unreachable::new(&failed)),
            CallError::Lost { .. } => RPCError::Network(NetworkError::new(&failed)),
            CallError::Deadline { .. } => RPCError::Timeout(self.endpoints().timeout(action, within)),
        })
    }

    /// Sends a heartbeat, and repeats it whenever another is due, until the first response arrives.
    async fn send_heartbeat(&mut self, heartbeat: AppendRequest) -> Result<AppendResult, RpcError> {
        let endpoints = self.endpoints();

        // The stream yields the heartbeat once at the start, and again whenever another one is due.
        let mut due = self.peers.heartbeats();
        due.mark_changed();
        let due = stream::unfold(due, |mut due| async move { due.changed().await.ok().map(|()| ((), due)) });
        let repeated = due.map(move |()| heartbeat.clone()).boxed();

        let mut session = self.appender.session(repeated).await.map_err(unreachable)?;
        let response = session.next().await.unwrap_or(Err(LinkError::Closed));
        response.map_err(|error| endpoints.rpc_error(&error, RPCTypes::AppendEntries))
    }

    async fn request_vote(&self, body: RequestBody, option: &RPCOption) -> Result<VoteResponse, RpcError> {
        match self.request(body, RPCTypes::Vote, option.hard_ttl()).await? {
            ResponseBody::Vote(response) => Ok(response),
            ResponseBody::Pong(_) | ResponseBody::Transfer(_) | ResponseBody::Reply(_) | ResponseBody::Failed(_) => {
                Err(unexpected())
            }
        }
    }
}

fn unreachable(error: LinkError) -> RpcError {
    RPCError::Unreachable(Unreachable::new(&error))
}

fn unexpected() -> RpcError {
    RPCError::Network(NetworkError::new(&LinkError::Unexpected))
}

impl NetBackoff<TypeConfig> for Network {
    fn backoff(&self) -> Option<Backoff> {
        let doubling = std::iter::successors(Some(FIRST_BACKOFF), |wait| Some((*wait * 2).min(MAX_BACKOFF)));
        Some(Backoff::new(doubling))
    }
}

impl NetVote<TypeConfig> for Network {
    async fn vote(&mut self, rpc: VoteRequest<TypeConfig>, option: RPCOption) -> Result<VoteResponse, RpcError> {
        self.request_vote(RequestBody::Vote(rpc.into()), &option).await
    }

    async fn pre_vote(&mut self, rpc: VoteRequest<TypeConfig>, option: RPCOption) -> Result<VoteResponse, RpcError> {
        self.request_vote(RequestBody::PreVote(rpc.into()), &option).await
    }
}

impl NetTransferLeader<TypeConfig> for Network {
    async fn transfer_leader(&mut self, req: TransferRequest, option: RPCOption) -> Result<TransferResponse, RpcError> {
        let within = option.hard_ttl();
        match self.request(RequestBody::Transfer(req), RPCTypes::TransferLeader, within).await? {
            ResponseBody::Transfer(response) => Ok(response),
            ResponseBody::Pong(_) | ResponseBody::Vote(_) | ResponseBody::Reply(_) | ResponseBody::Failed(_) => {
                Err(unexpected())
            }
        }
    }
}

impl NetStreamAppend<TypeConfig> for Network {
    fn stream_append<'s, S>(
        &'s mut self,
        input: S,
        option: RPCOption,
    ) -> BoxFuture<'s, Result<BoxStream<'s, Result<AppendResult, RpcError>>, RpcError>>
    where
        S: Stream<Item = AppendRequest> + OptionalSend + Unpin + 'static,
    {
        Box::pin(async move {
            let endpoints = self.endpoints();
            // Connect only once there is something to send.
            let mut input = input.peekable();
            let first = Pin::new(&mut input).peek().await;
            let to_rpc_error = move |error: LinkError| endpoints.rpc_error(&error, RPCTypes::AppendEntries);

            if self.appender.is_for_heartbeats
                && let Some(heartbeat) = first.cloned()
            {
                // openraft leaves the timeout to the transport, and starts no other heartbeat until this one ends.
                let limit = option.hard_ttl();
                let response = timeout(limit, self.send_heartbeat(heartbeat)).await;
                let response = response
                    .map_err(|_elapsed| RPCError::Timeout(endpoints.timeout(RPCTypes::AppendEntries, limit)))?;
                return Ok(stream::iter([response]).boxed());
            }

            // This client sends entries. Requests that only announce a commit are merged into the next one, and the
            // stream is interrupted if a slow peer keeps the log from being purged for too long.
            let input = commit_notices::coalesce(input, Arc::clone(&self.peer.awaits_commit)).boxed();
            let mut interrupted = Box::pin(self.peer.entries_interrupted.notified());
            let mut session = self.appender.session(input).await.map_err(unreachable)?;
            let responses = stream::poll_fn(move |context| {
                if interrupted.as_mut().poll(context).is_ready() {
                    return Poll::Ready(session.abort());
                }
                session.poll_next_unpin(context)
            });
            Ok(responses.map_err(to_rpc_error).boxed())
        })
    }
}

impl NetSnapshot<TypeConfig> for Network {
    type SnapshotData = SnapshotFiles;

    /// Sends the snapshot. This takes ownership of the directory and removes it afterwards, even after a failure.
    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: alias::SnapshotOf<TypeConfig, SnapshotFiles>,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse, StreamingError<TypeConfig>> {
        let files = snapshot.snapshot;
        let attempt = async {
            let sent = self.peers.send_snapshot(&self.peer, vote, snapshot.meta, &files).await;
            drop(files);
            match sent {
                Ok(response) => Ok(response),
                Err(error) => {
                    let retries = self.retries.get_or_insert_with(|| Retries::new(Arc::clone(&self.peer)));
                    retries.wait(&self.peers, &error).await;
                    Err(StreamingError::Unreachable(Unreachable::new(&error)))
                }
            }
        };

        host::select! {
            closed = cancel => Err(StreamingError::Closed(closed)),
            sent = attempt => sent,
        }
    }
}
