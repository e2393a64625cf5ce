//! Backup, restore and rescue combined with a second fault: a wrong clock, a new CA, new addresses or a full disk.

use std::fs;

use quartermaster_testkit::{require, wait_for};
use serde_json::{Value, json};

use crate::cluster::clocks::restart_days_ahead;
use crate::harness::Cluster;
use crate::harness::node::{BINARY, quartermaster, quartermaster_after};
use crate::storage::backups::{continue_with, rescue, restore};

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
    cluster.run(&format!("backup save {file}")).succeeds().prints("saved");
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
    require!(Faketime);

    let mut cluster = with_folder();
    let token = cluster.write("POST", "/api/v1/tokens", &json!({"label": "long", "ttl_ms": 99 * 86_400_000_u64}));
    cluster.token = token["token"].as_str().expect("a token").to_owned();
    let set_clock = |cluster: &mut Cluster, days_ahead| {
        restart_days_ahead(cluster, days_ahead);
        wait_for("cluster time follows", || cluster.run("cluster time --accept --yes").into_result());
    };
    set_clock(&mut cluster, 31);
    cluster.run("settings set --backup-every 6h --backup-keep 1").succeeds();
    let (wrong, named_wrong) = (next_scheduled(&cluster, &Value::Null), backups(&cluster));
    set_clock(&mut cluster, 0);
    set_clock(&mut cluster, 1);
    assert_eq!(next_scheduled(&cluster, &wrong)["error"], Value::Null);
    let kept = backups(&cluster);
    assert!(kept.len() == 1 && kept < named_wrong, "{kept:?}");
}

#[test]
fn a_failed_scheduled_backup_frees_space_and_leaves_no_files() {
    require!(Faketime);

    let mut cluster = with_folder();
    restart_days_ahead(&mut cluster, 0);
    let id = cluster.view(0)["cluster_id"].as_str().expect("an id").to_owned();
    let [_, newest] = [1, 2].map(|nth| save(&cluster, &format!("{id}-node1-{nth}.backup")));
    fs::remove_file(cluster.path("n1/identity/ca.pem")).expect("its check needs this");
    cluster.run("settings set --backup-every 6h --backup-keep 1").succeeds();
    assert!(next_scheduled(&cluster, &json!({"seq": -1}))["error"].is_string());
    assert_eq!(backups(&cluster), [newest]);
}

#[test]
fn scheduled_backups_continue_after_the_binary_is_replaced() {
    let installation = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).expect("a directory");
    let binary = installation.path().join("quartermaster");
    fs::hard_link(BINARY, &binary).expect("linked");
    let mut cluster = with_folder();
    cluster.nodes[0].binary.clone_from(&binary);
    cluster.restart(0);

    fs::remove_file(&binary).expect("removed");
    fs::write(&binary, "another version").expect("written");
    cluster.run("settings set --backup-every 6h").succeeds();

    assert_eq!(next_scheduled(&cluster, &json!({"seq": -1}))["error"], Value::Null);
    assert_eq!(backups(&cluster).len(), 1);
}

#[test]
fn a_dash_is_refused_as_a_file_to_write() {
    let cluster = Cluster::start(1);
    for command in
        ["report make --out -", "token create --out -", "cluster reset-admin --operator-dir operator --out -"]
    {
        cluster.run(command).exits(2).prints("cannot write this file to standard output");
        assert!(!cluster.path("-").exists(), "{command}");
    }

    cluster.run("backup save ./-").succeeds();
    cluster.run("backup verify ./-").succeeds();
}

#[test]
fn backup_verify_needs_little_space_and_does_not_mistake_a_full_disk_for_damage() {
    let cluster = with_folder();
    let file = save(&cluster, "eu");
    let limited = |limit: &str| {
        let setup = format!("trap '' XFSZ; ulimit {limit}");
        quartermaster_after(&setup, "backup verify").arg(&file).env("TMPDIR", cluster.folder.path()).run()
    };
    limited("-f 1").exits(2).prints("set TMPDIR");
    limited("-v 1500000").succeeds().prints("the backup is intact");
    assert_eq!(backups(&cluster), [&*file]);
    fs::write(cluster.path("backups/.eu.check"), "in the way").expect("written");
    limited("-c 0").succeeds().prints("the backup is intact");
}

#[test]
fn an_old_backup_of_an_earlier_ca_is_restored_onto_a_fresh_file_system() {
    require!(Faketime);

    let mut cluster = with_folder();
    let file = save(&cluster, "eu");
    let [old, new, old_ca, new_ca] =
        ["old", "operator", "old/ca.pem", "operator/ca.pem"].map(|name| path(&cluster, name));
    fs::rename(&new, &old).expect("renamed");
    quartermaster(&format!("cluster cert --operator-dir {old} --new-ca {new}")).run().succeeds();
    quartermaster(&format!("cluster cert --operator-dir {new} --forget-old-ca"))
        .run()
        .succeeds()
        .prints("create a backup now");
    cluster.run(&format!("backup save {file}-2 --ca {new_ca}")).exits(6).prints("append the cluster's ca.pem");
    assert_eq!(backups(&cluster), [&*file]);

    cluster.nodes[0].kill();
    fs::write(&file, [fs::read(&file).expect("there"), vec![0; 512]].concat()).expect("padded, as on a tape");
    quartermaster(&format!("backup verify {file}")).run().exits(6).prints("intact and can be restored");
    let node = cluster.new_node("r1");
    fs::create_dir_all(node.data.join("lost+found")).expect("made");
    let command = || restore(&cluster, file.as_ref(), &node);
    command().run().exits(6).prints("ca.pem from the old operator directory");
    command()
        .clock_offset("+7d")
        .arg("--ca")
        .arg(old_ca)
        .run()
        .succeeds()
        .prints("warning: the data is 7 days old")
        .prints("the archive was modified");
    assert!(node.data.join("lost+found").exists());
}

#[test]
fn a_node_signs_nothing_until_its_expired_certificate_is_renewed() {
    require!(Faketime);

    let mut cluster = with_folder();
    let commands = ["backup save backups/file", "report make --out backups/file", "journal checkpoint"];
    let renew = |cluster: &mut Cluster, when| {
        let line = "cluster cert --operator-dir operator --data-dir n1 --valid-for 825d";
        cluster.anonymous(line).clock_offset(when).run().succeeds();
        restart_days_ahead(cluster, 0);
    };
    renew(&mut cluster, "-900d");
    for command in commands {
        cluster
            .run(&format!("{command} --timeout 4s"))
            .exits(5)
            .prints("renew the certificate with `quartermaster cluster cert`");
    }
    let borrow = cluster.request(0, "POST", "/api/v1/sessions/1/borrow", br#"{"for_ms": 60000}"#).expect("a response");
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
    cluster.run(&format!("cluster update 1 --peer {peer} --api {api}")).succeeds();
    cluster.run(&format!("cluster members --at {}", cluster.view(0)["applied_seq"])).succeeds().prints(&api);
    cluster.nodes[0].kill();
    rescue(&cluster, &moved.data).run().succeeds().prints(&peer);
    continue_with(&mut cluster, moved);
    cluster.run("cluster members").succeeds().prints(&api);
    cluster.join();
}
