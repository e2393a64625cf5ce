//! `serve --form`: identically started nodes form one cluster, despite crashes and lost disks.

use std::fs;
use std::net::TcpListener;

use super::node::{Node, tail, wait_for};
use super::trio::{HOSTS, Trio, logs};

fn is_refused(node: &mut Node, words: &str) {
    let before = node.log_length();
    node.start();
    assert_eq!(node.wait_for_exit().code(), Some(2), "{}", tail(&node.log_text()));
    assert!(node.log_text()[before..].contains(words), "{words}: {}", tail(&node.log_text()));
}

#[test]
fn a_cluster_forms_once_and_a_lost_disk_returns_only_after_its_removal() {
    let mut trio = Trio::new();
    trio.start();
    let (cluster, ids) = trio.formed();
    trio.kill();
    trio.start();
    assert_eq!(trio.formed(), (cluster.clone(), ids.clone()));

    trio.nodes[0].kill();
    fs::remove_dir_all(&trio.nodes[0].data).expect("removed");
    is_refused(&mut trio.nodes[0], "was set up before");
    fs::remove_file(trio.setup("127.0.0.1.formed")).expect("removed");
    is_refused(&mut trio.nodes[0], "was set up before");
    fs::write(trio.setup("127.0.0.1.formed"), "").expect("written");
    wait_for("the removal", || {
        let output = trio.cli(&trio.nodes[1], &["cluster", "remove", "1", "--yes"]);
        if output.status.success() { Ok(()) } else { Err(format!("{output:?}")) }
    });
    trio.start();
    let (same, new_ids) = trio.formed();
    assert_eq!(same, cluster);
    assert!(!ids.contains(&new_ids[0]), "{new_ids:?}");

    // With nobody to ask, it is refused, too. Without the shared directory, it waits.
    trio.kill();
    fs::remove_dir_all(&trio.nodes[0].data).expect("removed");
    is_refused(&mut trio.nodes[0], "if all disks are lost");
    fs::remove_dir_all(trio.setup("")).expect("removed");
    fs::remove_file(&trio.nodes[0].log).expect("removed");
    trio.nodes[0].start();
    logs(&trio.nodes[0], "has not yet reported an empty disk");
    trio.start();
    logs(&trio.nodes[0], "there is no CA");
    wait_for("the others serve", || trio.nodes[1].ready());
    assert!(!trio.nodes[0].data.join("node.toml").exists());
}

#[test]
fn cluster_formation_resumes_after_kills() {
    let mut trio = Trio::new();
    for index in 0..HOSTS.len() {
        let data = trio.nodes[index].data.clone();
        for step in ["state", "promise", "node.toml"] {
            trio.start();
            wait_for(step, || if data.join(step).exists() { Ok(()) } else { Err(tail(&trio.nodes[index].log_text())) });
            trio.kill();
        }
    }
    trio.start();
    trio.formed();
}

#[test]
fn two_nodes_that_race_to_bootstrap_create_one_cluster() {
    let mut trio = Trio::new();
    trio.nodes[1].arguments[5] = [HOSTS[1], HOSTS[0], HOSTS[2]].join(",");
    trio.start();
    trio.formed();
}

#[test]
fn no_bootstrap_happens_while_another_node_responds_and_a_waiting_node_stops_cleanly() {
    let mut trio = Trio::new();
    let _peer = TcpListener::bind(trio.nodes[2].peer).expect("a free port");
    trio.start();
    logs(&trio.nodes[0], "a cluster may already exist");
    assert!(trio.nodes.iter_mut().all(|node| node.stop().success()));
    assert!(!trio.setup("operator").exists());
}

#[test]
fn wrong_flags_and_foreign_files_are_refused() {
    let mut trio = Trio::new();
    let node = &mut trio.nodes[0];
    let inside = node.data.display().to_string();
    for (at, value, words) in [
        (5, "127.0.0.2", "is not in --expect"),
        (5, "127.0.0.1, 127.0.0.1", "twice"),
        (5, "127.0.0.1,127.0.0.2:8090", "not a host name"),
        (5, "127.0.0.1,../a", "not a host name"),
        (5, "127.0.0.1,,", "not a host name"),
        (1, &inside, "outside --data-dir"),
    ] {
        let good = std::mem::replace(&mut node.arguments[at], value.to_owned());
        is_refused(node, words);
        node.arguments[at] = good;
    }
    fs::write(node.data.join("notes"), "mine").expect("written");
    is_refused(node, "neither empty nor");
    assert!(node.data.join("notes").exists());
}

#[test]
fn a_node_with_a_lost_disk_rejoins_peers_that_use_another_ca() {
    let mut trio = Trio::new();
    trio.start();
    let (cluster, _) = trio.formed();
    trio.kill();
    let [certificate, key] = ["public.pem", "public-key.pem"].map(|name| trio.setup(name).display().to_string());
    let made = std::process::Command::new("openssl")
        .args("req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=public".split(' '))
        .args(["-addext", "subjectAltName=IP:127.0.0.1,IP:127.0.0.2,IP:127.0.0.3"])
        .args(["-addext", "basicConstraints=CA:FALSE", "-out", &certificate, "-keyout", &key])
        .output()
        .expect("openssl runs");
    assert!(made.status.success(), "{made:?}");
    for node in &mut trio.nodes {
        node.arguments.extend(["--tls-cert", &certificate, "--tls-key", &key].map(str::to_owned));
    }
    trio.trusted = certificate.into();
    fs::remove_dir_all(&trio.nodes[0].data).expect("removed");
    trio.nodes[1..].iter_mut().for_each(Node::start);
    wait_for("the removal", || {
        let output = trio.cli(&trio.nodes[1], &["cluster", "remove", "1", "--yes"]);
        if output.status.success() { Ok(()) } else { Err(format!("{output:?}")) }
    });
    trio.start();
    assert_eq!(trio.formed().0, cluster);
}
