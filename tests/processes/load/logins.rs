//! Ten thousand logins on three nodes: all valid ones succeed, token requests are still served, and memory stays
//! bounded.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use serde_json::json;

use crate::harness::Cluster;

const LOGINS: usize = 10_000;
const CLIENTS: usize = 64;
const ACCOUNTS: usize = 50;
const PASSWORD: &str = "a password of many";
/// How much a node's memory may grow with another ten thousand logins. They only leave their idempotency keys,
/// which last for ten minutes, but the database's caches may still fill.
const GROWTH_KB: u64 = 32 << 10;

fn memories(cluster: &Cluster) -> Vec<u64> {
    cluster.nodes.iter().map(|node| node.memory_kb("VmRSS")).collect()
}

/// Sends `count` logins to the nodes in turn, and returns the responses to those that failed.
fn log_in(cluster: &Cluster, count: usize, user: impl Fn(usize) -> String + Sync) -> Vec<String> {
    let next = AtomicUsize::new(0);
    let client = || {
        let mut refused = Vec::new();
        loop {
            let number = next.fetch_add(1, Ordering::Relaxed);
            if number >= count {
                return refused;
            }
            let body = json!({"username": user(number), "password": PASSWORD}).to_string();
            let node = &cluster.nodes[number % cluster.nodes.len()];
            match node.request("POST", "/api/v1/login", "none", body.as_bytes()) {
                Ok(response) if response.status == 200 => {}
                other => refused.push(format!("{other:?}")),
            }
        }
    };
    thread::scope(|scope| {
        let clients: Vec<_> = (0..CLIENTS).map(|_| scope.spawn(client)).collect();
        clients.into_iter().flat_map(|client| client.join().expect("no client panics")).collect()
    })
}

/// Reads with a token until `stop` is set; returns how long each read took.
fn reads(cluster: &Cluster, stop: &AtomicBool) -> Vec<Duration> {
    let mut took = Vec::new();
    while !stop.load(Ordering::Relaxed) {
        let begun = Instant::now();
        let response = cluster.request(0, "GET", "/api/v1/pools?consistency=stale", b"").expect("a response");
        assert_eq!(response.status, 200, "whoever has a token is answered: {response:?}");
        took.push(begun.elapsed());
        thread::sleep(Duration::from_millis(5));
    }
    took.sort_unstable();
    took
}

/// Makes ten thousand logins beside a reader. Returns the duration of each read, and the nodes' memory afterwards.
fn wave(cluster: &Cluster, what: &str, accounts: usize) -> (Vec<Duration>, Vec<u64>) {
    let stop = AtomicBool::new(false);
    let (refused, took) = thread::scope(|scope| {
        let reader = scope.spawn(|| reads(cluster, &stop));
        let refused = log_in(cluster, LOGINS, |number| format!("user-{}", number % accounts));
        stop.store(true, Ordering::Relaxed);
        (refused, reader.join().expect("the reader does not panic"))
    });
    assert_eq!(refused, Vec::<String>::new(), "{what}");
    (took, memories(cluster))
}

#[test]
fn ten_thousand_logins_succeed_in_bounded_memory() {
    let cluster = Cluster::start(3);
    for number in 0..ACCOUNTS {
        let user = json!({"name": format!("user-{number}"), "password": PASSWORD, "roles": ["viewer"]});
        cluster.write("POST", "/api/v1/users", &user);
    }
    for (what, accounts) in [("one account", 1), ("many accounts", ACCOUNTS)] {
        let (took, first) = wave(&cluster, what, accounts);
        let median = took.get(took.len() / 2);
        println!("{what}: a read with a token took {median:?} at the median, {:?} at worst", took.last());
        let (_, second) = wave(&cluster, what, accounts);
        for (first, second) in first.into_iter().zip(second) {
            println!("{what}: {first} KB after one wave, {second} KB after two");
            assert!(second < first + GROWTH_KB, "{what}: {second} KB, {first} KB a wave before");
        }
    }
    assert_eq!(cluster.get(0, "/api/v1/tokens?user=user-0&limit=10000")["items"].as_array().map(Vec::len), Some(1_000));
    cluster.wait_until_equal();
}
