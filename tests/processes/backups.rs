//! Backups, and recovering a cluster from a backup or from one surviving disk.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use serde_json::{Value, json};

use super::agent::Agent;
use super::harness::{Cluster, PASSWORD, offline};
use super::node::{Node, binary, wait_for};

const POOL: &str = "auto_generated_pool_enterprise";

fn text(output: &Output) -> String {
    format!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr))
}

#[track_caller]
fn succeeded(output: Output) -> String {
    assert!(output.status.success(), "{}", text(&output));
    text(&output)
}

/// The arguments that begin a node from a backup.
pub(super) fn restore(cluster: &Cluster, file: &Path, node: &Node) -> Command {
    let mut command = Command::new(binary());
    command.args(["cluster", "restore"]).arg(file).arg("--data-dir").arg(&node.data).arg("--operator-dir");
    command.arg(cluster.path("operator")).args(["--node-name", &node.name, "--peer", &node.peer.to_string()]);
    command.args(["--api", &node.url()]).stdin(Stdio::null());
    command
}

pub(super) fn rescue(cluster: &Cluster, data: &Path) -> Command {
    let mut command = Command::new(binary());
    command.args(["cluster", "rescue", "--yes", "--data-dir"]).arg(data).arg("--operator-dir");
    command.arg(cluster.path("operator")).stdin(Stdio::null());
    command
}

/// Goes on with this node alone, which has its data already.
pub(super) fn go_on(cluster: &mut Cluster, mut node: Node) {
    cluster.nodes.clear();
    node.start();
    cluster.nodes.push(node);
    cluster.wait_ready(0);
    cluster.nodes[0].id = cluster.view(0)["node"].as_u64().expect("a node's id");
}

/// Reports one byte for each sequence.
fn report(cluster: &Cluster, sequences: impl Iterator<Item = u64>) {
    for sequence in sequences {
        let body = json!({"slave": "LOAD", "sequence": sequence, "rows": [{"bytes": 1}]});
        let answer = cluster.write("POST", "/api/v1/usage", &body);
        assert!(matches!(answer["results"][0]["status"].as_str(), Some("accepted" | "duplicate")), "{answer}");
    }
}

fn digest(cluster: &Cluster, seq: u64) -> Value {
    cluster.get(0, &format!("/api/v1/journal/digest?seq={seq}"))["digest"].clone()
}

#[test]
fn a_backup_under_load_restores_to_a_working_cluster() {
    let mut cluster = Cluster::licensed(3);
    let (file, stops) = (cluster.path("eu.backup"), AtomicBool::new(false));
    let last = thread::scope(|scope| {
        let load = scope.spawn(|| {
            let mut sequence = 0;
            while !stops.load(Ordering::Relaxed) {
                sequence += 1;
                report(&cluster, [sequence].into_iter());
            }
            sequence
        });
        succeeded(cluster.cli(&["backup", "save", &file.to_string_lossy()]));
        thread::sleep(Duration::from_millis(200));
        stops.store(true, Ordering::Relaxed);
        load.join().expect("the load ends")
    });
    let backup: Value = serde_json::from_slice(
        &offline(&[
            "backup",
            "verify",
            &file.to_string_lossy(),
            "--ca",
            &cluster.path("operator/ca.pem").to_string_lossy(),
            "-o",
            "json",
        ])
        .stdout,
    )
    .expect("JSON");
    let seq = backup["seq"].as_u64().expect("a position");
    assert_eq!(digest(&cluster, seq), backup["digest"]);
    let known = cluster.view(0)["backups"]["last_good"]["seq"].as_u64();
    assert_eq!(known, Some(seq), "the cluster knows of it");

    cluster.nodes.iter_mut().for_each(Node::kill);
    let restored = cluster.new_node("r1");
    copy(&cluster.path("operator"), &cluster.path("operator-copy"));
    let said = succeeded(restore(&cluster, &file, &restored).output().expect("it runs"));
    assert!(said.contains("tokens that were revoked"), "{said}");
    let again = restore(&cluster, &file, &restored).output().expect("it runs");
    assert!(text(&again).contains("not empty"), "{}", text(&again));
    go_on(&mut cluster, restored);
    assert_eq!(digest(&cluster, seq), backup["digest"]);
    let view = cluster.view(0);
    assert_eq!(view["restored_from"], json!([{"cluster_id": backup["cluster_id"], "seq": seq}]));
    assert!(view["cluster_id"] != backup["cluster_id"] && view["members"].as_array().is_some_and(|all| all.len() == 1));

    // whoever still has its reports sends them again, and each counts once
    report(&cluster, 1..=last);
    assert_eq!(cluster.used(POOL), last);
    // an operator directory that was put away before the restore is as good
    fs::remove_dir_all(cluster.path("operator")).expect("removed");
    fs::rename(cluster.path("operator-copy"), cluster.path("operator")).expect("renamed");
    for _ in 0..2 {
        let joined = cluster.join();
        // before it has flushed anything by itself
        cluster.nodes[joined].kill();
        cluster.nodes[joined].start();
        cluster.wait_ready(joined);
        cluster.promote(joined);
    }
    cluster.wait_until_equal();
    assert_eq!(cluster.used(POOL), last);
}

#[test]
fn a_backup_is_restored_with_its_own_ca_only() {
    let cluster = Cluster::licensed(1);
    let file = cluster.path("eu.backup");
    succeeded(cluster.cli(&["backup", "save", &file.to_string_lossy()]));
    let [other, data, password] =
        ["other", "other-n1", "password"].map(|name| cluster.path(name).display().to_string());
    let init = ["cluster", "init", "--name", "x", "--operator-dir", &other, "--data-dir", &data];
    succeeded(offline(&[&init[..], &["--admin-password-file", &password]].concat()));
    let refused = Command::new(binary())
        .args(["cluster", "restore"])
        .arg(&file)
        .args(["--operator-dir", &other, "--node-name", "r1", "--peer", "h:1", "--api", "https://h:2", "--data-dir"])
        .arg(cluster.path("refused"))
        .arg("--ca")
        .arg(cluster.path("operator/ca.pem"))
        .output()
        .expect("it runs");
    assert!(text(&refused).contains("does not belong to the backup's cluster"), "{}", text(&refused));
    assert!(!cluster.path("refused/node.toml").exists());
}

/// Copies a stopped node's data, whose log file has holes.
fn copy(from: &Path, to: &Path) {
    let done = Command::new("cp").args(["-a", "--sparse=always"]).args([from, to]).status().expect("cp is there");
    assert!(done.success());
}

#[test]
fn each_of_three_disks_can_be_rescued_alone() {
    let mut cluster = Cluster::licensed(3);
    report(&cluster, 1..=50);
    let members: Vec<PathBuf> = cluster.nodes.iter().map(|node| node.data.clone()).collect();
    let refused = rescue(&cluster, &members[0]).output().expect("it runs");
    assert!(text(&refused).contains("another node is using"), "{}", text(&refused));
    cluster.nodes[0].kill();
    let refused = rescue(&cluster, &members[0]).output().expect("it runs");
    assert!(text(&refused).contains("is still responding at"), "{}", text(&refused));
    cluster.nodes.iter_mut().for_each(Node::kill);

    let before: Vec<Node> = std::mem::take(&mut cluster.nodes);
    for (index, old) in before.iter().enumerate() {
        let mut node = cluster.new_node(&format!("copy-{index}"));
        copy(&members[index], &node.data);
        // what a node has in its log only counts, too
        let said = succeeded(rescue(&cluster, &node.data).output().expect("it runs"));
        assert!(said.contains("has records up to"), "{said}");
        (node.api, node.peer) = (old.api, old.peer);
        go_on(&mut cluster, node);
        let view = cluster.view(0);
        assert_eq!(view["members"].as_array().map(Vec::len), Some(1), "{view}");
        assert_eq!(view["restored_from"].as_array().map(Vec::len), Some(1), "{view}");
        report(&cluster, 1..=60);
        assert_eq!(cluster.used(POOL), 60);
        let joined = cluster.join();
        cluster.nodes[joined].kill();
        cluster.nodes[joined].start();
        cluster.wait_ready(joined);
        cluster.promote(joined);
        cluster.wait_until_equal();
        cluster.nodes.iter_mut().for_each(Node::kill);
    }
}

/// Kills the command after a longer time each time, until it has done its work.
fn kill_until(done: impl Fn() -> bool, step_ms: u64, make: impl Fn() -> Command) {
    for pause in (0..).map(|step| Duration::from_millis(step * step_ms)) {
        let mut child = make().stdout(Stdio::null()).stderr(Stdio::null()).spawn().expect("it starts");
        thread::sleep(pause);
        child.kill().expect("a child can be killed");
        child.wait().expect("a child that ended");
        if done() {
            return;
        }
    }
}

#[test]
fn killed_backup_and_recovery_commands_are_atomic() {
    let mut cluster = Cluster::licensed(1);
    report(&cluster, 1..=20);
    let file = cluster.path("eu.backup");
    let save = || {
        let mut command = Command::new(binary());
        command.args(["backup", "save"]).arg(&file).args(["--addr", &cluster.nodes[0].url(), "--user", "admin"]);
        command.arg("--password-file").arg(cluster.path("password")).stdin(Stdio::null());
        command
    };
    kill_until(|| file.exists(), 10, save);
    succeeded(offline(&["backup", "verify", &file.to_string_lossy()]));

    cluster.nodes[0].kill();
    let restored = cluster.new_node("r1");
    kill_until(|| restored.data.join("node.toml").exists(), 12, || restore(&cluster, &file, &restored));
    go_on(&mut cluster, restored);
    report(&cluster, 1..=30);
    assert_eq!(cluster.used(POOL), 30);

    // a rescue that was killed leaves the same cluster, or a new one
    let mut node = cluster.nodes.remove(0);
    let before = wait_for("the cluster's id", || {
        let view = node.ask("GET", "/api/v1/cluster", &cluster.token, b"")?.json();
        view["cluster_id"].as_str().map(str::to_owned).ok_or_else(|| view.to_string())
    });
    node.kill();
    let is_new = || !fs::read_to_string(node.data.join("node.toml")).expect("there").contains(&before);
    kill_until(is_new, 5, || rescue(&cluster, &node.data));
    go_on(&mut cluster, node);
    assert_ne!(cluster.view(0)["cluster_id"], json!(before));
    report(&cluster, 1..=40);
    assert_eq!(cluster.used(POOL), 40);
}

#[test]
fn a_backup_requires_the_permissions_for_all_its_content() {
    let cluster = Cluster::licensed(1);
    let rights = ["manage_cluster", "manage_users", "read_license_text", "view"];
    for missing in 0..3 {
        let (role, user) = (format!("role-{missing}"), format!("user-{missing}"));
        let given: Vec<&str> =
            rights.into_iter().enumerate().filter(|(at, _)| *at != missing).map(|(_, r)| r).collect();
        cluster.write("PUT", &format!("/api/v1/roles/{role}"), &json!({"rights": given}));
        cluster.write("POST", "/api/v1/users", &json!({"name": user, "password": PASSWORD, "roles": [role]}));
        let output = Command::new(binary())
            .args(["backup", "save"])
            .arg(cluster.path("refused"))
            .args(["--addr", &cluster.nodes[0].url(), "--user", &user, "--password-file"])
            .arg(cluster.path("password"))
            .output()
            .expect("it runs");
        assert_eq!(output.status.code(), Some(4), "{}", text(&output));
        assert!(text(&output).contains(rights[missing]), "{}", text(&output));
    }
    assert!(!cluster.path("refused").exists());
}

#[test]
fn a_missing_backup_folder_fails_the_backup_and_not_the_node() {
    let mut cluster = Cluster::licensed(1);
    let folder = cluster.path("share/backups");
    cluster.nodes[0].kill();
    cluster.nodes[0].backup_folder = Some(folder.clone());
    cluster.nodes[0].start();
    cluster.wait_ready(0);
    cluster.write("PATCH", "/api/v1/settings", &json!({"backup_every_ms": 60_000}));
    let ended = |field: &str| {
        wait_for("a backup ends", || {
            let backups = cluster.view(0)["backups"].clone();
            if backups[field].is_object() { Ok(()) } else { Err(backups.to_string()) }
        });
    };
    ended("last");
    let status = succeeded(cluster.cli(&["status"]));
    assert!(status.contains(&format!("the last backup failed: {}: No such file", folder.display())), "{status}");
    assert!(
        cluster.nodes[0].log_text().contains("backup_folder is not a directory") && !cluster.path("share").exists()
    );

    fs::create_dir_all(&folder).expect("made");
    ended("last_good");
}

#[test]
fn scheduled_backups_run_and_failures_are_reported() {
    let mut cluster = Cluster::licensed(1);
    let folder = cluster.path("backups");
    fs::create_dir(&folder).expect("made");
    cluster.nodes[0].kill();
    cluster.nodes[0].backup_folder = Some(folder.clone());
    cluster.nodes[0].start();
    cluster.wait_ready(0);
    cluster.write("PATCH", "/api/v1/settings", &json!({"backup_every_ms": 60_000, "backup_keep": 1}));
    let good = wait_for("a scheduled backup", || {
        let backups = cluster.view(0)["backups"].clone();
        if backups["last_good"].is_object() { Ok(backups["last_good"].clone()) } else { Err(backups.to_string()) }
    });
    assert_eq!((&good["scheduled"], &good["error"]), (&json!(true), &Value::Null));
    let files: Vec<PathBuf> = fs::read_dir(&folder).expect("there").map(|file| file.expect("a file").path()).collect();
    assert_eq!(files.len(), 1, "{files:?}");
    succeeded(offline(&["backup", "verify", &files[0].to_string_lossy()]));

    // a minute later the next one is due, and its folder is gone
    fs::remove_dir_all(&folder).expect("removed");
    let failed = wait_for("the next one fails", || {
        let last = cluster.view(0)["backups"]["last"].clone();
        if last["error"].is_string() { Ok(last) } else { Err(last.to_string()) }
    });
    assert!(failed["error"].as_str().is_some_and(|error| error.contains("No such file")), "{failed}");
    assert_eq!(cluster.view(0)["backups"]["last_good"], good);
}

/// Waits until the cluster has counted all that the agent's files have.
fn wait_until_counted(cluster: &Cluster, agent: &Agent) {
    wait_for("every byte counts once", || match cluster.used(POOL) {
        used if used == agent.written => Ok(()),
        used => Err(format!("{used} of {}\n{}", agent.written, super::node::tail(&agent.log_text()))),
    });
}

#[test]
fn agents_resend_usage_that_a_restore_lost() {
    let mut cluster = Cluster::licensed(1);
    let mut agent = Agent::new(&cluster);
    let file = cluster.path("eu.backup");
    let grow = |agent: &mut Agent, cluster: &Cluster, name: &str| {
        for length in [10, 200, 3_000] {
            agent.append(name, length);
            wait_until_counted(cluster, agent);
        }
    };
    agent.start();
    grow(&mut agent, &cluster, "a.log");
    succeeded(cluster.cli(&["backup", "save", &file.to_string_lossy()]));
    grow(&mut agent, &cluster, "b.log");

    // the backup lacks what was counted since, and the disk of a follower that was behind lacks more
    let mut old = cluster.nodes.remove(0);
    old.kill();
    agent.append("c.log", 100);
    let mut restored = cluster.new_node("r1");
    (restored.api, restored.peer) = (old.api, old.peer);
    succeeded(restore(&cluster, &file, &restored).output().expect("it runs"));
    go_on(&mut cluster, restored);
    wait_until_counted(&cluster, &agent);
    assert!(agent.log_text().contains("restored"), "{}", agent.log_text());

    cluster.nodes[0].stop();
    let behind = cluster.new_node("behind");
    copy(&cluster.nodes[0].data, &behind.data);
    cluster.nodes[0].start();
    cluster.wait_ready(0);
    grow(&mut agent, &cluster, "d.log");
    let mut lost = cluster.nodes.remove(0);
    lost.kill();
    succeeded(rescue(&cluster, &behind.data).output().expect("it runs"));
    let mut survivor = cluster.new_node("behind");
    (survivor.api, survivor.peer) = (old.api, old.peer);
    go_on(&mut cluster, survivor);
    wait_until_counted(&cluster, &agent);
    grow(&mut agent, &cluster, "e.log");

    // a node of the old cluster comes back: what it says does not count
    cluster.nodes[0].kill();
    old.start();
    agent.append("f.log", 50);
    wait_for("the agent refuses the old cluster", || {
        let log = agent.log_text();
        if log.contains("restored under another id") { Ok(()) } else { Err(super::node::tail(&log)) }
    });
    old.kill();
    cluster.nodes[0].start();
    cluster.wait_ready(0);
    wait_until_counted(&cluster, &agent);
}
