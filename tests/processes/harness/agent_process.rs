//! An agent that reports to a test cluster, and is killed when dropped.

use std::fs::{self, File};
use std::io::Write as _;
use std::path::PathBuf;

use quartermaster_testkit::{Command, Output, Process, Signal, wait_for_text};
use serde_json::{Value, json};

use crate::harness::node::{Node, quartermaster};
use crate::harness::{Cluster, PASSWORD};

pub(crate) struct Agent {
    pub(crate) config: PathBuf,
    /// The directory in which [`Agent::append`] writes.
    pub(crate) logs: PathBuf,
    pub(crate) state: PathBuf,
    /// The number of bytes appended so far.
    pub(crate) written: u64,
    log: PathBuf,
    process: Option<Process>,
}

impl Agent {
    pub(crate) const SLAVE: &str = "AGENT-1";

    /// Returns a stopped agent that watches `logs`, and may only report for [`Agent::SLAVE`].
    pub(crate) fn new(cluster: &Cluster) -> Agent {
        cluster.write("PATCH", "/api/v1/settings", &json!({"report_interval_ms": 1_000}));
        let logs = cluster.path("logs");
        fs::create_dir(&logs).expect("cannot create the watched directory");

        let settings = format!("slave = '{}'\n[[watch]]\npath = {logs:?}\nsourcetype = 'log'\n", Agent::SLAVE);
        Agent::with_settings(cluster, Some(Agent::SLAVE), &settings)
    }

    /// Creates the user `agent`, optionally limited to one slave, and a configuration that ends with `settings`.
    pub(crate) fn with_settings(cluster: &Cluster, slave: Option<&str>, settings: &str) -> Agent {
        let password = cluster.path("agent.password");
        fs::write(&password, PASSWORD).expect("cannot write the password");
        let user = json!({"name": "agent", "password": PASSWORD, "roles": ["reporter"], "slave": slave});
        cluster.write("POST", "/api/v1/users", &user);

        let urls: Vec<String> = cluster.nodes.iter().map(Node::url).collect();
        Agent::with_config(
            cluster,
            &format!("addr = {urls:?}\nuser = 'agent'\npassword_file = {password:?}\n{settings}"),
        )
    }

    /// Returns a stopped agent whose configuration ends with `settings`, which include its addresses and credential.
    pub(crate) fn with_config(cluster: &Cluster, settings: &str) -> Agent {
        let config = cluster.path("agent.toml");
        let state = cluster.path("agent");
        let text = format!("state_dir = {state:?}\nhost = 'h'\nscan_interval_ms = 50\n{settings}");
        fs::write(&config, text).expect("cannot write the configuration");

        Agent { config, logs: cluster.path("logs"), state, written: 0, log: cluster.path("agent.log"), process: None }
    }

    pub(crate) fn command(&self, flags: &str) -> Command {
        quartermaster("agent --config").arg(&self.config).args(flags)
    }

    /// Measures and reports once.
    pub(crate) fn once(&self) -> Output {
        self.command("--once").run()
    }

    pub(crate) fn start(&mut self) {
        assert!(self.process.is_none(), "the agent is already running");
        self.process = Some(self.command("--log-format json").log_to(&self.log).spawn());
    }

    pub(crate) fn kill(&mut self) {
        self.process = None;
    }

    /// Sends SIGTERM, and waits until the process exits.
    pub(crate) fn stop(&mut self) -> Output {
        let mut process = self.process.take().expect("the agent is not running");
        process.signal(Signal::TERM);
        process.wait()
    }

    /// Appends a unique line with `length` bytes of padding to a watched file.
    pub(crate) fn append(&mut self, name: &str, length: usize) {
        let line = format!("{} {}\n", self.written, "x".repeat(length));
        let file = File::options().create(true).append(true).open(self.logs.join(name));
        file.and_then(|mut file| file.write_all(line.as_bytes())).expect("cannot append");
        self.written += line.len() as u64;
    }

    pub(crate) fn status(&self, format: &str) -> Output {
        quartermaster("agent status --state-dir").arg(&self.state).arg("-o").arg(format).run()
    }

    /// Returns the status field at a JSON pointer, or null if the agent has not written it yet.
    fn status_field(&self, pointer: &str) -> Value {
        let status: Value = serde_json::from_str(&self.status("json").stdout()).unwrap_or_default();
        status.pointer(pointer).cloned().unwrap_or_default()
    }

    #[track_caller]
    pub(crate) fn wait_for_status(&self, pointer: &str, expected: &str) {
        wait_for_text(expected, || self.status_field(pointer).to_string());
    }

    /// Returns the number of bytes that the cluster has acknowledged.
    pub(crate) fn counted(&self) -> Result<u64, String> {
        self.status_field("/counted_bytes").as_u64().ok_or_else(|| self.log_text())
    }

    pub(crate) fn log_text(&self) -> String {
        if let Some(process) = &self.process {
            process.wait_for_logged_lines();
        }
        fs::read_to_string(&self.log).unwrap_or_default()
    }
}
