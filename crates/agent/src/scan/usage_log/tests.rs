//! Tests with generated license usage logs: each line counts exactly once, for its indexer and in its quarter of an
//! hour.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::fs;
use std::time::Instant;

use chrono::{DateTime, FixedOffset};

use crate::config::{AgentSettings, Existing, WatchFormat, WatchSettings};
use crate::dating::SLOT_MS;
use crate::meter::MeasureResult;
use crate::tests::fixture::{Fixture, text};

const LOG: &str = "license_usage.log";
const MINUTE: u64 = 60_000;

/// Writes the log of a license master, and knows its sums.
struct Master {
    indexers: u64,
    /// How many lines there are for each indexer and minute.
    series: u64,
    now_ms: u64,
    random: u64,
    /// Bytes by indexer and quarter of an hour.
    sums: BTreeMap<(String, u64), u64>,
}

impl Master {
    fn new(indexers: u64, series: u64, now_ms: u64) -> Master {
        Master { indexers, series, now_ms, random: 1, sums: BTreeMap::new() }
    }

    /// Returns the lines of the next few minutes.
    fn minutes(&mut self, minutes: u64) -> String {
        let mut lines = String::new();
        let zone = FixedOffset::east_opt(3_600).expect("a zone");
        for _ in 0..minutes {
            self.now_ms += MINUTE;
            let at = DateTime::from_timestamp_millis(self.now_ms.cast_signed()).expect("a time").with_timezone(&zone);
            let at = at.format("%m-%d-%Y %H:%M:%S%.3f %z");
            for indexer in 0..self.indexers {
                let guid = format!("6A4D2A0C-5F0E-4B1B-9C3E-{indexer:012}");
                for series in 0..self.series {
                    self.random = self.random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
                    let bytes = self.random >> 40;
                    *self.sums.entry((guid.clone(), self.now_ms / SLOT_MS)).or_default() += bytes;
                    let source = if series == 0 { String::new() } else { format!("/var/log/{series}.log") };
                    writeln!(
                        lines,
                        "{at} INFO  LicenseUsage - type=Usage s=\"{source}\" st=\"syslog\" h=\"\" o=\"\" idx=\"main\" \
                         i=\"{guid}\" pool=\"auto\" b={bytes} poolsz=53687091200"
                    )
                    .expect("written");
                }
            }
            writeln!(lines, "{at} INFO  LicenseUsage - type=RolloverSummary pool=\"auto\" b=17 x=1").expect("written");
        }
        lines
    }

    fn total(&self) -> u64 {
        self.sums.values().sum()
    }
}

fn fixture(existing: Existing) -> Fixture {
    Fixture::watching(|logs| {
        let path = text(&logs.join(LOG));
        let format = Some(WatchFormat::LicenseUsage);
        vec![WatchSettings { path, format, existing: Some(existing), ..WatchSettings::default() }]
    })
}

/// Returns the counted bytes by indexer and quarter of an hour.
fn counted(fixture: &Fixture) -> BTreeMap<(String, u64), u64> {
    let mut sums = BTreeMap::new();
    for report in &fixture.cluster.accepted {
        let time = report.time.as_ref().map(|time| DateTime::parse_from_rfc3339(time).expect("a time"));
        let slot = time.map_or(0, |time| time.timestamp_millis().cast_unsigned() / SLOT_MS);
        let bytes: u64 = report.rows.iter().map(|row| row.bytes).sum();
        if bytes > 0 {
            *sums.entry((report.slave.clone(), slot)).or_default() += bytes;
        }
    }
    sums
}

#[test]
fn a_usage_log_watch_rejects_label_settings() {
    let watch = WatchSettings { path: "/a".to_owned(), format: Some(WatchFormat::LicenseUsage), ..Default::default() };
    let named = WatchSettings { host: Some("h".to_owned()), ..watch.clone() };
    for (watch, is_good) in [(watch, true), (named, false)] {
        let settings = AgentSettings { state_dir: Some("/d".into()), watch: vec![watch], ..Default::default() };
        assert_eq!(settings.decide().is_ok(), is_good);
    }
}

#[test]
fn every_line_counts_once_for_its_indexer_and_at_its_time() {
    let mut fixture = fixture(Existing::Count);
    let mut master = Master::new(5, 3, fixture.now_ms - 300 * MINUTE);
    for round in 0..6 {
        let lines = master.minutes(50);
        // A scan may see half a line.
        let (first, second) = lines.split_at(lines.len() / 2);
        fixture.append(LOG, first.as_bytes());
        fixture.measure();
        if round % 2 == 1 {
            // A full log is renamed, and somebody keeps a copy.
            fixture.append(LOG, second.as_bytes());
            fixture.rename(LOG, &format!("{LOG}.{round}"));
            let copy = fixture.log(&format!("{LOG}.{round}"));
            fs::copy(&copy, copy.with_extension("copy")).expect("copied");
        } else {
            fixture.append(LOG, second.as_bytes());
        }
        if round == 3 {
            fixture.restart();
        }
        fixture.finish();
    }
    assert_eq!(counted(&fixture), master.sums);
    let first = fixture.cluster.accepted.iter().find(|report| !report.rows.is_empty()).expect("a report");
    let row = first.rows.last().expect("a row");
    assert_eq!(
        (row.sourcetype.as_deref(), row.index.as_deref(), row.host.as_deref()),
        (Some("syslog"), Some("main"), None)
    );
}

#[test]
fn a_crash_at_any_step_neither_loses_nor_repeats_a_line() {
    for steps in 1..12 {
        let mut fixture = fixture(Existing::Count);
        let mut master = Master::new(2, 2, fixture.now_ms - 20 * MINUTE);
        for _ in 0..2 {
            fixture.append(LOG, master.minutes(10).as_bytes());
            fixture.faults.fail_after(steps);
            let now = fixture.now_ms;
            if fixture.meter().measure(now).is_ok()
                && let Ok(batch) = fixture.meter().begin_sending()
            {
                let answer = fixture.cluster.take(&batch.reports);
                drop(fixture.meter().handle_response(&batch, &answer, now));
            }
            fixture.restart();
        }
        fixture.finish();
        assert_eq!(counted(&fixture), master.sums, "crashed at step {steps}");
    }
}

#[test]
fn existing_lines_can_be_skipped_and_old_ones_count_on_the_open_day() {
    let mut skipping = fixture(Existing::Skip);
    let mut master = Master::new(2, 1, skipping.now_ms - 10 * MINUTE);
    skipping.append(LOG, master.minutes(5).as_bytes());
    skipping.finish();
    assert_eq!(skipping.cluster.bytes(), 0);
    master.sums.clear();
    skipping.append(LOG, master.minutes(5).as_bytes());
    skipping.finish();
    assert_eq!(counted(&skipping), master.sums);

    let mut fixture = fixture(Existing::Count);
    let mut master = Master::new(2, 1, fixture.now_ms - 30 * 24 * 60 * MINUTE);
    fixture.append(LOG, master.minutes(1_000).as_bytes());
    assert_eq!(fixture.finish(), master.total());
    assert!(fixture.cluster.accepted.iter().all(|report| report.time.is_none() || report.rows.is_empty()));
}

#[test]
fn no_edit_of_the_file_counts_a_line_again_or_hides_a_later_one() {
    type Edit = fn(&[&str]) -> String;
    let edits: [(&str, Edit); 10] = [
        ("first line deleted", |lines| lines[1..].concat()),
        ("first half deleted", |lines| lines[lines.len() / 2..].concat()),
        ("middle deleted", |lines| [&lines[..3], &lines[20..]].concat().concat()),
        ("older state", |lines| lines[..10].concat()),
        ("emptied", |_| String::new()),
        ("one indexer", |lines| lines.iter().filter(|line| line.contains("000000000001")).copied().collect()),
        ("saved on Windows", |lines| format!("\u{feff}{}", lines.concat().replace('\n', "\r\n"))),
        ("doubled", |lines| lines.concat().repeat(2)),
        ("last minutes again", |lines| lines.concat() + &lines[lines.len() - 20..].concat()),
        ("header added", |lines| format!("# exported\n{}", lines.concat())),
    ];
    for (what, edit) in edits {
        for (target, keeps_a_copy) in [(LOG, false), (LOG, true), ("license_usage.log.tail", false)] {
            let mut fixture = fixture(Existing::Count);
            let mut master = Master::new(2, 3, fixture.now_ms - 100 * MINUTE);
            let mut lines = master.minutes(10);
            fixture.append(LOG, lines.as_bytes());
            fixture.finish();
            if keeps_a_copy {
                let unread = master.minutes(1);
                lines += &unread;
                fs::write(fixture.log("license_usage.log.bak"), &lines).expect("written");
            }
            fs::write(fixture.log(target), edit(&lines.split_inclusive('\n').collect::<Vec<_>>())).expect("written");
            for _ in 0..2 {
                fixture.finish();
                fixture.restart();
                fixture.append(LOG, master.minutes(2).as_bytes());
            }
            fixture.finish();
            assert_eq!(counted(&fixture), master.sums, "{what}, as {target}, copy: {keeps_a_copy}");
        }
    }
}

#[test]
fn lines_count_after_the_masters_clock_was_set_back_and_of_another_master() {
    let mut fixture = fixture(Existing::Count);
    let mut master = Master::new(2, 2, fixture.now_ms - 200 * MINUTE);
    for (round, back) in [0, 0, 45, 0].into_iter().enumerate() {
        master.now_ms -= back * MINUTE;
        fixture.append(LOG, master.minutes(if round < 2 { 30 } else { 5 }).as_bytes());
        fixture.finish();
        if round % 2 == 0 {
            fixture.rename(LOG, &format!("{LOG}.{round}"));
        }
    }
    assert_eq!(counted(&fixture), master.sums);
    let mut other = Master::new(1, 1, fixture.now_ms - 195 * MINUTE);
    fixture.append("license_usage.log.other", other.minutes(9).replace("6A4D2A0C", "11111111").as_bytes());
    assert_eq!(fixture.finish(), master.total() + other.total());
}

#[test]
fn repeated_lines_count_once_after_many_lines_that_are_out_of_order() {
    for count in [50, 500] {
        let mut fixture = fixture(Existing::Count);
        let mut master = Master::new(1, 1, fixture.now_ms - 600 * MINUTE);
        let mut lines = Vec::new();
        for number in 0..count {
            if number % 5 == 2 {
                master.now_ms -= MINUTE + 3_000;
            }
            lines.push(master.minutes(1));
        }

        fixture.append(LOG, (lines.concat() + &lines[20..30].concat()).as_bytes());
        assert_eq!(fixture.finish(), master.total(), "{count} lines");
    }
}

#[test]
fn a_first_line_without_a_time_hides_no_older_log() {
    let mut fixture = fixture(Existing::Count);
    let mut master = Master::new(1, 1, fixture.now_ms - 100 * MINUTE);
    fixture.append("license_usage.log.1", master.minutes(5).as_bytes());
    fixture.append(LOG, format!("?{}", master.minutes(5)).as_bytes());
    assert_eq!(fixture.finish(), master.total());
}

#[test]
fn recent_skips_old_lines_only_at_the_first_start() {
    const DAY: u64 = 24 * 60 * MINUTE;
    let mut fixture = fixture(Existing::Recent);
    let mut master = Master::new(2, 1, fixture.now_ms - 3 * DAY - 30 * MINUTE - 1);
    fixture.append(LOG, master.minutes(30).as_bytes());
    master.sums.clear();
    fixture.append(LOG, master.minutes(30).as_bytes());
    fixture.finish();
    assert_eq!(counted(&fixture), master.sums);
    fixture.append(LOG, master.minutes(30).as_bytes());
    fixture.now_ms += 30 * DAY;
    fixture.restart();
    assert_eq!(fixture.finish(), master.total());
}

/// `QM_USAGE_DAYS=30` measures how long a month takes.
#[test]
fn a_log_of_fifty_indexers_equals_its_sums() {
    let minutes = std::env::var("QM_USAGE_DAYS").map_or(60, |days| days.parse::<u64>().expect("a number") * 24 * 60);
    let mut fixture = fixture(Existing::Count);
    let mut master = Master::new(50, 3, fixture.now_ms - minutes * MINUTE);
    for _ in 0..minutes / 60 {
        fixture.append(LOG, master.minutes(60).as_bytes());
    }
    let begin = Instant::now();
    while fixture.measure() != MeasureResult::All {
        fixture.send_all();
    }
    assert_eq!(fixture.finish(), master.total());
    eprintln!("{minutes} minutes of usage: {:?}", begin.elapsed());
}

#[test]
fn a_log_that_is_no_longer_written_keeps_no_indexer_alive() {
    let mut fixture = fixture(Existing::Count);
    let mut master = Master::new(1, 1, fixture.now_ms - 10 * MINUTE);
    fixture.append(LOG, master.minutes(5).as_bytes());
    fixture.finish();

    for (hours, empty_reports) in [(25, 1), (27, 0)] {
        let now_ms = crate::machine::now_ms() + hours * 60 * MINUTE;
        fixture.now_ms = now_ms;
        fixture.finish();
        fixture.meter().seal_indexers(now_ms).unwrap();
        let sealed: usize = fixture.state().others.values().map(|indexer| indexer.sealed.len()).sum();
        assert_eq!(sealed, empty_reports, "after {hours} hours");
    }
}
