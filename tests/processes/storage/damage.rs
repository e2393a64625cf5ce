//! Damaged disks: a node whose log is damaged, missing, or shorter than what the node acknowledged says so and stays
//! down. The others go on. The documented replacement brings a node back under a new id.

use std::assert_matches;
use std::fs;
use std::path::{Path, PathBuf};

use quartermaster_testkit::wait_for;
use serde_json::json;

use crate::harness::files::{copy, flip};
use crate::harness::{Cluster, DEFAULT_POOL};

/// Each record of the write-ahead log begins at a multiple of this many bytes.
const WAL_PAGE: u64 = 4096;
/// Parts of the error messages about a damaged log.
const DAMAGED: [&str; 5] = [
    "is damaged",
    "shorter than what was acknowledged",
    "the vote is missing",
    "this node acknowledged",
    "disk was rolled back",
];

/// The log's files with this ending that hold something, the largest last: RocksDB's write-ahead files end in `log`,
/// its tables in `sst`.
fn files(data: &Path, ending: &str) -> Vec<PathBuf> {
    let mut found: Vec<(u64, PathBuf)> = fs::read_dir(data.join("log"))
        .expect("the log's folder")
        .flatten()
        .map(|entry| (entry.metadata().map_or(0, |about| about.len()), entry.path()))
        .filter(|(length, path)| *length > 0 && path.extension().is_some_and(|end| end == ending))
        .collect();
    found.sort();
    found.into_iter().map(|(_, path)| path).collect()
}

fn length(path: &Path) -> u64 {
    fs::metadata(path).expect("a file that is there").len()
}

/// Puts a data directory in place of a node's own.
fn put_back(good: &Path, data: &Path) {
    if data.exists() {
        fs::remove_dir_all(data).expect("a directory of ours");
    }
    copy(good, data);
}

/// Starts a node that must not come up, and checks that its log holds one of `signs`.
fn expect_refusal(cluster: &mut Cluster, victim: usize, why: &str, signs: &[&str]) {
    let node = &mut cluster.nodes[victim];
    let from = node.log_length();
    node.start();
    let status = node.wait_for_exit();
    let log = node.log_text()[from..].to_owned();
    assert!(!status.is_success(), "{why}: it ended well: {log}");
    assert!(signs.iter().any(|sign| log.contains(sign)), "{why}: it does not say {signs:?}: {log}");
}

/// Replaces a node as documented, by removing it, and then joining and promoting a new one.
fn replace(cluster: &mut Cluster, victim: usize) -> usize {
    cluster.nodes[victim].kill();
    let gone = cluster.nodes[victim].id;
    // A new leader removes no member until it has heard from all of them.
    wait_for("the removal", || match cluster.request_any("DELETE", &format!("/api/v1/cluster/members/{gone}"), b"") {
        response if response.status < 300 => Ok(()),
        other => Err(format!("{other:?}")),
    });
    let index = cluster.join();
    cluster.promote(index);
    assert!(cluster.nodes[index].id > gone, "an id is never used again");
    index
}

#[test]
fn a_node_with_a_damaged_log_stays_down_and_is_replaced() {
    let mut cluster = Cluster::licensed(3);
    for _ in 0..30 {
        cluster.report("BEFORE", 10);
    }
    for _ in 0..2 {
        cluster.report_rows("LARGE", 10_000, 0);
    }
    cluster.wait_until_equal();
    let victim = cluster.follower();
    cluster.nodes[victim].kill();
    let data = cluster.nodes[victim].data.clone();
    let good = cluster.path("good");
    copy(&data, &good);
    let largest = files(&good, "log").pop().expect("a log that was killed has a write-ahead file");
    let largest = data.join("log").join(largest.file_name().expect("a name"));

    flip(&largest, length(&largest) / 2);
    expect_refusal(&mut cluster, victim, "a bit in the middle", &DAMAGED);
    cluster.report("MEANWHILE", 1);

    put_back(&good, &data);
    flip(&largest, length(&largest) - 5);
    expect_refusal(&mut cluster, victim, "a bit in the last record", &DAMAGED);

    put_back(&good, &data);
    for file in files(&data, "log") {
        fs::remove_file(file).expect("removed");
    }
    expect_refusal(&mut cluster, victim, "removed", &DAMAGED);

    put_back(&good, &data);
    let half = fs::OpenOptions::new().write(true).open(data.join("promise")).expect("the file");
    half.set_len(length(&data.join("promise")) / 2).expect("cut");
    expect_refusal(&mut cluster, victim, "the write-ahead log cut in half", &["write-ahead log"]);

    put_back(&good, &data);
    fs::remove_file(data.join("promise")).expect("removed");
    expect_refusal(&mut cluster, victim, "the write-ahead log removed", &["write-ahead log"]);

    put_back(&good, &data);
    flip(&data.join("promise"), 10);
    expect_refusal(&mut cluster, victim, "a bit in the first record of the write-ahead log", &["write-ahead log"]);

    put_back(&good, &data);
    fs::remove_dir_all(data.join("log")).expect("removed");
    expect_refusal(&mut cluster, victim, "the log's folder removed", &["not found at"]);

    fs::remove_dir_all(&data).expect("removed");
    expect_refusal(&mut cluster, victim, "everything removed", &["is not a data directory", "not found at"]);
    fs::create_dir(&data).expect("made");
    expect_refusal(&mut cluster, victim, "an empty directory", &["is not a data directory", "not found at"]);
    assert_eq!(fs::read_dir(&data).expect("there").count(), 0, "serve makes nothing in an empty directory");

    cluster.report("MEANWHILE", 1);
    let fresh = replace(&mut cluster, victim);
    cluster.wait_ready(fresh);
    cluster.report("AFTER", 7);
    assert_eq!(cluster.used(DEFAULT_POOL), 300 + 2 + 7);
    cluster.wait_until_equal();

    // The node has been removed, so even an intact copy of its data must not rejoin.
    put_back(&good, &data);
    cluster.nodes[victim].start();
    cluster.report("AFTER", 7);
    let id = cluster.nodes[victim].id;
    let leader = cluster.leader();
    assert_ne!(leader, victim);
    let members = cluster.view(leader)["members"].clone();
    assert!(members.as_array().expect("a list").iter().all(|member| member["id"] != id), "{members}");
    cluster.nodes[victim].kill();
}

#[test]
fn after_a_stop_every_record_of_the_write_ahead_log_is_checked() {
    let mut cluster = Cluster::licensed(3);
    for _ in 0..5 {
        cluster.report("BEFORE", 10);
    }
    let victim = cluster.follower();
    cluster.nodes[victim].stop();
    let data = cluster.nodes[victim].data.clone();
    let good = cluster.path("good");
    copy(&data, &good);
    for page in 0..3 {
        flip(&data.join("promise"), page * WAL_PAGE + 10);
        expect_refusal(
            &mut cluster,
            victim,
            "a bit in a record of the write-ahead log",
            &["the write-ahead log is damaged"],
        );
        put_back(&good, &data);
    }
    cluster.restart(victim);
    cluster.wait_until_equal();
}

#[test]
fn an_intact_disk_brings_a_node_back_under_its_own_id() {
    let mut cluster = Cluster::licensed(3);
    let victim = cluster.follower();
    cluster.nodes[victim].kill();
    for _ in 0..20 {
        cluster.report("AWAY", 3);
    }
    cluster.restart(victim);
    assert_eq!(cluster.used(DEFAULT_POOL), 60);
    cluster.wait_until_equal();
}

#[test]
fn the_leader_rejects_a_rolled_back_disk() {
    let mut cluster = Cluster::licensed(3);
    for _ in 0..10 {
        cluster.report("BEFORE", 1);
    }
    cluster.wait_until_equal();
    let victim = cluster.follower();
    cluster.nodes[victim].stop();
    let (data, old) = (cluster.nodes[victim].data.clone(), cluster.path("old"));
    copy(&data, &old);
    cluster.restart(victim);
    for _ in 0..30 {
        cluster.report("SINCE", 1);
    }
    cluster.wait_until_equal();
    cluster.nodes[victim].kill();
    put_back(&old, &data);
    let leader = cluster.leader();
    cluster.nodes[victim].start();
    cluster.nodes[victim].wait_for_exit().exits(1);
    cluster.nodes[victim].wait_for_log("disk was rolled back");
    cluster.report("SINCE", 1);

    // The node does not count toward a quorum, so the leader acknowledges nothing without the other follower.
    let other = (0..3).find(|index| *index != leader && *index != victim).expect("three nodes");
    cluster.nodes[other].kill();
    let body = json!({"slave": "PUBLIC", "sequence": 1, "rows": [{"bytes": 1}]}).to_string();
    let response = cluster.request(leader, "POST", "/api/v1/usage", body.as_bytes()).expect("a response in time");
    assert_matches!(response.status, 503 | 504, "{response:?}");
    cluster.restart(other);

    replace(&mut cluster, victim);
    cluster.report("AFTER", 1);
    cluster.wait_until_equal();
    let used = cluster.used(DEFAULT_POOL);
    assert!(used == 42 || used == 43, "the unacknowledged report counts once or not at all: {used}");
}

#[test]
fn two_processes_do_not_share_a_directory() {
    let mut cluster = Cluster::start(1);
    let mut twin = cluster.new_node("twin");
    twin.data = cluster.nodes[0].data.clone();
    twin.start();
    twin.wait_for_exit().fails();
    assert!(twin.log_text().contains("another node is using"), "{}", twin.log_text());
    cluster.report("STILL-THERE", 1);
}

#[test]
fn the_error_for_an_empty_certificate_names_the_file() {
    let mut cluster = Cluster::start(1);
    let node = &mut cluster.nodes[0];
    node.kill();
    for name in ["ca.pem", "node.pem", "node-key.pem", "api.pem", "api-key.pem"] {
        let file = node.data.join("identity").join(name);
        let content = fs::read(&file).expect("read");
        fs::write(&file, "").expect("emptied");
        node.start();
        node.wait_for_exit().fails();
        assert!(node.log_text().contains(&format!("{}: it is empty", file.display())), "{}", node.log_text());
        fs::write(&file, content).expect("written");
    }
}
