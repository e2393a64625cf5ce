//! Tests for slave patterns in pools and in the bindings of users.

use quartermaster_core::domain::state::RULES_7;
use serde_json::{Value, json};

use super::estate::{DAY, Estate, REST, lines};

/// Returns a cluster under the rules of version 0.3.
fn before_patterns() -> Estate {
    Estate::under(RULES_7)
}

async fn placements(estate: &Estate, query: &str) -> Vec<String> {
    lines(&estate.get(&format!("slaves?{query}")).await["items"], &["slave", "pool"])
}

/// Reports one byte for each slave, and returns the pool or the reason for a refusal.
async fn report_as(estate: &Estate, user: &str, sequence: u64, slaves: &[&str]) -> Vec<String> {
    let report = |slave| json!({"slave": slave, "sequence": sequence, "rows": [{"bytes": 1}]});
    let reports: Vec<Value> = slaves.iter().map(report).collect();
    let results = &estate.ask_as(user, 200, "POST usage", json!({"reports": reports})).await["results"];
    lines(results, &["pool", "reason"]).iter().map(|line| line.replace("null", "").trim().to_owned()).collect()
}

#[tokio::test]
async fn a_name_wins_then_the_longest_pattern_then_the_catch_all_pool() {
    let estate = Estate::new();
    for (pool, slave) in [("web", "web-*"), ("eu", "web-eu-*"), ("canary", "web-eu-1")] {
        estate.pool(pool, 10, slave).await;
    }
    let slaves = ["web", "web-", "web-eu-1", "web-eu-10", "web-us-1", "Web-1"];
    assert_eq!(report_as(&estate, "admin", 1, &slaves).await, [REST, "web", "canary", "eu", "web", REST]);
    assert_eq!(placements(&estate, "pool=web").await, ["web- web", "web-us-1 web"]);
    assert_eq!(placements(&estate, "pool=web&after=web-").await, ["web-us-1 web"]);
    assert_eq!(placements(&estate, &format!("pool={REST}")).await, [format!("Web-1 {REST}"), format!("web {REST}")]);

    estate.ask(204, "DELETE pools/eu", json!({})).await;
    estate.ask(204, &format!("DELETE pools/{REST}"), json!({})).await;
    assert_eq!(estate.get("slaves/web-eu-10").await["pools"], json!(["web"]));
    assert_eq!(placements(&estate, "state=orphan").await, ["Web-1 null", "web null"]);
}

#[tokio::test]
async fn a_pattern_belongs_to_one_pool_and_is_always_shown_as_it_was_written() {
    let estate = Estate::new();
    estate.pool("web", 10, "web-*").await;
    estate.reporter("agent", Some("web-*")).await;
    let other = |slave| json!({"name": "other", "stack": "enterprise", "quota": 1, "slaves": [slave]});
    let refusal = estate.ask(409, "POST pools", other("web-*")).await;
    assert_eq!(refusal["error"]["message"], "slave web-* already belongs to pool web");
    let splunk = "/services/licenser/pools/web?output_mode=json";
    let (_, text) = estate.cluster.ask_as("admin", "POST", splunk, "slaves=db-*,a&append_slaves=1").await;
    assert!(text.contains(r#""slaves":["a","db-*","web-*"]"#), "{text}");
    assert_eq!(report_as(&estate, "admin", 1, &["db-1"]).await, ["web"]);
    for path in ["pools", "users", "journal?object=agent", "journal?object=web-*", "journal?object=db-1"] {
        let text = estate.get(path).await.to_string();
        assert!(text.contains("\"web-*\"") && !text.contains("\"/web-"), "{path}: {text}");
    }
    for invalid in ["/web-", "/", "a/*", &format!("{}*", "a".repeat(100))] {
        estate.ask(400, "POST pools", other(invalid)).await;
        estate.ask(404, "POST pools/web/slaves", json!({"slaves": [invalid]})).await;
        estate.ask(400, "PATCH users/agent", json!({"slave": invalid})).await;
    }
}

#[tokio::test]
async fn names_from_before_the_upgrade_stay_literal_until_they_are_entered_again() {
    let estate = before_patterns();
    for pool in ["a", "b", "c"] {
        estate.pool(pool, 10, &format!("{pool}-*")).await;
    }
    estate.reporter("agent", Some("a-*")).await;
    estate.report("a-0", 1).await;
    for stored_form in ["/a-", "/"] {
        estate.ask(400, "PATCH pools/a", json!({"slaves": [stored_form], "append_slaves": true})).await;
        estate.ask(404, "POST pools/a/slaves", json!({"slaves": [stored_form]})).await;
    }
    estate.cluster.upgrade();
    estate.ask(200, "PATCH pools/a", json!({"quota": 11, "slaves": ["x"], "append_slaves": true})).await;
    estate.ask(200, "PATCH users/agent", json!({"disabled": false})).await;
    assert_eq!(estate.get("pools/a").await["literal_slaves"], json!(["a-*"]));
    assert_eq!(estate.get("users/agent").await["literal_slave"], true);
    assert_eq!(report_as(&estate, "admin", 1, &["a-1", "a-*"]).await, [REST, "a"]);
    assert_eq!(report_as(&estate, "agent", 2, &["a-1"]).await, ["not_your_slave"]);
    estate.ask(409, "PATCH pools/b", json!({"slaves": ["a-*"]})).await;

    estate.ask(200, "PATCH pools/a", json!({"slaves": ["a-*"]})).await;
    estate.ask(200, "PATCH pools/b", json!({"slaves": ["b-*"], "append_slaves": true})).await;
    estate.ask(200, "POST pools/b/slaves", json!({"slaves": ["c-*"]})).await;
    estate.ask(200, "PATCH users/agent", json!({"slave": "a-*"})).await;
    let pools = lines(&estate.get("pools").await["items"], &["slaves", "literal_slaves"]);
    assert_eq!(pools, [r#"["a-*"] null"#, r#"["*"] null"#, r#"["b-*","c-*"] null"#, "[] null"]);
    assert_eq!(report_as(&estate, "admin", 3, &["b-1", "c-1"]).await, ["b", "b"]);
    assert_eq!(report_as(&estate, "agent", 4, &["a-1", "a-2", "b-1"]).await, ["a", "a", "not_your_slave"]);
}

#[tokio::test]
async fn a_user_who_is_bound_to_a_pattern_reports_on_no_source() {
    let estate = Estate::new();
    estate.reporter("agent", Some("web-*")).await;
    let refusal = estate
        .ask_as("agent", 403, "POST sources/web-1/readings", json!({"kind": "splunk", "problem": "timeout"}))
        .await;
    assert_eq!(refusal["error"]["message"], "this user is restricted to web-* and cannot report on source web-1");
}

#[tokio::test]
async fn patterns_and_the_slaves_that_they_match_can_be_moved() {
    let estate = Estate::new();
    estate.pool("web", 10, "web-*").await;
    estate.pool("shop", 10, "shop-*").await;
    report_as(&estate, "admin", 1, &["web-1", "web-2", "web-eu-1", "db-1"]).await;
    estate.ask(200, &format!("POST pools/{REST}/slaves"), json!({"slaves": ["web-1", "web-eu-*"]})).await;
    estate.ask(200, "POST pools/shop/slaves", json!({"slaves": ["web-*", "db-*"]})).await;
    let expected = ["db-1 shop", &format!("web-1 {REST}"), "web-2 shop", &format!("web-eu-1 {REST}")];
    assert_eq!(placements(&estate, "").await, expected);
    assert_eq!(estate.get("pools/web").await["slaves"], json!([]));
    for unknown in ["wbe-*", "*"] {
        estate.ask(404, "POST pools/web/slaves", json!({"slaves": [unknown]})).await;
    }
}

#[tokio::test]
async fn late_reports_and_replays_follow_patterns() {
    let estate = Estate::new();
    estate.pool("web", 10, "web-*").await;
    estate.report("shop-1", 30).await;
    estate.at(DAY);
    let late = json!({"slave": "web-1", "sequence": 1, "time": "2026-11-22T12:00:00Z", "rows": [{"bytes": 5}]});
    assert_eq!(lines(&estate.ask(200, "POST usage", late).await["results"], &["status", "pool"]), ["late web"]);
    let change = json!({"slaves": ["shop-*"], "append_slaves": true});
    let replay = estate.ask(200, "PATCH dry-run/pools/web?replay=30d", change).await;
    assert_eq!(lines(&replay["replay"]["days"], &["name", "used_bytes", "was_over", "over"]), ["web 35 false true"]);
}

#[tokio::test]
async fn a_replay_remembers_that_an_earlier_pool_of_the_same_name_was_over() {
    let estate = Estate::new();
    estate.pool("web", 10, "web-1").await;
    estate.report("web-1", 20).await;
    estate.at(DAY);
    estate.ask(204, "DELETE pools/web", json!({})).await;
    let days = async |request, body| {
        lines(&estate.ask(200, request, body).await["replay"]["days"], &["day", "name", "was_over", "over"])
    };
    let again = json!({"name": "web", "stack": "enterprise", "quota": 25, "slaves": ["web-1"]});
    assert_eq!(days("POST dry-run/pools?replay=30d", again).await, ["2026-11-22 web true false"]);
    estate.pool("web", 10, "web-1").await;
    assert_eq!(days("PATCH dry-run/pools/web?replay=30d", json!({"quota": 15})).await, ["2026-11-22 web true true"]);
}
