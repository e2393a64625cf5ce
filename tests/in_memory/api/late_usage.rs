//! Usage that arrives after its day has become final, as statements, renewals and the journal show it.

use quartermaster_core::domain::cluster::settings::ChangeSettings;
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::rules::Rules;
use quartermaster_core::domain::state::{NEWEST_RULES, RULES_10};
use serde_json::{Value, json};

use super::adjustments::adjust;
use super::estate::{DAY, Estate, lines};
use super::statements::csv;

const FIRST_DAY: &str = "from=2026-11-22&to=2026-11-22";
const START: &str = "2026-11-22T10:00:00Z";

fn report(sequence: u64, time: &str, bytes: u64) -> Value {
    let rows = [json!({"bytes": bytes, "index": "shop"})];
    json!({"slave": "web@a", "epoch": "qm-transient:e", "sequence": sequence, "time": time, "rows": rows})
}

/// A team has reported 10 bytes on the first day, and its agent has then been away for ten days.
async fn after_holiday() -> Estate {
    after_holiday_under(NEWEST_RULES).await
}

async fn after_holiday_under(rules: Rules) -> Estate {
    let estate = Estate::under(rules);
    estate.pool("web", 100, "web@*").await;
    estate.ask(200, "POST usage", report(1, START, 10)).await;
    estate.ask(204, "POST agents", json!({"host": "a", "id": "A"})).await;
    estate.run_until(10 * DAY);
    estate
}

async fn submit(estate: &Estate, user: &str, sent: Value) -> String {
    let response = estate.ask_as(user, 200, "POST usage/late", json!({"reports": [sent]})).await;
    lines(&response["results"], &["status", "reason", "day", "pool"]).concat()
}

async fn attention(estate: &Estate) -> Vec<String> {
    let mut texts = lines(&estate.get("attention").await["items"], &["text"]);
    texts.retain(|text| text.starts_with("late usage"));
    texts
}

async fn statement(estate: &Estate) -> Value {
    estate.get(&format!("statement?{FIRST_DAY}")).await
}

async fn verdict(estate: &Estate) -> Value {
    estate.get(&format!("renewals?{FIRST_DAY}")).await["stacks"][0]["verdict"]["result"].clone()
}

#[tokio::test]
async fn bills_and_renewals_follow_late_usage_but_warnings_and_gates_do_not() {
    let estate = after_holiday().await;
    assert_eq!(estate.ask(422, "POST usage", report(2, START, 600)).await["results"][0]["reason"], "too_old");
    for sequence in [2, 3] {
        assert_eq!(
            submit(&estate, "admin", json!({"report": report(sequence, START, 600)})).await,
            "late null 2026-11-22 web"
        );
    }

    let bill = statement(&estate).await;
    assert_eq!(lines(&bill["pools"], &["name", "used_bytes", "reported_bytes", "days_over"])[0], "web 1210 10 0");
    assert_eq!(lines(&bill["adjustments"], &["pool", "index", "bytes", "late"]), ["web shop 1200 true"]);
    let by_index = estate.get(&format!("statement?{FIRST_DAY}&by=index")).await;
    assert_eq!(lines(&by_index["indexes"], &["name", "used_bytes"]), ["shop 1210"]);
    assert_eq!(by_index["volume_coverage"]["final"], true);
    assert!(csv(&estate, &format!("statement?{FIRST_DAY}")).await[3].contains("\"late_usage\""));
    assert_eq!(estate.get(&format!("usage/days?{FIRST_DAY}")).await["days"][0]["bytes"], 1_210);
    assert_eq!(verdict(&estate).await, "short");

    assert_eq!(estate.get("pools/web").await["warning_count"], 0);
    assert_eq!(estate.ask(200, "POST headroom", json!({"slaves": []})).await["pools"]["web"]["used_bytes"], 0);

    let found = estate.get("journal?kind=report_late_usage&object=web@a").await;
    assert_eq!(
        lines(&found["records"][0]["events"], &["event", "day", "bytes"]),
        ["late_usage_reported 2026-11-22 600"]
    );
    assert_eq!(attention(&estate).await, ["late usage of 1.1 KB has changed days that were final: 2026-11-22"]);
    estate.run_until(18 * DAY);
    assert!(attention(&estate).await.is_empty());
}

#[tokio::test]
async fn an_operator_can_subtract_late_usage_but_not_replace_it() {
    let estate = after_holiday().await;
    submit(&estate, "admin", json!({"report": report(2, START, 600)})).await;

    for (bytes, status, billed) in [(-611, 400, 610), (-605, 204, 5), (5, 204, 615), (0, 204, 610)] {
        let body = json!({"day": "2026-11-22", "pool": "web", "index": "shop", "bytes": bytes});
        assert_eq!(adjust(&estate, "admin", body).await, status);
        assert_eq!(statement(&estate).await["used_bytes"], billed);
    }
}

#[tokio::test]
async fn an_expired_team_is_billed_for_unsent_reports_and_a_doubtful_one_is_noted() {
    let estate = after_holiday().await;
    estate.ask(204, "DELETE agents/a", json!({})).await;
    estate.run_until(11 * DAY);
    estate.ask(404, "GET slaves/web@a", json!({})).await;

    let headroom = estate.ask(200, "POST headroom", json!({"slaves": []})).await;
    let unsent = json!({"report": report(2, START, 20), "unsent_at": headroom["late_usage"]["unsent_at"]});
    assert_eq!(submit(&estate, "admin", unsent).await, "late null 2026-11-22 web");
    let after_last_report = json!({"report": report(3, "2026-11-22T12:00:00Z", 30)});
    assert_eq!(submit(&estate, "admin", after_last_report).await, "late null 2026-11-22 web");
    assert_eq!(verdict(&estate).await, "enough");

    for _ in 0..2 {
        assert_eq!(
            submit(&estate, "admin", json!({"report": report(1, START, 10)})).await,
            "refused forgotten null null"
        );
    }
    let bill = statement(&estate).await;
    assert_eq!(bill["used_bytes"], 60);
    assert_eq!(bill["volume_coverage"]["final"], false);
    assert_eq!(bill["notes"][0], "Volume may be missing for 2026-11-22, because late usage was refused.");
    assert_eq!(lines(&bill["excluded_adjustments"], &["pool", "bytes"]), ["web 10"]);
    assert!(csv(&estate, &format!("statement?{FIRST_DAY}")).await[4].contains("\"refused_usage\""));
    assert_eq!(verdict(&estate).await, "unknown");
    assert_eq!(attention(&estate).await[0], "late usage was refused, and may be missing from 2026-11-22");
}

#[tokio::test]
async fn under_rules_10_a_report_without_permission_leaves_its_day_unknown_until_it_is_counted() {
    let estate = after_holiday_under(RULES_10).await;
    estate.reporter("shop", Some("shop@*")).await;
    let sent = json!({"report": report(2, START, 20)});

    assert_eq!(submit(&estate, "shop", sent.clone()).await, "refused not_your_slave null null");
    assert_eq!(lines(&statement(&estate).await["excluded_adjustments"], &["pool", "bytes"]), ["null 20"]);
    assert_eq!(submit(&estate, "admin", sent).await, "late null 2026-11-22 web");
    assert_eq!(statement(&estate).await["volume_coverage"]["final"], true);
}

#[tokio::test]
async fn an_adjustment_settles_the_refusals_of_its_own_pool_and_day() {
    let estate = after_holiday().await;
    let mut unidentified = json!({"report": report(2, START, 20)});
    unidentified["report"]["sequence"] = Value::Null;
    assert_eq!(submit(&estate, "admin", unidentified).await, "refused unidentified null null");

    let steps = [("2026-11-22", None, false), ("2026-11-23", Some("web"), false), ("2026-11-22", Some("web"), true)];
    for (day, pool, is_final) in steps {
        assert_eq!(adjust(&estate, "admin", json!({"day": day, "pool": pool, "bytes": 0})).await, 204);
        assert_eq!(statement(&estate).await["volume_coverage"]["final"], is_final);
    }
    assert_eq!(statement(&estate).await["used_bytes"], 10);
    assert!(attention(&estate).await.is_empty());
}

#[tokio::test]
async fn status_omits_late_usage_that_hardly_changes_a_bill() {
    let estate = Estate::new();
    estate.pool("web", 100, "web@*").await;
    estate.ask(200, "POST usage", report(1, START, 1_000_000)).await;
    estate.run_until(10 * DAY);

    submit(&estate, "admin", json!({"report": report(2, "2026-11-24T10:00:00Z", 999)})).await;
    assert_eq!(attention(&estate).await, [""; 0]);
    submit(&estate, "admin", json!({"report": report(3, "2026-11-24T11:00:00Z", 25)})).await;
    assert_eq!(attention(&estate).await, ["late usage of 1 KB has changed days that were final: 2026-11-24"]);
}

#[tokio::test]
async fn late_usage_goes_to_its_local_day_and_to_the_pool_of_that_day() {
    let estate = after_holiday().await;
    estate.ask(204, "DELETE pools/web", json!({})).await;
    let settings = ChangeSettings { zone: Some("Asia/Tokyo".into()), ..ChangeSettings::default() };
    estate.run(Command::ChangeSettings { settings, schedule: None });

    for (sequence, time, expected) in [
        (2, "2026-11-23T14:59:59Z", "late null 2026-11-23 web"),
        (3, "2026-11-23T15:00:00Z", "late null 2026-11-24 web"),
        (4, "2026-11-01T00:00:00Z", "refused too_old null null"),
    ] {
        assert_eq!(submit(&estate, "admin", json!({"report": report(sequence, time, 5)})).await, expected);
    }
}
