//! Two users who share a queue, on real nodes.

use std::fs;

use quartermaster_testkit::{Command, Process, assert_contains, wait_for, wait_for_text};
use serde_json::{Value, json};

use crate::harness::Cluster;
use crate::harness::node::quartermaster;

/// Licenses seats of `sim`, and creates the users `ann` and `bob` with their tokens in files of the same names.
fn with_team(nodes: usize, seats: u64) -> Cluster {
    let cluster = Cluster::start(nodes);
    cluster.install(&cluster.signed(&json!({"label": "seats", "seats": [{"type": "sim", "count": seats}]})));
    // Nothing renews the requests that these tests send directly.
    cluster.write("PATCH", "/api/v1/seats/sim", &json!({"place_ms": 900_000}));
    for user in ["ann", "bob"] {
        cluster.run(&format!("user create {user} --role seat_holder --no-password")).succeeds();
        cluster.run(&format!("token create --of {user} --out {user}")).succeeds();
    }
    cluster
}

fn as_user(cluster: &Cluster, user: &str, line: &str) -> Command {
    cluster.with_token(user, quartermaster(line))
}

/// Starts a job, and returns once it has printed this message about its wait.
fn start_waiting(cluster: &Cluster, user: &str, message: &str) -> Process {
    let errors = cluster.path("errors");
    let job = as_user(cluster, user, "seat run sim --wait 5m -- true").log_to(&errors).spawn();
    wait_for_text(message, || fs::read_to_string(&errors).unwrap_or_default());
    job
}

/// Sends checkouts that wait if they must, and returns their ids.
fn submit(cluster: &Cluster, user: &str, count: usize) -> Vec<Value> {
    let token = fs::read_to_string(cluster.path(user)).expect("the token was written");
    let node = &cluster.nodes[cluster.leader()];
    let body = json!({"type": "sim", "queue": true}).to_string();
    let checkout = || node.send("POST", "/api/v1/sessions", token.trim(), body.as_bytes()).expect_ok("a checkout");
    (0..count).map(|_| checkout()["seat"].clone()).collect()
}

#[test]
fn a_colleague_gets_the_next_seat_behind_500_requests_even_after_a_failover() {
    let mut cluster = with_team(3, 4);
    let anns = submit(&cluster, "ann", 504);
    let bobs = submit(&cluster, "bob", 1).remove(0);
    let entry = |cluster: &Cluster| cluster.request_any("GET", &format!("/api/v1/sessions/{bobs}"), b"").json();
    assert_eq!(entry(&cluster)["position"], 501);
    cluster.run("status --all").prints("ann has 500 jobs waiting").prints("seat rules sim --order fair");

    cluster.run("seat rules sim --order fair").succeeds();
    cluster.run(&format!("seat release {}", anns[0])).succeeds();
    assert_eq!(entry(&cluster)["state"], "held");
    cluster.run(&format!("seat release {bobs}")).succeeds();

    let mut job = start_waiting(&cluster, "bob", "at position 1; too few seats are free");
    let leader = cluster.leader();
    cluster.nodes[leader].kill();
    cluster.run(&format!("seat release {}", anns[1])).succeeds();
    job.wait().succeeds();

    cluster.run("seat cancel ann").prints("cancelled 498 waiting jobs of ann");
    wait_for("an empty queue", || {
        let sim = cluster.request_any("GET", "/api/v1/seats/sim", b"").json();
        (sim["waiting"] == 0 && sim["used"] == 4).then_some(()).ok_or_else(|| sim.to_string())
    });
    cluster.wait_until_equal();
}

#[test]
fn a_job_at_its_limit_says_so_and_ends_when_its_user_is_denied() {
    let cluster = with_team(1, 4);
    cluster.run("seat limit sim ann 1").prints_to_stderr("use user:ann or group:ann");
    cluster.run("seat limit sim user:ann 1").prints("for=user:ann tokens=1 used=0");
    submit(&cluster, "ann", 1);
    as_user(&cluster, "ann", "seat run sim -- true").run().exits(75).prints_to_stderr("the limit of user:ann");

    let mut job = start_waiting(&cluster, "ann", "the limit of user:ann has no room");
    cluster.run("seat queue sim").prints_words("ann limit user:ann");
    as_user(&cluster, "bob", "seat run sim -- true").run().succeeds();
    as_user(&cluster, "bob", "seat cancel ann").run().fails().prints_to_stderr("manage_seats");

    cluster.run("seat rules sim --deny user:ann").succeeds();
    job.wait().exits(125);
    assert_contains(&fs::read_to_string(cluster.path("errors")).unwrap_or_default(), "has lost its place in the queue");
}
