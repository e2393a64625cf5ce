//! A network whose links can fail. Each node has a proxy in front of its peer port, which learns from the TLS greeting
//! who connects.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use rustls::ClientConfig;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep, sleep_until};

use crate::ignore;

/// What precedes the id of the connecting node in its TLS greeting.
const SENDER: &[u8] = b"test-sender-";
/// The most bytes that travel together.
const PACKET_BYTES: usize = 16 << 10;
/// The most packets under way in one direction of a connection.
const WINDOW: usize = 256;

/// One direction between two nodes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Link {
    /// How long bytes travel.
    pub delay: Duration,
    /// What all connections share; `None`: no limit.
    pub bits_per_second: Option<u32>,
    /// Packets are lost. As with TCP, they arrive once the link works again, if the connection is still open.
    pub drops: bool,
    /// Connections that the sender makes are reset.
    pub rejects: bool,
}

/// The sender's id and the receiver's.
type Direction = (u64, u64);
/// The links that are not perfect.
pub(super) type Links = BTreeMap<Direction, Link>;

/// The proxies of one cluster. They end with the runtime.
#[derive(Default)]
pub(crate) struct Network {
    links: watch::Sender<Links>,
    /// The nodes whose connections were dropped last.
    dropped: watch::Sender<Vec<u64>>,
    /// Until when each throttled link is busy.
    busy: Mutex<BTreeMap<Direction, Instant>>,
    /// The bytes that each node has received.
    pub(super) delivered: Mutex<BTreeMap<u64, u64>>,
    proxies: Mutex<BTreeMap<u64, SocketAddr>>,
    ports: Mutex<BTreeMap<u64, SocketAddr>>,
}

/// Names the node in its TLS greeting, as an application protocol. Peers ignore that.
pub(crate) fn with_sender(config: &ClientConfig, node: u64) -> Arc<ClientConfig> {
    let mut config = config.clone();
    config.alpn_protocols = vec![[SENDER, &node.to_be_bytes()].concat()];
    Arc::new(config)
}

fn sender_of(greeting: &[u8]) -> Option<u64> {
    let id = &greeting[memchr::memmem::find(greeting, SENDER)? + SENDER.len()..];
    id.first_chunk().copied().map(u64::from_be_bytes)
}

impl Network {
    /// Connects a node that listens on `port`. Returns its address for peers, which stays the same over restarts.
    pub(crate) fn attach(self: &Arc<Self>, node: u64, port: SocketAddr) -> SocketAddr {
        self.ports.lock().expect("whole").insert(node, port);
        *self.proxies.lock().expect("whole").entry(node).or_insert_with(|| self.start_proxy(node))
    }

    /// Replaces all links.
    pub(super) fn set(&self, links: Links) {
        self.links.send_replace(links);
    }

    /// Closes all connections from and to these nodes, with whatever is under way. New ones work.
    pub(super) fn drop_connections(&self, nodes: &[u64]) {
        self.dropped.send_replace(nodes.to_vec());
    }

    async fn wait_until_dropped(&self, (from, to): Direction) {
        let mut dropped = self.dropped.subscribe();
        while dropped.changed().await.is_ok() && !dropped.borrow().iter().any(|node| [from, to].contains(node)) {}
    }

    fn link(&self, direction: Direction) -> Link {
        self.links.borrow().get(&direction).copied().unwrap_or_default()
    }

    async fn wait_for(&self, direction: Direction, holds: impl Fn(Link) -> bool) {
        let holds = |links: &Links| holds(links.get(&direction).copied().unwrap_or_default());
        ignore(self.links.subscribe().wait_for(holds).await);
    }

    fn start_proxy(self: &Arc<Self>, node: u64) -> SocketAddr {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
        listener.set_nonblocking(true).expect("a socket");
        let listener = TcpListener::from_std(listener).expect("a runtime");
        let address = listener.local_addr().expect("an address");
        let network = Arc::clone(self);
        tokio::spawn(async move {
            loop {
                let (caller, _) = listener.accept().await.expect("enough file descriptors");
                tokio::spawn(Arc::clone(&network).serve(caller, node));
            }
        });
        address
    }

    async fn serve(self: Arc<Self>, mut caller: TcpStream, to: u64) -> io::Result<()> {
        let mut greeting = Vec::with_capacity(PACKET_BYTES);
        let from = loop {
            if caller.read_buf(&mut greeting).await? == 0 {
                return Ok(());
            }
            if let Some(from) = sender_of(&greeting) {
                break from;
            }
        };
        tokio::select! {
            biased;
            () = self.wait_for((from, to), |link| link.rejects) => Ok(()),
            () = self.wait_until_dropped((from, to)) => Ok(()),
            ended = self.connect(caller, (from, to), greeting) => ended,
        }
    }

    async fn connect(&self, mut caller: TcpStream, (from, to): Direction, greeting: Vec<u8>) -> io::Result<()> {
        // TCP's handshake needs both directions. The caller sends nothing more meanwhile, but it may give up.
        let handshake = async {
            for direction in [(from, to), (to, from)] {
                self.wait_for(direction, |link| !link.drops).await;
                sleep(self.link(direction).delay).await;
            }
        };
        tokio::select! {
            () = handshake => {}
            _ = caller.read_u8() => return Ok(()),
        }
        let port = self.ports.lock().expect("whole")[&to];
        let mut callee = TcpStream::connect(port).await?;
        caller.set_nodelay(true)?;
        callee.set_nodelay(true)?;
        let (requests, to_caller) = caller.split();
        let (responses, to_callee) = callee.split();
        let there = self.carry((from, to), greeting, requests, to_callee);
        let back = self.carry((to, from), Vec::new(), responses, to_caller);
        tokio::try_join!(there, back).map(drop)
    }

    /// Carries `packet`, and then all that `source` sends.
    async fn carry(
        &self,
        direction: Direction,
        mut packet: Vec<u8>,
        mut source: ReadHalf<'_>,
        mut sink: WriteHalf<'_>,
    ) -> io::Result<()> {
        let (sent, mut under_way) = mpsc::channel(WINDOW);
        let send = async move {
            let mut buffer = vec![0; PACKET_BYTES];
            loop {
                let link = self.link(direction);
                if let Some(rate) = link.bits_per_second {
                    sleep_until(self.occupy(direction, packet.len(), rate)).await;
                }
                ignore(sent.send((Instant::now() + link.delay, packet)).await);
                match source.read(&mut buffer).await {
                    Ok(0) | Err(_) => return Ok(()),
                    Ok(bytes) => packet = buffer[..bytes].to_vec(),
                }
            }
        };
        let deliver = async {
            while let Some((arrival, packet)) = under_way.recv().await {
                if arrival > Instant::now() {
                    sleep_until(arrival).await;
                }
                if self.link(direction).drops {
                    self.wait_for(direction, |link| !link.drops).await;
                }
                *self.delivered.lock().expect("not poisoned").entry(direction.1).or_default() += packet.len() as u64;
                sink.write_all(&packet).await?;
            }
            self.wait_for(direction, |link| !link.drops).await;
            sink.shutdown().await
        };
        tokio::try_join!(send, deliver).map(drop)
    }

    /// Queues bytes on a throttled link. Returns when the last of them has left.
    fn occupy(&self, direction: Direction, bytes: usize, bits_per_second: u32) -> Instant {
        let mut busy = self.busy.lock().expect("whole");
        let until = busy.entry(direction).or_insert_with(Instant::now);
        *until = Instant::now().max(*until) + Duration::from_secs(8 * bytes as u64) / bits_per_second;
        *until
    }
}
