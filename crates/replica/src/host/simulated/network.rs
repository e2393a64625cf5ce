//! The simulated network: its links and their faults, and how connections are opened.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{Notify, mpsc};
use tokio::time::{Instant, sleep};

use super::TcpListener;
use super::socket::{Pipe, Socket};

/// The delay of a perfect link. It is the resolution of Tokio's timers.
const MIN_DELAY: Duration = Duration::from_millis(1);
/// The time after which TCP repeats a request for a connection that got no response.
const SYN_INTERVAL: Duration = Duration::from_secs(1);
/// Maximum number of connections that a node has not accepted yet.
const MAX_BACKLOG: usize = 128;

/// One direction between two nodes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Link {
    /// The time that bytes travel.
    pub delay: Duration,
    /// The bandwidth that all connections share, if it is limited.
    pub bits_per_second: Option<u32>,
    /// True if packets are lost. As with TCP, they arrive once the link works again, if the connection is still open.
    pub drops: bool,
    /// True if the sender's connections are reset, and its new ones refused.
    pub rejects: bool,
    /// True if the sender's large packets are lost. A connection hangs at the first one, and so does a TLS handshake.
    pub drops_large: bool,
}

/// The sender's id and the receiver's.
pub(crate) type Direction = (u64, u64);
/// The links that are not perfect.
pub(crate) type Links = BTreeMap<Direction, Link>;

#[derive(Default)]
pub(crate) struct Network {
    state: Mutex<State>,
    changed: Notify,
}

#[derive(Default)]
struct State {
    links: Links,
    without_power: BTreeSet<u64>,
    listeners: BTreeMap<SocketAddr, mpsc::Sender<Socket>>,
    /// Both pipes of every connection, with the direction in which it was opened.
    pipes: Vec<(Direction, Weak<Mutex<Pipe>>)>,
    /// The time until which each throttled link is busy.
    busy: BTreeMap<Direction, Instant>,
    received: BTreeMap<u64, u64>,
}

/// Returns a node's first address.
pub(crate) fn address(node: u64) -> SocketAddr {
    address_in(0, node)
}

/// Returns a node's address in one of many subnets. No real socket can have its port. If nothing listens there,
/// connections are refused in even subnets, and get no response in odd ones.
pub(crate) fn address_in(subnet: u8, node: u64) -> SocketAddr {
    SocketAddr::from((Ipv4Addr::new(127, 0, subnet, u8::try_from(node).expect("a small id")), 0))
}

impl Network {
    /// Opens a port, which stays open until the listener is dropped.
    pub(crate) fn listen(&self, address: SocketAddr) -> TcpListener {
        let (sender, backlog) = mpsc::channel(MAX_BACKLOG);
        self.state.lock().listeners.insert(address, sender);
        TcpListener::Simulated(Mutex::new(backlog))
    }

    fn listener(&self, address: SocketAddr) -> Option<mpsc::Sender<Socket>> {
        self.state.lock().listeners.get(&address).filter(|listener| !listener.is_closed()).cloned()
    }

    /// Replaces all links.
    pub(crate) fn set_links(&self, links: Links) {
        self.state.lock().links = links;
        self.update(|direction| self.link(direction).rejects);
    }

    /// Silences a machine. Its peers do not even learn that its connections have closed.
    pub(crate) fn power_off(&self, node: u64) {
        self.state.lock().without_power.insert(node);
    }

    pub(crate) fn power_on(&self, node: u64) {
        if self.state.lock().without_power.remove(&node) {
            self.reset_connections(&[node]);
        }
    }

    /// Resets all connections from and to these nodes, with whatever is in flight. New ones work.
    pub(crate) fn reset_connections(&self, nodes: &[u64]) {
        self.update(|(from, to)| nodes.contains(&from) || nodes.contains(&to));
    }

    /// Returns the bytes that each node has received since the last call.
    pub(crate) fn take_received(&self) -> BTreeMap<u64, u64> {
        std::mem::take(&mut self.state.lock().received)
    }

    /// Resets some connections, and lets all others notice that their links may have changed.
    fn update(&self, is_reset: impl Fn(Direction) -> bool) {
        self.state.lock().pipes.retain(|(_, pipe)| pipe.strong_count() > 0);
        let pipes = self.state.lock().pipes.clone();
        for (opened, pipe) in pipes {
            let Some(pipe) = pipe.upgrade() else { continue };
            let mut pipe = pipe.lock();
            pipe.is_reset |= is_reset(opened);
            pipe.wake();
        }
        self.changed.notify_waiters();
    }

    pub(super) fn link(&self, direction: Direction) -> Link {
        let state = self.state.lock();
        let link = state.links.get(&direction).copied().unwrap_or_default();
        let is_dark = state.without_power.contains(&direction.0) || state.without_power.contains(&direction.1);
        Link { delay: link.delay.max(MIN_DELAY), drops: link.drops || is_dark, ..link }
    }

    /// Queues bytes on a throttled link, and returns when the last of them has passed.
    pub(super) fn occupy(&self, direction: Direction, bytes: usize, bits_per_second: u32) -> Instant {
        let mut state = self.state.lock();
        let until = state.busy.entry(direction).or_insert_with(Instant::now);
        *until = Instant::now().max(*until) + Duration::from_secs(8 * bytes as u64) / bits_per_second;
        *until
    }

    pub(super) fn count_received(&self, node: u64, bytes: usize) {
        *self.state.lock().received.entry(node).or_default() += bytes as u64;
    }

    pub(super) async fn connect(self: &Arc<Self>, from: u64, address: SocketAddr) -> io::Result<Socket> {
        let IpAddr::V4(ip) = address.ip() else { return Err(ErrorKind::AddrNotAvailable.into()) };
        let [.., subnet, node] = ip.octets();
        let to = u64::from(node);
        while subnet % 2 == 1 && self.listener(address).is_none() {
            sleep(SYN_INTERVAL).await;
        }

        // The nodes do not spend CPU time on TLS, but its handshake still takes a second round trip.
        self.handshake(from, to, address).await?;
        while self.link((from, to)).drops_large {
            self.changed.notified().await;
        }
        let listener = self.handshake(from, to, address).await?;

        let (client, server) = Socket::pair(self, (from, to));
        self.state.lock().pipes.extend(client.pipes().map(|pipe| ((from, to), pipe)));
        listener.try_send(server).map_err(|_full| io::Error::from(ErrorKind::TimedOut))?;
        Ok(client)
    }

    async fn handshake(&self, from: u64, to: u64, address: SocketAddr) -> io::Result<mpsc::Sender<Socket>> {
        for direction in [(from, to), (to, from)] {
            while self.link(direction).drops {
                self.changed.notified().await;
            }
            sleep(self.link(direction).delay).await;
        }

        match self.listener(address) {
            Some(listener) if !self.link((from, to)).rejects => Ok(listener),
            Some(_) | None => Err(ErrorKind::ConnectionRefused.into()),
        }
    }
}
