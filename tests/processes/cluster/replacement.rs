//! `cluster prepare --replace` checks before it removes a node, and says what to do if it cannot help.

use quartermaster_testkit::wait_for_text;
use serde_json::Value;

use crate::cluster::certificates::{change_ca, wait_for_status};
use crate::cluster::prepared::lose_disk;
use crate::harness::Cluster;

/// Returns the ids of the members, and the open tickets.
fn membership(cluster: &Cluster) -> (Vec<Value>, Value) {
    let view = cluster.view(0);
    let ids = view["members"].as_array().expect("members").iter().map(|member| member["id"].clone());
    (ids.collect(), view["tickets"].clone())
}

#[test]
fn a_replacement_that_could_not_work_changes_nothing() {
    let mut cluster = Cluster::start(3);
    change_ca(&cluster, 3);
    cluster.run("cluster transfer n1").succeeds();
    lose_disk(&mut cluster.nodes[2]);
    let before = membership(&cluster);

    for (arguments, code, message) in [
        ("--operator-dir operator-2 --replace n33", 2, "no node named n33 has been a member"),
        ("--operator-dir operator-2 --replace n3 n33", 2, "no node named n33 has been a member"),
        ("--operator-dir operator-2 --replace n3.invalid", 2, "quartermaster cluster remove n3"),
        ("--operator-dir operator-2 --replace n3 --host quartermaster", 2, "quartermaster"),
        ("--operator-dir operator-2 --replace n3 n2", 6, "n2 is up"),
        ("--operator-dir operator-2 --replace n3 --out-dir /proc", 2, "cannot write /proc"),
        ("--operator-dir operator-2 n3.invalid", 2, "node n3 is not on n3.invalid"),
        ("--operator-dir operator-2 --standby n3.invalid", 2, "node n3 is not on n3.invalid"),
        ("--replace n3", 2, "node n1 does not trust the CA in --operator-dir"),
        ("n4", 2, "node n1 does not trust the CA in --operator-dir"),
    ] {
        cluster.run(&format!("cluster prepare {arguments}")).exits(code).prints_to_stderr(message);
        assert_eq!(membership(&cluster), before, "{arguments}");
        assert!(!cluster.path("nodes/n3.node").exists(), "{arguments}");
    }
    cluster.run("cluster ticket --operator-dir operator --out ticket").exits(2).prints_to_stderr("does not trust");
    assert_eq!(membership(&cluster), before);

    // An interrupted run has removed the node, but has not written its file.
    cluster.run("cluster remove n3 --yes").succeeds();
    wait_for_status(&cluster, &["2 of 2 up, can lose 0", "two voters tolerate no failure"]);

    // The node has unusual ports, which the command is not told.
    cluster.run("cluster prepare --operator-dir operator-2 --replace n3").succeeds().does_not_print("warning");
    cluster.nodes[2].arguments = vec!["--prepared".to_owned(), cluster.path("nodes/n3.node").display().to_string()];
    cluster.nodes[2].start();
    wait_for_status(&cluster, &["3 of 3 up, can lose 1"]);
}

#[test]
fn without_a_majority_errors_and_status_lead_to_the_page_on_recovery() {
    const PAGE: &str = "\"Rescue a cluster\" in docs/operate/recovery.md";

    let mut cluster = Cluster::start(2);
    lose_disk(&mut cluster.nodes[1]);

    // The survivor is first the leader that has lost its follower, and then a node that has never had a leader.
    for is_restarted in [false, true] {
        if is_restarted {
            cluster.nodes[0].kill();
            cluster.nodes[0].start();
        }
        wait_for_text("hint: start the nodes", || cluster.run("status").text());

        cluster.run("status").exits(5).prints_to_stdout(PAGE);
        for line in ["cluster remove n2 --yes", "cluster prepare --replace n2"] {
            cluster.run(&format!("{line} --timeout 2s")).exits(5).prints_to_stderr(PAGE);
        }
    }
}
