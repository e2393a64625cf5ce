//! Finds the members that can take over one request when the nodes in the client's configuration fail.
//!
//! A firewall may hide the members, and their addresses may belong to another cluster by now. Each member is therefore
//! first asked for its cluster id. These probes run in the background, so that they take no time from the configured nodes.

use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};

use super::Discovery;
use crate::environment::Failure;
use crate::{ATTEMPT_TIMEOUT, AnsweringCluster, Attempt, CONNECT_TIMEOUT, Client, Credential, Request, display_url};

/// Maximum time that a request waits for a member to pass its probe. It does not count against the request's timeout.
const MAX_PROBE_WAIT: Duration = Duration::from_secs(1);
/// How long requests try the members first after the configured nodes have failed. Otherwise, every request would first
/// time out at a node that hangs. That node might also have applied a write that a member then refuses.
const FAILOVER_TIME: Duration = Duration::from_secs(60);

/// The state of the members during one request. Each member is a client with a single node.
#[derive(Default)]
pub(crate) struct MemberSearch {
    discovery: Option<Discovery>,
    cluster_id: String,
    /// The members that need a probe.
    unconfirmed: Vec<Client>,
    probes: JoinSet<(Client, Result<(), String>)>,
    confirmed: Vec<Client>,
    /// The last failed probe of each member.
    failures: Vec<Attempt>,
    has_waited: bool,
}

impl MemberSearch {
    pub(crate) fn new(client: &Client, request: &Request) -> MemberSearch {
        // Requests outside `/api/v1`, such as health checks, are about one node, so no other node can take them over.
        if !request.is_native() {
            return MemberSearch::default();
        }

        let discovery = client.inner.discovery.clone();
        let Some(members) = discovery.as_ref().and_then(Discovery::members) else { return MemberSearch::default() };

        let unconfirmed = client.other_nodes(&members.nodes).into_iter().map(|node| client.with_nodes(vec![node]));
        MemberSearch {
            discovery,
            cluster_id: members.cluster_id,
            unconfirmed: unconfirmed.collect(),
            ..MemberSearch::default()
        }
    }

    /// Returns true if the members should be tried first, because the configured nodes have failed recently. In that
    /// case, it also probes the members.
    pub(crate) async fn probe_if_failing_over(&mut self) -> bool {
        let failed_at = self.discovery.as_ref().and_then(|discovery| discovery.0.lock().failed_at);
        let is_failing_over = failed_at.is_some_and(|at| at.elapsed() < FAILOVER_TIME);
        if is_failing_over {
            self.probe().await;
        }
        is_failing_over
    }

    /// Records that all configured nodes have failed, so that later requests try the members first.
    pub(crate) fn begin_failover(&self) {
        if let Some(discovery) = &self.discovery {
            discovery.0.lock().failed_at = Some(Instant::now());
        }
    }

    /// Records that a configured node has served or refused a request.
    pub(crate) fn end_failover(&self) {
        if let Some(discovery) = &self.discovery {
            discovery.0.lock().failed_at = None;
        }
    }

    /// Probes the unconfirmed members. The first call waits for one to pass. Returns the time that it has waited.
    pub(crate) async fn probe(&mut self) -> Duration {
        for member in self.unconfirmed.drain(..) {
            let cluster_id = self.cluster_id.clone();
            self.probes.spawn(async move {
                let result = check_cluster(&member, &cluster_id).await;
                (member, result)
            });
        }
        if self.probes.is_empty() || self.has_waited {
            return Duration::ZERO;
        }
        self.has_waited = true;

        let started = Instant::now();
        let first_to_pass = async {
            while self.confirmed.is_empty()
                && let Some(Ok((member, result))) = self.probes.join_next().await
            {
                self.record(member, result);
            }
        };
        let _timed_out = timeout(MAX_PROBE_WAIT, first_to_pass).await;
        started.elapsed()
    }

    /// Returns the confirmed member at this position, without waiting for any probe.
    pub(crate) fn confirmed(&mut self, position: usize) -> Option<Client> {
        while let Some(Ok((member, result))) = self.probes.try_join_next() {
            self.record(member, result);
        }
        self.confirmed.get(position).cloned()
    }

    /// Requires another probe of the confirmed member at this position, because it has stopped responding.
    pub(crate) fn doubt(&mut self, position: usize) {
        self.unconfirmed.push(self.confirmed.remove(position));
    }

    pub(crate) fn into_failures(mut self) -> Vec<Attempt> {
        self.failures.sort_by(|one, other| one.node.cmp(&other.node));
        self.failures
    }

    fn record(&mut self, member: Client, result: Result<(), String>) {
        let node = display_url(&member.inner.nodes[0]);
        self.failures.retain(|failure| failure.node != node);
        match result {
            Ok(()) => self.confirmed.push(member),
            Err(reason) => {
                self.failures.push(Attempt { node, why: reason });
                self.unconfirmed.push(member);
            }
        }
    }
}

/// Checks that a member responds, and belongs to this cluster.
async fn check_cluster(member: &Client, cluster_id: &str) -> Result<(), String> {
    if request_cluster_id(member).await? == cluster_id {
        Ok(())
    } else {
        Err("it belongs to another cluster".to_owned())
    }
}

/// Makes one attempt to learn the cluster id of a client's only node.
pub(super) async fn request_cluster_id(member: &Client) -> Result<String, String> {
    // The address may belong to another cluster, and a node tells its id to anyone, so no credential is sent.
    let member = member.with_credential(Credential::None);

    // A stale read works without a leader.
    let mut request = Request::whoami().query("consistency", "stale");
    request.asks_for_nodes = true;
    let until = || Instant::now() + ATTEMPT_TIMEOUT;
    let response = member.resolve_and_try(0, &request, CONNECT_TIMEOUT, until).await.map_err(Failure::into_message)?;

    match AnsweringCluster::read(&response.headers) {
        Some(cluster) => Ok(cluster.id),
        None => Err(format!("it did not name its cluster (HTTP status {})", response.status)),
    }
}
