//! `usage report`, as a site's own scripts use it.

use std::fs;

use jiff::{SignedDuration, Timestamp};
use quartermaster_testkit::{Output, require};
use serde_json::{Value, json};

use crate::harness::Cluster;

const REFUSED: i32 = 6;

/// A node whose days are numbered from its creation, which is around noon in its time zone.
struct Site {
    cluster: Cluster,
    created: Timestamp,
    first_day: String,
    today: u64,
}

impl Site {
    fn new() -> Site {
        let cluster = Cluster::licensed(1);
        let first_day = cluster.view(0)["day"].as_str().expect("a day").to_owned();
        Site { cluster, created: Timestamp::now(), first_day, today: 0 }
    }

    fn go_to(&mut self, day: u64) {
        self.today = day;
        self.cluster.kill_all();
        self.cluster.set_clock_offset(&format!("+{}", day * 86_400));
        self.cluster.start_all();
        self.cluster.wait_ready(0);
    }

    fn time(&self, hours: i64) -> Timestamp {
        self.created + SignedDuration::from_hours(hours)
    }

    fn report(&self, day: i64, options: &str) -> Output {
        let line = format!("usage report --slave db-1 --bytes 5 --time {} {options}", self.time(24 * day));
        self.cluster.command(&line).clock_offset(&format!("+{}d", self.today)).run()
    }

    fn statement(&self) -> Value {
        let line = format!("statement --from {} -o json", self.first_day);
        self.cluster.run(&line).succeeds().json()
    }

    fn billed(&self) -> Value {
        self.statement()["pools"][0]["used_bytes"].clone()
    }
}

#[test]
fn a_script_that_has_lost_its_counter_fails_and_is_named_until_it_starts_a_new_epoch() {
    require!(Faketime);

    let mut site = Site::new();
    site.report(0, "--sequence 1").succeeds().prints("accepted");
    site.go_to(2);
    assert_eq!(site.report(0, "--sequence 1").succeeds().prints("duplicate").stderr(), "");
    site.report(2, "--sequence 1").exits(REFUSED).prints_to_stderr("conflict").prints_to_stderr("a new --epoch");
    assert_eq!(site.statement()["missing_data"][0]["slave"], "db-1");
    site.cluster.run("status --all").prints("db-1");

    for status in ["accepted", "duplicate"] {
        site.report(2, "--sequence 1 --epoch rebuilt").succeeds().prints(status);
        site.cluster.run("slave list --state silent").succeeds().does_not_print("db-1");
    }
    assert_eq!(site.billed(), 10);
}

#[test]
fn a_final_day_is_billed_once_and_only_with_late() {
    require!(Faketime);

    let mut site = Site::new();
    site.report(0, "--sequence 0").succeeds();
    site.go_to(8);
    site.report(1, "--sequence 1").exits(REFUSED).prints_to_stderr("too_old").prints_to_stderr("add --late");
    site.report(-365, "--sequence 1 --late").exits(REFUSED).prints_to_stderr("too_old").does_not_print("add --late");
    site.report(7, "--report-id a").exits(REFUSED).prints_to_stderr("use --sequence");
    site.report(0, "--sequence 0 --late").succeeds().prints("duplicate");
    assert_eq!(site.billed(), 5);

    for day in 1..=7 {
        site.report(day, &format!("--sequence {day} --late")).succeeds().prints("late");
    }
    site.report(1, "--sequence 1 --late").succeeds().prints("duplicate");
    site.report(1, "--sequence 1").succeeds().prints("duplicate");
    assert_eq!(site.billed(), 40);

    // Each of these numbers leaves a gap, so the reports must be counted in their order. They take two requests.
    let reports = (0..1_500).map(
        |nth| json!({"slave": "db-2", "sequence": 2 * nth, "time": site.time(nth / 8).to_string(), "rows": [{"bytes": 1}]}),
    );
    fs::write(site.cluster.path("backlog.json"), reports.collect::<Value>().to_string()).unwrap();
    // By the real clock, these times would be days ahead.
    let backlog = site.cluster.command("usage report --file backlog.json --late").clock_offset("+8d").run();
    assert_eq!(backlog.succeeds().stderr(), "");
    assert_eq!(site.billed(), 1_540);

    // The cluster can no longer tell whether it has counted this report.
    site.cluster.run("slave forget db-1 --yes").succeeds();
    site.report(1, "--sequence 1 --late").exits(REFUSED).prints_to_stderr("forgotten");
    assert_eq!(site.billed(), 1_540);
}

#[test]
fn ignored_options_and_conflicting_reports_of_a_file_are_errors() {
    let cluster = Cluster::licensed(1);
    fs::write(cluster.path("report.json"), r#"{"slave": "db-1", "sequence": 1, "rows": [{"bytes": 5}]}"#).unwrap();
    assert_eq!(cluster.run("usage report --file report.json").succeeds().stderr(), "");

    for option in ["sequence", "epoch", "report-id", "pool", "time", "sourcetype", "host", "source", "index"] {
        let output = cluster.run(&format!("usage report --file report.json --{option} 2"));
        output.exits(2).prints_to_stderr(&format!("cannot be used with '--{option} "));
    }

    let reports = [5, 5, 6].map(|bytes| json!({"slave": "db-1", "sequence": 2, "rows": [{"bytes": bytes}]}));
    fs::write(cluster.path("report.json"), json!(reports).to_string()).unwrap();
    cluster.run("usage report --file report.json").exits(2).prints_to_stderr("reports 1 and 3 differ");
    assert_eq!(cluster.used("auto_generated_pool_enterprise"), 5);
}
