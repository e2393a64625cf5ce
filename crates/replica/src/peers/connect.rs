//! Opens a connection to a peer: resolves its name, then runs the TCP, TLS and greeting handshakes under one deadline.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use quartermaster_dns::resolver;
use rustls::pki_types::ServerName;
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

use super::client::{Local, Security};
use super::framing::{Bytecount, Channel, Link, LinkError};
use super::messages::{GREETING_FORMAT, Hello, MAGIC, NEWEST_MESSAGES, Purpose, Welcome};
use crate::identity::PeerName;

/// Timeout for opening a connection, including the greeting.
pub(super) const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// Connects to `node` at `address`.
pub(super) async fn connect(
    local: Local,
    node: u64,
    address: String,
    purpose: Purpose,
    count: Arc<Bytecount>,
) -> Result<Link, LinkError> {
    // A lookup that times out continues in the background, and a later attempt uses its result.
    let resolved = resolver().resolve_address(&address, CONNECT_TIMEOUT).await?;
    let connecting = async {
        let mut link = Link::new(open(&local, node, &address, &resolved).await?);
        greet(&mut link, &local, node, purpose).await?;
        link.trust(&count);
        Ok(link)
    };
    timeout(CONNECT_TIMEOUT, connecting).await.unwrap_or(Err(LinkError::Slow("connecting")))
}

async fn open(local: &Local, node: u64, address: &str, resolved: &[SocketAddr]) -> Result<Box<dyn Channel>, LinkError> {
    let stream = TcpStream::connect(resolved).await?;
    stream.set_nodelay(true)?;
    match &local.security {
        Security::Tls { client, authority, .. } => {
            let name = PeerName { cluster: authority.clone(), node }.dns();
            let name = ServerName::try_from(name).map_err(|error| LinkError::Io(error.to_string()))?;
            Ok(Box::new(TlsConnector::from(client.get()).connect(name, stream).await?))
        }
        Security::PlainLoopback if stream.peer_addr()?.ip().is_loopback() => Ok(Box::new(stream)),
        Security::PlainLoopback => Err(LinkError::NotLoopback(address.to_owned())),
    }
}

async fn greet(link: &mut Link, local: &Local, target: u64, purpose: Purpose) -> Result<(), LinkError> {
    let cluster = local.cluster.clone();
    let hello = Hello { magic: MAGIC, newest: NEWEST_MESSAGES, cluster, node: local.node, target, purpose };
    link.writer.send(GREETING_FORMAT, &hello).await?;
    match link.reader.read(GREETING_FORMAT).await?.ok_or(LinkError::Closed)? {
        Welcome::Accepted { format: format @ 1..=NEWEST_MESSAGES } => {
            link.messages = format;
            Ok(())
        }
        Welcome::Accepted { .. } => Err(LinkError::Unexpected),
        Welcome::No(rejected) => Err(LinkError::Rejected(rejected)),
    }
}
