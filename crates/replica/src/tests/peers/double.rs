//! A test double of a node, which records what it receives, and the keys of a cluster for one test.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures_util::StreamExt as _;
use openraft::base::BoxStream;
use openraft::raft::AppendError;
use parking_lot::Mutex;
use quartermaster_system::identity::{ClusterCa, NodeIdentity, peer_client, peer_server};
use tempfile::TempDir;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Notify, watch};
use tokio::task::JoinHandle;
use tokio::time::Instant;

use crate::host;
use crate::peers::framing::Link;
use crate::peers::history::{History, Summary};
use crate::peers::messages::{
    AppendRequest, AppendResult, GREETING_FORMAT, Hello, LeaderId, LogId, MAGIC, NEWEST_MESSAGES, PeerCall, PeerReply,
    Purpose, SnapshotMeta, SnapshotResponse, TransferRequest, TransferResponse, Vote, VoteRequest, VoteResponse,
    WIRE_FORMAT, Welcome,
};
use crate::peers::{HandlerError, LocalNode, Peers, RequestHandler, Security, ServeOptions, Timeouts, serve};
use crate::types::{Member, PeerStatus, SnapshotFiles};

/// The leader that doubles follow.
pub(super) const LEADER: LeaderId = LeaderId { term: 1, node_id: 1 };

/// The cluster of every test.
pub(super) const CLUSTER: &str = "0198-test";

/// A deadline that no test should reach.
pub(super) fn soon() -> Instant {
    Instant::now() + Duration::from_secs(20)
}

pub(super) fn member(address: SocketAddr) -> Member {
    Member { name: "n".to_owned(), peer: address.to_string(), api: String::new() }
}

/// A cluster's authority.
pub(super) struct Keys(ClusterCa);

impl Keys {
    pub(super) fn new() -> Self {
        Self::for_cluster(CLUSTER)
    }

    pub(super) fn for_cluster(cluster: &str) -> Self {
        Self(ClusterCa::create(cluster).expect("an authority"))
    }

    /// Returns the identity of a node that uses TLS.
    pub(super) fn tls(&self, node: u64) -> LocalNode {
        self.tls_as(node, node)
    }

    /// Returns the identity of a node that claims to be `node` but presents the certificate of `certified`.
    pub(super) fn tls_as(&self, node: u64, certified: u64) -> LocalNode {
        let identity = NodeIdentity {
            ca: self.0.certificate().to_owned(),
            node: self.0.issue_node(certified).expect("a certificate"),
            api: self.0.issue_api(certified, &["localhost".to_owned()]).expect("a certificate"),
        };
        let server = peer_server(&identity).expect("usable").into();
        let client = peer_client(&identity).expect("usable").into();
        let cluster = self.0.cluster().to_owned();
        LocalNode { node, cluster: cluster.clone(), security: Security::Tls { server, client, authority: cluster } }
    }
}

/// Returns the identity of a node that does not use TLS.
pub(super) fn plain(node: u64) -> LocalNode {
    LocalNode { node, cluster: CLUSTER.to_owned(), security: Security::PlainLoopback }
}

/// The test double of a node.
#[derive(Default)]
pub(super) struct Double {
    /// The last entry of its log.
    pub log: Arc<Mutex<Option<LogId>>>,
    /// The number of append streams that it has received.
    pub streams: AtomicUsize,
    /// The number of requests in those streams.
    pub requests: Arc<AtomicUsize>,
    /// The purpose for which it accepts no connections; `None` when it accepts all.
    forbidden: Mutex<Option<Purpose>>,
    /// Notified when a call waits for a read index.
    pub reading: Notify,
    /// Notifying it answers that call.
    pub read: Notify,
    /// The files of the last installed snapshot: names and contents.
    pub installed: Mutex<Vec<(String, Vec<u8>)>>,
}

impl Double {
    pub(super) fn forbid(&self, purpose: Option<Purpose>) {
        *self.forbidden.lock() = purpose;
    }
}

fn append_one(log: &Mutex<Option<LogId>>, request: &AppendRequest) -> AppendResult {
    let mut log = log.lock();
    if let Some(previous) = request.prev_log_id.filter(|&previous| Some(previous) > *log) {
        return Err(AppendError::Conflict { log_id: previous, hint: None });
    }
    let last = request.entries.last().map(|entry| entry.log_id).or(request.prev_log_id);
    *log = (*log).max(last);
    Ok(last)
}

impl RequestHandler for Double {
    fn may_connect(&self, _node: u64, purpose: Purpose) -> bool {
        *self.forbidden.lock() != Some(purpose)
    }

    fn followed_leader(&self) -> Option<LeaderId> {
        Some(LEADER)
    }

    fn append(
        &self,
        _from: u64,
        requests: BoxStream<'static, AppendRequest>,
    ) -> BoxStream<'static, Result<AppendResult, HandlerError>> {
        self.streams.fetch_add(1, Ordering::Relaxed);
        let log = Arc::clone(&self.log);
        let count = Arc::clone(&self.requests);
        let answers = requests.map(move |request| {
            count.fetch_add(1, Ordering::Relaxed);
            append_one(&log, &request)
        });
        // Like openraft's own stream, it ends after the first conflict.
        Box::pin(answers.scan(false, |ended, answer| {
            let answer = (!*ended).then(|| {
                *ended = answer.is_err();
                Ok(answer)
            });
            std::future::ready(answer)
        }))
    }

    async fn vote(&self, request: VoteRequest) -> Result<VoteResponse, HandlerError> {
        Ok(VoteResponse::new(request.vote, None, true))
    }

    async fn pre_vote(&self, request: VoteRequest) -> Result<VoteResponse, HandlerError> {
        Ok(VoteResponse::new(request.vote, None, false))
    }

    async fn transfer_leader(&self, _request: TransferRequest) -> Result<TransferResponse, HandlerError> {
        Ok(Ok(()))
    }

    async fn install_snapshot(
        &self,
        vote: Vote,
        _meta: SnapshotMeta,
        files: SnapshotFiles,
    ) -> Result<SnapshotResponse, HandlerError> {
        let mut found: Vec<_> = std::fs::read_dir(&files.dir)
            .expect("the directory")
            .map(|entry| entry.expect("an entry"))
            .map(|entry| {
                (entry.file_name().into_string().expect("UTF-8"), std::fs::read(entry.path()).expect("a file"))
            })
            .collect();
        found.sort();
        *self.installed.lock() = found;
        std::fs::remove_dir_all(&files.dir).expect("removed");
        Ok(SnapshotResponse::new(vote))
    }

    async fn call(&self, _from: u64, call: PeerCall) -> PeerReply {
        match call {
            PeerCall::Propose { .. } => PeerReply::Proposed,
            PeerCall::ReadIndex { .. } => {
                self.reading.notify_one();
                self.read.notified().await;
                PeerReply::ReadIndex { log_index: 9 }
            }
            PeerCall::Members(_) => PeerReply::Done,
            PeerCall::Join { .. } => PeerReply::Joined { members: [].into() },
            PeerCall::Status => PeerReply::Status(PeerStatus { applied_seq: 1, ..PeerStatus::default() }),
            _ => PeerReply::Busy,
        }
    }
}

/// A double that is served on a port of its own.
pub(super) struct Endpoint {
    pub double: Arc<Double>,
    pub address: SocketAddr,
    pub node: u64,
    pub snapshots: TempDir,
    pub peers: Peers,
    stop: watch::Sender<bool>,
    serving: JoinHandle<()>,
}

impl Endpoint {
    pub(super) async fn start(local: LocalNode) -> Self {
        Self::start_at(local, ([127, 0, 0, 1], 0).into()).await
    }

    pub(super) async fn start_at(local: LocalNode, address: SocketAddr) -> Self {
        Self::begin(local, address, Timeouts::default()).await
    }

    /// Connects as node 1 with this message set, and returns the endpoint's first frame.
    pub(super) async fn say_hello(&self, newest: u8, purpose: Purpose) -> (Link, Welcome) {
        let mut link = Link::new(Box::new(TcpStream::connect(self.address).await.expect("a connection")));
        let hello = Hello { magic: MAGIC, newest, cluster: CLUSTER.to_owned(), node: 1, target: self.node, purpose };
        link.writer.send(GREETING_FORMAT, &hello).await.expect("sent");
        let welcome = link.reader.read(GREETING_FORMAT).await.expect("read").expect("an answer");
        (link, welcome)
    }

    /// Connects as node 1, and completes the greeting without any history.
    pub(super) async fn greeted(&self, purpose: Purpose) -> Link {
        let (mut link, welcome) = self.say_hello(NEWEST_MESSAGES, purpose).await;
        assert_eq!(welcome, Welcome::Accepted { format: NEWEST_MESSAGES });
        if purpose != Purpose::Join {
            link.reader.expect::<History>().await.expect("a history");
            link.reader.expect::<Option<Summary>>().await.expect("a summary");
            link.writer.send(WIRE_FORMAT, &History::default()).await.expect("sent");
            link.writer.send(WIRE_FORMAT, &None::<Summary>).await.expect("sent");
        }
        link
    }

    /// Starts an endpoint with short timeouts.
    pub(super) async fn impatient(local: LocalNode) -> Self {
        let patience = Timeouts { greeting: Duration::from_millis(50), snapshot: Duration::from_millis(50) };
        Self::begin(local, ([127, 0, 0, 1], 0).into(), patience).await
    }

    async fn begin(local: LocalNode, address: SocketAddr, patience: Timeouts) -> Self {
        let listener = TcpListener::bind(address).await.expect("a port");
        let address = listener.local_addr().expect("an address");
        let double = Arc::new(Double::default());
        let snapshots = tempfile::tempdir().expect("a directory");
        let (stop, stopping) = watch::channel(false);
        let node = local.node;
        let peers = Peers::new(local);
        let handler = Arc::clone(&double);
        let serving = ServeOptions {
            peers: peers.clone(),
            handler,
            snapshots: snapshots.path().join("snapshots"),
            timeouts: patience,
        };
        let serving = tokio::spawn(serve(host::TcpListener::Real(listener), serving, stopping));
        Self { double, address, node, snapshots, peers, stop, serving }
    }

    /// Returns a client for the node `local` that knows this endpoint.
    pub(super) fn caller(&self, local: LocalNode) -> Peers {
        let peers = Peers::new(local);
        peers.set_members(&[(self.node, member(self.address))].into());
        peers
    }

    /// Stops serving, and returns the address.
    pub(super) async fn stop(self) -> SocketAddr {
        self.stop.send(true).expect("it is still served");
        self.serving.await.expect("it ends");
        self.address
    }
}
