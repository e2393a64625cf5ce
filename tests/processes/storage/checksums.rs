//! A flipped bit in a running node's journal is found by `journal verify` and shown by `status` and the metrics.

use std::fs;
use std::path::Path;

use quartermaster_testkit::wait_for;

use crate::harness::Cluster;
use crate::harness::files::{files_under, flip};
use crate::harness::node::{Node, quartermaster};

#[test]
fn journal_verify_finds_a_damaged_table_and_compares_the_nodes_that_respond() {
    let mut cluster = Cluster::licensed(3);
    let victim = cluster.follower();
    wait_for("the nodes know each other", || cluster.run("journal verify").into_result());
    cluster.run("cluster members").succeeds().prints(" ms");
    // Only a table of records is this large.
    let table = wait_for("a flush", || {
        let is_large = |file: &Path| fs::metadata(file).is_ok_and(|about| about.len() > 2_000);
        let mut files = files_under(&cluster.nodes[victim].data.join("state")).into_iter();
        files.find(|file| file.extension().is_some_and(|kind| kind == "sst") && is_large(file)).ok_or_else(String::new)
    });
    flip(&table, 20);
    let name = table.file_name().expect("a name").to_string_lossy();
    cluster.run("journal verify").exits(5).prints(&name);
    wait_for("status and the metric show it", || {
        let status = cluster.run("status");
        let text = status.stdout();
        let is_counted = cluster.nodes[victim].scrape().contains("quartermaster_db_damaged_files 1");
        let is_shown = status.code() == Some(5) && text.contains(&format!("has damaged files ({name})"));
        if is_shown && is_counted { Ok(()) } else { Err(text) }
    });
    cluster.report("S1", 5);
    cluster.nodes[victim].ready().expect("it goes on serving");

    cluster.nodes[victim].kill();
    cluster.run("journal verify --timeout 5s").exits(5).prints("2 of 3 nodes were compared and have the same journal");
}

#[test]
fn journal_verify_asks_a_node_that_the_last_poll_did_not_reach() {
    let mut cluster = Cluster::start(3);
    // The third node moves to another port. The leader is told, but not the first node, which commands ask.
    let (hidden, peer) = (2, cluster.new_node("elsewhere").peer);
    cluster.nodes[1..].iter_mut().for_each(Node::kill);
    cluster.nodes[hidden].peer = peer;
    cluster.nodes[1].peer_addresses = format!("3={peer}");
    cluster.nodes[1..].iter_mut().for_each(Node::start);
    wait_for("the first node takes it for down, though it is ready", || {
        let transfer = cluster.run("cluster transfer 2");
        cluster.nodes[hidden].ready().map_err(|why| format!("{why} {transfer:?}"))?;
        let members = cluster.view(0)["members"].clone();
        if members[hidden]["down_since"].is_string() { Ok(()) } else { Err(members.to_string()) }
    });
    // The command waits only briefly for a node that seems down, and checking a password is slow on a busy machine.
    fs::write(cluster.path("token"), &cluster.token).expect("written");
    let found = cluster.with_token("token", quartermaster("journal verify -o json")).run().succeeds().json();
    assert!(found["nodes"][hidden]["checked_bytes"].is_u64(), "{found}");
}
