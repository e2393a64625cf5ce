//! Detects that a peer's process has exited: all its connections to this node have closed, and its port refuses new
//! ones. A machine that has lost power or network connectivity shows neither sign, and is only detected by a timeout.

use std::io::ErrorKind;
use std::sync::Arc;
use std::time::Duration;

use quartermaster_dns::{Failures, first_success, host_name, resolver};
use tokio::time::{Instant, sleep, timeout};

use super::client::{Peer, Peers};
use super::connect::CONNECT_TIMEOUT;
use crate::host::TcpStream;
use crate::ignore;

/// Number of attempts to probe the port. An exiting process closes its sockets one by one, so the first probe may still
/// connect.
const PROBES: usize = 3;
const BETWEEN_PROBES: Duration = Duration::from_millis(10);

/// A peer's liveness, as indicated by its incoming connections.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Presence {
    /// The peer has no connections, but may be running.
    #[default]
    Unknown,
    /// The peer has this many connections.
    Connected(usize),
    /// The last connection has closed, and the port has not been probed since.
    Disconnected,
    /// The port refused a connection at this time.
    Gone(Instant),
}

/// A guard that counts as one incoming connection from a peer until it is dropped.
pub(super) struct ConnectionGuard(Arc<Peer>);

impl Drop for ConnectionGuard {
    fn drop(&mut self) {
        self.0.presence.send_modify(|presence| {
            *presence = match *presence {
                Presence::Connected(count @ 2..) => Presence::Connected(count - 1),
                _ => Presence::Disconnected,
            };
        });
    }
}

impl Peers {
    /// Records a connection from a peer.
    pub(super) fn incoming(&self, node: u64) -> Option<ConnectionGuard> {
        let peer = self.get(node)?;
        peer.presence.send_modify(|presence| {
            *presence = match *presence {
                Presence::Connected(count) => Presence::Connected(count + 1),
                _ => Presence::Connected(1),
            };
        });
        Some(ConnectionGuard(peer))
    }

    /// Returns the number of open connections from all peers.
    #[cfg(test)]
    pub(crate) fn incoming_count(&self) -> usize {
        let count = |peer: Arc<Peer>| if let Presence::Connected(count) = *peer.presence.borrow() { count } else { 0 };
        self.all().into_iter().map(count).sum()
    }

    /// Returns how long a peer has been known to be gone.
    pub(crate) fn gone_for(&self, node: u64) -> Option<Duration> {
        let presence = *self.get(node)?.presence.borrow();
        if let Presence::Gone(since) = presence { Some(since.elapsed()) } else { None }
    }

    /// Waits until a peer is next detected to have exited.
    pub(crate) async fn wait_until_gone(&self, node: u64) {
        let Some(peer) = self.get(node) else { return std::future::pending().await };
        loop {
            ignore(peer.presence.subscribe().wait_for(|presence| *presence == Presence::Disconnected).await);
            let is_refused = refuses(&peer.address()).await;
            let probed = if is_refused { Presence::Gone(Instant::now()) } else { Presence::Unknown };

            // The peer may have reconnected during the probe.
            let was_recorded = peer.presence.send_if_modified(|presence| {
                if *presence != Presence::Disconnected {
                    return false;
                }
                *presence = probed;
                true
            });
            if was_recorded && is_refused {
                return;
            }
        }
    }
}

/// Returns true if the machine at `address` responds, but nothing listens on the port.
async fn refuses(address: &str) -> bool {
    let Ok(mut addresses) = resolver().resolve_address(address, CONNECT_TIMEOUT).await else { return false };
    // The name's other addresses may refuse or drop connections whether or not the peer is running.
    if let Some(confirmed) = host_name(address).and_then(|host| resolver().confirmed(host)) {
        addresses.retain(|address| address.ip() == confirmed);
    }

    for _ in 0..PROBES {
        match timeout(CONNECT_TIMEOUT, first_success(&addresses, TcpStream::connect)).await {
            Ok(Err(Failures(all))) if all.iter().any(|(_, error)| error.kind() == ErrorKind::ConnectionRefused) => {
                return true;
            }
            Ok(_) => sleep(BETWEEN_PROBES).await,
            Err(_) => return false,
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;
    use tokio::net::TcpListener;

    use super::*;
    use crate::peers::{LocalNode, Security};
    use crate::types::Member;

    #[tokio::test]
    async fn only_the_address_that_completed_a_greeting_is_probed() {
        let stranger = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let port = stranger.local_addr().expect("an address").port();
        let peer = TcpListener::bind(("127.0.0.2", port)).await.expect("a port");
        // The resolver is shared by all tests, and no other test spells the name this way.
        resolver().confirm("LocalHost", peer.local_addr().expect("an address"));
        let address = format!("LocalHost:{port}");
        assert!(!refuses(&address).await);

        drop(peer);
        assert!(refuses(&address).await);
    }

    #[tokio::test]
    async fn a_peer_is_gone_only_without_connections_and_with_a_port_that_refuses() {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let peers = Peers::new(LocalNode { node: 1, cluster: "c".to_owned(), security: Security::PlainLoopback });
        let member = Member { peer: listener.local_addr().expect("an address").to_string(), ..Member::default() };
        let mut presence = peers.get_or_add(2, &member).presence.subscribe();

        drop(peers.incoming(2));
        tokio::select! {
            () = peers.wait_until_gone(2) => panic!("it still listens"),
            _ = presence.wait_for(|presence| *presence == Presence::Unknown) => {}
        }

        let first = peers.incoming(2);
        let second = peers.incoming(2);
        drop((listener, first));
        assert_eq!((peers.wait_until_gone(2).now_or_never(), *presence.borrow()), (None, Presence::Connected(1)));
        drop(second);
        peers.wait_until_gone(2).await;
        assert!(peers.gone_for(2).is_some());
        let _back = peers.incoming(2);
        assert_eq!(peers.gone_for(2), None);
    }
}
