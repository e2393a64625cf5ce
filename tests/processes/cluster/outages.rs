//! The first responses after an outage already use the correct time.

use std::thread;

use quartermaster_testkit::{Response, Signal, require, wait_for};
use serde_json::{Value, json};

use crate::harness::node::Node;
use crate::harness::{ADMIN, Cluster, PASSWORD};
use crate::storage::backups::{continue_with, restore};

const DAY_MS: u64 = 86_400_000;

/// A cluster with volume and seats, and a token that outlasts every outage.
fn cluster(nodes: usize) -> Cluster {
    let mut cluster = Cluster::start(nodes);
    cluster.install(&cluster.signed(&json!({"quota": "1GB", "seats": [{"type": "review", "count": 9}]})));
    cluster.token = token(&cluster, 300 * DAY_MS);
    cluster
}

pub(crate) fn token(cluster: &Cluster, ttl_ms: u64) -> String {
    let created = cluster.write("POST", "/api/v1/tokens", &json!({"ttl_ms": ttl_ms}));
    created["token"].as_str().expect("a token").to_owned()
}

/// Stops all nodes, and starts the first ones with their clocks so many days ahead.
fn restart(cluster: &mut Cluster, days_ahead: &[u32]) {
    cluster.kill_all();
    for (node, days) in cluster.nodes.iter_mut().zip(days_ahead) {
        node.days_ahead = *days;
        node.start();
    }
}

/// Returns the first response that is not a 503 or 504.
fn first(node: &Node, method: &str, path: &str, token: &str, body: &Value) -> Response {
    let body = if body.is_null() { String::new() } else { body.to_string() };
    node.send(method, &format!("/api/v1/{path}"), token, body.as_bytes())
}

fn report(slave: &str) -> Value {
    json!({"slave": slave, "sequence": 1, "rows": [{"bytes": 60}]})
}

pub(crate) fn time(value: &Value) -> jiff::Timestamp {
    value.as_str().and_then(|text| text.parse().ok()).expect("a time")
}

/// Checks that all running nodes are so many hours further from their first response after an outage.
fn expect_step(cluster: &mut Cluster, hours: i64, outage: impl FnOnce(&mut Cluster)) {
    let (expired, before) = (&token(cluster, 1_800_000), time(&cluster.view(0)["time"]));
    outage(cluster);
    let (token, step) = (&cluster.token, |now: &Value| (time(now).duration_since(before).as_mins() + 30) / 60);
    thread::scope(|scope| {
        for node in cluster.nodes.iter().filter(|node| node.is_running()) {
            let get = move |path: &str, token| first(node, "GET", path, token, &Value::Null);
            scope.spawn(move || assert_eq!(first(node, "POST", "sessions", expired, &json!({})).status, 401));
            scope.spawn(move || assert_eq!(get("pools", expired).status, 401));
            scope.spawn(move || {
                let view = get("cluster", token).expect_ok("a read");
                assert!(step(&view["time"]) == hours && time(&view["time"]) < time(&view["day_ends"]), "{view}");
            });
            scope.spawn(move || {
                let slave = format!("{}-{}", node.name, before.as_second());
                first(node, "POST", "usage", token, &report(&slave)).expect_ok("a report");
                assert_eq!(step(&get(&format!("slaves/{slave}"), token).json()["first_report"]), hours);
            });
        }
    });
}

#[test]
fn time_is_synchronized_after_a_restart_whichever_clock_is_wrong() {
    require!(Faketime);

    let mut cluster = cluster(3);
    expect_step(&mut cluster, 48, |cluster| restart(cluster, &[2, 2, 2]));
    expect_step(&mut cluster, 48, |cluster| restart(cluster, &[2, 4, 4]));
    expect_step(&mut cluster, 48, |cluster| restart(cluster, &[6, 400, 6]));

    restart(&mut cluster, &[6, 400]);
    for node in &cluster.nodes[..2] {
        first(node, "POST", "usage", &cluster.token, &report("disputed")).expect_ok("no majority agrees");
        let metrics = node.request("GET", "/metrics", &cluster.token, b"").expect("metrics");
        assert!(metrics.text().contains("quartermaster_clocks_agree 0"));
    }
}

#[test]
fn time_is_synchronized_after_a_pause_and_after_a_lost_majority() {
    require!(Faketime);

    let mut cluster = cluster(3);

    let pause = |cluster: &mut Cluster, offset: &str| {
        cluster.nodes.iter().for_each(|node| node.signal(Signal::STOP));
        cluster.set_clock_offset(offset);
        cluster.nodes.iter().for_each(|node| node.signal(Signal::CONT));
    };
    cluster.set_clock_offset("+0");
    restart(&mut cluster, &[0, 0, 0]);
    (0..3).for_each(|index| cluster.wait_ready(index));
    expect_step(&mut cluster, 48, |cluster| pause(cluster, "+48h"));
    expect_step(&mut cluster, 48, |cluster| {
        cluster.nodes[1..].iter_mut().for_each(Node::kill);
        cluster.set_clock_offset("+96h");
        cluster.nodes[1].start();
    });

    // A step in which nothing falls due leaves no record, and the follower must learn of it all the same.
    let follower = cluster.follower();
    let before = time(&cluster.view(follower)["time"]);
    cluster.set_clock_offset("+5770m");
    assert!(time(&cluster.view(follower)["time"]).duration_since(before).as_mins() >= 9);
}

/// Checks what every node does while time waits for an administrator, and then sets it.
fn expect_wait(cluster: &Cluster, expired: &str) {
    (0..cluster.nodes.len()).for_each(|index| cluster.wait_ready(index));
    let login = first(&cluster.nodes[0], "POST", "login", "none", &json!({"username": ADMIN, "password": PASSWORD}));
    let login = login.expect_ok("a login")["token"].as_str().expect("a token").to_owned();
    for node in &cluster.nodes {
        for (path, body) in [("/api/v1/usage", report("early")), ("/api/v1/sessions", json!({}))] {
            let response = node.request("POST", path, &cluster.token, body.to_string().as_bytes()).expect("a response");
            assert!(
                response.status == 503 && response.json().to_string().contains("cluster time --accept"),
                "{response:?}"
            );
        }
        for path in ["pools", "pools?consistency=stale"] {
            let status = |token: &str| first(node, "GET", path, token, &Value::Null).status;
            assert_eq!([status(expired), status(&login), status(&cluster.token)], [401, 200, 200]);
        }
        assert_eq!(first(node, "POST", "cluster/time", expired, &Value::Null).status, 401);
    }
    wait_for("the command succeeds", || cluster.run("cluster upgrade --finalize --yes").into_result());
    wait_for("the command succeeds", || cluster.run("cluster time --accept --yes").into_result());
}

#[test]
fn a_large_time_step_blocks_reports_and_seats_but_not_the_administrator() {
    require!(Faketime);

    let mut cluster = cluster(2);
    let expired = token(&cluster, DAY_MS);
    expect_step(&mut cluster, 50 * 24, |cluster| {
        restart(cluster, &[50, 50]);
        cluster.wait_ready(0);
        let learner = cluster.join();
        cluster.promote(learner);
        expect_wait(cluster, &expired);
    });
}

#[test]
fn time_is_synchronized_after_a_restore() {
    require!(Faketime);

    let mut cluster = cluster(1);
    for (days_ahead, step) in [(7, 7), (57, 50)] {
        let expired = token(&cluster, DAY_MS);
        expect_step(&mut cluster, step * 24, |cluster| {
            let (file, mut node) = (cluster.path(&format!("{step}.backup")), cluster.new_node(&format!("r{step}")));
            wait_for("the command succeeds", || cluster.run(&format!("backup save {}", file.display())).into_result());
            restore(cluster, &file, &node).run().succeeds();
            node.days_ahead = days_ahead;
            continue_with(cluster, node);
            if step > 40 {
                expect_wait(cluster, &expired);
            }
        });
    }
}
