//! Reads a Splunk license manager's licenses, today's usage for its active stacks and their pools, and its verdict.
//!
//! In Splunk, licenses of one type add up to a *stack*, whose quota is divided into *pools*. Only the stacks of the
//! active *group* are in use. The indexers that draw on a pool are *peers*.
//!
//! Each stack and pool becomes a meter. The verdict has the server's violations, warning counts and messages.
//!
//! Splunk Cloud does not provide the `licenser` routes, so it cannot be read.

use std::collections::BTreeSet;

use jiff::tz::TimeZone;
use quartermaster_types::api::{Severity, SourceLicense, SourceMessage, SourceProblem, SourceWarnings, Timestamp};
use reqwest::StatusCode;
use serde_json::Value;

use super::MAX_PER_SOURCE;
use super::fetch::{Server, missing};
use super::fields::{is_true, meter, number, text, tidy};
use super::found::Findings;
use super::shape::Shape;
use crate::http::ReadError;

pub(super) const PERMISSION: &str = "the capability license_read";
/// The expiry of a perpetual license, in seconds since the Unix epoch.
const PERPETUAL: u64 = 2_147_483_647;
/// Every installation has licenses of these types, also if it does not use them.
const BUILT_IN: [&str; 2] = ["free", "forwarder"];
/// The quota of a license that only resets warnings or enables features.
const NOMINAL_QUOTA: u64 = 1 << 20;
/// The categories of messages that repeat what the meters and warning counts show.
const COUNTED: [&str; 4] = ["license_window", "pool_over_quota", "stack_over_quota", "pool_warning_count"];

/// The fields that are read of the entries of all collections.
const CONTENT: Shape = Shape::Object(
    &[
        "is_active",
        "stack_id",
        "type",
        "label",
        "status",
        "creation_time",
        "expiration_time",
        "quota",
        "effective_quota",
        "is_unlimited",
        "used_bytes",
        "max_violations",
        "window_period",
        "warning_count",
        "manager_uri",
        "master_uri",
        "category",
        "severity",
        "description",
    ],
    &[
        ("stack_ids", Shape::List(&Shape::Scalar)),
        ("active_pool_ids", Shape::List(&Shape::Scalar)),
        ("features", Shape::Object(&["LocalSearch"], &[])),
        ("peers_usage_bytes", Shape::Sum),
        ("slaves_usage_bytes", Shape::Sum),
    ],
);
const ENTRY: Shape = Shape::Object(&["name"], &[("content", CONTENT)]);
const PAGE: Shape =
    Shape::Object(&["updated"], &[("paging", Shape::Object(&["total"], &[])), ("entry", Shape::List(&ENTRY))]);

/// The name and content of an entry.
type Entry = (String, Value);

/// The entries of a collection, and the server's local time.
#[derive(Debug, Default)]
struct Feed {
    entries: Vec<Entry>,
    total: u64,
    updated: String,
}

pub(super) async fn read(server: Server<'_>, zone: Option<&TimeZone>) -> Result<Findings, ReadError> {
    let mut findings = Findings::default();
    check_local(server, &mut findings).await?;

    let groups = list(server, "groups").await?;
    let active_groups = groups.entries.iter().filter(|(_, group)| is_true(&group["is_active"]));
    let active_stacks: BTreeSet<String> =
        active_groups.flat_map(|(_, group)| lowercase_items(&group["stack_ids"])).collect();
    let licenses = list(server, "licenses").await?.entries;
    add_licenses(&mut findings, &licenses, &active_stacks)?;

    let mut stacks = list(server, "stacks").await?.entries;
    for (id, _) in &mut stacks {
        *id = id.to_lowercase();
    }
    stacks.retain(|(id, _)| active_stacks.contains(id));
    let pools = list(server, "pools").await?.entries;
    add_meters(&mut findings, &stacks, &pools);
    findings.verdict.messages.extend(zone.and_then(|zone| wrong_zone(zone, &groups.updated)));

    // There can be many thousands of peers and messages, so only the most important page of each is read.
    let by_warnings = format!("count={MAX_PER_SOURCE}&sort_key=warning_count&sort_mode=num&sort_dir=desc");
    if let Some(peers) =
        findings.optional("the warnings", renamed_page(server, ["peers", "slaves"], &by_warnings).await)
    {
        let counts = stacks.iter().map(|stack| warnings(stack, &licenses, &pools, &peers.entries));
        findings.verdict.warnings = counts.collect();
    }
    let is_exhausted = |one: &SourceWarnings| one.limit.is_some_and(|limit| one.count >= limit);
    findings.verdict.violation |= findings.verdict.warnings.iter().any(is_exhausted);

    let newest = format!("count={MAX_PER_SOURCE}&sort_key=create_time&sort_mode=num&sort_dir=desc");
    if let Some(messages) = findings.optional("the messages", page(server, "messages", &newest).await) {
        add_messages(&mut findings, &messages.entries);
    }

    findings.is_verdict_partial = findings.partial.is_some();
    Ok(findings)
}

/// Reads the server's own license state. Fails if the server is not a license manager, or may not be one.
async fn check_local(server: Server<'_>, findings: &mut Findings) -> Result<(), ReadError> {
    let local = renamed_page(server, ["localpeer", "localslave"], "count=1").await;
    let Some(local) = findings.optional("the server's role", local) else {
        // Continue if the server does not offer this route to the user. Any other error is now in `partial`.
        return findings.partial.take().map_or(Ok(()), Err);
    };

    let Some((_, local)) = local.entries.first() else { return Ok(()) };
    let manager = text(&local["manager_uri"]).or_else(|| text(&local["master_uri"]));
    if let Some(manager) = manager.filter(|manager| !manager.eq_ignore_ascii_case("self")) {
        let reason = format!("the server is a license peer; its license manager is {manager}: set url to that address");
        return Err(ReadError::new(SourceProblem::NotManager, reason));
    }
    findings.verdict.violation = local["features"]["LocalSearch"] == "DISABLED_DUE_TO_VIOLATION";
    Ok(())
}

/// Adds a meter for each stack and each of its pools. A stack's usage is only known if that of all its pools is.
fn add_meters(findings: &mut Findings, stacks: &[Entry], pools: &[Entry]) {
    for (id, stack) in stacks {
        let own_pools = || pools.iter().filter(|(_, pool)| stack_of(pool) == *id);
        let sum = own_pools().try_fold(0, |sum: u64, (_, pool)| Some(sum.saturating_add(used(pool)?)));
        findings.meters.push(meter(&format!("stack {id}"), "bytes", quota(stack), sum));
        for (name, pool) in own_pools() {
            findings.meters.push(meter(&format!("pool {name}"), "bytes", quota(pool), used(pool)));
        }
    }
}

/// Adds the licenses. The source is unlicensed unless an active stack has a valid one.
fn add_licenses(
    findings: &mut Findings,
    licenses: &[Entry],
    active_stacks: &BTreeSet<String>,
) -> Result<(), ReadError> {
    let real = licenses.iter().filter(|(_, license)| quota(license) != Some(NOMINAL_QUOTA));
    let stacks_with_quota: BTreeSet<String> = real.map(|(_, license)| stack_of(license)).collect();
    findings.verdict.unlicensed = true;

    for (hash, license) in licenses {
        let stack = stack_of(license);
        let kind = text(&license["type"]).unwrap_or_default();
        if BUILT_IN.contains(&&*kind) && !active_stacks.contains(&stack) {
            continue;
        }

        let label = text(&license["label"]).unwrap_or_else(|| tidy(hash));
        // A reset license is meant to expire, so it is listed but does not count toward its stack.
        let is_reset = label.ends_with("Reset Warnings")
            || (quota(license) == Some(NOMINAL_QUOTA) && stacks_with_quota.contains(&stack));
        if !is_reset && active_stacks.contains(&stack) && is_valid(license) {
            findings.verdict.unlicensed = false;
        }

        let time = |seconds: u64| Timestamp::from_millis(seconds.saturating_mul(1_000));
        let expires = number(&license["expiration_time"]).ok_or_else(|| missing("expiration_time"))?;
        findings.licenses.push(SourceLicense {
            label,
            id: tidy(hash),
            kind,
            starts: number(&license["creation_time"]).map(time),
            expires: (expires != PERPETUAL).then(|| time(expires)),
            meter: if is_reset { String::new() } else { tidy(&format!("stack {stack}")) },
            amount: quota(license),
            unit: "bytes".to_owned(),
        });
    }
    Ok(())
}

/// Returns the highest warning count among the peers that use a stack.
fn warnings((id, stack): &Entry, licenses: &[Entry], pools: &[Entry], peers: &[Entry]) -> SourceWarnings {
    let own_pools = pools.iter().filter(|(_, pool)| stack_of(pool) == *id);
    let own_pools: BTreeSet<String> = own_pools.map(|(name, _)| name.to_lowercase()).collect();
    let uses_stack = |peer: &Value| match &peer["active_pool_ids"] {
        Value::Null => lowercase_items(&peer["stack_ids"]).any(|other| other == *id),
        active => lowercase_items(active).any(|pool| own_pools.contains(&pool)),
    };
    let counts =
        peers.iter().filter(|(_, peer)| uses_stack(peer)).filter_map(|(_, peer)| number(&peer["warning_count"]));

    // Older versions of Splunk state the warning limit and its window only in the licenses, and not in the stack.
    let term = |field: &str| {
        let valid = licenses.iter().filter(|(_, license)| stack_of(license) == *id && is_valid(license));
        let from_licenses = valid.filter_map(|(_, license)| number(&license[field])).max();
        number(&stack[field]).or(from_licenses).filter(|term| *term > 0)
    };

    SourceWarnings {
        meter: tidy(&format!("stack {id}")),
        count: counts.max().unwrap_or(0),
        limit: term("max_violations"),
        window_days: term("window_period"),
    }
}

fn add_messages(findings: &mut Findings, messages: &[Entry]) {
    let mut seen = BTreeSet::new();
    for (_, message) in messages {
        let category = text(&message["category"]).unwrap_or_default();
        let is_violation = category.starts_with("pool_violated_");
        findings.verdict.violation |= is_violation;

        let severity = Severity::from(message["severity"].as_str().unwrap_or_default());
        let is_reported_elsewhere = is_violation || COUNTED.contains(&&*category);
        let needs_attention =
            !is_reported_elsewhere && (severity == Severity::Error || category.starts_with("orphan_"));
        let text = text(&message["description"]).unwrap_or(category);
        if seen.insert((text.clone(), needs_attention)) {
            findings.verdict.messages.push(SourceMessage { severity, text, needs_attention });
        }
    }
}

/// Returns a message if the UTC offset of the server's time is not that of the configured zone.
fn wrong_zone(zone: &TimeZone, updated: &str) -> Option<SourceMessage> {
    let updated = chrono::DateTime::parse_from_rfc3339(updated).ok()?;
    let expected = zone.to_offset(jiff::Timestamp::from_second(updated.timestamp()).ok()?).seconds();
    let actual = *updated.offset();
    let expected = chrono::FixedOffset::east_opt(expected)?;
    let text = format!(
        "the server's time is UTC{actual}, but the configured zone is UTC{expected}: set zone to the server's time \
         zone, or clear the time zone preference of the agent's user on the server"
    );
    (actual != expected).then_some(SourceMessage { severity: Severity::Warn, text, needs_attention: true })
}

fn stack_of(content: &Value) -> String {
    content["stack_id"].as_str().unwrap_or_default().to_lowercase()
}

/// Returns the strings in a list, in lowercase.
fn lowercase_items(list: &Value) -> impl Iterator<Item = String> {
    list.as_array().into_iter().flatten().filter_map(Value::as_str).map(str::to_lowercase)
}

fn is_valid(license: &Value) -> bool {
    license["status"].as_str().is_none_or(|status| status.eq_ignore_ascii_case("valid"))
}

/// Returns a quota in bytes, or `None` if it is unlimited or a pool's `MAX` without an effective quota.
fn quota(content: &Value) -> Option<u64> {
    if is_true(&content["is_unlimited"]) {
        return None;
    }
    number(&content["effective_quota"]).or_else(|| number(&content["quota"]))
}

/// Returns a pool's used bytes. Version 9 renamed slaves to peers, and leaves the older field null.
fn used(pool: &Value) -> Option<u64> {
    ["used_bytes", "peers_usage_bytes", "slaves_usage_bytes"].into_iter().find_map(|field| number(&pool[field]))
}

async fn page(server: Server<'_>, collection: &str, query: &str) -> Result<Feed, ReadError> {
    let path = format!("services/licenser/{collection}?output_mode=json&{query}");
    let mut page = server.get(&path, PERMISSION, PAGE).await?;

    let total = number(&page["paging"]["total"]).unwrap_or_default();
    let mut feed = Feed { entries: Vec::new(), total, updated: text(&page["updated"]).unwrap_or_default() };
    for entry in page.get_mut("entry").and_then(Value::as_array_mut).ok_or_else(|| missing("entry"))? {
        let name = text(&entry["name"]).ok_or_else(|| missing("name"))?;
        feed.entries.push((name, entry.get_mut("content").map_or_default(Value::take)));
    }
    Ok(feed)
}

/// Returns a page of a collection that was renamed in version 9.
async fn renamed_page(server: Server<'_>, [new, old]: [&str; 2], query: &str) -> Result<Feed, ReadError> {
    match page(server, new, query).await {
        Err(ReadError { status: Some(StatusCode::NOT_FOUND), .. }) => page(server, old, query).await,
        other => other,
    }
}

/// Returns all entries. `count=0` asks for all, but a proxy or a limit may cut them into pages.
async fn list(server: Server<'_>, collection: &str) -> Result<Feed, ReadError> {
    let mut all = Vec::new();
    loop {
        let offset = all.len();
        let Feed { entries, total, updated } = page(server, collection, &format!("count=0&offset={offset}")).await?;
        all.extend(entries);

        if total.max(all.len() as u64) > MAX_PER_SOURCE as u64 {
            return Err(ReadError::new(
                SourceProblem::TooLarge,
                format!("the source has more than {MAX_PER_SOURCE} {collection}"),
            ));
        }
        let lacks_groups = all.is_empty() && collection == "groups";
        let has_ended_early = all.len() == offset && (offset as u64) < total;
        if lacks_groups || has_ended_early {
            return Err(missing(collection));
        }
        if all.len() as u64 >= total {
            return Ok(Feed { entries: all, total, updated });
        }
    }
}
