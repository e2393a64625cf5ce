//! An agent counts a Prometheus counter toward its teams' pools, and closes and reopens their gates.

use std::fs::{self, File};
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpListener;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex};

use quartermaster::agent::exposition::{Line, parse};
use serde_json::{Value, json};

use super::harness::{Cluster, PASSWORD, offline};
use super::node::{binary, wait_for};

/// Prints a response that `prometheus_client` generates, with some handwritten lines, and its own parse of it.
const PYTHON: &str = r#"
import json, random
from prometheus_client import Counter, Histogram, generate_latest
from prometheus_client.parser import text_string_to_metric_families
random.seed(1)
counter, histogram = Counter("log_bytes", 'a "help"\ntext\\', ["team", "app"]), Histogram("size", "sizes")
word = lambda: "".join(random.choices('an\\"\n\t ,={}#é漢/@1', k=random.randrange(8)))
for _ in range(2000):
    counter.labels(word(), word()).inc(random.choice([1, 0.1, 7 ** random.randrange(22), random.random() / 1e9]))
    histogram.observe(random.random())
text = generate_latest().decode() + '''
# a comment
up NaN
low -Inf 1796169600000
spaced { a = "1" , b = "2" , }  2.05e+06
ns:rule{} +3.
{"log.bytes","k8s.pod"="a"} .5
'''
samples = [s for family in text_string_to_metric_families(text) for s in family.samples]
rows = [[s.name, {k: v for k, v in s.labels.items() if v}, repr(float(s.value))] for s in samples]
print(json.dumps({"text": text, "samples": rows}))
"#;

#[test]
fn the_exposition_parser_agrees_with_prometheus_client() {
    let libraries = std::env::var("QUARTERMASTER_CLIENTS").expect("run scripts/test or scripts/cargo test");
    let mut python = Command::new("python3");
    python.args(["-B", "-c", PYTHON]).env("PYTHONPATH", libraries + "/prometheus-client-0.27.0");
    let output = python.output().expect("Python runs");
    let theirs: Value = serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{output:?}"));
    let mut ours = Vec::new();
    for line in parse(theirs["text"].as_str().expect("a response")) {
        if let Line::Sample(sample) = line.expect("a valid line") {
            let labels: Value = sample.labels.iter().map(|(name, value)| (name.to_string(), json!(value))).collect();
            ours.push(json!([sample.name, labels, sample.value.to_string()]).to_string());
        }
    }
    let canonical = |sample: &Value| {
        let value: f64 = sample[2].as_str().and_then(|text| text.parse().ok()).expect("a number");
        json!([sample[0], sample[1], value.to_string()]).to_string()
    };
    let mut theirs: Vec<String> = theirs["samples"].as_array().expect("samples").iter().map(canonical).collect();
    ours.sort();
    theirs.sort();
    assert!(ours.len() > 3_000);
    assert_eq!((ours.iter().zip(&theirs).find(|(ours, theirs)| ours != theirs), ours.len()), (None, theirs.len()));
}

/// A shipper's metrics endpoint, which requires the bearer token `secret`.
struct Shipper {
    url: String,
    /// The response's body, and the length that its header claims.
    response: Arc<Mutex<(String, usize)>>,
}

impl Shipper {
    fn start() -> Shipper {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let url = format!("http://{}/metrics", listener.local_addr().expect("an address"));
        let shipper = Shipper { url, response: Arc::default() };
        let response = Arc::clone(&shipper.response);
        std::thread::spawn(move || {
            for mut socket in listener.incoming().flatten() {
                let head = BufReader::new(&socket).lines().map_while(Result::ok).take_while(|line| !line.is_empty());
                let is_allowed = head.filter(|line| line == "authorization: Bearer secret").count() == 1;
                let (body, length) = response.lock().expect("not poisoned").clone();
                let status = if is_allowed { "200 OK" } else { "401 Unauthorized" };
                drop(write!(socket, "HTTP/1.1 {status}\r\ncontent-length: {length}\r\n\r\n{body}"));
            }
        });
        shipper
    }

    fn expose(&self, web: u64, shop: u64) {
        let body = format!("bytes_total{{team=\"web\"}} {web}\nbytes_total{{team=\"shop\"}} {shop}\n");
        *self.response.lock().expect("not poisoned") = (body.clone(), body.len());
    }

    /// Ends the response after its first line.
    fn truncate(&self) {
        let body = &mut self.response.lock().expect("not poisoned").0;
        body.truncate(body.find('\n').expect("a line") + 1);
    }
}

struct Agent {
    config: PathBuf,
    child: Option<Child>,
}

impl Agent {
    fn new(cluster: &Cluster, tables: &str) -> Agent {
        let password = cluster.path("agent.password");
        fs::write(&password, PASSWORD).expect("written");
        let file = password.to_string_lossy();
        succeed(cluster, &["user", "create", "agent", "--role", "reporter", "--new-password-file", &file]);
        let (config, state, node) = (cluster.path("agent.toml"), cluster.path("agent"), cluster.nodes[0].url());
        let text = format!(
            "state_dir = {state:?}\naddr = [{node:?}]\nuser = 'agent'\npassword_file = {password:?}\nhost = 'h'\n\
             scan_interval_ms = 50\n{tables}"
        );
        fs::write(&config, text).expect("written");
        Agent { config, child: None }
    }

    fn restart(&mut self) {
        self.kill();
        let log = File::create(self.config.with_extension("log")).expect("a log file");
        let mut command = Command::new(binary());
        command.args(["agent", "--config"]).arg(&self.config).stdin(Stdio::null()).stderr(log);
        self.child = Some(command.spawn().expect("the binary under test starts"));
    }

    fn kill(&mut self) {
        if let Some(mut child) = self.child.take() {
            child.kill().expect("a child can be killed");
            child.wait().expect("a child that ended");
        }
    }

    fn status(&self, format: &str) -> String {
        let state = self.config.with_extension("");
        let output = offline(&["agent", "status", "-o", format, "--state-dir", &state.to_string_lossy()]);
        String::from_utf8_lossy(&output.stdout).into_owned()
    }

    /// Waits until a field of the status contains `wanted`.
    fn wait_for_status(&self, pointer: &str, wanted: &str) {
        wait_for(&format!("{pointer} contains {wanted}"), || {
            let status: Value = serde_json::from_str(&self.status("json")).unwrap_or_default();
            let is_there = status.pointer(pointer).is_some_and(|found| found.to_string().contains(wanted));
            is_there.then_some(()).ok_or_else(|| status.to_string())
        });
    }
}

impl Drop for Agent {
    fn drop(&mut self) {
        self.kill();
    }
}

fn succeed(cluster: &Cluster, arguments: &[&str]) {
    let output = cluster.cli(arguments);
    assert!(output.status.success(), "{output:?}");
}

fn wait_for_file(cluster: &Cluster, name: &str, wanted: &str) {
    wait_for(&format!("{name} contains {wanted}"), || {
        let text = fs::read_to_string(cluster.path(name)).unwrap_or_default();
        if text.contains(wanted) { Ok(()) } else { Err(text) }
    });
}

#[test]
fn a_team_that_uses_up_its_quota_is_closed_until_the_quota_is_raised() {
    let (mut cluster, shipper) = (Cluster::licensed(1), Shipper::start());
    for team in ["web", "shop"] {
        succeed(&cluster, &["pool", "create", team, "--quota", "1000", "--slave", &format!("{team}@*")]);
    }
    let [token, file, changes] = ["token.txt", "teams.csv", "changes"].map(|name| cluster.path(name));
    fs::write(&token, "secret\n").expect("written");
    // The command fails on its first run.
    let tables = format!(
        "[[counter]]\nurl = {:?}\nmetric = 'bytes_total'\nslave_label = 'team'\ntoken_file = {token:?}\n\
         [gate]\nfile = {file:?}\ncheck_interval_ms = 100\n\
         command = ['/bin/sh', '-c', 'test -e $0 && cat >> $0 || ! touch $0', {changes:?}]",
        shipper.url
    );
    let mut agent = Agent::new(&cluster, &tables);
    shipper.expose(5_000, 5_000);
    agent.restart();
    agent.wait_for_status("/counters/0/series", "2");
    shipper.expose(5_950, 5_100);
    wait_for_file(&cluster, "changes", "web,near,");
    shipper.truncate();
    agent.wait_for_status("/counters/0/problem", "truncated");
    agent.kill();
    shipper.expose(60, 5_120);
    agent.restart();
    wait_for_file(&cluster, "changes", "web,closed,");
    wait_for_file(&cluster, "agent.log", "the pool is over its quota");
    agent.wait_for_status("/pools/0/used_bytes", "120");
    assert_eq!((cluster.used("web"), cluster.used("shop")), (1_010, 120));

    cluster.nodes[0].kill();
    agent.kill();
    fs::remove_file(&file).expect("removed");
    agent.restart();
    wait_for_file(&cluster, "teams.csv", "shop,open,0\nweb,closed,");
    cluster.nodes[0].start();
    cluster.wait_ready(0);
    succeed(&cluster, &["pool", "edit", "web", "--quota", "1MB"]);
    wait_for_file(&cluster, "changes", "web,open,0");
    wait_for_file(&cluster, "teams.csv", "name,state,until\nshop,open,0\nweb,open,0\n");
}

#[test]
fn an_agent_that_only_watches_files_says_that_its_pool_is_over() {
    let cluster = Cluster::licensed(1);
    succeed(&cluster, &["pool", "create", "web", "--quota", "1KB", "--slave", "web-1"]);
    let log = cluster.path("a.log");
    fs::write(&log, "x".repeat(2_048)).expect("written");
    let mut agent = Agent::new(&cluster, &format!("slave = 'web-1'\n[[watch]]\npath = {log:?}"));
    agent.restart();
    wait_for_file(&cluster, "agent.log", "the pool is over its quota");
    agent.wait_for_status("/pools/0/state", "over");
    let status = agent.status("table");
    let row: Vec<&str> = status.lines().last().expect("a table").split_whitespace().collect();
    assert_eq!(row[..6], ["web", "over", "2", "KB", "1", "KB"], "{status}");
    assert_eq!(row[8..], ["UTC"], "the reset time is a date, a time and a zone: {status}");
}
