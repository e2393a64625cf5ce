//! Accepts connections no faster than they can be served, and detects when more arrive than that.
//!
//! A TLS handshake costs more than most requests, and comes before the client is known. If a burst of them were started
//! at once, it would delay running requests and, on a shared thread, Raft's heartbeats. They wait in the kernel instead.

use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::time::Instant;

/// Maximum number of connections that wait in the kernel. A node serves this many well before clients stop waiting.
const MAX_BACKLOG: u32 = 1_024;
/// Maximum number of connections that are accepted before other tasks get their turn.
const MAX_BURST: u64 = 8;
/// A backlog that has not been empty for this long is more than a burst.
const MAX_BACKLOG_AGE: Duration = Duration::from_secs(2);

pub(super) struct Backlog {
    listener: TcpListener,
    /// The time since which connections have been waiting without a gap.
    waiting_since: Option<Instant>,
    burst: u64,
}

impl Backlog {
    pub(super) fn bind(address: SocketAddr) -> io::Result<Backlog> {
        let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
        socket.set_reuseaddr(true)?;
        socket.bind(address)?;
        Ok(Backlog { listener: socket.listen(MAX_BACKLOG)?, waiting_since: None, burst: 0 })
    }

    pub(super) fn local_addr(&self) -> io::Result<SocketAddr> {
        self.listener.local_addr()
    }

    /// Returns the next connection. This method is cancel safe.
    pub(super) async fn accept(&mut self) -> io::Result<(TcpStream, SocketAddr)> {
        if self.burst >= MAX_BURST {
            tokio::task::yield_now().await;
            self.burst = 0;
        }

        let accepted = poll_fn(|cx| {
            let accepted = self.listener.poll_accept(cx);
            if accepted.is_pending() {
                self.waiting_since = None;
                self.burst = 0;
            }
            accepted
        })
        .await;
        self.waiting_since.get_or_insert_with(Instant::now);
        self.burst += 1;
        accepted
    }

    /// Returns true if connections are arriving faster than they are served.
    pub(super) fn is_persistent(&self) -> bool {
        self.waiting_since.is_some_and(|since| since.elapsed() >= MAX_BACKLOG_AGE)
    }
}
