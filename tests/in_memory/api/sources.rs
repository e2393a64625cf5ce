//! Tests for sources: the history of readings, and attention items.

use std::assert_matches;

use serde_json::{Value, json};

use super::estate::{Estate, lines};

const MINUTE: u64 = 60_000;
const DAY: u64 = 24 * 60 * MINUTE;

fn license(id: &str, starts: &str, expires: &str, amount: u64) -> Value {
    let [starts, expires] = [starts, expires].map(|day| format!("{day}T00:00:00Z"));
    json!({"id": id, "label": id, "kind": "gold", "starts": starts, "expires": expires, "meter": "m", "amount": amount, "unit": "nodes"})
}

async fn read(estate: &Estate, source: &str, licenses: &[Value], daily: bool, used: Option<u64>) {
    let meters = [json!({"name": "m", "unit": "nodes", "daily": daily, "limit": 10, "used": used})];
    let report = json!({"kind": "elastic", "licenses": licenses, "meters": meters});
    estate.ask(204, &format!("POST sources/{source}/readings"), report).await;
}

async fn attention(estate: &Estate) -> Vec<String> {
    let all = lines(&estate.get("attention").await["items"], &["kind", "text"]);
    all.into_iter().filter(|line| line.starts_with("source")).collect()
}

#[tokio::test]
async fn days_keep_peaks_and_omit_gaps() {
    let estate = Estate::new();
    for (at, used) in [(0, Some(9)), (MINUTE, Some(4)), (DAY, None), (2 * DAY, Some(5))] {
        estate.at(at);
        read(&estate, "gauge", &[], false, used).await;
        read(&estate, "counter", &[], true, used).await;
    }
    let days = async |source| {
        lines(&estate.get(&format!("sources/{source}/days?from=2026-01-01")).await["items"], &["day", "used"])
    };
    assert_eq!(days("gauge").await, ["2026-11-22 9", "2026-11-24 5"]);
    assert_eq!(days("counter").await, ["2026-11-22 9", "2026-11-24 5"]);
    let audited = estate.get("journal?kind=describe_source").await;
    assert_eq!(
        lines(&audited["records"], &["about"]),
        ["gauge", "counter"],
        "readings that change nothing else are bulk"
    );

    estate.ask(204, "POST sources/gauge/readings", json!({"kind": "elastic", "problem": "timeout"})).await;
    let source = estate.get("sources/gauge").await;
    assert_eq!((&source["state"], &source["meters"][0]["used"]), (&json!("failing"), &json!(5)));
    estate.at(400 * DAY);
    assert_eq!(estate.get("sources/gauge").await["state"], "silent");
    read(&estate, "gauge", &[], false, Some(1)).await;
    assert_eq!(days("gauge").await, ["2026-11-24 5", "2027-12-27 1"]);

    estate.cluster.assert_durable();
    estate.set_back(3 * DAY);
    assert_eq!(days("gauge").await, ["2026-11-24 5"]);
}

#[tokio::test]
async fn an_expiry_needs_attention_unless_a_renewal_gives_as_much() {
    let estate = Estate::new();
    let (old, ancient) =
        (license("old", "2026-01-01", "2026-12-02", 10), license("ancient", "2020-01-01", "2021-01-01", 99));
    read(&estate, "s", &[old.clone(), ancient], false, Some(11)).await;
    let listed = attention(&estate).await;
    assert!(listed[1].starts_with("source_license_expiring source s: license old expires in 9"), "{listed:?}");
    assert_eq!(listed[..1], ["source_over_limit source s: m is at 11 nodes of 10 nodes"]);
    for (starts, amount, warns) in [("2026-12-02", 9, true), ("2026-12-05", 10, true), ("2026-12-03", 10, false)] {
        read(&estate, "s", &[old.clone(), license("new", starts, "2027-12-02", amount)], false, Some(1)).await;
        assert_eq!(attention(&estate).await.len(), usize::from(warns), "{starts} {amount}");
    }
    read(&estate, "s", &[old], false, Some(11)).await;
    estate.at(100 * DAY);
    let kinds: Vec<_> =
        attention(&estate).await.iter().filter_map(|line| Some(line.split_once(' ')?.0.to_owned())).collect();
    assert_eq!(kinds, ["source_license_expired", "source_silent"], "an old value is not over its limit");
}

#[tokio::test]
async fn a_shared_license_is_listed_once_with_the_sum_of_its_use() {
    let (estate, shared) = (Estate::new(), [license("<b>", "2026-01-01", "2027-12-02", 10)]);
    let listed = async || lines(&estate.get("source-licenses").await["items"], &["sources", "used", "limit"]);
    read(&estate, "a", &shared, false, Some(3)).await;
    read(&estate, "b", &shared, false, Some(4)).await;
    assert_eq!(listed().await, [r#"["a","b"] 7 10"#]);
    estate.at(11 * MINUTE);
    read(&estate, "a", &shared, false, Some(3)).await;
    assert_eq!(listed().await, [r#"["a","b"] null 10"#]);
    assert_eq!(estate.get("stacks").await["items"][0]["quota_bytes"], 1_000, "a source grants nothing");
}

#[tokio::test]
async fn wrong_reports_are_refused() {
    let (estate, failed) = (Estate::new(), json!({"kind": "redis", "problem": "error"}));
    let meter = |name: String| json!({"name": name, "unit": "nodes", "daily": false});
    let with = |meters: Vec<Value>| json!({"kind": "redis", "licenses": [], "meters": meters});
    for wrong in [
        json!({"kind": "redis"}),
        json!({"kind": "other", "problem": "error"}),
        json!({"kind": "redis", "problem": "error", "day": "2026-11-25"}),
        json!({"kind": "redis", "problem": "error", "day": "1900-01-01"}),
        with(vec![meter("m".to_owned()); 2]),
        with(vec![meter("m".repeat(201))]),
        with((0..5_001).map(|number| meter(number.to_string())).collect()),
    ] {
        let (status, text) =
            estate.cluster.ask_as("admin", "POST", "/api/v1/sources/a/readings", &wrong.to_string()).await;
        assert_matches!(status, 400 | 409, "{status} {text}");
    }
    estate.ask(404, "DELETE sources/a", json!({})).await;
    let user = json!({"name": "own", "password": super::fixture::PASSWORD, "roles": ["reporter"], "slave": "b"});
    estate.ask(201, "POST users", user).await;
    for (source, status) in [("a", 403), ("b", 204)] {
        let path = format!("/api/v1/sources/{source}/readings");
        assert_eq!(estate.cluster.ask_as("own", "POST", &path, &failed.to_string()).await.0, status);
    }
}
