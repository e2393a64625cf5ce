//! Joining, promoting and removing nodes and transferring leadership, using the operator's commands.

use std::fs;

use quartermaster_testkit::{Output, require, temp_dir, wait_for};

use crate::cluster::clocks::restart_days_ahead;
use crate::harness::Cluster;
use crate::harness::node::{Node, quartermaster, quartermaster_after};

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

    cluster.run(&format!("cluster promote {id}")).succeeds();
    assert_eq!(role(&cluster, 0, id).as_deref(), Some("follower"));
    let third = cluster.join();
    cluster.promote(third);

    cluster.run(&format!("cluster transfer {id}")).succeeds();
    wait_for("the leadership moves", || match cluster.leader() {
        leader if leader == second => Ok(()),
        leader => Err(format!("{leader} leads")),
    });

    let listed = cluster.run("cluster members -o json").succeeds().json();
    let text = listed.to_string();
    assert!(text.contains("\"n1\"") && text.contains("\"n2\"") && text.contains("\"n3\""), "{text}");

    let gone = cluster.nodes[third].id;
    // A new leader removes no member until it has heard from all of them.
    wait_for("the removal", || cluster.run(&format!("cluster remove {gone} --yes")).into_result());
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
        let output = cluster.run(&format!("cluster remove {id} --yes"));
        let gone = (0..3).filter(|index| *index != leader).all(|index| role(&cluster, index, id).is_none());
        if gone { Ok(()) } else { Err(output.text()) }
    });
    cluster.nodes[leader].kill();
    cluster.report("AFTER", 1);
    cluster.wait_until_equal();
}

#[test]
fn a_used_or_revoked_ticket_is_rejected() {
    let cluster = Cluster::start(1);
    let ticket = cluster.path("once.ticket");
    cluster.ticket(&ticket);
    let first = cluster.new_node("first");
    cluster.join_with(&ticket, &first).succeeds();
    let second = cluster.new_node("second");
    cluster.join_with(&ticket, &second).fails();
    assert!(!second.data.join("node.toml").exists(), "nothing is left behind by a join that failed");

    let revoked = cluster.path("revoked.ticket");
    cluster.ticket(&revoked);
    let open = cluster.view(0)["tickets"].clone();
    let newest = open.as_array().and_then(|open| open.iter().filter_map(|ticket| ticket["node"].as_u64()).max());
    let node = newest.expect("an open ticket is listed");
    let response = cluster.request(0, "DELETE", &format!("/api/v1/cluster/tickets/{node}"), b"").expect("a response");
    assert!(response.status < 300, "{response:?}");
    cluster.join_with(&revoked, &second).fails();
}

#[test]
fn a_ticket_works_once_under_a_leader_that_it_does_not_name() {
    let mut cluster = Cluster::start(1);
    let ticket = cluster.path("early.ticket");
    cluster.ticket(&ticket);
    let second = cluster.join();
    cluster.promote(second);
    cluster.run(&format!("cluster transfer {}", cluster.nodes[second].id)).succeeds();

    cluster.join_with(&ticket, &cluster.new_node("early")).succeeds();
    assert_eq!(role(&cluster, second, 2).as_deref(), Some("learner"));
    cluster.join_with(&ticket, &cluster.new_node("again")).prints("the cluster rejected this node");
}

#[test]
fn join_rejects_a_non_empty_directory() {
    let cluster = Cluster::start(1);
    let ticket = cluster.path("n2.ticket");
    cluster.ticket(&ticket);
    let node = cluster.new_node("taken");
    fs::create_dir(&node.data).expect("made");
    fs::write(node.data.join("photo.jpg"), "not ours").expect("written");
    cluster.join_with(&ticket, &node).fails();
    assert_eq!(fs::read(node.data.join("photo.jpg")).expect("still there"), b"not ours");
}

#[test]
fn the_last_voters_cannot_be_removed_below_a_quorum() {
    let mut cluster = Cluster::start(1);
    cluster.run("cluster remove 1 --yes").fails();
    cluster.run("cluster promote 77").fails();
    cluster.run("cluster promote 77 --dry-run").fails().prints("node 77 is not a learner");
    cluster.report("STILL", 1);
}

/// Runs a command that the kernel kills when it writes more than `blocks` blocks of 512 bytes to a file.
fn interrupt(blocks: u32, line: &str) {
    let output = quartermaster_after(&format!("ulimit -c 0 && ulimit -f {blocks}"), line).run();
    assert_eq!(output.code(), None, "{output:?}");
}

fn serve(node: &Node) -> Output {
    quartermaster(&format!("serve --data-dir {}", node.data.display())).run()
}

#[test]
fn an_interrupted_init_can_be_retried_and_never_removes_another_ca() {
    let folder = temp_dir();
    let mut node = Node::new(folder.path(), "n1", Default::default());
    let [operator, password, other] =
        ["operator", "password", "other"].map(|name| folder.path().join(name).display().to_string());
    fs::write(&password, "a password for the tests").expect("written");
    let data = node.data.display().to_string();
    let addresses = format!("--peer {} --api {}", node.peer, node.url());
    let flags = format!("--name a --operator-dir {operator} --admin-password-file {password}");
    let init = |data: &str| format!("cluster init --data-dir {data} {addresses} {flags}");
    // In the marker, in the CA's certificate, and in a database.
    for blocks in [0, 1, 4] {
        interrupt(blocks, &init(&data));
        serve(&node).exits(2).prints("was interrupted: run the command again");
    }

    fs::remove_dir_all(&operator).expect("removed");
    quartermaster(&init(&other)).run().succeeds();
    let key = || fs::read(folder.path().join("operator/ca-key.pem")).expect("a key");
    let before = key();
    quartermaster(&init(&data)).run().exits(2).prints("already contains a CA");
    assert_eq!(key(), before);

    fs::remove_dir_all(&operator).expect("removed");
    interrupt(4, &init(&data));
    quartermaster(&init(&data)).run().succeeds();
    quartermaster(&init(&data)).run().exits(2).prints("it is a node's data directory");
    // This imitates a power cut at the very end.
    fs::write(node.data.join("init-begun"), "").expect("written");
    node.start();
    node.wait_ready();
    assert!(!node.data.join("init-begun").exists());
}

#[test]
fn an_interrupted_join_can_be_retried_until_the_node_has_started() {
    require!(Faketime);

    let mut cluster = Cluster::start(1);
    let (ticket, mut node) = (cluster.path("n2.ticket"), cluster.new_node("n2"));
    cluster.run("cluster ticket --operator-dir operator --out n2.ticket --ttl 3d").succeeds();
    interrupt(4, &format!("cluster join --ticket {} {}", ticket.display(), node.setup_flags()));
    serve(&node).exits(2).prints("was interrupted: run the command again");

    restart_days_ahead(&mut cluster, 1);
    cluster.join_with(&ticket, &cluster.new_node("elsewhere")).exits(1).prints("the cluster rejected this node");
    cluster.join_with(&ticket, &node).succeeds();
    node.days_ahead = 1;
    node.start();
    node.wait_ready();

    node.kill();
    fs::remove_dir_all(&node.data).expect("removed");
    cluster.join_with(&ticket, &node).exits(1).prints("the cluster rejected this node");
}
