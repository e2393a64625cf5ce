//! A standby replicates everything, and only an operator makes it a voter.

use std::fs;

use quartermaster_testkit::{Output, wait_for_text};

use crate::cluster::prepared::{lose_disk, prepare, prepared_with};
use crate::harness::Cluster;
use crate::harness::node::quartermaster;
use crate::harness::self_formed_cluster::HOSTS;

const STANDBY: &str = HOSTS[1];

/// Returns a cluster of one voter and a standby.
fn with_standby() -> Cluster {
    let mut cluster = prepared_with(HOSTS[0]);
    cluster.nodes[0].start();
    cluster.nodes[0].wait_for_log("this node is a voter");
    prepare(&cluster, &format!("--standby {STANDBY}")).succeeds().prints("join as a standby");
    start_standby(&mut cluster);
    cluster
}

/// Starts the standby, and waits until it has decided not to promote itself.
fn start_standby(cluster: &mut Cluster) {
    fs::write(&cluster.nodes[1].log, "").expect("cannot clear the log");
    cluster.nodes[1].start();
    cluster.nodes[1].wait_for_log("this node is a standby");
    wait_for_status(cluster, &format!("{STANDBY}: up, behind by 0 records")).prints("1 of 1 up");
}

/// Waits until the status of the first node has this text, and checks that the cluster is healthy.
fn wait_for_status(cluster: &Cluster, expected: &str) -> Output {
    let status = || cluster.run_at(&cluster.nodes[0], "status --all");
    wait_for_text(expected, || status().text());
    let output = status();
    output.succeeds();
    output
}

#[test]
fn a_standby_stays_one_through_a_renewal_and_a_replacement_until_it_is_promoted() {
    let mut cluster = with_standby();
    cluster.run_at(&cluster.nodes[0], "cluster members").succeeds().prints("standby");
    prepare(&cluster, &format!("--standby {}", HOSTS[0])).exits(2).prints_to_stderr("is a member, and not a standby");

    prepare(&cluster, STANDBY).succeeds().prints("renew its certificates");
    cluster.nodes[1].kill();
    start_standby(&mut cluster);

    // A refused promotion leaves the mark.
    lose_disk(&mut cluster.nodes[1]);
    wait_for_status(&cluster, &format!("standby {STANDBY} is down since"));
    assert!(cluster.nodes[0].scrape().contains(&format!("quartermaster_standby_up{{name=\"{STANDBY}\"}} 0")));
    cluster.run_at(&cluster.nodes[0], &format!("cluster promote {STANDBY} --wait 100ms")).exits(6);

    // The second run finds the standby among the former members.
    for _ in 0..2 {
        prepare(&cluster, &format!("--replace {STANDBY}")).succeeds().prints("join as a standby");
    }
    start_standby(&mut cluster);

    cluster.run_at(&cluster.nodes[0], &format!("cluster promote {STANDBY}")).succeeds();
    wait_for_status(&cluster, "2 of 2 up").does_not_print("Standby");
    cluster.run_at(&cluster.nodes[0], &format!("cluster remove {STANDBY} --yes")).succeeds();
    lose_disk(&mut cluster.nodes[1]);
    prepare(&cluster, &format!("--replace {STANDBY}")).succeeds().does_not_print("as a standby");
}

#[test]
fn a_rescued_standby_is_a_voter() {
    let mut cluster = with_standby();
    cluster.kill_all();

    let [data, operator] = [&cluster.nodes[1].data, &cluster.setup("operator")].map(|dir| dir.display().to_string());
    quartermaster(&format!("cluster rescue --yes --data-dir {data} --operator-dir {operator}")).run().succeeds();
    cluster.nodes[1].start();
    cluster.nodes[1].wait_for_log("this node is a voter");
    cluster.run_at(&cluster.nodes[1], "status").succeeds().prints("1 of 1 up").does_not_print("Standby");
}

#[test]
fn a_node_that_has_never_caught_up_cannot_be_rescued() {
    let cluster = Cluster::start(1);
    let node = cluster.new_node("n2");
    let ticket = cluster.path("n2.ticket");
    cluster.ticket(&ticket);
    cluster.join_with(&ticket, &node).succeeds();

    let rescue = cluster.command("cluster rescue --yes --operator-dir operator --data-dir").arg(&node.data).run();
    rescue.exits(2).prints_to_stderr("this node has no records yet");
}
