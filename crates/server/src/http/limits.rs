//! Limits for connections and requests. The connection limits, the request timeout and the drain timeout are
//! configurable; the others are fixed.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

/// Limits for connections and requests.
#[derive(Debug, Clone)]
pub struct Limits {
    /// Maximum number of connections.
    pub connections: usize,
    /// Maximum number of connections from one address.
    pub connections_per_address: usize,
    /// Maximum size of a request's head, in bytes.
    pub head_bytes: usize,
    /// Timeout for receiving a request's head, including the idle time before it.
    pub head: Duration,
    /// Timeout for receiving a request's body.
    pub body: Duration,
    /// Timeout from the start of a request to the start of its response.
    pub request: Duration,
    /// Timeout for the TLS handshake.
    pub handshake: Duration,
    /// Timeout for a client that stops reading a response.
    pub stall: Duration,
    /// Maximum age of a connection. Older connections are closed gracefully, so that clients pick up renewed
    /// certificates and are spread across the nodes.
    pub age: Duration,
    /// How long to wait for in-flight requests when the node stops.
    pub drain: Duration,
}

impl Default for Limits {
    fn default() -> Limits {
        Limits {
            connections: 4_096,
            connections_per_address: 1_024,
            head_bytes: 64 << 10,
            head: Duration::from_secs(10),
            body: Duration::from_secs(30),
            request: Duration::from_secs(30),
            handshake: Duration::from_secs(10),
            stall: Duration::from_secs(30),
            age: Duration::from_secs(3600),
            drain: Duration::from_secs(10),
        }
    }
}

/// The limit that caused a new connection to be rejected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LimitReached {
    /// The total number of connections.
    Total,
    /// The number of connections from one address.
    Address,
}

impl LimitReached {
    /// Returns the limit's label in metrics.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            LimitReached::Total => "total",
            LimitReached::Address => "address",
        }
    }
}

/// Counts connections and enforces their limits.
#[derive(Clone, Default)]
pub struct ConnectionLimiter {
    connections: Arc<Mutex<Connections>>,
}

#[derive(Default)]
struct Connections {
    total: usize,
    by_address: HashMap<IpAddr, usize>,
}

/// A guard that occupies one connection slot until it is dropped.
pub struct ConnectionSlot {
    limiter: ConnectionLimiter,
    address: IpAddr,
}

impl ConnectionLimiter {
    /// Counts a new connection from `address`.
    ///
    /// # Errors
    /// Fails if a limit is reached.
    pub fn acquire(&self, address: IpAddr, limits: &Limits) -> Result<ConnectionSlot, LimitReached> {
        let mut connections = self.connections.lock().unwrap_or_else(PoisonError::into_inner);
        if connections.total >= limits.connections {
            return Err(LimitReached::Total);
        }
        let from_address = connections.by_address.entry(address).or_default();
        if *from_address >= limits.connections_per_address {
            return Err(LimitReached::Address);
        }
        *from_address += 1;
        connections.total += 1;
        Ok(ConnectionSlot { limiter: self.clone(), address })
    }

    /// Returns the current number of connections.
    #[must_use]
    pub fn count(&self) -> usize {
        self.connections.lock().unwrap_or_else(PoisonError::into_inner).total
    }
}

impl Drop for ConnectionSlot {
    fn drop(&mut self) {
        let mut connections = self.limiter.connections.lock().unwrap_or_else(PoisonError::into_inner);
        connections.total -= 1;
        if let Some(from_address) = connections.by_address.get_mut(&self.address) {
            *from_address -= 1;
            if *from_address == 0 {
                connections.by_address.remove(&self.address);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limits_apply_in_total_and_per_address() {
        let limits = Limits { connections: 3, connections_per_address: 2, ..Limits::default() };
        let (limiter, one, two) =
            (ConnectionLimiter::default(), IpAddr::from([127, 0, 0, 1]), IpAddr::from([127, 0, 0, 2]));
        let first = limiter.acquire(one, &limits).ok();
        let second = limiter.acquire(one, &limits).ok();
        assert_eq!(limiter.acquire(one, &limits).err(), Some(LimitReached::Address));
        let third = limiter.acquire(two, &limits).ok();
        assert_eq!(limiter.acquire(two, &limits).err(), Some(LimitReached::Total));
        drop((first, second, third));
        assert_eq!(limiter.count(), 0);
        assert!(limiter.connections.lock().expect("nobody panicked").by_address.is_empty());
    }
}
