//! Reads the license and shard usage of a Redis Enterprise cluster. The fields `license` and `key` are never read.

use quartermaster_types::api::{SourceLicense, Timestamp};

use super::fields::{meter, number, text};
use super::shape::Shape;
use super::tls::hash;
use super::{Failed, Found, Reader};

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

pub(super) async fn read(reader: &Reader) -> Result<Found, Failed> {
    let response = reader.get("v1/license", LICENSE).await?;
    let time = |field: &str| response[field].as_str().and_then(|text| text.parse::<Timestamp>().ok());
    let starts = time("activation_date");
    let expires = time("expiration_date");
    if !response["expired"].is_boolean() || expires.is_none() && !response["expiration_date"].is_null() {
        return Err(Failed::missing("license"));
    }
    let count = |field: &str| number(&response[field]);
    // Versions before 7.2 report no usage, and have one limit for all shards.
    let kinds = ["ram", "flash"]
        .map(|kind| (kind, count(&format!("{kind}_shards_limit")), count(&format!("{kind}_shards_in_use"))));
    let used = kinds.iter().filter_map(|(.., used)| *used).reduce(u64::saturating_add);
    let mut meters = vec![meter("shards", "shards", count("shards_limit"), used)];
    let limited = kinds.into_iter().filter(|(_, limit, used)| limit.is_some_and(|limit| limit > 0 || *used > Some(0)));
    meters.extend(limited.map(|(kind, limit, used)| meter(&format!("{kind} shards"), "shards", limit, used)));
    let is_trial = response["features"].as_array().is_some_and(|features| features.iter().any(|one| one == "trial"));
    let cluster = text(&response["cluster_name"]);
    let owner = text(&response["owner"]);
    // A license has no id, but is for one cluster.
    let cluster_or_source = cluster.as_ref().unwrap_or(&reader.config.name);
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
    Ok(Found { licenses: vec![license], meters, partial: None })
}
