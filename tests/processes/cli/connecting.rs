//! Connections to names with dead or wrong addresses, and over links that are slow to connect.

use std::fs;
use std::net::{Ipv6Addr, TcpListener};
use std::time::Duration;

use quartermaster_testkit::{skip, wait_for_text};

use crate::cluster::name_lookups::{name_servers, restart_and_write, set_lookups};
use crate::harness::Cluster;
use crate::harness::slow_link::SlowLink;

/// Listens on this port of 127.0.0.2, but never responds.
fn silent_listener(port: u16) -> TcpListener {
    TcpListener::bind(("127.0.0.2", port)).expect("cannot listen")
}

/// Starts two nodes that know each other by name. Each has a silent twin at 127.0.0.2.
fn named_peers() -> (Cluster, Vec<TcpListener>) {
    let mut cluster = Cluster::start(2);
    let environment = name_servers(&cluster);
    cluster.nodes.iter_mut().for_each(|node| node.environment.clone_from(&environment));
    restart_and_write(&mut cluster);
    for node in &cluster.nodes {
        cluster.run(&format!("cluster update {0} --peer peer{0}.test:{1}", node.id, node.peer.port())).succeeds();
    }

    // A clean shutdown stores the new addresses, so that the next start does not begin with the old ones.
    for index in 0..2 {
        cluster.get(index, "/api/v1/roles");
        cluster.restart(index);
    }
    let twins = cluster.nodes.iter().map(|node| silent_listener(node.peer.port())).collect();
    (cluster, twins)
}

fn wait_until_saved(cluster: &Cluster, address: &str) {
    for node in &cluster.nodes {
        wait_for_text(address, || fs::read_to_string(node.data.join("addresses.toml")).unwrap_or_default());
    }
}

#[test]
fn a_peer_is_reached_although_its_first_address_is_silent() {
    let (mut cluster, _twins) = named_peers();
    cluster.kill_all();
    cluster.nodes.iter().for_each(|node| drop(fs::remove_file(node.data.join("addresses.toml"))));
    set_lookups(&cluster, "127.0.0.2 127.0.0.1");
    restart_and_write(&mut cluster);

    cluster.kill_all();
    cluster.nodes[0].start();
    let port = cluster.nodes[1].peer.port();
    cluster.nodes[0].wait_for_log(&format!("127.0.0.1:{port}: Connection refused"));
    cluster.nodes[0].wait_for_log(&format!("127.0.0.2:{port}: connecting timed out"));
}

#[test]
fn a_wrong_answer_does_not_replace_the_address_that_worked() {
    let (mut cluster, _twins) = named_peers();
    wait_until_saved(&cluster, "127.0.0.1");
    set_lookups(&cluster, "127.0.0.2");
    wait_until_saved(&cluster, "127.0.0.2");

    for lookups in ["failing", "127.0.0.2"] {
        set_lookups(&cluster, lookups);
        restart_and_write(&mut cluster);
    }
}

#[test]
fn a_command_gets_past_a_silent_address() {
    let cluster = Cluster::encrypted();
    let environment = name_servers(&cluster);
    let port = cluster.nodes[0].api.port();
    let _twin = silent_listener(port);
    set_lookups(&cluster, "127.0.0.2 127.0.0.1");

    let line = format!("role list --ca operator/ca.pem --timeout 60s --addr https://localhost:{port}");
    cluster.command(&line).envs(&environment).run().succeeds();
}

#[test]
fn a_command_waits_for_a_slow_connection_but_prefers_a_quick_node() {
    let mut cluster = Cluster::encrypted();
    cluster.ca = Some(cluster.path("operator/ca.pem"));
    let node = &cluster.nodes[0];

    // The second delay is also longer than the timeout of a whole attempt.
    for setup in [2_500, 5_500].map(Duration::from_millis) {
        let relay = SlowLink { setup, ..SlowLink::default() }.to(node.api);
        cluster.run(&format!("role list --timeout 60s --addr https://{relay}")).succeeds();
    }

    // The test would time out if the silent node got any real share of the day.
    let _twin = silent_listener(node.api.port());
    let silent = format!("https://127.0.0.2:{}", node.api.port());
    cluster.run(&format!("role list --timeout 24h --addr {silent},{}", node.url())).succeeds();

    // A write that never got a connection was certainly not applied.
    let write = format!("role delete reader --yes --timeout 3s --addr {silent}");
    cluster.run(&write).exits(3).prints("timed out while connecting");
}

#[test]
fn bench_verifies_the_certificate_of_an_ipv6_address() {
    if TcpListener::bind("[::1]:0").is_err() {
        return skip("ipv6", "the loopback interface has no IPv6 address");
    }

    let mut cluster = Cluster::encrypted();
    cluster.ca = Some(cluster.path("operator/ca.pem"));
    cluster.run("license issue --quota 1TB").succeeds();
    cluster.run("login --out token").succeeds();
    cluster.nodes[0].api.set_ip(Ipv6Addr::LOCALHOST.into());
    cluster.restart(0);

    let bench = cluster.anonymous("bench report --connections 1 --measure 1s --ca operator/ca.pem --token-file token");
    bench.arg("--url").arg(cluster.nodes[0].url()).run().succeeds();
}
