//! Resolves the host names of nodes. The first lookup of a name has its own timeout, so that a slow name server does
//! not make every connection attempt time out.
//!
//! A name may have several addresses. The process's resolver keeps them in order of preference, and connections start
//! with the first. Each request holds an `AddressTurn`, a guard that moves that address back if the request fails.
//! A node that responds but cannot serve also loses its turn. Its connections still work, so they must be dropped too.

use std::io;
use std::net::IpAddr;
use std::time::Duration;

use quartermaster_dns::{is_name, resolver};
use reqwest::Url;
use reqwest::dns::{Addrs, Name, Resolve, Resolving};

use super::{Client, Proxy};

/// Makes reqwest use this process's resolver, which falls back to the last known addresses of a name.
#[derive(Debug, Clone, Copy)]
pub struct CachingResolver;

impl Resolve for CachingResolver {
    fn resolve(&self, name: Name) -> Resolving {
        Box::pin(async move {
            // The timeout of the connection or the request applies.
            let addresses = resolver().resolve(name.as_str(), Duration::MAX).await?;
            Ok(Box::new(addresses.into_iter()) as Addrs)
        })
    }
}

/// Makes the next connection to a host start with another address, unless [`AddressTurn::succeed`] is called before this
/// value is dropped. reqwest alone never gets past an address that hangs or presents the wrong certificate.
#[derive(Debug)]
pub struct AddressTurn {
    /// The host whose address is demoted on drop. It is `None` after a success, and if the URL has an IP address.
    host: Option<String>,
    /// The address that is tried first, if the host had been resolved when the request began.
    address: Option<IpAddr>,
}

impl AddressTurn {
    /// Begins a request that connects to the host of `url`.
    #[must_use]
    pub fn begin(url: &Url) -> AddressTurn {
        AddressTurn { host: url.domain().map(str::to_owned), address: url.domain().and_then(first_address) }
    }

    /// Returns the turn of an address that has responded.
    pub(crate) fn at(url: &Url, address: IpAddr) -> AddressTurn {
        AddressTurn { host: url.domain().map(str::to_owned), address: Some(address) }
    }

    /// Returns true if the address is one of several that the host has. That of a proxy is not.
    fn has_successor(&self) -> bool {
        let (Some(host), Some(address)) = (&self.host, &self.address) else { return false };
        let known = resolver().known(host);
        known.len() > 1 && known.contains(address)
    }

    /// Keeps the order of the addresses.
    pub fn succeed(mut self) {
        self.host = None;
    }

    /// Makes the address that has responded the preferred one, and keeps it even if later lookups no longer return it.
    pub(crate) fn confirm(mut self, response: &reqwest::Response) {
        if let Some((host, address)) = self.host.take().zip(response.remote_addr()) {
            resolver().confirm(&host, address);
        }
    }
}

impl Drop for AddressTurn {
    fn drop(&mut self) {
        if let Some(host) = &self.host
            && let Some(address) = self.address.or_else(|| first_address(host))
        {
            resolver().demote(host, address);
        }
    }
}

fn first_address(host: &str) -> Option<IpAddr> {
    resolver().known(host).first().copied()
}

/// Returns the node's host if it is a name without a known address.
fn unresolved(node: &Url) -> Option<&str> {
    node.host_str().filter(|host| is_name(host) && resolver().known(host).is_empty())
}

impl Client {
    /// Returns the number of known addresses of the first node's host name, or 0 if it is an IP address.
    #[doc(hidden)]
    #[must_use]
    pub fn address_count(&self) -> usize {
        self.inner.nodes[0].domain().map_or(0, |host| resolver().known(host).len())
    }

    /// Makes the next request to the first node use the next address of its host name.
    #[doc(hidden)]
    pub fn use_next_address(&self) {
        self.leave(AddressTurn::begin(&self.inner.nodes[0]));
    }

    /// Ends a turn, so that the next request makes a new connection to the host's next address. If there is none, the
    /// connections are kept, because more handshakes would only burden a node that may be overloaded.
    pub(crate) fn leave(&self, turn: AddressTurn) {
        if turn.has_successor() {
            drop(turn);
            self.inner.http.clear();
        } else {
            turn.succeed();
        }
    }

    /// Returns true if there is more than one address at which to connect to a node.
    pub(crate) fn has_several_addresses(&self, node: usize) -> bool {
        let urls = self.inner.proxy.iter().map(Proxy::url).chain([&self.inner.nodes[node]]);
        urls.filter_map(Url::domain).any(|host| resolver().known(host).len() > 1)
    }

    /// Waits until the node's host name has been resolved.
    pub(crate) async fn look_up(&self, node: usize, timeout: Duration) -> io::Result<()> {
        if self.inner.proxy.is_some() {
            // The proxy resolves the name, which this machine may be unable to do.
            return Ok(());
        }
        let Some(host) = unresolved(&self.inner.nodes[node]) else { return Ok(()) };
        // Resolve all names at once, so that a failover does not have to wait for the name server again.
        self.inner.nodes.iter().filter_map(unresolved).for_each(|host| resolver().refresh(host));
        resolver().resolve(host, timeout).await.map(drop)
    }
}
