//! Accepts connections no faster than they can be served, and detects when more arrive than that.
//!
//! A TLS handshake costs more than most requests, and comes before the client is known. If a burst of them were started
//! at once, it would delay running requests and, on a shared thread, Raft's heartbeats. They wait in the kernel instead.
//!
//! If that lasts, the kernel's queue would overflow, and every client would time out alike. The excess is then closed at
//! once, which tells agents to stay away, and lets all other clients try again quickly.
//!
//! The backlog is *persistent* once it has not been empty for two seconds. For example, if 1,000 connections are
//! waiting by then, the oldest 256 move to a queue in this process and are served, and the other 744 are closed.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use futures_util::FutureExt as _;
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::time::Instant;

/// Maximum number of connections that wait in the kernel. A node serves this many well before clients stop waiting.
const MAX_BACKLOG: u32 = 1_024;
/// Maximum number of connections that wait while the backlog is persistent.
const MAX_QUEUED: usize = 256;
/// Maximum number of connections that are accepted before other tasks get their turn.
const MAX_BURST: u64 = 8;
/// A backlog that has not been empty for this long is more than a burst.
const MAX_BACKLOG_AGE: Duration = Duration::from_secs(2);

pub(super) struct Backlog {
    listener: TcpListener,
    /// The time since which connections have been waiting without a gap.
    waiting_since: Option<Instant>,
    /// The number of connections that were accepted since other tasks last had their turn.
    burst: u64,
    /// The connections that were taken from the kernel in order to close those behind them.
    queued: VecDeque<(TcpStream, SocketAddr)>,
}

impl Backlog {
    pub(super) fn bind(address: SocketAddr) -> io::Result<Backlog> {
        let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
        socket.set_reuseaddr(true)?;
        socket.bind(address)?;
        Ok(Backlog { listener: socket.listen(MAX_BACKLOG)?, waiting_since: None, burst: 0, queued: VecDeque::new() })
    }

    pub(super) fn local_addr(&self) -> io::Result<SocketAddr> {
        self.listener.local_addr()
    }

    /// Returns the next connection. `free_slots` is the room under the node's connection limit, which also caps
    /// `queued`, because those connections use file descriptors. This method is cancel safe.
    pub(super) async fn accept(&mut self, free_slots: usize) -> io::Result<(TcpStream, SocketAddr)> {
        if self.burst >= MAX_BURST {
            tokio::task::yield_now().await;
            self.burst = 0;
            if self.is_persistent() {
                self.close_excess(free_slots.min(MAX_QUEUED));
            }
        }

        if let Some(connection) = self.queued.pop_front() {
            self.burst += 1;
            return Ok(connection);
        }

        // If the listener has to wait, the kernel's queue is empty, and the backlog has ended.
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

    /// Empties the kernel's queue. The oldest connections move to `queued`, and the others are dropped, which closes
    /// them.
    fn close_excess(&mut self, max_queued: usize) {
        for _ in 0..MAX_BACKLOG {
            // Without `unconstrained`, tokio's task budget would make the queue seem empty too early.
            let Some(Ok(connection)) = tokio::task::unconstrained(self.listener.accept()).now_or_never() else {
                return;
            };
            if self.queued.len() < max_queued {
                self.queued.push_back(connection);
            }
        }
    }

    /// Returns true if connections are arriving faster than they are served.
    pub(super) fn is_persistent(&self) -> bool {
        self.waiting_since.is_some_and(|since| since.elapsed() >= MAX_BACKLOG_AGE)
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncReadExt as _;

    use super::*;

    #[tokio::test]
    async fn a_persistent_backlog_keeps_its_oldest_connections_and_closes_the_rest() {
        let mut backlog = Backlog::bind(([127, 0, 0, 1], 0).into()).unwrap();
        let mut clients = Vec::new();
        for _ in 0..MAX_BURST + 3 {
            clients.push(TcpStream::connect(backlog.local_addr().unwrap()).await.unwrap());
        }
        let mut last = clients.pop().unwrap();

        for client in &clients {
            assert_eq!(backlog.accept(2).await.unwrap().1, client.local_addr().unwrap());
            backlog.waiting_since = Some(Instant::now() - MAX_BACKLOG_AGE);
        }
        assert!(backlog.accept(2).now_or_never().is_none());
        assert_eq!(last.read(&mut [0]).await.unwrap(), 0);
    }
}
