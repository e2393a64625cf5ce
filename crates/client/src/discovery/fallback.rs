//! Failover for the agent. A request goes to the nodes in the agent's configuration first. If none of them serves or
//! refuses it, it goes to the other members.
//!
//! Unlike [`Client::with_discovery`], this uses the members even if the configured address is a load balancer, or if
//! the cluster has been restored under a new id. Reports must arrive even if nobody updates the agent's configuration.
//! This module is not part of the crate's stable API.

use std::sync::Arc;

use crate::{BacklogReport, Client, ClientError, Delivery, LeftClusters, NextReading, Report, Request, short_id};

/// The configured nodes, and the other members to try after them.
#[derive(Debug)]
pub struct Fallback {
    configured: Client,
    others: Option<Client>,
}

impl Fallback {
    /// Creates the two clients. If there are other members, the first one gives up quickly on slow connections. It
    /// waits as usual if the previous request `has_failed`, because the members were no help then.
    #[must_use]
    pub fn new(client: &Client, members: &[String], has_failed: bool) -> Fallback {
        let others = client.with_other_nodes(members);
        let configured = if others.is_some() && !has_failed { client.failing_fast() } else { client.clone() };
        Fallback { configured, others }
    }

    /// Sends what the agent has read from another license server, with the same idempotency key to all nodes.
    pub async fn send_reading(&self, request: Request) -> Result<NextReading, ClientError> {
        let request = request.key(short_id::random());
        let result = match (self.configured.deliver(request.clone()).await, &self.others) {
            (Err(error), Some(others)) if may_succeed_elsewhere(&error) => others.deliver(request).await.or(Err(error)),
            (result, _) => result,
        };
        result.map(|delivered| delivered.next_reading)
    }

    /// Sends a request that is safe to repeat.
    pub async fn ask<T>(&self, request: impl AsyncFn(Client) -> Result<T, ClientError>) -> Result<T, ClientError> {
        match (Box::pin(request(self.configured.clone())).await, &self.others) {
            (Err(error), Some(others)) if may_succeed_elsewhere(&error) => Box::pin(request(others.clone())).await,
            (result, _) => result,
        }
    }

    /// Sends usage reports. Nodes of the clusters in `left`, which a restore has superseded, are skipped.
    pub async fn report(&self, reports: Reports<'_>, left: &Arc<LeftClusters>) -> Result<Delivery, ClientError> {
        let error = match reports.deliver(&self.configured, left).await {
            Err(error) if may_succeed_elsewhere(&error) => error,
            result => return result,
        };
        let Some(others) = &self.others else { return Err(error) };

        tracing::debug!(%error, nodes = ?others.nodes(), "no configured node is available; trying the other known members");
        match reports.deliver(others, left).await {
            Ok(delivery) => Ok(Delivery { repeated: delivery.repeated || error.may_have_been_done(), ..delivery }),
            // Prefer an error that says that the reports may have been counted. Failing that, prefer a specific error
            // from a member, such as a refusal, which has no list of failed attempts.
            Err(other) if !error.may_have_been_done() && (other.may_have_been_done() || other.tried().is_empty()) => {
                Err(other)
            }
            Err(_) => Err(error),
        }
    }
}

/// The reports of a request.
#[derive(Debug, Clone, Copy)]
pub enum Reports<'a> {
    /// Reports of days that still accept usage.
    Ordinary(&'a [Report]),
    /// Ordinary reports that a node may delay briefly, because nothing is waiting for them.
    Routine(&'a [Report]),
    /// Reports of days that are final, which means too old for ordinary reports.
    Backlog(&'a [BacklogReport]),
}

impl Reports<'_> {
    async fn deliver(self, client: &Client, left: &Arc<LeftClusters>) -> Result<Delivery, ClientError> {
        match self {
            Reports::Ordinary(reports) => client.deliver_reports(reports, left).await,
            Reports::Routine(reports) => {
                client.deliver_usage(Request::report(reports).routine(), reports.len(), left).await
            }
            Reports::Backlog(reports) => client.deliver_backlog(reports, left).await,
        }
    }
}

/// Returns true unless a node has refused the request, or it cannot be sent at all.
fn may_succeed_elsewhere(error: &ClientError) -> bool {
    error.node_status().is_none() && !matches!(error, ClientError::Config(_))
}
