//! The list of slaves with missing data, in statements, the renewal view and `status`.

use quartermaster_core::domain::command::Command;
use quartermaster_testkit::world::report;
use serde_json::{Value, json};

use super::adjustments::adjust;
use super::estate::{DAY, Estate, lines};
use super::statements::csv;

const PERIOD: &str = "from=2026-11-22&to=2026-11-25";
const FIELDS: [&str; 5] = ["slave", "pool", "reason", "from", "to"];

/// Two teams have reported on the first day, and again ten days later.
async fn healthy_site() -> Estate {
    let estate = Estate::new();
    estate.pool("web", 100, "web-*").await;
    estate.pool("shop", 100, "shop-*").await;
    estate.reporter("web", Some("web-*")).await;
    for days in [0, 10] {
        estate.run_until(days * DAY);
        estate.report("web-1", 10).await;
        estate.report("shop-1", 10).await;
    }
    estate
}

fn notice(slave: &str, kind: &str) -> Value {
    json!({
        "slave": slave,
        "kind": kind,
        "subject": "/var/log/app.log",
        "from": "2026-11-22T12:00:00Z",
        "to": "2026-11-24T12:00:00Z",
        "detail": "Permission denied",
    })
}

async fn send(estate: &Estate, notice: Value) -> Value {
    estate.ask_as("web", 200, "POST notices", json!({"notices": [notice]})).await
}

async fn listed(estate: &Estate) -> Vec<String> {
    let statement = estate.get(&format!("statement?{PERIOD}")).await;
    statement.get("missing_data").map_or_default(|entries| lines(entries, &FIELDS))
}

async fn attention(estate: &Estate) -> Vec<String> {
    let items = lines(&estate.get("attention").await["items"], &["kind", "text"]);
    items.iter().filter_map(|item| item.strip_prefix("missing_data ")).map(str::to_owned).collect()
}

async fn verdict(estate: &Estate) -> String {
    let renewals = estate.get(&format!("renewals?{PERIOD}")).await;
    lines(&json!([renewals["stacks"][0]["verdict"]]), &["result", "reason"]).concat()
}

#[tokio::test]
async fn every_view_names_an_unreadable_path_until_it_is_withdrawn() {
    let estate = healthy_site().await;
    let healthy = estate.get(&format!("statement?{PERIOD}")).await;
    assert!(listed(&estate).await.is_empty() && attention(&estate).await.is_empty());

    let mut unreadable = notice("web-1", "unreadable");
    send(&estate, unreadable.clone()).await;
    assert_eq!(listed(&estate).await, ["web-1 web unreadable 2026-11-22 2026-11-24"]);
    assert_eq!(
        attention(&estate).await,
        ["slave web-1 lacks data for 2026-11-22 to 2026-11-24: cannot read /var/log/app.log: Permission denied"]
    );
    assert_eq!(
        verdict(&estate).await,
        "unknown The busiest day needed 20 B. Data of slave web-1 is missing, so demand may have been higher."
    );
    assert_eq!(healthy["volume_coverage"]["final"], true);
    assert_eq!(estate.get(&format!("statement?{PERIOD}")).await["volume_coverage"]["final"], false);

    for (view, row) in [("statement", "\"web\""), ("renewals", "\"stack\"")] {
        let mut rows = csv(&estate, &format!("{view}?{PERIOD}")).await;
        rows.retain(|line| line.contains("\"web-1 (unreadable)\""));
        assert!(rows.len() == 1 && rows[0].contains(row), "{rows:?}");
    }

    unreadable["withdrawn"] = json!(true);
    send(&estate, unreadable).await;
    assert_eq!(estate.get(&format!("statement?{PERIOD}")).await, healthy);
    assert!(verdict(&estate).await.starts_with("enough"));
}

#[tokio::test]
async fn a_settled_day_stays_settled_and_a_gap_cannot_be_withdrawn() {
    let estate = healthy_site().await;
    send(&estate, notice("web-1", "unreadable")).await;
    for (day, pool) in [("2026-11-22", "shop"), ("2026-11-23", "web")] {
        assert_eq!(adjust(&estate, "admin", json!({"day": day, "pool": pool, "bytes": 0})).await, 204);
    }

    let mut gap = notice("web-1", "gap");
    for withdrawn in [false, true, false] {
        gap["withdrawn"] = json!(withdrawn);
        send(&estate, gap.clone()).await;
        assert_eq!(
            listed(&estate).await,
            ["web-1 web gap 2026-11-22 2026-11-22", "web-1 web gap 2026-11-24 2026-11-24"]
        );
    }

    // Only the statement has a memory of more than a month.
    estate.run_until(40 * DAY);
    estate.report("web-1", 10).await;
    estate.report("shop-1", 10).await;
    assert_eq!((listed(&estate).await.len(), attention(&estate).await.len()), (2, 0));
}

#[tokio::test]
async fn a_silent_slave_is_listed_until_it_returns_and_closed_when_it_is_forgotten() {
    let estate = Estate::new();
    estate.pool("web", 100, "web-*").await;
    estate.report("web-1", 10).await;
    estate.report("web-2", 10).await;
    estate.run_until(DAY);
    assert!(listed(&estate).await.is_empty());

    estate.run_until(20 * DAY);
    assert_eq!(
        listed(&estate).await,
        ["web-1 web silent 2026-11-22 2026-11-25", "web-2 web silent 2026-11-22 2026-11-25"]
    );
    assert_eq!(attention(&estate).await.len(), 2);
    assert_eq!(
        verdict(&estate).await,
        "enough The busiest day needed 20 B. Data of slaves web-1, web-2 may be missing, because reports have stopped."
    );

    estate.report("web-1", 0).await;
    estate.ask(204, "DELETE slaves/web-2", json!({})).await;
    assert_eq!(listed(&estate).await, ["web-2 web forgotten 2026-11-22 2026-11-25"]);
    assert!(attention(&estate).await.is_empty());
}

#[tokio::test]
async fn a_counters_gap_is_a_note_and_changes_a_verdict_only_if_it_spans_a_whole_day() {
    let note = "Data of slave web-1 may be missing, because a counter was not read for a while.";
    for (to, result) in [("22T13:30", "enough"), ("23T23:00", "enough"), ("24T00:30", "unknown")] {
        let estate = healthy_site().await;
        let mut gap = notice("web-1", "gap");
        gap["subject"] = json!("counter log_bytes_total at http://localhost:3903/metrics");
        gap["to"] = json!(format!("2026-11-{to}:00Z"));
        send(&estate, gap).await;

        let items = lines(&estate.get("attention").await["items"], &["kind", "severity"]);
        assert!(items.contains(&"missing_data INFO".to_owned()), "{items:?}");
        assert!(estate.get(&format!("statement?{PERIOD}")).await["notes"].to_string().contains(note));
        let found = verdict(&estate).await;
        assert!(found.starts_with(result) && found.ends_with(note), "{to}: {found}");

        // The parts of the first and the last day remain.
        assert_eq!(adjust(&estate, "admin", json!({"day": "2026-11-23", "pool": "web", "bytes": 0})).await, 204);
        assert!(verdict(&estate).await.starts_with("enough"), "{to}");
    }
}

#[tokio::test]
async fn a_stack_without_usage_is_unknown_only_while_a_slave_is_silent() {
    let estate = Estate::new();
    estate.pool("web", 100, "web-*").await;
    estate.report("web-1", 10).await;
    estate.run_until(50 * DAY);

    let results = async || {
        let mut results = Vec::new();
        // The first period has usage, and the last begins after the slave has left the list of missing data.
        for period in [PERIOD, "from=2026-11-23&to=2026-11-26", "from=2027-01-01&to=2027-01-04"] {
            results.push(estate.get(&format!("renewals?{period}")).await["stacks"][0]["verdict"]["result"].clone());
        }
        results
    };
    assert_eq!(results().await, ["enough", "unknown", "unknown"]);

    // The office was merely closed. If it closes again, that says nothing about the earlier periods.
    estate.report("web-1", 0).await;
    assert_eq!(results().await, ["enough"; 3]);
    estate.run_until(55 * DAY);
    assert_eq!(results().await, ["enough"; 3]);
}

#[tokio::test]
async fn a_list_that_is_cut_keeps_the_losses_and_the_newest_silence() {
    let estate = Estate::new();
    estate.pool("web", 1_000, "web-*").await;
    estate.reporter("web", Some("web-*")).await;
    let retired: Vec<_> = (0..150).map(|number| report(&format!("web-{number}"), 1, 1)).collect();
    estate.run(Command::ReportUsage { reports: retired.into() });
    estate.run_until(DAY);
    estate.report("web-newest", 1).await;
    estate.run_until(10 * DAY);
    send(&estate, notice("web-with-gap", "gap")).await;

    for list in [listed(&estate).await, attention(&estate).await] {
        assert!(list[0].contains("web-with-gap") && list[1].contains("web-newest"), "{list:?}");
    }
    for text in [verdict(&estate).await, csv(&estate, &format!("statement?{PERIOD}")).await.concat()] {
        assert!(text.contains("web-with-gap") && text.contains("web-newest"), "{text}");
    }
}

#[tokio::test]
async fn short_lived_hosts_do_not_displace_a_forgotten_one() {
    let estate = Estate::new();
    estate.pool("web", 1_000, "web-*").await;
    estate.report("web-steady", 1).await;
    for thousand in 0..11 {
        let hosts: Vec<_> = (0..1_000).map(|number| report(&format!("web-{thousand}-{number}"), 1, 1)).collect();
        estate.run(Command::ReportUsage { reports: hosts.into() });
    }
    estate.run_until(3 * DAY);
    estate.run(Command::ForgetSlave { slave: "web-steady".into() });

    let entries = listed(&estate).await;
    assert!(entries.len() == 10_000 && entries[0].starts_with("web-steady web forgotten"), "{}", entries[0]);
    assert!(csv(&estate, &format!("statement?{PERIOD}")).await.concat().contains("web-steady (forgotten)"));
}

#[tokio::test]
async fn a_silent_agent_without_slaves_is_listed_under_its_host() {
    let estate = Estate::new();
    estate.pool("web", 100, "web-*").await;
    estate.ask(204, "POST agents", json!({"host": "web-1", "id": "A"})).await;
    estate.run_until(10 * DAY);
    assert_eq!(listed(&estate).await, ["web-1 web silent 2026-11-22 2026-11-25"]);

    estate.ask(204, "DELETE agents/web-1", json!({})).await;
    assert!(listed(&estate).await.is_empty());
}

#[tokio::test]
async fn a_restricted_account_marks_and_sees_only_its_own_slaves() {
    let estate = healthy_site().await;
    assert_eq!(send(&estate, notice("shop-1", "gap")).await, json!({"denied": ["shop-1"]}));
    assert!(listed(&estate).await.is_empty());

    estate.ask(200, "POST notices", json!({"notices": [notice("shop-1", "unreadable")]})).await;
    let mut withdrawal = notice("shop-1", "unreadable");
    withdrawal["withdrawn"] = json!(true);
    send(&estate, withdrawal).await;
    assert_eq!(listed(&estate).await.len(), 1);

    for (path, has_time, host_match) in [
        ("web-1/identity?host=shop-2", true, "conflict"),
        ("web-1/identity?host=web-2", true, "keep"),
        ("shop-1/identity?host=web-2", false, "follow"),
    ] {
        let identity = estate.ask_as("web", 200, &format!("GET slaves/{path}"), Value::Null).await;
        assert_eq!((identity["idle_ms"].is_u64(), &identity["host_match"]), (has_time, &json!(host_match)), "{path}");
    }
}

#[tokio::test]
async fn invalid_or_too_many_notices_are_refused() {
    let estate = healthy_site().await;
    for (field, value) in [("kind", "lost".to_owned()), ("slave", "a/b".to_owned()), ("subject", "x".repeat(501))] {
        let mut invalid = notice("web-1", "gap");
        invalid[field] = json!(value);
        estate.ask(400, "POST notices", json!({"notices": [invalid]})).await;
    }
    estate.ask(400, "POST notices", json!({"notices": vec![notice("web-1", "gap"); 101]})).await;

    estate.reporter("single", Some("web-1")).await;
    for (request, status) in [200, 200, 200, 200, 200, 409].into_iter().enumerate() {
        let mut notices = vec![notice("web-1", "gap"); 100];
        for (index, notice) in notices.iter_mut().enumerate() {
            notice["subject"] = json!(format!("/{request}/{index}"));
        }
        estate.ask_as("single", status, "POST notices", json!({"notices": notices})).await;
    }
}

#[tokio::test]
async fn a_denial_stays_in_the_pool_of_its_user_and_other_teams_cannot_withdraw_it() {
    let estate = healthy_site().await;
    estate.reporter("db", Some("db-*")).await;
    let mut denial = notice("shop-9", "unreadable");
    denial["subject"] = json!("the usage of shop-9");

    assert_eq!(send(&estate, denial.clone()).await["denied"], json!([]));
    let expected = ["web-* web unreadable 2026-11-22 2026-11-24"];
    assert_eq!(listed(&estate).await, expected);

    denial["withdrawn"] = json!(true);
    estate.ask_as("db", 200, "POST notices", json!({"notices": [denial]})).await;
    assert_eq!(listed(&estate).await, expected);
    send(&estate, denial).await;
    assert!(listed(&estate).await.is_empty());
}
