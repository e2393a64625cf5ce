//! `cluster prepare` and `serve --prepared`: nodes without a shared disk become one cluster, and never two.

use std::fs;
use std::process::Output;

use super::harness::offline;
use super::node::{Node, tail, wait_for};
use super::trio::{HOSTS, Trio, logs};

/// The directory that `--form` would share is the operator's here: a node is given only its own file.
fn prepared() -> Trio {
    prepared_with(&HOSTS)
}

/// Prepares a new cluster of these hosts. The others wait for a file.
pub(crate) fn prepared_with(first: &[&str]) -> Trio {
    let mut trio = Trio::new();
    fs::create_dir(trio.setup("")).expect("a directory");
    let password = trio.setup("admin.password").display().to_string();
    fs::write(&password, "a password for the tests\r\n").expect("written");
    let made = prepare(&trio, &[first, &["--admin-password-file", &password]].concat());
    assert!(made.status.success(), "{made:?}");
    for (index, host) in HOSTS.iter().enumerate() {
        let file = trio.setup(&format!("{host}.node")).display().to_string();
        trio.nodes[index].arguments = vec!["--prepared".to_owned(), file];
    }
    trio
}

pub(crate) fn prepare(trio: &Trio, words: &[&str]) -> Output {
    let [operator, out] = ["operator", ""].map(|name| trio.setup(name).display().to_string());
    let [api, peer] = [trio.nodes[0].api, trio.nodes[0].peer].map(|address| address.port().to_string());
    let flags = ["--operator-dir", &operator, "--out-dir", &out, "--api-port", &api, "--peer-port", &peer];
    let words = [&["cluster", "prepare"], &flags[..], words].concat();
    trio.nodes
        .iter()
        .rfind(|node| node.is_running() && node.ready().is_ok())
        .map_or_else(|| offline(&words), |node| trio.cli(node, &words))
}

pub(crate) fn lose_disk(node: &mut Node) {
    node.kill();
    fs::remove_dir_all(&node.data).expect("removed");
    fs::remove_file(&node.log).expect("removed");
}

fn probe(node: &Node, check: &str) -> bool {
    offline(&["health", check, "--addr", &format!("http://{}", node.metrics), "--timeout", "1s"]).status.success()
}

#[test]
fn nodes_wait_for_all_and_then_form_one_cluster() {
    let mut trio = prepared();
    trio.nodes[..2].iter_mut().for_each(Node::start);
    logs(&trio.nodes[0], &format!("{} has not confirmed that its disk is empty", trio.nodes[2].peer));
    assert!(probe(&trio.nodes[0], "livez") && !probe(&trio.nodes[0], "readyz"));
    assert!(trio.nodes[1].stop().success());
    trio.start();
    let formed = trio.formed();
    assert_eq!(formed.1, [1, 2, 3]);
    trio.kill();
    trio.start();
    assert_eq!(trio.formed(), formed);
    let key = fs::read_to_string(trio.setup("operator/ca-key.pem")).expect("the CA's key");
    let file = fs::read_to_string(trio.setup("127.0.0.1.node")).expect("the founder's file");
    assert!(!file.contains(key.lines().nth(1).expect("a line")) && !file.contains("a password"));
}

#[test]
fn the_initial_retention_applies_only_to_a_new_cluster() {
    for (when_created, expected) in [(Some("8589934592"), 8_u64 << 30), (None, 64 << 30)] {
        let mut trio = prepared();
        trio.nodes[0].arguments.extend(when_created.map(|bytes| format!("--initial-retention-bytes={bytes}")));
        trio.start();
        logs(&trio.nodes[0], "this node is a voter");
        trio.formed();
        trio.nodes[0].kill();
        fs::remove_file(&trio.nodes[0].log).expect("removed");
        trio.nodes[0].arguments.truncate(2);
        trio.nodes[0].arguments.push("--initial-retention-bytes=1073741824".to_owned());
        trio.start();
        logs(&trio.nodes[0], "this node is a voter");
        let shown = trio.cli(&trio.nodes[0], &["settings", "show", "-o", "json"]);
        let settings: serde_json::Value = serde_json::from_slice(&shown.stdout).expect("the settings");
        assert_eq!(settings["retention_bytes"], expected);
    }
}

#[test]
fn prepare_recognizes_a_cluster_rescued_with_a_copy_of_the_operator_directory() {
    let mut trio = prepared_with(&HOSTS[..1]);
    trio.nodes[0].start();
    logs(&trio.nodes[0], "this node is a voter");
    assert!(trio.nodes[0].stop().success());
    fs::create_dir(trio.setup("copy")).expect("a directory");
    for file in ["ca.pem", "ca-key.pem"] {
        fs::copy(trio.setup("operator").join(file), trio.setup("copy").join(file)).expect("copied");
    }
    let [data, copy] = [trio.nodes[0].data.clone(), trio.setup("copy")].map(|dir| dir.display().to_string());
    let rescued = offline(&["cluster", "rescue", "--yes", "--data-dir", &data, "--operator-dir", &copy]);
    assert!(rescued.status.success(), "{rescued:?}");
    trio.nodes[0].start();
    wait_for("the rescued node", || trio.nodes[0].ready());
    let added = prepare(&trio, &HOSTS);
    assert!(added.status.success(), "{added:?}");
    trio.start();
    trio.formed();
}

#[test]
fn an_empty_disk_neither_bootstraps_nor_votes_until_it_is_replaced() {
    let mut trio = prepared();
    trio.start();
    let (cluster, _) = trio.formed();
    let living = prepare(&trio, &["--replace", HOSTS[0]]);
    assert!(String::from_utf8_lossy(&living.stderr).contains("is up"), "{living:?}");
    for (index, id) in [(0, 4), (1, 5)] {
        lose_disk(&mut trio.nodes[index]);
        trio.start();
        logs(&trio.nodes[index], "cluster prepare --replace");
        assert!(!trio.nodes[index].data.join("node.toml").exists());
        wait_for("the replacement", || {
            let output = prepare(&trio, &["--replace", HOSTS[index]]);
            if output.status.success() { Ok(()) } else { Err(format!("{output:?}")) }
        });
        let (same, ids) = trio.formed();
        assert!(same == cluster && ids[index].as_u64() >= Some(id), "{ids:?}");
    }
}

#[test]
fn two_empty_disks_do_not_bootstrap_while_the_third_node_is_down() {
    let mut trio = prepared();
    trio.start();
    trio.formed();
    trio.kill();
    trio.nodes[..2].iter_mut().for_each(lose_disk);
    trio.nodes[..2].iter_mut().for_each(Node::start);
    logs(&trio.nodes[0], &format!("{} has not confirmed that its disk is empty", trio.nodes[2].peer));
    trio.start();
    logs(&trio.nodes[0], "already has cluster data");
    assert!(trio.nodes[..2].iter().all(|node| !node.data.join("node.toml").exists()));
}

#[test]
fn initial_nodes_bootstrap_again_if_all_lose_their_disks() {
    let mut trio = prepared();
    trio.start();
    let formed = trio.formed();
    assert!(trio.cli(&trio.nodes[0], &["role", "put", "lost", "--right", "view"]).status.success());
    trio.nodes.iter_mut().for_each(lose_disk);
    trio.start();
    assert_eq!(trio.formed(), formed);
    let role = trio.cli(&trio.nodes[0], &["role", "list"]);
    assert!(role.status.success() && !String::from_utf8_lossy(&role.stdout).contains("lost"), "{role:?}");
}

#[test]
fn a_prepared_file_older_than_a_week_does_not_bootstrap() {
    let mut trio = prepared_with(&HOSTS[..1]);
    trio.nodes[0].days_ahead = 8;
    trio.nodes[0].start();
    logs(&trio.nodes[0], "file is over a week old");
    assert!(!trio.nodes[0].data.join("node.toml").exists());
}

#[test]
fn cluster_formation_resumes_after_kills() {
    let mut trio = prepared();
    for index in 0..HOSTS.len() {
        let data = trio.nodes[index].data.clone();
        for step in ["state", "node.toml"] {
            trio.start();
            wait_for(step, || if data.join(step).exists() { Ok(()) } else { Err(tail(&trio.nodes[index].log_text())) });
            trio.kill();
        }
    }
    trio.start();
    assert_eq!(trio.formed().1, [1, 2, 3]);
}

#[test]
fn new_certificates_are_served_without_a_signal() {
    let mut trio = prepared();
    trio.start();
    trio.formed();
    let node = &trio.nodes[1];
    let has_new_name = || {
        let (port, ip) = (node.api.port(), node.api.ip());
        let mut curl = std::process::Command::new("curl");
        curl.args(["--noproxy", "*", "--resolve", &format!("licenses.example:{port}:{ip}"), "--cacert"]);
        let output = curl.arg(&trio.trusted).arg(format!("https://licenses.example:{port}/livez")).output();
        output.expect("curl runs").status.success().then_some(()).ok_or_else(|| tail(&node.log_text()))
    };
    assert!(has_new_name().is_err());
    let renewed = prepare(&trio, &["--host", "licenses.example", HOSTS[1]]);
    assert!(renewed.status.success(), "{renewed:?}");
    wait_for("the new certificate", has_new_name);
}

#[test]
fn wrong_hosts_and_files_are_refused() {
    let mut trio = Trio::new();
    for words in [&["n1:8090"][..], &["../n1"], &["n1.a", "n1.b"], &["n1,,n2"], &["n1", "--zone", "Mars"]] {
        assert_eq!(prepare(&trio, words).status.code(), Some(2), "{words:?}");
    }
    assert!(!trio.setup("operator").exists());
    let file = trio.setup("other.node");
    fs::write(&file, "node_key = 'secret").expect("written");
    let node = &mut trio.nodes[0];
    node.arguments = vec!["--prepared".to_owned(), file.display().to_string()];
    node.start();
    assert_eq!(node.wait_for_exit().code(), Some(2));
    assert!(node.log_text().contains("was not written by `cluster prepare`") && !node.log_text().contains("'secret"));
}
