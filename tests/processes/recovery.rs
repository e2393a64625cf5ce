//! Backup, restore and rescue combined with a second fault: a wrong clock, a new CA, new addresses or a full disk.

use std::fs;
use std::process::{Command, Output};

use serde_json::{Value, json};

use super::audit::says;
use super::backups::{go_on, rescue, restore};
use super::clocks::restart;
use super::harness::{Cluster, offline};
use super::node::{binary, faketime, wait_for};

fn run(command: &mut Command) -> Output {
    command.output().expect("it runs")
}

fn path(cluster: &Cluster, name: &str) -> String {
    cluster.path(name).display().to_string()
}

/// A cluster of one, with an empty folder `backups`.
fn with_folder() -> Cluster {
    let mut cluster = Cluster::start(1);
    fs::create_dir(cluster.path("backups")).expect("made");
    cluster.nodes[0].backup_folder = Some(cluster.path("backups"));
    cluster
}

fn backups(cluster: &Cluster) -> Vec<String> {
    let files = fs::read_dir(cluster.path("backups")).expect("there");
    files.map(|file| file.expect("a file").path().display().to_string()).collect()
}

fn save(cluster: &Cluster, name: &str) -> String {
    let file = path(cluster, &format!("backups/{name}"));
    says(&cluster.cli(&["backup", "save", &file]), 0, "saved");
    file
}

/// Waits for a scheduled backup, good or not, with another last record than `before`.
fn next_scheduled(cluster: &Cluster, before: &Value) -> Value {
    wait_for("a scheduled backup", || {
        let last = cluster.view(0)["backups"]["last_scheduled"].take();
        if last.is_object() && last["seq"] != before["seq"] { Ok(last) } else { Err(last.to_string()) }
    })
}

#[test]
fn scheduled_backups_continue_after_a_wrong_clock() {
    let mut cluster = with_folder();
    let token = cluster.write("POST", "/api/v1/tokens", &json!({"label": "long", "ttl_ms": 99 * 86_400_000_u64}));
    cluster.token = token["token"].as_str().expect("a token").to_owned();
    let set_clock = |cluster: &mut Cluster, days_ahead| {
        restart(cluster, days_ahead);
        wait_for("cluster time follows", || {
            let done = cluster.cli(&["cluster", "time", "--accept", "--yes"]);
            if done.status.success() { Ok(()) } else { Err(format!("{done:?}")) }
        });
    };
    set_clock(&mut cluster, 31);
    says(&cluster.cli(&["settings", "set", "--backup-every", "6h", "--backup-keep", "1"]), 0, "");
    let (wrong, named_wrong) = (next_scheduled(&cluster, &Value::Null), backups(&cluster));
    set_clock(&mut cluster, 0);
    set_clock(&mut cluster, 1);
    assert_eq!(next_scheduled(&cluster, &wrong)["error"], Value::Null);
    let kept = backups(&cluster);
    assert!(kept.len() == 1 && kept < named_wrong, "{kept:?}");
}

#[test]
fn a_failed_scheduled_backup_frees_space_and_leaves_no_files() {
    let mut cluster = with_folder();
    restart(&mut cluster, 0);
    let id = cluster.view(0)["cluster_id"].as_str().expect("an id").to_owned();
    let [_, newest] = [1, 2].map(|nth| save(&cluster, &format!("{id}-node1-{nth}.backup")));
    fs::remove_file(cluster.path("n1/identity/ca.pem")).expect("its check needs this");
    says(&cluster.cli(&["settings", "set", "--backup-every", "6h", "--backup-keep", "1"]), 0, "");
    assert!(next_scheduled(&cluster, &json!({"seq": -1}))["error"].is_string());
    assert_eq!(backups(&cluster), [newest]);
}

#[test]
fn backup_verify_needs_little_space_and_does_not_mistake_a_full_disk_for_damage() {
    let cluster = with_folder();
    let file = save(&cluster, "eu");
    let limited = |limit: &str| {
        let script = format!(r#"trap "" XFSZ; ulimit {limit} && exec "$0" backup verify "$1""#);
        run(Command::new("sh").args(["-c", &script, binary(), &file]).env("TMPDIR", cluster.folder.path()))
    };
    says(&limited("-f 1"), 2, "set TMPDIR");
    says(&limited("-v 1500000"), 0, "the backup is intact");
    assert_eq!(backups(&cluster), [&*file]);
    fs::write(cluster.path("backups/.eu.check"), "in the way").expect("written");
    says(&limited("-c 0"), 0, "the backup is intact");
}

#[test]
fn an_old_backup_of_an_earlier_ca_is_restored_onto_a_fresh_file_system() {
    let mut cluster = with_folder();
    let file = save(&cluster, "eu");
    let [old, new, old_ca, new_ca] =
        ["old", "operator", "old/ca.pem", "operator/ca.pem"].map(|name| path(&cluster, name));
    fs::rename(&new, &old).expect("renamed");
    says(&offline(&["cluster", "cert", "--operator-dir", &old, "--new-ca", &new]), 0, "");
    says(&offline(&["cluster", "cert", "--operator-dir", &new, "--forget-old-ca"]), 0, "create a backup now");
    says(&cluster.cli(&["backup", "save", &format!("{file}-2"), "--ca", &new_ca]), 6, "append the cluster's ca.pem");
    assert_eq!(backups(&cluster), [&*file]);

    cluster.nodes[0].kill();
    fs::write(&file, [fs::read(&file).expect("there"), vec![0; 512]].concat()).expect("padded, as on a tape");
    says(&offline(&["backup", "verify", &file]), 6, "intact and can be restored");
    let node = cluster.new_node("r1");
    fs::create_dir_all(node.data.join("lost+found")).expect("made");
    let mut command = restore(&cluster, file.as_ref(), &node);
    says(&run(&mut command), 6, "ca.pem from the old operator directory");
    command.envs([("LD_PRELOAD", &*faketime()), ("FAKETIME", "+7d"), ("FAKETIME_DONT_FAKE_MONOTONIC", "1")]);
    let restored = run(command.args(["--ca", &old_ca]));
    says(&restored, 0, "warning: the data is 7 days old");
    says(&restored, 0, "the archive was modified");
    assert!(node.data.join("lost+found").exists());
}

#[test]
fn a_node_signs_nothing_until_its_expired_certificate_is_renewed() {
    let mut cluster = with_folder();
    let (file, operator, data) = (path(&cluster, "backups/file"), path(&cluster, "operator"), path(&cluster, "n1"));
    let commands = [&["backup", "save", &file][..], &["report", "make", "--out", &file], &["journal", "checkpoint"]];
    let renew = |cluster: &mut Cluster, when| {
        let mut command = Command::new(binary());
        command.args(["cluster", "cert", "--operator-dir", &operator, "--data-dir", &data]);
        says(&run(command.envs([("LD_PRELOAD", &*faketime()), ("FAKETIME", when)])), 0, "");
        restart(cluster, 0);
    };
    renew(&mut cluster, "-900d");
    for command in commands {
        says(
            &cluster.cli(&[command, &["--timeout", "4s"]].concat()),
            5,
            "renew the certificate with `quartermaster cluster cert`",
        );
    }
    let borrow = cluster.ask(0, "POST", "/api/v1/sessions/1/borrow", br#"{"for_ms": 60000}"#).expect("a response");
    assert!(borrow.json().to_string().contains("certificate expired on"), "{borrow:?}");
    assert!(backups(&cluster).is_empty());
    renew(&mut cluster, "+0d");
    save(&cluster, "file");
}

#[test]
fn a_rescued_node_keeps_its_newest_addresses() {
    let mut cluster = Cluster::start(1);
    let moved = cluster.new_node("n1");
    let (peer, api) = (moved.peer.to_string(), moved.url());
    says(&cluster.cli(&["cluster", "update", "1", "--peer", &peer, "--api", &api]), 0, "");
    says(&cluster.cli(&["cluster", "members", "--at", &cluster.view(0)["applied_seq"].to_string()]), 0, &api);
    cluster.nodes[0].kill();
    says(&run(&mut rescue(&cluster, &moved.data)), 0, &peer);
    go_on(&mut cluster, moved);
    says(&cluster.cli(&["cluster", "members"]), 0, &api);
    cluster.join();
}
