//! Reads the license and shard usage of a Redis Enterprise cluster. The fields `license` and `key` are never read.

use quartermaster_types::api::{SourceLicense, Timestamp};
use reqwest::StatusCode;
use serde_json::Value;

use super::MAX_PER_SOURCE;
use super::fetch::{Server, missing};
use super::fields::{is_true, meter, number, text};
use super::found::Findings;
use super::shape::Shape;
use crate::http::{ReadError, hash};

pub(super) const PERMISSION: &str = "the permission view_license";
const FIELDS: &[&str] = &[
    "activation_date",
    "expiration_date",
    "expired",
    "cluster_name",
    "owner",
    "shards_limit",
    "ram_shards_limit",
    "ram_shards_in_use",
    "flash_shards_limit",
    "flash_shards_in_use",
];
const LICENSE: Shape = Shape::Object(FIELDS, &[("features", Shape::List(&Shape::Scalar))]);
const DATABASES: Shape = Shape::List(&Shape::Object(&["shards_count", "replication"], &[]));

/// The limit and the usage of one kind of shard.
struct ShardUsage {
    kind: &'static str,
    limit: Option<u64>,
    used: Option<u64>,
}

pub(super) async fn read(server: Server<'_>, source: &str) -> Result<Findings, ReadError> {
    let response = server.get("v1/license", PERMISSION, LICENSE).await;
    let response = response.map_err(|failure| match failure.status {
        Some(StatusCode::TEMPORARY_REDIRECT) => failure.hint(
            "this node is not the cluster's master, so you can also use certificate_sha256 or enable handle_redirects \
             on the cluster",
        ),
        Some(StatusCode::NOT_FOUND) => failure.hint("no license is installed, or url is wrong"),
        _ => failure,
    })?;

    let time = |field: &str| response[field].as_str().and_then(|text| text.parse::<Timestamp>().ok());
    let starts = time("activation_date");
    let expires = time("expiration_date");
    let has_invalid_expiry = expires.is_none() && !response["expiration_date"].is_null();
    if !response["expired"].is_boolean() || has_invalid_expiry {
        return Err(missing("license"));
    }

    let mut findings = Findings::default();
    findings.verdict.unlicensed = response["expired"] == true;
    add_meters(server, &response, &mut findings).await;

    let is_trial = response["features"].as_array().is_some_and(|features| features.iter().any(|one| one == "trial"));
    let cluster = text(&response["cluster_name"]);
    let owner = text(&response["owner"]);
    // A license has no id, so one is derived from its cluster and its dates.
    let cluster_or_source = cluster.as_deref().unwrap_or(source);
    let [from, to] = [starts, expires].map(|time| time.map_or(0, Timestamp::millis));
    let license = SourceLicense {
        id: hash(format!("{cluster_or_source} {from} {to}").as_bytes())[..16].to_owned(),
        label: cluster.or(owner).unwrap_or_else(|| "Redis Enterprise".to_owned()),
        kind: if is_trial { "trial" } else { "cluster" }.to_owned(),
        starts,
        expires,
        meter: "shards".to_owned(),
        amount: number(&response["shards_limit"]),
        unit: "shards".to_owned(),
    };
    findings.licenses.push(license);
    Ok(findings)
}

/// Adds a meter for all shards, and one for each kind of shard that has its own limit.
async fn add_meters(server: Server<'_>, license: &Value, findings: &mut Findings) {
    let count = |field: &str| number(&license[field]);
    let kinds = ["ram", "flash"].map(|kind| ShardUsage {
        kind,
        limit: count(&format!("{kind}_shards_limit")),
        used: count(&format!("{kind}_shards_in_use")),
    });

    // Versions before 7.2 report no usage, and have one limit for all shards.
    let mut total_used = kinds.iter().filter_map(|usage| usage.used).reduce(u64::saturating_add);
    if total_used.is_none() {
        total_used = findings.optional("the number of shards", shards(server).await).flatten();
    }
    findings.meters.push(meter("shards", "shards", count("shards_limit"), total_used));

    for ShardUsage { kind, limit, used } in kinds {
        if limit.is_some_and(|limit| limit > 0 || used > Some(0)) {
            findings.meters.push(meter(&format!("{kind} shards"), "shards", limit, used));
        }
    }
}

/// Counts the shards of all databases. `shards_count` does not include replicas, but the license does. Returns
/// `None` if a count is missing, or if the list was too long to be kept whole.
async fn shards(server: Server<'_>) -> Result<Option<u64>, ReadError> {
    // Without `fields`, the response would contain the databases' passwords.
    let path = "v1/bdbs?fields=uid,shards_count,replication";
    let response = server.get(path, "the permission view_all_bdbs_info", DATABASES).await?;

    let databases = response.as_array().filter(|all| all.len() <= MAX_PER_SOURCE);
    let add = |sum: u64, database: &Value| {
        let copies = if is_true(&database["replication"]) { 2 } else { 1 };
        Some(sum.saturating_add(number(&database["shards_count"])?.saturating_mul(copies)))
    };
    Ok(databases.and_then(|all| all.iter().try_fold(0, add)))
}
