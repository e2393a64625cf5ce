//! An attention item is a warning only while somebody must act.

use quartermaster_core::domain::cluster::backup::{Backup, BackupCommand};
use quartermaster_core::domain::command::Command;
use quartermaster_testkit::world::system;
use serde_json::json;

use super::estate::{DAY, Estate, HOUR, lines};

/// Returns the kinds of the warnings and errors, except for the lack of any backup.
async fn warnings(estate: &Estate) -> String {
    let mut items = estate.get("attention").await["items"].take();
    items.as_array_mut().expect("a list").retain(|item| item["severity"] != "INFO" && item["kind"] != "no_backup");
    lines(&items, &["kind"]).join(" ")
}

/// Returns a site whose pool `web` was over its quota on these days. Five warnings in 30 days are a violation.
async fn site_with_overages(days_over: &[u64], today: u64) -> Estate {
    let estate = Estate::new();
    estate.pool("web", 100, "a").await;
    for day in 0..today {
        estate.report("a", if days_over.contains(&day) { 110 } else { 1 }).await;
        estate.at((day + 1) * DAY);
    }
    estate
}

#[tokio::test]
async fn one_overage_warns_only_on_its_day() {
    let estate = site_with_overages(&[], 1).await;
    estate.report("a", 110).await;
    assert!(warnings(&estate).await.contains("pool_over_quota"));

    for day in 2..32 {
        estate.at(day * DAY);
        estate.report("a", 1).await;
        assert_eq!(warnings(&estate).await, "", "day {day}");
        assert_eq!(lines(&estate.get("attention?name=web").await["items"], &["severity"]), ["INFO"]);
        assert_eq!(estate.get("messages?category=pool_warning_count").await["items"][0]["severity"], "WARN");
    }
}

#[tokio::test]
async fn a_violation_that_is_urgent_or_one_warning_away_warns() {
    assert_eq!(warnings(&site_with_overages(&[0, 1, 2], 15).await).await, "");
    assert_eq!(warnings(&site_with_overages(&[0, 1, 2, 3], 15).await).await, "pool_warning_count");
    assert_eq!(warnings(&site_with_overages(&[0, 10, 20, 28], 29).await).await, "violation_ahead");

    let runaway = site_with_overages(&[0], 1).await;
    runaway.report("a", 110).await;
    assert!(warnings(&runaway).await.starts_with("violation_ahead"));
}

#[tokio::test]
async fn a_distant_forecast_does_not_hide_the_warnings_that_a_slave_has_brought_along() {
    let estate = site_with_overages(&[0, 1, 2], 15).await;
    estate.ask(200, "PATCH pools/web", json!({"slaves": ["b"]})).await;
    estate.pool("shop", 100, "a").await;
    estate.report("a", 110).await;
    estate.at(16 * DAY);

    let items = lines(&estate.get("attention?name=shop").await["items"], &["severity", "kind"]);
    assert_eq!(items, ["WARN pool_warning_count", "INFO violation_ahead"]);
}

#[tokio::test]
async fn a_violation_ends_on_the_day_that_its_item_names() {
    // Two warnings must expire. The second is from 24 November, and counts for the following 30 days.
    let estate = site_with_overages(&[0, 2, 4, 5, 6, 7], 8).await;
    let steps = lines(&estate.get("attention").await["items"], &["next_step"]);
    assert!(steps[0].ends_with("the violation ends when 2026-12-25 begins"), "{steps:?}");

    for (day, date, is_violating) in [(32, "2026-12-24", true), (33, "2026-12-25", false)] {
        estate.run_until(day * DAY);
        assert_eq!(estate.get("cluster").await["day"], date);
        assert_eq!(warnings(&estate).await.contains("pool_violated_slave_count"), is_violating);
    }
}

#[tokio::test]
async fn the_silence_of_all_slaves_warns_until_they_are_forgotten() {
    // The last report is from day 2.
    let estate = site_with_overages(&[], 3).await;
    for (hours, expected) in [(26, ""), (27, "all_slaves_silent"), (39 * 24, "all_slaves_silent")] {
        estate.run_until(2 * DAY + hours * HOUR);
        assert_eq!(warnings(&estate).await, expected, "after {hours} hours");
    }

    estate.ask(204, "DELETE slaves/a", json!({})).await;
    assert_eq!(warnings(&estate).await, "");
}

#[tokio::test]
async fn a_longer_limit_for_silence_covers_a_weekend() {
    let estate = site_with_overages(&[], 3).await;
    estate.ask(200, "PATCH settings", json!({"silent_after_ms": 3 * DAY})).await;
    estate.run_until(5 * DAY);
    assert_eq!(warnings(&estate).await, "");
    estate.at(5 * DAY + HOUR);
    assert_eq!(warnings(&estate).await, "all_slaves_silent");
}

#[tokio::test]
async fn any_slave_with_volume_ends_the_silence() {
    let rows = json!([{"bytes": 1}]);
    for (report, is_silent) in [
        (json!({"slave": "b", "sequence": 1, "rows": rows}), false),
        (json!({"slave": "pod", "sequence": 1, "epoch": "qm-transient:1", "rows": rows}), false),
        (json!({"slave": "db", "sequence": 1, "rows": [], "levels": {"ram_shards": 1}}), true),
    ] {
        let estate = site_with_overages(&[], 3).await;
        estate.run_until(10 * DAY);
        estate.ask(200, "POST usage", report).await;
        assert_eq!(warnings(&estate).await.contains("all_slaves_silent"), is_silent);
        estate.run_until(12 * DAY);
        assert!(warnings(&estate).await.contains("all_slaves_silent"));
    }
}

#[tokio::test]
async fn a_site_that_has_at_most_tried_out_metering_is_quiet() {
    for reports in 0..=2 {
        let estate = site_with_overages(&[], reports).await;
        estate.run_until(40 * DAY);
        assert_eq!(warnings(&estate).await, "");
    }
}

fn begin_backup(estate: &Estate) {
    estate.cluster.in_memory.submit(system(), None, Command::Backup(BackupCommand::Begin { node: 1 }));
}

fn end_backup(estate: &Estate, scheduled: bool) {
    let view = estate.cluster.in_memory.view();
    let now = view.state.now;
    let backup =
        Backup { node: 1, began: now, ended: now, seq: view.state.heads.seq, bytes: 1, error: "".into(), scheduled };
    estate.cluster.in_memory.submit(system(), None, Command::Backup(BackupCommand::End(backup)));
}

#[tokio::test]
async fn a_backup_is_old_after_two_intervals_and_an_hour_or_a_week_without_a_schedule() {
    for (every, limit) in [(0, 7 * DAY), (HOUR, 3 * HOUR), (14 * DAY, 28 * DAY + HOUR)] {
        let estate = Estate::new();
        estate.ask(200, "PATCH settings", json!({"backup_every_ms": every})).await;
        end_backup(&estate, every > 0);
        estate.run_until(limit);
        assert_eq!(warnings(&estate).await, "");
        estate.at(limit + 60_000);
        assert_eq!(warnings(&estate).await, "backup_old");

        // A manual backup does not repair a schedule.
        end_backup(&estate, false);
        assert_eq!(warnings(&estate).await.is_empty(), every == 0);
    }
}

#[tokio::test]
async fn the_first_backup_of_a_new_schedule_may_take_an_hour() {
    let estate = Estate::new();
    end_backup(&estate, false);
    estate.run_until(3 * DAY);
    estate.ask(200, "PATCH settings", json!({"backup_every_ms": 60_000})).await;
    begin_backup(&estate);

    estate.at(3 * DAY + HOUR);
    assert_eq!(warnings(&estate).await, "");
    estate.at(3 * DAY + 2 * HOUR);
    assert_eq!(warnings(&estate).await, "backup_old");
    end_backup(&estate, true);
    assert_eq!(warnings(&estate).await, "");
}
