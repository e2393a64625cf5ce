//! Tests for the owners of pools, who see their pools and slaves without the `view` permission.

use quartermaster_api::{DialectId, Needs};
use serde_json::{Value, json};

use super::estate::{DAY, Estate, lines};
use super::fixture::PASSWORD;

/// `ann` has no role, and her group owns the pool `web`. Everything that she must not see is named `secret`, or is 777
/// bytes. `web-1` was in the other pool earlier today.
async fn owned() -> Estate {
    let estate = Estate::new();
    estate.ask(201, "POST users", json!({"name": "ann", "password": PASSWORD})).await;
    estate.ask(200, "PUT user-groups/team", json!({"roles": [], "members": ["ann"]})).await;
    estate.pool("secret", 10, "secret-*").await;
    estate.ask(200, "PATCH pools/secret", json!({"slaves": ["web-1"], "append_slaves": true})).await;
    let web = json!({"name": "web", "stack": "enterprise", "quota": 10, "slaves": ["web-*"], "owner": "team"});
    assert_eq!(estate.ask(201, "POST pools", web).await["owner"], "team");
    for slave in ["secret-1", "web-1"] {
        estate.report_rows(slave, json!([{"bytes": 777, "sourcetype": "secret"}])).await;
    }
    estate.ask(200, "PATCH pools/secret", json!({"slaves": ["secret-*"]})).await;
    estate.report_rows("web-1", json!([{"bytes": 20, "sourcetype": "nginx"}])).await;
    estate
}

async fn get(estate: &Estate, status: u16, path: &str) -> Value {
    let mut found = estate.ask_as("ann", status, &format!("GET {path}"), json!({})).await;
    // A hash may contain any digits.
    found.as_object_mut().expect("an object").remove("etag");
    found
}

#[tokio::test]
async fn an_owner_sees_their_pool_and_its_slaves_and_nothing_else() {
    let estate = owned().await;
    assert_eq!(get(&estate, 200, "whoami").await["pools"], json!(["web"]));
    for path in ["pools", "pools?all=true", "pools?sort=fullest"] {
        let pools = get(&estate, 200, path).await;
        assert_eq!(lines(&pools["items"], &["name", "state", "owner"]), ["web over team"]);
        assert_eq!(pools["total"], 1);
    }
    for path in ["slaves", "slaves?all=true", "slaves?pool=web", "slaves?sort=-used", "slaves?name=web-1&name=secret-1"]
    {
        let slaves = get(&estate, 200, path).await;
        assert_eq!(lines(&slaves["items"], &["slave", "used_bytes", "used_bytes_by_pool"]), [r#"web-1 20 {"web":20}"#]);
        assert!(slaves["total"].as_u64() < Some(2), "{slaves}");
    }
    let history = ["days?", "top?day=2026-11-22&", "changes?day=2026-11-22&"];
    let groupings = ["", "by=slave", "by=sourcetype", "pool=web", "pool=web&by=sourcetype"];
    let history = history.iter().flat_map(|path| groupings.map(|query| format!("usage/{path}{query}")));
    let paths: Vec<String> = history.chain(["pools/web", "slaves/web-1"].map(str::to_owned)).collect();
    for now in [0, DAY] {
        estate.at(now);
        for path in &paths {
            let text = get(&estate, 200, path).await.to_string();
            assert!(!["secret", "777", "797", "1574"].iter().any(|hidden| text.contains(hidden)), "{path}: {text}");
        }
    }
    let day = &get(&estate, 200, "usage/days?from=2026-11-22").await["days"][0];
    assert_eq!(lines(&day["rows"], &["name", "used_bytes", "over"]), ["web 20 true"]);
    assert_eq!((&day["bytes"], &day["reports"]), (&json!(20), &json!(0)));

    let others = "pools/secret pools/missing slaves/secret-1 slaves/missing slaves?pool=secret usage/days?pool=secret \
        usage/top?pool=missing usage/days?by=stack usage/top?by=host pools?at=5 pools/web?at=2026-11-22";
    for path in others.split(' ') {
        assert_eq!(get(&estate, 403, path).await["error"]["code"], "not_allowed");
    }
}

#[tokio::test]
async fn owning_a_pool_opens_no_other_route() {
    let estate = owned().await;
    for route in DialectId::ALL.iter().flat_map(|dialect| dialect.router().routes()) {
        if matches!(route.needs, Needs::Right(_)) && !route.is_for_owners {
            let parts: Vec<&str> =
                route.path.split('/').map(|it| if it.starts_with('{') { "web" } else { it }).collect();
            let (status, text) = estate.cluster.ask_as("ann", route.method, &parts.join("/"), "{}").await;
            assert_eq!(status, 403, "{} {}: {text}", route.method, route.path);
        }
    }
}

#[tokio::test]
async fn ownership_ends_with_the_group_or_the_pool() {
    let estate = owned().await;
    let before = estate.get("pools/web").await["etag"].clone();
    estate.ask(204, "DELETE user-groups/team", json!({})).await;
    let records = estate.get("journal?object=web&kind=delete_user_group").await;
    assert_eq!(records["records"][0]["events"][1], json!({"event": "pool_owner_set", "pool": "web", "owner": null}));
    assert_ne!(estate.get("pools/web").await["etag"], before);
    estate.ask(404, "PATCH pools/web", json!({"owner": "team", "quota": 11})).await;
    assert_eq!(estate.get("pools/web").await["quota_bytes"], 10);
    estate.ask(200, "PUT user-groups/team", json!({"roles": [], "members": ["ann"]})).await;
    get(&estate, 403, "pools").await;

    estate.ask(200, "PATCH pools/secret", json!({"owner": "team"})).await;
    estate.ask(204, "DELETE pools/secret", json!({})).await;
    estate.pool("secret", 10, "new").await;
    get(&estate, 403, "pools/secret").await;
    estate.ask(200, "PATCH pools/secret", json!({"owner": "team"})).await;
    let usage = get(&estate, 200, "usage/top?pool=secret").await;
    assert_eq!(usage["bytes"], 0, "the usage of the earlier pool stays hidden");
    estate.ask(200, "PATCH pools/secret", json!({"owner": null})).await;
    get(&estate, 403, "pools/secret").await;
}

#[tokio::test]
async fn choosing_an_owner_needs_the_view_right() {
    let estate = owned().await;
    estate.ask(200, "PUT roles/editor", json!({"rights": ["edit_pools"]})).await;
    estate.ask(200, "PATCH users/ann", json!({"roles": ["editor"]})).await;
    estate.ask_as("ann", 403, "PATCH pools/secret", json!({"owner": "team"})).await;
}
