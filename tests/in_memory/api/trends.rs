//! Usage by hour, its changes from week to week, and the forecast.

use std::collections::BTreeMap;

use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::license::License;
use quartermaster_core::domain::state::FIRST_RULES;
use quartermaster_core::domain::time::Moment;
use quartermaster_core::projection::pool::pools;
use quartermaster_core::projection::status::forecast::MAX_ITEMS_PER_KIND;
use quartermaster_core::projection::usage::MAX_NAMES_PER_DAY;
use quartermaster_core::projection::usage::slave_usage::MAX_SLAVES_PER_DAY;
use quartermaster_testkit::world::{license, report, seats};
use serde_json::{Value, json};

use super::estate::{DAY, Estate, HOUR, lines};
use super::fixture::{BEGIN, stamp};

async fn hours(estate: &Estate) -> Vec<String> {
    lines(&estate.get("usage/hours").await["hours"], &["bytes"])
}

async fn forecast(estate: &Estate) -> Vec<String> {
    lines(&estate.get("forecast").await["items"], &["kind", "name", "runs_out_at"])
}

#[tokio::test]
async fn hourly_usage_starts_with_the_upgrade_and_survives_a_wrong_clock() {
    let estate = Estate::under(FIRST_RULES);
    estate.report("a", 1).await;
    assert!(hours(&estate).await.is_empty());
    estate.cluster.upgrade();
    estate.report("a", 2).await;
    estate.at(100 * DAY);
    estate.report("a", 4).await;
    assert_eq!(hours(&estate).await, [vec!["0"; 47], vec!["4"]].concat());
    estate.set_back(2 * HOUR);
    estate.report("a", 8).await;
    assert_eq!(hours(&estate).await, ["2", "0", "8"]);
}

#[tokio::test]
async fn an_hour_in_which_the_day_ends_has_the_bytes_of_both_days() {
    let estate = Estate::under(FIRST_RULES);
    let mut evening = stamp(BEGIN);
    evening.calendar.ends = Moment(BEGIN + HOUR / 2);
    estate.cluster.in_memory.set_time(evening);
    estate.cluster.upgrade();
    estate.report("a", 1).await;
    let mut midnight = stamp(BEGIN + DAY);
    midnight.at = evening.calendar.ends;
    midnight.calendar.starts[0] = midnight.at;
    estate.cluster.in_memory.set_time(midnight);
    estate.report("a", 2).await;
    assert_eq!(hours(&estate).await, ["3"]);
    assert_eq!(lines(&estate.get("usage/days").await["days"], &["bytes"]), ["1", "2"]);
}

#[tokio::test]
async fn changes_compare_with_a_week_earlier_only_if_it_is_retained() {
    let estate = Estate::new();
    for (day, slave, bytes) in
        [(0, "gone", 50), (0, "grew", 10), (0, "same", 99), (7, "grew", 70), (7, "new", 5), (7, "same", 99)]
    {
        estate.at(day * DAY);
        estate.report(slave, bytes).await;
    }
    let early = json!({"day": "2026-11-28", "against": "2026-11-21", "kept_from": "2026-11-22", "rows": []});
    assert_eq!(estate.get("usage/changes").await, early);
    estate.at(8 * DAY);
    for by in ["slave", "host"] {
        let changes = estate.get(&format!("usage/changes?by={by}")).await;
        assert_eq!(
            lines(&changes["rows"], &["name", "before_bytes", "used_bytes"]),
            ["grew 10 70", "gone 50 0", "new 0 5"]
        );
        let one = estate.get(&format!("usage/days?by={by}&name=new&limit=1")).await;
        assert_eq!(one["days"][0]["rows"], json!([{"name": "new", "used_bytes": 5}]));
    }
    for bad in ["day=2026-12-01", "day=monday", "by=colour", "limit=-1"] {
        estate.refuses(&format!("usage/changes?{bad}")).await;
    }

    for first in (0..=MAX_SLAVES_PER_DAY).step_by(1_000) {
        let reports: Vec<_> = (first..first + 1_000).map(|number| report(&format!("s{number}"), 1, 1)).collect();
        estate.run(Command::ReportUsage { reports: reports.into() });
    }
    estate.at(9 * DAY);
    assert_eq!(estate.get("usage/days?by=slave").await["kept_from"], "2026-12-01");
    assert_eq!(estate.get("usage/days?by=host").await["kept_from"], "2026-11-22");

    // Slaves that no longer report do not count.
    estate.report("new", 7).await;
    estate.at(10 * DAY);
    let day = estate.get("usage/days?by=slave&from=2026-12-01&to=2026-12-01").await;
    assert_eq!(day["days"][0]["rows"], json!([{"name": "new", "used_bytes": 7}]));
}

#[tokio::test]
async fn a_name_that_was_summed_up_with_the_rest_did_not_grow_from_nothing() {
    let estate = Estate::new();
    estate
        .report_rows("a", (0..MAX_NAMES_PER_DAY).map(|host| json!({"bytes": 1, "host": host.to_string()})).collect())
        .await;
    estate.report("late", 500).await;
    estate.at(7 * DAY);
    estate.report("late", 600).await;
    let changes = estate.get("usage/changes?by=host&day=2026-11-29&limit=2").await;
    assert_eq!(lines(&changes["rows"], &["name"]), ["(other)", "0"]);
}

#[tokio::test]
async fn quotas_run_out_at_the_pace_of_the_last_hours() {
    let estate = Estate::new();
    estate.install(License { expires: Moment(BEGIN + 40 * DAY), ..seats("extra", "review", 1, 0) });
    estate.pool("web", 150, "a").await;
    estate.report("a", 100).await;
    estate.report("b", 20).await;
    estate.at(HOUR + HOUR / 2);
    assert_eq!(
        forecast(&estate).await,
        [
            "pool web 2026-11-22T12:15:27.272Z",
            "stack enterprise 2026-11-22T22:30:00.000Z",
            "license extra 2027-01-01T10:00:00.000Z"
        ]
    );
    let then = estate.get("forecast").await;
    estate.at(2 * HOUR);
    assert_eq!(estate.get("forecast?at=2026-11-22T11:30").await, then);
    assert_eq!(forecast(&estate).await.len(), 1, "nothing was reported lately");

    let old = Estate::under(FIRST_RULES);
    old.report("a", 500).await;
    assert_eq!(forecast(&old).await[0], "stack enterprise 2026-11-22T20:00:00.000Z", "the pace since midnight");
}

#[tokio::test]
async fn each_pool_has_its_own_pace() {
    let estate = Estate::new();
    estate.install(license("more", 9_000));
    estate.pool("night", 1_000, "a").await;
    estate.pool("shop", 30, "b").await;
    estate.report("a", 950).await;
    for (hour, bytes) in [(3, 6), (4, 12), (5, 6)] {
        estate.at(hour * HOUR);
        estate.report("b", bytes).await;
    }
    estate.cluster.in_memory.checkpoint();
    estate.at(5 * HOUR + HOUR / 2);
    assert_eq!(forecast(&estate).await, ["pool shop 2026-11-22T16:00:00.000Z"], "18 in 90 minutes, and 6 are left");
    let then = estate.get("forecast").await;

    estate.at(13 * HOUR);
    estate.report("a", 50).await;
    estate.at(14 * HOUR);
    assert_eq!(forecast(&estate).await, ["pool night 2026-11-23T20:00:00.000Z"], "the pace outlasts midnight");
    assert_eq!(estate.get("forecast?at=2026-11-22T15:30").await, then, "and a checkpoint");
}

#[tokio::test]
async fn a_weekly_batch_causes_its_violation_when_it_was_forecast() {
    for weekdays in [&[0][..], &[5], &[1, 3], &[0, 3, 5]] {
        let estate = Estate::new();
        estate.pool("web", 1, "a").await;
        let (mut day, mut forecasts) = (0, Vec::new());
        while estate.get("pools/web").await["in_violation"] == false {
            estate.report("a", if weekdays.contains(&(day % 7)) { 2 } else { 0 }).await;
            forecasts.push(forecast(&estate).await);
            day += 1;
            estate.at(day * DAY);
        }
        let came = [format!("warnings web {}", stamp(BEGIN + day * DAY).calendar.starts[0])];
        assert!(day > 6 && forecasts[6..].iter().all(|told| *told == came), "{weekdays:?}: {came:?} {forecasts:?}");
        assert!(forecast(&estate).await.is_empty());
    }
}

/// The days of a week on which a pool is over its quota, as bits. The week ends on the day of the forecast.
#[derive(Clone, Copy)]
struct Week(u64);

impl Week {
    const TODAY: u64 = 6;

    fn name(self) -> String {
        format!("week-{:07b}", self.0)
    }

    fn is_runaway(self) -> bool {
        self.0 >> (Week::TODAY - 1) == 0b11
    }

    /// A runaway pool stays over its quota, and any other repeats its week.
    fn is_over(self, day: u64) -> bool {
        (self.0 >> (day % 7)) & 1 == 1 || (day > Week::TODAY && self.is_runaway())
    }
}

/// Runs the days of these pools. Returns the forecast of the seventh day, and the start of each later violation.
async fn run_weeks(weeks: &[Week]) -> (Value, BTreeMap<String, String>) {
    let estate = Estate::new();
    for week in weeks {
        estate.pool(&week.name(), 1, &week.name()).await;
    }

    let mut forecast = Value::Null;
    let mut violations = BTreeMap::new();
    for day in 0..45 {
        estate.at(day * DAY);
        let view = estate.cluster.in_memory.view();
        for pool in pools(&view.state).filter(|pool| pool.in_violation) {
            violations.entry(pool.pool.name.to_string()).or_insert(view.state.calendar.starts[0]);
        }

        let report_of = |week: &Week| report(&week.name(), day + 1, if week.is_over(day) { 2 } else { 0 });
        estate.run(Command::ReportUsage { reports: weeks.iter().map(report_of).collect::<Vec<_>>().into() });
        if day == Week::TODAY {
            forecast = estate.get("forecast").await["items"].clone();
        }
    }

    let later = violations.into_iter().filter(|(_, start)| start.0 > BEGIN + Week::TODAY * DAY);
    (forecast, later.map(|(name, start)| (name, start.to_string())).collect())
}

/// The 128 possible weeks include every streak, single spike and weekly batch.
#[tokio::test]
async fn a_violation_comes_when_it_was_forecast_after_any_week() {
    let all: Vec<Week> = (0..128).map(Week).collect();
    for weeks in all.chunks(MAX_ITEMS_PER_KIND) {
        let (forecast, violations) = run_weeks(weeks).await;
        for week in weeks {
            let name = week.name();
            let item = forecast.as_array().expect("a list").iter().find(|item| item["name"] == name);

            // A first day over quota is not a trend.
            let expected = violations.get(&name).filter(|_| week.0 != 1 << Week::TODAY);
            assert_eq!(item.and_then(|item| item["runs_out_at"].as_str()), expected.map(String::as_str), "{name}");
            if let Some(item) = item {
                assert_eq!(item["text"].to_string().contains("every day"), week.is_runaway(), "{item}");
            }
        }
    }
}

#[tokio::test]
async fn a_runaway_pool_keeps_its_date_before_it_exceeds_todays_quota() {
    let estate = Estate::new();
    estate.pool("web", 100, "a").await;
    for day in 0..2 {
        estate.report("a", 101).await;
        estate.at((day + 1) * DAY);
    }

    // The first report leaves a tenth of the quota, which its rate will use up.
    for bytes in [90, 11] {
        estate.report("a", bytes).await;
        let texts = lines(&estate.get("forecast").await["items"], &["text"]);
        let expected = "Pool web has 2 of 5 warnings, and will be in violation in 2 days, at the end of 2026-11-26, if \
            it keeps exceeding its quota every day.";
        assert!(texts.iter().any(|text| text == expected), "{texts:?}");
    }
}

#[tokio::test]
async fn seats_run_out_when_their_weekly_peak_grows() {
    let estate = Estate::new();
    estate.install(seats("desks", "review", 4, 0));
    let take = async || {
        estate.ask(201, "POST sessions", json!({})).await;
        forecast(&estate).await
    };
    assert!(take().await.is_empty());
    estate.at(7 * DAY);
    assert!(take().await.is_empty(), "the first lease has ended");
    assert_eq!(take().await, ["seats review 2026-12-14T00:00:00.000Z"]);
    assert_eq!(take().await, ["seats review 2026-12-03T00:00:00.000Z"]);
    assert_eq!(take().await, ["seats review 2026-11-29T10:00:00.000Z"]);
}
