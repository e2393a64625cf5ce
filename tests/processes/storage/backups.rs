//! Backups, and recovering a cluster from a backup or from one surviving disk.

use std::assert_matches;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use std::{fs, thread};

use quartermaster_testkit::{Command, TIMEOUT, require, wait_for, wait_for_text};
use serde_json::{Value, json};

use crate::harness::agent_process::Agent;
use crate::harness::files::copy;
use crate::harness::node::{Node, quartermaster, tail};
use crate::harness::{Cluster, DEFAULT_POOL, PASSWORD};

/// Returns the command that creates a node's data directory from a backup.
pub(crate) fn restore(cluster: &Cluster, file: &Path, node: &Node) -> Command {
    cluster.anonymous("cluster restore --operator-dir operator").arg(file).args(node.setup_flags())
}

pub(crate) fn rescue(cluster: &Cluster, data: &Path) -> Command {
    cluster.anonymous("cluster rescue --yes --operator-dir operator --data-dir").arg(data)
}

/// Replaces all nodes with one that already has its data, and starts it.
pub(crate) fn continue_with(cluster: &mut Cluster, mut node: Node) {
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
        let response = cluster.write("POST", "/api/v1/usage", &body);
        assert_matches!(response["results"][0]["status"].as_str(), Some("accepted" | "duplicate"), "{response}");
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
        cluster.run("backup save eu.backup").succeeds();
        thread::sleep(Duration::from_millis(200));
        stops.store(true, Ordering::Relaxed);
        load.join().expect("the load ends")
    });
    let backup = cluster.anonymous("backup verify eu.backup --ca operator/ca.pem -o json").run().json();
    let seq = backup["seq"].as_u64().expect("a position");
    assert_eq!(digest(&cluster, seq), backup["digest"]);
    let known = cluster.view(0)["backups"]["last_good"]["seq"].as_u64();
    assert_eq!(known, Some(seq), "the cluster knows of it");

    cluster.kill_all();
    let restored = cluster.new_node("r1");
    copy(&cluster.path("operator"), &cluster.path("operator-copy"));
    restore(&cluster, &file, &restored).run().succeeds().prints("revoked tokens, old passwords, disabled");
    restore(&cluster, &file, &restored).run().prints("not empty");
    continue_with(&mut cluster, restored);
    assert_eq!(digest(&cluster, seq), backup["digest"]);
    let view = cluster.view(0);
    assert_eq!(view["restored_from"], json!([{"cluster_id": backup["cluster_id"], "seq": seq}]));
    assert!(view["cluster_id"] != backup["cluster_id"] && view["members"].as_array().is_some_and(|all| all.len() == 1));

    // A client that still has its reports resends them, and each is counted once.
    report(&cluster, 1..=last);
    assert_eq!(cluster.used(DEFAULT_POOL), last);
    // A copy of the operator directory from before the restore still works.
    fs::remove_dir_all(cluster.path("operator")).expect("removed");
    fs::rename(cluster.path("operator-copy"), cluster.path("operator")).expect("renamed");
    for _ in 0..2 {
        let joined = cluster.join();
        // Kill the new node before its first flush.
        cluster.nodes[joined].kill();
        cluster.restart(joined);
        cluster.promote(joined);
    }
    cluster.wait_until_equal();
    assert_eq!(cluster.used(DEFAULT_POOL), last);
}

#[test]
fn a_backup_is_restored_with_its_own_ca_only() {
    let cluster = Cluster::licensed(1);
    cluster.run("backup save eu.backup").succeeds();
    let init = "cluster init --name x --operator-dir other --data-dir other-n1 --admin-password-file password";
    cluster.anonymous(init).run().succeeds();

    cluster
        .anonymous("cluster restore eu.backup --operator-dir other --ca operator/ca.pem")
        .args(cluster.new_node("refused").setup_flags())
        .run()
        .prints("does not belong to the backup's cluster");
    assert!(!cluster.path("refused/node.toml").exists());
}

#[test]
fn each_of_three_disks_can_be_rescued_alone() {
    let mut cluster = Cluster::licensed(3);
    report(&cluster, 1..=50);
    let members: Vec<PathBuf> = cluster.nodes.iter().map(|node| node.data.clone()).collect();
    rescue(&cluster, &members[0]).run().prints("another node is using");
    cluster.nodes[0].kill();
    rescue(&cluster, &members[0]).run().prints("is still responding at");
    cluster.kill_all();

    let before: Vec<Node> = std::mem::take(&mut cluster.nodes);
    for (index, old) in before.iter().enumerate() {
        let mut node = cluster.new_node(&format!("copy-{index}"));
        copy(&members[index], &node.data);
        // The rescue must include the records that are only in the node's log.
        rescue(&cluster, &node.data).run().succeeds().prints("has records up to");
        (node.api, node.peer) = (old.api, old.peer);
        continue_with(&mut cluster, node);
        let view = cluster.view(0);
        assert_eq!(view["members"].as_array().map(Vec::len), Some(1), "{view}");
        assert_eq!(view["restored_from"].as_array().map(Vec::len), Some(1), "{view}");
        report(&cluster, 1..=60);
        assert_eq!(cluster.used(DEFAULT_POOL), 60);
        let joined = cluster.join();
        cluster.nodes[joined].kill();
        cluster.restart(joined);
        cluster.promote(joined);
        cluster.wait_until_equal();
        cluster.kill_all();
    }
}

/// Kills the command after a longer time each time, until it has done its work.
fn kill_until(done: impl Fn() -> bool, step_ms: u64, command: impl Fn() -> Command) {
    let mut pause = Duration::ZERO;
    loop {
        let process = command().spawn();
        thread::sleep(pause);
        drop(process);
        if done() {
            return;
        }

        // With fixed steps, a machine that is ten times slower would need a hundred times as long.
        pause += Duration::from_millis(step_ms).max(pause / 8);
        assert!(pause < TIMEOUT, "the command never finished");
    }
}

#[test]
fn killed_backup_and_recovery_commands_are_atomic() {
    let mut cluster = Cluster::licensed(1);
    report(&cluster, 1..=20);
    let file = cluster.path("eu.backup");
    let save = || cluster.command("backup save eu.backup");
    kill_until(|| file.exists(), 10, save);
    quartermaster(&format!("backup verify {}", file.display())).run().succeeds();

    cluster.nodes[0].kill();
    let restored = cluster.new_node("r1");
    kill_until(|| restored.data.join("node.toml").exists(), 12, || restore(&cluster, &file, &restored));
    continue_with(&mut cluster, restored);
    report(&cluster, 1..=30);
    assert_eq!(cluster.used(DEFAULT_POOL), 30);

    // An interrupted rescue leaves either the old cluster or a new one.
    let mut node = cluster.nodes.remove(0);
    let before = wait_for("the cluster's id", || {
        let view = node.request("GET", "/api/v1/cluster", &cluster.token, b"")?.json();
        view["cluster_id"].as_str().map(str::to_owned).ok_or_else(|| view.to_string())
    });
    node.kill();
    let is_new = || !fs::read_to_string(node.data.join("node.toml")).expect("there").contains(&before);
    kill_until(is_new, 5, || rescue(&cluster, &node.data));
    continue_with(&mut cluster, node);
    assert_ne!(cluster.view(0)["cluster_id"], json!(before));
    report(&cluster, 1..=40);
    assert_eq!(cluster.used(DEFAULT_POOL), 40);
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
        cluster.run(&format!("backup save refused --user {user}")).exits(4).prints("save_backups");
    }
    assert!(!cluster.path("refused").exists());
}

#[test]
fn a_missing_backup_folder_fails_the_backup_and_not_the_node() {
    require!(Faketime);

    let mut cluster = Cluster::licensed(1);
    let folder = cluster.path("share/backups");
    cluster.nodes[0].kill();
    cluster.nodes[0].backup_folder = Some(folder.clone());
    cluster.set_clock_offset("+0");
    cluster.restart(0);
    cluster.write("PATCH", "/api/v1/settings", &json!({"backup_every_ms": 60_000}));
    let ended = |cluster: &Cluster, field: &str| {
        wait_for("a backup ends", || {
            let backups = cluster.view(0)["backups"].clone();
            if backups[field].is_object() { Ok(()) } else { Err(backups.to_string()) }
        });
    };
    ended(&cluster, "last");
    let failure = format!("the last backup failed on node n1: {}: No such file", folder.display());
    cluster.run("status").succeeds().prints(&failure).prints("backup_folder is mounted");
    assert!(
        cluster.nodes[0].log_text().contains("backup_folder is not a directory") && !cluster.path("share").exists()
    );

    fs::create_dir_all(&folder).expect("made");
    cluster.set_clock_offset("+10m");
    ended(&cluster, "last_good");
}

#[test]
fn scheduled_backups_run_and_failures_are_reported() {
    require!(Faketime);

    let mut cluster = Cluster::licensed(1);
    let folder = cluster.path("backups");
    fs::create_dir(&folder).expect("made");
    cluster.nodes[0].kill();
    cluster.nodes[0].backup_folder = Some(folder.clone());
    cluster.set_clock_offset("+0");
    cluster.restart(0);
    cluster.write("PATCH", "/api/v1/settings", &json!({"backup_every_ms": 60_000, "backup_keep": 1}));
    let good = wait_for("a scheduled backup", || {
        let backups = cluster.view(0)["backups"].clone();
        if backups["last_good"].is_object() { Ok(backups["last_good"].clone()) } else { Err(backups.to_string()) }
    });
    assert_eq!((&good["scheduled"], &good["error"]), (&json!(true), &Value::Null));
    let files: Vec<PathBuf> = fs::read_dir(&folder).expect("there").map(|file| file.expect("a file").path()).collect();
    assert_eq!(files.len(), 1, "{files:?}");
    quartermaster(&format!("backup verify {}", files[0].display())).run().succeeds();

    // The folder is gone when the next backup is due.
    fs::remove_dir_all(&folder).expect("removed");
    cluster.set_clock_offset("+10m");
    let failed = wait_for("the next one fails", || {
        let last = cluster.view(0)["backups"]["last"].clone();
        if last["error"].is_string() { Ok(last) } else { Err(last.to_string()) }
    });
    assert!(failed["error"].as_str().is_some_and(|error| error.contains("No such file")), "{failed}");
    assert_eq!(cluster.view(0)["backups"]["last_good"], good);
}

/// Waits until the cluster has counted all that the agent's files have.
fn wait_until_counted(cluster: &Cluster, agent: &Agent) {
    wait_for("every byte counts once", || match cluster.used(DEFAULT_POOL) {
        used if used == agent.written => Ok(()),
        used => Err(format!("{used} of {}\n{}", agent.written, tail(&agent.log_text()))),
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
    cluster.run("backup save eu.backup").succeeds();
    grow(&mut agent, &cluster, "b.log");

    // The backup lacks the usage since it was saved, and the disk of a lagging follower lacks even more.
    let mut old = cluster.nodes.remove(0);
    old.kill();
    agent.append("c.log", 100);
    let mut restored = cluster.new_node("r1");
    (restored.api, restored.peer) = (old.api, old.peer);
    restore(&cluster, &file, &restored).run().succeeds();
    continue_with(&mut cluster, restored);
    wait_until_counted(&cluster, &agent);
    assert!(agent.log_text().contains("restored"), "{}", agent.log_text());

    cluster.nodes[0].stop();
    let behind = cluster.new_node("behind");
    copy(&cluster.nodes[0].data, &behind.data);
    cluster.restart(0);
    grow(&mut agent, &cluster, "d.log");
    let mut lost = cluster.nodes.remove(0);
    lost.kill();
    rescue(&cluster, &behind.data).run().succeeds();
    let mut survivor = cluster.new_node("behind");
    (survivor.api, survivor.peer) = (old.api, old.peer);
    continue_with(&mut cluster, survivor);
    wait_until_counted(&cluster, &agent);
    grow(&mut agent, &cluster, "e.log");

    // When a node of the old cluster returns, the agent must ignore its responses.
    cluster.nodes[0].kill();
    old.start();
    agent.append("f.log", 50);
    wait_for_text("restored under another id", || agent.log_text());
    old.kill();
    cluster.restart(0);
    wait_until_counted(&cluster, &agent);
}

#[test]
fn a_restore_takes_the_latest_intact_backup_unless_told_to_go_back() {
    let cluster = Cluster::start(1);
    let dir = cluster.path("saved");
    fs::create_dir(&dir).unwrap();
    for (sequence, name) in (1..).zip(["c-first", "a-second", "b-third"]) {
        report(&cluster, [sequence].into_iter());
        cluster.run(&format!("backup save saved/{name}")).succeeds();
    }
    let third = fs::read(dir.join("b-third")).unwrap();
    fs::write(dir.join("b-third"), &third[..third.len() / 2]).unwrap();

    let nodes = ["r1", "r2", "r3", "r4"].map(|name| cluster.new_node(name));
    restore(&cluster, &dir.join("c-first"), &nodes[0]).run().exits(6).prints("a-second is from").prints("--older");
    restore(&cluster, &dir.join("c-first"), &nodes[0]).arg("--older").run().succeeds().prints("Backup time");
    restore(&cluster, &dir.join("a-second"), &nodes[1]).run().succeeds().prints("skipping a later backup");
    restore(&cluster, &dir, &nodes[2]).run().succeeds().prints("saved/a-second");

    // Another cluster's backup is no later one, but makes the directory ambiguous.
    let other = Cluster::start(1);
    report(&other, 1..20);
    other.run(&format!("backup save {}", dir.join("other").display())).succeeds();
    restore(&cluster, &dir, &nodes[3]).run().exits(6).prints("several clusters");
    restore(&cluster, &dir.join("a-second"), &nodes[3]).run().succeeds();
}
