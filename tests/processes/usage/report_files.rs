//! Files and streams of reports, and the mistakes that `usage report` finds before it sends anything.

use quartermaster_testkit::{Command, require};
use quartermaster_types::api::Timestamp;
use serde_json::{Value, json};

use crate::cluster::outages::token;
use crate::harness::Cluster;

const DAY_MS: u64 = 86_400_000;

/// Returns the cluster's time, some days from now.
pub(super) fn time(cluster: &Cluster, days: i64) -> Timestamp {
    let now: Timestamp = cluster.view(0)["time"].as_str().expect("a time").parse().expect("a time");
    Timestamp::from_millis(now.millis().saturating_add_signed(days * DAY_MS.cast_signed()))
}

#[test]
fn a_report_that_may_be_misread_is_not_sent() {
    let cluster = Cluster::licensed(1);
    let send = |name: &str, text: String| {
        std::fs::write(cluster.path(name), text).expect("written");
        cluster.run(&format!("usage report --file {name}"))
    };
    let report = |sequence: u64, field: &str, days: i64| {
        json!({"slave": "a", "sequence": sequence, field: time(&cluster, days), "rows": [{"bytes": 1}]}).to_string()
    };

    assert_eq!(send("right.json", report(1, "time", 1)).succeeds().stderr(), "");
    send("misspelled.json", report(2, "timestamp", -1)).exits(2).prints_to_stderr(r#"unknown fields: "timestamp""#);
    send("swapped.json", report(3, "time", 0) + &report(4, "time", 90))
        .exits(2)
        .prints_to_stderr("more than two days ahead");
    send("table.csv", "slave,bytes\na,1\n".to_owned()).exits(2).prints_to_stderr("expected JSON");
    let rows = vec![json!({"bytes": 1, "source": "x".repeat(200)}); 6_000];
    send("large.json", report(5, "time", 0) + &json!({"slave": "a", "sequence": 6, "rows": rows}).to_string())
        .exits(2)
        .prints_to_stderr("report 2 has");
    assert_eq!(cluster.used("auto_generated_pool_enterprise"), 1);

    // The hint after a duplicate must not make cron send a mail.
    let repeated = send("right.json", report(1, "time", 1));
    assert_eq!(repeated.succeeds().prints("--set SIZE").stderr(), "");
    assert!(!cluster.run("usage report --file right.json -o csv").stdout().contains("--set"));
}

/// Writes some megabytes of reports of mixed sizes to a file named after their slave, and returns the sum of their rows.
fn write_reports(cluster: &Cluster, slave: &str, seed: u64) -> u64 {
    let mut random = fastrand::Rng::with_seed(seed);
    let time = time(cluster, 0);
    let mut total = 0;
    let mut text = String::new();
    for sequence in 0..random.u64(1_000..3_000) {
        let count = if random.u16(..200) == 0 { random.usize(1_000..4_000) } else { random.usize(1..8) };
        let mut row = |number| {
            let bytes = random.u64(..1_000);
            total += bytes;
            json!({"bytes": bytes, "source": format!("/var/log/{number:0150}")})
        };
        let rows: Vec<Value> = (0..count).map(&mut row).collect();
        text += &format!("{}\n", json!({"slave": slave, "sequence": sequence, "time": time, "rows": rows}));
    }

    assert!(text.len() > 2 << 20, "seed {seed} fits into two requests");
    std::fs::write(cluster.path(slave), text).expect("written");
    total
}

#[test]
fn reports_of_mixed_sizes_count_once_as_files_and_streams() {
    require!(Faketime, Program("curl"));
    let mut cluster = Cluster::licensed(1);
    cluster.token = token(&cluster, 30 * DAY_MS);
    cluster.set_clock_offset("+0");
    cluster.restart(0);

    let first_day = cluster.view(0)["day"].as_str().expect("a date").to_owned();
    let ledger: u64 =
        (0..).zip(["file", "late", "stream"]).map(|(seed, name)| write_reports(&cluster, name, seed)).sum();
    for (offset, is_first) in [("+0", true), ("+48h", false)] {
        cluster.set_clock_offset(offset);
        cluster.restart(0);

        let stream = Command::new("curl")
            .args("--silent --header Content-Type:application/x-ndjson --data-binary @stream --oauth2-bearer")
            .arg(&cluster.token)
            .arg(format!("{}/api/v1/usage", cluster.nodes[0].url()));
        cluster.in_folder(stream).run().succeeds().prints("next_report_in_ms");
        for options in ["--file file", "--late --file late"] {
            let output = cluster.run(&format!("usage report {options}"));
            if is_first {
                output.succeeds();
            }
        }

        let today = cluster.view(0)["day"].as_str().expect("a date").to_owned();
        assert_eq!(today == first_day, is_first);
        let statement = cluster.get(0, &format!("/api/v1/statement?from={first_day}&to={today}"));
        assert_eq!(statement["pools"][0]["used_bytes"], ledger, "{offset}");
    }
}
