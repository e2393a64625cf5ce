//! Nuix sessions on a real cluster, where a renewal takes time.

use quartermaster_testkit::{Signal, assert_contains, wait_for};
use serde_json::json;

use crate::harness::{Cluster, PASSWORD};

const HOUR_MS: u64 = 3_600_000;

fn check_renews_without_waiting(path: &str) {
    let cluster = Cluster::licensed(3);
    cluster.install(&cluster.signed(&json!({"label": "seats", "seats": [{"type": "review", "count": 1}]})));
    let login = json!({"username": "admin", "password": PASSWORD});
    let session = cluster.write("PUT", "/svc/authenticatedUsers/login", &login);
    let token = session["authToken"].as_str().expect("a token");

    // A much longer lease makes a renewal due.
    let leader = cluster.leader();
    let node = &cluster.nodes[leader];
    let last_beat = || cluster.get(leader, "/api/v1/sessions/1")["last_beat"].clone();
    cluster.write("PATCH", "/api/v1/seats/review", &json!({"lease_ms": 100 * HOUR_MS}));
    let before = last_beat();

    let followers = || cluster.nodes.iter().filter(|other| other.id != node.id);
    followers().for_each(|follower| follower.signal(Signal::STOP));
    node.request("GET", path, token, b"").expect("a response").expect_ok(path);
    // A request that had waited for the renewal would only have returned after its timeout.
    assert_contains(&node.scrape(), "quartermaster_raft_proposals_total{result=\"timed_out\"} 0\n");

    followers().for_each(|follower| follower.signal(Signal::CONT));
    wait_for("the session is renewed", || {
        node.send("GET", path, token, b"");
        if last_beat() == before { Err(before.to_string()) } else { Ok(()) }
    });
}

#[test]
fn a_renewal_does_not_delay_a_stale_read() {
    check_renews_without_waiting("/svc/asyncFunctions?consistency=stale");
}

#[test]
fn a_renewal_does_not_delay_a_health_check() {
    check_renews_without_waiting("/svc/system/health");
}
