//! The procedures for giving nodes new addresses.

use std::fs;
use std::net::SocketAddr;
use std::process::Stdio;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread::{self, JoinHandle};

use quartermaster_testkit::{assert_contains, free_address, wait_for};
use serde_json::json;

use crate::harness::Cluster;
use crate::harness::node::quartermaster;

/// The default election timers, instead of the harness's long ones.
const DEFAULT_TIMERS: [(&str, &str); 3] = [
    ("QUARTERMASTER_HEARTBEAT_MS", "50"),
    ("QUARTERMASTER_ELECTION_MIN_MS", "150"),
    ("QUARTERMASTER_ELECTION_MAX_MS", "300"),
];

/// A client that reports one byte at a time, until this is dropped. None of its commands may fail.
struct Reporter {
    acknowledged: Arc<AtomicU64>,
    thread: JoinHandle<u64>,
}

impl Reporter {
    fn start(cluster: &Cluster, urls: &[String]) -> Reporter {
        cluster.run("login --out token").succeeds();
        let folder = cluster.path("");
        let urls = urls.join(",");
        let acknowledged = Arc::new(AtomicU64::new(0));
        let progress = Arc::downgrade(&acknowledged);

        let thread = thread::spawn(move || {
            let mut count = 0;
            while let Some(progress) = progress.upgrade() {
                progress.store(count, Ordering::Relaxed);
                count += 1;
                quartermaster(&format!("usage report --slave web-1 --sequence {count} --bytes 1 --addr {urls}"))
                    .args("--ca operator/ca.pem --token-file token")
                    .current_dir(&folder)
                    .env("HOME", folder.join("home"))
                    .run()
                    .succeeds();
            }
            count
        });
        Reporter { acknowledged, thread }
    }

    fn wait_for_progress(&self) {
        let before = self.acknowledged.load(Ordering::Relaxed);
        wait_for("writes go on", || {
            assert!(!self.thread.is_finished(), "a report has failed");
            let now = self.acknowledged.load(Ordering::Relaxed);
            if now > before + 1 { Ok(()) } else { Err(format!("{now} reports were acknowledged")) }
        });
    }

    /// Returns the number of bytes that were acknowledged.
    fn finish(self) -> u64 {
        drop(self.acknowledged);
        self.thread.join().expect("every report succeeds")
    }
}

/// Starts three voters with TLS on all ports, and with the default timers.
fn three_encrypted_nodes() -> Cluster {
    let mut cluster = Cluster::encrypted();
    cluster.ca = Some(cluster.path("operator/ca.pem"));
    let timers = || DEFAULT_TIMERS.map(|(name, value)| (name, value.to_owned()));
    cluster.nodes[0].environment.extend(timers());
    cluster.restart(0);

    for id in 2..=3 {
        let mut node = cluster.new_node(&format!("n{id}"));
        node.id = id;
        node.encrypted = true;
        node.environment.extend(timers());
        let ticket = cluster.path(&format!("n{id}.ticket"));
        cluster.ticket(&ticket);
        cluster.join_with(&ticket, &node).succeeds();

        node.start();
        node.wait_ready();
        cluster.nodes.push(node);
        cluster.promote(cluster.nodes.len() - 1);
    }
    cluster
}

/// Waits for a heartbeat that the only job has sent after this call.
fn wait_for_renewal(cluster: &Cluster) {
    let last_beat = || cluster.run("seat sessions -o json").succeeds().json()["items"][0]["last_beat"].clone();
    let before = last_beat();
    wait_for("a renewal", || {
        let now = last_beat();
        assert!(!now.is_null(), "the job has lost its seat");
        if now == before { Err(now.to_string()) } else { Ok(()) }
    });
}

#[test]
fn three_nodes_move_to_another_host_under_load_and_lose_no_write() {
    let mut cluster = three_encrypted_nodes();
    let new_address = || SocketAddr::from(([127, 0, 0, 2], free_address().port()));
    let targets = [(); 3].map(|()| (new_address(), new_address()));
    let mut urls: Vec<String> = cluster.nodes.iter().map(|node| node.url()).collect();
    urls.extend(targets.map(|(_, api)| format!("https://{api}")));
    let reporter = Reporter::start(&cluster, &urls);

    // Both logins have only the first node's old address. Nothing but the running job uses its login during the move.
    cluster.run("license issue --seats sim=1").succeeds();
    cluster.run("seat rules sim --lease 30s").succeeds();
    for name in ["person", "job"] {
        cluster.run_at(&cluster.nodes[0], &format!("login --context {name}")).succeeds();
    }
    let job = cluster.anonymous("seat run sim --context job -- sh -c 'echo started; read line'");
    let mut job = job.stdin(Stdio::piped()).spawn();
    assert_contains(&job.read_line(), "started");

    // All addresses are announced before any node moves, so each node restarts while others are still at their old ones.
    for (node, (peer, api)) in cluster.nodes.iter().zip(targets) {
        let id = node.id;
        let renewal = format!("cluster cert --operator-dir operator --node {id} --out-dir certs-{id} --host 127.0.0.2");
        cluster.anonymous(&renewal).run().succeeds();
        for file in fs::read_dir(cluster.path(&format!("certs-{id}"))).expect("the certificates") {
            let file = file.expect("a file");
            fs::copy(file.path(), node.data.join("identity").join(file.file_name())).expect("a copy");
        }

        cluster.run(&format!("cluster update {id} --peer {peer} --api https://{api}")).succeeds();
        cluster.anonymous("whoami --context person").run().succeeds();
        reporter.wait_for_progress();
    }
    wait_for_renewal(&cluster);

    for (index, (peer, api)) in targets.into_iter().enumerate() {
        cluster.nodes[index].peer = peer;
        cluster.nodes[index].api = api;
        cluster.restart(index);
        reporter.wait_for_progress();
    }

    let acknowledged = reporter.finish();
    wait_for_renewal(&cluster);
    for name in ["person", "job"] {
        cluster.anonymous(&format!("whoami --context {name}")).run().succeeds();
    }
    job.write_line("end");
    job.wait().succeeds().does_not_print("paused");

    for node in &cluster.nodes {
        assert_eq!(cluster.run_at(node, "slave show web-1 -o json").json()["used_bytes"], acknowledged);
    }
    wait_for("a healthy status", || cluster.run("status").into_result());

    // The state on a node's disk may still have its old address, but the node must not advise returning there.
    for node in &cluster.nodes {
        assert!(!node.log_text().contains("this node announces"), "{}", node.log_text());
    }
}

#[test]
fn nodes_get_new_addresses_one_by_one_and_all_at_once() {
    let mut cluster = Cluster::start(3);
    let fresh = |cluster: &Cluster, name: &str| cluster.new_node(name).peer;
    let moved = fresh(&cluster, "moved");
    let id = cluster.nodes[2].id.to_string();
    cluster.run(&format!("cluster update {id} --peer {moved}")).succeeds();
    cluster.run(&format!("cluster update 1 --peer {moved}")).prints("already uses that peer address");
    // The command also accepts a node's name. Agents learn the new URL from the responses to their reports.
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

#[test]
fn a_follower_responds_with_the_new_address_and_prepare_recognizes_it() {
    let mut cluster = Cluster::start(3);
    cluster.run("cluster transfer n1").succeeds();
    let port = cluster.nodes[2].api.port();
    for host in (2..12).map(|number| format!("127.0.0.{number}")) {
        let url = format!("http://{host}:{port}");
        let body = json!({"api": url}).to_string();
        let response = cluster.nodes[1].send("PATCH", "/api/v1/cluster/members/3", &cluster.token, body.as_bytes());
        assert_eq!(response.expect_ok("the update")["members"][2]["api"], url);
    }

    let prepare = |cluster: &Cluster, arguments: &str| {
        let output = cluster.run(&format!("cluster prepare -o json {arguments}")).succeeds().json();
        json!([output["items"][0]["name"], output["items"][0]["purpose"]])
    };
    assert_eq!(prepare(&cluster, "127.0.0.11"), json!(["n3", "renew its certificates"]));
    assert_eq!(prepare(&cluster, "127.0.0.11 --api-port 1 --peer-port 2"), json!(["127.0.0.11", "join"]));

    cluster.nodes[2].kill();
    cluster.run("cluster prepare --replace 127.0.0.1").exits(2).prints("several nodes are on 127.0.0.1: n1, n2, n3");
    cluster.run("cluster prepare --replace n3 127.0.0.11").exits(2).prints("n3 is specified more than once");
    assert_eq!(prepare(&cluster, "--replace 127.0.0.11"), json!(["n3", "join"]));
}
