//! Mock license servers, both as their vendors document them and broken. The first path segment selects one.

use quartermaster_testkit::{MockServer, Reaction, Response};
use serde_json::{Value, json};

/// In responses and credentials; it must show nowhere else.
pub(crate) const SECRET: &str = "s3cr3t";
/// 2033-05-18, and 2020-09-13.
const LATER: u64 = 2_000_000_000;
const EARLIER: u64 = 1_600_000_000;

pub(crate) fn license_servers() -> MockServer {
    MockServer::start(|request| respond(&request.target))
}

fn respond(target: &str) -> Reaction {
    let (server, path) = target[1..].split_once('/').unwrap_or_default();
    let (status, body) = match server {
        // The user of this server may only read the routes that version 0.3 needed.
        "splunk-9" if ["local", "peers", "messages"].iter().any(|route| path.contains(route)) => (403, json!({})),
        "splunk-6" if path.contains("peer") => (404, json!({})),
        "redis-5" if path.starts_with("v1/bdbs") => {
            (200, json!([{"shards_count": 1, "replication": true}, {"shards_count": 1, "replication": false}]))
        }
        "splunk-6" | "splunk-9" => (200, splunk(server == "splunk-9", path)),
        "elastic-6" | "elastic-8" | "elastic-busy" | "elastic-expired" => elastic(server, path),
        "redis-5" | "redis-7" => (200, redis(server == "redis-7")),
        "denied" => (401, json!(SECRET)),
        "other" => (200, json!({ "entry": SECRET, "expired": SECRET })),
        "empty" => return Reaction::respond(200, ""),
        "cut" => {
            let body = json!({"key": SECRET}).to_string();
            let length = body.len() - 2;
            return Reaction::Truncate(Response::new(200, body), length);
        }
        "dense" => return Reaction::respond(200, format!("{{\"entry\":[{}0]}}", "{\"a\":0},".repeat(2_000_000))),
        "huge" => return Reaction::respond(200, " ".repeat(17 << 20)),
        _ => return Reaction::Respond(Response::new(302, "").with_header("location", "/redis-7/v1/license")),
    };
    Reaction::respond(status, body.to_string())
}

/// Serves two entries per page, regardless of `count`.
fn splunk(is_9: bool, path: &str) -> Value {
    let (collection, query) = path.trim_start_matches("services/licenser/").split_once('?').unwrap_or_default();
    let license = |stack: &str, quota: u64, expires: u64| {
        json!({"label": format!("{stack} {quota}"), "type": stack, "stack_id": stack, "quota": quota,
            "creation_time": 1_500_000_000, "expiration_time": expires, "max_violations": 5, "window_period": 30, "max_stack_quota": 1.844_674_407_370_955_2e19})
    };
    let pool = |quota: Value, effective: u64, used: u64| match is_9 {
        true => {
            json!({"stack_id": "enterprise", "quota": quota, "effective_quota": effective, "slaves_usage_bytes": null,
            "peers_usage_bytes": {"A": used - 1, "B": 1}})
        }
        false => json!({"stack_id": "Enterprise", "quota": quota, "used_bytes": used.to_string()}),
    };
    let entries = match collection {
        "groups" => vec![
            ("Free", json!({"is_active": false, "stack_ids": ["free"]})),
            ("Enterprise", json!({"is_active": true, "stack_ids": ["enterprise"]})),
        ],
        "stacks" => vec![("free", json!({"quota": 5})), ("enterprise", json!({"quota": 1_000}))],
        "licenses" => vec![
            ("F", license("free", 5, 2_147_483_647)),
            ("OLD", license("enterprise", 7, EARLIER)),
            ("NEW", license("enterprise", 1_000, LATER)),
        ],
        "localslave" => vec![("license", json!({"master_uri": "self", "features": {"LocalSearch": "ENABLED"}}))],
        "slaves" => vec![("A", json!({"active_pool_ids": ["a"], "warning_count": 4}))],
        "messages" => vec![("1", json!({"category": "license_window", "severity": "WARN", "description": "Too much"}))],
        _ => vec![
            ("a", pool(json!(100), 100, 10)),
            ("b", pool(json!("200"), 200, 20)),
            ("rest", pool(json!("MAX"), 700, 30)),
        ],
    };
    let offset = query.split("offset=").nth(1).and_then(|digits| digits.parse().ok()).unwrap_or(0);
    let page: Vec<_> =
        entries.iter().skip(offset).take(2).map(|(name, content)| json!({"name": name, "content": content})).collect();
    json!({"entry": page, "paging": {"total": entries.len(), "perPage": 2, "offset": offset}})
}

fn elastic(server: &str, path: &str) -> (u16, Value) {
    let license = match (server, path) {
        ("elastic-expired", "_nodes/_all/http") => return (403, json!({})),
        (_, "_nodes/_all/http" | "_nodes/stats/os") => {
            let node = |roles: &[&str]| json!({"roles": roles, "os": {"mem": {"total_in_bytes": 30_u64 << 30}}});
            let nodes = json!({"a": node(&["master"]), "b": node(&["data_hot", "ingest"]), "c": node(&["ml"]),
                "d": node(&["ingest"]), "e": node(&[])});
            return (200, json!({"_nodes": {"total": 5}, "nodes": nodes}));
        }
        // Only the request that would show an enterprise license as such fails.
        ("elastic-busy", "_license?accept_enterprise=true") => return (503, json!({})),
        ("elastic-6", "_license") => {
            json!({"uid": "6", "type": "basic", "max_nodes": 1_000, "start_date_in_millis": -1})
        }
        ("elastic-6", _) => return (400, json!({})),
        ("elastic-8", _) => {
            json!({"uid": "8", "type": "enterprise", "max_nodes": null, "max_resource_units": 4, "expiry_date_in_millis": LATER * 1_000})
        }
        _ => {
            json!({"uid": "x", "type": "gold", "status": "expired", "max_nodes": 2, "expiry_date_in_millis": EARLIER * 1_000})
        }
    };
    (200, json!({ "license": license }))
}

fn redis(is_7: bool) -> Value {
    match is_7 {
        true => {
            json!({"license": SECRET, "key": SECRET, "cluster_name": "r7", "expired": false, "expiration_date": "2033-05-18T03:33:20Z",
            "shards_limit": 64, "ram_shards_limit": 48, "ram_shards_in_use": 9, "flash_shards_limit": 16, "flash_shards_in_use": 2})
        }
        false => {
            json!({"license": SECRET, "expired": true, "expiration_date": "2020-09-13T12:26:40Z", "shards_limit": 4, "features": ["trial"]})
        }
    }
}
