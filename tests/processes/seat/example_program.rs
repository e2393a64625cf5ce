//! The example of a licensed program, against real nodes.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;
use std::{fs, thread};

use quartermaster::client::types::Timestamp;
use quartermaster_testkit::{Command, MockServer, Process, Reaction, Signal, require, wait_for};
use serde_json::{Value, json};

use crate::harness::Cluster;
use crate::harness::node::{BINARY, Node, quartermaster};
use crate::seat::proofs::signed_by;
use crate::storage::backups::{continue_with, restore};

const CONTRACT: &str = "0b6f3c1e-5a52-4c0e-9d57-6f1f4c2a7e10";

pub(crate) fn example(name: &str) -> String {
    format!("{}/examples/{name}", env!("CARGO_MANIFEST_DIR"))
}

pub(crate) fn site(cluster: &Cluster) -> String {
    cluster.run("cluster site").succeeds().stdout().trim().to_owned()
}

/// A customer's cluster that trusts the example's vendor.
pub(crate) fn customer(nodes: usize) -> Cluster {
    let cluster = Cluster::start(nodes);
    cluster.run(&format!("key trust '{}'", example("example-issuer.pem.pub"))).succeeds();
    fs::write(cluster.path("token"), &cluster.token).expect("written");
    cluster
}

/// Five seats for this cluster's site, signed by the vendor, with some claims changed.
pub(crate) fn of_vendor(cluster: &Cluster, changes: &Value) -> PathBuf {
    let mut claims = json!({
        "sites": [site(cluster)], "starts": "2026-01-01", "features": ["gpu"], "grace": "1h", "borrow_for": "2d",
        "seats": [{"type": "solver", "count": 5, "workers": 10}],
    });
    changes.as_object().expect("claims").iter().for_each(|(name, value)| claims[name] = value.clone());
    let [file, out] = ["vendor.json", "vendor.lic"].map(|name| cluster.path(name).display().to_string());
    fs::write(&file, claims.to_string()).expect("written");
    quartermaster(&format!("license sign --key '{}' --claims {file} --out {out}", example("example-issuer.pem")))
        .run()
        .succeeds();
    out.into()
}

pub(crate) fn license(cluster: &Cluster, changes: &Value) {
    cluster.install(&fs::read(of_vendor(cluster, changes)).expect("a license"));
}

/// Cluster time in so many seconds, without its fraction.
pub(crate) fn time_after(cluster: &Cluster, seconds: u64) -> Timestamp {
    cluster.write("POST", "/api/v1/tokens", &json!({"label": "moves the time on"}));
    let now: Timestamp = serde_json::from_value(cluster.view(0)["time"].clone()).expect("a time");
    Timestamp::from_millis((now.millis() / 1_000 + seconds) * 1_000)
}

fn solver(cluster: &Cluster) -> Command {
    let program = Path::new(BINARY).with_file_name("examples/solver");
    assert!(program.exists(), "the example is not built: run scripts/cargo test --test processes");

    let urls: Vec<String> = cluster.nodes.iter().map(Node::url).collect();
    Command::new(program).env("SOLVER_SERVERS", urls.join(",")).env("SOLVER_TOKEN", cluster.path("token"))
}

#[track_caller]
fn assert_refused(solver: Command, reason: &str) {
    assert_eq!(solver.run().fails().prints_to_stderr(reason).stdout(), "");
}

/// The running example, which keeps working as long as its standard input is open.
struct Solver(Process);

impl Solver {
    fn start(cluster: &Cluster) -> Solver {
        let mut process = solver(cluster).stdin(Stdio::piped()).spawn();
        assert_eq!(process.read_line(), "solving with a GPU");
        Solver(process)
    }

    /// Waits until it has sent two more heartbeats.
    #[track_caller]
    fn wait_for_heartbeats(&mut self, cluster: &Cluster) {
        let mut beats = Vec::new();
        wait_for("heartbeats", || {
            assert!(self.0.is_running(), "{:?}", self.0.wait());
            let page = cluster.request_any("GET", "/api/v1/sessions", b"").json();
            let own = page["items"].as_array().into_iter().flatten().find(|seat| seat["client"] != "other");
            beats.extend(own.map(|seat| seat["last_beat"].clone()));
            beats.dedup();
            if beats.len() > 2 { Ok(()) } else { Err(page.to_string()) }
        });
    }
}

/// Starts a proxy for a node that changes the proofs in its responses.
fn tampering_proxy(node: SocketAddr, change: impl Fn(Value) -> Value + Send + 'static) -> MockServer {
    MockServer::start(move |request| {
        let mut response = request.forward(node);
        if request.target.contains("/proof") {
            response.body = change(response.json()).to_string().into_bytes();
        }
        Reaction::Respond(response)
    })
}

#[test]
fn under_a_scheduler_the_client_is_named_after_its_job_and_keeps_a_random_id() {
    let cluster = customer(1);
    license(&cluster, &json!({}));
    let mut jobs = [(); 2].map(|()| solver(&cluster).env("SLURM_JOB_ID", "17").stdin(Stdio::piped()).spawn());
    jobs.iter_mut().for_each(|job| assert_eq!(job.read_line(), "solving with a GPU"));

    let seats = cluster.get(0, "/api/v1/sessions");
    let [first, second] = [0, 1].map(|index| seats["items"][index]["client"].as_str().expect("a name"));
    assert!(first.contains(" job 17 (solver)") && second.contains(" job 17 (solver)") && first != second, "{seats}");
}

#[test]
fn the_example_runs_only_with_a_license_signed_by_its_vendor() {
    require!(Faketime);

    let (cluster, other) = (customer(1), customer(1));
    let expires = time_after(&cluster, 30 * 86_400);
    license(&cluster, &json!({"id": CONTRACT, "issue": 1, "releases_until": "2026-11-30"}));
    assert_refused(solver(&cluster), "covers versions released until 2026-11-30");
    license(&cluster, &json!({"id": CONTRACT, "issue": 2, "releases_until": "2026-12-01", "expires": expires}));
    assert_eq!(solver(&cluster).run().succeeds().stdout().trim(), "solving with a GPU");

    assert_refused(solver(&cluster).clock_offset("+31d"), &format!("the license expired at {expires}"));

    other
        .run(&format!("license add {}", cluster.path("vendor.lic").display()))
        .prints_to_stderr(&format!("another site; this one is {}", site(&other)));
    let (node, foreign) = (cluster.nodes[0].api, other.nodes[0].data.clone());
    let moved = tampering_proxy(node, move |proof| signed_by(&foreign, proof));
    assert_refused(
        solver(&cluster).env("SOLVER_SERVERS", &moved.url),
        &format!("another site; this one is {}", site(&other)),
    );
    let altered =
        tampering_proxy(node, |proof| proof.to_string().replace(r#"held\":1"#, r#"held\":0"#).parse().expect("JSON"));
    assert_refused(solver(&cluster).env("SOLVER_SERVERS", &altered.url), "signature is not valid");
    let first = std::sync::OnceLock::new();
    let replayed = tampering_proxy(node, move |proof| first.get_or_init(|| proof).clone());
    solver(&cluster).env("SOLVER_SERVERS", &replayed.url).run().succeeds();
    assert_refused(solver(&cluster).env("SOLVER_SERVERS", &replayed.url), "issued for a different request");

    cluster.install(&cluster.signed(&json!({"label": "own", "seats": [{"type": "solver", "count": 1_000}]})));
    assert_refused(solver(&cluster), "not a site license from this program's vendor");
    assert_eq!(cluster.get(0, "/api/v1/seats/solver")["used"], 0, "no refused start keeps its seat");
}

#[test]
fn a_borrowed_seat_works_offline_and_is_held_until_it_expires() {
    let mut cluster = customer(1);
    license(&cluster, &json!({"features": [], "seats": [{"type": "solver", "count": 1}]}));
    let (machine, proof) = (fs::read_to_string("/proc/sys/kernel/hostname").expect("a name"), cluster.path("saved"));
    let seat = |line: &str| cluster.run(&format!("seat {line}"));
    seat("rules solver --borrow-seats 100").succeeds();
    seat(&format!("take solver --client {} --token-out seat.token", machine.trim())).succeeds();
    seat(&format!("proof 1 --out {}", proof.display())).succeeds();
    assert_refused(solver(&cluster).env("SOLVER_PROOF", &proof), "not borrowed");
    seat("borrow 1 --for 3d").prints_to_stderr("allows borrowing for at most 2d");
    seat(&format!("borrow 1 --for 2d --out {}", proof.display())).succeeds();
    seat("proof 1 --out separate").succeeds();
    solver(&cluster).env("SOLVER_PROOF", cluster.path("separate")).run().succeeds();

    // A seat ends with its token, but its proof still counts.
    let tokens = cluster.get(0, "/api/v1/tokens");
    let token = tokens["items"].as_array().into_iter().flatten().find(|token| token["kind"] == "seat");
    cluster.run(&format!("token revoke {}", token.expect("the seat's token")["id"])).succeeds();
    assert_refused(solver(&cluster), "2 seats or workers are held or borrowed, but the licenses grant only 1");
    cluster.nodes[0].kill();
    assert_eq!(solver(&cluster).env("SOLVER_PROOF", &proof).run().succeeds().stdout().trim(), "solving without a GPU");
}

#[test]
fn the_example_outlives_a_failover_an_outage_and_a_restore() {
    let mut cluster = customer(3);
    license(&cluster, &json!({}));
    cluster.write("PATCH", "/api/v1/seats/solver", &json!({"lease_ms": 5_000}));
    let backup = cluster.path("before.backup");
    cluster.run(&format!("backup save {}", backup.display())).succeeds();
    let mut solver = Solver::start(&cluster);

    let leader = cluster.leader();
    cluster.nodes[leader].kill();
    solver.wait_for_heartbeats(&cluster);

    cluster.kill_all();
    // The outage must last longer than the lease.
    thread::sleep(Duration::from_secs(8));
    cluster.start_all();
    solver.wait_for_heartbeats(&cluster);

    // Its seat is not in the backup. Another holder has its id by the time it is back, and keeps it.
    cluster.kill_all();
    let mut restored = cluster.new_node("r1");
    restored.api = cluster.nodes[0].api;
    restore(&cluster, &backup, &restored).run().succeeds();
    solver.0.signal(Signal::STOP);
    continue_with(&mut cluster, restored);
    cluster.write("PATCH", "/api/v1/seats/solver", &json!({"lease_ms": 600_000}));
    let other = cluster.write("POST", "/api/v1/sessions", &json!({"client": "other", "token": true}));
    cluster.write("PATCH", "/api/v1/seats/solver", &json!({"lease_ms": 5_000}));
    solver.0.signal(Signal::CONT);
    solver.wait_for_heartbeats(&cluster);
    let token = other["token"].as_str().expect("a token");
    assert_eq!(
        cluster.nodes[0].request("POST", "/api/v1/sessions/1/beat", token, b"").expect("a response").status,
        200
    );
}

#[test]
fn the_example_outlives_renewals_and_stops_with_its_last_license() {
    let cluster = customer(1);
    license(&cluster, &json!({"id": CONTRACT, "issue": 1}));
    cluster.write("PATCH", "/api/v1/seats/solver", &json!({"lease_ms": 5_000}));
    let mut solver = Solver::start(&cluster);
    let (next, expires) = (CONTRACT.replace('0', "1"), time_after(&cluster, 15));
    license(&cluster, &json!({"id": next, "starts": expires}));
    license(&cluster, &json!({"id": CONTRACT, "issue": 2, "expires": expires}));
    wait_for("it expires", || match cluster.get(0, "/api/v1/licenses?state=expired")["items"][0].is_null() {
        true => Err(String::new()),
        false => Ok(()),
    });
    solver.wait_for_heartbeats(&cluster);
    solver.wait_for_heartbeats(&cluster);
    let expires = time_after(&cluster, 10);
    license(&cluster, &json!({"id": next, "issue": 1, "expires": expires}));
    assert_eq!(solver.0.wait().stderr(), format!("solver: the seat is lost: the license expired at {expires}\n"));
}

#[test]
fn seat_run_verifies_its_license_and_stops_the_job_after_a_revocation() {
    let cluster = customer(1);
    license(&cluster, &json!({"label": "bought", "grace": "5s", "features": ["gpu", "mesh"]}));
    cluster.write("PATCH", "/api/v1/seats/solver", &json!({"lease_ms": 5_000}));
    let seat_run = |released: &str, script: &str| {
        let command = quartermaster("seat run solver --issuer").arg(example("example-issuer.pem.pub"));
        cluster.with_token("token", command).args(format!("--released {released} -- sh -c")).arg(script).run()
    };
    assert_eq!(seat_run("2027-01-01", "echo \"$QUARTERMASTER_FEATURES\"").succeeds().stdout().trim(), "gpu\nmesh");
    seat_run("soon", "true").exits(125);
    let revoke = format!("'{BINARY}' license revoke bought --yes --addr {} --token-file token", cluster.nodes[0].url());
    let stopped = seat_run("2027-01-01", &format!("{revoke} && sleep 600"));
    let printed = stopped.exits(75).stderr();
    assert_eq!(
        printed.matches("no valid license has seats of this type").count(),
        2,
        "a warning, then the loss: {printed}"
    );
}

#[test]
fn license_add_warns_about_more_restrictive_licenses_of_the_same_seat_type() {
    let cluster = customer(1);
    let add = |claims: Value| {
        let output = cluster.run(&format!("license add {}", of_vendor(&cluster, &claims).display()));
        let printed = output.succeeds().stderr();
        printed.lines().filter(|line| line.starts_with("warning")).collect::<Vec<_>>().join("\n")
    };
    assert_eq!(add(json!({"label": "old", "features": [], "borrow_for": 0, "releases_until": "2025-12-31"})), "");
    assert_eq!(add(json!({"seats": [{"type": "mesher", "count": 1}]})), "");
    let warning = add(json!({"label": "paid"}));
    assert!(warning.contains("license `old`"), "{warning}");
    assert!(warning.contains("does not cover the feature gpu or releases after 2025-12-31 or borrowing"), "{warning}");
    assert_eq!(solver(&cluster).run().succeeds().stdout().trim(), "solving with a GPU");
    let fix = warning.rsplit("`quartermaster ").next().expect("a command").replace('`', " --yes");
    cluster.run(&fix).succeeds();
    assert_eq!(add(json!({"label": "more"})), "");

    cluster.install(&cluster.signed(&json!({"label": "own", "seats": [{"type": "solver", "count": 1}]})));
    assert!(
        add(json!({"label": "last"})).contains("is not bound to a site, so programs will reject all seats of solver")
    );
}
