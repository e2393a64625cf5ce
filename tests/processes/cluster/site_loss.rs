//! The procedures of "Survive the loss of a site", and the events that must not be mistaken for a rescue. The
//! replica's simulator covers the cases that depend on how long a cluster has been working.

use std::fs;
use std::net::SocketAddr;

use quartermaster_testkit::{Output, Process, wait_for, wait_for_text};
use serde_json::{Value, json};

use crate::cluster::prepared::{lose_disk, prepare, prepared_with};
use crate::harness::Cluster;
use crate::harness::agent_process::Agent;
use crate::harness::files::copy;
use crate::harness::node::Node;
use crate::harness::self_formed_cluster::HOSTS;
use crate::storage::backups::{rescue, restore};

const STANDBY_HOST: &str = "127.0.0.4";
/// The index of the standby in the cluster of [`two_sites`].
const STANDBY: usize = 3;

/// Returns a cluster of three voters and a standby, which use prepared files and TLS.
fn two_sites() -> Cluster {
    let mut cluster = prepared_with(&format!("{} --zone {}", HOSTS.join(" "), quartermaster_testkit::noon_zone()));
    cluster.start_all();
    cluster.wait_until_formed();
    prepare(&cluster, &format!("--standby {STANDBY_HOST}")).succeeds();

    let mut standby = cluster.new_node(STANDBY_HOST);
    let ip = STANDBY_HOST.parse().expect("an address");
    standby.api = SocketAddr::new(ip, cluster.nodes[0].api.port());
    standby.peer = SocketAddr::new(ip, cluster.nodes[0].peer.port());
    standby.encrypted = true;
    standby.arguments = vec![format!("--prepared={}", cluster.setup(&format!("{STANDBY_HOST}.node")).display())];
    standby.start();
    standby.wait_for_log("this node is a standby");
    cluster.nodes.push(standby);
    cluster
}

/// Installs a license with a quota and one seat, and saves the token that the agent and the jobs use.
fn install_license(cluster: &Cluster) {
    let claims = json!({"label": "all", "stack": "enterprise", "quota": "1TB", "seats": [{"type": "sim", "count": 1}]});
    fs::write(cluster.path("claims.json"), claims.to_string()).expect("written");
    for line in [
        "license keygen --out issuer.pem",
        "key trust issuer.pem.pub --label tests",
        "license sign --key issuer.pem --claims claims.json --out signed.license",
        "license add signed.license",
        "settings set --report-interval 1s",
        "token create --out token",
    ] {
        cluster.run(line).succeeds();
    }
}

/// Returns a running agent that is only told of the voters.
fn start_agent(cluster: &Cluster) -> Agent {
    let logs = cluster.path("logs");
    fs::create_dir(&logs).expect("a directory");
    let urls: Vec<String> = cluster.nodes[..STANDBY].iter().map(Node::url).collect();
    let [token, ca] = [cluster.path("token"), cluster.setup("operator/ca.pem")];
    let settings = format!(
        "addr = {urls:?}\ntoken_file = {token:?}\nca = {ca:?}\nslave = '{}'\n[[watch]]\npath = {logs:?}\n",
        Agent::SLAVE
    );

    let mut agent = Agent::with_config(cluster, &settings);
    agent.start();
    agent.wait_for_status("/files", "0");
    agent
}

/// Starts a job that knows all running nodes, and waits for the seat.
fn start_job(cluster: &Cluster, name: &str, script: &str) -> Process {
    let command = cluster.anonymous("seat run sim --wait 1h -- sh -c").arg(script);
    cluster.with_token("token", command).log_to(cluster.path(&format!("{name}.log"))).spawn()
}

fn wait_until_billed(cluster: &Cluster, node: usize, agent: &Agent) {
    wait_for("every byte is billed once", || {
        let shown = cluster.run_at(&cluster.nodes[node], &format!("slave show {} -o json", Agent::SLAVE));
        let used = shown.into_result()?.json()["used_bytes"].take();
        if used == agent.written { Ok(()) } else { Err(format!("{used} of {}: {}", agent.written, agent.log_text())) }
    });
}

fn wait_for_status(cluster: &Cluster, node: usize, expected: &str) -> Output {
    let status = || cluster.run_at(&cluster.nodes[node], "status");
    wait_for_text(expected, || status().text());
    status()
}

fn cluster_id(output: &Output) -> String {
    output.succeeds().json()["cluster_id"].as_str().expect("an id").to_owned()
}

#[test]
fn a_standby_takes_over_and_the_first_site_comes_back() {
    let mut cluster = two_sites();
    std::os::unix::fs::symlink(cluster.setup("operator"), cluster.path("operator")).expect("a link");
    install_license(&cluster);
    let mut agent = start_agent(&cluster);
    agent.append("app.log", 1_000);
    wait_until_billed(&cluster, STANDBY, &agent);

    // One job holds the only seat, and another waits for it.
    let mut holder = start_job(&cluster, "holder", "echo >holding; until [ -e finish ]; do sleep 0.1; done");
    wait_for_text("\n", || fs::read_to_string(cluster.path("holding")).unwrap_or_default());
    let mut waiter = start_job(&cluster, "waiter", "echo >result");
    wait_for_text("waiting", || cluster.run_at(&cluster.nodes[STANDBY], "seat sessions -o json").stdout());

    // The standby misses a report that the first site has acknowledged, which the agent must therefore resend.
    cluster.nodes[STANDBY].stop();
    agent.append("app.log", 20_000);
    wait_until_billed(&cluster, 0, &agent);
    cluster.kill_all();
    agent.append("app.log", 300_000);

    // Take over.
    let rescued = rescue(&cluster, &cluster.nodes[STANDBY].data).args("-o json").run();
    let new_id = cluster_id(rescued.does_not_print("warning"));
    cluster.restart(STANDBY);
    wait_for_status(&cluster, STANDBY, "1 of 1 up").succeeds();
    wait_until_billed(&cluster, STANDBY, &agent);

    assert!(!cluster.path("result").exists());
    fs::write(cluster.path("finish"), "").expect("written");
    holder.wait().succeeds();
    waiter.wait().succeeds();
    assert!(cluster.path("result").exists());

    // The first site's power returns.
    cluster.start_all();
    for node in &mut cluster.nodes[..STANDBY] {
        node.wait_for_exit().fails();
        let log = node.log_text();
        assert!(log.contains("\"The way back\"") && log.contains(&format!("ignore-rescue {new_id}")), "{log}");
        assert!(!log.contains("cluster rescue"), "{log}");
    }
    let old_data = cluster.nodes[0].data.clone();
    cluster.anonymous("journal verify --data-dir").arg(&old_data).run().succeeds();
    rescue(&cluster, &old_data).run().exits(6).prints("has already been rescued");

    // The way back.
    for (node, host) in HOSTS.iter().enumerate() {
        lose_disk(&mut cluster.nodes[node]);
        fs::remove_file(cluster.setup(&format!("{host}.node"))).expect("removed");
    }
    prepare(&cluster, &HOSTS.join(" ")).succeeds();
    cluster.start_all();
    agent.append("app.log", 4_000_000);
    wait_for_status(&cluster, STANDBY, "4 of 4 up");

    cluster.nodes[STANDBY].stop();
    lose_disk(&mut cluster.nodes[STANDBY]);
    wait_for("a new standby", || prepare(&cluster, &format!("--replace --standby {STANDBY_HOST}")).into_result());
    cluster.start_all();
    cluster.nodes[STANDBY].wait_for_log("this node is a standby");
    wait_for_status(&cluster, 0, &format!("{STANDBY_HOST}: up")).succeeds().prints("3 of 3 up").prints(&new_id);

    agent.append("app.log", 5);
    wait_until_billed(&cluster, 0, &agent);
    agent.stop().succeeds();
    wait_until_billed(&cluster, STANDBY, &agent);
}

/// Returns a cluster of one voter and a learner, and a stopped node on other ports with a copy of the learner's data.
fn with_copy_of_learner() -> (Cluster, Node) {
    let mut cluster = Cluster::start(1);
    cluster.join();
    cluster.wait_until_equal();

    let twin = cluster.new_node("copy");
    cluster.nodes[1].stop();
    copy(&cluster.nodes[1].data, &twin.data);
    (cluster, twin)
}

/// Restarts the only voter, which dials the learner's address first, and checks that it serves its own cluster.
fn assert_voter_survives_restart(cluster: &mut Cluster) {
    let id = cluster.view(0)["cluster_id"].clone();
    cluster.restart(0);
    let view = cluster.view(0);
    assert_eq!((&view["cluster_id"], &view["two_clusters"]), (&id, &Value::Null));
}

#[test]
fn a_drill_a_restore_and_a_replacement_stop_no_cluster() {
    let (mut cluster, mut drill) = with_copy_of_learner();
    cluster.restart(1);

    // The drill has a valid notice, but no node dials its address.
    rescue(&cluster, &drill.data).args("--gone n1").run().succeeds();
    drill.start();
    drill.wait_ready();
    cluster.kill_all();
    cluster.start_all();
    (0..2).for_each(|node| cluster.wait_ready(node));
    assert_voter_survives_restart(&mut cluster);

    // A restore has no notice, even at the address of a member.
    cluster.run("backup save test.backup").succeeds();
    cluster.nodes[1].stop();
    let mut restored = cluster.new_node("restored");
    restored.peer = cluster.nodes[1].peer;
    restore(&cluster, &cluster.path("test.backup"), &restored).run().succeeds();
    restored.start();
    restored.wait_ready();
    assert_voter_survives_restart(&mut cluster);
    restored.stop();

    // The member is replaced, and later starts again with its old disk.
    cluster.run("cluster remove n2 --yes").succeeds();
    let replacement = cluster.join();
    cluster.nodes[1].start();
    cluster.nodes[1].wait_for_log("does not recognize this node as a member");
    assert_voter_survives_restart(&mut cluster);
    cluster.wait_ready(replacement);
}

#[test]
fn a_rescue_with_the_key_of_a_member_stops_no_cluster() {
    let (mut cluster, _) = with_copy_of_learner();
    let identity = cluster.nodes[1].data.join("identity");
    fs::create_dir(cluster.path("no-ca")).expect("a directory");
    fs::copy(identity.join("ca.pem"), cluster.path("no-ca/ca.pem")).expect("copied");
    fs::copy(identity.join("node-key.pem"), cluster.path("no-ca/ca-key.pem")).expect("copied");

    let rescued = cluster.anonymous("cluster rescue --yes --gone n1 --operator-dir no-ca --data-dir n2").run();
    rescued.succeeds().prints("warning: the node does not trust the CA in --operator-dir");
    cluster.restart(1);

    assert_voter_survives_restart(&mut cluster);
    cluster.nodes[0].wait_for_log("says that it was rescued from this one");
}

#[test]
fn the_override_lets_a_stopped_node_serve_again() {
    let (mut cluster, _) = with_copy_of_learner();
    let old_id = cluster.view(0)["cluster_id"].as_str().expect("an id").to_owned();
    let new_id = cluster_id(&rescue(&cluster, &cluster.nodes[1].data).args("--gone n1 -o json").run());
    cluster.nodes[1].start();
    cluster.nodes[0].wait_for_exit().fails();

    let ignore = |cluster: &Cluster, arguments: &str| cluster.anonymous("cluster ignore-rescue").args(arguments).run();
    for (arguments, message) in [
        ("no-id --data-dir n1 --yes".to_owned(), "invalid value"),
        (format!("{old_id} --data-dir n1 --yes"), "node n1 belongs to cluster"),
        (format!("{new_id} --data-dir n2 --yes"), "node n2 belongs to cluster"),
        ("7a2f7c7d-6e9b-404b-80b6-545194180c8e --data-dir n1 --yes".to_owned(), new_id.as_str()),
        (format!("{new_id} --data-dir n1"), "--yes"),
    ] {
        ignore(&cluster, &arguments).exits(2).prints_to_stderr(message);
    }
    cluster.nodes[0].start();
    cluster.nodes[0].wait_for_exit().fails();

    ignore(&cluster, &format!("{new_id} --data-dir n1 --yes")).succeeds().prints("delete the file `cluster`");
    cluster.restart(0);
    assert_eq!(cluster.view(0)["cluster_id"], old_id);

    // The rescued node was not stopped, and now sees that the old cluster keeps running.
    let problem = format!("cluster {new_id} (this one) was rescued from cluster {old_id}");
    wait_for_status(&cluster, 1, &problem).exits(5).prints("restarting all old voters together");
}
