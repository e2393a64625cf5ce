//! Opens a connection to a peer: resolves its name, then runs the TCP, TLS and greeting handshakes at each of its
//! addresses until one succeeds.
//!
//! Attempts overlap at two levels: `connect_any` tries each `host:port` that is known for the peer, and `connect` tries
//! each IP address of one host.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use quartermaster_dns::{Failures, first_success, host_name, resolver};
use quartermaster_system::identity::PeerName;
use rustls::pki_types::ServerName;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

use super::client::{LocalNode, Security};
use super::framing::{ByteCounters, Channel, Link, LinkError};
use super::messages::{GREETING_FORMAT, Hello, MAGIC, NEWEST_MESSAGES, OLDEST_MESSAGES, Purpose, Rejection, Welcome};
use crate::host::{FuturesUnordered, TcpStream};

/// Timeout for opening a connection to one address, including the greeting.
pub(super) const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// Time after which the next of a peer's addresses is tried as well. It is short enough that a silent address does not
/// delay a new leader's heartbeats until the next election.
const HEAD_START: Duration = Duration::from_millis(50);

/// Connects to `node` at whichever of `addresses` responds first, and returns that address with the connection. If all
/// fail, the error is that of the first address.
pub(super) async fn connect_any<'a>(
    local: &LocalNode,
    node: u64,
    addresses: &'a [String],
    purpose: Purpose,
    byte_counters: &Arc<ByteCounters>,
) -> Result<(&'a str, Link), LinkError> {
    let attempt = |index: usize| {
        let connecting = connect(local.clone(), node, addresses[index].clone(), purpose, Arc::clone(byte_counters));
        async move { (index, connecting.await) }
    };

    let mut untried = 0..addresses.len();
    let mut running = FuturesUnordered::default();
    let mut first_error = LinkError::Closed;
    loop {
        // The next address is tried as soon as an attempt has failed or used up its head start.
        if let Some(index) = untried.next() {
            running.push(attempt(index));
        }

        // The outer `Err` means that the head start is over, and `Ok(None)` that all attempts have failed.
        let finished =
            if untried.is_empty() { Ok(running.next().await) } else { timeout(HEAD_START, running.next()).await };
        match finished {
            Ok(Some((index, Ok(link)))) => return Ok((&addresses[index], link)),
            // The right peer was reached and no longer has this node as a member. It would say the same at any address.
            Ok(Some((_, Err(error @ LinkError::Rejected(Rejection::NoMember | Rejection::Rescued(_)))))) => {
                return Err(error);
            }
            Ok(Some((0, Err(error)))) => first_error = error,
            Ok(Some(_)) | Err(_) => {}
            Ok(None) => return Err(first_error),
        }
    }
}

/// Connects to `node` at `address`.
pub(super) async fn connect(
    local: LocalNode,
    node: u64,
    address: String,
    purpose: Purpose,
    byte_counters: Arc<ByteCounters>,
) -> Result<Link, LinkError> {
    // A lookup that times out continues in the background, and a later attempt uses its result.
    let resolved = resolver().resolve_address(&address, CONNECT_TIMEOUT).await?;
    let attempt = |socket| {
        let connecting = timeout(CONNECT_TIMEOUT, reach(&local, node, socket, purpose));
        async { connecting.await.unwrap_or(Err(LinkError::Slow("connecting"))) }
    };

    let host = host_name(&address);
    let reached = first_success(&resolved, attempt).await;
    let (socket, response) = reached.map_err(|failures| summarize(failures, host.is_some()))?;

    if let Some(host) = host {
        if resolver().confirmed(host) != Some(socket.ip()) {
            tracing::info!(node, host, address = %socket, "reached the peer at a new address");
        }
        resolver().confirm(host, socket);
    }
    let mut link = response?;
    link.trust(&byte_counters);
    Ok(link)
}

/// Greets `node` at one IP address. The outer error means that the node was not found there, so other addresses are
/// worth trying. The inner error means that it was found, but rejected the connection.
async fn reach(
    local: &LocalNode,
    node: u64,
    address: SocketAddr,
    purpose: Purpose,
) -> Result<Result<Link, Rejection>, LinkError> {
    let mut link = Link::new(open(local, node, address).await?);
    match greet(&mut link, local, node, purpose).await {
        Ok(()) => Ok(Ok(link)),
        // Any rejection but these three comes from the right node, so the address is correct.
        Err(LinkError::Rejected(rejected))
            if !matches!(rejected, Rejection::NoPeer | Rejection::OtherCluster | Rejection::OtherNode(_)) =>
        {
            Ok(Err(rejected))
        }
        Err(error) => Err(error),
    }
}

/// Combines the errors of all addresses. For a host name, the message says which addresses were tried.
fn summarize(failures: Failures<LinkError>, is_name: bool) -> LinkError {
    if let Some((_, expired)) = failures.0.iter().find(|(_, error)| matches!(error, LinkError::CertificateExpired(_))) {
        return expired.clone();
    }
    match failures.0.as_slice() {
        [(_, error)] if !is_name || matches!(error, LinkError::Rejected(_)) => error.clone(),
        _ => LinkError::Io(failures.to_string()),
    }
}

async fn open(local: &LocalNode, node: u64, address: SocketAddr) -> Result<Box<dyn Channel>, LinkError> {
    let stream = TcpStream::connect(address).await?;
    stream.set_nodelay(true)?;
    match &local.security {
        Security::Tls { client, authority, .. } => {
            let name = PeerName { cluster: authority.clone(), node }.dns();
            let name = ServerName::try_from(name).map_err(|error| LinkError::Io(error.to_string()))?;
            Ok(Box::new(TlsConnector::from(client.get()).connect(name, stream).await?))
        }
        Security::PlainLoopback if stream.peer_addr()?.ip().is_loopback() => Ok(Box::new(stream)),
        Security::PlainLoopback => Err(LinkError::NotLoopback(address.to_string())),
    }
}

async fn greet(link: &mut Link, local: &LocalNode, target: u64, purpose: Purpose) -> Result<(), LinkError> {
    let cluster = local.cluster.clone();
    let hello = Hello { magic: MAGIC, newest: NEWEST_MESSAGES, cluster, node: local.node, target, purpose };
    link.writer.send(GREETING_FORMAT, &hello).await?;
    match link.reader.read(GREETING_FORMAT).await?.ok_or(LinkError::Closed)? {
        Welcome::Accepted { format: OLDEST_MESSAGES..=NEWEST_MESSAGES } => Ok(()),
        Welcome::Accepted { format: ..OLDEST_MESSAGES } => Err(LinkError::TooOld(target)),
        Welcome::Accepted { .. } => Err(LinkError::Unexpected),
        Welcome::No(rejected) => Err(LinkError::Rejected(rejected)),
    }
}
