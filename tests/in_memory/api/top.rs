//! Tests for the top users of a pool.

use quartermaster_core::domain::state::FIRST_RULES;
use quartermaster_core::projection::usage::pool_usage::MAX_CLOSED_DAYS;
use serde_json::{Value, json};

use super::estate::{DAY, Estate, lines};

const ROW: [&str; 7] =
    ["name", "used_bytes", "share_permille", "average_bytes", "peak_bytes", "peak_day", "before_bytes"];

async fn report(estate: &Estate, slave: &str, sourcetype: &str, bytes: u64) {
    estate.report_rows(slave, json!([{"bytes": bytes, "sourcetype": sourcetype}])).await;
}

#[tokio::test]
async fn top_users_of_a_pool_have_share_average_peak_and_previous_week() {
    let estate = Estate::new();
    estate
        .ask(201, "POST pools", json!({"name": "web", "stack": "enterprise", "quota": 500, "slaves": ["a", "b"]}))
        .await;
    for day in 0..7 {
        report(&estate, "a", "access", 10 + 10 * (day % 4)).await;
        report(&estate, "outside", "access", 100).await;
        estate.at((day + 1) * DAY);
    }
    report(&estate, "a", "access", 25).await;
    report(&estate, "b", "debug", 75).await;
    estate.cluster.in_memory.checkpoint();
    report(&estate, "outside", "debug", 100).await;
    // The daily amounts from 22 November on are 10, 20, 30, 40, 10, 20 and 30.
    for (by, [first, second]) in [("slave", ["b", "a"]), ("sourcetype", ["debug", "access"])] {
        let expected = [format!("{first} 75 750 0 null null 0"), format!("{second} 25 250 22 40 2026-11-25 10")];
        let last = estate.get("cluster").await["applied_seq"].clone();
        for past in [String::new(), format!("&at={}", last.as_u64().unwrap() - 1)] {
            let top = estate.get(&format!("usage/top?pool=web&by={by}{past}")).await;
            assert_eq!((lines(&top["rows"], &ROW), &top["bytes"]), (expected.to_vec(), &json!(100)));
        }
    }
    for query in ["pool=web&by=host", "limit=many", "day=soon"] {
        estate.refuses(&format!("usage/top?{query}")).await;
    }
    estate.ask(404, "GET usage/top?pool=nobody", json!({})).await;
}

#[tokio::test]
async fn a_late_report_counts_on_its_own_day() {
    let estate = Estate::new();
    estate.pool("web", 500, "a").await;
    report(&estate, "a", "access", 1).await;
    estate.at(DAY);
    let rows = json!([{"bytes": 9, "sourcetype": "late"}]);
    estate
        .ask(200, "POST usage", json!({"slave": "a", "sequence": 9, "time": "2026-11-22T12:00:00Z", "rows": rows}))
        .await;
    let top = estate.get("usage/top?pool=web&by=sourcetype&day=2026-11-22").await;
    assert_eq!(lines(&top["rows"], &ROW[..2]), ["late 9", "access 1"]);
}

#[tokio::test]
async fn a_closed_day_keeps_a_hundred_names_and_the_sum_of_the_rest_for_five_weeks() {
    let estate = Estate::new();
    estate.pool("web", 500, "a").await;
    let rows: Value =
        (1..=150).map(|number| json!({"bytes": number, "sourcetype": format!("type-{number}")})).collect();
    estate.report_rows("a", rows).await;
    estate.at(DAY);
    let question = "usage/top?pool=web&by=sourcetype&day=2026-11-22&limit=1000";
    let rows = lines(&estate.get(question).await["rows"], &ROW[..2]);
    assert_eq!(rows.len(), 101);
    assert!(rows.contains(&"(other) 1275".to_owned()) && rows.contains(&"type-51 51".to_owned()), "{rows:?}");
    (2..=MAX_CLOSED_DAYS as u64 + 1).for_each(|day| estate.at(day * DAY));
    assert_eq!(estate.get(question).await["kept_from"], "2026-11-23");
}

#[tokio::test]
async fn usage_within_a_pool_is_counted_from_the_upgrade_on() {
    let estate = Estate::under(FIRST_RULES);
    estate.pool("web", 500, "a").await;
    report(&estate, "a", "access", 7).await;
    estate.ask(409, "GET usage/top?pool=web", json!({})).await;
    estate.cluster.upgrade();
    report(&estate, "a", "debug", 3).await;
    let top = estate.get("usage/top?pool=web&by=sourcetype").await;
    assert_eq!(lines(&top["rows"], &ROW[..2]), ["(other) 7", "debug 3"]);
    assert_eq!(top["kept_from"], "2026-11-23");
}
