//! A flipped bit in the journal of a node that runs: `journal verify` finds it, and `status` and the metrics show it.

use std::fs;
use std::path::Path;

use super::audit::says;
use super::files::{files_under, flip};
use super::harness::Cluster;
use super::node::wait_for;
use super::wire::exchange;

#[test]
fn journal_verify_finds_a_damaged_table_and_compares_the_nodes_that_respond() {
    let mut cluster = Cluster::licensed(3);
    let victim = cluster.follower();
    wait_for("the nodes know each other", || {
        let verified = cluster.cli(&["journal", "verify"]);
        if verified.status.success() { Ok(()) } else { Err(format!("{verified:?}")) }
    });
    says(&cluster.cli(&["cluster", "members"]), 0, " ms");
    // Only a table of records is this large.
    let table = wait_for("a flush", || {
        let is_large = |file: &Path| fs::metadata(file).is_ok_and(|about| about.len() > 2_000);
        let mut files = files_under(&cluster.nodes[victim].data.join("state")).into_iter();
        files.find(|file| file.extension().is_some_and(|kind| kind == "sst") && is_large(file)).ok_or_else(String::new)
    });
    flip(&table, 20);
    let name = table.file_name().expect("a name").to_string_lossy();
    says(&cluster.cli(&["journal", "verify"]), 5, &name);
    wait_for("status and the metric show it", || {
        let status = cluster.cli(&["status"]);
        let text = String::from_utf8_lossy(&status.stdout);
        let metrics =
            exchange(cluster.nodes[victim].metrics, "GET", "/metrics", "", b"").map_err(|error| error.to_string())?;
        let is_counted = String::from_utf8_lossy(&metrics.body).contains("quartermaster_db_damaged_files 1");
        let is_shown = status.status.code() == Some(5) && text.contains(&format!("has damaged files ({name})"));
        if is_shown && is_counted { Ok(()) } else { Err(text.into_owned()) }
    });
    cluster.report("S1", 5);
    cluster.nodes[victim].ready().expect("it goes on serving");

    cluster.nodes[victim].kill();
    says(
        &cluster.cli(&["journal", "verify", "--timeout", "5s"]),
        5,
        "2 of 3 nodes were compared, and have the same journal",
    );
}

#[test]
fn journal_verify_asks_a_node_that_the_last_poll_did_not_reach() {
    let mut cluster = Cluster::start(3);
    let (leader, hidden) = (cluster.leader(), cluster.follower());
    let asked = (0..3).find(|index| ![leader, hidden].contains(index)).expect("a third node");
    // Its peers do not find it at another port, but it reads and serves through its own connections.
    let peer = cluster.new_node("elsewhere").peer;
    let node = &mut cluster.nodes[hidden];
    node.kill();
    node.peer = peer;
    node.start();
    wait_for("the cluster takes it for down, though it responds", || {
        let own = cluster.ask(hidden, "GET", "/api/v1/journal/digest?consistency=stale", b"")?;
        let members = cluster.view(asked)["members"].clone();
        let is_down = members[hidden]["down_since"].is_string();
        if own.status == 200 && is_down { Ok(()) } else { Err(format!("{own:?} {members}")) }
    });
    let verified = cluster.cli(&["journal", "verify", "-o", "json"]);
    assert!(verified.status.success(), "{verified:?}");
    let found: serde_json::Value = serde_json::from_slice(&verified.stdout).expect("JSON");
    assert!(found["nodes"][hidden]["checked_bytes"].is_u64(), "{found}");
}
