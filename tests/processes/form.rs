//! `serve --form`: nodes that start alike become one cluster, whatever is killed or lost on the way.

use std::fs;
use std::net::{IpAddr, TcpListener};
use std::path::PathBuf;
use std::process::Output;

use serde_json::Value;
use tempfile::TempDir;

use super::harness::offline;
use super::node::{Node, tail, wait_for};

const HOSTS: [&str; 3] = ["127.0.0.1", "127.0.0.2", "127.0.0.3"];

/// Three nodes with the same ports and a shared directory.
struct Trio {
    nodes: [Node; 3],
    folder: TempDir,
}

impl Trio {
    fn new() -> Trio {
        let folder = tempfile::tempdir().expect("a temporary directory");
        let ports = Node::new(folder.path(), "ports");
        let setup = folder.path().join("setup").display().to_string();
        let nodes = HOSTS.map(|host| {
            let (mut node, ip) = (Node::new(folder.path(), host), host.parse::<IpAddr>().expect("an address"));
            (node.api, node.peer) = ((ip, ports.api.port()).into(), (ip, ports.peer.port()).into());
            node.encrypted = true;
            node.arguments =
                ["--form", &setup, "--node-name", host, "--expect", &HOSTS.join(",")].map(str::to_owned).into();
            node
        });
        Trio { nodes, folder }
    }

    fn setup(&self, name: &str) -> PathBuf {
        self.folder.path().join("setup").join(name)
    }

    fn start(&mut self) {
        self.nodes.iter_mut().filter(|node| !node.is_running()).for_each(Node::start);
    }

    fn kill(&mut self) {
        self.nodes.iter_mut().for_each(Node::kill);
    }

    fn cli(&self, node: &Node, words: &[&str]) -> Output {
        let [ca, password] = ["operator/ca.pem", "admin.password"].map(|name| self.setup(name).display().to_string());
        offline(
            &[words, &["--addr", &node.url(), "--ca", &ca, "--user", "admin", "--password-file", &password]].concat(),
        )
    }

    /// Waits until every node knows three voters and nobody else. Returns the cluster's id and the nodes' ids.
    fn formed(&self) -> (Value, [Value; 3]) {
        let views = self.nodes.each_ref().map(|node| {
            wait_for("three voters", || {
                node.ready().map_err(|why| format!("{why}\n{}", tail(&node.log_text())))?;
                let output = self.cli(node, &["cluster", "status", "-o", "json"]);
                let view: Value = serde_json::from_slice(&output.stdout).unwrap_or_default();
                let all_vote = |all: &Vec<Value>| all.len() == 3 && all.iter().all(|one| one["role"] != "learner");
                if view["members"].as_array().is_some_and(all_vote) { Ok(view) } else { Err(format!("{output:?}")) }
            })
        });
        assert!(views.iter().all(|view| view["cluster_id"] == views[0]["cluster_id"]), "{views:?}");
        (views[0]["cluster_id"].clone(), views.map(|view| view["node"].clone()))
    }
}

fn logs(node: &Node, words: &str) {
    wait_for(words, || if node.log_text().contains(words) { Ok(()) } else { Err(tail(&node.log_text())) });
}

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
    is_refused(&mut trio.nodes[0], "was formed before");
    fs::remove_file(trio.setup("127.0.0.1.formed")).expect("removed");
    is_refused(&mut trio.nodes[0], "was formed before");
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
    is_refused(&mut trio.nodes[0], "was formed before");
    fs::remove_dir_all(trio.setup("")).expect("removed");
    fs::remove_file(&trio.nodes[0].log).expect("removed");
    trio.nodes[0].start();
    logs(&trio.nodes[0], "has not started with an empty disk");
    trio.start();
    logs(&trio.nodes[0], "there is no CA");
    wait_for("the others serve", || trio.nodes[1].ready());
    assert!(!trio.nodes[0].data.join("node.toml").exists());
}

#[test]
fn forming_goes_on_after_kills() {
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
fn two_nodes_that_each_come_first_found_one_cluster() {
    let mut trio = Trio::new();
    trio.nodes[1].arguments[5] = [HOSTS[1], HOSTS[0], HOSTS[2]].join(",");
    trio.start();
    trio.formed();
}

#[test]
fn nothing_is_founded_while_another_node_answers_and_a_waiting_node_stops_cleanly() {
    let mut trio = Trio::new();
    let _peer = TcpListener::bind(trio.nodes[2].peer).expect("a free port");
    trio.start();
    logs(&trio.nodes[0], "there may be a cluster already");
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
        (5, "127.0.0.1,127.0.0.2:8090", "no host name"),
        (5, "127.0.0.1,../a", "no host name"),
        (5, "127.0.0.1,,", "no host name"),
        (1, &inside, "outside of --data-dir"),
    ] {
        let good = std::mem::replace(&mut node.arguments[at], value.to_owned());
        is_refused(node, words);
        node.arguments[at] = good;
    }
    fs::write(node.data.join("notes"), "mine").expect("written");
    is_refused(node, "neither empty nor");
    assert!(node.data.join("notes").exists());
}
