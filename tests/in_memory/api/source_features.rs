//! Sources with thousands of features: their holders, history and contracts.

use std::assert_matches;
use std::ops::Range;

use quartermaster_core::domain::engine::record::StoredRecord;
use quartermaster_replica::Page;
use serde_json::{Value, json};

use super::estate::{DAY, Estate, lines};

const ALL: Page = Page { after: 0, limit: 100 };
const SOON: &str = "2026-12-01T00:00:00.000Z";
const LATER: &str = "2028-01-01T00:00:00.000Z";

/// Returns a reading in which each feature has ten seats, half of which expire soon. Only `f7` is in use.
fn reading(features: Range<u32>) -> Value {
    let mut meters = Vec::new();
    let mut licenses = Vec::new();
    for name in features.map(|number| format!("f{number}")) {
        meters.push(json!({"name": name, "unit": "seats", "daily": false, "limit": 10, "used": if name == "f7" { 8 } else { 0 }}));
        licenses.extend([SOON, LATER].map(|expires| {
            json!({
                "id": format!("{name} {expires}"), "label": name, "kind": "", "meter": name,
                "unit": "seats", "amount": 5, "starts": null, "expires": expires,
            })
        }));
    }
    let holders = json!({"f7": [
        {"state": "checked_out", "seats": 8, "name": "desk", "user": "private-name", "since": "Mon 3/1 8:05"},
        {"state": "reserved", "seats": 2, "name": "GROUP cad"},
    ]});
    json!({
        "kind": "flexnet", "licenses": licenses, "meters": meters,
        "holders": {"interval_ms": 30_000, "hosts": {}}, "survey": {"holders": holders},
    })
}

async fn report(estate: &Estate, reading: Value) {
    estate.ask(204, "POST sources/eda/readings", reading).await;
}

#[tokio::test]
async fn the_journal_grows_with_the_changes_and_its_audit_records_name_no_users() {
    let estate = Estate::new();
    let journal = || estate.cluster.in_memory.journal(ALL);
    let mut all = reading(0..5_000);
    report(&estate, all.clone()).await;
    let before = journal().len();
    all["meters"][9]["limit"] = json!(11);
    all["meters"][9]["used"] = json!(1);
    report(&estate, all).await;
    let added: usize = journal()[before..].iter().map(|stored| stored.bytes.len()).sum();
    assert!(added < 400, "{added}");

    let names_user = |stored: &StoredRecord| memchr::memmem::find(&stored.bytes, b"private-name").is_some();
    assert!(journal().iter().any(names_user));
    assert!(!estate.cluster.in_memory.audit_records(ALL).0.iter().any(names_user));
    assert!(!estate.get("journal").await.to_string().contains("private-name"));
    estate.cluster.assert_durable();

    let fullest = estate.get("source-features?limit=2").await;
    assert_eq!(lines(&fullest["items"], &["feature", "used", "reserved", "issued"]), ["f7 8 2 10", "f9 1 0 11"]);
    assert_eq!(fullest["total"], 5_000);
    let holders = estate.get("source-holders?feature=f7").await;
    assert_eq!(lines(&holders["items"], &["name", "user", "seats"]), ["desk private-name 8", "GROUP cad null 2"]);
}

#[tokio::test]
async fn a_bound_feature_survives_the_limit() {
    let estate = Estate::new();
    estate.ask(200, "PUT seats/sim/binding", json!({"source": "eda", "feature": "f999"})).await;
    report(&estate, reading(0..5_100)).await;
    assert_eq!(estate.get("seats/sim").await["free"], 10);
    assert!(estate.get("attention").await.to_string().contains("limited to 5000 features"));
}

#[tokio::test]
async fn a_reading_removes_no_history_and_no_known_date() {
    let estate = Estate::new();
    report(&estate, reading(0..100)).await;
    estate.at(30_000);
    let mut partial = reading(50..100);
    for license in partial["licenses"].as_array_mut().unwrap() {
        license["kind"] = json!("expiry unknown");
        license["expires"] = Value::Null;
    }
    report(&estate, partial).await;
    assert_eq!(lines(&estate.get("renewals").await["contracts"], &["features"]), ["100"]);
    assert_eq!(estate.get("source-features?feature=f7").await["items"][0]["used"], Value::Null);

    estate.at(40 * DAY);
    report(&estate, reading(50..100)).await;
    assert_eq!(estate.get("source-features").await["total"], 50);
    report(&estate, reading(0..100)).await;
    let days = estate.get("sources/eda/days?meter=f7&from=2026-11-01").await;
    assert_eq!(lines(&days["items"], &["day", "used"]), ["2026-11-22 8", "2027-01-01 8"]);
}

#[tokio::test]
async fn a_contract_is_one_row_and_one_warning() {
    let estate = Estate::new();
    estate.ask(200, "PUT seats/sim/binding", json!({"source": "eda", "feature": "f1"})).await;
    estate.ask(202, "POST sessions", json!({"type": "sim", "queue": true})).await;
    estate.at(20_000);
    report(&estate, reading(0..300)).await;

    assert_eq!(estate.get("renewals").await["contracts"][0]["unobserved"], 300, "the default period ends yesterday");
    let contracts = &estate.get("renewals?from=2026-11-22&to=2026-11-22").await["contracts"];
    assert_eq!(lines(contracts, &["source", "expires", "features", "waited_ms"]), [format!("eda {SOON} 300 20000")]);
    assert_eq!(lines(&contracts[0]["short"], &["name", "peak", "after"]), ["f7 8 5"]);
    let warnings = lines(&estate.get("attention").await["items"], &["kind", "text"]);
    let warnings = Vec::from_iter(warnings.iter().filter(|line| line.starts_with("source_license")));
    assert_matches!(warnings[..], [only] if only.contains("299 more"), "{warnings:?}");
}
