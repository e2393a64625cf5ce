//! Fixed histories, whose bills are known exactly.

use std::fs;

use quartermaster_core::domain::rules::Rules;
use quartermaster_core::domain::state::NEWEST_RULES;
use quartermaster_simulation::Fault;
use quartermaster_testkit::world::{DAY_MS, START};
use quartermaster_types::api::Timestamp;
use serde_json::{Value, json};

use crate::books::day;
use crate::host::Setup;
use crate::logs::INDEXERS;
use crate::site::Site;
use crate::styles::{Rotation, Style};

pub(crate) fn host(name: &str, style: Style) -> Setup {
    Setup { name: name.to_owned(), logs: vec![style], ..Setup::default() }
}

/// Returns a site with one host, whose logs are created a second after midnight.
pub(crate) fn site(rules: Rules, setup: Setup) -> Site {
    let mut site = Site::new(rules, 0);
    site.pass(DAY_MS / 2 + 1_000);
    site.create_pool("web-1", "web-1");
    site.create_pool(INDEXERS, "idx*");
    site.add_host(setup);
    site
}

/// Writes 1,000 bytes at each noon, and rotates the logs a second after each midnight.
pub(crate) fn write_daily(site: &mut Site, days: u32) {
    for _ in 0..days {
        site.pass(DAY_MS / 2);
        site.hosts[0].write(1_000);
        site.pass(DAY_MS - site.cluster.now_ms() % DAY_MS + 1_000);
        site.hosts[0].rotate();
    }
}

/// Returns the bytes of all pools for each day of the host, up to today.
pub(crate) fn daily(site: &Site) -> Vec<u64> {
    let bills = site.bills();
    let days = day(START) + 1..=day(site.cluster.now_ms());
    days.map(|day| bills.values().filter_map(|days| days.get(&day)).sum()).collect()
}

#[test]
fn a_pool_gets_the_usage_of_the_host_that_it_names() {
    for (entry, is_pool_first) in [("web-1", true), ("web-1", false), ("web-*", true), ("web-*", false)] {
        let mut site = Site::new(NEWEST_RULES, 0);
        site.add_host(host("web-1", Style::PLAIN));
        if !is_pool_first {
            site.hosts[0].write(100);
            site.settle();
        }

        site.create_pool("web", entry);
        site.hosts[0].write(700);
        site.settle();
        assert_eq!(site.bills()["web"][&day(START)], 700);
    }
}

#[test]
fn an_agent_keeps_its_slave_id_if_the_host_is_renamed() {
    let mut site = site(NEWEST_RULES, host("localhost", Style::PLAIN));
    for name in ["localhost", "web-1"] {
        site.hosts[0].settings["host"] = json!(name);
        site.hosts[0].write(100);
        site.settle();
    }
    assert_eq!((site.cluster.state().slaves.len(), daily(&site)), (1, vec![200]));
}

#[test]
fn six_agents_with_the_same_host_name_lose_no_byte() {
    for name in ["localhost", "debian"] {
        let mut site = Site::new(NEWEST_RULES, 0);
        site.pass(DAY_MS);
        for _ in 0..6 {
            site.add_host(Setup { has_counter: true, ..host(name, Style::PLAIN) });
        }
        site.settle();

        for _ in 0..2 {
            for host in &mut site.hosts {
                host.write(100);
                host.path.set_lasting_faults([Some(Fault::Dropped); 3]);
                host.run(6);
            }
            site.settle();
        }
        assert_eq!(daily(&site), [2 * 6 * 200]);
        assert_eq!(site.ask("GET agents", Value::Null)["items"].as_array().unwrap().len(), 6);
    }
}

#[test]
fn daily_files_are_billed_on_their_days_after_a_holiday() {
    // A copy does not show that its log was idle in the second after midnight, so that gets one byte.
    for (style, expected) in [
        (Style::PLAIN, [1_000, 1_000, 1_000, 1_000, 1_000, 0]),
        (Style::SPLUNK, [1_000, 1_000, 1_000, 1_000, 1_000, 0]),
        (Style { rotation: Rotation::CopyTruncate, ..Style::PLAIN }, [999, 1_000, 1_000, 1_000, 1_000, 1]),
    ] {
        let mut site = site(NEWEST_RULES, host("web-1", style));
        site.settle();
        write_daily(&mut site, 5);
        site.settle();
        assert_eq!(daily(&site), expected, "{style:?}");
    }
}

#[test]
fn a_scan_that_cannot_read_a_directory_does_not_date_its_files() {
    let mut site = site(NEWEST_RULES, host("web-1", Style::PLAIN));
    site.settle();
    write_daily(&mut site, 2);

    // Unlike missing permissions, a link to itself also stops root.
    let [logs, hidden] = ["0/logs", "hidden"].map(|name| site.hosts[0].folder.path().join(name));
    fs::rename(&logs, &hidden).unwrap();
    std::os::unix::fs::symlink(&logs, &logs).unwrap();
    site.settle();
    fs::remove_file(&logs).unwrap();
    fs::rename(&hidden, &logs).unwrap();

    site.settle();
    assert_eq!(daily(&site), [1_000, 1_000, 0]);
}

#[test]
fn existing_content_never_changes_a_final_day() {
    let directory = Style { watch: "logs", ..Style::PLAIN };
    for (style, existing, expected, left_out) in [
        (Style::PLAIN, None, [0, 0, 1_000, 1_000, 1_000, 0], 2_000),
        (Style::SPLUNK, None, [0, 0, 1_000, 1_000, 1_000, 0], 2_000),
        (directory, Some("count"), [0, 0, 0, 0, 0, 5_000], 0),
        (Style::PLAIN, Some("count"), [0; 6], 0),
        (Style::SPLUNK, Some("count"), [0, 0, 1_000, 1_000, 1_000, 2_000], 0),
        (Style::SPLUNK, Some("recent"), [0, 0, 1_000, 1_000, 1_000, 0], 0),
        (directory, Some("skip"), [0; 6], 0),
    ] {
        let mut site = site(NEWEST_RULES, host("web-1", style));
        site.hosts[0].settings["existing"] = json!(existing);
        write_daily(&mut site, 5);
        site.settle();
        assert_eq!(daily(&site), expected, "{style:?}, {existing:?}");
        assert_eq!(["left_out_bytes", "set_aside_bytes"].map(|field| site.hosts[0].status(field)), [left_out, 0]);
    }
}

#[test]
fn content_from_the_millisecond_of_the_first_scan_is_existing_content() {
    for style in [Style::PLAIN, Style::SPLUNK] {
        let mut site = site(NEWEST_RULES, host("web-1", style));
        site.hosts[0].path.set_lasting_faults([Some(Fault::ConnectionRefused); 3]);
        site.hosts[0].write(700);
        site.hosts[0].run(6);
        site.pass(5 * DAY_MS);

        site.settle();
        assert_eq!((daily(&site), site.hosts[0].status("left_out_bytes")), (vec![0; 6], 700), "{style:?}");
    }
}

#[test]
fn a_script_can_report_floats_and_an_offset_without_a_colon() {
    let site = site(NEWEST_RULES, host("web-1", Style::PLAIN));
    // In UTC, this is still the previous day.
    let time = Timestamp::from_millis(site.cluster.now_ms()).0.format("%Y-%m-%dT01:15:00+0130").to_string();
    let report =
        |sequence: f64| json!({"slave": "web-1", "sequence": sequence, "time": time, "rows": [{"bytes": 1_234.0}]});

    site.ask("POST usage", report(1.0));
    site.ask("POST usage", json!({"reports": [report(1.0), report(2.0)]}));
    assert_eq!(site.bills().into_values().flatten().collect::<Vec<_>>(), [(day(START), 2_468)]);
}
