//! Agents count every byte exactly once, even when agents and nodes are killed and files rotate.

use std::fs::{self, OpenOptions};
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};

use serde_json::json;

use super::harness::{Cluster, PASSWORD, offline};
use super::node::{binary, signal, wait_for};

const POOL: &str = "auto_generated_pool_enterprise";
const SLAVE: &str = "AGENT-1";

/// An agent's configuration, its files, and the process if it runs.
pub(crate) struct Agent {
    config: PathBuf,
    logs: PathBuf,
    state: PathBuf,
    log: PathBuf,
    pub(crate) written: u64,
    child: Option<Child>,
}

impl Agent {
    /// A user that may report for this slave alone, and the agent's file; not started yet.
    pub(crate) fn new(cluster: &Cluster) -> Agent {
        let password = cluster.path("agent.password");
        fs::write(&password, PASSWORD).expect("written");
        let file = password.to_string_lossy();
        let made = cluster.cli(&[
            "user",
            "create",
            "agent",
            "--role",
            "reporter",
            "--slave",
            SLAVE,
            "--new-password-file",
            &file,
        ]);
        assert!(made.status.success(), "{made:?}");
        cluster.write("PATCH", "/api/v1/settings", &json!({"report_interval_ms": 1_000}));
        let agent = Agent {
            config: cluster.path("agent.toml"),
            logs: cluster.path("logs"),
            state: cluster.path("agent"),
            log: cluster.path("agent.log"),
            written: 0,
            child: None,
        };
        fs::create_dir(&agent.logs).expect("a directory");
        let nodes: Vec<String> = cluster.nodes.iter().map(|node| node.url()).collect();
        let text = format!(
            "slave = {SLAVE:?}\nstate_dir = {:?}\naddr = {nodes:?}\nuser = \"agent\"\npassword_file = {password:?}\n\
             scan_interval_ms = 50\n[[watch]]\npath = {:?}\nsourcetype = \"log\"\n",
            agent.state, agent.logs
        );
        fs::write(&agent.config, text).expect("written");
        agent
    }

    pub(crate) fn start(&mut self) {
        let log = OpenOptions::new().create(true).append(true).open(&self.log).expect("a log file");
        let child = Command::new(binary())
            .args(["agent", "--log-format", "json", "--config"])
            .arg(&self.config)
            .stdin(Stdio::null())
            .stderr(log)
            .spawn()
            .expect("the binary under test starts");
        assert!(self.child.replace(child).is_none(), "it runs already");
    }

    fn kill(&mut self) {
        if let Some(mut child) = self.child.take() {
            child.kill().expect("a child can be killed");
            child.wait().expect("a child that ended");
        }
    }

    /// SIGTERM.
    fn stop(&mut self) -> ExitStatus {
        let mut child = self.child.take().expect("an agent that runs");
        signal(child.id(), "TERM");
        child.wait().expect("a child that ended")
    }

    pub(crate) fn append(&mut self, name: &str, length: usize) {
        let line = format!("{} {}\n", self.written, "x".repeat(length));
        let file = OpenOptions::new().create(true).append(true).open(self.logs.join(name));
        file.and_then(|mut file| file.write_all(line.as_bytes())).expect("appended");
        self.written += line.len() as u64;
    }

    fn counted(&self) -> Result<u64, String> {
        let status = offline(&["agent", "status", "-o", "json", "--state-dir", &self.state.to_string_lossy()]);
        let status: serde_json::Value = serde_json::from_slice(&status.stdout).map_err(|error| error.to_string())?;
        status["counted_bytes"].as_u64().ok_or_else(|| status.to_string())
    }

    pub(crate) fn log_text(&self) -> String {
        fs::read_to_string(&self.log).unwrap_or_default()
    }
}

impl Drop for Agent {
    fn drop(&mut self) {
        self.kill();
    }
}

#[test]
fn an_agent_killed_while_nodes_die_counts_every_byte_once() {
    let mut cluster = Cluster::licensed(3);
    let mut agent = Agent::new(&cluster);
    for round in 0..6_usize {
        agent.append("a.log", 100 + round);
        agent.start();
        for line in 0..20 {
            agent.append("a.log", line * 7);
            agent.append("b.log", line);
        }
        match round % 3 {
            0 => fs::rename(agent.logs.join("a.log"), agent.logs.join(format!("a.log.{round}"))).expect("renamed"),
            1 => {
                let (live, copy) = (agent.logs.join("a.log"), agent.logs.join(format!("a.log.{round}")));
                fs::copy(&live, copy).expect("copied");
                OpenOptions::new().write(true).open(live).and_then(|file| file.set_len(0)).expect("cut");
            }
            _ => agent.append("a.log", 5_000),
        }
        let node = round % 3;
        if round % 2 == 0 {
            cluster.nodes[node].kill();
            cluster.nodes[node].start();
        }
        // killed at any point: during the first scan, during a report, or while idle
        if round % 2 == 1 {
            wait_for("something is counted", || if agent.counted()? > 0 { Ok(()) } else { Err("not yet".to_owned()) });
        }
        agent.kill();
    }
    for index in 0..3 {
        cluster.wait_ready(index);
    }
    agent.start();
    let written = agent.written;
    wait_for("everything is counted", || match agent.counted()? {
        counted if counted == written => Ok(()),
        counted => Err(format!("{counted} of {written}: {}", super::node::tail(&agent.log_text()))),
    });
    agent.append("c.log", 10);
    assert!(agent.stop().success(), "{}", agent.log_text());
    assert_eq!(cluster.used(POOL), agent.written, "told to stop, it reports what is there");
    cluster.wait_until_equal();
    assert!(!agent.log_text().contains(PASSWORD));
}

#[test]
fn agent_once_reports_whether_its_usage_was_counted() {
    let mut cluster = Cluster::licensed(1);
    let mut agent = Agent::new(&cluster);
    agent.append("a.log", 500);
    let config = agent.config.to_string_lossy().into_owned();
    let once = offline(&["agent", "--once", "--config", &config]);
    assert!(once.status.success(), "{once:?}");
    assert_eq!(cluster.used(POOL), agent.written);

    agent.append("a.log", 50);
    cluster.nodes[0].kill();
    let once = offline(&["agent", "--once", "--config", &config, "--timeout", "1s"]);
    assert_eq!(once.status.code(), Some(3), "no node could be reached: {once:?}");
    cluster.nodes[0].start();
    cluster.wait_ready(0);
    assert_eq!(offline(&["agent", "--once", "--config", &config]).status.code(), Some(0));
    assert_eq!(cluster.used(POOL), agent.written);

    // the user may report for its slave alone: nothing is counted, and nothing is lost
    let other =
        fs::read_to_string(&agent.config).expect("read").replace(SLAVE, "AGENT-2").replace("/agent\"", "/two\"");
    fs::write(&agent.config, other).expect("written");
    let once = offline(&["agent", "--once", "--config", &config]);
    assert_eq!(once.status.code(), Some(1), "{once:?}");
    assert!(String::from_utf8_lossy(&once.stderr).contains("not_your_slave"), "{once:?}");
    assert_eq!(cluster.used(POOL), agent.written);
}

impl Agent {
    /// Measures and reports once, and returns the exit code and the log.
    fn once(&self) -> (Option<i32>, String) {
        let once = offline(&["agent", "--once", "--config", &self.config.to_string_lossy()]);
        (once.status.code(), String::from_utf8_lossy(&once.stderr).into_owned())
    }

    /// Copies the agent's state.
    fn copy_state(from: &Path, to: &Path) {
        fs::create_dir_all(to).expect("a directory");
        for entry in fs::read_dir(from).expect("read") {
            let entry = entry.expect("read");
            fs::copy(entry.path(), to.join(entry.file_name())).expect("copied");
        }
    }
}

#[test]
fn copied_agent_state_reports_only_new_bytes() {
    let cluster = Cluster::licensed(1);
    let mut agent = Agent::new(&cluster);
    let snapshot = cluster.path("snapshot");
    agent.append("a.log", 500);
    assert_eq!(agent.once().0, Some(0));
    Agent::copy_state(&agent.state, &snapshot);
    // more copies than a slave has epochs: the cluster has closed the snapshot's epoch in the end
    for round in 0..7 {
        let name = format!("{round}.log");
        agent.append(&name, 100 + round);
        let (code, log) = agent.once();
        assert_eq!((code, cluster.used(POOL)), (Some(0), agent.written), "round {round}: {log}");
        assert_eq!(log.contains("another copy of this agent's state"), round > 0, "round {round}: {log}");
        fs::remove_file(agent.logs.join(name)).expect("deleted");
        fs::remove_dir_all(&agent.state).expect("deleted");
        Agent::copy_state(&snapshot, &agent.state);
    }
}

#[test]
fn an_agent_with_a_wrong_password_does_not_lock_itself_out() {
    let cluster = Cluster::licensed(1);
    let mut agent = Agent::new(&cluster);
    agent.append("a.log", 500);
    let password = cluster.path("agent.password");
    fs::write(&password, "changed").expect("written");
    for _ in 0..8 {
        assert_eq!(agent.once().0, Some(4), "not signed in");
    }
    // the same while it runs
    agent.start();
    fs::write(&password, "changed again").expect("written");
    wait_for("the refusal in the log", || match agent.log_text() {
        log if log.contains("the cluster rejected the login") => Ok(()),
        log => Err(log),
    });
    fs::write(&password, PASSWORD).expect("written");
    let written = agent.written;
    wait_for("everything is counted", || match agent.counted()? {
        counted if counted == written => Ok(()),
        counted => Err(format!("{counted} of {written}: {}", super::node::tail(&agent.log_text()))),
    });
}

#[test]
fn an_agent_fails_over_when_its_configured_node_is_gone() {
    let mut cluster = Cluster::licensed(3);
    let mut agent = Agent::new(&cluster);
    let [first, second, third] = [0, 1, 2].map(|index| cluster.nodes[index].url());
    let text = fs::read_to_string(&agent.config).expect("read");
    let text = text.replace(&format!("[{first:?}, {second:?}, {third:?}]"), &format!("[{third:?}]"));
    assert!(!text.contains(&first), "{text}");
    fs::write(&agent.config, text).expect("written");
    agent.append("a.log", 500);
    assert_eq!(agent.once().0, Some(0));
    cluster.nodes[2].kill();
    agent.append("a.log", 50);
    let (code, log) = agent.once();
    assert_eq!((code, cluster.used(POOL)), (Some(0), agent.written), "{log}");
}

#[test]
fn an_unreadable_password_file_is_reported_as_one_error() {
    let cluster = Cluster::licensed(1);
    let mut agent = Agent::new(&cluster);
    let password = cluster.path("agent.password");
    fs::remove_file(&password).expect("removed");
    agent.append("a.log", 500);
    let (code, log) = agent.once();
    assert_eq!(code, Some(2), "{log}");
    assert!(log.contains(&format!("error: {}: ", password.display())) && !log.contains("error: error:"), "{log}");
}
