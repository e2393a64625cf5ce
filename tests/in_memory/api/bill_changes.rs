//! The differences between a bill that was sent and today's statement for its days.

use quartermaster_core::domain::license::License;
use quartermaster_core::domain::time::Moment;
use quartermaster_presentation::bill_changes::{Changes, Mismatch, compare};
use quartermaster_testkit::world::seats;
use quartermaster_types::api::Statement;
use serde_json::{Value, json};

use super::corrections::correct;
use super::estate::{DAY, Estate, HOUR};
use super::fixture::BEGIN;

const JANUARY: &str = "statement?from=2027-01-01&to=2027-01-31&cost=100";
/// The number of days from the beginning to 10 January, and to 4 February.
const TENTH: u64 = 49;
const BILLED: u64 = 74;

async fn statement(estate: &Estate, user: &str, options: &str) -> Statement {
    serde_json::from_value(estate.ask_as(user, 200, &format!("GET {JANUARY}{options}"), json!({})).await)
        .expect("a statement")
}

/// In January, `web` uses 60 bytes, and `shop` and `db` 20 each. Ann owns the last two, and holds a seat for an hour.
async fn site() -> Estate {
    let estate = Estate::new();
    estate.install(License { expires: Moment(BEGIN + 900 * DAY), ..seats("ten", "cad", 10, 10) });
    estate.ask(200, "PATCH seats/cad", json!({"lease_ms": HOUR})).await;
    estate.reporter("ann", None).await;
    estate.ask(200, "PUT user-groups/team", json!({"roles": ["seat_holder"], "members": ["ann"]})).await;

    estate.run_until(TENTH * DAY);
    for (pool, bytes) in [("web", 60), ("shop", 20), ("db", 20)] {
        estate.pool(pool, 100, pool).await;
        estate.report_rows(pool, json!([{"bytes": bytes, "index": format!("{pool}-logs")}])).await;
    }
    for pool in ["shop", "db"] {
        estate.ask(200, &format!("PATCH pools/{pool}"), json!({"owner": "team"})).await;
    }
    estate.ask_as("ann", 201, "POST sessions", json!({"type": "cad"})).await;
    estate.ask(200, "PUT user-groups/team", json!({"roles": [], "members": ["ann"]})).await;
    estate.run_until(BILLED * DAY);
    estate
}

async fn send_late(estate: &Estate, slave: &str, bytes: u64, index: &str) {
    let time = Moment(BEGIN + TENTH * DAY).to_string();
    let report =
        json!({"slave": slave, "sequence": 900 + bytes, "time": time, "rows": [{"bytes": bytes, "index": index}]});
    let response = estate.ask(200, "POST usage/late", json!({"reports": [{"report": report}]})).await;
    assert_eq!(response["results"][0]["status"], "late", "{response}");
}

/// Adds 110 bytes to `shop`, takes 10 from `web`, and replaces `db` with a new pool. Then 90 days pass.
async fn change(estate: &Estate) {
    send_late(estate, "shop", 110, "new-logs").await;
    let correction =
        json!({"slaves": ["web"], "from": "2027-01-10", "to": "2027-01-10", "set_bytes": 50, "index": "web-logs"});
    assert_eq!(correct(&estate.cluster, "admin", &correction).await.0, 200);
    estate.ask(204, "DELETE pools/db", json!({})).await;
    estate.pool("db", 100, "db").await;
    estate.ask(200, "PATCH pools/web", json!({"owner": "team"})).await;
    estate.run_until((BILLED + 90) * DAY);
}

/// Returns the rows that have a cost, with the differences of their amount and their cost.
fn differences(changes: &Changes) -> Vec<String> {
    let rows = changes.rows.iter().filter_map(|row| {
        let (amount, cost) = (row.bytes.or(row.ms)?, row.cost_cents?);
        assert_eq!(i128::from(cost.then) + cost.difference, cost.now.into());
        let deleted = if row.subject.deleted { " (deleted)" } else { "" };
        let owner = row.owner.as_deref().unwrap_or("-");
        Some(format!("{}{deleted} {owner} {:+} {:+}", row.subject.name, amount.difference, cost.difference))
    });
    rows.collect()
}

/// Removes what version 0.13 did not write.
fn of_version_0_13(statement: &Statement) -> Statement {
    let mut document = json!(statement);
    for field in ["cluster_id", "stack", "type", "owned_only"] {
        document.as_object_mut().expect("an object").remove(field);
    }
    document["pools"].as_array_mut().expect("pools").iter_mut().for_each(|pool| pool["ids"] = Value::Array(Vec::new()));
    serde_json::from_value(document).expect("a statement")
}

#[tokio::test]
async fn the_sent_bill_and_its_differences_add_up_to_todays() {
    let estate = site().await;
    let cases = [
        ("", vec!["db (deleted) team +0 -1000", "shop team +110 +4500", "web - -10 -3500"]),
        ("&shared=web", vec!["db (deleted) team +0 -3667", "shop team +110 +3667", "web - -10 +0"]),
        (
            "&by=index",
            vec!["db-logs - +0 -1000", "new-logs - +110 +5500", "shop-logs - +0 -1000", "web-logs - -10 -3500"],
        ),
        ("&type=cad", vec!["team - +0 +0", "ann - +0 +0"]),
    ];
    let mut sent = Vec::new();
    for (options, _) in &cases {
        sent.push(statement(&estate, "admin", options).await);
    }
    assert!(sent.iter().all(Statement::is_final));
    change(&estate).await;

    for ((options, expected), sent) in cases.into_iter().zip(sent) {
        let changes = compare(&sent, &statement(&estate, "admin", options).await).expect("the differences");
        assert_eq!(differences(&changes), expected, "{options}");
    }
}

#[tokio::test]
async fn a_second_comparison_has_only_the_later_differences_and_keeps_the_owners() {
    let estate = site().await;
    let sent = statement(&estate, "admin", "").await;
    change(&estate).await;
    let booked = compare(&sent, &statement(&estate, "admin", "").await).expect("the differences").statement;

    send_late(&estate, "web", 50, "web-logs").await;
    let changes = compare(&booked, &statement(&estate, "admin", "").await).expect("the differences");
    assert_eq!(differences(&changes), ["db (deleted) team +0 -200", "shop team +0 -1300", "web - +50 +1500"]);
}

#[tokio::test]
async fn an_owner_gets_no_difference_for_a_pool_that_only_one_statement_shows() {
    let estate = site().await;
    let sent = statement(&estate, "ann", "").await;
    change(&estate).await;

    for sent in [of_version_0_13(&sent), sent] {
        let changes = compare(&sent, &statement(&estate, "ann", "").await).expect("the differences");
        assert_eq!(differences(&changes), ["shop team +110 +4500"]);
        assert!(changes.notes[0].ends_with("db, web."), "{:?}", changes.notes);
    }
}

#[tokio::test]
async fn a_file_of_version_0_13_works_unless_its_reported_usage_differs() {
    let estate = site().await;
    let mut sent = of_version_0_13(&statement(&estate, "admin", "").await);
    let of_seats = of_version_0_13(&statement(&estate, "admin", "&type=cad").await);
    change(&estate).await;

    let today = statement(&estate, "admin", "").await;
    let changes = compare(&sent, &today).expect("the differences");
    assert_eq!(differences(&changes), ["db team +0 -1000", "shop team +110 +4500", "web - -10 -3500"]);

    sent.pools[0].used_bytes += 1;
    assert_eq!(
        [compare(&sent, &today), compare(&of_seats, &today)],
        [Err(Mismatch::OtherUsage), Err(Mismatch::OtherUsage)]
    );
}

#[tokio::test]
async fn the_costs_in_a_file_must_add_up_to_its_total() {
    let estate = site().await;
    let without_cost = estate.ask(200, "GET statement?from=2027-01-01&to=2027-01-31", json!({})).await;
    let without_cost: Statement = serde_json::from_value(without_cost).expect("a statement");
    assert!(compare(&without_cost, &without_cost).is_ok());

    let edited = Statement { cost_cents: None, ..statement(&estate, "admin", "").await };
    assert_eq!(compare(&edited, &without_cost), Err(Mismatch::EditedCost));

    for options in ["", "&shared=web", "&by=index", "&type=cad"] {
        let today = statement(&estate, "admin", options).await;
        for total in [9_999, 10_001] {
            let edited = Statement { cost_cents: Some(total), ..today.clone() };
            assert_eq!(compare(&edited, &today), Err(Mismatch::EditedCost), "{total} with {options}");
        }
    }
}

#[tokio::test]
async fn a_file_must_be_from_this_cluster_or_an_ancestor_and_its_days_must_be_kept() {
    let estate = site().await;
    let sent = statement(&estate, "admin", "").await;
    let id = sent.cluster_id.clone().expect("an id");

    let mut other = Statement { cluster_id: Some("other".to_owned()), ..sent.clone() };
    assert_eq!(compare(&sent, &other), Err(Mismatch::OtherCluster(id.clone())));
    other.restored_from.push(id);
    assert!(compare(&sent, &other).is_ok());

    // 1 January is day 40.
    for (day, is_kept) in [(440, true), (441, false)] {
        estate.run_until(day * DAY);
        let result = compare(&sent, &statement(&estate, "admin", "").await);
        assert_eq!(result.err(), (!is_kept).then_some(Mismatch::NotKept(sent.from)), "day {day}");
    }
}
