//! Two histories with one identity: a cluster bootstrapped twice, and disks that are wiped, rolled back or cloned.

use std::fs;
use std::path::Path;

use quartermaster_testkit::{wait_for, wait_for_text};

use crate::cluster::prepared::{lose_disk, prepare, prepared_with};
use crate::harness::Cluster;
use crate::harness::files::copy;
use crate::harness::node::Node;
use crate::harness::self_formed_cluster::HOSTS;
use crate::storage::backups::rescue;

fn stop(node: &mut Node) {
    node.stop();
}

fn replace_data(node: &mut Node, with: &Path) {
    lose_disk(node);
    copy(with, &node.data);
}

/// Returns a running cluster that was prepared with one host.
fn founded_alone() -> Cluster {
    let mut cluster = prepared_with(HOSTS[0]);
    cluster.nodes[0].start();
    cluster.nodes[0].wait_ready();
    cluster
}

fn grow(cluster: &mut Cluster) {
    prepare(cluster, &HOSTS[1..].join(" ")).succeeds().prints_to_stderr("can still create a new cluster");
    cluster.start_all();
    cluster.wait_until_formed();
}

fn has_role(cluster: &Cluster, node: usize, role: &str) -> bool {
    wait_for("the roles", || {
        let output = cluster.run_at(&cluster.nodes[node], "role list -o json");
        let page = output.into_result()?.json();
        let roles = page["items"].as_array().expect("a list");
        Ok(roles.iter().any(|one| one["name"] == role))
    })
}

fn create_role(cluster: &Cluster, role: &str) {
    cluster.run_at(&cluster.nodes[0], &format!("role put {role} --right view")).succeeds();
}

/// Starts the first node alone, lets it acknowledge a write, and starts the others.
fn expect_first_node_to_be_rejected(cluster: &mut Cluster, reason: &str) {
    cluster.nodes[0].start();
    cluster.nodes[0].wait_ready();
    create_role(cluster, "twin");
    cluster.start_all();
    cluster.nodes[0].wait_for_exit().fails();
    cluster.nodes[0].wait_for_log(reason);

    for node in [1, 2] {
        assert!(has_role(cluster, node, "real") && !has_role(cluster, node, "twin"));
    }
    // The first node stops as soon as one peer has reached it, so the other one may only see that it is down.
    let witness = cluster.nodes[1..].iter().find(|node| node.log_text().contains("rejected node 1"));
    let status = cluster.run_at(witness.expect("a peer logs the rejection"), "status");
    status.exits(5).prints_to_stdout("node 127.0.0.1 is rejected").prints_to_stdout(reason);

    // It stays down even when no peer is there to reject it.
    cluster.kill_all();
    cluster.nodes[0].start();
    cluster.nodes[0].wait_for_exit().fails();
    cluster.nodes[0].wait_for_log("To keep this data instead");
}

#[test]
fn an_emptied_first_node_does_not_bootstrap_while_later_members_run() {
    let mut cluster = founded_alone();
    grow(&mut cluster);
    lose_disk(&mut cluster.nodes[0]);
    cluster.start_all();
    cluster.nodes[0].wait_for_log("a member of an existing cluster has contacted");
    assert!(!cluster.nodes[0].data.join("node.toml").exists());
}

#[test]
fn a_renewed_prepared_file_does_not_bootstrap() {
    let mut cluster = founded_alone();
    prepare(&cluster, HOSTS[0]).succeeds();
    lose_disk(&mut cluster.nodes[0]);
    cluster.nodes[0].start();
    cluster.nodes[0].wait_for_log("has already joined");
    assert!(!cluster.nodes[0].data.join("node.toml").exists());
}

#[test]
fn a_second_bootstrap_is_rejected_and_the_original_disk_rejoins() {
    let mut cluster = founded_alone();
    grow(&mut cluster);
    create_role(&cluster, "real");
    cluster.nodes.iter_mut().for_each(stop);
    let real = cluster.setup("real disk");
    copy(&cluster.nodes[0].data, &real);
    lose_disk(&mut cluster.nodes[0]);
    expect_first_node_to_be_rejected(&mut cluster, "created with the same id");

    replace_data(&mut cluster.nodes[0], &real);
    cluster.start_all();
    assert_eq!(cluster.wait_until_formed().1, [1, 2, 3]);
    assert!(has_role(&cluster, 0, "real") && !has_role(&cluster, 0, "twin"));
}

#[test]
fn a_disk_copy_from_the_single_node_phase_is_rejected() {
    let mut cluster = founded_alone();
    let old = cluster.setup("old disk");
    stop(&mut cluster.nodes[0]);
    copy(&cluster.nodes[0].data, &old);
    cluster.nodes[0].start();
    cluster.nodes[0].wait_ready();
    grow(&mut cluster);
    create_role(&cluster, "real");
    cluster.kill_all();
    replace_data(&mut cluster.nodes[0], &old);
    expect_first_node_to_be_rejected(&mut cluster, "when it was the only voter");
}

#[test]
fn a_voter_with_an_empty_log_is_rejected_by_nodes_that_have_restarted() {
    let mut cluster = Cluster::start(2);
    let (mut node, ticket, empty) = (cluster.new_node("n3"), cluster.path("ticket"), cluster.path("empty"));
    cluster.ticket(&ticket);
    cluster.join_with(&ticket, &node).succeeds();
    copy(&node.data, &empty);
    node.start();
    node.id = 3;
    cluster.nodes.push(node);
    cluster.wait_ready(2);
    cluster.promote(2);
    cluster.wait_until_equal();

    // After a restart, no node remembers what the third one has acknowledged.
    cluster.nodes.iter_mut().for_each(stop);
    replace_data(&mut cluster.nodes[2], &empty);
    cluster.start_all();
    cluster.nodes[2].wait_for_exit().fails();
    cluster.nodes[2].wait_for_log("it is a voter, but its log is empty");
    cluster.wait_ready(0);

    // Its ticket does not bring it back, either.
    fs::remove_dir_all(&cluster.nodes[2].data).expect("removed");
    cluster.join_with(&ticket, &cluster.nodes[2]).prints_to_stderr("is already a voter");
}

#[test]
fn a_clone_of_a_running_member_does_not_start() {
    let mut cluster = Cluster::licensed(3);
    let original = cluster.follower();
    let mut clone = cluster.new_node("clone");
    stop(&mut cluster.nodes[original]);
    copy(&cluster.nodes[original].data, &clone.data);
    cluster.restart(original);
    cluster.report("AFTER-THE-COPY", 1);
    cluster.wait_until_equal();
    clone.start();
    clone.wait_for_exit().fails();
    clone.wait_for_log("disk was rolled back");
}

#[test]
fn writes_that_a_rolled_back_majority_lost_are_reported_and_can_be_rescued() {
    let mut cluster = Cluster::licensed(3);
    let used = |cluster: &Cluster, index| cluster.get(index, "/api/v1/slaves/S")["used_bytes"].clone();
    cluster.report("S", 1);
    cluster.wait_until_equal();
    cluster.nodes.iter_mut().for_each(stop);
    for node in &cluster.nodes[..2] {
        copy(&node.data, &node.data.with_extension("old"));
    }
    cluster.start_all();
    cluster.report("S", 1_000);
    cluster.wait_until_equal();
    cluster.nodes.iter_mut().for_each(stop);

    for node in &mut cluster.nodes[..2] {
        replace_data(node, &node.data.with_extension("old"));
        node.start();
    }
    cluster.wait_ready(0);
    cluster.wait_ready(1);
    cluster.report("S", 5);
    cluster.nodes[2].start();
    cluster.nodes[2].wait_for_exit().fails();
    cluster.nodes[2].wait_for_log("Conflicting histories");

    for node in &cluster.nodes[..2] {
        cluster.run_at(node, "status").exits(5).prints("node n3 is rejected: its history differs");
        cluster.run_at(node, "journal verify").exits(5).prints("the nodes' journals differ");
        wait_for_text("quartermaster_state_differs 1", || node.scrape());
    }
    assert_eq!(used(&cluster, 0), 6);

    // These are the steps of the runbook.
    cluster.kill_all();
    assert!(cluster.nodes[2].data.join("conflict").exists());
    rescue(&cluster, &cluster.nodes[2].data).run().succeeds();
    cluster.restart(2);
    assert_eq!(used(&cluster, 2), 1_001);
}
