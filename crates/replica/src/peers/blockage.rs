//! Detects a peer that responds to calls, but to which no connection for log entries can be opened. Such a peer is
//! *blocked*. This happens if a link begins to lose large packets, or a firewall only lets existing connections pass.
//!
//! Only attempts to connect count. A transfer that merely takes long says nothing about whether another leader would do
//! better, and a new leader would have to start it again.

use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::Duration;

use super::client::{LocalNode, Peer, Peers};
use super::framing::{Link, LinkError};
use super::messages::Purpose;
use crate::host;

/// A peer is blocked once this many attempts in a row have failed.
const MIN_FAILED_ATTEMPTS: u32 = 3;
/// Pause between two attempts to connect to a blocked peer.
const PROBE_INTERVAL: Duration = Duration::from_secs(1);

impl Peers {
    /// Returns true if this node cannot open a connection for entries to `node`, although that has responded to calls.
    pub(crate) fn is_blocked(&self, node: u64) -> bool {
        self.get(node).is_some_and(|peer| peer.is_blocked())
    }
}

impl Peer {
    fn is_blocked(&self) -> bool {
        self.failed_entry_connections.load(Ordering::Relaxed) >= MIN_FAILED_ATTEMPTS
    }

    /// Opens a connection for entries, and records the result.
    pub(super) async fn connect_for_entries(self: &Arc<Self>, local: LocalNode) -> Result<Link, LinkError> {
        let responded_before = self.is_connected.load(Ordering::Relaxed);
        let connected = self.connect(local.clone(), Purpose::Append).await;

        // A peer that is simply down must count again as soon as it returns.
        let responds = responded_before && self.is_connected.load(Ordering::Relaxed);
        match &connected {
            Ok(_) => self.unblock(),
            Err(LinkError::Slow(_) | LinkError::Io(_) | LinkError::CertificateExpired(_) | LinkError::Closed)
                if responds && !self.is_blocked() =>
            {
                self.failed_entry_connections.fetch_add(1, Ordering::Relaxed);
                if self.is_blocked() {
                    tracing::warn!(node = self.node, "cannot send log entries to a peer that responds; check the MTU");
                    host::spawn(probe(Arc::downgrade(self), local));
                }
            }
            Err(_) => {}
        }
        connected
    }

    fn unblock(&self) {
        if self.failed_entry_connections.swap(0, Ordering::Relaxed) >= MIN_FAILED_ATTEMPTS {
            tracing::info!(node = self.node, "can send log entries to the peer again");
        }
    }
}

/// Finds out when a blockage ends. A node that is no longer the leader would otherwise never try again.
async fn probe(peer: Weak<Peer>, local: LocalNode) {
    loop {
        tokio::time::sleep(PROBE_INTERVAL).await;
        let Some(peer) = peer.upgrade().filter(|peer| peer.is_blocked()) else { return };
        if peer.connect(local.clone(), Purpose::Append).await.is_ok() {
            return peer.unblock();
        }
    }
}
