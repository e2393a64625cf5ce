//! Clients that know the cluster by one name, whose first address is a node that runs but has no majority.

use std::fs;
use std::net::SocketAddr;

use quartermaster_testkit::{Command, free_address, wait_for};

use super::name_lookups::{name_servers, set_lookups};
use crate::harness::agent_process::Agent;
use crate::harness::node::Node;
use crate::harness::{Cluster, DEFAULT_POOL};

/// Restarts the last node so that it cannot talk to its peers, at 127.0.0.2 and the API port of the first node.
fn cut_off_last_node(cluster: &mut Cluster) {
    cluster.wait_until_equal();
    let port = cluster.nodes[0].api.port();
    let node = &mut cluster.nodes[2];
    node.stop();
    node.api = SocketAddr::from(([127, 0, 0, 2], port));
    // Its peers use TLS, so connections fail in both directions.
    node.arguments.push("--plain-peers".to_owned());
    // It must respond before an attempt times out, because a timeout also makes a client move on.
    node.environment.push(("QUARTERMASTER_REQUEST_TIMEOUT_MS", "2000".to_owned()));
    node.start();

    wait_for("a node without a majority", || {
        let response = cluster.request(2, "GET", "/api/v1/pools", b"")?;
        if response.status == 503 { Ok(()) } else { Err(response.text()) }
    });
    cluster.wait_ready(0);
}

#[test]
fn journal_verify_says_that_it_needs_each_node_s_own_address() {
    let mut cluster = Cluster::start(1);
    // As with a load balancer, the address that responds is not the one that the cluster lists.
    cluster.nodes[0].api = free_address();
    cluster.restart(0);
    cluster.run("journal verify").exits(5).prints_words("must reach each node at its own address");
}

#[test]
fn jobs_agents_and_status_get_past_an_address_without_a_majority() {
    let mut cluster = Cluster::licensed(3);
    cluster.run("license issue --seats review=1").succeeds();
    let name = format!("http://localhost:{}", cluster.nodes[0].api.port());

    let mut agent = Agent::new(&cluster);
    let urls: Vec<String> = cluster.nodes.iter().map(Node::url).collect();
    let settings = fs::read_to_string(&agent.config).unwrap().replace(&format!("{urls:?}"), &format!("['{name}']"));
    assert!(settings.contains(&name));
    fs::write(&agent.config, settings).unwrap();
    agent.append("app.log", 100);

    cut_off_last_node(&mut cluster);
    let environment = name_servers(&cluster);
    set_lookups(&cluster, "127.0.0.2 127.0.0.1");
    let command = |line: &str| -> Command {
        let command = cluster.command(line).envs(&environment);
        command.env("QUARTERMASTER_ADDR", &name).env("QUARTERMASTER_TIMEOUT", "30s")
    };

    // These two commands are about one node, and stay with it.
    command("health readyz --timeout 3s").run().fails();
    let saved = command("backup save stale.backup --stale -o json").run().succeeds().json();
    assert_eq!(saved["backup"]["node"], cluster.nodes[2].id);

    let job = command("seat run review -- echo solved").run();
    let report = agent.command("--once").envs(&environment).run();
    let status = command("status -o json").run();
    let has_moved_on = status.json()["cluster"]["node"] == cluster.nodes[0].id;
    assert_eq!([job.is_success(), report.is_success(), has_moved_on], [true; 3], "{job:?}\n{report:?}\n{status:?}");
    job.prints_to_stdout("solved");
    assert_eq!(cluster.get(0, &format!("/api/v1/pools/{DEFAULT_POOL}"))["used_bytes"], agent.written);

    // If no address leads to a majority, `status` still shows what the remaining node knows.
    set_lookups(&cluster, "127.0.0.2 127.0.0.3");
    assert_eq!(command("status -o json").run().exits(5).json()["cluster"]["node"], cluster.nodes[2].id);
}
