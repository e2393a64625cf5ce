//! Reads a Splunk license manager's licenses, and today's usage for its active stacks and their pools.

use std::collections::BTreeSet;

use quartermaster_types::api::{SourceLicense, SourceProblem, Timestamp};
use serde_json::Value;

use super::fields::{is_true, meter, number, text, tidy};
use super::shape::Shape;
use super::{Failed, Found, MAX_PER_SOURCE, Reader};

/// The expiry of a perpetual license, in seconds since the Unix epoch.
const PERPETUAL: u64 = 2_147_483_647;
/// Every installation has licenses of these types, also if it does not use them.
const BUILT_IN: [&str; 2] = ["free", "forwarder"];

/// The fields that are read of groups, licenses, stacks and pools.
const CONTENT: Shape = Shape::Object(
    &[
        "is_active",
        "stack_id",
        "type",
        "label",
        "creation_time",
        "expiration_time",
        "quota",
        "effective_quota",
        "is_unlimited",
        "used_bytes",
    ],
    &[
        ("stack_ids", Shape::List(&Shape::Scalar)),
        ("peers_usage_bytes", Shape::Sum),
        ("slaves_usage_bytes", Shape::Sum),
    ],
);
const ENTRY: Shape = Shape::Object(&["name"], &[("content", CONTENT)]);
const PAGE: Shape = Shape::Object(&[], &[("paging", Shape::Object(&["total"], &[])), ("entry", Shape::List(&ENTRY))]);

pub(super) async fn read(reader: &Reader) -> Result<Found, Failed> {
    let groups = list(reader, "groups").await?;
    let active = groups.iter().filter(|(_, group)| is_true(&group["is_active"]));
    let active = active.filter_map(|(_, group)| group["stack_ids"].as_array()).flatten();
    let active: BTreeSet<String> = active.filter_map(Value::as_str).map(str::to_lowercase).collect();
    let stack_of = |content: &Value| content["stack_id"].as_str().unwrap_or_default().to_lowercase();
    let mut found = Found::default();
    for (hash, license) in list(reader, "licenses").await? {
        let stack = stack_of(&license);
        let kind = text(&license["type"]).unwrap_or_default();
        if BUILT_IN.contains(&&*kind) && !active.contains(&stack) {
            continue;
        }
        let time = |seconds: u64| Timestamp::from_millis(seconds.saturating_mul(1_000));
        let expires = number(&license["expiration_time"]).ok_or_else(|| Failed::missing("expiration_time"))?;
        found.licenses.push(SourceLicense {
            label: text(&license["label"]).unwrap_or_else(|| tidy(&hash)),
            id: tidy(&hash),
            kind,
            starts: number(&license["creation_time"]).map(time),
            expires: (expires != PERPETUAL).then(|| time(expires)),
            meter: tidy(&format!("stack {stack}")),
            amount: quota(&license),
            unit: "bytes".to_owned(),
        });
    }
    let stacks = list(reader, "stacks").await?;
    let pools = list(reader, "pools").await?;
    for (id, stack) in stacks.iter().map(|(id, stack)| (id.to_lowercase(), stack)).filter(|(id, _)| active.contains(id))
    {
        let own = || pools.iter().filter(|(_, pool)| stack_of(pool) == id);
        let sum = own().try_fold(0, |sum: u64, (_, pool)| Some(sum.saturating_add(used(pool)?)));
        found.meters.push(meter(&format!("stack {id}"), "bytes", quota(stack), sum));
        found.meters.extend(own().map(|(name, pool)| meter(&format!("pool {name}"), "bytes", quota(pool), used(pool))));
    }
    Ok(found)
}

/// Returns a pool's `quota` may be `MAX`.
fn quota(content: &Value) -> Option<u64> {
    number(&content["effective_quota"])
        .or_else(|| number(&content["quota"]))
        .filter(|_| !is_true(&content["is_unlimited"]))
}

/// Returns a pool's used bytes. Version 9 renamed slaves to peers, and leaves the older field null.
fn used(pool: &Value) -> Option<u64> {
    ["used_bytes", "peers_usage_bytes", "slaves_usage_bytes"].into_iter().find_map(|field| number(&pool[field]))
}

/// Name and content of all entries. `count=0` asks for all, but a proxy or a limit may cut them into pages.
async fn list(reader: &Reader, collection: &str) -> Result<Vec<(String, Value)>, Failed> {
    let mut all = Vec::new();
    loop {
        let offset = all.len();
        let mut page = reader
            .get(&format!("services/licenser/{collection}?output_mode=json&count=0&offset={offset}"), PAGE)
            .await?;
        let total = number(&page["paging"]["total"]).unwrap_or_default();
        for entry in page.get_mut("entry").and_then(Value::as_array_mut).ok_or_else(|| Failed::missing("entry"))? {
            let name = text(&entry["name"]).ok_or_else(|| Failed::missing("name"))?;
            all.push((name, entry.get_mut("content").map(Value::take).unwrap_or_default()));
        }
        if total.max(all.len() as u64) > MAX_PER_SOURCE as u64 {
            return Err(Failed::new(
                SourceProblem::TooLarge,
                format!("the source has more than {MAX_PER_SOURCE} {collection}"),
            ));
        }
        if all.is_empty() && collection == "groups" || all.len() == offset && (offset as u64) < total {
            return Err(Failed::missing(collection));
        }
        if all.len() as u64 >= total {
            return Ok(all);
        }
    }
}
