//! An attention item is a warning only while somebody must act.

use quartermaster_core::domain::cluster::backup::{Backup, BackupCommand};
use quartermaster_core::domain::cluster::time::SetTime;
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::state::{NEWEST_RULES, RULES_14, RULES_15, RULES_17};
use quartermaster_testkit::world::system;
use serde_json::json;

use super::estate::{DAY, Estate, HOUR, REST, lines};
use super::fixture::{BEGIN, stamp};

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
async fn one_overage_warns_until_its_day_is_final() {
    let estate = site_with_overages(&[], 1).await;
    estate.report("a", 110).await;
    assert!(warnings(&estate).await.contains("pool_over_quota"));

    for day in 2..5 {
        estate.at(day * DAY);
        estate.report("a", 1).await;
        assert_eq!(warnings(&estate).await, "pool_over_quota");
    }

    for day in 5..32 {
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
    assert_eq!(warnings(&site_with_overages(&[0, 10, 20, 28], 29).await).await, "pool_over_quota violation_ahead");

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
    assert_eq!(items, ["WARN pool_over_quota", "WARN pool_warning_count", "INFO violation_ahead"]);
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

/// Reports usage for the day before, as a nightly script does.
async fn report_yesterday(estate: &Estate, slave: &str, bytes: u64) {
    let state = estate.cluster.in_memory.view().state;
    let time = state.now.minus_ms(DAY).to_string();
    let report = json!({"slave": slave, "sequence": state.heads.seq, "time": time, "rows": [{"bytes": bytes}]});
    estate.ask(200, "POST usage", report).await;
}

async fn items_of(estate: &Estate, kind: &str, fields: &[&str]) -> Vec<String> {
    let mut items = estate.get("attention").await["items"].take();
    items.as_array_mut().expect("a list").retain(|item| item["kind"] == kind);
    lines(&items, fields)
}

#[tokio::test]
async fn a_scripts_overage_stays_until_its_day_is_final() {
    for is_reported_again in [true, false] {
        let estate = site_with_overages(&[], 0).await;
        estate.at(DAY);
        report_yesterday(&estate, "a", 2_500).await;

        let fields = ["severity", "due_at", "text", "command"];
        assert_eq!(
            items_of(&estate, "pool_over_quota", &fields).await,
            [
                "WARN null pool web was over its quota on 2026-11-22: 2500 B of 100 B quartermaster usage history --top --pool web --day 2026-11-22"
            ]
        );
        let metrics = estate.cluster.scrape().await;
        assert!(metrics.contains(r#"quartermaster_overage_bytes{stack="enterprise",pool="web"} 2400"#), "{metrics}");
        assert!(metrics.contains(r#"quartermaster_overage_bytes{stack="enterprise",pool=""} 1500"#));
        assert!(metrics.contains(r#"overage_day_timestamp_seconds{stack="enterprise",pool="web"} 1795305600"#));
        assert_eq!(estate.get("messages?category=pool_over_quota").await["items"], json!([]));

        estate.run_until(3 * DAY);
        if is_reported_again {
            report_yesterday(&estate, "a", 1).await;
        }
        assert_eq!(warnings(&estate).await, "stack_over_quota pool_over_quota");
        estate.at(4 * DAY);
        assert_eq!(warnings(&estate).await, "");
    }
}

#[tokio::test]
async fn an_overage_that_todays_quota_would_cover_says_when_it_ends() {
    let estate = site_with_overages(&[], 0).await;
    estate.report("a", 150).await;
    estate.at(DAY);

    let advice = async |quota: u64| {
        estate.ask(200, "PATCH pools/web", json!({"quota": quota})).await;
        items_of(&estate, "pool_over_quota", &["remedy", "next_step"]).await.concat()
    };
    assert_eq!(advice(149).await, "raise_quota check that day's top consumers, or raise the quota");
    assert_eq!(
        advice(150).await,
        "inspect today's quota would cover that day; this warning ends by itself within three days"
    );

    estate.run_until(4 * DAY);
    assert_eq!(warnings(&estate).await, "");
}

#[tokio::test]
async fn an_overage_keeps_its_day_at_midnight_and_the_next_one_has_another() {
    let estate = site_with_overages(&[], 0).await;
    for kind in ["pool_over_quota", "stack_over_quota"] {
        assert_eq!(items_of(&estate, kind, &["day"]).await, [""; 0]);
    }

    for (day, bytes, expected) in [(0, 1_500, "2026-11-22"), (1, 1, "2026-11-22"), (1, 1_500, "2026-11-23")] {
        estate.at(day * DAY);
        estate.report("a", bytes).await;
        for kind in ["pool_over_quota", "stack_over_quota"] {
            assert_eq!(items_of(&estate, kind, &["day"]).await, [expected], "{kind}");
        }
    }
}

#[tokio::test]
async fn each_pool_has_one_overage_and_one_item_counts_the_rest() {
    let estate = Estate::new();
    for name in ["a", "b", "c", "d", "e"] {
        estate.pool(name, 10, name).await;
        estate.report(name, if name == "d" { 15 } else { 11 }).await;
    }
    estate.at(DAY);
    estate.report("e", 11).await;

    let items = items_of(&estate, "pool_over_quota", &["name", "summarizes"]).await;
    assert_eq!(items, ["e null", "d null", "a null", "null 2"]);
}

#[tokio::test]
async fn a_forecast_warns_only_once_90_percent_is_used() {
    // Two warnings and today's would make a violation urgent.
    let estate = site_with_overages(&[0, 1], 2).await;
    estate.ask(200, "PATCH pools/web", json!({"quota": 105})).await;
    estate.report("a", 94).await;
    assert_eq!(items_of(&estate, "pool_runs_out", &["severity"]).await, ["INFO"]);
    assert!(!items_of(&estate, "violation_ahead", &["text"]).await.concat().contains("every day"));

    estate.report("a", 1).await;
    assert_eq!(items_of(&estate, "pool_runs_out", &["severity"]).await, ["WARN"]);
    assert!(items_of(&estate, "violation_ahead", &["text"]).await.concat().contains("every day"));

    assert_eq!(items_of(&estate, "stack_runs_out", &["severity"]).await, ["INFO"]);
    estate.report("other", 805).await;
    assert_eq!(items_of(&estate, "stack_runs_out", &["severity"]).await, ["WARN"]);
}

#[tokio::test]
async fn a_larger_quota_ends_the_forecast_of_a_violation_but_not_the_last_warning() {
    for (days_over, expected) in
        [(&[0, 1, 2][..], "pool_over_quota"), (&[0, 1, 2, 3], "pool_over_quota pool_warning_count")]
    {
        let estate = site_with_overages(days_over, 5).await;
        estate.ask(200, "PATCH pools/web", json!({"quota": 109})).await;
        assert_eq!(warnings(&estate).await, "violation_ahead pool_over_quota");
        estate.ask(200, "PATCH pools/web", json!({"quota": 110})).await;
        assert_eq!(warnings(&estate).await, expected);
    }
}

/// Returns the level of the item about the pool `web` after each of these silences, while another pool is in use. The pool
/// has usage on these days, the last of which is day 9.
async fn silent_team(days: &[u64], is_nightly: bool, silent_after: u64, hours: &[u64]) -> Vec<String> {
    let estate = site_with_overages(&[], 0).await;
    estate.ask(200, "PATCH settings", json!({"silent_after_ms": silent_after})).await;
    for day in days {
        estate.run_until(day * DAY);
        if is_nightly { report_yesterday(&estate, "a", 1).await } else { estate.report("a", 1).await }
    }

    let mut levels = Vec::new();
    for hours in hours {
        estate.run_until(9 * DAY + hours * HOUR);
        estate.report("other", 1).await;
        levels.push(items_of(&estate, "all_slaves_silent", &["name", "severity"]).await.concat());
    }
    levels
}

#[tokio::test]
async fn a_team_that_stops_reporting_is_named() {
    let daily = [3, 4, 5, 6, 7, 8, 9];
    for is_nightly in [false, true] {
        let levels = silent_team(&daily, is_nightly, HOUR, &[26, 27, 35 * 24, 35 * 24 + 1]).await;
        assert_eq!(levels, ["", "web WARN", "web WARN", "web INFO"]);

        let with_weekend = [1, 2, 5, 6, 7, 8, 9];
        assert_eq!(silent_team(&with_weekend, is_nightly, HOUR, &[27, 8 * 24, 8 * 24 + 1]).await, ["", "", "web WARN"]);
    }
    assert_eq!(silent_team(&daily[1..], false, HOUR, &[27]).await, [""]);
    assert_eq!(silent_team(&daily, false, 3 * DAY, &[72, 73]).await, ["", "web WARN"]);
    assert_eq!(silent_team(&[9], false, HOUR, &[10 * 24]).await, [""], "a trial");
}

#[tokio::test]
async fn a_dead_team_stays_named_while_the_whole_office_rests() {
    let estate = Estate::new();
    estate.pool("office", 100, "desk").await;
    estate.pool("web", 100, "pod").await;
    // The team's last report is on day 8, and the office rests on days 5 and 6 of each week.
    for day in 0..12 {
        estate.run_until(day * DAY);
        if day % 7 < 5 {
            estate.report("desk", 1).await;
        }
        if day <= 8 {
            estate.report("pod", 1).await;
        }
    }

    let silent = async || items_of(&estate, "all_slaves_silent", &["topic", "name"]).await;
    assert_eq!(silent().await, ["pool web"]);
    estate.run_until(14 * DAY - HOUR);
    assert_eq!(silent().await, ["slave null", "pool web"]);
    assert!(items_of(&estate, "all_slaves_silent", &["next_step"]).await[0].contains("--silent-after 3d`"));

    estate.ask(200, "PATCH settings", json!({"silent_after_ms": 3 * DAY})).await;
    assert_eq!(silent().await, ["pool web"]);

    estate.at(14 * DAY + HOUR);
    assert_eq!(silent().await, ["slave null", "pool web"]);
    assert!(!items_of(&estate, "all_slaves_silent", &["next_step"]).await[0].contains("weekends"));
}

/// Returns the days until day 30 on which the pool `web` warns. Its main host reports for the first ten days, and `others`
/// gives the volume of the rest.
async fn days_without_main_host(others: fn(u64) -> u64) -> Vec<u64> {
    let estate = Estate::new();
    estate.pool("web", 100, "web-*").await;
    let mut days = Vec::new();
    for day in 0..=30 {
        estate.at(day * DAY);
        if day < 10 {
            estate.report("web-main", 12).await;
        }
        estate.report("web-other", others(day)).await;
        let commands = items_of(&estate, "main_slaves_silent", &["name", "command"]).await;
        if !commands.is_empty() {
            assert_eq!(commands, ["web quartermaster slave forget web-main"]);
            days.push(day);
        }
    }

    estate.ask(204, "DELETE slaves/web-main", json!({})).await;
    assert_eq!(items_of(&estate, "main_slaves_silent", &["name"]).await, [""; 0]);
    days
}

#[tokio::test]
async fn a_survivor_does_not_hide_a_dead_main_host() {
    assert_eq!(days_without_main_host(|_| 1).await, Vec::from_iter(11..=30));

    let replaced = |day| if (10..20).contains(&day) { 13 } else { 1 };
    assert_eq!(days_without_main_host(replaced).await, [0; 0], "a holiday after a replacement");
    let minor = |day| if day < 10 { 13 } else { 1 };
    assert_eq!(days_without_main_host(minor).await, [0; 0], "it never supplied half");
}

#[tokio::test]
async fn a_dead_pool_of_pods_warns_for_35_days() {
    for (rules, days_in_use, last_day) in [(NEWEST_RULES, 7, 41), (RULES_17, 7, 13), (NEWEST_RULES, 6, 0)] {
        let estate = Estate::under(rules);
        estate.pool("pods", 100, "pod-*").await;
        let mut warned = Vec::new();
        for day in 0..45 {
            estate.at(day * DAY);
            estate.report("other", 1).await;
            if day < days_in_use {
                let report = json!({"slave": format!("pod-{day}"), "epoch": "qm-transient:a", "sequence": 1, "rows": [{"bytes": 1}]});
                estate.ask(200, "POST usage", report).await;
            }
            warned.extend(
                (items_of(&estate, "all_slaves_silent", &["name", "severity"]).await == ["pods WARN"]).then_some(day),
            );
        }
        assert_eq!(warned, Vec::from_iter(8..=last_day), "rules {rules}");
        assert_eq!(estate.get("slaves").await["total"], 1);
    }
}

#[tokio::test]
async fn a_report_without_a_time_causes_no_overage_after_a_jump_of_the_clock() {
    for (rules, expected) in [(NEWEST_RULES, ""), (RULES_17, "2026-11-23")] {
        let estate = Estate::under(rules);
        estate.pool("web", 100, "a").await;
        estate.at(38 * DAY);

        // The jump has closed the first day, so the second one stays open.
        let right = stamp(BEGIN + HOUR);
        estate.cluster.in_memory.set_time(right);
        estate.run(Command::SetTime(SetTime { to: right.at, calendar: stamp(BEGIN + DAY).calendar }));
        estate.report("a", 10).await;
        estate.at(DAY);
        estate.report("a", 95).await;
        assert_eq!(items_of(&estate, "pool_over_quota", &["day"]).await.concat(), expected);
    }
}

#[tokio::test]
async fn a_retired_host_among_others_is_no_silent_team() {
    let estate = Estate::new();
    estate.pool("web", 100, "web-*").await;
    for day in 0..20 {
        estate.report(if day < 8 { "web-old" } else { "web-new" }, 1).await;
        estate.at((day + 1) * DAY);
        assert_eq!(warnings(&estate).await, "", "day {day}");
    }
    for (hours, total) in [(23, 2), (26, 1), (400, 0)] {
        let path = format!("slaves?state=silent&sort=last_report&limit=1&silent_for_ms={}", hours * HOUR);
        assert_eq!(estate.get(&path).await["total"], total);
    }
}

#[tokio::test]
async fn a_slave_that_reports_only_yesterday_leaves_a_deleted_pool_under_rules_15() {
    for (rules, expected) in [(RULES_14, ""), (RULES_15, REST)] {
        let estate = Estate::under(rules);
        estate.pool("web", 100, "a").await;
        estate.at(DAY);
        report_yesterday(&estate, "a", 1).await;
        estate.ask(204, "DELETE pools/web", json!({})).await;
        for day in 2..5 {
            estate.at(day * DAY);
            report_yesterday(&estate, "a", if day == 2 { 1 } else { 2_000 }).await;
        }
        assert_eq!(
            estate.get("messages?category=pool_warning_count").await["items"][0]["pool"].as_str().unwrap_or(""),
            expected
        );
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

/// Returns the first day until day 40 on which `web-1` is called dead. It reports on the days that `runs` selects.
async fn first_dead_day(runs: fn(u64) -> bool, successor_from: u64) -> Option<u64> {
    let estate = Estate::new();
    estate.pool("web", 100, "web-*").await;
    for day in 0..=40 {
        estate.at(day * DAY);
        for (slave, reports) in
            [("web-1", runs(day)), ("web-2", true), ("web-3", true), ("web-4", day >= successor_from)]
        {
            if reports {
                estate.report(slave, 1).await;
            }
        }

        let commands = items_of(&estate, "dead_slaves", &["command"]).await;
        if !commands.is_empty() {
            assert_eq!(commands, ["quartermaster slave forget web-1"]);
            estate.ask(204, "DELETE slaves/web-1", json!({})).await;
            assert_eq!(items_of(&estate, "dead_slaves", &["command"]).await, [""; 0]);
            return Some(day);
        }
    }
    None
}

#[tokio::test]
async fn an_ordinary_host_is_dead_after_eight_days_unless_it_was_replaced_or_used_to_rest() {
    assert_eq!(first_dead_day(|day| day <= 14, 0).await, Some(22));
    assert_eq!(first_dead_day(|day| day <= 14 && day % 7 != 6, 0).await, Some(22), "a shop that closes on Sundays");

    assert_eq!(first_dead_day(|day| day <= 14, 16).await, None, "it has a successor");
    assert_eq!(first_dead_day(|day| day <= 3, 0).await, None, "a short-lived host holds no bill");
    assert_eq!(first_dead_day(|day| day <= 14 && day % 7 < 5, 0).await, None, "a laptop during a vacation");
    assert_eq!(first_dead_day(|day| day % 15 == 0, 0).await, None, "a script that runs twice a month");
}
