//! The network between peers: who may connect, the requests and responses, and what this node knows of each peer.
//!
//! There are two kinds of connection to a peer: append streams (one for entries, one for heartbeats), whose answers
//! come in order, and one call connection for everything small, so that a large append never delays a vote. A snapshot
//! has a connection of its own.

pub(crate) mod raft_network;

mod append;
mod calls;
pub(crate) mod client;
mod connect;
mod connection_limit;
pub(crate) mod framing;
mod handlers;
mod history;
pub mod messages;
mod presence;
mod rollback_guard;
mod server;
pub(crate) mod snapshot_receive;
mod snapshot_retry;
pub(crate) mod snapshot_send;

use std::future::Future;

pub(crate) use append::{Appender, STALL_TIMEOUT};
pub(crate) use client::Peer;
pub use client::{CallFailed, Current, Local, Peers, Security, Traffic};
pub(crate) use framing::LinkError;
pub use history::Conflict;
pub(crate) use history::History;
use messages::{
    AppendRequest, AppendResult, LeaderId, PeerCall, PeerReply, Purpose, SnapshotMeta, SnapshotResponse,
    TransferRequest, TransferResponse, Vote, VoteRequest, VoteResponse,
};
use openraft::base::BoxStream;
pub use rollback_guard::log_went_back;
pub use server::{ServeOptions, Timeouts, serve};

use super::types::SnapshotFiles;

/// This node has stopped, and handles no more requests.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Stopped(pub String);

/// Handles the requests of peers. The network has already checked who the peer is.
pub trait RequestHandler: Send + Sync + 'static {
    /// Whether `node` may open a connection for `purpose`. It is called again for every request on the connection, and
    /// must not block.
    ///
    /// A member may do everything but join. A node that holds a ticket may join ([`Purpose::Join`]). A removed node may
    /// do nothing. A node whose own log is still empty knows no members: it accepts any node of its cluster, which the
    /// certificate has proved.
    fn may_connect(&self, node: u64, purpose: Purpose) -> bool;

    /// Appends entries; answers come in order, and end after a conflict or a higher vote
    /// (`Raft::stream_append`).
    fn append(
        &self,
        from: u64,
        requests: BoxStream<'static, AppendRequest>,
    ) -> BoxStream<'static, Result<AppendResult, Stopped>>;

    /// The candidate that this node voted for last, or the leader that it has accepted since. It must not block.
    fn followed_leader(&self) -> Option<LeaderId>;

    /// A candidate asks for this node's vote.
    fn vote(&self, request: VoteRequest) -> impl Future<Output = Result<VoteResponse, Stopped>> + Send;

    /// A candidate asks whether it would get this node's vote.
    fn pre_vote(&self, request: VoteRequest) -> impl Future<Output = Result<VoteResponse, Stopped>> + Send;

    /// The leader asks this node to take over leadership.
    fn transfer_leader(
        &self,
        request: TransferRequest,
    ) -> impl Future<Output = Result<TransferResponse, Stopped>> + Send;

    /// A whole snapshot has arrived, complete and synced to disk. The callee owns the directory.
    fn install_snapshot(
        &self,
        vote: Vote,
        meta: SnapshotMeta,
        files: SnapshotFiles,
    ) -> impl Future<Output = Result<SnapshotResponse, Stopped>> + Send;

    /// Handles every other call. The future is dropped when the caller's deadline has passed.
    fn call(&self, from: u64, call: PeerCall) -> impl Future<Output = PeerReply> + Send;
}
