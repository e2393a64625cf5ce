//! Resolves the host names of nodes. The first lookup of a name has its own timeout, so that a slow name server does
//! not make every connection attempt time out.

use std::io;
use std::time::Duration;

use quartermaster_dns::{is_name, resolver};
use reqwest::Url;
use reqwest::dns::{Addrs, Name, Resolve, Resolving};

use super::Client;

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

/// Returns the node's host if it is a name without a known address.
fn unresolved(node: &Url) -> Option<&str> {
    node.host_str().filter(|host| is_name(host) && resolver().known(host).is_empty())
}

impl Client {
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
