//! Tries all addresses of a host with staggered starts, so that a dead or wrong address only causes a short delay.

use std::net::SocketAddr;
use std::time::Duration;
use std::{fmt, io};

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use tokio::time::timeout;

use super::{Resolver, host_name};

/// Time after which the next address is tried as well, as recommended by RFC 8305.
const STAGGER: Duration = Duration::from_millis(250);

/// The error at each address that was tried.
#[derive(Debug)]
pub struct Failures<E>(pub Vec<(SocketAddr, E)>);

impl<E: fmt::Display> fmt::Display for Failures<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let failures: Vec<String> = self.0.iter().map(|(address, error)| format!("{address}: {error}")).collect();
        f.write_str(&failures.join("; "))
    }
}

/// Returns the first address at which `attempt` succeeds, and its result. Each attempt must have its own timeout.
///
/// # Errors
/// Fails once all attempts have failed.
pub async fn first_success<T, E, F: Future<Output = Result<T, E>>>(
    addresses: &[SocketAddr],
    attempt: impl Fn(SocketAddr) -> F,
) -> Result<(SocketAddr, T), Failures<E>> {
    let mut waiting = addresses.iter();
    let mut running = FuturesUnordered::new();
    let mut failures = Vec::new();
    loop {
        if let Some(&address) = waiting.next() {
            let attempt = attempt(address);
            running.push(async move { (address, attempt.await) });
        }

        // The next attempt starts as soon as one fails, or after the delay.
        match timeout(STAGGER, running.next()).await {
            Ok(Some((address, Ok(value)))) => return Ok((address, value)),
            Ok(Some((address, Err(error)))) => failures.push((address, error)),
            Ok(None) => return Err(Failures(failures)),
            Err(_elapsed) => {}
        }
    }
}

impl Resolver {
    /// Resolves `HOST:PORT`, and returns the result of the first `handshake` that succeeds at one of its addresses. The
    /// handshake must verify the server. `max_wait` applies separately to the lookup and to each handshake.
    ///
    /// # Errors
    /// Fails if the name cannot be resolved, or the handshake fails at every address.
    pub async fn connect<T, F: Future<Output = io::Result<T>>>(
        &self,
        address: &str,
        max_wait: Duration,
        handshake: impl Fn(SocketAddr) -> F,
    ) -> io::Result<T> {
        let addresses = self.resolve_address(address, max_wait).await?;
        let attempt = |address| {
            let handshake = timeout(max_wait, handshake(address));
            async { handshake.await? }
        };
        let connected = first_success(&addresses, attempt).await;

        let Some(host) = host_name(address) else {
            // An IP address had only one attempt, so its error is returned as it is, without the address in front.
            return connected.map(|(_, value)| value).map_err(|Failures(mut failures)| failures.remove(0).1);
        };

        let (reached, value) = connected.map_err(|failures| io::Error::other(failures.to_string()))?;
        self.confirm(host, reached);
        Ok(value)
    }
}
