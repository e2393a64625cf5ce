//! The days that a daily script has missed are listed as missing data.

use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::rules::Rules;
use quartermaster_core::domain::slave::Report;
use quartermaster_core::domain::state::{RULES_16, RULES_17};
use quartermaster_core::domain::time::Moment;
use quartermaster_testkit::world::report;
use serde_json::json;

use super::adjustments::adjust;
use super::estate::{DAY, Estate, lines};
use super::fixture::BEGIN;

/// The number of the first day, 2026-11-22.
const FIRST: u64 = BEGIN / DAY;

/// Runs the manual's script for each of these days, in the following night.
async fn site(rules: Rules, days: impl IntoIterator<Item = u64>) -> Estate {
    let estate = Estate::under(rules);
    estate.pool("db", 100, "db-*").await;
    estate.pool("web", 100, "web-*").await;
    for day in days {
        estate.run_until((day + 1) * DAY);
        send(&estate, day, 5).await;
    }
    estate
}

async fn send(estate: &Estate, day: u64, bytes: u64) {
    let time = Moment(BEGIN + day * DAY).to_string();
    let report = json!({"slave": "db-1", "sequence": FIRST + day, "time": time, "rows": [{"bytes": bytes}]});
    let response = estate.ask(200, "POST usage/late", json!({"reports": [{"report": report}]})).await;
    assert_eq!(response["results"][0]["status"], "late");
}

async fn listed(estate: &Estate) -> Vec<String> {
    let statement = estate.get("statement?from=2026-11-22").await;
    let entries = statement.get("missing_data");
    entries.map_or_default(|entries| lines(entries, &["slave", "pool", "reason", "from", "to"]))
}

#[tokio::test]
async fn a_script_that_rests_on_some_days_has_missed_none() {
    let weekdays = (1..40).filter(|day| (1..=5).contains(&(day % 7)));
    let six_days_a_week = (1..40).filter(|day| day % 7 != 0);
    let tried_before_its_schedule = [0].into_iter().chain(5..20);
    for days in [Vec::from_iter(weekdays), Vec::from_iter(six_days_a_week), Vec::from_iter(tried_before_its_schedule)] {
        assert_eq!(listed(&site(RULES_17, days.clone()).await).await, [""; 0], "{days:?}");
    }
}

#[tokio::test]
async fn the_gaps_of_a_plain_counter_are_not_days() {
    let estate = site(RULES_17, []).await;
    estate.run_until(12 * DAY);

    // One counter has just reached today's number, and the other has passed it.
    let passing = (1..=FIRST + 12).map(|sequence| report("db-1", sequence, 0));
    let passed = (FIRST..FIRST + 40).map(|sequence| report("db-2", sequence, 0));
    let reports: Vec<Report> = passing.chain(passed).filter(|report| report.sequence != Some(FIRST + 9)).collect();
    for batch in reports.chunks(2_500) {
        estate.run(Command::ReportUsage { reports: batch.into() });
    }
    assert_eq!(listed(&estate).await, [""; 0]);
}

#[tokio::test]
async fn a_new_schedule_is_not_listed_for_ever() {
    let weekdays = (0..7).chain((9..40).filter(|day| day % 7 > 1));
    assert_eq!(listed(&site(RULES_17, weekdays).await).await, ["db-1 db missed 2026-11-29 2026-11-30"]);

    let weekly = (0..7).chain((13..80).step_by(7));
    let listed = listed(&site(RULES_17, weekly).await).await;
    assert_eq!(listed.last().expect("an entry"), "db-1 db missed 2026-12-27 2027-01-01");
}

#[tokio::test]
async fn missed_days_are_listed_until_each_is_reported() {
    let estate = site(RULES_17, (0..7).chain(11..13)).await;
    assert_eq!(listed(&estate).await, ["db-1 db missed 2026-11-29 2026-12-02"]);
    assert!(estate.get("statement?from=2026-11-22&to=2026-11-28").await.get("missing_data").is_none());

    let items = lines(&estate.get("attention").await["items"], &["kind", "text"]);
    let item = "missing_data slave db-1 lacks data for 2026-11-29 to 2026-12-02: its daily reports skip these days";
    assert!(items.iter().any(|found| found == item), "{items:?}");

    send(&estate, 8, 0).await;
    assert_eq!(listed(&estate).await, ["db-1 db missed 2026-11-29 2026-11-29", "db-1 db missed 2026-12-01 2026-12-02"]);
    for day in [7, 9, 10] {
        send(&estate, day, 5).await;
    }
    assert_eq!(listed(&estate).await, [""; 0]);
}

#[tokio::test]
async fn a_missed_day_is_settled_by_an_adjustment_of_its_pool() {
    let estate = site(RULES_17, 0..7).await;
    estate.run_until(12 * DAY);
    // The slave is silent at this point. Its next report shows that it has missed the day.
    assert_eq!(adjust(&estate, "admin", json!({"day": "2026-11-29", "pool": "db", "bytes": 1})).await, 204);
    send(&estate, 11, 5).await;

    for (day, pool) in [("2026-11-30", "db"), ("2026-12-01", "web")] {
        assert_eq!(adjust(&estate, "admin", json!({"day": day, "pool": pool, "bytes": 0})).await, 204);
    }
    assert_eq!(listed(&estate).await, ["db-1 db missed 2026-12-01 2026-12-02"]);

    estate.cluster.assert_durable();
}

#[tokio::test]
async fn older_rules_neither_list_nor_settle_missed_days() {
    let estate = site(RULES_16, (0..7).chain(8..10)).await;
    assert_eq!(listed(&estate).await, [""; 0]);
    assert_eq!(adjust(&estate, "admin", json!({"day": "2026-11-29", "pool": "db", "bytes": 0})).await, 204);

    estate.run(Command::UpgradeRules { rules: RULES_17 });
    assert_eq!(listed(&estate).await, ["db-1 db missed 2026-11-29 2026-11-29"]);
}
