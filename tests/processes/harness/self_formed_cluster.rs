//! Clusters that `serve` creates by itself, with `--form`, `--prepared` or `--dev`.

use std::fs;
use std::net::SocketAddr;
use std::path::PathBuf;

use quartermaster_testkit::{free_address, wait_for};
use serde_json::Value;

use crate::harness::Cluster;

pub(crate) const HOSTS: [&str; 3] = ["127.0.0.1", "127.0.0.2", "127.0.0.3"];

impl Cluster {
    /// Returns three stopped nodes that use the same ports, and form a cluster through a shared directory.
    pub(crate) fn unformed() -> Cluster {
        let mut cluster = Cluster::empty();
        cluster.ca = Some(cluster.setup("operator/ca.pem"));
        cluster.password_file = cluster.setup("admin.password");

        let api_port = free_address().port();
        let peer_port = free_address().port();
        let setup = cluster.path("setup").display().to_string();
        for host in HOSTS {
            let ip = host.parse().expect("invalid address");
            let mut node = cluster.new_node(host);
            node.api = SocketAddr::new(ip, api_port);
            node.peer = SocketAddr::new(ip, peer_port);
            node.encrypted = true;
            node.arguments =
                ["--form", &setup, "--node-name", host, "--expect", &HOSTS.join(",")].map(str::to_owned).into();
            cluster.nodes.push(node);
        }
        cluster
    }

    /// Returns a path in the shared directory.
    pub(crate) fn setup(&self, name: &str) -> PathBuf {
        self.path("setup").join(name)
    }

    /// Waits until every node lists exactly three members, all voters. Returns the IDs of the cluster and its nodes.
    pub(crate) fn wait_until_formed(&self) -> (Value, [Value; 3]) {
        let views = [0, 1, 2].map(|index| {
            let node = &self.nodes[index];
            wait_for("three voters", || {
                node.ready()?;
                let view = self.run_at(node, "status -o json").into_result()?.json()["cluster"].take();
                let members = view["members"].as_array().expect("a list of members");
                let is_formed = members.len() == 3 && members.iter().all(|member| member["role"] != "learner");
                if is_formed { Ok(view) } else { Err(view.to_string()) }
            })
        });

        assert!(views.iter().all(|view| view["cluster_id"] == views[0]["cluster_id"]), "{views:?}");
        (views[0]["cluster_id"].clone(), views.map(|view| view["node"].clone()))
    }

    /// Returns one stopped node for [`Cluster::start_dev`].
    pub(crate) fn dev() -> Cluster {
        let mut cluster = Cluster::empty();
        let mut node = cluster.new_node("dev");
        fs::create_dir(&node.data).expect("cannot create the data directory");
        node.arguments = vec!["--dev".to_owned()];
        cluster.nodes.push(node);
        cluster
    }

    /// Starts `serve --dev`, and returns the password that it prints. Later commands use that password.
    pub(crate) fn start_dev(&mut self) -> String {
        let node = &mut self.nodes[0];
        fs::write(&node.log, "").expect("cannot clear the log");
        node.start();
        node.wait_for_log("sign more licenses");

        let log = node.log_text();
        let password = log.split_once(", password ").and_then(|(_, rest)| rest.lines().next()).expect("a password");
        fs::write(&self.password_file, password).expect("cannot write the password");
        password.to_owned()
    }
}
