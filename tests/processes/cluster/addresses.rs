//! The procedures for giving nodes new addresses.

use quartermaster_testkit::wait_for;
use serde_json::json;

use crate::harness::Cluster;

#[test]
fn nodes_get_new_addresses_one_by_one_and_all_at_once() {
    let mut cluster = Cluster::start(3);
    let fresh = |cluster: &Cluster, name: &str| cluster.new_node(name).peer;
    let moved = fresh(&cluster, "moved");
    let id = cluster.nodes[2].id.to_string();
    cluster.run(&format!("cluster update {id} --peer {moved}")).succeeds();
    cluster.run(&format!("cluster update 1 --peer {moved}")).prints("already uses that peer address");
    // by its name; agents learn the new URL from the answers
    let url = format!("http://localhost:{}", cluster.nodes[2].api.port());
    cluster.run(&format!("cluster update {} --api {url}", cluster.nodes[2].name)).succeeds();
    let headers = format!("Authorization: Bearer {}\r\nQuartermaster-Nodes: 1\r\n", cluster.token);
    let report = json!({"slave": "MOVED", "rows": [{"bytes": 1}]}).to_string();
    wait_for("the new URL in answers", || {
        let response = cluster.retries.send(&cluster.addresses(), "POST", "/api/v1/usage", &headers, report.as_bytes());
        let named = response.header("quartermaster-nodes").is_some_and(|nodes| nodes.contains(&url));
        if named { Ok(()) } else { Err(format!("{response:?}")) }
    });

    cluster.nodes[2].stop();
    cluster.nodes[2].peer = moved;
    cluster.restart(2);

    for node in &mut cluster.nodes {
        node.stop();
    }
    for index in 0..3 {
        cluster.nodes[index].peer = fresh(&cluster, &format!("again-{index}"));
    }
    let addresses: Vec<String> = cluster.nodes.iter().map(|node| format!("{}={}", node.id, node.peer)).collect();
    for node in &mut cluster.nodes {
        node.peer_addresses = addresses.join(",");
        node.start();
    }
    (0..3).for_each(|index| cluster.wait_ready(index));
    for node in &cluster.nodes {
        cluster.run(&format!("cluster update {} --peer {}", node.id, node.peer)).succeeds();
    }
    for index in 0..3 {
        cluster.nodes[index].stop();
        cluster.nodes[index].peer_addresses.clear();
        cluster.restart(index);
    }
    wait_for("a healthy status", || cluster.run("status").into_result());
}
