//! Limits for connections and requests. The connection limits, the request timeout and the drain timeout are
//! configurable; the others are fixed.
//!
//! The [`Load`] says how many of the allowed connections are in use. Each level shortens more of a new connection's
//! timeouts. The node is *crowded* at half of its limit. The last quarter of the connections is the *reserve*, where
//! each serves one request. The API keeps the last reserve (see its `shedding` module) for existing seats and
//! administrators.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use quartermaster_api::shedding::Load;

/// Replaces the longer timeouts when connections are scarce. It allows for one lost packet.
const SHORT_TIMEOUT: Duration = Duration::from_secs(2);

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

impl Limits {
    /// Returns the limits of a connection that was accepted under this load. Shorter timeouts keep idle connections
    /// from occupying the slots that new clients need.
    pub(super) fn for_load(&self, load: Load) -> Limits {
        let mut limits = self.clone();
        if load >= Load::Crowded {
            limits.head = self.head.min(SHORT_TIMEOUT);
        }
        if load >= Load::Reserve {
            limits.handshake = self.handshake.min(SHORT_TIMEOUT);
            limits.age = self.age.min(SHORT_TIMEOUT);
        }
        if load >= Load::LastReserve {
            limits.body = self.body.min(SHORT_TIMEOUT);
            limits.stall = self.stall.min(SHORT_TIMEOUT);
        }
        limits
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
    // The counters change only under the lock. They are atomic so that each request can read them without it.
    total: Arc<AtomicUsize>,
    by_address: Arc<Mutex<HashMap<IpAddr, Arc<AtomicUsize>>>>,
}

/// A guard that occupies one connection slot until it is dropped.
pub struct ConnectionSlot {
    limiter: ConnectionLimiter,
    address: IpAddr,
    /// The number of connections from `address`, including this one.
    from_address: Arc<AtomicUsize>,
    /// The load when the connection was accepted.
    pub(super) initial_load: Load,
    /// The limits of this connection.
    pub(super) limits: Limits,
}

impl ConnectionLimiter {
    /// Counts a new connection from `address`.
    ///
    /// # Errors
    /// Fails if a limit is reached.
    pub fn acquire(&self, address: IpAddr, limits: &Limits) -> Result<ConnectionSlot, LimitReached> {
        let mut by_address = self.by_address.lock();
        if self.count() >= limits.connections {
            return Err(LimitReached::Total);
        }
        let from_address = Arc::clone(by_address.entry(address).or_default());
        if from_address.load(Ordering::Relaxed) >= limits.connections_per_address {
            return Err(LimitReached::Address);
        }

        from_address.fetch_add(1, Ordering::Relaxed);
        self.total.fetch_add(1, Ordering::Relaxed);
        let initial_load = self.load(&from_address, limits);
        Ok(ConnectionSlot {
            limiter: self.clone(),
            address,
            from_address,
            initial_load,
            limits: limits.for_load(initial_load),
        })
    }

    /// Returns the current number of connections.
    #[must_use]
    pub fn count(&self) -> usize {
        self.total.load(Ordering::Relaxed)
    }

    /// Returns the load of the node or of the client's address, whichever is higher. `Load::of` expects the number of
    /// other connections, and this one is already counted, so it is subtracted.
    fn load(&self, from_address: &AtomicUsize, limits: &Limits) -> Load {
        let node_load = Load::of(self.count() - 1, limits.connections);
        let address_load = Load::of(from_address.load(Ordering::Relaxed) - 1, limits.connections_per_address);
        node_load.max(address_load)
    }
}

impl ConnectionSlot {
    /// Returns the load for the connection's next request. Only a connection that was accepted into the reserve counts
    /// as part of it. For all others, the load is at most [`Load::Crowded`].
    pub(super) fn load(&self) -> Load {
        if self.initial_load >= Load::Reserve {
            return self.initial_load;
        }
        self.limiter.load(&self.from_address, &self.limits).min(Load::Crowded)
    }
}

impl Drop for ConnectionSlot {
    fn drop(&mut self) {
        let mut by_address = self.limiter.by_address.lock();
        self.limiter.total.fetch_sub(1, Ordering::Relaxed);
        if self.from_address.fetch_sub(1, Ordering::Relaxed) == 1 {
            by_address.remove(&self.address);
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
        assert!(limiter.by_address.lock().is_empty());
    }
}
