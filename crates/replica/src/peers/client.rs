//! The client side: what this node knows of each peer, and the connections to it.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, timeout};

use super::calls::{Job, as_reply};
use super::connect::{CONNECT_TIMEOUT, connect};
use super::framing::{Bytecount, Link, LinkError};
use super::history::HistoryCheck;
use super::messages::{
    Acknowledged, Build, LeaderId, PeerCall, PeerReply, Purpose, Rejected, RequestBody, ResponseBody,
};
use super::presence::Presence;
use super::rollback_guard::RollbackGuard;
use crate::types::Member;

/// The first wait after a failed connection: less than an election takes.
const FIRST_PAUSE: Duration = Duration::from_millis(10);
/// How often the wait doubles: up to a third of a second, so that a peer that comes back is soon reached again.
const PAUSE_DOUBLINGS: u32 = 5;

/// How this node identifies itself to its peers.
#[derive(Clone)]
pub struct Local {
    /// Its id.
    pub node: u64,
    pub cluster: String,
    /// How connections are protected.
    pub security: Security,
}

/// A TLS configuration that can be replaced while the node runs. New connections use the new one.
pub struct Current<T>(Arc<Mutex<Arc<T>>>);

impl<T> Clone for Current<T> {
    fn clone(&self) -> Self {
        Current(Arc::clone(&self.0))
    }
}

impl<T> From<Arc<T>> for Current<T> {
    fn from(config: Arc<T>) -> Self {
        Current(Arc::new(Mutex::new(config)))
    }
}

impl<T> Current<T> {
    /// The configuration in use.
    #[must_use]
    pub fn get(&self) -> Arc<T> {
        Arc::clone(&lock(&self.0))
    }

    /// Replaces it, for all clones.
    pub fn set(&self, config: Arc<T>) {
        *lock(&self.0) = config;
    }
}

/// How connections between peers are protected.
#[derive(Clone)]
pub enum Security {
    /// Both sides show a certificate of the cluster's CA.
    Tls {
        /// For connections that come in.
        server: Current<rustls::ServerConfig>,
        /// For connections that go out.
        client: Current<rustls::ClientConfig>,
        /// The cluster as certificates name it: by the id that it began with, also after a restore.
        authority: String,
    },
    /// No protection. Only loopback addresses are served and called, and the greeting is trusted.
    PlainLoopback,
}

/// Why a peer did not answer a call.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CallFailed {
    /// The call certainly did not reach the peer.
    #[error("node {node} cannot be reached: {reason}")]
    Unreachable {
        /// The peer.
        node: u64,
        reason: String,
    },
    /// The call was sent, the connection broke before the answer; it may have been done.
    #[error("the connection to node {node} broke before it answered: {reason}")]
    Lost {
        /// The peer.
        node: u64,
        reason: String,
    },
    /// The call may have been sent, the deadline passed before the answer; it may have been done.
    #[error("node {node} did not answer before the deadline")]
    Deadline {
        /// The peer.
        node: u64,
    },
}

impl CallFailed {
    /// Whether the peer has certainly not received the call.
    #[must_use]
    pub const fn surely_not_sent(&self) -> bool {
        matches!(self, CallFailed::Unreachable { .. })
    }
}

/// Plain counters of one peer.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Traffic {
    /// Bytes of frames sent to it.
    pub sent_bytes: u64,
    /// Bytes of frames received from it.
    pub received_bytes: u64,
    /// Connections that failed or broke.
    pub failures: u64,
    /// The last measured round trip in microseconds; `None` before the first.
    pub round_trip_us: Option<u64>,
}

/// The client for all peers. Cheap to clone; openraft's network factory.
#[derive(Clone)]
pub struct Peers {
    inner: Arc<Inner>,
}

struct Inner {
    local: Local,
    /// Other addresses to try.
    addresses: BTreeMap<u64, String>,
    peers: Mutex<BTreeMap<u64, Arc<Peer>>>,
    /// Changes whenever a heartbeat is due.
    heartbeats: watch::Sender<()>,
    history: Arc<HistoryCheck>,
}

/// One peer: its address, what it acknowledged, and the connection for calls.
pub(crate) struct Peer {
    /// Its id.
    pub(crate) node: u64,
    member: Mutex<Member>,
    /// Another address to try.
    other_address: Option<String>,
    /// What it acknowledged.
    pub(super) rollback_guard: Mutex<RollbackGuard>,
    /// Sends to the task that owns the call connection, if there is one.
    pub(super) calls: Mutex<Option<mpsc::Sender<Job>>>,
    /// Why the last snapshot for it failed, while it is tried again.
    pub(super) snapshot_error: Mutex<Option<String>>,
    /// What its connections to this node say about it.
    pub(super) presence: watch::Sender<Presence>,
    history: Arc<HistoryCheck>,
    pause: Mutex<Pause>,
    count: Arc<Bytecount>,
    failures: AtomicU64,
    round_trip_us: AtomicU64,
    /// The newest set of messages that it knew on the last connection for calls; 0 before the first.
    messages: AtomicU8,
    /// Whether it rejected the last connection because this node is no member.
    says_removed: AtomicBool,
}

/// When a peer may be tried again.
#[derive(Default)]
struct Pause {
    failures: u32,
    /// Whether this outage was logged.
    logged: bool,
    until: Option<Instant>,
}

/// Takes the lock, even after another thread panicked while holding it: what these locks protect is consistent after
/// every statement.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Drop for Inner {
    fn drop(&mut self) {
        // The tasks that own the call connections hold references to their peers. They end only when these channels
        // close.
        for peer in lock(&self.peers).values() {
            lock(&peer.calls).take();
        }
    }
}

impl Peers {
    /// No peers yet. Connections are made when they are first needed.
    #[must_use]
    pub fn new(local: Local) -> Self {
        Self::with_addresses(local, BTreeMap::new())
    }

    /// The same, with other addresses to try for some peers: for when so many have moved that the cluster cannot note
    /// their new ones.
    #[must_use]
    pub fn with_addresses(local: Local, addresses: BTreeMap<u64, String>) -> Self {
        Self {
            inner: Arc::new(Inner {
                local,
                addresses,
                peers: Mutex::default(),
                heartbeats: watch::Sender::new(()),
                history: Arc::default(),
            }),
        }
    }

    /// How this node identifies itself.
    #[must_use]
    pub fn local(&self) -> &Local {
        &self.inner.local
    }

    /// Returns the check that every connection to or from a peer must pass.
    pub(crate) fn history(&self) -> &HistoryCheck {
        &self.inner.history
    }

    /// Sets the members to those that the log has now: updates addresses, and drops everything about nodes that are no
    /// longer members.
    pub fn set_members(&self, members: &BTreeMap<u64, Member>) {
        let mut peers = lock(&self.inner.peers);
        peers.retain(|node, peer| {
            let stays = members.contains_key(node);
            if !stays {
                lock(&peer.calls).take();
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
    /// When it does not answer before `deadline`.
    pub async fn call(&self, node: u64, call: PeerCall, deadline: Instant) -> Result<PeerReply, CallFailed> {
        let Some(peer) = self.get(node) else {
            return Err(CallFailed::Unreachable { node, reason: "it is no known member".to_owned() });
        };
        as_reply(node, self.request(&peer, RequestBody::Call(call), deadline).await?)
    }

    /// Which build a member runs; `None` when it does not answer before `deadline`. The first release does not know
    /// this call.
    pub async fn build(&self, node: u64, deadline: Instant) -> Option<Build> {
        match self.call(node, PeerCall::Build, deadline).await {
            Ok(PeerReply::Build(build)) => Some(build),
            Ok(_) | Err(_) => {
                let first = self.get(node)?.messages.load(Ordering::Relaxed) == 1;
                first.then(Build::first_release)
            }
        }
    }

    /// The candidate that a member voted for last, or the leader that it has accepted since; `None` when it does not
    /// answer before `deadline`.
    pub async fn followed_leader(&self, node: u64, deadline: Instant) -> Option<LeaderId> {
        match self.request(&self.get(node)?, RequestBody::Ping, deadline).await {
            Ok(ResponseBody::Pong(leader)) => leader,
            Ok(_) | Err(_) => None,
        }
    }

    /// Peers whose log was found to be shorter than they had acknowledged to this node as leader. This node does not
    /// communicate with them until they are removed, or this process restarts.
    #[must_use]
    pub fn reverted(&self) -> Vec<u64> {
        let peers = lock(&self.inner.peers);
        peers.values().filter(|peer| lock(&peer.rollback_guard).reverted()).map(|peer| peer.node).collect()
    }

    /// Whether the log of `node` was found to be shorter; see [`Peers::reverted`].
    #[must_use]
    pub fn is_reverted(&self, node: u64) -> bool {
        self.get(node).is_some_and(|peer| lock(&peer.rollback_guard).reverted())
    }

    /// What `node` acknowledged to this node as leader: the answer to [`PeerCall::Acknowledged`].
    #[must_use]
    pub fn acknowledged(&self, node: u64) -> Option<Acknowledged> {
        self.get(node).and_then(|peer| lock(&peer.rollback_guard).acknowledged().cloned())
    }

    /// Whether a member says that this node is none any more, and no member says otherwise.
    #[must_use]
    pub fn is_removed(&self) -> bool {
        let peers = lock(&self.inner.peers);
        let says_so = |peer: &Arc<Peer>| peer.says_removed.load(Ordering::Relaxed);
        peers.values().any(says_so) && peers.values().all(|peer| says_so(peer) || lock(&peer.pause).failures > 0)
    }

    /// Counters of every peer.
    #[must_use]
    pub fn traffic(&self) -> BTreeMap<u64, Traffic> {
        lock(&self.inner.peers).values().map(|peer| (peer.node, peer.traffic())).collect()
    }

    /// Returns every address at which a peer may be tried.
    pub(crate) fn addresses(&self) -> Vec<String> {
        let of_peer = |peer: Arc<Peer>| [Some(lock(&peer.member).peer.clone()), peer.other_address.clone()];
        self.all().into_iter().flat_map(of_peer).flatten().collect()
    }

    /// All peers.
    pub(super) fn all(&self) -> Vec<Arc<Peer>> {
        lock(&self.inner.peers).values().cloned().collect()
    }

    /// The longest of the last round trips to the peers that can be reached.
    #[must_use]
    pub fn longest_round_trip(&self) -> Duration {
        let peers = lock(&self.inner.peers);
        let reached = peers.values().filter(|peer| lock(&peer.pause).failures == 0);
        Duration::from_micros(reached.map(|peer| peer.round_trip_us.load(Ordering::Relaxed)).max().unwrap_or(0))
    }

    /// Sends the heartbeats again that have no answer yet. openraft sends a peer one at a time, so a distant one would
    /// hear its leader only once in a round trip.
    pub fn repeat_heartbeats(&self) {
        self.inner.heartbeats.send_replace(());
    }

    /// Notice of [`Peers::repeat_heartbeats`].
    pub(super) fn heartbeats(&self) -> watch::Receiver<()> {
        self.inner.heartbeats.subscribe()
    }

    /// The peer `node`, if it is known.
    pub(super) fn get(&self, node: u64) -> Option<Arc<Peer>> {
        lock(&self.inner.peers).get(&node).cloned()
    }

    /// The byte counters of `node`.
    pub(super) fn count(&self, node: u64) -> Arc<Bytecount> {
        self.get(node).map(|peer| Arc::clone(&peer.count)).unwrap_or_default()
    }

    /// The peer `node`, with the address in `member`. It is added if it is new.
    pub(crate) fn get_or_add(&self, node: u64, member: &Member) -> Arc<Peer> {
        self.inner.update_member(&mut lock(&self.inner.peers), node, member)
    }
}

impl Inner {
    fn update_member(&self, peers: &mut BTreeMap<u64, Arc<Peer>>, node: u64, member: &Member) -> Arc<Peer> {
        let other = || self.addresses.get(&node).cloned();
        let peer = peers.entry(node).or_insert_with(|| Arc::new(Peer::new(node, other(), Arc::clone(&self.history))));
        let mut known = lock(&peer.member);
        if *known != *member {
            *known = member.clone();
        }
        drop(known);
        Arc::clone(peer)
    }
}

impl Peer {
    fn new(node: u64, other_address: Option<String>, history: Arc<HistoryCheck>) -> Self {
        Self {
            node,
            member: Mutex::default(),
            other_address,
            rollback_guard: Mutex::default(),
            calls: Mutex::default(),
            snapshot_error: Mutex::default(),
            presence: watch::Sender::default(),
            history,
            pause: Mutex::default(),
            count: Arc::default(),
            failures: AtomicU64::new(0),
            round_trip_us: AtomicU64::new(0),
            messages: AtomicU8::new(0),
            says_removed: AtomicBool::new(false),
        }
    }

    /// Stores the newest set of messages that the peer knows.
    pub(super) fn set_messages(&self, messages: u8) {
        self.messages.store(messages, Ordering::Relaxed);
    }

    /// A connection for `purpose`, unless the last failure is too recent or the peer's log went back.
    pub(super) async fn connect(&self, local: Local, purpose: Purpose) -> Result<Link, LinkError> {
        if lock(&self.rollback_guard).reverted() {
            return Err(LinkError::Reverted);
        }
        self.check_pause()?;
        let address = self.address();
        let connected = self.open(local, address.clone(), purpose).await;
        let removed = matches!(connected, Err(LinkError::Rejected(Rejected::NoMember)));
        self.says_removed.store(removed, Ordering::Relaxed);
        match &connected {
            Ok(_) => *lock(&self.pause) = Pause::default(),
            Err(error) => {
                self.record_failure();
                if !std::mem::replace(&mut lock(&self.pause).logged, true) {
                    tracing::warn!(node = self.node, %address, ?purpose, %error, "cannot connect to the peer");
                }
            }
        }
        connected
    }

    async fn open(&self, local: Local, address: String, purpose: Purpose) -> Result<Link, LinkError> {
        let (node, before) = (local.node, self.history.own());
        let mut link = connect(local, self.node, address, purpose, Arc::clone(&self.count)).await?;
        let checked = timeout(CONNECT_TIMEOUT, self.history.as_client(&mut link, node, self.node, &before)).await;
        checked.unwrap_or(Err(LinkError::Slow("the greeting")))?;
        Ok(link)
    }

    /// The address for the next connection. If there are two, they take turns until one works.
    pub(super) fn address(&self) -> String {
        let other = self.other_address.clone().filter(|_| lock(&self.pause).failures.is_multiple_of(2));
        other.unwrap_or_else(|| lock(&self.member).peer.clone())
    }

    /// An error when the last failure is too recent.
    pub(super) fn check_pause(&self) -> Result<(), LinkError> {
        match lock(&self.pause).until {
            Some(until) if until > Instant::now() => Err(LinkError::Paused),
            _ => Ok(()),
        }
    }

    /// Records that a connection failed or broke, and delays the next attempt.
    pub(super) fn record_failure(&self) {
        self.failures.fetch_add(1, Ordering::Relaxed);
        let mut pause = lock(&self.pause);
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
