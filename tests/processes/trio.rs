//! Three nodes that form a cluster by themselves.

use std::net::IpAddr;
use std::path::PathBuf;
use std::process::Output;

use serde_json::Value;
use tempfile::TempDir;

use super::harness::offline;
use super::node::{Node, tail, wait_for};

pub(crate) const HOSTS: [&str; 3] = ["127.0.0.1", "127.0.0.2", "127.0.0.3"];

/// Three nodes with the same ports and a shared directory.
pub(crate) struct Trio {
    pub(crate) nodes: [Node; 3],
    /// What commands take for `--ca`.
    pub(crate) trusted: PathBuf,
    folder: TempDir,
}

impl Trio {
    pub(crate) fn new() -> Trio {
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
        Trio { nodes, trusted: folder.path().join("setup/operator/ca.pem"), folder }
    }

    pub(crate) fn setup(&self, name: &str) -> PathBuf {
        self.folder.path().join("setup").join(name)
    }

    pub(crate) fn start(&mut self) {
        self.nodes.iter_mut().filter(|node| !node.is_running()).for_each(Node::start);
    }

    pub(crate) fn kill(&mut self) {
        self.nodes.iter_mut().for_each(Node::kill);
    }

    pub(crate) fn cli(&self, node: &Node, words: &[&str]) -> Output {
        let [ca, password] = [&self.trusted, &self.setup("admin.password")].map(|file| file.display().to_string());
        offline(
            &[words, &["--addr", &node.url(), "--ca", &ca, "--user", "admin", "--password-file", &password]].concat(),
        )
    }

    /// Waits until every node knows three voters and nobody else. Returns the cluster's id and the nodes' ids.
    pub(crate) fn formed(&self) -> (Value, [Value; 3]) {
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

pub(crate) fn logs(node: &Node, words: &str) {
    wait_for(words, || if node.log_text().contains(words) { Ok(()) } else { Err(tail(&node.log_text())) });
}
