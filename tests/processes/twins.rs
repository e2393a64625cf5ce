//! Two histories with one identity: a cluster bootstrapped twice, and disks that are wiped, rolled back or cloned.

use std::fs;
use std::path::Path;

use serde_json::Value;

use super::files::copy;
use super::harness::Cluster;
use super::node::{Node, wait_for};
use super::prepared::{lose_disk, prepare, prepared_with};
use super::trio::{HOSTS, Trio, logs};

fn wait_ready(node: &Node) {
    wait_for("a ready node", || node.ready());
}

fn stop(node: &mut Node) {
    assert!(node.stop().success());
}

fn replace_data(node: &mut Node, with: &Path) {
    lose_disk(node);
    copy(with, &node.data);
}

/// Returns a running cluster that was prepared with one host.
fn founded_alone() -> Trio {
    let mut trio = prepared_with(&HOSTS[..1]);
    trio.nodes[0].start();
    wait_ready(&trio.nodes[0]);
    trio
}

fn grow(trio: &mut Trio) {
    let added = prepare(trio, &HOSTS[1..]);
    assert!(added.status.success(), "{added:?}");
    assert!(String::from_utf8_lossy(&added.stderr).contains("can still create a new cluster"), "{added:?}");
    trio.start();
    trio.formed();
}

fn has_role(trio: &Trio, node: usize, role: &str) -> bool {
    wait_for("the roles", || {
        let output = trio.cli(&trio.nodes[node], &["role", "list", "-o", "json"]);
        let roles: Value = serde_json::from_slice(&output.stdout).map_err(|error| format!("{error}: {output:?}"))?;
        let roles = roles["items"].as_array().ok_or_else(|| format!("{output:?}"))?;
        Ok(roles.iter().any(|one| one["name"] == role))
    })
}

fn create_role(trio: &Trio, role: &str) {
    let output = trio.cli(&trio.nodes[0], &["role", "put", role, "--right", "view"]);
    assert!(output.status.success(), "{output:?}");
}

/// Starts the first node alone, lets it acknowledge a write, and starts the others.
fn expect_first_node_to_be_rejected(trio: &mut Trio, reason: &str) {
    trio.nodes[0].start();
    wait_ready(&trio.nodes[0]);
    create_role(trio, "twin");
    trio.start();
    assert!(!trio.nodes[0].wait_for_exit().success());
    logs(&trio.nodes[0], reason);

    for node in [1, 2] {
        assert!(has_role(trio, node, "real") && !has_role(trio, node, "twin"));
    }
    // The first node stops as soon as one peer has reached it, so the other one may only see that it is down.
    let witness = trio.nodes[1..].iter().find(|node| node.log_text().contains("rejected node 1"));
    let status = trio.cli(witness.expect("a peer logs the rejection"), &["status"]);
    let text = String::from_utf8_lossy(&status.stdout);
    assert_eq!(status.status.code(), Some(5), "{status:?}");
    assert!(text.contains("node 127.0.0.1 is rejected") && text.contains(reason), "{text}");

    // It stays down even when no peer is there to reject it.
    trio.kill();
    trio.nodes[0].start();
    assert!(!trio.nodes[0].wait_for_exit().success());
    logs(&trio.nodes[0], "To keep this data instead");
}

#[test]
fn an_emptied_first_node_does_not_bootstrap_while_later_members_run() {
    let mut trio = founded_alone();
    grow(&mut trio);
    lose_disk(&mut trio.nodes[0]);
    trio.start();
    logs(&trio.nodes[0], "a member of an existing cluster has contacted");
    assert!(!trio.nodes[0].data.join("node.toml").exists());
}

#[test]
fn a_renewed_prepared_file_does_not_bootstrap() {
    let mut trio = founded_alone();
    assert!(prepare(&trio, &HOSTS[..1]).status.success());
    lose_disk(&mut trio.nodes[0]);
    trio.nodes[0].start();
    logs(&trio.nodes[0], "has already joined");
    assert!(!trio.nodes[0].data.join("node.toml").exists());
}

#[test]
fn a_second_bootstrap_is_rejected_and_the_original_disk_rejoins() {
    let mut trio = founded_alone();
    grow(&mut trio);
    create_role(&trio, "real");
    trio.nodes.iter_mut().for_each(stop);
    let real = trio.setup("real disk");
    copy(&trio.nodes[0].data, &real);
    lose_disk(&mut trio.nodes[0]);
    expect_first_node_to_be_rejected(&mut trio, "created with the same id");

    replace_data(&mut trio.nodes[0], &real);
    trio.start();
    assert_eq!(trio.formed().1, [1, 2, 3]);
    assert!(has_role(&trio, 0, "real") && !has_role(&trio, 0, "twin"));
}

#[test]
fn a_disk_copy_from_the_single_node_phase_is_rejected() {
    let mut trio = founded_alone();
    let old = trio.setup("old disk");
    stop(&mut trio.nodes[0]);
    copy(&trio.nodes[0].data, &old);
    trio.nodes[0].start();
    wait_ready(&trio.nodes[0]);
    grow(&mut trio);
    create_role(&trio, "real");
    trio.kill();
    replace_data(&mut trio.nodes[0], &old);
    expect_first_node_to_be_rejected(&mut trio, "when it was the only voter");
}

#[test]
fn a_voter_with_an_empty_log_is_rejected_by_nodes_that_have_restarted() {
    let mut cluster = Cluster::start(2);
    let (mut node, ticket, empty) = (cluster.new_node("n3"), cluster.path("ticket"), cluster.path("empty"));
    cluster.ticket(&ticket);
    assert!(cluster.join_with(&ticket, &node).status.success());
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
    cluster.nodes.iter_mut().for_each(Node::start);
    assert!(!cluster.nodes[2].wait_for_exit().success());
    logs(&cluster.nodes[2], "it is a voter, but its log is empty");
    cluster.wait_ready(0);

    // Its ticket does not bring it back, either.
    fs::remove_dir_all(&cluster.nodes[2].data).expect("removed");
    let again = cluster.join_with(&ticket, &cluster.nodes[2]);
    assert!(String::from_utf8_lossy(&again.stderr).contains("is already a voter"), "{again:?}");
}

#[test]
fn a_clone_of_a_running_member_does_not_start() {
    let mut cluster = Cluster::licensed(3);
    let original = cluster.follower();
    let mut clone = cluster.new_node("clone");
    stop(&mut cluster.nodes[original]);
    copy(&cluster.nodes[original].data, &clone.data);
    cluster.nodes[original].start();
    cluster.wait_ready(original);
    cluster.report("AFTER-THE-COPY", 1);
    cluster.wait_until_equal();
    clone.start();
    assert!(!clone.wait_for_exit().success());
    logs(&clone, "disk was rolled back");
}
