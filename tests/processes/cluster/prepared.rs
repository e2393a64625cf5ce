//! `cluster prepare` and `serve --prepared`: nodes without a shared disk become one cluster, and never two.

use std::{fs, iter};

use quartermaster_testkit::{Command, Output, free_address, require, wait_for};

use crate::harness::Cluster;
use crate::harness::node::{Node, quartermaster, tail};
use crate::harness::self_formed_cluster::HOSTS;

/// The directory that `--form` would share is the operator's here: a node is given only its own file.
fn prepared() -> Cluster {
    prepared_with(&HOSTS.join(" "))
}

/// Prepares a new cluster of these hosts. The others wait for a file.
pub(crate) fn prepared_with(first: &str) -> Cluster {
    let mut cluster = Cluster::unformed();
    fs::create_dir(cluster.setup("")).expect("a directory");
    let password = cluster.setup("admin.password").display().to_string();
    fs::write(&password, "a password for the tests\r\n").expect("written");
    prepare(&cluster, &format!("{first} --admin-password-file {password}")).succeeds();
    for (index, host) in HOSTS.iter().enumerate() {
        let file = cluster.setup(&format!("{host}.node")).display().to_string();
        cluster.nodes[index].arguments = vec!["--prepared".to_owned(), file];
    }
    cluster
}

pub(crate) fn prepare(cluster: &Cluster, arguments: &str) -> Output {
    let [operator, out] = ["operator", ""].map(|name| cluster.setup(name).display().to_string());
    let [api, peer] = [cluster.nodes[0].api, cluster.nodes[0].peer].map(|address| address.port().to_string());
    let line = format!(
        "cluster prepare --operator-dir {operator} --out-dir {out} --api-port {api} --peer-port {peer} {arguments}"
    );
    match cluster.nodes.iter().rfind(|node| node.is_running() && node.ready().is_ok()) {
        Some(node) => cluster.run_at(node, &line),
        None => quartermaster(&line).run(),
    }
}

pub(crate) fn lose_disk(node: &mut Node) {
    node.kill();
    fs::remove_dir_all(&node.data).expect("removed");
    fs::remove_file(&node.log).expect("removed");
}

fn probe(node: &Node, check: &str) -> bool {
    quartermaster(&format!("health {check} --addr http://{} --timeout 5s", node.metrics)).run().is_success()
}

#[test]
fn nodes_wait_for_all_and_then_form_one_cluster() {
    let mut cluster = prepared();
    cluster.nodes[..2].iter_mut().for_each(Node::start);
    cluster.nodes[0].wait_for_log(&format!("{} has not confirmed that its disk is empty", cluster.nodes[2].peer));
    assert!(probe(&cluster.nodes[0], "livez") && !probe(&cluster.nodes[0], "readyz"));
    cluster.nodes[1].stop();
    cluster.start_all();
    let formed = cluster.wait_until_formed();
    assert_eq!(formed.1, [1, 2, 3]);
    cluster.kill_all();
    cluster.start_all();
    assert_eq!(cluster.wait_until_formed(), formed);
    let key = fs::read_to_string(cluster.setup("operator/ca-key.pem")).expect("the CA's key");
    let file = fs::read_to_string(cluster.setup("127.0.0.1.node")).expect("the founder's file");
    assert!(!file.contains(key.lines().nth(1).expect("a line")) && !file.contains("a password"));
}

#[test]
fn the_cluster_forms_although_the_file_of_the_waiting_first_node_is_deleted() {
    let mut cluster = prepared();
    cluster.nodes[0].start();
    cluster.nodes[0].wait_for_log("has not confirmed that its disk is empty");
    fs::remove_file(cluster.setup("127.0.0.1.node")).expect("removed");

    cluster.nodes[1..].iter_mut().for_each(Node::start);
    assert_eq!(cluster.wait_until_formed().1, [1, 2, 3]);
}

#[test]
fn the_initial_retention_applies_only_to_a_new_cluster() {
    for (when_created, expected) in [(Some("8589934592"), 8_u64 << 30), (None, 64 << 30)] {
        let mut cluster = prepared();
        cluster.nodes[0].arguments.extend(when_created.map(|bytes| format!("--initial-retention-bytes={bytes}")));
        cluster.start_all();
        cluster.nodes[0].wait_for_log("this node is a voter");
        cluster.wait_until_formed();
        cluster.nodes[0].kill();
        fs::remove_file(&cluster.nodes[0].log).expect("removed");
        cluster.nodes[0].arguments.truncate(2);
        cluster.nodes[0].arguments.push("--initial-retention-bytes=1073741824".to_owned());
        cluster.start_all();
        cluster.nodes[0].wait_for_log("this node is a voter");
        let shown = cluster.run_at(&cluster.nodes[0], "settings show -o json");
        let settings = shown.json();
        assert_eq!(settings["retention_bytes"], expected);
    }
}

#[test]
fn prepare_recognizes_a_cluster_rescued_with_a_copy_of_the_operator_directory() {
    let mut cluster = prepared_with(HOSTS[0]);
    cluster.nodes[0].start();
    cluster.nodes[0].wait_for_log("this node is a voter");
    cluster.nodes[0].stop();
    fs::create_dir(cluster.setup("copy")).expect("a directory");
    for file in ["ca.pem", "ca-key.pem"] {
        fs::copy(cluster.setup("operator").join(file), cluster.setup("copy").join(file)).expect("copied");
    }
    let [data, copy] = [cluster.nodes[0].data.clone(), cluster.setup("copy")].map(|dir| dir.display().to_string());
    quartermaster(&format!("cluster rescue --yes --data-dir {data} --operator-dir {copy}")).run().succeeds();
    cluster.nodes[0].start();
    cluster.nodes[0].wait_ready();
    prepare(&cluster, &HOSTS.join(" ")).succeeds();
    cluster.start_all();
    cluster.wait_until_formed();
}

#[test]
fn an_empty_disk_neither_bootstraps_nor_votes_until_it_is_replaced() {
    let mut cluster = prepared();
    cluster.start_all();
    let (cluster_id, _) = cluster.wait_until_formed();
    prepare(&cluster, &format!("--replace {}", HOSTS[0])).prints_to_stderr("is up");
    for (index, id) in [(0, 4), (1, 5)] {
        lose_disk(&mut cluster.nodes[index]);
        cluster.start_all();
        cluster.nodes[index].wait_for_log("cluster prepare --replace");
        assert!(!cluster.nodes[index].data.join("node.toml").exists());
        wait_for("the replacement", || prepare(&cluster, &format!("--replace {}", HOSTS[index])).into_result());
        let (same, ids) = cluster.wait_until_formed();
        assert!(same == cluster_id && ids[index].as_u64() >= Some(id), "{ids:?}");
    }
}

#[test]
fn two_empty_disks_do_not_bootstrap_while_the_third_node_is_down() {
    let mut cluster = prepared();
    cluster.start_all();
    cluster.wait_until_formed();
    cluster.kill_all();
    cluster.nodes[..2].iter_mut().for_each(lose_disk);
    cluster.nodes[..2].iter_mut().for_each(Node::start);
    cluster.nodes[0].wait_for_log(&format!("{} has not confirmed that its disk is empty", cluster.nodes[2].peer));
    cluster.start_all();
    cluster.nodes[0].wait_for_log("already has cluster data");
    assert!(cluster.nodes[..2].iter().all(|node| !node.data.join("node.toml").exists()));
}

#[test]
fn initial_nodes_bootstrap_again_if_all_lose_their_disks() {
    let mut cluster = prepared();
    cluster.start_all();
    let formed = cluster.wait_until_formed();
    cluster.run_at(&cluster.nodes[0], "role put lost --right view").succeeds();
    cluster.nodes.iter_mut().for_each(lose_disk);
    cluster.start_all();
    assert_eq!(cluster.wait_until_formed(), formed);
    let role = cluster.run_at(&cluster.nodes[0], "role list");
    assert!(role.is_success() && !role.stdout().contains("lost"), "{role:?}");
}

#[test]
fn a_prepared_file_older_than_a_week_does_not_bootstrap() {
    require!(Faketime);

    let mut cluster = prepared_with(HOSTS[0]);
    cluster.nodes[0].days_ahead = 8;
    cluster.nodes[0].start();
    cluster.nodes[0].wait_for_log("file is over a week old");
    assert!(!cluster.nodes[0].data.join("node.toml").exists());
}

#[test]
fn cluster_formation_resumes_after_kills() {
    let mut cluster = prepared();
    for index in 0..HOSTS.len() {
        let data = cluster.nodes[index].data.clone();
        for step in ["state", "node.toml"] {
            cluster.start_all();
            wait_for(
                step,
                || if data.join(step).exists() { Ok(()) } else { Err(tail(&cluster.nodes[index].log_text())) },
            );
            cluster.kill_all();
        }
    }
    cluster.start_all();
    assert_eq!(cluster.wait_until_formed().1, [1, 2, 3]);
}

#[test]
fn new_certificates_are_served_without_a_signal() {
    require!(Program("curl"));

    let mut cluster = prepared();
    cluster.start_all();
    cluster.wait_until_formed();
    let node = &cluster.nodes[1];
    let has_new_name = || {
        let (port, ip) = (node.api.port(), node.api.ip());
        Command::new("curl")
            .args(format!("--disable --resolve licenses.example:{port}:{ip} --cacert"))
            .arg(cluster.setup("operator/ca.pem"))
            .arg(format!("https://licenses.example:{port}/livez"))
            .run()
            .into_result()
    };
    assert!(has_new_name().is_err());
    prepare(&cluster, &format!("--host licenses.example {}", HOSTS[1])).succeeds();
    wait_for("the new certificate", has_new_name);

    let [operator, out] = ["operator", "unused"].map(|name| cluster.setup(name).display().to_string());
    let without_ports = format!("cluster prepare --operator-dir {operator} --out-dir {out} {}", HOSTS[1]);
    cluster.run_at(node, &without_ports).prints_to_stderr(&format!("its new file has https://{}:8089", HOSTS[1]));
}

#[test]
fn the_printed_commands_form_a_cluster() {
    let mut cluster = Cluster::unformed();
    // The commands put the metrics on the next port, which must not belong to another test.
    let [api, peer, _] = iter::repeat_with(|| [(); 3].map(|()| free_address().port()))
        .find(|&[api, peer, metrics]| api < peer && metrics == peer + 1)
        .unwrap();
    cluster.nodes.iter_mut().for_each(|node| node.api.set_port(api));
    let line = format!("cluster prepare --api-port {api} --peer-port {peer} {}", HOSTS.join(" "));
    let printed = cluster.anonymous(&line).run().succeeds().stderr();

    let commands = printed.lines().filter_map(|line| line.strip_prefix("  quartermaster serve "));
    let start = |(flags, node): (&str, &Node)| {
        cluster.anonymous(&format!("serve {flags} {}", node.thread_flag())).log_to(cluster.path(&node.name)).spawn()
    };
    let _nodes: Vec<_> = commands.zip(&cluster.nodes).map(start).collect();

    cluster.ca = Some(cluster.path("operator/ca.pem"));
    cluster.password_file = cluster.path("operator/admin.password");
    wait_for("three voters", || {
        let status = cluster.run_at(&cluster.nodes[2], "status").stdout();
        if status.contains("3 of 3 up") { Ok(()) } else { Err(status) }
    });
    assert!(HOSTS.iter().all(|host| !fs::read_to_string(cluster.path(host)).unwrap().contains("announces")));
}

#[test]
fn a_node_that_listens_elsewhere_names_the_setting() {
    let mut cluster = prepared();
    let node = &mut cluster.nodes[1];
    let announced = std::mem::replace(&mut node.peer, free_address());
    node.start();
    node.wait_for_log(&format!("set peer_listen to {announced}"));
}

#[test]
fn wrong_hosts_and_files_are_refused() {
    let mut cluster = Cluster::unformed();
    for arguments in ["n1:8090", "../n1", "n1.a n1.b", "n1,,n2", "n1 --zone Mars", "n1 --standby"] {
        prepare(&cluster, arguments).exits(2);
    }
    assert!(!cluster.setup("operator").exists());
    let file = cluster.setup("other.node");
    fs::write(&file, "node_key = 'secret").expect("written");
    let node = &mut cluster.nodes[0];
    node.arguments = vec!["--prepared".to_owned(), file.display().to_string()];
    node.start();
    node.wait_for_exit().exits(2);
    assert!(node.log_text().contains("was not written by `cluster prepare`") && !node.log_text().contains("'secret"));
}
