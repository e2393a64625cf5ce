//! What a new password does to running jobs.

use std::fs;

use quartermaster_testkit::wait_for;
use serde_json::json;

use crate::harness::Cluster;
use crate::harness::node::quartermaster;

#[test]
fn a_job_outlives_its_users_new_password_but_not_a_reset() {
    let cluster = Cluster::start(1);
    cluster.install(&cluster.signed(&json!({"label": "seats", "seats": [{"type": "sim", "count": 2}]})));
    cluster.run("seat rules sim --lease 5s").succeeds();
    fs::write(cluster.path("ann.password"), "a long password").expect("cannot write the password");
    cluster.run("user create ann --role seat_holder --new-password-file ann.password").succeeds();
    cluster.run("token create --unrestricted --of ann --out ann.token").succeeds();

    let as_ann = |line: &str| cluster.with_token("ann.token", quartermaster(line));
    let mut job = as_ann("seat run sim --grace 1h -- sleep 600").spawn();
    let last_heartbeat = || cluster.request_any("GET", "/api/v1/sessions/1", b"").json()["last_beat"].clone();
    wait_for("the job has its seat", || last_heartbeat().as_str().map(drop).ok_or_else(|| "no seat".to_owned()));

    let change = "user password ann --new-password-file ann.password";
    as_ann(change).run().succeeds().does_not_print("warning");
    let before = last_heartbeat();
    wait_for("the job renews its seat", || {
        let latest = last_heartbeat();
        if latest.is_string() && latest != before { Ok(()) } else { Err(latest.to_string()) }
    });
    assert!(job.is_running());

    cluster.run(change).exits(2).prints_to_stderr("ann has 1 API token").prints_to_stderr("--keep-tokens");
    cluster
        .run(&format!("{change} --end-tokens"))
        .succeeds()
        .prints_to_stderr("warning: this change ends 1 seat of the user");
    job.wait().exits(75);
    as_ann("whoami").run().exits(4);
}
