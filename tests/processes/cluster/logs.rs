//! What nodes log about their settings, and how nodes and agents cope with a log that nobody reads.

use std::fs::{self, File};
use std::io::{Read as _, Write as _};
use std::path::PathBuf;

use quartermaster_testkit::{Signal, assert_contains, exchange, wait_for, wait_for_text};
use rustix::fs::{CWD, Mode, OFlags, mkfifoat, open};
use serde_json::json;

use crate::harness::agent_process::Agent;
use crate::harness::{Cluster, DEFAULT_POOL};

/// A named pipe that is only read on request.
struct Collector {
    path: PathBuf,
    pipe: File,
    text: String,
}

impl Collector {
    fn new(path: PathBuf) -> Collector {
        mkfifoat(CWD, &path, Mode::RUSR | Mode::WUSR).expect("cannot create the pipe");
        let pipe = open(&path, OFlags::RDWR | OFlags::NONBLOCK | OFlags::CLOEXEC, Mode::empty());
        Collector { path, pipe: pipe.expect("cannot open the pipe").into(), text: String::new() }
    }

    fn fill(&mut self) {
        while self.pipe.write(b"\n").is_ok() {}
    }

    /// Reads until the log contains `expected`, and returns its position.
    fn read_until(&mut self, expected: &str) -> usize {
        wait_for(expected, || {
            let mut bytes = Vec::new();
            self.pipe.read_to_end(&mut bytes).expect_err("the pipe stays open");
            self.text += &String::from_utf8_lossy(&bytes);
            self.text.find(expected).ok_or_else(|| "it has not been logged".to_owned())
        })
    }
}

/// Restarts each node with a pipe as its standard error.
fn log_to_pipes(cluster: &mut Cluster) -> Vec<Collector> {
    cluster.kill_all();
    let mut collectors = Vec::new();
    for node in &mut cluster.nodes {
        let collector = Collector::new(node.log.with_extension("pipe"));
        node.stderr = Some(collector.path.clone());
        collectors.push(collector);
    }
    cluster.start_all();
    collectors
}

fn leader_with_a_full_log_keeps_serving(request_threads: usize) {
    let mut cluster = Cluster::licensed(3);
    for node in &mut cluster.nodes {
        node.request_threads = request_threads;
    }
    let mut collectors = log_to_pipes(&mut cluster);
    let leader = cluster.leader();
    let follower = cluster.follower();
    collectors.iter_mut().for_each(Collector::fill);

    cluster.report("S", 1);
    for user in ["first", "second", "third", "fourth"] {
        let login = json!({"username": user, "password": "wrong"}).to_string();
        let headers = "Content-Type: application/json\r\n";
        let response =
            exchange(cluster.nodes[leader].api, "PUT", "/authenticatedUsers/login", headers, login.as_bytes());
        assert_eq!(response.expect("a response").status, 401);
    }

    cluster.nodes[follower].kill();
    cluster.report("S", 2);
    assert_eq!(cluster.used(DEFAULT_POOL), 3);

    // The lines were only delayed.
    let collector = &mut collectors[leader];
    assert!(collector.read_until(r#""user":"first""#) < collector.read_until(r#""user":"second""#));

    collector.fill();
    cluster.nodes[leader].stop();
}

#[test]
fn a_leader_with_a_full_log_keeps_serving_without_request_threads() {
    leader_with_a_full_log_keeps_serving(0);
}

#[test]
fn a_leader_with_a_full_log_keeps_serving_with_request_threads() {
    leader_with_a_full_log_keeps_serving(3);
}

#[test]
fn dropped_lines_are_counted_in_a_metric_and_in_the_log() {
    const NONE_DROPPED: &str = "\nquartermaster_dropped_log_lines_total 0\n";
    let mut cluster = Cluster::licensed(1);
    assert_contains(&cluster.nodes[0].scrape(), NONE_DROPPED);

    cluster.nodes[0].environment.push(("QUARTERMASTER_LOG", "debug".to_owned()));
    let mut collectors = log_to_pipes(&mut cluster);
    wait_for("lines are dropped", || {
        (0..50).for_each(|_| cluster.report("S", 1));
        if cluster.nodes[0].scrape().contains(NONE_DROPPED) { Err("none so far".to_owned()) } else { Ok(()) }
    });
    collectors[0].read_until("dropped log lines");
}

#[test]
fn an_agent_with_a_full_log_reports_and_stops() {
    let cluster = Cluster::licensed(1);
    let mut agent = Agent::new(&cluster);
    agent.once().succeeds().prints_to_stderr(env!("CARGO_PKG_VERSION"));
    let mut collector = Collector::new(cluster.path("agent.pipe"));
    collector.fill();

    let mut process = agent.command("").log_to(&collector.path).spawn();
    agent.append("a.log", 100);
    wait_for("the usage is reported", || match cluster.used(DEFAULT_POOL) {
        used if used == agent.written => Ok(()),
        used => Err(format!("{used} bytes")),
    });
    process.signal(Signal::TERM);
    process.wait().succeeds();
}

#[test]
fn the_log_begins_with_the_version_and_ends_with_the_error() {
    let cluster = Cluster::start(1);
    let second = cluster.anonymous("serve --data-dir").arg(&cluster.nodes[0].data).run();
    let log = second.fails().stderr();

    let (first, rest) = log.split_once('\n').expect("several lines");
    assert_contains(first, concat!(r#""version":""#, env!("CARGO_PKG_VERSION")));
    assert!(rest.starts_with("error: "), "{log}");
}

#[test]
fn a_reload_says_what_it_did_not_apply() {
    let mut cluster = Cluster::licensed(1);
    let file = cluster.path("node.toml");
    fs::write(&file, "machine = 'a'").expect("cannot write the settings");
    cluster.nodes[0].arguments = vec![format!("--config={}", file.display())];
    cluster.restart(0);

    for (text, expected) in [
        // A variable overrides the timer.
        ("machine = 'a'\nheartbeat_ms = 70", "the settings are unchanged"),
        ("machine = 'b'\nconnections = 5", r#""settings":"connections, machine""#),
        ("machin = 'a'", "did you mean `machine`?"),
        ("machine = '", "the next start would refuse the settings"),
        ("machine = 'a'", "the settings are unchanged"),
    ] {
        fs::write(&file, text).expect("cannot write the settings");
        let node = &cluster.nodes[0];
        let before = node.log_length();
        node.signal(Signal::HUP);
        for expected in [expected, "reloaded the peer certificate"] {
            wait_for_text(expected, || node.log_text()[before..].to_owned());
        }
        assert_eq!(cluster.view(0)["members"][0]["machine"], "a");
    }
    cluster.report("S", 1);
}

#[test]
fn a_reload_names_a_certificate_that_the_next_start_would_miss() {
    let mut cluster = Cluster::encrypted();
    let file = cluster.path("node.toml");
    fs::write(&file, "machine = 'a'").expect("cannot write the settings");
    cluster.nodes[0].arguments = vec![format!("--config={}", file.display())];
    cluster.restart(0);

    let missing = cluster.path("missing.pem");
    fs::write(&file, format!("tls_cert = {missing:?}\ntls_key = {missing:?}")).expect("cannot write the settings");
    cluster.nodes[0].signal(Signal::HUP);
    cluster.nodes[0].wait_for_log("the next start would refuse the settings");
    assert_contains(&cluster.nodes[0].log_text(), "missing.pem");
}
