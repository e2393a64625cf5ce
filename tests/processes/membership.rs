//! Joining, promoting and removing nodes and transferring leadership, using the operator's commands.

use std::fs;
use std::path::Path;
use std::process::{Command, Output, Stdio};

use serde_json::Value;

use super::audit::says;
use super::clocks::restart;
use super::harness::{Cluster, offline};
use super::node::{Node, binary, wait_for};

fn output_text(output: &Output) -> String {
    format!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr))
}

fn role(cluster: &Cluster, at: usize, id: u64) -> Option<String> {
    let view = cluster.view(at);
    let member = view["members"].as_array()?.iter().find(|member| member["id"] == id)?.clone();
    member["role"].as_str().map(str::to_owned)
}

#[test]
fn a_node_joins_becomes_a_voter_leads_and_leaves() {
    let mut cluster = Cluster::licensed(1);
    for _ in 0..20 {
        cluster.report("EARLY", 5);
    }
    let second = cluster.join();
    let id = cluster.nodes[second].id;
    assert_eq!(role(&cluster, 0, id).as_deref(), Some("learner"));
    assert_eq!(cluster.used("auto_generated_pool_enterprise"), 100, "a learner has caught up when it is ready");

    let promote = cluster.cli(&["cluster", "promote", &id.to_string()]);
    assert!(promote.status.success(), "{}", output_text(&promote));
    assert_eq!(role(&cluster, 0, id).as_deref(), Some("follower"));
    let third = cluster.join();
    cluster.promote(third);

    let transfer = cluster.cli(&["cluster", "transfer", &id.to_string()]);
    assert!(transfer.status.success(), "{}", output_text(&transfer));
    wait_for("the leadership moves", || match cluster.leader() {
        leader if leader == second => Ok(()),
        leader => Err(format!("{leader} leads")),
    });

    let members = cluster.cli(&["cluster", "members", "-o", "json"]);
    assert!(members.status.success(), "{}", output_text(&members));
    let listed: Value = serde_json::from_slice(&members.stdout).expect("JSON");
    let text = listed.to_string();
    assert!(text.contains("\"n1\"") && text.contains("\"n2\"") && text.contains("\"n3\""), "{text}");

    let gone = cluster.nodes[third].id;
    // a new leader removes nobody until it has heard from every member
    wait_for("the removal", || {
        let remove = cluster.cli(&["cluster", "remove", &gone.to_string(), "--yes"]);
        if remove.status.success() { Ok(()) } else { Err(output_text(&remove)) }
    });
    cluster.report("LATE", 1);
    assert_eq!(role(&cluster, 0, gone), None);
    cluster.nodes[third].kill();
    cluster.report("LATE", 1);
    let fourth = cluster.join();
    assert!(cluster.nodes[fourth].id > gone, "an id is never used again");
}

#[test]
fn a_leader_can_remove_itself() {
    let mut cluster = Cluster::licensed(3);
    let leader = cluster.leader();
    let id = cluster.nodes[leader].id;
    wait_for("the leader is removed", || {
        let output = cluster.cli(&["cluster", "remove", &id.to_string(), "--yes"]);
        let gone = (0..3).filter(|index| *index != leader).all(|index| role(&cluster, index, id).is_none());
        if gone { Ok(()) } else { Err(output_text(&output)) }
    });
    cluster.nodes[leader].kill();
    cluster.report("AFTER", 1);
    cluster.wait_until_equal();
}

#[test]
fn a_ticket_works_once_and_only_while_it_is_known() {
    let cluster = Cluster::start(1);
    let ticket = cluster.path("once.ticket");
    cluster.ticket(&ticket);
    let first = cluster.new_node("first");
    let joined = cluster.join_with(&ticket, &first);
    assert!(joined.status.success(), "{}", output_text(&joined));
    let second = cluster.new_node("second");
    let again = cluster.join_with(&ticket, &second);
    assert!(!again.status.success(), "a ticket worked twice: {}", output_text(&again));
    assert!(!second.data.join("node.toml").exists(), "nothing is left behind by a join that failed");

    let revoked = cluster.path("revoked.ticket");
    cluster.ticket(&revoked);
    let open = cluster.view(0)["tickets"].clone();
    let newest = open.as_array().and_then(|open| open.iter().filter_map(|ticket| ticket["node"].as_u64()).max());
    let node = newest.expect("an open ticket is listed");
    let answer = cluster.ask(0, "DELETE", &format!("/api/v1/cluster/tickets/{node}"), b"").expect("an answer");
    assert!(answer.status < 300, "{answer:?}");
    let late = cluster.join_with(&revoked, &second);
    assert!(!late.status.success(), "a revoked ticket worked: {}", output_text(&late));
}

#[test]
fn a_ticket_works_once_under_a_leader_that_it_does_not_name() {
    let mut cluster = Cluster::start(1);
    let ticket = cluster.path("early.ticket");
    cluster.ticket(&ticket);
    let second = cluster.join();
    cluster.promote(second);
    let transfer = cluster.cli(&["cluster", "transfer", &cluster.nodes[second].id.to_string()]);
    assert!(transfer.status.success(), "{}", output_text(&transfer));

    let joined = cluster.join_with(&ticket, &cluster.new_node("early"));
    assert!(joined.status.success(), "{}", output_text(&joined));
    assert_eq!(role(&cluster, second, 2).as_deref(), Some("learner"));
    let again = output_text(&cluster.join_with(&ticket, &cluster.new_node("again")));
    assert!(again.contains("the cluster rejected this node"), "{again}");
}

#[test]
fn join_rejects_a_non_empty_directory() {
    let cluster = Cluster::start(1);
    let ticket = cluster.path("n2.ticket");
    cluster.ticket(&ticket);
    let node = cluster.new_node("taken");
    fs::create_dir(&node.data).expect("made");
    fs::write(node.data.join("photo.jpg"), "not ours").expect("written");
    let output = cluster.join_with(&ticket, &node);
    assert!(!output.status.success(), "{}", output_text(&output));
    assert_eq!(fs::read(node.data.join("photo.jpg")).expect("still there"), b"not ours");
}

#[test]
fn the_last_voters_cannot_be_removed_below_a_quorum() {
    let mut cluster = Cluster::start(1);
    let output = cluster.cli(&["cluster", "remove", "1", "--yes"]);
    assert!(!output.status.success(), "{}", output_text(&output));
    let promote = cluster.cli(&["cluster", "promote", "77"]);
    assert!(!promote.status.success(), "{}", output_text(&promote));
    cluster.report("STILL", 1);
}

/// Runs a command that the system ends when it writes more than so many blocks of 512 bytes to a file.
fn interrupt(blocks: u32, arguments: &[&str]) {
    let script = format!(r#"ulimit -c 0 && ulimit -f {blocks} && exec "$0" "$@""#);
    let output = Command::new("sh").args(["-c", &script, binary()]).args(arguments).stdin(Stdio::null()).output();
    let output = output.expect("the binary under test runs");
    assert_eq!(output.status.code(), None, "{output:?}");
}

fn text(path: &Path) -> String {
    path.display().to_string()
}

fn serve(node: &Node) -> Output {
    offline(&["serve", "--data-dir", &text(&node.data)])
}

#[test]
fn an_interrupted_init_is_repeated_and_removes_no_other_ca() {
    let folder = tempfile::tempdir().expect("a temporary directory");
    let mut node = Node::new(folder.path(), "n1");
    let [operator, password, other] = ["operator", "password", "other"].map(|name| text(&folder.path().join(name)));
    fs::write(&password, "a password for the tests").expect("written");
    let (data, peer, api) = (text(&node.data), node.peer.to_string(), node.url());
    let flags = ["--name", "a", "--operator-dir", &operator, "--admin-password-file", &password];
    let init = |data| [&["cluster", "init", "--data-dir", data, "--peer", &peer, "--api", &api][..], &flags].concat();
    // In the marker, in the CA's certificate, and in a database.
    for blocks in [0, 1, 4] {
        interrupt(blocks, &init(&data));
        says(&serve(&node), 2, "was interrupted: run the command again");
    }

    fs::remove_dir_all(&operator).expect("removed");
    assert!(offline(&init(&other)).status.success());
    let key = || fs::read(folder.path().join("operator/ca-key.pem")).expect("a key");
    let before = key();
    says(&offline(&init(&data)), 2, "already contains a CA");
    assert_eq!(key(), before);

    fs::remove_dir_all(&operator).expect("removed");
    interrupt(4, &init(&data));
    assert!(offline(&init(&data)).status.success());
    says(&offline(&init(&data)), 2, "it is a node's data directory");
    // As after a power cut at the very end.
    fs::write(node.data.join("init-begun"), "").expect("written");
    node.start();
    wait_for("it serves", || node.ready());
    assert!(!node.data.join("init-begun").exists());
}

#[test]
fn an_interrupted_join_is_repeated_later_but_a_node_that_has_run_never_joins_again() {
    let mut cluster = Cluster::start(1);
    let (ticket, mut node) = (cluster.path("n2.ticket"), cluster.new_node("n2"));
    let operator = text(&cluster.path("operator"));
    let made = cluster.cli(&["cluster", "ticket", "--operator-dir", &operator, "--out", &text(&ticket), "--ttl", "3d"]);
    assert!(made.status.success(), "{made:?}");
    let (data, peer, api) = (text(&node.data), node.peer.to_string(), node.url());
    let place = ["--data-dir", &data, "--node-name", "n2", "--peer", &peer, "--api", &api];
    interrupt(4, &[&["cluster", "join", "--ticket", &text(&ticket)][..], &place].concat());
    says(&serve(&node), 2, "was interrupted: run the command again");

    restart(&mut cluster, 1);
    says(&cluster.join_with(&ticket, &cluster.new_node("elsewhere")), 1, "the cluster rejected this node");
    let joined = cluster.join_with(&ticket, &node);
    assert!(joined.status.success(), "{joined:?}");
    node.days_ahead = 1;
    node.start();
    wait_for("it has caught up", || node.ready());

    node.kill();
    fs::remove_dir_all(&node.data).expect("removed");
    says(&cluster.join_with(&ticket, &node), 1, "the cluster rejected this node");
}
