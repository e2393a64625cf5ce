//! Reads the license and node count of an Elasticsearch cluster.

use quartermaster_types::api::{SourceLicense, SourceProblem, Timestamp};

use super::fields::{meter, number, text};
use super::shape::Shape;
use super::{Failed, Found, Reader};

const FIELDS: &[&str] = &[
    "uid",
    "type",
    "issued_to",
    "max_nodes",
    "max_resource_units",
    "start_date_in_millis",
    "issue_date_in_millis",
    "expiry_date_in_millis",
];
const LICENSE: Shape = Shape::Object(&[], &[("license", Shape::Object(FIELDS, &[]))]);
const NODES: Shape = Shape::Object(&[], &[("_nodes", Shape::Object(&["total"], &[])), ("nodes", Shape::Count)]);

pub(super) async fn read(reader: &Reader) -> Result<Found, Failed> {
    // Without this parameter, version 7 shows an enterprise license as platinum. Versions before 7.6 refuse it.
    let response = match reader.get("_license?accept_enterprise=true", LICENSE).await {
        Err(Failed { problem: SourceProblem::Error, .. }) => reader.get("_license", LICENSE).await,
        other => other,
    }?;
    let license = &response["license"];
    let (id, kind) = text(&license["uid"]).zip(text(&license["type"])).ok_or_else(|| Failed::missing("license"))?;
    let time = |field: &str| number(&license[field]).map(Timestamp::from_millis);
    let most_nodes = number(&license["max_nodes"]);
    let most_units = number(&license["max_resource_units"]);
    let (unit, amount) = if most_units.is_some() { ("resource units", most_units) } else { ("nodes", most_nodes) };
    // An expired cluster refuses some reads; its license is reported all the same.
    let (nodes, partial) = match nodes(reader).await {
        Ok(nodes) => (Some(nodes), None),
        Err(failed) => (None, Some(failed)),
    };
    let mut meters = vec![meter("nodes", "nodes", most_nodes, nodes)];
    // The number of resource units in use depends on the contract, so only the limit is reported.
    meters.extend(most_units.map(|limit| meter(unit, unit, Some(limit), None)));
    let license = SourceLicense {
        id,
        label: text(&license["issued_to"]).unwrap_or_else(|| kind.clone()),
        kind,
        starts: time("start_date_in_millis").or_else(|| time("issue_date_in_millis")),
        expires: time("expiry_date_in_millis"),
        meter: unit.to_owned(),
        amount,
        unit: unit.to_owned(),
    };
    Ok(Found { licenses: vec![license], meters, partial })
}

async fn nodes(reader: &Reader) -> Result<u64, Failed> {
    let response = reader.get("_nodes/_all/http", NODES).await?;
    number(&response["_nodes"]["total"]).or_else(|| number(&response["nodes"])).ok_or_else(|| Failed::missing("nodes"))
}
