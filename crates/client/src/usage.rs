//! Usage reports. A report is counted once no matter how often it is sent, so a slave resends it until it is
//! acknowledged.
//!
//! The cluster recognizes a repeated report by its id, or by its epoch and sequence number. Once a license day is
//! final, its usage can only be sent with `Client::report_late`.

use std::sync::Arc;
use std::time::Duration;

use quartermaster_types::whole_number;
use serde::{Deserialize, Serialize};

use super::send::DetailedReply;
use super::types::Timestamp;
use super::{AnsweringCluster, Client, ClientError, LeftClusters, Reply, Request};

/// An amount of data that a slave indexed. Only `bytes` is required.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Row {
    /// The number of bytes.
    #[serde(deserialize_with = "whole_number::required")]
    pub bytes: u64,
    /// The sourcetype of the data.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sourcetype: Option<String>,
    /// The host that the data came from.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub host: Option<String>,
    /// The source that the data came from.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<String>,
    /// The index that the data was written to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub index: Option<String>,
}

/// One usage report. `sequence` or `report_id` is required.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    /// The slave's GUID.
    pub slave: String,
    /// A number that increases with each report within an epoch.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(deserialize_with = "whole_number::optional")]
    pub sequence: Option<u64>,
    /// The slave's epoch. Start a new one if the sequence number is lost.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub epoch: Option<String>,
    /// The slave's own identifier for the report.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub report_id: Option<String>,
    /// The pool in which the slave asks to be counted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pool: Option<String>,
    /// The time at which the data was indexed, in RFC 3339 format; `None` means now.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub time: Option<String>,
    /// The data that was indexed.
    pub rows: Vec<Row>,
    /// Current levels by name, such as `ram_shards`. Unlike bytes, these describe what is in use at the moment.
    #[serde(default, skip_serializing_if = "std::collections::BTreeMap::is_empty")]
    #[serde(deserialize_with = "whole_number::by_name")]
    pub levels: std::collections::BTreeMap<String, u64>,
}

/// A report that is counted even if its day is already final.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct BacklogReport {
    /// The report. For a final day, it must have a `sequence`.
    pub report: Report,
    /// A cluster time at which the report had not been sent yet, taken from
    /// [`LateUsageTerms::unsent_at`](crate::types::LateUsageTerms::unsent_at). It lets the cluster rule out a
    /// duplicate, and so count the report, even if it has forgotten the slave.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unsent_at: Option<Timestamp>,
}

impl BacklogReport {
    /// Wraps a report for [`Client::report_late`].
    #[must_use]
    pub const fn new(report: Report, unsent_at: Option<Timestamp>) -> BacklogReport {
        BacklogReport { report, unsent_at }
    }
}

/// The result for one report.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReportResult {
    /// The report's sequence number.
    #[serde(default)]
    pub sequence: Option<u64>,
    /// The report's identifier.
    #[serde(default)]
    pub report_id: Option<String>,
    /// The outcome: `accepted`, `duplicate`, `late` or `refused`.
    pub status: String,
    /// The pool in which the report was counted, if any.
    #[serde(default)]
    pub pool: Option<String>,
    /// The reason why the report was refused.
    #[serde(default)]
    pub reason: Option<String>,
}

impl ReportResult {
    /// Returns true if the report has been counted, by this request or an earlier one. Only then may the slave discard
    /// it.
    #[must_use]
    pub fn is_counted(&self) -> bool {
        matches!(self.status.as_str(), "accepted" | "duplicate" | "late")
    }
}

/// The cluster's response to reports.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Acknowledged {
    /// One result for each report, in the same order.
    pub results: Vec<ReportResult>,
    /// The delay that the cluster requests before the next report, in milliseconds.
    #[serde(default)]
    pub next_report_in_ms: u64,
}

impl Acknowledged {
    /// Returns the delay before the next report.
    #[must_use]
    pub const fn next_report_in(&self) -> Duration {
        Duration::from_millis(self.next_report_in_ms)
    }
}

/// The cluster's response to an agent's reports.
#[derive(Debug, Clone)]
#[doc(hidden)]
pub struct Delivery {
    pub response: Acknowledged,
    /// True if an earlier attempt of this request may have been applied. If false, `duplicate` means that a report was
    /// counted before this request.
    pub repeated: bool,
    /// The URLs of the cluster's members; empty if the node does not send them.
    pub nodes: Vec<String>,
    /// The cluster that responded; `None` if the response does not name it.
    pub cluster: Option<AnsweringCluster>,
}

/// The lowest supported bandwidth, in bytes per second. The time that a request's body takes at this rate is added to
/// the usual timeouts.
const MIN_BYTES_PER_SECOND: u64 = 16 << 10;

impl Request {
    /// Marks a request with reports as routine. A node may then delay it briefly, to commit it together with others.
    #[doc(hidden)]
    #[must_use]
    pub const fn routine(mut self) -> Request {
        self.optional_headers = &[("priority", "u=7")];
        self
    }
}

impl Client {
    /// Reports usage. After [`ClientError::Unknown`], send the same reports again; those that were already counted are
    /// recognized as duplicates.
    ///
    /// # Errors
    /// See [`ClientError`]. The refusal of a single report is part of the response, not an error.
    pub async fn report(&self, reports: &[Report]) -> Result<Acknowledged, ClientError> {
        read(&self.send(Request::report(reports)).await?, reports.len())
    }

    /// Like [`Client::report`], but a report for a final day is added to that day's statement instead of being refused.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn report_late(&self, reports: &[BacklogReport]) -> Result<Acknowledged, ClientError> {
        read(&self.send(Request::report_late(reports)).await?, reports.len())
    }

    /// Like [`Client::report`], but for the agent. Extends the timeouts for slow links, and skips nodes of the clusters
    /// in `left`, which a restore from a backup has superseded.
    #[doc(hidden)]
    pub async fn deliver_reports(&self, reports: &[Report], left: &Arc<LeftClusters>) -> Result<Delivery, ClientError> {
        self.deliver_usage(Request::report(reports), reports.len(), left).await
    }

    /// Like [`Client::deliver_reports`], for [`Client::report_late`].
    #[doc(hidden)]
    pub async fn deliver_backlog(
        &self,
        reports: &[BacklogReport],
        left: &Arc<LeftClusters>,
    ) -> Result<Delivery, ClientError> {
        self.deliver_usage(Request::report_late(reports), reports.len(), left).await
    }

    /// Like [`Client::deliver_reports`], for a request with this many reports.
    #[doc(hidden)]
    pub async fn deliver_usage(
        &self,
        mut request: Request,
        reports: usize,
        left: &Arc<LeftClusters>,
    ) -> Result<Delivery, ClientError> {
        let bytes = request.body.as_ref().map_or(0, |(_, body)| body.len() as u64);
        request = request.waiting(time_for(bytes));
        request.asks_for_nodes = true;
        request.left = Some(Arc::clone(left));
        let DetailedReply { reply, repeated, nodes, cluster, .. } = self.deliver(request).await?;
        Ok(Delivery { response: read(&reply, reports)?, repeated, nodes, cluster })
    }
}

/// Returns the time that it takes to send `bytes` at the lowest supported bandwidth.
const fn time_for(bytes: u64) -> Duration {
    Duration::from_millis(bytes * 1_000 / MIN_BYTES_PER_SECOND)
}

/// Parses the response, and checks that it has one result for each report.
fn read(reply: &Reply, reports: usize) -> Result<Acknowledged, ClientError> {
    let response: Acknowledged = reply.read()?;
    if response.results.len() != reports {
        let reason = format!("{} results for {reports} reports", response.results.len());
        return Err(ClientError::Strange { node: reply.node.clone(), why: reason });
    }
    Ok(response)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ATTEMPT_TIMEOUT;

    #[test]
    fn the_largest_request_gets_through_at_thirty_kilobytes_a_second() {
        let bytes = 1 << 20;
        assert!(time_for(bytes) > Duration::from_secs(bytes / 30_000));
        assert!(time_for(2_000) + ATTEMPT_TIMEOUT < Duration::from_secs(6), "a usual report does not wait for long");
    }
}
