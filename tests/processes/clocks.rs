//! Operator procedures for recovering from a wrong clock, expiring certificates and changed addresses.

use std::fs;
use std::path::Path;
use std::process::Output;

use serde_json::json;

use super::harness::{Cluster, offline};
use super::node::{signal, wait_for};
use super::wire::exchange;

fn text(output: &Output) -> String {
    format!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr))
}

/// Runs a command that must succeed.
fn run(cluster: &Cluster, arguments: &[&str]) -> String {
    let output = cluster.cli(arguments);
    assert!(output.status.success(), "{arguments:?}: {}", text(&output));
    text(&output)
}

/// Starts the only node again, with its clock so many days ahead.
pub(super) fn restart(cluster: &mut Cluster, days_ahead: u32) {
    cluster.nodes[0].stop();
    cluster.nodes[0].days_ahead = days_ahead;
    cluster.nodes[0].start();
    cluster.wait_ready(0);
}

#[test]
fn cluster_time_recovers_from_a_wrong_clock() {
    let mut cluster = Cluster::start(1);
    let claims = json!({"label": "year", "stack": "enterprise", "quota": "1TB", "expires": "2099-01-01T00:00:00Z"});
    cluster.install(&cluster.signed(&claims));
    let license = |cluster: &Cluster| run(cluster, &["license", "list"]);
    let unhealthy = |cluster: &Cluster, what: &str| {
        wait_for(what, || {
            let status = cluster.cli(&["status"]);
            let fits = status.status.code() == Some(5) && text(&status).contains(what);
            if fits { Ok(()) } else { Err(text(&status)) }
        });
    };

    restart(&mut cluster, 36_500);
    unhealthy(&cluster, "behind the nodes' clocks: if the clocks are correct, run quartermaster cluster time --accept");
    assert!(!license(&cluster).contains("expired"), "a large step waits for an administrator");

    run(&cluster, &["cluster", "time", "--accept", "--yes"]);
    assert!(license(&cluster).contains("expired"));
    restart(&mut cluster, 0);
    unhealthy(&cluster, "ahead of the nodes' clocks");
    run(&cluster, &["cluster", "time", "--accept", "--yes"]);
    assert!(!license(&cluster).contains("expired"));
    run(&cluster, &["status"]);
    restart(&mut cluster, 0);
    run(&cluster, &["status"]);
    assert!(!license(&cluster).contains("expired"), "a restart reads the same");
}

#[test]
fn silent_slaves_are_found_beyond_the_first_page() {
    let cluster = Cluster::licensed(1);
    let reports: Vec<_> =
        (0..2_001).map(|nth| json!({"slave": format!("S{nth}"), "sequence": 1, "rows": [{"bytes": 1}]})).collect();
    cluster.write("POST", "/api/v1/usage", &json!({"reports": reports}));
    wait_for("all are silent", || {
        let asked = text(&cluster.cli(&["slave", "forget", "--silent-for", "1s"]));
        if asked.contains("forget 2001 slaves") { Ok(()) } else { Err(asked) }
    });
}

/// Copies files into the identity of a node that runs, and has it read them again.
fn reload(cluster: &Cluster, index: usize, from: &Path) {
    let node = &cluster.nodes[index];
    let files: Vec<_> = if from.is_dir() {
        fs::read_dir(from).expect("a directory").map(|entry| entry.expect("an entry").path()).collect()
    } else {
        vec![from.to_owned()]
    };
    for file in files {
        fs::copy(&file, node.data.join("identity").join(file.file_name().expect("a name"))).expect("copied");
    }
    let before = node.log_length();
    signal(node.pid(), "HUP");
    wait_for("the certificates are read again", || {
        let log = node.log_text()[before..].to_owned();
        if log.contains("reloaded the peer certificate") { Ok(()) } else { Err(log) }
    });
}

#[test]
fn a_cluster_changes_its_ca_without_downtime() {
    let mut cluster = Cluster::start(3);
    let path = |name: &str| cluster.path(name).to_string_lossy().into_owned();
    let (old, new, outdated) = (path("operator"), path("operator-2"), path("certs-old"));
    let outs = [0, 1, 2].map(|index| path(&format!("certs-{index}")));
    // Only new connections show whether the nodes trust each other.
    let restart = |cluster: &mut Cluster, index: usize| {
        cluster.nodes[index].stop();
        cluster.nodes[index].start();
        cluster.wait_ready(index);
        cluster.report("DURING", 1);
    };
    let cert = |arguments: &[&str]| {
        let output = offline(&[&["cluster", "cert"], arguments].concat());
        assert!(output.status.success(), "{}", text(&output));
        text(&output)
    };
    cert(&["--operator-dir", &old, "--new-ca", &new]);
    let ca = cluster.path("operator-2/ca.pem");
    (0..3).for_each(|index| reload(&cluster, index, &ca));
    for (index, out) in outs.iter().enumerate() {
        let node = cluster.nodes[index].id.to_string();
        let said = cert(&["--operator-dir", &new, "--node", &node, "--out-dir", out, "--host", "127.0.0.1"]);
        assert!(said.contains("no restart is needed"), "{said}");
        reload(&cluster, index, Path::new(out));
        restart(&mut cluster, index);
    }
    cert(&["--operator-dir", &new, "--forget-old-ca"]);
    (0..3).for_each(|index| reload(&cluster, index, &ca));
    (0..3).for_each(|index| restart(&mut cluster, index));
    run(&cluster, &["status"]);

    // Old habits: a certificate from the old CA would cut the node off.
    cert(&["--operator-dir", &old, "--node", "1", "--out-dir", &outdated, "--host", "127.0.0.1"]);
    let (node, before) = (&cluster.nodes[0], cluster.nodes[0].log_length());
    for file in fs::read_dir(&outdated).expect("a directory").map(|entry| entry.expect("an entry").path()) {
        fs::copy(&file, node.data.join("identity").join(file.file_name().expect("a name"))).expect("copied");
    }
    signal(node.pid(), "HUP");
    wait_for("the old CA is refused", || {
        let log = node.log_text()[before..].to_owned();
        if log.contains("from an older CA than the one in use") { Ok(()) } else { Err(log) }
    });
}

#[test]
fn nodes_get_new_addresses_one_by_one_and_all_at_once() {
    let mut cluster = Cluster::start(3);
    let fresh = |cluster: &Cluster, name: &str| cluster.new_node(name).peer;
    let moved = fresh(&cluster, "moved");
    let id = cluster.nodes[2].id.to_string();
    run(&cluster, &["cluster", "update", &id, "--peer", &moved.to_string()]);
    let taken = cluster.cli(&["cluster", "update", "1", "--peer", &moved.to_string()]);
    assert!(text(&taken).contains("already uses that peer address"), "{}", text(&taken));
    // by its name; agents learn the new URL from the answers
    let url = format!("http://localhost:{}", cluster.nodes[2].api.port());
    run(&cluster, &["cluster", "update", &cluster.nodes[2].name, "--api", &url]);
    let headers = format!("Authorization: Bearer {}\r\nQuartermaster-Nodes: 1\r\n", cluster.token);
    let report = json!({"slave": "MOVED", "rows": [{"bytes": 1}]}).to_string();
    wait_for("the new URL in answers", || {
        let answer = exchange(cluster.nodes[0].api, "POST", "/api/v1/usage", &headers, report.as_bytes());
        let answer = answer.map_err(|error| error.to_string())?;
        let named = answer.header("quartermaster-nodes").is_some_and(|nodes| nodes.contains(&url));
        if named { Ok(()) } else { Err(format!("{answer:?}")) }
    });

    cluster.nodes[2].stop();
    cluster.nodes[2].peer = moved;
    cluster.nodes[2].start();
    cluster.wait_ready(2);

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
        run(&cluster, &["cluster", "update", &node.id.to_string(), "--peer", &node.peer.to_string()]);
    }
    for index in 0..3 {
        cluster.nodes[index].stop();
        cluster.nodes[index].peer_addresses.clear();
        cluster.nodes[index].start();
        cluster.wait_ready(index);
    }
    run(&cluster, &["status"]);
}
