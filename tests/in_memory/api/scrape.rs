//! Reads the metrics of the fixture. This is a separate file, because the fuzzer includes the fixture without the server.

use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

use hyper::{HeaderMap, Method};
use quartermaster_api::request::{Head, Raw};
use quartermaster_api::response::Content;
use quartermaster_server::http::{ServerState, limits, metrics_endpoint};
use tokio::time::Instant;

use super::fixture::Cluster;

impl Cluster {
    /// Returns the node's metrics, as of its first scrape.
    pub(crate) async fn scrape(&self) -> String {
        scrape(&self.server()).await
    }

    /// Returns a server for this node, which remembers its earlier scrapes.
    pub(crate) fn server(&self) -> Arc<ServerState> {
        ServerState::new(self.context.clone(), None, limits::Limits::default())
    }
}

pub(super) async fn scrape(server: &ServerState) -> String {
    let raw = Raw { method: Method::GET, path: "/metrics".into(), query: String::new(), headers: HeaderMap::new() };
    let (head, _) = Head::of(raw, Ipv4Addr::LOCALHOST.into(), Instant::now() + Duration::from_secs(300));
    let Content::Whole(text) = metrics_endpoint::serve(server, &head).await.body else { panic!("a stream") };
    String::from_utf8_lossy(&text).into_owned()
}
