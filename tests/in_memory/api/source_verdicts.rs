//! Tests for what is concluded about sources: verdicts, shared licenses, and one attention item per cause.

use std::assert_matches;

use serde_json::{Value, json};

use super::estate::{Estate, lines};

fn license(id: &str, kind: &str, days: [&str; 2], amount: u64) -> Value {
    let [starts, expires] = days.map(|day| format!("{day}T00:00:00Z"));
    json!({"id": id, "label": id, "kind": kind, "starts": starts, "expires": expires, "meter": "m", "amount": amount, "unit": "u"})
}

const YEARS: [&str; 2] = ["2025-01-01", "2028-01-01"];

fn meter(name: &str, used: u64, limit: u64) -> Value {
    json!({"name": name, "unit": "u", "daily": true, "limit": limit, "used": used})
}

/// Returns a reading of a server with a valid license for 100.
fn reading(used: u64, verdict: &Value) -> Value {
    json!({"kind": "splunk", "licenses": [license("a", "enterprise", YEARS, 100)], "meters": [meter("m", used, 100)], "verdict": verdict})
}

fn warned(count: u64) -> Value {
    json!({"violation": count >= 5, "warnings": [{"meter": "m", "count": count, "limit": 5, "window_days": 30}]})
}

async fn post(estate: &Estate, source: &str, reading: Value) {
    estate.ask(204, &format!("POST sources/{source}/readings"), reading).await;
}

async fn attention(estate: &Estate) -> Vec<String> {
    let all = lines(&estate.get("attention").await["items"], &["kind", "text"]);
    all.into_iter().filter(|line| line.starts_with("source")).collect()
}

#[tokio::test]
async fn a_verdict_outlasts_failed_readings_and_restarts() {
    let estate = Estate::new();
    post(&estate, "s", reading(1, &warned(4))).await;
    let last = "source_last_warning source s: m has 4 of 5 warnings in 30 days; one more will cause a violation";
    assert_eq!(attention(&estate).await, [last]);

    post(&estate, "s", reading(130, &warned(5))).await;
    assert_eq!(estate.get("sources/s").await["state"], "violation");
    post(&estate, "s", json!({"kind": "splunk", "problem": "timeout"})).await;
    let violation =
        "source_violation source s: the server is in violation of its license: m has 5 of 5 warnings in 30 days";
    assert_eq!(attention(&estate).await, [violation]);
    estate.cluster.assert_durable();

    post(&estate, "s", reading(1, &Value::Null)).await;
    let source = estate.get("sources/s").await;
    assert_eq!((&source["state"], &source["verdict"]), (&json!("ok"), &Value::Null));
    assert_eq!(attention(&estate).await, ["source_counter_fell source s: m fell from 130 u before the end of its day"]);
}

#[tokio::test]
async fn a_server_without_a_valid_license_is_never_ok() {
    let estate = Estate::new();
    let none = "source_unlicensed source s: the server has no valid license";
    for (licenses, item) in [
        (vec![], none),
        (vec![license("a", "t", ["2027-01-01", "2028-01-01"], 5)], none),
        (vec![license("a", "t", ["2020-01-01", "2026-11-20"], 5)], "source_license_expired"),
    ] {
        post(&estate, "s", json!({"kind": "splunk", "licenses": licenses, "meters": [meter("m", 3, 0)]})).await;
        assert_eq!(estate.get("sources/s").await["state"], "unlicensed");
        let items = attention(&estate).await;
        assert!(items.len() == 1 && items[0].starts_with(item), "{items:?}");
    }
}

#[tokio::test]
async fn an_early_renewal_needs_attention_only_if_usage_will_not_fit() {
    let note = "source_overlap_ends source s: license old expires in 7d (2026-11-30T00:00:00.000Z): m drops from 250 u to 150 u";
    for (expires, used, item) in
        [("2026-11-20", 40, ""), ("2026-11-30", 40, note), ("2026-11-30", 200, "source_license_expiring")]
    {
        let estate = Estate::new();
        let licenses =
            [license("old", "t", ["2025-11-20", expires], 100), license("new", "t", ["2026-11-06", "2027-11-06"], 150)];
        post(&estate, "s", json!({"kind": "splunk", "licenses": licenses, "meters": [meter("m", used, 250)]})).await;
        let items = attention(&estate).await;
        assert!(items.len() == usize::from(!item.is_empty()) && items.concat().starts_with(item), "{items:?}");

        let loss = estate.get("renewals").await["licenses"][0]["losses"][0].clone();
        assert_eq!(loss["before"] == 250 && loss["after"] == 150, !item.is_empty(), "{loss}");
    }
}

#[tokio::test]
async fn a_pool_has_its_own_item_only_if_its_stack_does_not_explain_it() {
    for (stack, pool, pool_limit, named) in [(130, 130, 100, "m"), (95, 95, 100, "m"), (60, 60, 50, "pool")] {
        let (estate, mut reading) = (Estate::new(), reading(0, &Value::Null));
        reading["meters"] = json!([meter("m", stack, 100), meter("pool", pool, pool_limit)]);
        post(&estate, "s", reading).await;
        let items = attention(&estate).await;
        assert!(items.len() == 1 && items[0].contains(&format!("source s: {named} is at")), "{items:?}");
    }
}

#[tokio::test]
async fn only_licenses_that_the_vendor_shares_are_added_up() {
    let over = "source_over_limit source a: license x, which 2 sources share, is at 18 u of 10 u";
    for (product, kind, rows) in [("elastic", "platinum", 1), ("elastic", "trial", 2), ("splunk", "download-trial", 2)]
    {
        let estate = Estate::new();
        for (source, used) in [("a", 7), ("b", 11)] {
            let licenses = [license("x", kind, YEARS, 10)];
            post(&estate, source, json!({"kind": product, "licenses": licenses, "meters": [meter("m", used, 10)]}))
                .await;
        }
        assert_eq!(estate.get("source-licenses").await["total"], rows);
        let item = if rows == 1 { over } else { "source_over_limit source b: m is at 11 u of 10 u" };
        assert_eq!(attention(&estate).await, [item]);
    }
}

#[tokio::test]
async fn oversized_and_ambiguous_verdicts_are_refused() {
    let estate = Estate::new();
    let message = |text: String| json!({"severity": "WARN", "text": text});
    for verdict in [
        json!({"messages": vec![message("a".to_owned()); 21]}),
        json!({"messages": [message("a".repeat(201))]}),
        json!({"estimated": ["m", "m"]}),
        json!({"warnings": [{"meter": "", "count": 1}]}),
    ] {
        let body = reading(1, &verdict).to_string();
        let (status, text) = estate.cluster.ask_as("admin", "POST", "/api/v1/sources/s/readings", &body).await;
        assert_matches!(status, 400 | 409, "{status} {text}");
    }
}
