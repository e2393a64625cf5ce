//! Tests of counters: each increase is counted once, across resets, restarts and disk faults.

use std::collections::BTreeMap;
use std::time::Instant;

use proptest::prelude::*;

use crate::config::AgentSettings;
use crate::config::counter::CounterConfig;
use crate::counter::increase::MAX_MISSING_SERIES;
use crate::counter::scrape::Scrape;
use crate::meter::teams::MAX_TEAMS;
use crate::spool::state::Step;
use crate::tests::fixture::Fixture;

const COUNTER: &str = "[[counter]]\nurl = 'http://localhost:1/metrics'\nmetric = 'b'\n";
/// The response of a process that has just started, and has no series yet.
const JUST_STARTED: &str = "process_start_time_seconds 1\n";

fn decide(text: &str) -> Result<Vec<CounterConfig>, String> {
    let settings: AgentSettings = toml::from_str(&format!("state_dir = 'd'\nhost = 'h'\n{text}")).expect("TOML");
    settings.decide().map(|config| config.counters).map_err(|error| error.to_string())
}

pub(super) fn counter() -> CounterConfig {
    decide(&format!("{COUNTER}slave_label = 't'\nsourcetype_label = 'app'\nmatch = {{ sink = '' }}")).unwrap().remove(0)
}

/// Counts a response that was received at a time on the server's clock and at an uptime, both in seconds.
fn scrape_at(fixture: &mut Fixture, text: &str, time: i64, uptime: i64) -> Option<String> {
    let (counter, now_ms) = (counter(), fixture.now_ms);
    let scrape = Scrape::parse(text, &counter.settings, time * 1_000, Some(uptime * 1_000)).expect("valid");
    fixture.meter().count_scrape(&counter, &scrape, Instant::now(), now_ms).expect("counted")
}

/// Returns the bytes that a response adds.
fn added(fixture: &mut Fixture, text: &str) -> u64 {
    let before = fixture.state().pending_bytes();
    scrape_at(fixture, text, 0, 0);
    fixture.state().pending_bytes() - before
}

pub(super) fn by_slave(fixture: &mut Fixture) -> BTreeMap<String, u64> {
    fixture.send_all();
    let mut sums = BTreeMap::new();
    for report in &fixture.cluster.accepted {
        *sums.entry(report.slave.clone()).or_default() += report.rows.iter().map(|row| row.bytes).sum::<u64>();
    }
    sums
}

#[test]
fn increases_are_counted_across_resets_and_agent_restarts() {
    let mut fixture = Fixture::new();
    for (text, bytes) in [
        ("b{t=\"a\"} 1000\nb{t=\"nan\"} NaN\n", 0),
        ("b{t=\"a\"} 1010.7\nb{t=\"nan\"} 500\nb{t=\"a\",sink=\"archive\"} 99\nbb 99\n", 10),
        // The fractions add up, a new series counts in full, and a repeated one only once.
        ("b{t=\"a\"} 1011.2\nb{t=\"nan\"} 501\nb{t=\"c\"} 2.05e+06\nb{t=\"c\"} 2050000\n", 2_050_002),
        ("b{t=\"a\"} NaN\nb{t=\"nan\"} -1\nb{t=\"c\"} +Inf\nb{t=\"d\"} 1e300\n", 0),
        ("b{t=\"a\"} 1012\nb{t=\"nan\"} 502\nb{t=\"c\"} 7\n", 9),
        ("", 0),
        ("b{t=\"a\"} 2000\n", 988),
        ("b{app=\"\",t=\"a\"} 2000\n", 0),
    ] {
        assert_eq!(added(&mut fixture, text), bytes, "{text}");
        fixture.restart();
    }
    let expected = [("a@h", 1_000), ("c@h", 2_050_007), ("nan@h", 2)].map(|(slave, bytes)| (slave.to_owned(), bytes));
    assert_eq!(by_slave(&mut fixture), BTreeMap::from(expected));
}

#[test]
fn the_start_time_distinguishes_restarts_from_clock_steps_and_other_processes() {
    let mut fixture = Fixture::new();
    for (case, started, time, uptime, value, bytes) in [
        ("baseline", 1_000, 1_100, 100, 50, 0),
        ("the start time jitters", 1_001, 1_105, 105, 60, 10),
        ("the clock is set forward", 4_601, 4_710, 110, 70, 10),
        ("the clock is set back", 1_001, 1_115, 115, 80, 10),
        ("a restart", 1_117, 1_120, 120, 90, 90),
        ("an older process", 500, 1_125, 125, 9_000, 0),
        ("the newer process again", 1_117, 1_130, 130, 95, 0),
        ("it continues", 1_117, 1_135, 135, 97, 2),
        ("a reboot", 1_200, 1_210, 12, 100, 100),
    ] {
        let before = fixture.state().pending_bytes();
        let text = format!("b{{t=\"a\"}} {value}\nshipper_process_start_time_seconds {started}\n");
        let problem = scrape_at(&mut fixture, &text, time, uptime);
        assert_eq!(fixture.state().pending_bytes() - before, bytes, "{case}");
        assert_eq!(problem.is_some_and(|why| why.contains("load balancer")), case.contains("process"), "{case}");
        fixture.restart();
    }
}

#[test]
fn an_empty_first_scrape_is_no_baseline_unless_the_process_is_new() {
    const NOW: i64 = 10 * 86_400;
    let started = |seconds_ago: i64| format!("process_start_time_seconds {}\n", NOW - seconds_ago);
    for (case, first, later, expected) in [
        ("nine days old", started(9 * 86_400), started(9 * 86_400), 100),
        ("no start time", String::new(), String::new(), 100),
        ("an empty body", String::new(), started(9 * 86_400), 100),
        ("just started", started(60), started(60), 9_000_100),
        ("restarted since", started(9 * 86_400), started(-5), 9_000_100),
    ] {
        let mut fixture = Fixture::new();
        for (step, text) in (0..).zip([first, format!("{later}b 9000000\n"), format!("{later}b 9000100\n")]) {
            scrape_at(&mut fixture, &text, NOW + 10 * step, 10 * step);
            fixture.now_ms += 10_000;
            fixture.restart();
        }
        assert_eq!(fixture.state().pending_bytes(), expected, "{case}");
    }
}

#[test]
fn an_overtaken_scrape_is_not_mistaken_for_a_reset() {
    let (mut fixture, counter, began) = (Fixture::new(), counter(), Instant::now());
    let late = Scrape::parse("b 90\n", &counter.settings, 0, None).unwrap();
    std::thread::sleep(std::time::Duration::from_millis(1));
    added(&mut fixture, "b 100\n");
    fixture.meter().count_scrape(&counter, &late, began, 0).unwrap();
    assert_eq!((fixture.state().pending_bytes(), added(&mut fixture, "b 101\n")), (0, 1));
}

#[test]
fn teams_become_valid_slave_names_up_to_a_limit() {
    let mut fixture = Fixture::new();
    added(&mut fixture, JUST_STARTED);
    let mut text = format!("b{{t=\" web@x/*\\n1\",app=\"nginx\"}} 1\nb{{t=\"{}\"}} 2\nb 4\n", "é".repeat(200));
    added(&mut fixture, &text);
    text.extend((0..10 * MAX_TEAMS).map(|team| format!("b{{t=\"{team}\"}} 8\n")));
    assert!(scrape_at(&mut fixture, &text, 0, 0).is_some_and(|why| why.contains("too many teams")));
    let (own, slaves) = (fixture.state().slave.clone(), by_slave(&mut fixture));
    let named = ["web_x___1@h", &format!("{}@h", "é".repeat(98)), &own, "(other)@h"].map(|slave| slaves[slave]);
    assert_eq!((named, slaves.len()), ([1, 2, 4, 8 * 9 * MAX_TEAMS as u64], MAX_TEAMS + 4));
    let web = fixture.cluster.accepted.iter().find(|report| report.slave == "web_x___1@h").expect("a report");
    assert_eq!((web.rows[0].sourcetype.as_deref(), web.rows[0].host.as_deref()), (Some("nginx"), Some("h")));
}

#[test]
fn idle_teams_send_no_empty_reports() {
    let mut fixture = Fixture::new();
    added(&mut fixture, JUST_STARTED);
    added(&mut fixture, "b{t=\"a\"} 5\n");
    fixture.send_all();

    fixture.meter().seal_teams(1, true).unwrap();
    fixture.send_all();
    assert_eq!(fixture.cluster.accepted.len(), 1);
}

#[test]
fn an_idle_team_from_an_older_agent_becomes_transient_with_one_empty_report() {
    let mut fixture = Fixture::new();
    fixture.meter().spool.commit(vec![Step::Sealed { at_ms: 1 }.for_slave(Some(&"a@h".to_owned()))]).unwrap();
    added(&mut fixture, "b{t=\"a\"} 5\n");
    for _ in 0..3 {
        fixture.meter().seal_teams(1, true).unwrap();
        fixture.send_all();
    }

    let epochs = fixture.cluster.accepted.iter().filter_map(|report| report.epoch.as_ref());
    assert_eq!(epochs.map(|epoch| epoch.starts_with("qm-transient:")).collect::<Vec<_>>(), [false, true]);
}

#[test]
fn a_returning_series_counts_its_increase_unless_it_is_known_to_reset() {
    for (setting, expected) in [("", 400_100), ("resets_when_missing = true", 800_100)] {
        let (mut fixture, counter) = (Fixture::new(), decide(&format!("{COUNTER}{setting}")).unwrap().remove(0));
        for text in ["b 0\n", "b 400000\n", "", "b 400100\n"] {
            let scrape = Scrape::parse(text, &counter.settings, 0, None).unwrap();
            fixture.meter().count_scrape(&counter, &scrape, Instant::now(), 1).unwrap();
            fixture.restart();
        }
        assert_eq!(fixture.state().pending_bytes(), expected);
    }
}

#[test]
fn two_counters_with_the_same_labels_are_a_problem_and_never_look_like_a_reset() {
    let mut fixture = Fixture::new();
    added(&mut fixture, JUST_STARTED);
    let problem = scrape_at(&mut fixture, "b{t=\"a\"} 10\nb{t=\"a\"} 50\n", 0, 0).unwrap();
    assert!(problem.contains("duplicated") && problem.ends_with("b{t=\"a\"}"), "{problem}");

    for (hours, value, bytes) in [(0, 11, 0), (0, 52, 2), (1, 12, 0), (0, 15, 3), (0, 4, 4)] {
        fixture.now_ms += hours * 3_600_000;
        assert_eq!(added(&mut fixture, &format!("b{{t=\"a\"}} {value}\n")), bytes, "{value}");
    }
}

#[test]
fn a_process_that_starts_after_the_first_attempt_counts_from_zero() {
    // The exporter's clock reads 1,000 at the scrape, which is 30 seconds of uptime after the failed attempt.
    for (start, clock_seconds, expected) in [("975", 30, 2_000), ("960", 30, 0), ("960", 3_600, 0), ("NaN", 30, 0)] {
        let mut fixture = Fixture::new();
        let now_ms = fixture.now_ms;
        fixture.meter().scrape_failed(&counter(), "refused", now_ms, Some(100_000)).unwrap();
        fixture.restart();
        fixture.meter().scrape_failed(&counter(), "refused", now_ms + 20_000, Some(120_000)).unwrap();

        fixture.now_ms += clock_seconds * 1_000;
        scrape_at(&mut fixture, &format!("b 2000\nprocess_start_time_seconds {start}\n"), 1_000, 130);
        assert_eq!(fixture.state().pending_bytes(), expected, "{start}");
    }
}

/// Returns an agent that was stopped at 2023-11-15T06:00Z for three days, during which a team sent 1,000 bytes an hour.
fn after_three_days() -> Fixture {
    let mut fixture = Fixture::new();
    added(&mut fixture, "b{t=\"a\"} 0\n");
    fixture.now_ms = 1_700_028_000_000;
    added(&mut fixture, "b{t=\"a\"} 0\n");

    fixture.restart();
    fixture.meter().configure_counters(&[counter()]).unwrap();
    fixture.now_ms += 72 * 3_600_000;
    added(&mut fixture, "b{t=\"a\"} 72000\n");
    fixture
}

#[test]
fn an_increase_is_spread_over_the_time_since_the_previous_scrape() {
    let mut fixture = after_three_days();
    fixture.send_all();

    let mut days = BTreeMap::new();
    for report in &fixture.cluster.accepted {
        *days.entry(&report.time.as_ref().unwrap()[8..10]).or_insert(0) += report.rows[0].bytes;
    }
    assert_eq!(days, BTreeMap::from([("15", 18_000), ("16", 24_000), ("17", 24_000), ("18", 6_000)]));
}

#[test]
fn the_state_stops_growing_while_names_come_and_go() {
    let mut fixture = Fixture::new();
    added(&mut fixture, JUST_STARTED);
    let mut sizes = Vec::new();
    for round in 0..25 {
        fixture.now_ms += 1_000;
        let names: Vec<String> = (0..800).map(|number| format!("b{{t=\"pr-{round:02}-{number:03}\"}} 1\n")).collect();
        added(&mut fixture, &names.concat());
        fixture.send_all();
        sizes.push((fixture.state().others.len(), fixture.state().counters[&counter().key].series.len()));
    }
    assert_eq!(sizes[15..], [(MAX_TEAMS + 800, MAX_MISSING_SERIES + 800); 10]);

    // The second team's slave was forgotten, but its series is still remembered.
    fixture.now_ms += 1_000;
    added(&mut fixture, "b{t=\"pay\"} 5000\nb{t=\"pr-20-000\"} 3\n");
    assert_eq!(fixture.meter().pending_by_slave()[1], ("pay@h".to_owned(), 5_000));
    let slaves = by_slave(&mut fixture);
    assert_eq!((slaves["pay@h"], slaves["pr-20-000@h"], slaves.len()), (5_000, 3, 20_001));

    fixture.now_ms += 2 * 86_400_000;
    added(&mut fixture, "");
    fixture.restart();
    assert_eq!((fixture.state().others.len(), fixture.state().counted_bytes), (0, 25_002));
}

#[test]
fn match_takes_lists_and_exclusions() {
    let text = "b{t=\"a\"} 1\nb{t=\"b\"} 2\nb{t=\"c\"} 4\nb 8\n";
    let table = |condition: &str| format!("{COUNTER}match.t = {condition}\n");
    for (condition, sum) in [("['a', 'c']", 5), ("{ not = 'a' }", 14), ("{ not = ['b', ''] }", 5)] {
        let scrape = Scrape::parse(text, &decide(&table(condition)).unwrap()[0].settings, 0, None).unwrap();
        assert_eq!(scrape.series.values().map(|series| series.value as u64).sum::<u64>(), sum, "{condition}");
    }
    for (other, is_disjoint) in [("'a'", true), ("['a', 'b']", false), ("{ not = 'b' }", false)] {
        assert_eq!(decide(&(table("{ not = 'a' }") + &table(other))).is_ok(), is_disjoint, "{other}");
    }
}

#[test]
fn a_removed_counter_is_forgotten() {
    let mut fixture = Fixture::new();
    added(&mut fixture, "b 1\n");
    added(&mut fixture, "b 8\n");
    fixture.meter().spool.rewrite().unwrap();
    fixture.restart();
    fixture.meter().configure_counters(&[counter()]).unwrap();
    assert_eq!(added(&mut fixture, "b 9\n"), 1);
    fixture.meter().configure_counters(&[]).unwrap();
    fixture.append("a.log", b"12");
    assert_eq!(fixture.finish(), 10);
    assert_eq!(added(&mut fixture, "b 100\n"), 0, "a counter that returns starts with a baseline");
}

#[test]
fn counters_that_cannot_work_are_rejected() {
    for (text, why) in [
        (format!("{COUNTER}{COUNTER}match = {{ a = '1' }}"), "would count twice"),
        (COUNTER.replace("'b'", "'b{a=\"1\"}'"), "use `match`"),
        (COUNTER.replace("http://", "http://me:secret@"), "must not contain credentials"),
        (COUNTER.replace("http://", ""), "invalid url"),
    ] {
        assert!(decide(&text).is_err_and(|error| error.contains(why)), "{text}");
    }
    assert!(decide(&format!("{COUNTER}match = {{ a = '1' }}\n{COUNTER}match = {{ a = '2' }}")).is_ok());
    let gauge = Scrape::parse("# TYPE b gauge\nb 1\n", &counter().settings, 0, None);
    assert_eq!(gauge, Err("the metric is a gauge, not a counter".to_owned()));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(32))]

    /// Each round adds bytes, may restart the shipper first, and may crash the agent in one of its disk operations.
    #[test]
    fn crashes_neither_lose_nor_repeat_an_increase(
        rounds in prop::collection::vec((0..3_usize, 0..1_000_u64, prop::bool::weighted(0.2), 0..4_i64), 1..20),
    ) {
        let (mut fixture, counter) = (Fixture::new(), counter());
        let (mut values, mut totals, mut started) = ([0; 3], BTreeMap::<String, u64>::new(), 1);
        scrape_at(&mut fixture, "process_start_time_seconds 1\n", 5, 5);
        for ((team, bytes, restarts, fault), time) in rounds.into_iter().zip((1..).map(|round| round * 10)) {
            if restarts {
                (values, started) = ([0; 3], time - 1);
            }
            values[team] += bytes;
            *totals.entry(format!("{team}@h")).or_default() += bytes;
            let mut text = format!("process_start_time_seconds {started}\n");
            text.extend(values.iter().enumerate().map(|(team, value)| format!("b{{t=\"{team}\"}} {value}\n")));
            let scrape = Scrape::parse(&text, &counter.settings, time * 1_000, Some(time * 1_000)).unwrap();
            fixture.faults.fail_after(fault);
            let now_ms = fixture.now_ms;
            drop(fixture.meter().count_scrape(&counter, &scrape, Instant::now(), now_ms));
            fixture.restart();
            scrape_at(&mut fixture, &text, time, time);
        }
        totals.retain(|_, bytes| *bytes > 0);
        prop_assert_eq!(by_slave(&mut fixture), totals);
    }
}

#[test]
fn an_idle_counter_does_not_look_renamed() {
    let settings = counter().settings;
    let other = "sent_bytes_total{t=\"web\"}";
    for (text, is_renamed) in [
        ("process_read_bytes_total 5\nerrors_total{t=\"web\"} 5\n".to_owned(), false),
        (format!("{other} 0\n"), false),
        (format!("{other} 5\n# TYPE {} counter\n", settings.metric), false),
        (format!("{other} 5\n"), true),
    ] {
        let scrape = Scrape::parse(&text, &settings, 0, None).unwrap();
        assert_eq!(!scrape.similar_metrics.is_empty(), is_renamed, "{text}");
    }
}
