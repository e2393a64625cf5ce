//! Reads the license and shard usage of a Redis Enterprise cluster. The fields `license` and `key` are never read.

use quartermaster_types::api::{SourceLicense, Timestamp};
use reqwest::StatusCode;
use serde_json::Value;

use super::MAX_PER_SOURCE;
use super::fetch::{Server, missing};
use super::fields::{is_true, meter, number, text};
use super::found::Found;
use super::shape::Shape;
use crate::http::{Failed, hash};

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

pub(super) async fn read(server: Server<'_>, source: &str) -> Result<Found, Failed> {
    let response = server.get("v1/license", "the permission view_license", LICENSE).await;
    let response = response.map_err(|failed| match failed.status {
        Some(StatusCode::TEMPORARY_REDIRECT) => failed.hint(
            "this node is not the cluster's master, so you can also use certificate_sha256 or enable handle_redirects \
             on the cluster",
        ),
        Some(StatusCode::NOT_FOUND) => failed.hint("no license is installed, or url is wrong"),
        _ => failed,
    })?;
    let time = |field: &str| response[field].as_str().and_then(|text| text.parse::<Timestamp>().ok());
    let starts = time("activation_date");
    let expires = time("expiration_date");
    if !response["expired"].is_boolean() || expires.is_none() && !response["expiration_date"].is_null() {
        return Err(missing("license"));
    }
    let count = |field: &str| number(&response[field]);
    // Versions before 7.2 report no usage, and have one limit for all shards.
    let kinds = ["ram", "flash"]
        .map(|kind| (kind, count(&format!("{kind}_shards_limit")), count(&format!("{kind}_shards_in_use"))));
    let mut found = Found::default();
    found.verdict.unlicensed = response["expired"] == true;
    let used = match kinds.iter().filter_map(|(.., used)| *used).reduce(u64::saturating_add) {
        None => found.optional("the number of shards", shards(server).await).flatten(),
        used => used,
    };
    found.meters.push(meter("shards", "shards", count("shards_limit"), used));
    let limited = kinds.into_iter().filter(|(_, limit, used)| limit.is_some_and(|limit| limit > 0 || *used > Some(0)));
    found.meters.extend(limited.map(|(kind, limit, used)| meter(&format!("{kind} shards"), "shards", limit, used)));
    let is_trial = response["features"].as_array().is_some_and(|features| features.iter().any(|one| one == "trial"));
    let cluster = text(&response["cluster_name"]);
    let owner = text(&response["owner"]);
    // A license has no id, but is for one cluster.
    let cluster_or_source = cluster.as_deref().unwrap_or(source);
    let [from, to] = [starts, expires].map(|time| time.map_or(0, Timestamp::millis));
    let license = SourceLicense {
        id: hash(format!("{cluster_or_source} {from} {to}").as_bytes())[..16].to_owned(),
        label: cluster.or(owner).unwrap_or_else(|| "Redis Enterprise".to_owned()),
        kind: if is_trial { "trial" } else { "cluster" }.to_owned(),
        starts,
        expires,
        meter: "shards".to_owned(),
        amount: count("shards_limit"),
        unit: "shards".to_owned(),
    };
    found.licenses.push(license);
    Ok(found)
}

/// Counts the shards of all databases. `shards_count` does not include replicas, but the license does. Returns
/// `None` if a count is missing, or if the list was too long to be kept whole.
async fn shards(server: Server<'_>) -> Result<Option<u64>, Failed> {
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
