//! Lets nodes with empty disks recognize each other. With `serve --prepared`, the first node may only create a cluster
//! if all others are empty too. Otherwise, a node that has lost its disk would start a second cluster.
//!
//! An empty node offers a special protocol name (ALPN) in the TLS handshake on its peer port; a node with data never
//! does. The handshake alone therefore tells whether a node is empty, and it authenticates both sides.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use quartermaster_dns::resolver;
use quartermaster_system::identity::{NodeIdentity, PeerName, TicketMember, peer_client, peer_server};
use rustls::pki_types::ServerName;
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::{TlsAcceptor, TlsConnector};

use super::NodeError;
use crate::http::waiting::serve_each;

const EMPTY: &[u8] = b"quartermaster-empty";
/// Timeout that applies separately to the name lookup and to the handshake.
const TIMEOUT: Duration = Duration::from_secs(3);

/// Tells other nodes that this one is empty, until the future is dropped. Sets `contacted_by_member` if a running
/// member connects.
pub(crate) async fn answer_probes(
    listener: TcpListener,
    identity: &NodeIdentity,
    contacted_by_member: &AtomicBool,
) -> Result<!, NodeError> {
    let mut config = Arc::unwrap_or_clone(peer_server(identity)?);
    config.alpn_protocols = vec![EMPTY.to_vec()];
    let acceptor = TlsAcceptor::from(Arc::new(config));

    serve_each(listener, async |stream| {
        // Only a node with data connects without offering the protocol.
        if acceptor.accept(stream).await.is_ok_and(|stream| stream.get_ref().1.alpn_protocol().is_none()) {
            contacted_by_member.store(true, Ordering::Relaxed);
        }
    })
    .await
}

/// Returns true if `other` has an empty disk.
pub(crate) async fn is_empty(identity: &NodeIdentity, other: &TicketMember) -> Result<bool, NodeError> {
    let mut config = Arc::unwrap_or_clone(peer_client(identity)?);
    config.alpn_protocols = vec![EMPTY.to_vec()];
    let name = PeerName { node: other.id, ..identity.name()? };
    let name = ServerName::try_from(name.dns()).map_err(io::Error::other)?;

    let connector = &TlsConnector::from(Arc::new(config));
    let name = &name;
    let handshake = |address| async move { connector.connect(name.clone(), TcpStream::connect(address).await?).await };
    let stream = resolver().connect(&other.peer, TIMEOUT, handshake).await?;
    Ok(stream.get_ref().1.alpn_protocol() == Some(EMPTY))
}
