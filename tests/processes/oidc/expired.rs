//! `seat run` after both its ID token and its login have expired.

use std::fs;

use quartermaster_testkit::{Process, Signal, unix_seconds, wait_for, wait_for_text};
use serde_json::json;

use super::jobs::{log_in, trusting};
use super::provider::{Key, Provider};
use crate::harness::Cluster;

/// Starts a job that writes the id of its supervisor to the file `name`, and runs until the file `end` exists.
fn spawn_job(cluster: &Cluster, name: &str, arguments: &str) -> Process {
    let line = format!(
        "--addr {} --id-token-file job.jwt seat run {arguments} --client {name} -- sh -c",
        cluster.nodes[0].url()
    );
    let script = format!("echo $PPID >{name}; until [ -e end ]; do sleep 0.2; done");
    let job = cluster.anonymous(&line).arg(script).log_to(cluster.path(&format!("{name}.log"))).spawn();
    wait_for(name, || seat_of(cluster, name).ok_or_else(String::new));
    job
}

fn seat_of(cluster: &Cluster, client: &str) -> Option<u64> {
    cluster.get(0, &format!("/api/v1/sessions?search={client}"))["items"][0]["seat"].as_u64()
}

#[test]
fn jobs_still_wait_for_keep_replace_and_return_their_seats() {
    let provider = Provider::start(Key::ec());
    let cluster = trusting(&provider);
    let seats = json!([{"type": "busy", "count": 1}, {"type": "sim", "count": 9}]);
    cluster.install(&cluster.signed(&json!({"label": "seats", "seats": seats})));
    cluster.write("PATCH", "/api/v1/seats/sim", &json!({"lease_ms": 10_000}));
    cluster.write("PATCH", "/api/v1/settings", &json!({"session_ms": 60_000}));
    let blocker = cluster.write("POST", "/api/v1/sessions", &json!({"type": "busy"}))["seat"].clone();

    // Nodes allow for a minute of clock skew, so this token stops working just before the first login does.
    let token = provider.token(&json!({"iat": unix_seconds() - 60, "exp": unix_seconds() - 2}));
    fs::write(cluster.path("job.jwt"), &token).unwrap();
    let jobs = [
        spawn_job(&cluster, "waiting", "busy sim --wait 1h"),
        spawn_job(&cluster, "suspended", "sim --grace 1h"),
        spawn_job(&cluster, "released", "sim --on-loss continue"),
        spawn_job(&cluster, "running", "sim"),
    ];
    let mut untrusted = spawn_job(&cluster, "untrusted", "busy --wait 1h");
    let read = |name: &str| fs::read_to_string(cluster.path(name)).unwrap_or_default();
    wait_for_text("\n", || read("suspended"));
    let supervisor = rustix::process::Pid::from_raw(read("suspended").trim().parse().unwrap()).unwrap();
    rustix::process::kill_process(supervisor, Signal::STOP).unwrap();

    std::thread::sleep(std::time::Duration::from_secs(61));
    let was_rejected = log_in(&cluster, &token).status == 401;
    let had_expired = seat_of(&cluster, "suspended").is_none();
    rustix::process::kill_process(supervisor, Signal::CONT).unwrap();
    assert!(was_rejected && had_expired);

    let act = |name, verb| {
        cluster.write("POST", &format!("/api/v1/sessions/{}/{verb}", seat_of(&cluster, name).unwrap()), &json!({}))
    };
    act("released", "release");
    cluster.write("DELETE", &format!("/api/v1/sessions/{blocker}"), &json!({}));
    wait_for_text("\n", || read("waiting"));
    wait_for_text("now holds seat", || read("released.log"));
    wait_for("the expired seat is replaced", || seat_of(&cluster, "suspended").ok_or_else(|| read("suspended.log")));

    cluster.run("user untrust batch --provider ci").succeeds();
    untrusted.wait().exits(125);
    fs::write(cluster.path("end"), "").unwrap();
    for mut job in jobs {
        job.wait().succeeds();
    }
    assert_eq!(cluster.get(0, "/api/v1/sessions")["items"], json!([]));
}
