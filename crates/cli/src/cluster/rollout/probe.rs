//! The readiness probe of the rollout pod.

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{sleep, timeout};

/// Timeout for one request, and the delay after a failure to accept one.
const TIMEOUT: Duration = Duration::from_secs(1);
const MAX_REQUEST_BYTES: u64 = 8_192;

#[derive(Clone, Default)]
pub(super) struct Probe {
    is_ready: Arc<AtomicBool>,
}

impl Probe {
    pub(super) fn set_ready(&self, is_ready: bool) {
        self.is_ready.store(is_ready, Ordering::Relaxed);
    }

    /// Starts responding to HTTP requests for any path.
    pub(super) async fn listen(&self, port: u16) -> io::Result<()> {
        // The first address covers both families. The second is for kernels without IPv6.
        let addresses: [SocketAddr; 2] = [(Ipv6Addr::UNSPECIFIED, port).into(), (Ipv4Addr::UNSPECIFIED, port).into()];
        let listener = TcpListener::bind(&addresses[..]).await?;
        tokio::spawn(self.clone().accept(listener));
        Ok(())
    }

    async fn accept(self, listener: TcpListener) {
        loop {
            match listener.accept().await {
                Ok((stream, _)) => drop(tokio::spawn(timeout(TIMEOUT, self.clone().respond(stream)))),
                Err(_) => sleep(TIMEOUT).await,
            }
        }
    }

    async fn respond(self, mut stream: TcpStream) -> io::Result<()> {
        // Closing a connection with unread data would reset it.
        let mut lines = BufReader::new((&mut stream).take(MAX_REQUEST_BYTES)).lines();
        while lines.next_line().await?.is_some_and(|line| !line.is_empty()) {}

        let status = if self.is_ready.load(Ordering::Relaxed) { "200 OK" } else { "503 Service Unavailable" };
        let response = format!("HTTP/1.1 {status}\r\nContent-Length: 0\r\nConnection: close\r\n\r\n");
        stream.write_all(response.as_bytes()).await
    }
}
