//! `serve --form`: identically started nodes form one cluster, despite crashes and lost disks.

use std::fs;
use std::net::TcpListener;

use quartermaster_testkit::{Command, require, wait_for};

use crate::harness::Cluster;
use crate::harness::node::{Node, tail};
use crate::harness::self_formed_cluster::HOSTS;

fn assert_refused(node: &mut Node, words: &str) {
    let before = node.log_length();
    node.start();
    node.wait_for_exit().exits(2);
    assert!(node.log_text()[before..].contains(words), "{words}: {}", tail(&node.log_text()));
}

#[test]
fn a_cluster_forms_once_and_a_lost_disk_returns_only_after_its_removal() {
    let mut cluster = Cluster::unformed();
    cluster.start_all();
    let (cluster_id, ids) = cluster.wait_until_formed();
    cluster.kill_all();
    cluster.start_all();
    assert_eq!(cluster.wait_until_formed(), (cluster_id.clone(), ids.clone()));

    cluster.nodes[0].kill();
    fs::remove_dir_all(&cluster.nodes[0].data).expect("removed");
    assert_refused(&mut cluster.nodes[0], "was set up before");
    fs::remove_file(cluster.setup("127.0.0.1.formed")).expect("removed");
    assert_refused(&mut cluster.nodes[0], "was set up before");
    fs::write(cluster.setup("127.0.0.1.formed"), "").expect("written");
    wait_for("the removal", || cluster.run_at(&cluster.nodes[1], "cluster remove 1 --yes").into_result());
    cluster.start_all();
    let (same, new_ids) = cluster.wait_until_formed();
    assert_eq!(same, cluster_id);
    assert!(!ids.contains(&new_ids[0]), "{new_ids:?}");

    // It is also refused if no peer is running. Without the shared directory, it waits.
    cluster.kill_all();
    fs::remove_dir_all(&cluster.nodes[0].data).expect("removed");
    assert_refused(&mut cluster.nodes[0], "if all disks are lost");
    fs::remove_dir_all(cluster.setup("")).expect("removed");
    fs::remove_file(&cluster.nodes[0].log).expect("removed");
    cluster.nodes[0].start();
    cluster.nodes[0].wait_for_log("has not yet reported an empty disk");
    cluster.start_all();
    cluster.nodes[0].wait_for_log("there is no CA");
    cluster.nodes[1].wait_ready();
    assert!(!cluster.nodes[0].data.join("node.toml").exists());
}

#[test]
fn cluster_formation_resumes_after_kills() {
    let mut cluster = Cluster::unformed();
    for index in 0..HOSTS.len() {
        let data = cluster.nodes[index].data.clone();
        for step in ["state", "promise", "node.toml"] {
            cluster.start_all();
            wait_for(
                step,
                || if data.join(step).exists() { Ok(()) } else { Err(tail(&cluster.nodes[index].log_text())) },
            );
            cluster.kill_all();
        }
    }
    cluster.start_all();
    cluster.wait_until_formed();
}

#[test]
fn two_nodes_that_race_to_bootstrap_create_one_cluster() {
    let mut cluster = Cluster::unformed();
    cluster.nodes[1].arguments[5] = [HOSTS[1], HOSTS[0], HOSTS[2]].join(",");
    cluster.start_all();
    cluster.wait_until_formed();
}

#[test]
fn no_bootstrap_happens_while_another_node_responds_and_a_waiting_node_stops_cleanly() {
    let mut cluster = Cluster::unformed();
    let _peer = TcpListener::bind(cluster.nodes[2].peer).expect("a free port");
    cluster.start_all();
    cluster.nodes[0].wait_for_log("a cluster may already exist");
    cluster.nodes.iter_mut().for_each(Node::stop);
    assert!(!cluster.setup("operator").exists());
}

#[test]
fn wrong_flags_and_foreign_files_are_refused() {
    let mut cluster = Cluster::unformed();
    let node = &mut cluster.nodes[0];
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
        assert_refused(node, words);
        node.arguments[at] = good;
    }
    fs::write(node.data.join("notes"), "mine").expect("written");
    assert_refused(node, "neither empty nor");
    assert!(node.data.join("notes").exists());
}

#[test]
fn a_node_with_a_lost_disk_rejoins_peers_that_use_another_ca() {
    require!(Program("openssl"));

    let mut cluster = Cluster::unformed();
    cluster.start_all();
    let (cluster_id, _) = cluster.wait_until_formed();
    cluster.kill_all();
    let [certificate, key] = ["public.pem", "public-key.pem"].map(|name| cluster.setup(name).display().to_string());
    Command::new("openssl")
        .args("req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=public")
        .args("-addext subjectAltName=IP:127.0.0.1,IP:127.0.0.2,IP:127.0.0.3")
        .args(format!("-addext basicConstraints=CA:FALSE -out {certificate} -keyout {key}"))
        .run()
        .succeeds();
    for node in &mut cluster.nodes {
        node.arguments.extend(["--tls-cert", &certificate, "--tls-key", &key].map(str::to_owned));
    }
    cluster.ca = Some(certificate.into());
    fs::remove_dir_all(&cluster.nodes[0].data).expect("removed");
    cluster.nodes[1..].iter_mut().for_each(Node::start);
    wait_for("the removal", || cluster.run_at(&cluster.nodes[1], "cluster remove 1 --yes").into_result());
    cluster.start_all();
    assert_eq!(cluster.wait_until_formed().0, cluster_id);
}
