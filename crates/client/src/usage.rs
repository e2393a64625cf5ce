//! Usage reports of slaves. A report counts once, however often it is sent, so a slave sends it again until it is
//! acknowledged.

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::json;

use super::send::Delivered;
use super::{AnsweringCluster, Client, ClientError, LeftClusters, Reply, Request};

/// A number of bytes that a slave indexed. Only `bytes` is required.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Row {
    /// The number of bytes.
    pub bytes: u64,
    /// Their sourcetype.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sourcetype: Option<String>,
    /// The host they came from.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub host: Option<String>,
    /// The source they came from.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<String>,
    /// The index they went to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub index: Option<String>,
}

/// One usage report. `sequence` or `report_id` is required.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    /// The slave's GUID.
    pub slave: String,
    /// Increases with each report within an epoch.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sequence: Option<u64>,
    /// The slave's epoch; begin a new one when the sequence is lost.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub epoch: Option<String>,
    /// The slave's own identifier for the report.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub report_id: Option<String>,
    /// The pool that the slave asks to be counted in.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pool: Option<String>,
    /// When the bytes were indexed, in RFC 3339; `None` means now.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub time: Option<String>,
    /// What was indexed.
    pub rows: Vec<Row>,
    /// Gauges, such as `ram_shards`.
    #[serde(default, skip_serializing_if = "std::collections::BTreeMap::is_empty")]
    pub levels: std::collections::BTreeMap<String, u64>,
}

/// The result for one report.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReportResult {
    /// The report's sequence.
    #[serde(default)]
    pub sequence: Option<u64>,
    /// The report's identifier.
    #[serde(default)]
    pub report_id: Option<String>,
    /// `accepted`, `duplicate`, `late` or `refused`.
    pub status: String,
    /// The pool that it was counted in, if any.
    #[serde(default)]
    pub pool: Option<String>,
    /// Why it was refused.
    #[serde(default)]
    pub reason: Option<String>,
}

impl ReportResult {
    /// Whether the report's bytes are counted, now or earlier. Only then may the slave discard the report.
    #[must_use]
    pub fn is_counted(&self) -> bool {
        matches!(self.status.as_str(), "accepted" | "duplicate" | "late")
    }
}

/// The cluster's response to reports.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Acknowledged {
    /// One for each report, in order.
    pub results: Vec<ReportResult>,
    /// When the cluster asks this slave to report again, in milliseconds.
    #[serde(default)]
    pub next_report_in_ms: u64,
}

impl Acknowledged {
    /// How long to wait before the next report.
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
    /// Whether a node may have counted the reports before the one that responded. If not, `duplicate` means that they
    /// were counted before this request.
    pub repeated: bool,
    /// The URLs of the cluster's members; empty if the node does not name them.
    pub nodes: Vec<String>,
    /// The cluster that answered; `None` from an older node.
    pub cluster: Option<AnsweringCluster>,
}

/// The slowest line on which reports get through, in bytes per second. Each request gets the time that its body takes
/// at this speed in addition to the usual timeouts.
const SLOWEST: u64 = 16 << 10;

impl Client {
    /// Reports usage. After [`ClientError::Unknown`], send the same reports again: those already counted are
    /// duplicates.
    ///
    /// # Errors
    /// See [`ClientError`]. The refusal of a single report is part of the response, not an error.
    pub async fn report(&self, reports: &[Report]) -> Result<Acknowledged, ClientError> {
        let request = Request::post(["usage"]).json(&json!({ "reports": reports }));
        read(&self.send(request).await?, reports)
    }

    /// As [`Client::report`], for an agent. A slow line gets the time that it needs for the reports. Nodes of the
    /// clusters in `left` are passed over.
    #[doc(hidden)]
    pub async fn deliver_reports(&self, reports: &[Report], left: &Arc<LeftClusters>) -> Result<Delivery, ClientError> {
        let mut request = Request::post(["usage"]).json(&json!({ "reports": reports }));
        let bytes = request.body.as_ref().map_or(0, |(_, body)| body.len() as u64);
        request = request.waiting(time_for(bytes));
        request.asks_for_nodes = true;
        request.left = Some(Arc::clone(left));
        let Delivered { reply, repeated, nodes, cluster, .. } = self.deliver(request).await?;
        Ok(Delivery { response: read(&reply, reports)?, repeated, nodes, cluster })
    }
}

/// How long a body of this size takes on the slowest line.
const fn time_for(bytes: u64) -> Duration {
    Duration::from_millis(bytes * 1_000 / SLOWEST)
}

/// The response to these reports.
fn read(reply: &Reply, reports: &[Report]) -> Result<Acknowledged, ClientError> {
    let response: Acknowledged = reply.read()?;
    if response.results.len() != reports.len() {
        let why = format!("{} results for {} reports", response.results.len(), reports.len());
        return Err(ClientError::Strange { node: reply.node.clone(), why });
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
