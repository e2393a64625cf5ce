//! The mistakes that `usage report` finds before it sends anything.

use quartermaster_types::api::Timestamp;
use serde_json::json;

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
    assert_eq!(cluster.used("auto_generated_pool_enterprise"), 1);

    // The hint after a duplicate must not make cron send a mail.
    let repeated = send("right.json", report(1, "time", 1));
    assert_eq!(repeated.succeeds().prints("--set SIZE").stderr(), "");
    assert!(!cluster.run("usage report --file right.json -o csv").stdout().contains("--set"));
}
