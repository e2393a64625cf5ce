//! What is billed after an agent's state was deleted or restored, and for the agents that only look like that.

use std::fs;
use std::path::{Path, PathBuf};

use fastrand::Rng;
use quartermaster_core::domain::rules::Rules;
use quartermaster_core::domain::state::{NEWEST_RULES, OLDEST_SERVED_RULES};
use quartermaster_testkit::for_each_seed;
use quartermaster_testkit::world::{DAY_MS, START};
use quartermaster_types::api::Timestamp;
use serde_json::{Value, json};

use crate::host::Setup;
use crate::scenarios::{daily, host, site, write_daily};
use crate::site::Site;
use crate::styles::{Rotation, Style};

pub(crate) const BOTH_RULES: [Rules; 2] = [OLDEST_SERVED_RULES, NEWEST_RULES];

impl Site {
    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.hosts[0].folder.path().join(name)
    }

    pub(crate) fn lose_state(&mut self) {
        self.hosts[0].kill();
        fs::remove_dir_all(self.path("state")).expect("the agent has run");
    }

    pub(crate) fn total(&self) -> u64 {
        daily(self).iter().sum()
    }

    /// Returns the bytes of each day that may have been counted twice.
    pub(crate) fn overlaps(&self) -> Vec<u64> {
        let first_day = Timestamp::from_millis(START).0.date_naive();
        let statement = self.ask(&format!("GET statement?from={first_day}"), Value::Null);
        let overlaps = statement["possible_overlaps"].as_array().into_iter().flatten();
        overlaps.map(|overlap| overlap["bytes"].as_u64().expect("a number")).collect()
    }

    /// Creates a directory with a log that no other resembles.
    fn create_job(&mut self, directory: &str, bytes: usize) {
        self.pass(1_000);
        let machine = &self.hosts[0].machine;
        let log = self.path(directory).join("job.log");
        machine.create_directory(&self.path(directory));
        machine.create(&log);
        machine.append(&log, &directory.bytes().cycle().take(bytes).collect::<Vec<_>>());
        self.pass(1_000);
    }

    pub(crate) fn watch(&mut self, directory: &str) {
        self.hosts[0].settings["watch"] = json!([{"path": self.path(directory)}]);
    }
}

pub(crate) fn without_logs(rules: Rules) -> Site {
    site(rules, Setup { name: "web-1".to_owned(), names_slave: true, ..Setup::default() })
}

/// Writes 1,000 bytes to the same file on each day, and runs the agent after each write.
fn append_daily(site: &mut Site, days: u32) {
    for _ in 0..days {
        site.pass(DAY_MS);
        site.hosts[0].write(1_000);
        site.settle();
    }
}

fn copy_directory(from: &Path, to: &Path) {
    fs::create_dir(to).expect("a directory");
    for entry in fs::read_dir(from).expect("the agent has run") {
        let entry = entry.expect("a file");
        fs::copy(entry.path(), to.join(entry.file_name())).expect("a copy");
    }
}

#[test]
fn jobs_that_share_a_slave_or_a_host_are_billed_in_full() {
    for rules in BOTH_RULES {
        for (second_host, second_directory) in [("node-2", "second"), ("node-1", "second"), ("node-2", "first")] {
            let mut site = without_logs(rules);
            site.create_job("first", 700);
            site.create_job("second", 300);
            for (host, directory) in [("node-1", "first"), (second_host, second_directory)] {
                // Machines from one disk image have equal directories, and differ only in their names and ids.
                site.hosts[0].machine.id.replace(host.to_owned());
                site.hosts[0].settings["host"] = json!(host);
                site.watch(directory);
                site.settle();
                site.lose_state();
            }

            let second_bytes = if second_directory == "first" { 700 } else { 300 };
            assert_eq!(site.total(), 700 + second_bytes);
            assert_eq!(site.overlaps(), [0; 0]);
        }
    }
}

#[test]
fn containers_with_equal_names_and_paths_are_billed_in_full_and_listed() {
    for rules in BOTH_RULES {
        let mut site = without_logs(rules);
        site.create_job("logs", 700);
        site.create_job("other", 300);
        site.watch("logs");
        site.settle();

        site.lose_state();
        fs::rename(site.path("logs"), site.path("gone")).unwrap();
        fs::rename(site.path("other"), site.path("logs")).unwrap();
        site.settle();
        assert_eq!((site.total(), site.overlaps()), (1_000, vec![300]));
    }
}

#[test]
fn agents_that_divide_a_directory_are_billed_in_full() {
    let mut site = without_logs(NEWEST_RULES);
    site.create_job("logs/a", 700);
    site.create_job("logs/b", 300);
    site.hosts[0].machine.create_directory(&site.path("logs"));
    site.watch("logs");
    for excluded in ["logs/a/*", "logs/b/*"] {
        site.hosts[0].settings["watch"][0]["exclude"] = json!([site.path(excluded)]);
        site.settle();
        site.lose_state();
    }
    assert_eq!(site.total(), 1_000);
}

#[test]
fn an_old_file_that_is_copied_in_after_the_last_report_is_billed() {
    let mut site = without_logs(NEWEST_RULES);
    site.create_job("elsewhere", 300);
    site.create_job("logs", 700);
    site.watch("logs");
    site.settle();

    site.lose_state();
    let (machine, copy) = (site.hosts[0].machine.clone(), site.path("logs/copy.log"));
    machine.create(&copy);
    machine.append(&copy, &fs::read(site.path("elsewhere/job.log")).unwrap());
    machine.copy_modification_time(&site.path("elsewhere/job.log"), &copy);
    site.settle();
    assert_eq!((site.total(), site.overlaps()), (1_000, vec![300]));
}

#[test]
fn a_new_state_bills_nothing_again() {
    for rules in BOTH_RULES {
        for (style, existing) in
            [Style::PLAIN, Style::SPLUNK].into_iter().flat_map(|it| [(it, None), (it, Some("count"))])
        {
            let mut site = site(rules, host("web-1", style));
            site.hosts[0].settings["existing"] = json!(existing);
            append_daily(&mut site, 5);

            for is_service in [false, true] {
                site.lose_state();
                site.hosts[0].setup.is_service = is_service;
                site.settle();
                assert_eq!((site.total(), site.overlaps()), (5_000, vec![]), "{style:?}, {existing:?}");
            }
            append_daily(&mut site, 1);
            assert_eq!(site.total(), 6_000);
        }
    }
}

#[test]
fn files_and_lines_that_are_newer_than_the_last_report_are_billed_on_their_days() {
    for style in [Style::PLAIN, Style::SPLUNK] {
        let mut site = site(NEWEST_RULES, host("web-1", style));
        site.hosts[0].write(100);
        site.settle();

        site.lose_state();
        site.hosts[0].rotate();
        write_daily(&mut site, 5);
        site.settle();
        assert_eq!((daily(&site), site.overlaps()), (vec![1_100, 1_000, 1_000, 1_000, 1_000, 0], vec![]), "{style:?}");
    }
}

#[test]
fn a_file_that_has_grown_since_the_last_report_is_split_and_listed() {
    for rules in BOTH_RULES {
        let mut site = site(rules, host("web-1", Style::PLAIN));
        site.pass(DAY_MS / 4);
        site.hosts[0].write(6_000);
        site.settle();

        // The last quarter of the file's life gets a quarter of its size, although only 1,000 bytes are new.
        site.lose_state();
        site.pass(DAY_MS / 12);
        site.hosts[0].write(1_000);
        site.settle();
        let estimate = site.total() - 6_000;
        assert!(estimate.abs_diff(7_000 / 4) <= 1, "{estimate}");
        assert_eq!(site.overlaps(), [estimate]);

        let statement = site.ask("GET statement?period=recent", Value::Null);
        let problem = statement["tasks"][0]["problem"].as_str().unwrap();
        assert!(problem.contains("may be counted twice") && problem.contains("too low"), "{problem}");
    }
}

#[test]
fn without_an_answer_existing_content_is_billed_and_listed() {
    for rules in BOTH_RULES {
        let mut site = site(rules, host("web-1", Style::PLAIN));
        site.hosts[0].write(500);
        site.settle();

        site.lose_state();
        site.cluster.stop();
        site.hosts[0].run(60);
        site.settle();
        assert_eq!((site.total(), site.overlaps()), (1_000, vec![500]));
    }
}

#[test]
fn the_hash_follows_a_new_watch_and_a_new_directory() {
    for is_service in [false, true] {
        // An agent without watches has an epoch without a hash, like one of an earlier version.
        let mut site = without_logs(NEWEST_RULES);
        site.hosts[0].settings["counter"] = json!([{"url": "http://127.0.0.1:1/metrics", "metric": "log_bytes_total"}]);
        site.hosts[0].setup.is_service = true;
        site.settle();

        site.hosts[0].settings["counter"] = json!([]);
        site.hosts[0].setup.is_service = is_service;
        site.watch("logs");
        site.hosts[0].run(150);
        site.create_job("logs", 700);
        site.hosts[0].run(150);
        assert_eq!(site.total(), 700);

        site.lose_state();
        site.settle();
        assert_eq!((site.total(), site.overlaps()), (700, vec![]));
    }
}

#[test]
fn a_directory_that_is_recreated_for_each_run_does_not_use_up_the_epochs() {
    let mut site = without_logs(NEWEST_RULES);
    site.watch("logs");
    for job in 0..20 {
        site.create_job(&format!("job {job}"), 100);
        _ = fs::rename(site.path("logs"), site.path(&format!("old {job}")));
        fs::rename(site.path(&format!("job {job}")), site.path("logs")).unwrap();
        site.settle();
    }
    assert_eq!(site.total(), 2_000);
    assert_eq!(site.cluster.state().slaves.get("web-1").unwrap().epochs.len(), 2);
}

#[test]
fn a_restored_state_lists_what_it_bills_again() {
    for rules in BOTH_RULES {
        for changes_watches in [false, true] {
            let mut site = site(rules, host("web-1", Style::PLAIN));
            append_daily(&mut site, 2);
            copy_directory(&site.path("state"), &site.path("backup"));
            append_daily(&mut site, 3);

            site.lose_state();
            copy_directory(&site.path("backup"), &site.path("state"));
            if changes_watches {
                let unused = json!({"path": site.path("unused.log")});
                site.hosts[0].settings["watch"].as_array_mut().unwrap().push(unused);
            }
            site.settle();
            assert_eq!((site.total(), site.overlaps().iter().sum()), (8_000, 3_000));
        }
    }
}

#[test]
fn a_clone_with_another_name_is_no_restored_state() {
    for first in [0, 1] {
        let mut site = site(NEWEST_RULES, host("web-1", Style::PLAIN));
        append_daily(&mut site, 1);
        site.add_host(host("web-2", Style::PLAIN));
        copy_directory(&site.path("state"), &site.hosts[1].folder.path().join("state"));

        for index in [first, 1 - first, first] {
            site.hosts[index].write(100);
            assert_eq!(site.hosts[index].run(60), Some(Ok(())));
        }
        assert_eq!((site.total(), site.overlaps()), (1_300, vec![]));
    }
}

#[test]
fn losing_a_state_that_has_reported_everything_adds_only_listed_bytes() {
    for_each_seed("--test hosts", 0..30, |seed| {
        let [kept, lost] = [false, true].map(|loses_state| {
            let mut random = Rng::with_seed(seed);
            let style = if seed % 5 == 0 { Style::SPLUNK } else { Style::random(&mut random) };
            let mut site = site(BOTH_RULES[random.usize(..2)], host("web-1", style));
            site.settle();

            for _ in 0..random.u8(2..8) {
                site.pass(random.u64(1_000..2 * DAY_MS));
                site.hosts[0].write(random.u64(200..3_000));
                site.settle();
                if random.bool() {
                    site.hosts[0].rotate();
                    site.settle();
                }
                if random.bool() && loses_state {
                    site.lose_state();
                }
                site.settle();
            }

            // The copy that `copytruncate` makes is younger than its content, so it looks as if it had grown.
            let overlap: u64 = site.overlaps().iter().sum();
            assert!(overlap == 0 || (loses_state && style.rotation == Rotation::CopyTruncate), "{style:?}: {overlap}");
            site.total() - overlap
        });
        assert_eq!(lost, kept);
    });
}
