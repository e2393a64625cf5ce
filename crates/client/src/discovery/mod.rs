//! *Discovery* learns the cluster's members from its responses, so that a client outlives the nodes that it was given.
//!
//! This module decides which members may be used. [`search`] finds those that can take over a request, and [`fallback`]
//! is the agent's way of using them.
//!
//! The *configured nodes* are the addresses that the client was created with. The *members* are the addresses that the
//! cluster lists for its nodes, and may include the configured ones.

mod explain;
mod fallback;
mod search;

use std::sync::Arc;

use parking_lot::Mutex;

pub use fallback::{Fallback, Reports};
use quartermaster_types::host::is_loopback;
use reqwest::Url;
use reqwest::header::HeaderMap;
pub(crate) use search::MemberSearch;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use crate::{AnsweringCluster, Client, Inner, MAX_NODES, address, display_url};

/// In a request, this header asks for the cluster's id and the URLs of its members. In the response, it lists the URLs,
/// separated by spaces.
pub(crate) const NODES_HEADER: &str = "quartermaster-nodes";

/// The members of a cluster. A program can save them, to start even while its configured nodes are down.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Members {
    /// The cluster's id. A member is only used while it responds with the same one.
    pub cluster_id: String,
    /// The URLs of the members that may receive the client's credential.
    pub nodes: Vec<String>,
}

/// What clients have learned about their cluster. Clones share it. See [`Client::with_discovery`].
#[derive(Debug, Clone, Default)]
pub struct Discovery(Arc<Mutex<DiscoveryState>>);

/// The kind of node that has sent a list of members.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Responder {
    Configured,
    Member,
}

#[derive(Debug, Default)]
struct DiscoveryState {
    members: Option<Members>,
    untrusted: Vec<String>,
    /// True if the last list of members was ignored, because it had none of the configured addresses.
    is_indirect: bool,
    /// The last time that all configured nodes failed, unless one has served a request since.
    failed_at: Option<Instant>,
}

impl Discovery {
    /// Starts with the members that an earlier client with the same configured nodes has learned, if any.
    #[must_use]
    pub fn new(members: Option<Members>) -> Discovery {
        Discovery(Arc::new(Mutex::new(DiscoveryState { members, ..DiscoveryState::default() })))
    }

    /// Returns the members, or `None` if they are unknown or no configured address has been that of a member.
    #[must_use]
    pub fn members(&self) -> Option<Members> {
        self.0.lock().members.clone()
    }

    /// Returns the URLs of the members that are not used, because they must not receive the client's credential.
    #[must_use]
    pub fn untrusted(&self) -> Vec<String> {
        self.0.lock().untrusted.clone()
    }
}

impl Client {
    /// The same client, which learns the cluster's members and turns to them when the configured nodes fail.
    ///
    /// * Members are only used once a node has announced a configured address. A client behind a load balancer or a
    ///   tunnel therefore stays there.
    /// * A member must have a certificate from [`ClientConfig::ca_pem`](crate::ClientConfig::ca_pem), unless it and all
    ///   configured nodes use plain HTTP on loopback.
    /// * A member only gets a request after it has responded with the same cluster id. A request waits up to a second for
    ///   that, in addition to its timeout.
    /// * Requests outside `/api/v1`, such as health checks, and those of [`Client::only`] never go to a member.
    ///
    /// ```
    /// # use quartermaster_client::{Client, ClientConfig, ClientError, Discovery};
    /// # fn example(ca_pem: Vec<u8>) -> Result<(), ClientError> {
    /// let mut config = ClientConfig::new(["https://n1.example:8089"]);
    /// config.ca_pem = Some(ca_pem);
    /// let client = Client::new(config)?.with_discovery(Discovery::default());
    /// # Ok(()) }
    /// ```
    #[must_use]
    pub fn with_discovery(self, discovery: Discovery) -> Client {
        self.with_inner(Inner { discovery: Some(discovery), ..Inner::clone(&self.inner) })
    }

    /// The same client, which only uses its configured nodes.
    #[must_use]
    pub fn without_discovery(self) -> Client {
        self.with_inner(Inner { discovery: None, ..Inner::clone(&self.inner) })
    }

    /// A client with the same settings for those of `nodes` that are not configured, and may receive the credential;
    /// `None` if there is none.
    #[doc(hidden)]
    #[must_use]
    pub fn with_other_nodes(&self, nodes: &[String]) -> Option<Client> {
        let nodes = self.other_nodes(nodes);
        (!nodes.is_empty()).then(|| self.with_nodes(nodes))
    }

    /// Returns the URLs of the discovered members that are not configured.
    #[doc(hidden)]
    #[must_use]
    pub fn discovered_nodes(&self) -> Vec<String> {
        let Some(members) = self.inner.discovery.as_ref().and_then(Discovery::members) else { return Vec::new() };
        self.other_nodes(&members.nodes).iter().map(display_url).collect()
    }

    /// Asks an address once for the id of its cluster. This needs neither a permission nor a leader.
    #[doc(hidden)]
    pub async fn cluster_id_at(&self, node: &str) -> Option<String> {
        search::request_cluster_id(&self.only(node).ok()?).await.ok()
    }

    /// Updates the list of members from a response.
    pub(crate) fn learn_from_headers(&self, headers: &HeaderMap, responder: Responder) {
        if self.inner.discovery.is_some()
            && let Some(cluster) = AnsweringCluster::read(headers)
        {
            self.learn(&cluster.id, &node_urls(headers), responder);
        }
    }

    fn learn(&self, cluster_id: &str, nodes: &[String], responder: Responder) {
        let is_configured = responder == Responder::Configured;
        let Some(discovery) = &self.inner.discovery else { return };
        let mut state = discovery.0.lock();

        // Only the configured nodes decide which cluster the client belongs to, for example after a restore.
        if state.members.as_ref().is_none_or(|members| members.cluster_id != cluster_id) {
            if !is_configured {
                return;
            }
            state.members = None;
        }

        let nodes: Vec<Url> = nodes.iter().filter_map(|node| address(node).ok()).take(MAX_NODES).collect();
        if nodes.is_empty() {
            return;
        }

        // If the cluster has never listed a configured address, the client is behind a load balancer or a tunnel, and
        // must not bypass it. If it no longer lists one, the configured nodes have been moved or replaced.
        state.is_indirect = state.members.is_none() && !nodes.iter().any(|node| self.inner.nodes.contains(node));
        if state.is_indirect {
            state.untrusted.clear();
            return;
        }

        let (usable, untrusted): (Vec<&Url>, Vec<&Url>) =
            nodes.iter().partition(|node| self.inner.nodes.contains(node) || self.trusts(node));
        let nodes = usable.into_iter().map(display_url).collect();
        state.members = Some(Members { cluster_id: cluster_id.to_owned(), nodes });
        state.untrusted = untrusted.into_iter().map(display_url).collect();
    }

    fn other_nodes(&self, nodes: &[String]) -> Vec<Url> {
        let nodes = nodes.iter().filter_map(|node| address(node).ok());
        nodes.filter(|node| !self.inner.nodes.contains(node) && self.trusts(node)).take(MAX_NODES).collect()
    }

    /// Returns true if the credential may go to an address that the cluster has named. The system's CAs sign certificates
    /// for everybody, so they prove nothing about such an address.
    fn trusts(&self, node: &Url) -> bool {
        let is_local_http = |node: &Url| node.scheme() == "http" && node.host_str().is_some_and(is_loopback);
        match node.scheme() {
            "https" => self.inner.has_own_ca,
            _ => is_local_http(node) && self.inner.nodes.iter().all(is_local_http),
        }
    }
}

/// Returns the members' URLs in a response, if it has any.
pub(crate) fn node_urls(headers: &HeaderMap) -> Vec<String> {
    let urls = headers.get(NODES_HEADER).and_then(|urls| urls.to_str().ok()).unwrap_or_default();
    urls.split_ascii_whitespace().take(MAX_NODES).map(str::to_owned).collect()
}
