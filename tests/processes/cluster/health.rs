//! Health reporting while nodes are killed, partitioned or removed, and under many clients.

use std::net::{SocketAddr, TcpStream};

use quartermaster_testkit::{Command, Signal, exchange, require, wait_for};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use serde_json::{Value, json};

use crate::harness::Cluster;
use crate::harness::node::{Node, quartermaster};

/// More than the usual soft limit of open files.
const CLIENTS: usize = 1_100;

/// Returns the status and text of a page on the metrics port, or an error if the port is not open yet.
fn try_metrics_port(node: &Node, path: &str) -> Result<(u16, String), String> {
    let response = exchange(node.metrics, "GET", path, "", b"").map_err(|error| error.to_string())?;
    Ok((response.status, response.text()))
}

fn metrics_port(node: &Node, path: &str) -> (u16, String) {
    try_metrics_port(node, path).expect("the metrics port answers")
}

/// The value of a metric without labels.
fn metric(node: &Node, name: &str) -> f64 {
    let text = node.scrape();
    let value = text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' ')?.parse().ok());
    value.unwrap_or_else(|| panic!("no {name} in {text}"))
}

/// Waits until a node is not ready for this reason.
fn wait_not_ready(node: &Node, reason: &str) {
    wait_for(&format!("{} says {reason}", node.name), || {
        let (status, text) = try_metrics_port(node, "/readyz")?;
        if status == 503 && text.contains(reason) { Ok(()) } else { Err(format!("{status} {text}")) }
    });
}

/// Waits until a node has logged so many times that its majority was lost or came back.
fn wait_for_majority_warnings(node: &Node, count: usize) {
    wait_for("warnings about the majority", || {
        let log = node.log_text();
        let warnings = log.lines().filter(|line| line.contains("WARN") && line.contains("quorum ")).count();
        if warnings == count { Ok(()) } else { Err(format!("{warnings} warnings: {log}")) }
    });
}

#[test]
fn every_health_response_shows_a_lost_majority_until_it_is_back() {
    let mut cluster = Cluster::start(3);
    let last = cluster.follower();
    assert_eq!(metric(&cluster.nodes[last], "quartermaster_raft_has_leader"), 1.0);
    for index in (0..3).filter(|&index| index != last) {
        cluster.nodes[index].kill();
    }
    let node = &cluster.nodes[last];
    wait_not_ready(node, "no majority has confirmed a leader for ");
    assert_eq!(metrics_port(node, "/livez").0, 200, "a restart would not help");
    assert_eq!(metric(node, "quartermaster_raft_has_leader"), 0.0);
    assert!(metric(node, "quartermaster_raft_quorum_lost_seconds") > 0.0);
    cluster.run("status").exits(5);
    wait_for("the others are shown as down", || {
        let view = cluster.request(last, "GET", "/api/v1/cluster?consistency=stale", b"")?.json();
        let members = view["members"].as_array().expect("members");
        let right = members.iter().all(|member| (member["down_since"] == Value::Null) == (member["id"] == node.id));
        if right { Ok(()) } else { Err(view.to_string()) }
    });
    wait_for_majority_warnings(node, 1);
    for index in (0..3).filter(|&index| index != last) {
        let (log, peer) = (node.log_text(), cluster.nodes[index].peer.to_string());
        let warnings = log.lines().filter(|line| line.contains("cannot connect to the peer") && line.contains(&peer));
        assert_eq!(warnings.count(), 1, "one warning for {peer}: {log}");
    }

    for index in (0..3).filter(|&index| index != last) {
        cluster.nodes[index].start();
    }
    (0..3).for_each(|index| cluster.wait_ready(index));
    cluster.write("PUT", "/api/v1/roles/reader", &json!({"rights": ["view"]}));
    let node = &cluster.nodes[last];
    wait_for("metrics and status say that all is well", || {
        let (leader, status) = (metric(node, "quartermaster_raft_has_leader"), cluster.run("status"));
        if leader > 0.0 && status.is_success() { Ok(()) } else { Err(format!("leader {leader}, {status:?}")) }
    });
    wait_for_majority_warnings(node, 2);
}

#[test]
fn a_partitioned_node_fails_fast_and_still_serves_stale_reads() {
    let mut cluster = Cluster::start(3);
    // Longer than any client here waits.
    cluster.nodes[2].stop();
    cluster.nodes[2].arguments = ["--request-timeout-ms", "600000"].map(str::to_owned).into();
    cluster.restart(2);
    cluster.nodes[..2].iter_mut().for_each(Node::kill);
    wait_not_ready(&cluster.nodes[2], "no majority has confirmed a leader for ");
    wait_for_majority_warnings(&cluster.nodes[2], 1);

    let write = cluster.request(2, "PUT", "/api/v1/roles/reader", br#"{"rights": ["view"]}"#).expect("a response");
    assert_eq!(write.status, 503, "{write:?}");
    assert!(write.head.to_lowercase().contains("quartermaster-write: not-done"), "{}", write.head);
    let status = |path| cluster.request(2, "GET", path, b"").expect("a response").status;
    assert_eq!(["/api/v1/roles", "/api/v1/roles?consistency=stale"].map(status), [503, 200]);
    let file = cluster.path("stale.backup");
    let saved = cluster.run(&format!("backup save --stale {}", file.display()));
    assert!(saved.is_success() && file.exists(), "{saved:?}");

    cluster.nodes[0].start();
    cluster.wait_ready(2);
    assert_eq!(cluster.request(2, "GET", "/api/v1/roles/reader", b"").expect("a response").status, 404);
}

/// Waits until each of these nodes says of itself what a write through it gets.
fn expect_writes(cluster: &Cluster, nodes: &[usize], works: bool) {
    for &index in nodes {
        let node = &cluster.nodes[index];
        wait_for(&format!("{} takes writes: {works}", node.name), || {
            let written = cluster.request(index, "PUT", "/api/v1/roles/reader", br#"{"rights": ["view"]}"#)?.status;
            let (ready, has_leader) =
                (try_metrics_port(node, "/readyz")?.0, metric(node, "quartermaster_raft_has_leader"));
            let agree = [written < 300, ready == 200, has_leader > 0.0] == [works; 3];
            if agree { Ok(()) } else { Err(format!("write {written}, ready {ready}, has_leader {has_leader}")) }
        });
    }
}

#[test]
fn readiness_matches_the_result_of_a_write_under_every_fault() {
    let mut cluster = Cluster::start(3);
    let (frozen, killed) = (cluster.leader(), cluster.follower());
    let last = 3 - frozen - killed;
    expect_writes(&cluster, &[0, 1, 2], true);
    cluster.nodes[frozen].signal(Signal::STOP);
    expect_writes(&cluster, &[killed, last], true);
    cluster.nodes[killed].kill();
    expect_writes(&cluster, &[last], false);
    cluster.nodes[frozen].signal(Signal::CONT);
    expect_writes(&cluster, &[frozen, last], true);
    cluster.nodes[killed].start();
    expect_writes(&cluster, &[0, 1, 2], true);
    let removed = cluster.follower();
    let id = cluster.nodes[removed].id.to_string();
    wait_for("a dry run that sees all members up", || {
        cluster.run(&format!("--dry-run cluster remove {id}")).into_result()
    });
    expect_writes(&cluster, &[0, 1, 2], true);
    cluster.run(&format!("cluster remove --yes {id}")).succeeds();
    expect_writes(&cluster, &[removed], false);
}

#[test]
fn a_node_waiting_for_its_peers_is_alive_but_not_ready() {
    let mut cluster = Cluster::start(3);
    cluster.kill_all();
    cluster.nodes[0].start();
    wait_not_ready(&cluster.nodes[0], "it is catching up with the other nodes");
    assert_eq!(metrics_port(&cluster.nodes[0], "/livez").0, 200);
}

#[test]
fn a_removed_node_is_not_ready_and_says_that_it_was_removed() {
    let cluster = Cluster::start(3);
    let follower = &cluster.nodes[cluster.follower()];
    cluster.run(&format!("cluster remove --yes {}", follower.id)).succeeds();
    wait_not_ready(follower, "this node was removed from the cluster");
    assert_eq!(metrics_port(follower, "/livez").0, 200);
}

#[test]
fn an_unreachable_node_does_not_disrupt_the_others() {
    let mut cluster = Cluster::start(3);
    let hidden = cluster.leader();
    cluster.kill_all();
    // The other nodes keep connecting to its old port.
    cluster.nodes[hidden].peer = cluster.new_node("spare").peer;
    cluster.start_all();
    for index in (0..3).filter(|&index| index != hidden) {
        cluster.wait_ready(index);
    }
    cluster.write("PUT", "/api/v1/roles/reader", &json!({"rights": ["view"]}));
    let lines = cluster.nodes.iter().map(|node| node.log_text().lines().count()).max();
    assert!(lines.is_some_and(|lines| lines < 1_000), "a peer that cannot be reached fills the log: {lines:?}");
}

#[test]
fn a_node_survives_more_clients_than_the_default_open_file_limit() {
    let limit = getrlimit(Resource::Nofile);
    setrlimit(Resource::Nofile, Rlimit { current: limit.maximum, ..limit }).expect("the soft limit can be raised");
    let mut cluster = Cluster::licensed(1);
    let to: Vec<SocketAddr> = vec![cluster.nodes[0].api; CLIENTS];
    let clients: Vec<TcpStream> = to.iter().filter_map(|to| TcpStream::connect(to).ok()).collect();
    assert_eq!(clients.len(), CLIENTS);
    cluster.report("busy", 10);
    // It writes its databases at the end.
    cluster.nodes[0].stop();
    drop(clients);
}

#[test]
fn every_http_version_is_served_and_plain_http_on_a_tls_port_gets_a_hint() {
    require!(Program("curl"));

    let cluster = Cluster::encrypted();
    let (ca, url) = (cluster.path("operator").join("ca.pem"), cluster.nodes[0].url());
    let curl = |line: &str| {
        let flags = r"--disable --silent --show-error --max-time 60 --write-out \n%{http_code} --cacert";
        Command::new("curl").args(flags).arg(&ca).args(line).run().succeeds().stdout()
    };
    for version in ["--http1.0", "--http1.1", "--http2"] {
        for head in ["--head", ""] {
            let response = curl(&format!("{version} {url}/readyz {head}"));
            assert!(response.ends_with("\n200"), "{version} {head:?}: {response}");
        }
    }
    let plain = curl(&format!("http://{}/readyz", cluster.nodes[0].api));
    assert!(plain.ends_with("\n400") && plain.contains("https"), "{plain}");
    let tunnel = exchange(cluster.nodes[0].metrics, "CONNECT", "example.test:443", "", b"").expect("a response");
    assert!((400..500).contains(&tunnel.status), "{tunnel:?}");
}

#[test]
fn plain_http_needs_no_ca_certificates() {
    let cluster = Cluster::start(1);
    quartermaster(&format!("health livez --addr http://{}", cluster.nodes[0].metrics))
        .envs(&[("SSL_CERT_FILE", cluster.path("none.pem")), ("SSL_CERT_DIR", cluster.path("none"))])
        .run()
        .succeeds();
}
