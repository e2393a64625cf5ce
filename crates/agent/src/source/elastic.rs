//! Reads the license of an Elasticsearch cluster, and counts its licensed nodes or estimates its resource units.

use quartermaster_types::api::{SourceLicense, SourceProblem, Timestamp};
use reqwest::StatusCode;
use serde_json::Value;

use super::fetch::{Server, missing};
use super::fields::{meter, number, text};
use super::found::Findings;
use super::shape::Shape;
use crate::http::ReadError;

pub(super) const PERMISSION: &str = "the cluster privilege monitor";
/// The amount of memory that one resource unit covers.
const RESOURCE_UNIT_BYTES: u64 = 64 << 30;
const RESOURCE_UNITS: &str = "resource units";

const FIELDS: &[&str] = &[
    "uid",
    "type",
    "status",
    "issued_to",
    "max_nodes",
    "max_resource_units",
    "start_date_in_millis",
    "issue_date_in_millis",
    "expiry_date_in_millis",
];
const LICENSE: Shape = Shape::Object(&[], &[("license", Shape::Object(FIELDS, &[]))]);
const CGROUP: Shape = Shape::Object(&[], &[("memory", Shape::Object(&["limit_in_bytes"], &[]))]);
const MEMORY: Shape = Shape::Object(&["total_in_bytes", "adjusted_total_in_bytes"], &[]);
const OS: Shape = Shape::Object(&[], &[("mem", MEMORY), ("cgroup", CGROUP)]);
const NODE: Shape = Shape::Object(&[], &[("roles", Shape::List(&Shape::Scalar)), ("os", OS)]);
const NODES: Shape = Shape::Object(&[], &[("_nodes", Shape::Object(&["total"], &[])), ("nodes", Shape::Values(&NODE))]);

/// Reads the license, and then the usage that it limits. A license limits either resource units or nodes.
pub(super) async fn read(server: Server<'_>) -> Result<Findings, ReadError> {
    let response = license(|path| server.get(path, PERMISSION, LICENSE)).await?;
    let license = &response["license"];
    let (id, kind) = text(&license["uid"]).zip(text(&license["type"])).ok_or_else(|| missing("license"))?;
    let time = |field: &str| number(&license[field]).map(Timestamp::from_millis);
    let max_nodes = number(&license["max_nodes"]);
    let max_units = number(&license["max_resource_units"]);
    let (unit, amount) = if max_units.is_some() { (RESOURCE_UNITS, max_units) } else { ("nodes", max_nodes) };

    let mut findings = Findings::default();
    findings.verdict.unlicensed = license["status"] == "expired" || license["status"] == "invalid";
    let licensed_nodes = count_licensed_nodes(server, &mut findings).await;
    findings.meters.push(meter("nodes", "nodes", max_nodes, licensed_nodes));

    if max_units.is_some() {
        let mut units = None;
        if licensed_nodes.is_some() {
            let stats = findings.optional("memory usage", nodes(server, "_nodes/stats/os").await);
            units = stats.and_then(|nodes| resource_units(&nodes));
        }
        findings.meters.push(meter(unit, unit, max_units, units));
        findings.verdict.estimated.push(unit.to_owned());
    }

    findings.licenses.push(SourceLicense {
        id,
        label: text(&license["issued_to"]).unwrap_or_else(|| kind.clone()),
        kind,
        starts: time("start_date_in_millis").or_else(|| time("issue_date_in_millis")),
        expires: time("expiry_date_in_millis"),
        meter: unit.to_owned(),
        amount,
        unit: unit.to_owned(),
    });
    Ok(findings)
}

/// Returns the number of nodes that need a license. If that is unknown, the reason is added to `findings`.
async fn count_licensed_nodes(server: Server<'_>, findings: &mut Findings) -> Option<u64> {
    match nodes(server, "_nodes/_all/http").await {
        Ok(nodes) => Some(nodes.iter().filter(|node| needs_license(node)).count() as u64),
        Err(ReadError { status: Some(StatusCode::GONE), .. }) => {
            findings.note("nodes are not counted because a serverless project does not list them");
            None
        }
        // An expired cluster refuses some reads, which is not a problem of its own.
        Err(failure) if failure.problem == SourceProblem::Forbidden && findings.verdict.unlicensed => None,
        Err(failure) => {
            findings.partial = Some(failure);
            None
        }
    }
}

/// Requests the license with `get`, which takes a path.
pub(super) async fn license<T, F: Future<Output = Result<T, ReadError>>>(
    get: impl Fn(&'static str) -> F,
) -> Result<T, ReadError> {
    // Without this parameter, version 7 shows an enterprise license as platinum. Versions before 7.6 reject it with
    // status 400. No other error may lead to the second request, or the license would appear to change.
    let response = match get("_license?accept_enterprise=true").await {
        Err(ReadError { status: Some(StatusCode::BAD_REQUEST), .. }) => get("_license").await,
        other => other,
    };
    response.map_err(|failure| match failure.status {
        Some(StatusCode::BAD_REQUEST) => failure.hint(
            "the server has no license API; OpenSearch and the OSS distribution have no license, so remove this source",
        ),
        Some(StatusCode::NOT_FOUND) => failure.hint("the cluster has no license or is still starting, or url is wrong"),
        _ => failure,
    })
}

/// Returns all nodes of the cluster. Fails if some did not respond, because a count would be too low.
async fn nodes(server: Server<'_>, path: &str) -> Result<Vec<Value>, ReadError> {
    let mut response = server.get(path, PERMISSION, NODES).await?;
    let total = number(&response["_nodes"]["total"]).unwrap_or(0);
    let Some(Value::Array(nodes)) = response.get_mut("nodes").map(Value::take) else { return Err(missing("nodes")) };
    if (nodes.len() as u64) < total {
        let reason = format!("GET /{path}: only {} of {total} nodes were read", nodes.len());
        return Err(ReadError::new(SourceProblem::Error, reason));
    }
    Ok(nodes)
}

/// Returns true for master, data and machine learning nodes. Nodes that only ingest or coordinate are free.
fn needs_license(node: &Value) -> bool {
    let is_licensed = |role: &str| role == "master" || role == "ml" || role.starts_with("data");
    node["roles"].as_array().is_none_or(|roles| roles.iter().filter_map(Value::as_str).any(is_licensed))
}

/// Returns the nodes' memory in resource units, rounded up, or `None` if the memory of a node is unknown.
fn resource_units(nodes: &[Value]) -> Option<u64> {
    let mut bytes: u64 = 0;
    for node in nodes {
        let os = &node["os"];
        let total = number(&os["mem"]["adjusted_total_in_bytes"]).or_else(|| number(&os["mem"]["total_in_bytes"]))?;
        // Older versions report the host's memory for a node in a container.
        let container_limit = number(&os["cgroup"]["memory"]["limit_in_bytes"]).unwrap_or(total);
        bytes = bytes.saturating_add(total.min(container_limit));
    }
    (bytes > 0).then(|| bytes.div_ceil(RESOURCE_UNIT_BYTES))
}
