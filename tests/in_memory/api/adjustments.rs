//! Corrections of usage, and the statements that pool owners and teams with their own indexes get.

use hyper::HeaderMap;
use serde_json::{Value, json};

use super::estate::{DAY, Estate, REST, lines};
use super::fixture::{PASSWORD, basic};
use super::statements::csv;

const FIRST_DAY: &str = "from=2026-11-22&to=2026-11-22";

pub(super) async fn adjust(estate: &Estate, user: &str, body: Value) -> u16 {
    let mut headers = HeaderMap::new();
    headers.insert("authorization", basic(user, PASSWORD).parse().expect("a header"));
    headers.insert("content-type", "application/json".parse().expect("a header"));
    headers.insert("quartermaster-reason", "=typo".parse().expect("a header"));
    estate.cluster.ask("PUT", "/api/v1/usage/adjustments", headers, &body.to_string()).await.0.status.as_u16()
}

fn of_web(bytes: i64) -> Value {
    json!({"day": "2026-11-22", "pool": "web", "index": "shop", "bytes": bytes})
}

/// Pool `web`, whose owner is `ann`, has reported 8,000 bytes instead of 8. Another pool has used 24.
async fn with_typo() -> Estate {
    let estate = Estate::new();
    estate.pool("web", 100, "s1").await;
    estate.reporter("ann", Some("s1")).await;
    estate.ask(200, "PUT user-groups/team", json!({"roles": [], "members": ["ann"]})).await;
    estate.ask(200, "PATCH pools/web", json!({"owner": "team"})).await;
    estate.report_rows("s1", json!([{"bytes": 8_000, "index": "shop"}])).await;
    estate.report_rows("s2", json!([{"bytes": 24, "index": "main"}])).await;
    estate
}

#[tokio::test]
async fn an_adjustment_corrects_gates_and_bills_but_no_warning() {
    let estate = with_typo().await;
    for _ in 0..2 {
        assert_eq!(adjust(&estate, "admin", of_web(-7_992)).await, 204);
    }
    let headroom = estate.ask_as("ann", 200, "POST headroom", json!({"slaves": []})).await;
    assert_eq!(headroom["pools"]["web"]["used_bytes"], 8);

    estate.at(DAY);
    assert_eq!(estate.get("pools/web").await["warning_count"], 1);
    let history = estate.get(&format!("usage/days?{FIRST_DAY}&name=web")).await;
    assert_eq!(lines(&history["days"][0]["rows"], &["used_bytes", "reported_bytes", "over"]), ["8 8000 true"]);
    assert_eq!(estate.get("renewals").await["stacks"][0]["peak_bytes"], 32);

    let rows = csv(&estate, &format!("statement?{FIRST_DAY}&cost=100")).await;
    assert!(
        rows[2].ends_with(r#""web",8,,25.0000,25.00,2026-11-22,8,1,false,"2026-11-22",,"team",8000,,,,,,,,,,false,"#),
        "{rows:?}"
    );
    assert!(rows[3].trim_end_matches(',').ends_with(r#"2026-11-22,"shop",-7992,"'=typo""#), "{rows:?}");

    // Without the index, these would subtract twice, or remove nothing.
    for bytes in [-1, 0] {
        assert_eq!(adjust(&estate, "admin", json!({"day": "2026-11-22", "pool": "web", "bytes": bytes})).await, 400);
    }
    assert_eq!(adjust(&estate, "admin", of_web(0)).await, 204);
    assert_eq!(estate.get(&format!("statement?{FIRST_DAY}")).await["used_bytes"], 8_024);
}

#[tokio::test]
async fn invalid_adjustments_are_refused() {
    let estate = with_typo().await;
    estate.ask(400, "PUT usage/adjustments", of_web(-1)).await;
    assert_eq!(adjust(&estate, "ann", of_web(-1)).await, 403);

    for (status, field, value) in [
        (400, "bytes", json!(i64::MIN)),
        (400, "day", json!("2026-11-23")),
        (400, "day", json!("1969-01-01")),
        (400, "index", json!("shpo")),
        (400, "pool", json!(REST)),
        (404, "pool", json!("wbe")),
    ] {
        let mut body = of_web(-25);
        body[field] = value;
        assert_eq!(adjust(&estate, "admin", body).await, status, "{field}");
    }

    // Two pools cannot both subtract the same bytes of an index.
    for (pool, status) in [(REST, 204), ("web", 400)] {
        let body = json!({"day": "2026-11-22", "pool": pool, "index": "main", "bytes": -24});
        assert_eq!(adjust(&estate, "admin", body).await, status);
    }
}

#[tokio::test]
async fn an_owner_sees_only_their_own_line() {
    let estate = with_typo().await;
    adjust(&estate, "admin", json!({"day": "2026-11-22", "pool": REST, "bytes": 1_976})).await;

    let statement = estate.ask_as("ann", 200, &format!("GET statement?{FIRST_DAY}&cost=100"), json!({})).await;
    assert_eq!(lines(&statement["pools"], &["name", "owner", "cost_cents"]), ["web team 8000"]);
    assert_eq!([&statement["used_bytes"], &statement["adjustments"]], [&json!(8_000), &Value::Null]);
    for query in ["by=index", "type=cad", "group=team"] {
        estate.ask_as("ann", 403, &format!("GET statement?{query}"), json!({})).await;
    }
}

#[tokio::test]
async fn indexes_and_daily_totals_outlast_the_retention() {
    let estate = with_typo().await;
    for day in 1..=40 {
        estate.at(day * DAY);
        estate.report("s2", 1).await;
    }
    assert_eq!(adjust(&estate, "admin", of_web(-7_992)).await, 204);

    let statement = estate.get(&format!("statement?{FIRST_DAY}&by=index&cost=100")).await;
    assert_eq!(
        lines(&statement["indexes"], &["name", "reported_bytes", "cost_cents"]),
        ["main null 7500", "shop 8000 2500"]
    );
    assert_eq!(statement["volume_coverage"]["final"], true);

    let year = estate.get("usage/days?period=last-365-days&by=stack").await;
    assert_eq!(lines(&year["days"][0]["rows"], &["used_bytes", "quota_bytes"]), ["32 1000"]);
    assert_eq!(
        lines(&year["states"], &["to", "state"]),
        ["2026-11-21 unknown", "2026-12-28 final", "2026-12-31 provisional"]
    );
    assert_eq!(estate.get(&format!("usage/days?{FIRST_DAY}&by=host")).await["states"][0]["state"], "unknown");
}

#[tokio::test]
async fn views_that_leave_out_an_adjustment_say_so() {
    let estate = with_typo().await;
    estate.run_until(5 * DAY);
    assert_eq!(adjust(&estate, "admin", json!({"day": "2026-11-22", "pool": "web", "bytes": -7_992})).await, 204);

    let by_index = format!("statement?{FIRST_DAY}&by=index");
    assert_eq!(estate.get(&by_index).await["volume_coverage"]["final"], false);
    assert_eq!(estate.get(&format!("statement?{FIRST_DAY}")).await["volume_coverage"]["final"], true);
    let rows = csv(&estate, &by_index).await;
    assert!(rows[3].contains("\"excluded_adjustment\"") && rows[3].contains(",-7992,"), "{rows:?}");

    for view in ["days?period=recent", "totals?period=recent", "top?day=2026-11-22", "changes?day=2026-11-22"] {
        for grouping in ["pool=web", "by=index", "by=slave"] {
            assert_eq!(estate.get(&format!("usage/{view}&{grouping}")).await["unadjusted_days"], json!(["2026-11-22"]));
        }
        for grouping in ["by=pool".to_owned(), format!("pool={REST}")] {
            assert_eq!(estate.get(&format!("usage/{view}&{grouping}")).await["unadjusted_days"], Value::Null);
        }
    }
}
