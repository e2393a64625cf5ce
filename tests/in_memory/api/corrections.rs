//! Corrections of a slave's day: permissions, refusals, and the views that the model does not cover.

use std::collections::BTreeMap;
use std::sync::Arc;

use hyper::HeaderMap;
use quartermaster_api::{Context, Limits};
use quartermaster_core::domain::state::{NEWEST_RULES, OLDEST_SERVED_RULES, RULES_16, RULES_17};
use quartermaster_replica::Replica;
use quartermaster_system::identity::CurrentSigner;
use serde_json::{Value, json};

use super::adjustments::adjust;
use super::estate::{DAY, Estate, HOUR, REST, lines};
use super::fixture::{Cluster, PASSWORD, basic};
use super::statements::csv;
use crate::audit::Keys;
use crate::model::true_up::files;

const FIRST: &str = "2026-11-22";
const FIRST_DAY: &str = "from=2026-11-22&to=2026-11-22";
const ROW: [&str; 7] = ["day", "slave", "pool", "moved_to", "reported_bytes", "bytes", "warning"];

async fn send(cluster: &Cluster, user: &str, path: &str, body: &Value) -> (u16, Value) {
    let mut headers = HeaderMap::new();
    headers.insert("authorization", basic(user, PASSWORD).parse().expect("a header"));
    headers.insert("content-type", "application/json".parse().expect("a header"));
    headers.insert("quartermaster-reason", "<b>typo".parse().expect("a header"));
    let (head, text) = cluster.ask("PUT", path, headers, &body.to_string()).await;
    (head.status.as_u16(), serde_json::from_str(&text).expect("JSON"))
}

pub(crate) async fn correct(cluster: &Cluster, user: &str, body: &Value) -> (u16, Value) {
    send(cluster, user, "/api/v1/usage/adjustments/slaves", body).await
}

/// Returns a request for the first day, with further or other fields.
pub(super) fn request(slave: &str, fields: Value) -> Value {
    let mut body = json!({"slaves": [slave], "from": FIRST, "to": FIRST});
    body.as_object_mut().expect("an object").extend(fields.as_object().cloned().expect("an object"));
    body
}

async fn accepted(estate: &Estate, slave: &str, fields: Value) -> Value {
    let (status, response) = correct(&estate.cluster, "admin", &request(slave, fields)).await;
    assert_eq!(status, 200, "{response}");
    response
}

/// Returns the message of the error.
async fn refused(estate: &Estate, status: u16, slave: &str, fields: Value) -> String {
    let (found, response) = correct(&estate.cluster, "admin", &request(slave, fields)).await;
    assert_eq!(found, status, "{response}");
    response["error"]["message"].as_str().expect("a message").to_owned()
}

/// `s1` has reported 8,000 bytes instead of 8 to the pool `web`, whose quota is 100. The stack's quota is 1,000.
async fn with_typo() -> Estate {
    add_typo(Estate::new()).await
}

async fn add_typo(estate: Estate) -> Estate {
    estate.pool("web", 100, "s*").await;
    estate.pool("shop", 50, "t*").await;
    estate.report_rows("s1", json!([{"bytes": 8_000, "index": "main"}])).await;
    estate.report_rows("s2", json!([{"bytes": 60, "index": "main"}])).await;
    estate
}

async fn kinds(estate: &Estate) -> Vec<String> {
    lines(&estate.get("attention").await["items"], &["kind"])
}

/// Returns the files of a true-up report.
pub(super) async fn true_up(cluster: &Cluster, query: &str) -> BTreeMap<String, String> {
    let in_memory = cluster.in_memory.clone();
    let mut context = Context::new(Replica::InMemory(in_memory.clone()), Limits::default());
    context.signer = Some(CurrentSigner::new(Arc::new(Keys::of("0b7c9a54-3f0e-4b6e-9a51-5a1f6f3c2d10", 2100).signer)));
    let cluster = Cluster { in_memory, context: Arc::new(context) };

    let (status, report) = cluster.ask_as("admin", "GET", &format!("/api/v1/reports/true-up?{query}"), "").await;
    assert_eq!(status, 200, "{report}");
    files(report.as_bytes())
}

async fn true_up_notes(estate: &Estate) -> Vec<String> {
    let text = &true_up(&estate.cluster, FIRST_DAY).await["signature.txt"];
    text.lines().filter(|line| line.contains("pool web")).map(str::to_owned).collect()
}

#[tokio::test]
async fn five_wrong_nights_end_with_their_violation() {
    let estate = with_typo().await;
    for day in 1..=6 {
        estate.at(day * DAY);
        if day < 6 && day != 2 {
            estate.report("s1", 8_000).await;
        }
    }
    assert_eq!(estate.get("slaves/s2").await["in_violation"], true);
    assert!(kinds(&estate).await.contains(&"pool_over_quota".to_owned()));
    assert!(estate.cluster.scrape().await.contains("quartermaster_overage_bytes{"));

    // The day without usage differs from the others.
    let message = refused(&estate, 400, "s1", json!({"to": "2026-11-27", "set_bytes": 8})).await;
    assert!(message.contains("--slave s1 --day 2026-11-27 --set"), "{message}");
    accepted(&estate, "s1", json!({"from": "2026-11-25", "to": "2026-11-27", "set_bytes": 8})).await;

    let week = json!({"to": "2026-11-23", "set_bytes": 8});
    let (_, preview) =
        send(&estate.cluster, "admin", "/api/v1/dry-run/usage/adjustments/slaves", &request("s1", week.clone())).await;
    assert_eq!(estate.get("pools/web").await["warning_count"], 2);
    let result = accepted(&estate, "s1", week).await;
    assert_eq!(result, preview);
    assert_eq!(lines(&result["days"], &["warning"]), ["withdrawn"; 2]);
    assert_eq!(lines(&result["days"], &ROW)[0], "2026-11-22 s1 web null 8000 8 withdrawn");

    assert_eq!(estate.get("slaves/s2").await["in_violation"], false);
    assert_eq!(kinds(&estate).await.iter().filter(|kind| kind.contains("quota") || kind.contains("viol")).count(), 0);
    assert!(!estate.cluster.scrape().await.contains("quartermaster_overage_bytes{"));
    assert_eq!(lines(&estate.get("renewals").await["stacks"], &["peak_bytes", "days_over"]), ["68 0"]);
    for by in ["pool&name=web", "stack"] {
        let history = estate.get(&format!("usage/days?{FIRST_DAY}&by={by}")).await;
        assert_eq!(lines(&history["days"][0]["rows"], &["used_bytes", "reported_bytes", "over"]), ["68 8060 false"]);
    }
    assert_eq!(estate.get(&format!("usage/top?day={FIRST}&pool=web")).await["over"], false);

    // One record has one event, which a search for the slave or its pool finds.
    for object in ["s1", "web"] {
        let records = estate.get(&format!("journal?object={object}&kind=correct_usage")).await;
        assert_eq!(lines(&records["records"][0]["events"], &["event", "set_bytes"]), ["usage_corrected 8"]);
        assert_eq!(records["records"][0]["events"][0]["withdrawals"].as_array().expect("a list").len(), 6);
    }

    accepted(&estate, "s1", json!({"to": "2026-11-27", "undo": true})).await;
    assert_eq!(estate.get("slaves/s2").await["in_violation"], true);
}

#[tokio::test]
async fn only_the_net_sum_of_new_figures_withdraws_a_warning() {
    let estate = with_typo().await;
    let is_urgent = async || {
        let item = &estate.get("attention?name=web").await["items"][0];
        assert_eq!(item["kind"], "pool_over_quota");
        assert_eq!(item["due_at"].is_null(), item["next_step"].to_string().contains("a correction avoids"), "{item}");
        !item["due_at"].is_null()
    };
    assert_eq!(accepted(&estate, "s1", json!({"set_bytes": 40})).await["days"][0]["warning"], "avoided");
    assert!(!is_urgent().await);
    assert_eq!(accepted(&estate, "s2", json!({"set_bytes": 61})).await["days"][0]["warning"], "stands");
    assert!(is_urgent().await);
    estate.at(DAY);
    let item = &estate.get("attention?name=web").await["items"][0];
    assert!(item["text"].as_str().expect("a text").ends_with("2026-11-22: 101 B of 100 B"), "{item}");

    // A move takes the excess off the bill, and puts the other pool over its quota. Neither changes a warning.
    assert_eq!(accepted(&estate, "s2", json!({"move_to": "shop"})).await["days"][0]["warning"], "stands");
    assert_eq!(lines(&estate.get("pools").await["items"], &["name", "warning_count"])[1..], ["shop 0", "web 1"]);

    assert_eq!(accepted(&estate, "s2", json!({"set_bytes": 60})).await["days"][0]["warning"], "withdrawn");
    estate.report("t1", 5).await;
    accepted(&estate, "t1", json!({"from": "2026-11-23", "to": "2026-11-23", "set_bytes": 5_000})).await;
    estate.at(2 * DAY);
    assert_eq!(estate.get("pools/shop").await["warning_count"], 0);
}

#[tokio::test]
async fn a_figure_that_is_corrected_today_forecasts_no_violation() {
    let estate = with_typo().await;
    for day in 1..=4 {
        estate.at(day * DAY);
        estate.report("s1", 8_000).await;
    }
    let is_ahead = async || kinds(&estate).await.contains(&"violation_ahead".to_owned());
    accepted(&estate, "s1", json!({"to": "2026-11-26", "from": "2026-11-26", "set_bytes": 101})).await;
    let forecast = async || estate.get("forecast").await["items"].to_string();
    assert!(is_ahead().await && forecast().await.contains("2026-11-27T00:00"));

    accepted(&estate, "s1", json!({"to": "2026-11-26", "from": "2026-11-26", "set_bytes": 8})).await;
    assert!(!forecast().await.contains("2026-11-27T00:00"));
}

#[tokio::test]
async fn a_search_for_a_pool_finds_each_change_of_its_bill() {
    let estate = with_typo().await;
    for fields in [json!({"move_to": "shop"}), json!({"set_bytes": 1}), json!({"undo": true}), json!({"set_bytes": 2})]
    {
        accepted(&estate, "s2", fields).await;
    }
    let found = estate.get("journal?object=shop&kind=correct_usage").await;
    assert_eq!(found["records"].as_array().expect("a list").len(), 3);
}

#[tokio::test]
async fn a_new_figure_needs_both_permissions() {
    let estate = with_typo().await;
    estate.reporter("script", None).await;
    estate.ask(200, "PUT roles/ops", json!({"rights": ["view", "manage_cluster"]})).await;
    estate.ask(201, "POST users", json!({"name": "ops", "password": PASSWORD, "roles": ["ops"]})).await;
    accepted(&estate, "s1", json!({"set_bytes": 8})).await;

    for (user, slave, fields, status) in [
        ("script", "s2", json!({"set_bytes": 70}), 403),
        ("script", "s2", json!({"move_to": "shop"}), 403),
        ("script", "s1", json!({"undo": true}), 403),
        ("ops", "s2", json!({"set_bytes": 1}), 403),
        ("ops", "s1", json!({"undo": true}), 403),
        ("ops", "s2", json!({"move_to": "shop"}), 200),
        ("ops", "s2", json!({"undo": true}), 200),
    ] {
        assert_eq!(correct(&estate.cluster, user, &request(slave, fields.clone())).await.0, status, "{user} {fields}");
    }

    // A move must not apply the earlier figure to reports that have arrived since.
    estate.report("s1", 500).await;
    let (_, moved) = correct(&estate.cluster, "ops", &request("s1", json!({"move_to": "shop"}))).await;
    assert_eq!(lines(&moved["days"], &ROW), ["2026-11-22 s1 web shop 8500 508 stands"]);
    assert!(moved["notes"].to_string().contains("Pool shop now has 508 B of 50 B today"), "{moved}");
}

#[tokio::test]
async fn invalid_corrections_are_refused() {
    let estate = with_typo().await;
    estate.ask(400, "PUT usage/adjustments/slaves", request("s1", json!({"set_bytes": 8}))).await;

    for (status, slave, fields) in [
        (400, "s1", json!({})),
        (400, "s1", json!({"undo": true, "set_bytes": 1})),
        (400, "s1", json!({"set_bytes": u64::MAX})),
        (400, "s1", json!({"set_bytes": 1, "slaves": ["s1", "s2"]})),
        (400, "s1", json!({"set_bytes": 1, "slaves": []})),
        (400, "s*", json!({"set_bytes": 1})),
        (400, "a/b", json!({"set_bytes": 1})),
        (400, "s1", json!({"set_bytes": 1, "index": "mian"})),
        (400, "s1", json!({"set_bytes": 1, "pool": "shop"})),
        (400, "s1", json!({"set_bytes": 1, "from": "1969-01-01"})),
        (400, "s1", json!({"set_bytes": 1, "to": "9999-12-31"})),
        (400, "s1", json!({"set_bytes": 1, "to": "2026-11-21"})),
        (400, "s1", json!({"move_to": "shop", "index": "main"})),
        (400, "x*", json!({"move_to": "shop"})),
        (404, "s9", json!({"move_to": "shop"})),
        (404, "s1", json!({"move_to": "shpo"})),
        (404, "s1", json!({"set_bytes": 1, "pool": "wbe"})),
    ] {
        refused(&estate, status, slave, fields).await;
    }
    assert_eq!(estate.get(&format!("statement?{FIRST_DAY}")).await["adjustments"], Value::Null);
}

#[tokio::test]
async fn both_forms_count_each_other() {
    let estate = with_typo().await;
    let of = |pool: &str, bytes: i64| json!({"day": FIRST, "pool": pool, "bytes": bytes});
    assert_eq!(adjust(&estate, "admin", of("web", -7_992)).await, 204);
    let message = refused(&estate, 400, "s1", json!({"set_bytes": 8})).await;
    assert!(
        message.starts_with("the usage in pool web would be 7.7 KB (7924 bytes) below zero on 2026-11-22"),
        "{message}"
    );

    let moved = accepted(&estate, "s2", json!({"move_to": "shop"})).await;
    assert_eq!(lines(&moved["adjustments"], &["pool", "bytes"]), ["web -7992"]);
    assert_eq!(adjust(&estate, "admin", of("web", -8_001)).await, 400);
    assert_eq!(adjust(&estate, "admin", of("shop", -60)).await, 204);
    for fields in [json!({"undo": true}), json!({"move_to": REST}), json!({"set_bytes": 59})] {
        assert!(refused(&estate, 400, "s2", fields).await.contains("pool shop"));
    }
}

#[tokio::test]
async fn a_figure_or_a_pool_is_never_guessed() {
    // These rules keep only a pool's 100 largest slaves with their pool, as later ones do on a crowded day. That of the
    // smallest then follows from placements.
    let estate = Estate::under(RULES_17);
    estate.pool("web", 100, "s*").await;
    estate.pool("shop", 50, "t*").await;
    for day in 0..2 {
        estate.at(day * DAY);
        for number in 0..100 {
            estate.report(&format!("s-large-{number}"), 9).await;
        }
        for slave in ["s-still", "s-moved", "s-back", "s-gone"] {
            estate.report(slave, 2).await;
        }
    }
    estate.report("s-new", 2).await;
    estate.ask(200, "POST pools/shop/slaves", json!({"slaves": ["s-moved", "s-back"]})).await;
    estate.report("s-moved", 3).await;
    estate.report("s-back", 3).await;
    estate.ask(200, "PATCH pools/shop", json!({"slaves": ["s-moved"]})).await;

    // Today's figures are exact.
    let second_day = |field: &str, value: Value| json!({"from": "2026-11-23", "to": "2026-11-23", field: value});
    let message = refused(&estate, 400, "s-moved", second_day("set_bytes", json!(1))).await;
    assert!(message.contains("in pool web and in pool shop") && message.contains("--pool"), "{message}");

    estate.at(2 * DAY);
    estate.ask(204, "DELETE slaves/s-gone", json!({})).await;
    for slave in ["s-moved", "s-back", "s-new", "s-gone", "s-*"] {
        let message = refused(&estate, 400, slave, second_day("move_to", json!(REST))).await;
        assert!(message.contains("usage adjust --day 2026-11-23 --pool"), "{slave}: {message}");
    }
    let moved = accepted(&estate, "s-still", second_day("move_to", json!("shop"))).await;
    assert_eq!(lines(&moved["days"], &ROW), ["2026-11-23 s-still web shop 2 2 stands"]);

    let rows = async |pool: &str| {
        let history = estate.get(&format!("usage/days?from=2026-11-23&to=2026-11-23&pool={pool}")).await;
        let mut rows = lines(&history["days"][0]["rows"], &["name", "used_bytes", "reported_bytes"]);
        rows.retain(|row| !row.contains("large"));
        rows
    };
    assert_eq!(rows("web").await, ["(other) 8 null", "s-still 0 2"]);
    assert_eq!(rows("shop").await, ["s-back 3 null", "s-moved 3 null", "s-still 2 0"]);
}

#[tokio::test]
async fn statements_name_the_slave_and_those_by_index_ignore_moves() {
    let estate = with_typo().await;
    estate.reporter("ann", Some("t1")).await;
    estate.ask(200, "PUT user-groups/team", json!({"roles": [], "members": ["ann"]})).await;
    estate.ask(200, "PATCH pools/shop", json!({"owner": "team"})).await;
    estate.run_until(5 * DAY);
    accepted(&estate, "s2", json!({"move_to": "shop"})).await;

    let by_index = async || {
        let statement = estate.get(&format!("statement?{FIRST_DAY}&by=index")).await;
        format!("{} {}", statement["used_bytes"], statement["volume_coverage"]["final"])
    };
    assert_eq!(by_index().await, "8060 true");
    assert_eq!(estate.get(&format!("usage/days?{FIRST_DAY}&by=host")).await["unadjusted_days"], Value::Null);
    accepted(&estate, "s1", json!({"set_bytes": 8})).await;
    assert_eq!(by_index().await, "8060 false");
    assert_eq!(estate.get(&format!("usage/days?{FIRST_DAY}&by=host")).await["unadjusted_days"], json!([FIRST]));
    accepted(&estate, "s1", json!({"set_bytes": 8, "index": "main"})).await;
    assert_eq!(by_index().await, "68 true");

    let rows = csv(&estate, &format!("statement?{FIRST_DAY}")).await;
    assert!(rows.iter().any(|row| row.ends_with(r#""main",-7992,"<b>typo",,,,"s1",,"#)), "{rows:?}");
    let own = estate.ask_as("ann", 200, &format!("GET statement?{FIRST_DAY}"), json!({})).await;
    assert_eq!(lines(&own["adjustments"], &["pool", "slave", "bytes", "moved"]), ["shop s2 60 true"]);
    for (slave, expected) in [("s1", Value::Null), ("s2", own["adjustments"].clone())] {
        let path = format!("GET usage/days?{FIRST_DAY}&by=slave&name={slave}");
        assert_eq!(estate.ask_as("ann", 200, &path, json!({})).await["corrections"], expected);
    }
}

#[tokio::test]
async fn status_names_a_changed_final_day_for_a_week() {
    let estate = with_typo().await;
    let is_listed = async || kinds(&estate).await.contains(&"usage_corrected".to_owned());
    estate.run_until(3 * DAY);
    accepted(&estate, "s1", json!({"set_bytes": 8})).await;
    estate.run_until(4 * DAY);
    accepted(&estate, "s1", json!({"set_bytes": 8})).await;
    assert!(!is_listed().await, "the day was not final when it changed");

    accepted(&estate, "s1", json!({"undo": true})).await;
    estate.run_until(11 * DAY);
    assert!(is_listed().await);
    estate.at(11 * DAY + HOUR);
    assert!(!is_listed().await);
}

#[tokio::test]
async fn a_withdrawal_outlasts_the_retention_and_every_report_lists_it() {
    let estate = with_typo().await;
    estate.at(DAY);
    for fields in [json!({"set_bytes": 8}), json!({"undo": true})] {
        accepted(&estate, "s1", fields).await;
    }
    estate.at(DAY + HOUR);
    accepted(&estate, "s1", json!({"set_bytes": 9})).await;
    estate.run_until(40 * DAY);

    let days_over = async || estate.get(&format!("statement?{FIRST_DAY}")).await["pools"][0]["days_over"].clone();
    assert_eq!(days_over().await, 0);
    assert!(refused(&estate, 400, "s1", json!({"set_bytes": 8})).await.contains("--day 2026-11-22 --pool POOL"));
    let withdrawal = |time: &str, end: &str| {
        format!(
            "note The warning of pool web for 2026-11-22 was withdrawn by a correction that admin made at \
             2026-11-23T{time}:00.000Z. 8060 bytes were reported for a quota of 100.{end}"
        )
    };
    let returned = " The warning has returned since.";
    let notes = true_up_notes(&estate).await;
    assert!(notes[0].contains("on 2026-11-22 by -7991 bytes"), "{notes:?}");
    assert_eq!(notes[1..], [withdrawal("10:00", returned), withdrawal("11:00", "")]);

    accepted(&estate, "s1", json!({"undo": true})).await;
    assert_eq!(days_over().await, 1);
    estate.run_until(450 * DAY);
    assert_eq!(true_up_notes(&estate).await, [withdrawal("10:00", returned), withdrawal("11:00", returned)]);
}

#[tokio::test]
async fn a_figure_is_not_set_again_after_further_reports() {
    for rules in [OLDEST_SERVED_RULES, NEWEST_RULES] {
        let estate = add_typo(Estate::under(rules)).await;
        let billed = async || estate.get("slaves/s1").await["adjusted_bytes"].clone();
        for bytes in [3, 2, 2] {
            accepted(&estate, "s1", json!({"set_bytes": bytes})).await;
        }

        estate.report("s1", 12).await;
        let message = refused(&estate, 400, "s1", json!({"set_bytes": 2})).await;
        assert!(message.contains("12 B more") && message.contains("--slave s1 --day 2026-11-22 --undo"), "{message}");
        assert_eq!(billed().await, 14);

        let undone = accepted(&estate, "s1", json!({"undo": true})).await;
        assert_eq!(undone["days"][0]["bytes"], estate.get("slaves/s1").await["used_bytes"]);
        accepted(&estate, "s1", json!({"set_bytes": 2})).await;
        assert_eq!(billed().await, 2);
    }
}

#[tokio::test]
async fn neither_a_move_nor_an_unchanged_figure_hides_further_reports() {
    let estate = with_typo().await;
    accepted(&estate, "s2", json!({"set_bytes": 60})).await;
    estate.report("s2", 12).await;
    accepted(&estate, "s2", json!({"move_to": "shop"})).await;
    assert!(refused(&estate, 400, "s2", json!({"set_bytes": 60})).await.contains("12 B more"));

    let undone = accepted(&estate, "s2", json!({"undo": true, "pool": "shop"})).await;
    assert_eq!(lines(&undone["days"], &ROW), ["2026-11-22 s2 web null 72 72 stands"]);
}

#[tokio::test]
async fn reports_in_any_pool_replace_an_estimate_unless_older_rules_have_stored_it() {
    for (rules, expected) in [(NEWEST_RULES, [json!(30), json!(10)]), (RULES_16, [json!(50), json!(10)])] {
        let estate = add_typo(Estate::under(rules)).await;
        estate.at(DAY);
        let today = "2026-11-23";
        accepted(&estate, "s1", json!({"from": today, "to": today, "set_bytes": 40, "move_to": "shop"})).await;
        estate.cluster.upgrade();

        estate.report("s1", 10).await;
        estate.ask(200, &format!("POST pools/{REST}/slaves"), json!({"slaves": ["s1"]})).await;
        estate.report("s1", 10).await;
        let pools = estate.get(&format!("statement?from={today}")).await["pools"].clone();
        let billed = |names: &[&str]| {
            let rows =
                pools.as_array().expect("a list").iter().filter(|row| names.iter().any(|name| row["name"] == *name));
            json!(rows.filter_map(|row| row["used_bytes"].as_u64()).sum::<u64>())
        };
        assert_eq!([billed(&["shop", "web"]), billed(&[REST])], expected, "{rules}");
    }
}

#[tokio::test]
async fn late_usage_blocks_no_correction_and_its_removal_withdraws_no_warning() {
    for (rules, status) in [(NEWEST_RULES, 200), (RULES_16, 400)] {
        let estate = add_typo(Estate::under(rules)).await;
        estate.run_until(5 * DAY);
        let report = json!({"slave": "s2", "sequence": 9, "time": "2026-11-22T12:00:00Z", "rows": [{"bytes": 9_000}]});
        estate.ask(200, "POST usage/late", json!({"reports": [{"report": report}]})).await;
        estate.cluster.upgrade();

        let (found, result) = correct(&estate.cluster, "admin", &request("s2", json!({"set_bytes": 60}))).await;
        assert_eq!(found, status, "{result}");
        if status == 200 {
            assert_eq!(lines(&result["days"], &ROW), ["2026-11-22 s2 web null 9060 60 stands"]);
            let history = estate.get(&format!("usage/days?{FIRST_DAY}&by=slave")).await;
            assert_eq!(lines(&history["days"][0]["rows"], &["name", "used_bytes"]), ["s1 8000", "s2 60"]);
        }
    }
}

#[tokio::test]
async fn a_report_names_the_author_of_a_withdrawal_only_if_it_is_about_that_user() {
    let estate = with_typo().await;
    estate.at(DAY);
    accepted(&estate, "s1", json!({"set_bytes": 8})).await;
    for (scope, author) in
        [("anonymous=true", "an administrator"), ("person=ann", "an administrator"), ("person=admin", "admin")]
    {
        let files = true_up(&estate.cluster, &format!("{FIRST_DAY}&{scope}")).await;
        for file in ["signature.txt", "report.html"] {
            assert!(files[file].contains(&format!("a correction that {author} made")), "{scope}: {}", files[file]);
        }
    }
}

#[tokio::test]
async fn corrections_follow_their_days_when_the_time_is_set_back() {
    let estate = with_typo().await;
    for day in [DAY, 200 * DAY, 201 * DAY] {
        estate.at(day);
        estate.report("s1", 1_000).await;
        let today = estate.get("cluster").await["day"].clone();
        accepted(&estate, "s1", json!({"from": today, "to": today, "set_bytes": 1, "move_to": "shop"})).await;
    }
    estate.set_back(2 * DAY);

    let statement = estate.get("statement?from=2026-11-23").await;
    assert_eq!(lines(&statement["pools"], &["name", "used_bytes"])[0], "shop 3");
    assert_eq!(statement["used_bytes"], 3);
    accepted(&estate, "s1", json!({"to": "2026-11-24", "undo": true})).await;
    assert_eq!(estate.get("statement?from=2026-11-23").await["used_bytes"], 3_000);
}
