//! The data behind the operator's overview: hourly usage, members, audit records and previews.

use quartermaster_testkit::wait_for;
use serde_json::Value;

use crate::harness::Cluster;

fn list(value: &Value) -> Vec<Value> {
    value.as_array().expect("a list").clone()
}

#[test]
fn every_node_serves_hourly_usage_audit_records_and_disk_status_after_a_restart() {
    let mut cluster = Cluster::licensed(2);
    cluster.report("A", 5);
    cluster.restart(1);
    cluster.report("A", 7);
    cluster.run("pool create web --quota 1MB --slave b,c").succeeds();
    for node in 0..2 {
        let hours = list(&cluster.get(node, "/api/v1/usage/hours")["hours"]);
        assert_eq!(hours.iter().filter_map(|hour| hour["stacks"]["enterprise"].as_u64()).sum::<u64>(), 12);
        wait_for("the audit records and the status of all members", || {
            let mut audit = list(&cluster.get(node, "/api/v1/journal")["records"]);
            audit.retain(|record| record["class"] == "audit");
            let found = list(&cluster.get(node, "/api/v1/journal?audit=true&from=2020-01-01")["records"]);
            let members = list(&cluster.view(node)["members"]);
            let is_known = |member: &Value| {
                let [free, total] = ["disk_free_bytes", "disk_total_bytes"].map(|field| member[field].as_u64());
                free.is_some() && free <= total && member["behind_records"] == 0
            };
            if found == audit && members.iter().all(is_known) { Ok(()) } else { Err(format!("{found:?} {members:?}")) }
        });
    }
    let beyond = cluster.get(0, &format!("/api/v1/journal?after={}", u64::MAX));
    assert!(list(&beyond["records"]).is_empty());
    let preview = cluster.run("--dry-run pool edit web --quota 2MB --slave c,d,e,f");
    let words = preview.stderr().split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(
        words.contains("pool web quota_bytes 1 MB 2 MB (+1 MB) pool web slaves b and 1 more d,e and 2 more"),
        "{words}"
    );
}
