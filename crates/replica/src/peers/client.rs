//! The client side of the peer transport: per-peer state and outgoing connections.
//!
//! Each peer has one connection for calls, and others for log entries and snapshots. A peer's *announced* address is
//! the one in the membership. The peer may still be listening at an earlier one.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::sync::{Notify, mpsc, watch};
use tokio::time::{Instant, timeout};

use super::addresses::Addresses;
use super::calls::{Job, as_reply};
use super::connect::{CONNECT_TIMEOUT, connect_any};
use super::framing::{ByteCounters, Link, LinkError};
use super::history::{Greeting, HistoryCheck};
use super::messages::{Acknowledgement, LeaderId, PeerCall, PeerReply, Purpose, Rejection, RequestBody, ResponseBody};
use super::presence::Presence;
use super::rescue_notices::RescueNotices;
use super::rollback_guard::RollbackGuard;
use super::snapshot_progress::SnapshotProgress;
use crate::types::{Member, NodeReport};

/// Initial delay after a failed connection attempt. It is shorter than an election.
const FIRST_PAUSE: Duration = Duration::from_millis(10);
/// Number of times the delay doubles. The delay stays under a third of a second, so that a returning peer is reached
/// quickly.
const PAUSE_DOUBLINGS: u32 = 5;

/// The identity that this node presents to its peers.
#[derive(Clone)]
pub struct LocalNode {
    /// This node's id.
    pub node: u64,
    pub cluster: String,
    /// The security settings for peer connections.
    pub security: Security,
}

/// A TLS configuration that can be replaced while the node runs. New connections use the new one.
pub struct ReloadableConfig<T>(Arc<Mutex<Arc<T>>>);

impl<T> Clone for ReloadableConfig<T> {
    fn clone(&self) -> Self {
        ReloadableConfig(Arc::clone(&self.0))
    }
}

impl<T> From<Arc<T>> for ReloadableConfig<T> {
    fn from(config: Arc<T>) -> Self {
        ReloadableConfig(Arc::new(Mutex::new(config)))
    }
}

impl<T> ReloadableConfig<T> {
    /// Returns the configuration in use.
    #[must_use]
    pub fn get(&self) -> Arc<T> {
        Arc::clone(&self.0.lock())
    }

    /// Replaces the configuration for all clones.
    pub fn set(&self, config: Arc<T>) {
        *self.0.lock() = config;
    }
}

/// The security settings for connections between peers.
#[derive(Clone)]
pub enum Security {
    /// Mutual TLS with certificates issued by the cluster's CA.
    Tls {
        /// The configuration for incoming connections.
        server: ReloadableConfig<rustls::ServerConfig>,
        /// The configuration for outgoing connections.
        client: ReloadableConfig<rustls::ClientConfig>,
        /// The cluster id in the certificates. This is the original id, which a restore does not change.
        authority: String,
    },
    /// No encryption or authentication. Only loopback addresses are allowed, and the greeting is trusted.
    PlainLoopback,
}

/// An error from a call to a peer.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CallError {
    /// The call definitely did not reach the peer.
    #[error("cannot reach node {node}: {reason}")]
    Unreachable {
        /// The peer.
        node: u64,
        reason: String,
    },
    /// The connection failed after the call was sent, so the peer may have executed it.
    #[error("lost the connection to node {node} before it responded: {reason}")]
    Lost {
        /// The peer.
        node: u64,
        reason: String,
    },
    /// The deadline passed before the response arrived, so the peer may have executed the call.
    #[error("timed out waiting for a response from node {node}")]
    Deadline {
        /// The peer.
        node: u64,
    },
}

impl CallError {
    /// Returns true if the peer definitely did not receive the call.
    #[must_use]
    pub const fn surely_not_sent(&self) -> bool {
        matches!(self, CallError::Unreachable { .. })
    }
}

/// Traffic counters for one peer.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Traffic {
    /// Bytes sent to the peer.
    pub sent_bytes: u64,
    /// Bytes received from the peer.
    pub received_bytes: u64,
    /// Connections that failed or broke.
    pub failures: u64,
    /// The last measured round trip in microseconds; `None` until one has been measured.
    pub round_trip_us: Option<u64>,
}

/// The client for all peers, and openraft's network factory. Cheap to clone.
#[derive(Clone)]
pub struct Peers {
    inner: Arc<Inner>,
}

struct Inner {
    local: LocalNode,
    runtime: Handle,
    /// Alternative peer addresses, by node id.
    other_addresses: BTreeMap<u64, String>,
    /// The result of [`Peers::known_addresses`] that this node saved during its previous run.
    recalled: BTreeMap<u64, Vec<String>>,
    peers: Mutex<BTreeMap<u64, Arc<Peer>>>,
    /// Changes whenever a heartbeat is due.
    heartbeats: watch::Sender<()>,
    snapshots_cancelled: Notify,
    snapshots_needed: Notify,
    incoming_snapshot: SnapshotProgress,
    replication_panicked: Arc<Notify>,
    history: Arc<HistoryCheck>,
    rescue_notices: Arc<RescueNotices>,
}

/// One peer: its address, what it acknowledged, and the connection for calls.
pub(crate) struct Peer {
    /// The peer's node id.
    pub(crate) node: u64,
    addresses: Mutex<Addresses>,
    /// An alternative address from this node's settings.
    other_address: Option<String>,
    /// Tracks the entries that the peer has acknowledged.
    pub(super) rollback_guard: Mutex<RollbackGuard>,
    /// Sends to the task that owns the call connection, if there is one.
    pub(super) calls: Mutex<Option<mpsc::Sender<Job>>>,
    /// True while the call connection is established.
    pub(super) is_connected: AtomicBool,
    /// The number of consecutive attempts to open a connection for entries that failed while calls worked.
    pub(super) failed_entry_connections: AtomicU32,
    /// The error of the last snapshot transfer, until the peer accepts another one.
    pub(super) snapshot_error: Mutex<Option<String>>,
    /// The peer's liveness, as indicated by its incoming connections.
    pub(super) presence: watch::Sender<Presence>,
    /// Notified when the peer is waiting for the latest commit index.
    pub(super) awaits_commit: Arc<Notify>,
    /// See [`Peers::interrupt_entries`].
    pub(super) entries_interrupted: Notify,
    /// The log index of the snapshot that is being sent. The transfer holds the only strong reference, so the value
    /// disappears however the transfer ends.
    pub(super) snapshot_in_flight: Mutex<Weak<u64>>,
    pub(super) history: Arc<HistoryCheck>,
    rescue_notices: Arc<RescueNotices>,
    pause: Mutex<Backoff>,
    count: Arc<ByteCounters>,
    failures: AtomicU64,
    round_trip_us: AtomicU64,
    /// The end of the expired certificate that the peer has presented, in Unix seconds; 0 once a connection succeeds.
    certificate_expired: AtomicU64,
    /// True if the peer rejected the last connection because this node is not a member.
    says_removed: AtomicBool,
}

/// The backoff state of connection attempts to a peer.
#[derive(Default)]
struct Backoff {
    failures: u32,
    /// True if this outage was logged.
    logged: bool,
    until: Option<Instant>,
}

impl Drop for Inner {
    fn drop(&mut self) {
        // The tasks that own the call connections hold references to their peers. Those tasks end only when these
        // channels close.
        for peer in self.peers.lock().values() {
            peer.calls.lock().take();
        }
    }
}

impl Peers {
    /// Creates a client without peers. Connections are opened on demand, and run on the current runtime.
    #[must_use]
    pub fn new(local: LocalNode) -> Self {
        Self::with_addresses(local, BTreeMap::new(), BTreeMap::new())
    }

    /// Like [`Peers::new`], with more addresses than those in the membership. `other_addresses` are needed if so many
    /// nodes have moved that the cluster cannot commit their new addresses. `recalled` has the addresses that this node
    /// knew before it started.
    #[must_use]
    pub fn with_addresses(
        local: LocalNode,
        other_addresses: BTreeMap<u64, String>,
        recalled: BTreeMap<u64, Vec<String>>,
    ) -> Self {
        Self {
            inner: Arc::new(Inner {
                local,
                runtime: Handle::current(),
                other_addresses,
                recalled,
                peers: Mutex::default(),
                heartbeats: watch::Sender::new(()),
                snapshots_cancelled: Notify::new(),
                snapshots_needed: Notify::new(),
                incoming_snapshot: SnapshotProgress::default(),
                replication_panicked: Arc::default(),
                history: Arc::default(),
                rescue_notices: Arc::default(),
            }),
        }
    }

    /// Returns the identity that this node presents to its peers.
    #[must_use]
    pub fn local(&self) -> &LocalNode {
        &self.inner.local
    }

    /// Returns the end of a peer's certificate in Unix seconds, if this node has rejected it as expired.
    pub(crate) fn expired_certificate(&self, node: u64) -> Option<u64> {
        self.get(node).map(|peer| peer.certificate_expired.load(Ordering::Relaxed)).filter(|end| *end > 0)
    }

    /// Returns the runtime on which this client was created.
    pub(super) fn runtime(&self) -> &Handle {
        &self.inner.runtime
    }

    /// Returns the check that every connection to or from a peer must pass.
    pub(crate) fn history(&self) -> &HistoryCheck {
        &self.inner.history
    }

    /// Returns the notices of rescues that this node shows and has received.
    pub(crate) fn rescue_notices(&self) -> &RescueNotices {
        &self.inner.rescue_notices
    }

    /// Returns the progress of the snapshot that this node is receiving.
    pub(crate) fn incoming_snapshot(&self) -> &SnapshotProgress {
        &self.inner.incoming_snapshot
    }

    /// Applies a new membership: updates addresses and forgets nodes that are no longer members.
    pub fn set_members(&self, members: &BTreeMap<u64, Member>) {
        let mut peers = self.inner.peers.lock();
        peers.retain(|node, peer| {
            let stays = members.contains_key(node);
            if !stays {
                peer.calls.lock().take();
            }
            stays
        });

        for (&node, member) in members.iter().filter(|(node, _)| **node != self.inner.local.node) {
            self.inner.update_member(&mut peers, node, member);
        }
    }

    /// Sends a call to a member.
    ///
    /// # Errors
    /// Fails if there is no response before `deadline`.
    pub async fn call(&self, node: u64, call: PeerCall, deadline: Instant) -> Result<PeerReply, CallError> {
        let Some(peer) = self.get(node) else {
            return Err(CallError::Unreachable { node, reason: "it is not a known member".to_owned() });
        };
        as_reply(node, self.request(&peer, RequestBody::Call(call), deadline).await?)
    }

    /// Asks a member for its report. Returns `None` if it does not respond before `deadline`.
    pub async fn report(&self, node: u64, deadline: Instant) -> Option<NodeReport> {
        match self.call(node, PeerCall::Report, deadline).await {
            Ok(PeerReply::Report(report)) => Some(*report),
            Ok(_) | Err(_) => None,
        }
    }

    /// Asks a member which candidate it last voted for, or which leader it has accepted since. Returns `None` if it
    /// does not respond before `deadline`.
    pub async fn followed_leader(&self, node: u64, deadline: Instant) -> Option<LeaderId> {
        match self.request(&self.get(node)?, RequestBody::Ping, deadline).await {
            Ok(ResponseBody::Pong(leader)) => leader,
            Ok(_) | Err(_) => None,
        }
    }

    /// Ends the stream of log entries to `node`, so that the log can be purged. openraft keeps all entries that a
    /// stream still has to send.
    pub(crate) fn interrupt_entries(&self, node: u64) {
        if let Some(peer) = self.get(node) {
            peer.entries_interrupted.notify_waiters();
        }
    }

    /// Returns the lowest log index of the snapshots that are being sent.
    pub(crate) fn oldest_snapshot_in_flight(&self) -> Option<u64> {
        self.all().iter().filter_map(|peer| peer.snapshot_in_flight.lock().upgrade()).map(|index| *index).min()
    }

    /// Notified when one of openraft's replication tasks has panicked.
    pub(crate) fn replication_panicked(&self) -> &Arc<Notify> {
        &self.inner.replication_panicked
    }

    /// Returns the last entry that `node` acknowledged while this node was the leader.
    #[must_use]
    pub fn acknowledged(&self, node: u64) -> Option<Acknowledgement> {
        self.get(node).and_then(|peer| peer.rollback_guard.lock().acknowledged().cloned())
    }

    /// Returns true if at least one peer has rejected this node as a non-member, and all others have done so too or
    /// cannot be reached.
    #[must_use]
    pub fn is_removed(&self) -> bool {
        let peers = self.inner.peers.lock();
        let says_removed = |peer: &Arc<Peer>| peer.says_removed.load(Ordering::Relaxed);
        peers.values().any(says_removed)
            && peers.values().all(|peer| says_removed(peer) || peer.pause.lock().failures > 0)
    }

    /// Returns the traffic counters of every peer.
    #[must_use]
    pub fn traffic(&self) -> BTreeMap<u64, Traffic> {
        self.inner.peers.lock().values().map(|peer| (peer.node, peer.traffic())).collect()
    }

    /// Returns each peer's announced address, the one at which it was last seen, and the one from the settings, if any.
    /// Other addresses that were announced earlier are omitted, because they may be typos that were since corrected.
    pub(crate) fn addresses(&self) -> Vec<String> {
        let addresses_of = |peer: Arc<Peer>| {
            let addresses = peer.addresses.lock();
            let own = [addresses.announced(), addresses.last_seen()].map(str::to_owned);
            own.into_iter().chain(peer.other_address.clone())
        };
        self.all().into_iter().flat_map(addresses_of).collect()
    }

    /// Returns the addresses of each peer that this node should still know after a restart.
    pub(crate) fn known_addresses(&self) -> BTreeMap<u64, Vec<String>> {
        self.inner.peers.lock().values().map(|peer| (peer.node, peer.addresses.lock().known().to_vec())).collect()
    }

    /// Returns true if this node has an established connection for calls to `node`.
    pub(crate) fn is_connected(&self, node: u64) -> bool {
        self.get(node).is_some_and(|peer| peer.is_connected.load(Ordering::Relaxed))
    }

    /// Returns all peers.
    pub(super) fn all(&self) -> Vec<Arc<Peer>> {
        self.inner.peers.lock().values().cloned().collect()
    }

    /// Returns the longest recent round trip to a reachable peer.
    #[must_use]
    pub fn longest_round_trip(&self) -> Duration {
        let peers = self.inner.peers.lock();
        let reached = peers.values().filter(|peer| peer.pause.lock().failures == 0);
        Duration::from_micros(reached.map(|peer| peer.round_trip_us.load(Ordering::Relaxed)).max().unwrap_or(0))
    }

    /// Resends heartbeats that have no response yet. openraft sends one at a time per peer, so a distant peer would
    /// otherwise hear from its leader only once per round trip.
    pub fn repeat_heartbeats(&self) {
        self.inner.heartbeats.send_replace(());
    }

    /// Sends the latest commit index to `node` without waiting for more entries, because a request there depends on it.
    pub(crate) fn send_commit_now(&self, node: u64) {
        if let Some(peer) = self.get(node) {
            peer.awaits_commit.notify_one();
        }
    }

    /// Cancels the snapshots that are being sent, so that their hard links no longer keep deleted files on disk. The
    /// transfers start again with a new snapshot.
    pub fn cancel_snapshots(&self) {
        self.inner.snapshots_cancelled.notify_waiters();
    }

    /// Waits for the next call of [`Peers::cancel_snapshots`].
    pub(super) async fn snapshots_cancelled(&self) {
        self.inner.snapshots_cancelled.notified().await;
    }

    /// Retries failed snapshot transfers without waiting for their backoff, because the cluster may lack a majority
    /// until those peers have caught up.
    pub(crate) fn retry_snapshots(&self) {
        self.inner.snapshots_needed.notify_waiters();
    }

    /// Waits for the next call of [`Peers::retry_snapshots`].
    pub(super) async fn snapshots_needed(&self) {
        self.inner.snapshots_needed.notified().await;
    }

    /// Subscribes to calls of [`Peers::repeat_heartbeats`].
    pub(super) fn heartbeats(&self) -> watch::Receiver<()> {
        self.inner.heartbeats.subscribe()
    }

    /// Returns the peer `node`, if it is known.
    pub(super) fn get(&self, node: u64) -> Option<Arc<Peer>> {
        self.inner.peers.lock().get(&node).cloned()
    }

    /// Returns the byte counters of `node`.
    pub(super) fn count(&self, node: u64) -> Arc<ByteCounters> {
        self.get(node).map_or_default(|peer| Arc::clone(&peer.count))
    }

    /// Returns the peer `node`, adding it if it is new. Its announced address is taken from `member`.
    pub(crate) fn get_or_add(&self, node: u64, member: &Member) -> Arc<Peer> {
        self.inner.update_member(&mut self.inner.peers.lock(), node, member)
    }
}

impl Inner {
    fn update_member(&self, peers: &mut BTreeMap<u64, Arc<Peer>>, node: u64, member: &Member) -> Arc<Peer> {
        let peer = peers.entry(node).or_insert_with(|| {
            let addresses = Addresses::recall(self.recalled.get(&node).cloned().unwrap_or_default());
            Arc::new(Peer::new(node, addresses, self))
        });
        peer.addresses.lock().announce(&member.peer);
        Arc::clone(peer)
    }
}

impl Peer {
    fn new(node: u64, addresses: Addresses, peers: &Inner) -> Self {
        Self {
            node,
            addresses: Mutex::new(addresses),
            other_address: peers.other_addresses.get(&node).cloned(),
            rollback_guard: Mutex::default(),
            calls: Mutex::default(),
            is_connected: AtomicBool::new(false),
            failed_entry_connections: AtomicU32::new(0),
            snapshot_error: Mutex::default(),
            presence: watch::Sender::default(),
            history: Arc::clone(&peers.history),
            rescue_notices: Arc::clone(&peers.rescue_notices),
            awaits_commit: Arc::default(),
            entries_interrupted: Notify::new(),
            snapshot_in_flight: Mutex::default(),
            pause: Mutex::default(),
            count: Arc::default(),
            failures: AtomicU64::new(0),
            round_trip_us: AtomicU64::new(0),
            certificate_expired: AtomicU64::new(0),
            says_removed: AtomicBool::new(false),
        }
    }

    /// Opens a connection for `purpose`, unless the peer is in backoff or its history rules that purpose out.
    pub(super) async fn connect(&self, local: LocalNode, purpose: Purpose) -> Result<Link, LinkError> {
        if purpose != Purpose::Calls {
            self.history.allows_raft(self.node)?;
        }
        self.check_pause()?;

        let addresses = match self.other_address_in_turn() {
            Some(other) => vec![other.clone()],
            None => self.addresses.lock().candidates(),
        };
        let connected = self.open(local, &addresses, purpose).await;
        let removed = matches!(connected, Err(LinkError::Rejected(Rejection::NoMember)));
        self.says_removed.store(removed, Ordering::Relaxed);
        match &connected {
            Ok(_) => self.certificate_expired.store(0, Ordering::Relaxed),
            Err(LinkError::CertificateExpired(end)) => self.certificate_expired.store(*end, Ordering::Relaxed),
            Err(LinkError::Rejected(Rejection::Rescued(notice))) => self.rescue_notices.receive(self.node, notice),
            Err(_) => {}
        }

        match &connected {
            Ok(_) => *self.pause.lock() = Backoff::default(),
            Err(error) => {
                self.record_failure();
                if !std::mem::replace(&mut self.pause.lock().logged, true) {
                    let address = addresses.join(", ");
                    tracing::warn!(node = self.node, %address, ?purpose, %error, "cannot connect to the peer");
                }
            }
        }
        connected
    }

    /// Connects to one of the `addresses`, and compares the peer's history with this node's.
    async fn open(&self, local: LocalNode, addresses: &[String], purpose: Purpose) -> Result<Link, LinkError> {
        let acknowledged = self.rollback_guard.lock().acknowledged().cloned();
        let greeting = Greeting { node: local.node, peer: self.node, before: self.history.own(), acknowledged };

        let (address, mut link) = connect_any(&local, self.node, addresses, purpose, &self.count).await?;
        self.addresses.lock().confirm(address);
        if purpose == Purpose::Calls && address != addresses[0] {
            let announced = &addresses[0];
            tracing::warn!(node = self.node, address, announced, "the peer has not moved to its announced address");
        }

        let checked = timeout(CONNECT_TIMEOUT, self.history.as_client(&mut link, &greeting)).await;
        checked.unwrap_or(Err(LinkError::Slow("the greeting")))?;
        Ok(link)
    }

    /// Returns the address from the settings if it should be used for the next connection. It alternates with the
    /// peer's own addresses until a connection succeeds.
    fn other_address_in_turn(&self) -> Option<&String> {
        if self.pause.lock().failures.is_multiple_of(2) { self.other_address.as_ref() } else { None }
    }

    /// Returns the address at which the peer is most likely to be listening.
    pub(super) fn address(&self) -> String {
        self.other_address_in_turn().cloned().unwrap_or_else(|| self.addresses.lock().last_seen().to_owned())
    }

    /// Fails if the peer is still in backoff.
    pub(super) fn check_pause(&self) -> Result<(), LinkError> {
        match self.pause.lock().until {
            Some(until) if until > Instant::now() => Err(LinkError::Paused),
            _ => Ok(()),
        }
    }

    /// Records that a connection failed or broke, and delays the next attempt.
    pub(super) fn record_failure(&self) {
        self.failures.fetch_add(1, Ordering::Relaxed);
        let mut pause = self.pause.lock();
        let wait = FIRST_PAUSE.saturating_mul(1 << pause.failures.min(PAUSE_DOUBLINGS));
        pause.until = Some(Instant::now() + wait);
        pause.failures = pause.failures.saturating_add(1);
    }

    /// Stores a measured round trip.
    pub(super) fn record_round_trip(&self, took: Duration) {
        let micros = u64::try_from(took.as_micros()).unwrap_or(u64::MAX);
        self.round_trip_us.store(micros.max(1), Ordering::Relaxed);
    }

    fn traffic(&self) -> Traffic {
        Traffic {
            sent_bytes: self.count.sent.load(Ordering::Relaxed),
            received_bytes: self.count.received.load(Ordering::Relaxed),
            failures: self.failures.load(Ordering::Relaxed),
            round_trip_us: Some(self.round_trip_us.load(Ordering::Relaxed)).filter(|&micros| micros != 0),
        }
    }
}
