//! Nodes killed under load: no acknowledged write is lost or counted twice, and all nodes return the same state.

use std::assert_matches;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread;

use quartermaster_testkit::{Signal, wait_for};
use serde_json::json;

use crate::harness::retries::json_headers;
use crate::harness::{Cluster, DEFAULT_POOL};

#[test]
fn every_node_accepts_writes_and_returns_the_same_state() {
    let cluster = Cluster::licensed(3);
    let mut sum = 0;
    for index in 0..3 {
        for sequence in 1..=5_u64 {
            let bytes = 1_000 * (index as u64 + 1) + sequence;
            let body = json!({"slave": format!("SLAVE-{index}"), "sequence": sequence, "rows": [{"bytes": bytes}]})
                .to_string();
            let response = cluster.request(index, "POST", "/api/v1/usage", body.as_bytes()).expect("a response");
            assert_eq!(response.expect_ok("usage")["results"][0]["status"], "accepted");
            sum += bytes;
            // The write has been acknowledged, so a linearizable read on any other node must see it.
            let other = (index + 1) % 3;
            assert_eq!(cluster.get(other, &format!("/api/v1/pools/{DEFAULT_POOL}"))["used_bytes"], sum);
            let again = cluster.request(other, "POST", "/api/v1/usage", body.as_bytes()).expect("a response");
            assert_eq!(again.expect_ok("usage")["results"][0]["status"], "duplicate");
        }
    }
    assert_eq!(cluster.used(DEFAULT_POOL), sum);
    cluster.wait_until_equal();
    let ids: Vec<u64> = cluster.nodes.iter().map(|node| node.id).collect();
    assert_eq!(ids, vec![1, 2, 3]);
}

/// Clients that report and do not give up, each for a slave of its own.
struct Load {
    stop: Arc<AtomicBool>,
    sums: Vec<Arc<AtomicU64>>,
    threads: Vec<thread::JoinHandle<()>>,
}

impl Load {
    fn start(cluster: &Cluster, clients: usize) -> Load {
        let stop = Arc::new(AtomicBool::new(false));
        let mut load = Load { stop: stop.clone(), sums: Vec::new(), threads: Vec::new() };
        for client in 0..clients {
            let sum = Arc::new(AtomicU64::new(0));
            load.sums.push(sum.clone());
            let mut nodes = cluster.addresses();
            let first = client % nodes.len();
            nodes.rotate_left(first);
            let headers = json_headers(&cluster.token);
            let retries = cluster.retries.clone();
            let stop = stop.clone();
            load.threads.push(thread::spawn(move || {
                for sequence in 1_u64.. {
                    if stop.load(Ordering::Relaxed) {
                        break;
                    }
                    let bytes = sequence * 7 + client as u64;
                    let slave = format!("LOAD-{client}");
                    let body = json!({"slave": slave, "sequence": sequence, "rows": [{"bytes": bytes}]}).to_string();
                    let response = retries.send(&nodes, "POST", "/api/v1/usage", &headers, body.as_bytes());
                    let status = &response.json()["results"][0]["status"];
                    assert!(status == "accepted" || status == "duplicate", "{response:?}");
                    sum.fetch_add(bytes, Ordering::Relaxed);
                }
            }));
        }
        load
    }

    fn acknowledged(&self) -> u64 {
        self.sums.iter().map(|sum| sum.load(Ordering::Relaxed)).sum()
    }

    /// Waits until more was acknowledged than now.
    fn wait_for_progress(&self) {
        let before = self.acknowledged();
        wait_for("writes go on", || match self.acknowledged() {
            now if now > before => Ok(()),
            now => Err(format!("{now} bytes acknowledged")),
        });
    }

    fn finish(self) -> Vec<u64> {
        self.stop.store(true, Ordering::Relaxed);
        for thread in self.threads {
            thread.join().expect("a client that got all its answers");
        }
        self.sums.iter().map(|sum| sum.load(Ordering::Relaxed)).collect()
    }
}

fn expect_counted(cluster: &Cluster, sums: &[u64]) {
    cluster.wait_until_equal();
    for (client, sum) in sums.iter().enumerate() {
        for index in 0..cluster.nodes.len() {
            let slave = cluster.get(index, &format!("/api/v1/slaves/LOAD-{client}"));
            assert_eq!(slave["used_bytes"], *sum, "client {client} at node {index}");
        }
    }
    assert_eq!(cluster.used(DEFAULT_POOL), sums.iter().sum::<u64>());
}

#[test]
fn killing_the_leader_under_load_loses_and_duplicates_nothing() {
    let mut cluster = Cluster::licensed(3);
    let load = Load::start(&cluster, 4);
    for _ in 0..3 {
        load.wait_for_progress();
        let leader = cluster.leader();
        cluster.nodes[leader].kill();
        load.wait_for_progress();
        cluster.restart(leader);
        load.wait_for_progress();
    }
    expect_counted(&cluster, &load.finish());
}

#[test]
fn a_whole_cluster_that_was_killed_comes_back_by_itself() {
    let mut cluster = Cluster::licensed(3);
    let load = Load::start(&cluster, 2);
    for _ in 0..2 {
        load.wait_for_progress();
        cluster.kill_all();
        cluster.start_all();
        for index in 0..3 {
            cluster.wait_ready(index);
        }
    }
    load.wait_for_progress();
    expect_counted(&cluster, &load.finish());
}

#[test]
fn a_paused_leader_serves_no_stale_reads() {
    let mut cluster = Cluster::licensed(3);
    cluster.report("SLEEPER", 100);
    let old = cluster.leader();
    cluster.nodes[old].signal(Signal::STOP);
    let others: Vec<usize> = (0..3).filter(|index| *index != old).collect();
    let body = json!({"slave": "AWAKE", "sequence": 1, "rows": [{"bytes": 5}]}).to_string();
    let counted = wait_for("the others elect a leader", || {
        for index in &others {
            match cluster.request(*index, "POST", "/api/v1/usage", body.as_bytes()) {
                Ok(response) if response.status == 200 => return Ok(response.json()),
                _ => {}
            }
        }
        Err("no".to_owned())
    });
    assert_matches!(counted["results"][0]["status"].as_str(), Some("accepted" | "duplicate"), "{counted}");
    cluster.nodes[old].signal(Signal::CONT);
    let response = wait_for("the sleeper answers", || {
        let response = cluster.request(old, "GET", &format!("/api/v1/pools/{DEFAULT_POOL}"), b"")?;
        if response.status == 200 { Ok(response) } else { Err(format!("{response:?}")) }
    });
    assert_eq!(response.json()["used_bytes"], 105, "a linearizable read after an acknowledged write");
    cluster.wait_until_equal();
}

#[test]
fn without_a_quorum_nothing_is_acknowledged_and_only_stale_reads_work() {
    let mut cluster = Cluster::licensed(3);
    cluster.report("ONE", 10);
    let leader = cluster.leader();
    for index in (0..3).filter(|index| *index != leader) {
        cluster.nodes[index].kill();
    }
    let body = json!({"slave": "ONE", "sequence": 999, "rows": [{"bytes": 1}]}).to_string();
    let response = cluster.request(leader, "POST", "/api/v1/usage", body.as_bytes()).expect("a response in time");
    assert_matches!(response.status, 503 | 504, "{response:?}");
    assert_matches!(response.header("quartermaster-write"), Some("not-done" | "unknown"), "{}", response.head);
    let fresh =
        cluster.request(leader, "GET", &format!("/api/v1/pools/{DEFAULT_POOL}"), b"").expect("a response in time");
    assert_matches!(fresh.status, 503 | 504, "{fresh:?}");
    let stale = cluster.request(leader, "GET", &format!("/api/v1/pools/{DEFAULT_POOL}?consistency=stale"), b"");
    assert_eq!(stale.expect("a response").expect_ok("stale")["used_bytes"], 10);
    cluster.start_all();
    cluster.report("ONE", 20);
    let used = cluster.used(DEFAULT_POOL);
    assert!(used == 30 || used == 31, "the unacknowledged report counts once or not at all: {used}");
}

#[test]
fn clusters_of_one_and_of_five_nodes_work() {
    let mut one = Cluster::licensed(1);
    one.report("ALONE", 42);
    one.nodes[0].kill();
    one.nodes[0].start();
    one.wait_ready(0);
    assert_eq!(one.used(DEFAULT_POOL), 42);
    drop(one);

    let mut five = Cluster::licensed(5);
    five.report("MANY", 1);
    for _ in 0..2 {
        let leader = five.leader();
        five.nodes[leader].kill();
        five.report("MANY", 1);
    }
    five.start_all();
    for index in 0..5 {
        five.wait_ready(index);
    }
    assert_eq!(five.used(DEFAULT_POOL), 3);
    five.wait_until_equal();
}

#[test]
fn a_stopping_node_transfers_leadership_and_exits_cleanly() {
    let mut cluster = Cluster::licensed(3);
    let load = Load::start(&cluster, 2);
    load.wait_for_progress();
    let leader = cluster.leader();
    cluster.nodes[leader].stop();
    load.wait_for_progress();
    cluster.restart(leader);
    expect_counted(&cluster, &load.finish());
}
