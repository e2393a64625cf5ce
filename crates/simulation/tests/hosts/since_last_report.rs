//! What a new state directory bills of the files that have changed since its predecessor's last report.

use std::fs;
use std::os::unix::fs::{MetadataExt as _, symlink};
use std::path::Path;

use quartermaster_core::domain::rules::Rules;
use quartermaster_testkit::skip;
use quartermaster_testkit::world::DAY_MS;
use tempfile::TempDir;

use crate::layouts::program::Program;
use crate::lost_state::{BOTH_RULES, without_logs};
use crate::site::Site;

impl Site {
    /// Appends lines of 50 bytes that no other file has.
    pub(crate) fn log(&mut self, name: &str, bytes: u64) {
        self.pass(1_000);
        let machine = &self.hosts[0].machine;
        let path = self.path(name);
        if !path.exists() {
            machine.create(&path);
        }
        let line = |number| format!("{:30} {number:18}\n", self.cluster.now_ms());
        machine.append(&path, (0..bytes / 50).map(line).collect::<String>().as_bytes());
        self.pass(1_000);
    }

    pub(crate) fn mkdir(&mut self, name: &str) {
        self.pass(1_000);
        self.hosts[0].machine.create_directory(&self.path(name));
    }

    /// Runs a command of the table of layouts.
    fn shell(&mut self, commands: &str) {
        let mut program = Program::new(&self.hosts[0].machine, self.path(""));
        for command in commands.split("; ") {
            self.pass(1_000);
            program.run(command);
        }
    }

    /// Changes the owners of files and directories.
    fn chown(&mut self, names: &[&str]) {
        self.pass(1_000);
        for name in names {
            self.hosts[0].machine.change_owner(&self.path(name));
        }
    }

    /// Lets a directory on another file system appear at a path. Returns `None` if the machine has only one.
    pub(crate) fn mount(&mut self, name: &str) -> Option<TempDir> {
        let volume = tempfile::tempdir().expect("a directory");
        let device = |path: &Path| fs::metadata(path).expect("a directory").dev();
        if device(volume.path()) == device(&self.path("")) {
            skip("volumes", "/dev/shm and the temporary directory are on the same file system");
            return None;
        }

        self.pass(1_000);
        self.hosts[0].machine.create_directory(volume.path());
        symlink(volume.path(), self.path(name)).expect("a link");
        Some(volume)
    }
}

/// Returns a site whose agent has reported the 5,000 bytes of `logs/app.log`, and has then lost its state.
fn reported(rules: Rules, watch: &str, prepare: impl Fn(&mut Site)) -> Site {
    let mut site = without_logs(rules);
    site.mkdir("logs");
    site.watch(watch);
    site.log("logs/app.log", 5_000);
    prepare(&mut site);
    site.settle();
    site.lose_state();
    site
}

#[test]
fn an_older_log_that_has_arrived_since_the_last_report_is_billed_and_listed() {
    for rules in BOTH_RULES {
        for (name, is_moved) in [("job.log", true), ("web2-2026-11-25.log", true), ("web2-2026-11-25.log", false)] {
            let mut site = reported(rules, "logs/*.log", |site| site.log("job.log", 2_000));
            let path = format!("logs/{name}");
            site.shell(&format!("{} job.log {path}", if is_moved { "mv" } else { "cp" }));
            if !is_moved {
                site.hosts[0].machine.copy_modification_time(&site.path("job.log"), &site.path(&path));
            }
            site.settle();
            assert_eq!((site.total(), site.overlaps()), (7_000, vec![2_000]), "{name}, {is_moved}");
        }
    }
}

#[test]
fn a_log_that_spans_the_last_report_and_is_then_moved_in_is_billed_in_full() {
    for rules in BOTH_RULES {
        let mut site = reported(rules, "logs/*.log", |site| site.log("job.log", 2_000));
        site.log("job.log", 50);
        site.shell("mv job.log logs/job.log");
        site.settle();
        assert_eq!((site.total(), site.overlaps()), (7_050, vec![2_050]));
    }
}

#[test]
fn containers_of_one_image_and_name_are_billed_for_their_own_volumes() {
    for rules in BOTH_RULES {
        let mut site = without_logs(rules);
        site.mkdir("logs");
        site.watch("logs/*/*.log");
        let (Some(_first), Some(_second)) = (site.mount("logs/app"), site.mount("other")) else { return };
        site.log("logs/app/app.log", 5_000);
        site.log("other/app.log", 2_000);
        site.settle();

        site.lose_state();
        fs::rename(site.path("other"), site.path("logs/app")).unwrap();
        site.settle();
        assert_eq!((site.total(), site.overlaps()), (7_000, vec![2_000]));
    }
}

#[test]
fn a_rotation_or_a_new_owner_makes_no_log_look_new() {
    for rules in BOTH_RULES {
        for watch in ["logs", "logs/*.log"] {
            for (rotation, owned) in [
                ("", &["logs/app.log", "logs/idle.log", "logs"][..]),
                ("", &["logs/idle.log"]),
                ("mv logs/app.log logs/app.log.1; empty logs/app.log", &[]),
                ("mv logs/app.log logs/app.log.1", &[]),
                ("mv logs/app.log logs/app.log.old; empty logs/app.log", &[]),
                ("mv logs/app.log logs/app-1.log; empty logs/app.log", &[]),
                ("mv logs/app.log logs/app-2026-11-25.log; empty logs/app.log", &[]),
                ("mv logs/app.log logs/old/app-2026-11-25.log; empty logs/app.log", &[]),
                ("mv logs/app.log logs/app.log.1; empty logs/app.log; gzip logs/app.log.1", &[]),
                ("mv logs/app.log logs/app.log.1; empty logs/app.log", &["logs/app.log.1", "logs/idle.log", "logs"]),
            ] {
                let mut site = reported(rules, watch, |site| site.log("logs/idle.log", 2_000));
                if !rotation.is_empty() {
                    site.shell(rotation);
                }
                site.chown(owned);
                site.settle();
                assert_eq!((site.total(), site.overlaps()), (7_000, vec![]), "{watch}: {rotation}, {owned:?}");
                assert_eq!(site.missing_data("web-1"), [""; 0], "{watch}: {rotation}");
            }
        }
    }
}

#[test]
fn the_estimate_for_a_grown_log_starts_at_its_newest_rotation() {
    for rules in BOTH_RULES {
        for (rotation, estimate) in [
            // The log has 2,000 bytes, and half of the time since it was emptied follows the report.
            ("cp logs/app.log logs/app.log.1; empty logs/app.log; gzip logs/app.log.1", 1_000),
            ("pack logs/app.log logs/app.log.1.gz; empty logs/app.log", 1_000),
            // These leave the log's content in place. Of its 20 days and 7,000 bytes, 6 hours follow the report.
            ("cp logs/app.log logs/app.log.1; gzip logs/app.log.1", 7_000 / 80),
            ("pack logs/app.log logs/app.log.1.gz", 7_000 / 80),
        ] {
            let mut site = without_logs(rules);
            site.mkdir("logs");
            site.watch("logs/*.log");
            site.log("logs/app.log", 5_000);
            site.settle();
            site.pass(20 * DAY_MS - DAY_MS / 2);
            site.shell(rotation);
            site.pass(DAY_MS / 4);
            site.log("logs/app.log", 1_000);
            site.settle();

            site.lose_state();
            site.pass(DAY_MS / 4);
            site.log("logs/app.log", 1_000);
            site.settle();
            let billed = site.total() - 6_000;
            assert!(billed.abs_diff(estimate) <= 2, "{rotation}: {billed}");
            assert_eq!(site.overlaps().iter().sum::<u64>(), billed, "{rotation}");
            assert_eq!(site.missing_data("web-1"), [""; 0], "{rotation}");
        }
    }
}

#[test]
fn an_archive_that_is_newer_than_the_last_report_is_a_gap() {
    for rules in BOTH_RULES {
        for (commands, is_gap) in [
            ("write logs/app.log; mv logs/app.log logs/app.log.1; empty logs/app.log; gzip logs/app.log.1", true),
            ("write logs/app.log; mv logs/app.log logs/app.log.1; empty logs/app.log; xz logs/app.log.1", true),
            ("write logs/app.log; mv logs/app.log logs/app.log.1; gzip logs/app.log.1", true),
            ("write logs/app.log; cp logs/app.log logs/app.log.1; empty logs/app.log; gzip logs/app.log.1", true),
            ("write logs/job-17.log; gzip logs/job-17.log", true),
            ("pack logs/app.log logs/app.log.1.gz", false),
            ("other db distinct; pack db logs/db-20261125.sql.gz", false),
            ("other logs/btmp.1 binary; empty logs/btmp; gzip logs/btmp.1", false),
        ] {
            let mut site = reported(rules, "logs", |_| {});
            site.shell(commands);
            site.settle();
            assert_eq!(site.total(), 5_000, "{commands}");
            assert_eq!(site.missing_data("web-1"), Vec::from_iter(is_gap.then_some("gap")), "{commands}");
        }
    }
}
