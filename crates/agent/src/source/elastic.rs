//! Reads the license of an Elasticsearch cluster, and counts its licensed nodes or estimates its resource units.

use quartermaster_types::api::{SourceLicense, SourceProblem, Timestamp};
use reqwest::StatusCode;
use serde_json::Value;

use super::fetch::{Server, missing};
use super::fields::{meter, number, text};
use super::found::Found;
use super::shape::Shape;
use crate::http::Failed;

const PERMISSION: &str = "the cluster privilege monitor";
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

pub(super) async fn read(server: Server<'_>) -> Result<Found, Failed> {
    let response = license(server).await?;
    let license = &response["license"];
    let (id, kind) = text(&license["uid"]).zip(text(&license["type"])).ok_or_else(|| missing("license"))?;
    let time = |field: &str| number(&license[field]).map(Timestamp::from_millis);
    let most_nodes = number(&license["max_nodes"]);
    let most_units = number(&license["max_resource_units"]);
    let (unit, amount) = if most_units.is_some() { (RESOURCE_UNITS, most_units) } else { ("nodes", most_nodes) };
    let mut found = Found::default();
    found.verdict.unlicensed = license["status"] == "expired" || license["status"] == "invalid";
    let licensed = match nodes(server, "_nodes/_all/http").await {
        Ok(nodes) => Some(nodes.iter().filter(|node| needs_license(node)).count() as u64),
        Err(Failed { status: Some(StatusCode::GONE), .. }) => {
            found.note("nodes are not counted because a serverless project does not list them");
            None
        }
        // An expired cluster refuses some reads, which is not a problem of its own.
        Err(failed) if failed.problem == SourceProblem::Forbidden && found.verdict.unlicensed => None,
        Err(failed) => {
            found.partial = Some(failed);
            None
        }
    };
    found.meters.push(meter("nodes", "nodes", most_nodes, licensed));
    if most_units.is_some() {
        let mut units = None;
        if licensed.is_some() {
            let stats = found.optional("memory usage", nodes(server, "_nodes/stats/os").await);
            units = stats.and_then(|nodes| resource_units(&nodes));
        }
        found.meters.push(meter(unit, unit, most_units, units));
        found.verdict.estimated.push(unit.to_owned());
    }
    found.licenses.push(SourceLicense {
        id,
        label: text(&license["issued_to"]).unwrap_or_else(|| kind.clone()),
        kind,
        starts: time("start_date_in_millis").or_else(|| time("issue_date_in_millis")),
        expires: time("expiry_date_in_millis"),
        meter: unit.to_owned(),
        amount,
        unit: unit.to_owned(),
    });
    Ok(found)
}

async fn license(server: Server<'_>) -> Result<Value, Failed> {
    // Without this parameter, version 7 shows an enterprise license as platinum. Versions before 7.6 reject it with
    // status 400. No other error may lead to the second request, or the license would appear to change.
    let response = match server.get("_license?accept_enterprise=true", PERMISSION, LICENSE).await {
        Err(Failed { status: Some(StatusCode::BAD_REQUEST), .. }) => server.get("_license", PERMISSION, LICENSE).await,
        other => other,
    };
    response.map_err(|failed| match failed.status {
        Some(StatusCode::BAD_REQUEST) => failed.hint(
            "the server has no license API; OpenSearch and the OSS distribution have no license, so remove this source",
        ),
        Some(StatusCode::NOT_FOUND) => failed.hint("the cluster has no license or is still starting, or url is wrong"),
        _ => failed,
    })
}

/// Returns all nodes of the cluster. Fails if some did not respond, because a count would be too low.
async fn nodes(server: Server<'_>, path: &str) -> Result<Vec<Value>, Failed> {
    let mut response = server.get(path, PERMISSION, NODES).await?;
    let total = number(&response["_nodes"]["total"]).unwrap_or(0);
    let Some(Value::Array(nodes)) = response.get_mut("nodes").map(Value::take) else { return Err(missing("nodes")) };
    if (nodes.len() as u64) < total {
        let why = format!("GET /{path}: only {} of {total} nodes were read", nodes.len());
        return Err(Failed::new(SourceProblem::Error, why));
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
    let memory = |os: &Value| {
        let total = number(&os["mem"]["adjusted_total_in_bytes"]).or_else(|| number(&os["mem"]["total_in_bytes"]))?;
        // Older versions report the host's memory for a node in a container.
        Some(total.min(number(&os["cgroup"]["memory"]["limit_in_bytes"]).unwrap_or(total)))
    };
    let bytes = nodes.iter().try_fold(0, |sum: u64, node| Some(sum.saturating_add(memory(&node["os"])?)))?;
    (bytes > 0).then(|| bytes.div_ceil(RESOURCE_UNIT_BYTES))
}
