//! Tests of logs that are rotated and compressed while the agent is stopped.

use std::fs;

use quartermaster_testkit::require;

use crate::config::WatchSettings;
use crate::meter::MeasureResult;
use crate::scan::archives::Limits;
use crate::tests::fixture::{Fixture, json_lines, lines};
use crate::tests::race::operations;

const HOUR_MS: u64 = 3_600_000;

/// Returns an agent that has counted 3,500 bytes of `app.log`. It is stopped, and returns an hour later.
fn stopped(pattern: &str, settings: &WatchSettings) -> Fixture {
    let mut fixture = Fixture::watching_pattern(pattern, settings);
    fixture.append("app.log", &lines(100));
    fixture.finish();
    fixture.kill();
    fixture.now_ms += HOUR_MS;
    fixture
}

fn gaps(fixture: &mut Fixture) -> Vec<String> {
    fixture.meter().missing_data().into_iter().map(|data| data.reason).collect()
}

#[test]
fn nine_runs_of_logrotate_without_the_agent_lose_nothing() {
    require!(Program("logrotate"));
    let nginx = "daily\nmissingok\nrotate 14\ncompress\ndelaycompress\nnotifempty\ncreate 0640\nsharedscripts";
    for (directives, pattern) in [
        (nginx, "*.log"),
        (nginx, ""),
        ("rotate 14\ncreate\ncompress", "app.log"),
        ("rotate 14\ncreate\ncompress\ndateext\ndateformat -%Y%m0DAY", "*.log"),
        ("rotate 14\ncopytruncate\ncompress", "*.log"),
        ("rotate 14\ncreate\nolddir old", "*.log"),
        ("rotate 14\ncreate\ncompress\nolddir old", ""),
        ("rotate 14\ncopytruncate\ncompress\ndelaycompress\nolddir old", "*.log"),
    ] {
        let mut fixture = stopped(pattern, &WatchSettings::default());
        fs::create_dir(fixture.log("old")).unwrap();
        let mut written = 3_500;
        for day in 1..=10 {
            let text = json_lines(3 * day);
            fixture.append("app.log", &text);
            written += text.len() as u64;
            if day < 10 {
                let directives = directives.replace("DAY", &day.to_string());
                let config = format!("{} {{\n{directives}\n}}\n", fixture.log("app.log").display());
                fs::write(fixture.log("../logrotate.conf"), config).unwrap();
                fixture.shell("chmod go-w . ../logrotate.conf; logrotate --force --state ../status ../logrotate.conf");
            }
        }

        for _ in 0..2 {
            fixture.restart();
            assert_eq!(fixture.finish(), written, "{directives}, watching {pattern:?}");
            assert_eq!(gaps(&mut fixture), [""; 0]);
        }
    }
}

#[test]
fn archives_that_predate_a_watch_or_its_last_scan_do_not_count() {
    let mut fixture = Fixture::new();
    fixture.append("app.log.1", &lines(100));
    fixture.append("app.log", &lines(1));
    fixture.shell("gzip app.log.1");
    assert_eq!(fixture.finish(), 35);

    // The log has not been rotated, so even an archive with a new time is an old one.
    fixture.shell("seq 1000 | gzip >app.log.2.gz");
    assert_eq!(fixture.finish(), 35);
}

#[test]
fn generations_with_the_same_text_all_count() {
    let mut fixture = Fixture::new();
    let text = b"still alive\n".repeat(200);
    fixture.append("app.log", &text);
    fixture.finish();
    fixture.kill();
    for number in 1..=3 {
        fixture.append("app.log", &text);
        fixture.shell(&format!("mv app.log app.log-2026112{number}; gzip app.log-2026112{number}"));
    }
    fixture.restart();
    assert_eq!(fixture.finish(), 4 * 2_400);
}

#[test]
fn the_hole_in_an_archived_log_does_not_count() {
    let mut fixture = stopped("*.log", &WatchSettings::default());
    fixture.shell("gzip -c app.log >app.log.2.gz; : >app.log");
    fixture.write_at("app.log", &lines(10), 3_500);
    fixture.shell("gzip -c app.log >app.log.1.gz; : >app.log");
    fixture.restart();
    assert_eq!(fixture.finish(), 3_850);
}

#[test]
fn an_incomplete_archive_counts_once_it_is_complete_even_if_it_is_renumbered() {
    let mut fixture = stopped("*.log", &WatchSettings::default());
    fixture.append("app.log", &lines(900));
    fixture.shell("gzip <app.log >../packed; head -c 9000 ../packed >app.log.1.gz; : >app.log");
    fixture.restart();
    assert_eq!(fixture.finish(), 3_500);

    fixture.shell("tail -c +9001 ../packed >>app.log.1.gz; mv app.log.1.gz app.log.2.gz");
    fixture.restart();
    assert_eq!(fixture.finish(), 35_000);
    assert_eq!(gaps(&mut fixture), [""; 0]);
}

#[test]
fn a_large_archive_is_read_once_and_does_not_delay_other_files() {
    let mut fixture = stopped("*.log", &WatchSettings::default());
    fixture.append("app.log", &lines(19_900));
    fixture.shell("mv app.log app.log.1; gzip -1 app.log.1");
    fixture.append("app.log", &lines(1));
    fixture.restart();
    fixture.meter().limit_unpacking(Limits { per_archive: 1 << 20, per_scan: 100_000 });
    assert_eq!(fixture.measure(), MeasureResult::Unpacking);
    assert_eq!(fixture.state().pending_bytes(), 35);

    fixture.restart();
    assert_eq!(fixture.finish(), 700_035);

    // Unpacking it again would take more than one scan.
    fixture.shell("mv app.log.1.gz app.log.2.gz");
    fixture.restart();
    fixture.meter().limit_unpacking(Limits { per_archive: 1 << 20, per_scan: 1 });
    assert_eq!(fixture.measure(), MeasureResult::All);
}

#[test]
fn the_archive_of_a_log_that_is_still_open_is_not_unpacked() {
    let mut fixture = Fixture::new();
    fixture.append("app.log", &lines(100));
    fixture.finish();
    fixture.append("app.log", &lines(100));
    fixture.shell("mv app.log app.log.1; gzip app.log.1");

    fixture.meter().limit_unpacking(Limits { per_archive: 1 << 20, per_scan: 1 });
    assert_eq!(fixture.measure(), MeasureResult::All);
    assert_eq!(fixture.finish(), 7_000);
}

#[test]
fn a_dump_that_version_0_7_has_queued_does_not_count() {
    let mut fixture = stopped("", &WatchSettings::default());
    fixture.shell("seq 9000 | gzip >../packed; head -c 20 ../packed >db-20261125.sql.gz");
    fixture.restart();
    fixture.finish();

    let path = fixture.state_dir().join("archives");
    let mut queue: serde_json::Value = serde_json::from_slice(&fs::read(&path).unwrap()).unwrap();
    queue[0]["role"] = "Unknown".into();
    fs::write(path, queue.to_string()).unwrap();

    fixture.shell("tail -c +21 ../packed >>db-20261125.sql.gz");
    fixture.restart();
    assert_eq!(fixture.finish(), 3_500);
}

#[test]
fn an_archive_beyond_the_limit_is_a_gap() {
    let mut fixture = stopped("*.log", &WatchSettings::default());
    fixture.append("app.log", &lines(900));
    fixture.shell("mv app.log app.log.1; gzip app.log.1");
    fixture.restart();
    fixture.meter().limit_unpacking(Limits { per_archive: 10_000, per_scan: 1 << 20 });
    assert_eq!(fixture.finish(), 3_500);
    assert_eq!(
        gaps(&mut fixture),
        [format!("{} unpacks to more than 10000 bytes", fixture.log("app.log.1.gz").display())]
    );
}

#[test]
fn an_archive_that_counts_by_its_size_is_not_unpacked() {
    let mut fixture = stopped("", &WatchSettings { count_compressed: Some(true), ..WatchSettings::default() });
    fixture.append("app.log", &lines(100));
    fixture.shell("mv app.log app.log.1; gzip app.log.1");
    fixture.restart();
    assert_eq!(fixture.finish(), 3_500 + fs::metadata(fixture.log("app.log.1.gz")).unwrap().len());
    assert_eq!(gaps(&mut fixture), [""; 0]);
}

#[test]
fn a_subdirectory_that_does_not_continue_the_log_is_another_programs() {
    let mut fixture = stopped("*.log", &WatchSettings::default());
    fixture.shell("mkdir other; seq 1000 >other/app.log.1; seq 2000 | gzip >other/app.log.2.gz; mv app.log app.log.1");
    fixture.append("app.log", &lines(1));
    fixture.restart();
    assert_eq!(fixture.finish(), 3_535);
    assert_eq!(gaps(&mut fixture), [""; 0]);
}

#[test]
fn an_old_archive_does_not_count_while_it_is_unpacked() {
    let mut fixture = Fixture::watching_pattern("*.log", &WatchSettings::default());
    fixture.shell("seq 9000 | gzip >app.log.9.gz; : >app.log");
    fixture.make_old("app.log.9.gz");
    fixture.measure();
    for script in [": >app.log.9", "seq 3000 >>app.log.9", "seq 3001 9000 >>app.log.9", "mv app.log.9.gz app.log.10.gz"]
    {
        fixture.shell(script);
        assert_eq!(fixture.finish(), 0, "{script}");
    }
}

#[test]
fn the_scan_after_copytruncate_takes_linear_time() {
    for directory in ["", "old/"] {
        let [few, many] = [20, 200].map(|count| {
            let mut fixture = Fixture::watching_pattern("*.log", &WatchSettings::default());
            let names: Vec<String> = (0..count).map(|number| format!("service{number}.log")).collect();
            names.iter().for_each(|name| fixture.append(name, &lines(40)));
            fixture.measure();
            for name in &names {
                fixture.append(name, &lines(1));
                fixture.copy(name, &format!("{directory}{name}.1"));
                fixture.cut(name);
            }

            let before = operations();
            fixture.measure();
            assert_eq!(fixture.state().pending_bytes(), count * 41 * 35);
            operations() - before
        });
        assert!(many <= 12 * few, "{few} and {many} file operations");
    }
}

#[test]
fn a_log_that_was_listed_as_binary_loses_nothing_if_it_is_rotated_before_the_upgrade() {
    let with_nuls = |count| -> Vec<u8> {
        lines(count).into_iter().flat_map(|byte| if byte == b'\n' { vec![0, byte] } else { vec![byte] }).collect()
    };
    let [first, second, third, fourth] = [100, 80, 10, 120].map(with_nuls);
    let mut fixture = Fixture::new();
    fixture.append("app.log", &first);
    let counted = fixture.finish();

    // Version 0.14 has the same state, except that it lists the file.
    let ids: Vec<_> = fixture.state().files.keys().copied().collect();
    fixture.kill();
    let list = serde_json::json!({"binary": ids}).to_string();
    fs::write(fixture.state_dir().join(crate::scan::missing::NAME), list).unwrap();

    fixture.now_ms += HOUR_MS;
    fixture.append("app.log", &second);
    fixture.shell("mv app.log app.log.1 && gzip app.log.1");
    fixture.append("app.log", &third);
    fixture.restart();
    assert_eq!(fixture.finish(), counted + (second.len() + third.len()) as u64);
    fixture.append("app.log", &fourth);
    assert_eq!(fixture.finish(), counted + (second.len() + third.len() + fourth.len()) as u64);
}
