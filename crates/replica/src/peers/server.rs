//! The server side: the accept loop, and the greeting, which authenticates the peer. The connections are then served in
//! `handlers` and `snapshot_receive`.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use quartermaster_system::identity::{PeerName, peer_name};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};
use tokio_rustls::TlsAcceptor;

use super::client::{LocalNode, Peers, Security};
use super::connection_limit::ConnectionLimit;
use super::framing::{Channel, Link, LinkError};
use super::handlers::{serve_appends, serve_calls};
use super::history::Greeting;
use super::messages::{GREETING_FORMAT, Hello, MAGIC, NEWEST_MESSAGES, OLDEST_MESSAGES, Purpose, Rejection, Welcome};
use super::snapshot_receive::{SnapshotReceiver, TransferLock, remove_unfinished};
use super::snapshot_send::SNAPSHOT_STALL;
use super::{HandlerError, RequestHandler};
use crate::host::{self, TcpListener, TcpStream};

/// Timeout for the TLS handshake and the greeting of a new connection.
const GREETING_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum number of connections that have not finished their greeting. Further ones are closed immediately.
const MAX_GREETINGS: usize = 64;
/// Maximum number of authenticated connections. Each member of the largest cluster needs a handful.
const MAX_CONNECTIONS: usize = 512;
/// Minimum interval between log lines about rejected connections, since a rejected peer retries many times a second.
const REJECTION_LOG_PAUSE: Duration = Duration::from_secs(10);
/// Delay after a failed accept, for example when the process is out of file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

/// The parameters of [`serve`].
pub(crate) struct ServeOptions<I> {
    /// This node's identity and its per-peer state.
    pub peers: Peers,
    /// Handles the requests of peers.
    pub handler: Arc<I>,
    /// The directory for incoming snapshots, each of which gets a subdirectory.
    pub snapshots: PathBuf,
    /// Timeouts for waiting on a peer.
    pub timeouts: Timeouts,
}

/// The server's timeouts. Production uses the defaults; tests use shorter ones.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Timeouts {
    /// Timeout for the TLS handshake and the greeting of a new connection.
    pub greeting: Duration,
    /// Timeout for the next part of a snapshot.
    pub snapshot: Duration,
}

impl Default for Timeouts {
    fn default() -> Self {
        Self { greeting: GREETING_TIMEOUT, snapshot: SNAPSHOT_STALL }
    }
}

/// The state that all connections share.
pub(super) struct ServerState<I> {
    pub(super) peers: Peers,
    pub(super) handler: Arc<I>,
    snapshots: PathBuf,
    timeouts: Timeouts,
    connection_permits: Arc<Semaphore>,
    connection_limit: Arc<ConnectionLimit>,
    snapshot_lock: TransferLock,
    /// The time at which a rejected connection was last logged.
    rejection_logged: Mutex<Option<Instant>>,
}

/// Serves peers until `stop` becomes true or its sender is dropped. Returns when the last connection has ended.
pub(crate) async fn serve<I: RequestHandler>(
    listener: TcpListener,
    options: ServeOptions<I>,
    mut stop: watch::Receiver<bool>,
) {
    let ServeOptions { peers, handler, snapshots, timeouts } = options;
    remove_unfinished(&snapshots).await;

    let connection_permits = Arc::new(Semaphore::new(MAX_CONNECTIONS));
    let connection_limit = Arc::default();
    let state = Arc::new(ServerState {
        peers,
        handler,
        snapshots,
        timeouts,
        connection_permits,
        connection_limit,
        snapshot_lock: TransferLock::default(),
        rejection_logged: Mutex::default(),
    });

    let greetings = Arc::new(Semaphore::new(MAX_GREETINGS));
    let mut connections = JoinSet::new();
    let stopping = stop.clone();
    loop {
        let accepted = host::select! {
            _ = stop.wait_for(|&stop| stop) => break,
            accepted = listener.accept() => accepted,
            Some(_) = connections.join_next() => continue,
        };

        match accepted {
            Ok((stream, from)) => {
                let Ok(permit) = Arc::clone(&greetings).try_acquire_owned() else {
                    tracing::warn!(%from, "too many pending peer handshakes; closed a connection");
                    continue;
                };
                let connection = handle_connection(Arc::clone(&state), stream, from, permit, stopping.clone());
                host::spawn_in(&mut connections, connection);
            }
            Err(error) => {
                tracing::warn!(%error, "cannot accept a peer's connection");
                sleep(ACCEPT_PAUSE).await;
            }
        }
    }

    while connections.join_next().await.is_some() {}
}

/// Serves one connection until it ends.
async fn handle_connection<I: RequestHandler>(
    state: Arc<ServerState<I>>,
    stream: TcpStream,
    from: SocketAddr,
    greeting_permit: OwnedSemaphorePermit,
    mut stop: watch::Receiver<bool>,
) {
    let connection = async {
        let greeted = timeout(state.timeouts.greeting, greet(&state, stream, from)).await;
        let (mut link, hello, _permit) = greeted.unwrap_or(Err(LinkError::Slow("the greeting")))?;
        drop(greeting_permit);

        // The peer counts as connected for as long as this guard exists.
        let _incoming = state.peers.incoming(hello.node);
        // The slot is evicted if the same peer opens too many newer connections for this purpose.
        let slot = state.connection_limit.add(hello.node, hello.purpose);
        host::select! {
            () = slot.evicted() => Err(LinkError::Replaced),
            ended = state.serve_purpose(&mut link, &hello) => ended,
        }
    };

    host::select! {
        _ = stop.wait_for(|&stop| stop) => {}
        ended = connection => match ended {
            Ok(()) | Err(LinkError::Closed) => {}
            Err(LinkError::Rejected(_) | LinkError::Conflict(_) | LinkError::OwnConflict(_) | LinkError::TooOld(_))
                if !state.may_log_rejection() => {}
            Err(error @ LinkError::TooOld(_)) => tracing::error!("{error}"),
            Err(error) => tracing::info!(%from, %error, "a peer's connection ended"),
        },
    }
}

impl<I: RequestHandler> ServerState<I> {
    /// Returns true if enough time has passed to log another rejected connection.
    fn may_log_rejection(&self) -> bool {
        let mut logged = self.rejection_logged.lock();
        let due = logged.is_none_or(|at| at.elapsed() >= REJECTION_LOG_PAUSE);
        if due {
            *logged = Some(Instant::now());
        }
        due
    }

    /// Checks whether the node may use a connection for this purpose now.
    pub(super) fn admit(&self, node: u64, purpose: Purpose) -> Result<(), Rejection> {
        if self.handler.may_connect(node, purpose) { Ok(()) } else { Err(Rejection::NoMember) }
    }

    async fn serve_purpose(self: &Arc<Self>, link: &mut Link, hello: &Hello) -> Result<(), LinkError> {
        match hello.purpose {
            Purpose::Append => serve_appends(self, link, hello.node).await,
            Purpose::Calls | Purpose::Join => serve_calls(self, link, hello.node, hello.purpose).await,
            Purpose::Snapshot => {
                self.peers.history().allows_raft(hello.node)?;
                let snapshots = &self.snapshots;
                let turn = &self.snapshot_lock;
                let progress = self.peers.incoming_snapshot();
                let receiver = SnapshotReceiver { snapshots, turn, progress, timeout: self.timeouts.snapshot };
                receiver.receive(link, &*self.handler, hello.node).await
            }
        }
    }
}

/// Performs the TLS handshake and the greeting. Returns the connection, the peer's greeting and a connection permit.
async fn greet<I: RequestHandler>(
    state: &ServerState<I>,
    stream: TcpStream,
    from: SocketAddr,
) -> Result<(Link, Hello, OwnedSemaphorePermit), LinkError> {
    let local = state.peers.local();
    let (channel, certificate) = open(local, stream, from).await?;
    let mut link = Link::new(channel);
    let hello: Hello = link.reader.read(GREETING_FORMAT).await?.ok_or(LinkError::Closed)?;

    let permit = match state.check(&hello, certificate.as_ref()) {
        Ok(_) if hello.newest < OLDEST_MESSAGES => {
            // Such a peer cannot decode a more precise reason.
            reject(&mut link, Rejection::NoPeer).await?;
            return Err(LinkError::TooOld(hello.node));
        }
        Ok(permit) => permit,
        Err(rejection) => {
            reject(&mut link, rejection.clone()).await?;
            return Err(LinkError::Rejected(rejection));
        }
    };
    link.writer.send(GREETING_FORMAT, &Welcome::Accepted { format: hello.newest.min(NEWEST_MESSAGES) }).await?;

    if hello.purpose != Purpose::Join {
        let history = state.peers.history();
        let acknowledged = state.peers.acknowledged(hello.node);
        let greeting = Greeting { node: local.node, peer: hello.node, before: history.own(), acknowledged };
        history.as_server(&mut link, &greeting).await?;
        link.trust(&state.peers.count(hello.node));
    }
    Ok((link, hello, permit))
}

async fn reject(link: &mut Link, rejection: Rejection) -> Result<(), LinkError> {
    link.writer.send(GREETING_FORMAT, &Welcome::No(rejection)).await?;
    link.writer.close().await
}

/// Performs the TLS handshake, if TLS is used, and returns the channel with the name in the peer's certificate.
async fn open(
    local: &LocalNode,
    stream: TcpStream,
    from: SocketAddr,
) -> Result<(Box<dyn Channel>, Option<PeerName>), LinkError> {
    stream.set_nodelay(true)?;
    match &local.security {
        Security::Tls { server, .. } => {
            let stream = TlsAcceptor::from(server.get()).accept(stream).await?;
            let certificate = stream.get_ref().1.peer_certificates().and_then(|chain| chain.first());
            let certificate =
                certificate.ok_or_else(|| LinkError::Io("the peer presented no certificate".to_owned()))?;
            let name = peer_name(certificate).map_err(|error| LinkError::Io(error.to_string()))?;
            Ok((Box::new(stream), Some(name)))
        }
        Security::PlainLoopback if from.ip().is_loopback() && stream.local_addr()?.ip().is_loopback() => {
            Ok((Box::new(stream), None))
        }
        Security::PlainLoopback => Err(LinkError::NotLoopback(from.to_string())),
    }
}

impl<I: RequestHandler> ServerState<I> {
    /// Checks that a greeting is meant for this node and comes from a legitimate peer, and takes a connection permit.
    fn check(&self, hello: &Hello, certificate: Option<&PeerName>) -> Result<OwnedSemaphorePermit, Rejection> {
        let local = self.peers.local();
        if hello.magic != MAGIC {
            return Err(Rejection::NoPeer);
        }

        let is_other_cluster = |name: &PeerName| match &local.security {
            Security::Tls { authority, .. } => name.cluster != *authority,
            Security::PlainLoopback => false,
        };
        if certificate.is_some_and(is_other_cluster) {
            return Err(Rejection::OtherCluster);
        }
        if hello.cluster != local.cluster {
            let is_authentic = hello.target == local.node && certificate.is_none_or(|name| name.node == hello.node);
            if is_authentic && let Some(notice) = self.peers.rescue_notices().show(hello) {
                return Err(Rejection::Rescued(Box::new(notice)));
            }
            return Err(Rejection::OtherCluster);
        }
        if hello.target != local.node {
            return Err(Rejection::OtherNode(local.node));
        }
        if let Some(name) = certificate.filter(|name| name.node != hello.node) {
            return Err(Rejection::OtherCertificate(name.node));
        }
        if hello.node == local.node {
            return Err(Rejection::NoMember);
        }

        self.admit(hello.node, hello.purpose)?;
        Arc::clone(&self.connection_permits).try_acquire_owned().map_err(|_full| Rejection::Full)
    }
}

impl From<HandlerError> for LinkError {
    fn from(HandlerError(reason): HandlerError) -> Self {
        LinkError::Io(reason)
    }
}
