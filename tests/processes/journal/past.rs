//! `--at` and `journal explain` against a real node.

use crate::harness::Cluster;

#[test]
fn as_of_queries_show_earlier_state_and_print_its_time() {
    let mut cluster = Cluster::licensed(1);
    cluster.report("s1", 100);
    let then = cluster.view(0)["applied_seq"].to_string();
    cluster.report("s1", 11);
    let as_of = |line: &str| cluster.run(&format!("{line} --at {then}"));
    assert_eq!(as_of("slave show s1 -o json").json()["used_bytes"], 100);
    assert_eq!(as_of("journal tail -n 1 -o json").json()["seq"].to_string(), then);
    let status = as_of("status -o json").json();
    assert!(status["healthy"].is_null() && status["cluster"]["leader"].is_null(), "{status}");
    assert_eq!(status["attention"], cluster.get(0, &format!("/api/v1/attention?at={then}"))["items"]);
    let lists = "cluster group key license message pool role seat slave stack token user user-group".split(' ');
    let others = ["status", "settings show", "usage history", "seat sessions"].map(str::to_owned);
    for command in lists.map(|noun| format!("{noun} list")).chain(others) {
        as_of(&command).succeeds().prints_to_stderr(&format!("as of record {then}, "));
    }
    for command in ["slave forget s1", "journal tail --follow", "health readyz"] {
        as_of(command).exits(2);
    }
    as_of(&format!("journal explain {then}"))
        .prints_to_stdout("report is counted once")
        .prints_to_stdout("At that time: slaves");
}

#[test]
fn explaining_a_change_of_a_gate_prints_both_thresholds() {
    let cluster = Cluster::licensed(1);
    cluster.run("pool create web --quota 1GB").succeeds();
    cluster.run("pool edit web --close-at 95%").succeeds();
    let seq = cluster.get(0, "/api/v1/journal?kind=edit_pool")["records"][0]["seq"].to_string();
    cluster.run(&format!("journal explain {seq}")).prints_words("web closing threshold 98% 95%");
}
