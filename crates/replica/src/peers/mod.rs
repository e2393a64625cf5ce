//! The transport between peers: authentication, requests and responses, and per-peer state.
//!
//! There are two main kinds of connection to a peer: append streams (one for entries, one for heartbeats), whose
//! responses arrive in order, and one RPC connection for all small requests (*calls*), so that a large append never
//! delays a vote. Each snapshot gets its own connection.
//!
//! A connection begins with the *greeting*, which names the cluster and both nodes. In it, the nodes agree on a
//! *message set*, which is a version of the peer protocol, and compare their histories to detect a rolled-back disk.
//!
//! An append request carries Raft log entries from the leader to a follower. A *session* is one stream of such requests
//! from openraft.

pub(crate) mod raft_network;

mod addresses;
mod append;
mod blockage;
mod calls;
pub(crate) mod client;
mod commit_notices;
mod connect;
mod connection_limit;
pub(crate) mod framing;
mod handlers;
pub(crate) mod history;
pub mod messages;
mod presence;
mod rescue_notices;
mod rollback_guard;
mod server;
pub(crate) mod snapshot_progress;
pub(crate) mod snapshot_receive;
mod snapshot_retry;
pub(crate) mod snapshot_send;

use std::future::Future;
use std::io;

pub(crate) use append::{Appender, STALL_TIMEOUT};
use bytes::Bytes;
pub(crate) use client::Peer;
pub use client::{CallError, LocalNode, Peers, ReloadableConfig, Security, Traffic};
pub(crate) use framing::LinkError;
pub use history::Conflict;
use messages::{
    AppendRequest, AppendResult, LeaderId, PeerCall, PeerReply, Purpose, SnapshotMeta, SnapshotResponse,
    TransferRequest, TransferResponse, Vote, VoteRequest, VoteResponse,
};
use openraft::base::BoxStream;
pub(crate) use server::{ServeOptions, Timeouts, serve};
use tokio::sync::mpsc;

use super::types::{DeltaBase, SnapshotFiles};

/// The error returned when this node has stopped and handles no more requests.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct HandlerError(pub String);

/// Handles requests from peers. The transport has already authenticated the peer.
pub trait RequestHandler: Send + Sync + 'static {
    /// Returns true if `node` may open a connection for `purpose`. It is called again for every request on the
    /// connection, and must not block.
    ///
    /// A member may do everything except join. A node that holds a ticket may join ([`Purpose::Join`]). A removed node
    /// may do nothing. While this node's log is still empty, it does not know the members, so it accepts any node with
    /// a certificate from the same cluster.
    fn may_connect(&self, node: u64, purpose: Purpose) -> bool;

    /// Appends entries. Responses are in order, and end after a conflict or a higher vote (see `Raft::stream_append`).
    fn append(
        &self,
        from: u64,
        requests: BoxStream<'static, AppendRequest>,
    ) -> BoxStream<'static, Result<AppendResult, HandlerError>>;

    /// Returns the candidate that this node voted for last, or the leader that it has accepted since. It must not
    /// block.
    fn followed_leader(&self) -> Option<LeaderId>;

    /// Handles a vote request.
    fn vote(&self, request: VoteRequest) -> impl Future<Output = Result<VoteResponse, HandlerError>> + Send;

    /// Handles a pre-vote request.
    fn pre_vote(&self, request: VoteRequest) -> impl Future<Output = Result<VoteResponse, HandlerError>> + Send;

    /// Handles the leader's request to take over leadership.
    fn transfer_leader(
        &self,
        request: TransferRequest,
    ) -> impl Future<Output = Result<TransferResponse, HandlerError>> + Send;

    /// Checks that a full snapshot of this size fits on the disk.
    ///
    /// # Errors
    /// Fails with the missing space.
    fn check_room(&self, _bytes: u64) -> impl Future<Output = io::Result<()>> + Send {
        async { Ok(()) }
    }

    /// Returns the position that an incremental snapshot can build on, or `None` to ask for a full snapshot.
    fn delta_base(&self) -> Option<DeltaBase> {
        None
    }

    /// Builds a snapshot from this node's data and the chunks of an incremental snapshot.
    fn receive_delta(
        &self,
        _base: DeltaBase,
        _chunks: mpsc::Receiver<Bytes>,
    ) -> impl Future<Output = io::Result<SnapshotFiles>> + Send {
        async { Err(io::ErrorKind::Unsupported.into()) }
    }

    /// Installs a snapshot that has been received in full and synced to disk. The files are removed on drop.
    fn install_snapshot(
        &self,
        vote: Vote,
        meta: SnapshotMeta,
        files: SnapshotFiles,
    ) -> impl Future<Output = Result<SnapshotResponse, HandlerError>> + Send;

    /// Handles every other call. The future is dropped when the caller's deadline has passed.
    fn call(&self, from: u64, call: PeerCall) -> impl Future<Output = PeerReply> + Send;
}
