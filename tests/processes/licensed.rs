//! The example of a licensed program, against real nodes.

use std::fs;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::thread;
use std::time::Duration;

use quartermaster::client::types::Timestamp;
use serde_json::{Value, json};

use super::backups::{go_on, restore};
use super::harness::{Cluster, offline};
use super::node::{Node, binary, faketime, wait_for};
use super::proofs::signed_by;
use super::wire::exchange;

const CONTRACT: &str = "0b6f3c1e-5a52-4c0e-9d57-6f1f4c2a7e10";

pub(super) fn example(name: &str) -> String {
    format!("{}/examples/{name}", env!("CARGO_MANIFEST_DIR"))
}

#[track_caller]
pub(super) fn stdout(output: Output) -> String {
    assert!(output.status.success(), "{output:?}");
    String::from_utf8_lossy(&output.stdout).trim().to_owned()
}

pub(super) fn site(cluster: &Cluster) -> String {
    stdout(cluster.cli(&["cluster", "site"]))
}

/// A customer's cluster that trusts the example's vendor.
pub(super) fn customer(nodes: usize) -> Cluster {
    let cluster = Cluster::start(nodes);
    stdout(cluster.cli(&["key", "trust", &example("example-issuer.pem.pub")]));
    fs::write(cluster.path("token"), &cluster.token).expect("written");
    cluster
}

/// Five seats for this cluster's site, signed by the vendor, with some claims changed.
pub(super) fn of_vendor(cluster: &Cluster, changes: &Value) -> PathBuf {
    let mut claims = json!({
        "sites": [site(cluster)], "starts": "2026-01-01", "features": ["gpu"], "grace": "1h", "borrow_for": "2d",
        "seats": [{"type": "solver", "count": 5, "workers": 10}],
    });
    changes.as_object().expect("claims").iter().for_each(|(name, value)| claims[name] = value.clone());
    let [file, out] = ["vendor.json", "vendor.lic"].map(|name| cluster.path(name).display().to_string());
    fs::write(&file, claims.to_string()).expect("written");
    stdout(offline(&["license", "sign", "--key", &example("example-issuer.pem"), "--claims", &file, "--out", &out]));
    out.into()
}

pub(super) fn license(cluster: &Cluster, changes: &Value) {
    cluster.install(&fs::read(of_vendor(cluster, changes)).expect("a license"));
}

/// Cluster time in so many seconds, without its fraction.
fn soon(cluster: &Cluster, seconds: u64) -> Timestamp {
    cluster.write("POST", "/api/v1/tokens", &json!({"label": "moves the time on"}));
    let now: Timestamp = serde_json::from_value(cluster.view(0)["time"].clone()).expect("a time");
    Timestamp::from_millis((now.millis() / 1_000 + seconds) * 1_000)
}

fn command(cluster: &Cluster) -> Command {
    let mut command = Command::new(Path::new(binary()).with_file_name("examples/solver"));
    let urls: Vec<String> = cluster.nodes.iter().map(Node::url).collect();
    command.env("SOLVER_SERVERS", urls.join(",")).env("SOLVER_TOKEN", cluster.path("token")).stdin(Stdio::null());
    command
}

fn run(command: &mut Command) -> Output {
    command.output().expect("the example is built: `cargo test` does that, unless it is given `--test`")
}

#[track_caller]
fn refused(command: &mut Command, why: &str) {
    let output = run(command);
    assert!(!output.status.success() && output.stdout.is_empty(), "{output:?}");
    assert!(String::from_utf8_lossy(&output.stderr).contains(why), "{why}: {output:?}");
}

/// The example while it works. It ends when this is dropped, with its standard input.
struct Solver(Child);

impl Solver {
    fn start(cluster: &Cluster) -> Solver {
        let child = command(cluster).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn();
        let (mut solver, mut line) = (Solver(child.expect("it starts")), String::new());
        BufReader::new(solver.0.stdout.as_mut().expect("piped")).read_line(&mut line).expect("text");
        assert_eq!(line, "solving with a GPU\n", "{}", solver.last_words());
        solver
    }

    fn last_words(&mut self) -> String {
        wait_for("the example ends", || self.0.try_wait().expect("its status").ok_or_else(String::new));
        let mut text = String::new();
        self.0.stderr.as_mut().expect("piped").read_to_string(&mut text).expect("text");
        text
    }

    /// Waits until it has sent two more heartbeats.
    #[track_caller]
    fn goes_on(&mut self, cluster: &Cluster) {
        let mut beats = Vec::new();
        wait_for("heartbeats", || {
            assert!(self.0.try_wait().expect("its status").is_none(), "{}", self.last_words());
            let page = cluster.ask_any("GET", "/api/v1/sessions", b"")?.json();
            let own = page["items"].as_array().into_iter().flatten().find(|seat| seat["client"] != "other");
            beats.extend(own.map(|seat| seat["last_beat"].clone()));
            beats.dedup();
            if beats.len() > 2 { Ok(()) } else { Err(page.to_string()) }
        });
    }
}

/// A server in front of a node that changes the proofs that pass it.
fn in_between(node: SocketAddr, change: impl Fn(Value) -> Value + Send + 'static) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let url = format!("http://{}", listener.local_addr().expect("an address"));
    thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let mut reader = BufReader::new(&stream);
            let head: Vec<String> =
                (&mut reader).lines().map_while(Result::ok).take_while(|line| !line.is_empty()).collect();
            let header = |name: &str| head.iter().find_map(|line| line.strip_prefix(name));
            let mut body = vec![0; header("content-length: ").map_or(0, |length| length.parse().expect("a number"))];
            reader.read_exact(&mut body).expect("the body");
            let words: Vec<&str> = head[0].split(' ').collect();
            let headers = format!("authorization: {}\r\n", header("authorization: ").expect("a token"));
            let answer = exchange(node, words[0], words[1], &headers, &body).expect("the node answers");
            let body = if words[1].contains("/proof") { change(answer.json()) } else { answer.json() }.to_string();
            drop(write!(&stream, "HTTP/1.1 {} OK\r\nconnection: close\r\n\r\n{body}", answer.status));
        }
    });
    url
}

#[test]
fn the_example_runs_only_with_a_license_signed_by_its_vendor() {
    let (cluster, other) = (customer(1), customer(1));
    let expires = soon(&cluster, 30 * 86_400);
    license(&cluster, &json!({"id": CONTRACT, "issue": 1, "releases_until": "2026-11-30"}));
    refused(&mut command(&cluster), "covers versions released until 2026-11-30");
    license(&cluster, &json!({"id": CONTRACT, "issue": 2, "releases_until": "2026-12-01", "expires": expires}));
    assert_eq!(stdout(run(&mut command(&cluster))), "solving with a GPU");
    let later = [("LD_PRELOAD", &*faketime()), ("FAKETIME", "+31d"), ("FAKETIME_DONT_FAKE_MONOTONIC", "1")];
    refused(command(&cluster).envs(later), &format!("the license expired at {expires}"));

    let elsewhere = other.cli(&["license", "add", &cluster.path("vendor.lic").display().to_string()]);
    assert!(
        String::from_utf8_lossy(&elsewhere.stderr).contains(&format!("another site; this one is {}", site(&other)))
    );
    let (node, foreign) = (cluster.nodes[0].api, other.nodes[0].data.clone());
    let moved = in_between(node, move |proof| signed_by(&foreign, proof));
    refused(command(&cluster).env("SOLVER_SERVERS", moved), &format!("another site; this one is {}", site(&other)));
    let altered =
        in_between(node, |proof| proof.to_string().replace(r#"held\":1"#, r#"held\":0"#).parse().expect("JSON"));
    refused(command(&cluster).env("SOLVER_SERVERS", altered), "signature is not valid");
    let first = std::sync::OnceLock::new();
    let replayed = in_between(node, move |proof| first.get_or_init(|| proof).clone());
    stdout(run(command(&cluster).env("SOLVER_SERVERS", &replayed)));
    refused(command(&cluster).env("SOLVER_SERVERS", &replayed), "issued for a different request");

    cluster.install(&cluster.signed(&json!({"label": "own", "seats": [{"type": "solver", "count": 1_000}]})));
    refused(&mut command(&cluster), "not a site license from this program's vendor");
    assert_eq!(cluster.get(0, "/api/v1/seats/solver")["used"], 0, "no refused start keeps its seat");
}

#[test]
fn a_borrowed_seat_works_offline_and_is_held_until_it_expires() {
    let mut cluster = customer(1);
    license(&cluster, &json!({"features": [], "seats": [{"type": "solver", "count": 1}]}));
    let (machine, proof) = (fs::read_to_string("/proc/sys/kernel/hostname").expect("a name"), cluster.path("saved"));
    let seat = |words: &str| cluster.cli(&Vec::from_iter(["seat"].into_iter().chain(words.split(' '))));
    stdout(seat("rules solver --borrow-seats 100"));
    stdout(seat(&format!("take solver --client {}", machine.trim())));
    stdout(seat(&format!("proof 1 --out {}", proof.display())));
    refused(command(&cluster).env("SOLVER_PROOF", &proof), "not borrowed");
    assert!(String::from_utf8_lossy(&seat("borrow 1 --for 3d").stderr).contains("allows borrowing for at most 2d"));
    for words in ["borrow 1 --for 2d", &format!("proof 1 --out {}", proof.display()), "return 1"] {
        stdout(seat(words));
    }
    refused(&mut command(&cluster), "2 seats or workers are held or borrowed, but the licenses grant only 1");
    cluster.nodes[0].kill();
    assert_eq!(stdout(run(command(&cluster).env("SOLVER_PROOF", &proof))), "solving without a GPU");
}

#[test]
fn the_example_outlives_a_failover_an_outage_and_a_restore() {
    let mut cluster = customer(3);
    license(&cluster, &json!({}));
    cluster.write("PATCH", "/api/v1/seats/solver", &json!({"lease_ms": 5_000}));
    let backup = cluster.path("before.backup");
    stdout(cluster.cli(&["backup", "save", &backup.display().to_string()]));
    let mut solver = Solver::start(&cluster);

    let leader = cluster.leader();
    cluster.nodes[leader].kill();
    solver.goes_on(&cluster);

    cluster.nodes.iter_mut().for_each(Node::kill);
    thread::sleep(Duration::from_secs(8));
    cluster.nodes.iter_mut().for_each(Node::start);
    solver.goes_on(&cluster);

    // Its seat is not in the backup. Another holder has its id by the time it is back, and keeps it.
    cluster.nodes.iter_mut().for_each(Node::kill);
    let mut restored = cluster.new_node("r1");
    restored.api = cluster.nodes[0].api;
    stdout(restore(&cluster, &backup, &restored).output().expect("it runs"));
    super::node::signal(solver.0.id(), "STOP");
    go_on(&mut cluster, restored);
    cluster.write("PATCH", "/api/v1/seats/solver", &json!({"lease_ms": 600_000}));
    let other = cluster.write("POST", "/api/v1/sessions", &json!({"client": "other", "token": true}));
    cluster.write("PATCH", "/api/v1/seats/solver", &json!({"lease_ms": 5_000}));
    super::node::signal(solver.0.id(), "CONT");
    solver.goes_on(&cluster);
    let token = other["token"].as_str().expect("a token");
    assert_eq!(cluster.nodes[0].ask("POST", "/api/v1/sessions/1/beat", token, b"").expect("an answer").status, 200);
}

#[test]
fn the_example_outlives_renewals_and_stops_with_its_last_license() {
    let cluster = customer(1);
    license(&cluster, &json!({"id": CONTRACT, "issue": 1}));
    cluster.write("PATCH", "/api/v1/seats/solver", &json!({"lease_ms": 5_000}));
    let mut solver = Solver::start(&cluster);
    let (next, expires) = (CONTRACT.replace('0', "1"), soon(&cluster, 15));
    license(&cluster, &json!({"id": next, "starts": expires}));
    license(&cluster, &json!({"id": CONTRACT, "issue": 2, "expires": expires}));
    wait_for("it expires", || match cluster.get(0, "/api/v1/licenses?state=expired")["items"][0].is_null() {
        true => Err(String::new()),
        false => Ok(()),
    });
    solver.goes_on(&cluster);
    solver.goes_on(&cluster);
    let expires = soon(&cluster, 10);
    license(&cluster, &json!({"id": next, "issue": 1, "expires": expires}));
    assert_eq!(solver.last_words(), format!("solver: the seat is lost: the license expired at {expires}\n"));
}

#[test]
fn seat_run_verifies_and_stops_its_job_after_the_grace_of_a_revoked_license() {
    let cluster = customer(1);
    license(&cluster, &json!({"label": "bought", "grace": "5s", "features": ["gpu", "mesh"]}));
    cluster.write("PATCH", "/api/v1/seats/solver", &json!({"lease_ms": 5_000}));
    let seat_run = |released: &str, script: &str| {
        let mut command = Command::new(binary());
        command.args(["seat", "run", "solver", "--issuer", &example("example-issuer.pem.pub"), "--released", released]);
        command.args(["--addr", &cluster.nodes[0].url(), "--token-file", "token", "--", "sh", "-c", script]);
        run(command.current_dir(cluster.folder.path()).stdin(Stdio::null()))
    };
    assert_eq!(stdout(seat_run("2027-01-01", "echo \"$QUARTERMASTER_FEATURES\"")), "gpu\nmesh");
    assert_eq!(seat_run("soon", "true").status.code(), Some(125));
    let revoke =
        format!("{} license revoke bought --yes --addr {} --token-file token", binary(), cluster.nodes[0].url());
    let stopped = seat_run("2027-01-01", &format!("{revoke} && sleep 600"));
    assert_eq!(stopped.status.code(), Some(75), "{stopped:?}");
    let said = String::from_utf8_lossy(&stopped.stderr);
    assert_eq!(said.matches("no valid license has seats of this type").count(), 2, "a warning, then the loss: {said}");
}

#[test]
fn license_add_warns_about_more_restrictive_licenses_of_the_same_seat_type() {
    let cluster = customer(1);
    let add = |claims: Value| {
        let output = cluster.cli(&["license", "add", &of_vendor(&cluster, &claims).display().to_string()]);
        assert!(output.status.success(), "{output:?}");
        let said = String::from_utf8_lossy(&output.stderr);
        said.lines().filter(|line| line.starts_with("warning")).collect::<Vec<_>>().join("\n")
    };
    assert_eq!(add(json!({"label": "old", "features": [], "borrow_for": 0, "releases_until": "2025-12-31"})), "");
    assert_eq!(add(json!({"seats": [{"type": "mesher", "count": 1}]})), "");
    let warning = add(json!({"label": "paid"}));
    assert!(warning.contains("license `old`"), "{warning}");
    assert!(warning.contains("does not cover the feature gpu or releases after 2025-12-31 or borrowing"), "{warning}");
    assert_eq!(stdout(run(&mut command(&cluster))), "solving with a GPU");
    let fix = warning.rsplit("`quartermaster ").next().expect("a command").replace('`', " --yes");
    stdout(cluster.cli(&Vec::from_iter(fix.split(' '))));
    assert_eq!(add(json!({"label": "more"})), "");

    cluster.install(&cluster.signed(&json!({"label": "own", "seats": [{"type": "solver", "count": 1}]})));
    assert!(
        add(json!({"label": "last"})).contains("is not bound to a site, so programs will reject all seats of solver")
    );
}
