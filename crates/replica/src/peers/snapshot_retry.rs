//! Backoff between attempts to send a snapshot. Without it, openraft would retry immediately and forever.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use super::client::{Peer, Peers};
use super::messages::RequestBody;
use super::snapshot_send::SendError;
use crate::ignore;

/// Delay after the first failure. It doubles each time, but only applies in full while the cluster can commit.
const FIRST_PAUSE: Duration = Duration::from_secs(1);
/// Maximum delay between attempts.
const MAX_PAUSE: Duration = Duration::from_secs(60);
/// Timeout of a ping that checks whether a peer is back.
const PING_TIMEOUT: Duration = Duration::from_secs(2);
/// The pause between two such pings.
const PING_PAUSE: Duration = Duration::from_millis(100);

/// The retry state of one transfer. Its last error appears in [`Peers::snapshot_errors`] until this is dropped, or
/// until the peer accepts another attempt.
pub(super) struct Retries {
    peer: Arc<Peer>,
    pause: Duration,
}

impl Retries {
    pub(super) const fn new(peer: Arc<Peer>) -> Retries {
        Retries { peer, pause: FIRST_PAUSE }
    }

    /// Reports a failed attempt and waits until the next one is due. If the peer is down, waits for it to come back.
    pub(super) async fn wait(&mut self, peers: &Peers, error: &SendError) {
        if !matches!(error, SendError::Connect(_)) {
            tracing::warn!(node = self.peer.node, %error, retry_in = ?self.pause, "cannot send a snapshot to a peer; will retry");
            *self.peer.snapshot_error.lock() = Some(error.to_string());
            // The first part of the pause always applies. The rest is skipped if commits stall, since they may need
            // this peer.
            sleep(FIRST_PAUSE).await;
            ignore(timeout(self.pause.saturating_sub(FIRST_PAUSE), peers.snapshots_needed()).await);
            self.pause = (self.pause * 2).min(MAX_PAUSE);
        }

        while peers.request(&self.peer, RequestBody::Ping, Instant::now() + PING_TIMEOUT).await.is_err() {
            sleep(PING_PAUSE).await;
        }
    }
}

impl Drop for Retries {
    fn drop(&mut self) {
        *self.peer.snapshot_error.lock() = None;
    }
}

impl Peers {
    /// Returns the peers to which this node cannot send a snapshot, with the last error of each.
    #[must_use]
    pub fn snapshot_errors(&self) -> BTreeMap<u64, String> {
        let error = |peer: Arc<Peer>| Some((peer.node, peer.snapshot_error.lock().clone()?));
        self.all().into_iter().filter_map(error).collect()
    }
}
