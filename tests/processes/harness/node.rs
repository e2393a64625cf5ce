//! A node process that runs the binary under test on its own ports, and is killed when dropped. The test fails if
//! the node panics, or if it ends although the test has neither stopped it nor waited for its exit.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fs, thread};

use quartermaster_testkit::{
    Command, Output, Process, Response, Signal, exchange, free_address, request_threads, wait_for, wait_for_text,
};

use crate::harness::retries::{Retries, json_headers};

/// The timers are long because these tests check results, not speed. Clients on loopback are trusted as proxies.
const SETTINGS: [(&str, &str); 5] = [
    ("QUARTERMASTER_TRUSTED_PROXY", "127.0.0.1"),
    ("QUARTERMASTER_REQUEST_TIMEOUT_MS", "10000"),
    ("QUARTERMASTER_HEARTBEAT_MS", "150"),
    ("QUARTERMASTER_ELECTION_MIN_MS", "600"),
    ("QUARTERMASTER_ELECTION_MAX_MS", "1200"),
];

pub(crate) const BINARY: &str = env!("CARGO_BIN_EXE_quartermaster");

/// Returns a command for the binary under test, without an address or credentials.
pub(crate) fn quartermaster(line: &str) -> Command {
    Command::new(BINARY).args(line)
}

/// Like [`quartermaster`], but first runs a shell command, such as `ulimit`, in the same process.
pub(crate) fn quartermaster_after(setup: &str, line: &str) -> Command {
    program_after(setup, Path::new(BINARY)).args(line)
}

fn program_after(setup: &str, program: &Path) -> Command {
    Command::shell(format!(r#"{setup} && exec "$0" "$@""#)).arg(program)
}

/// A node's settings and its process. Changes to the fields take effect at the next start.
pub(crate) struct Node {
    pub(crate) name: String,
    pub(crate) id: u64,
    pub(crate) api: SocketAddr,
    pub(crate) peer: SocketAddr,
    pub(crate) metrics: SocketAddr,
    pub(crate) binary: PathBuf,
    pub(crate) data: PathBuf,
    pub(crate) log: PathBuf,
    /// A file that receives standard error instead of `log`.
    pub(crate) stderr: Option<PathBuf>,
    /// True if the API uses TLS. Connections between peers always do.
    pub(crate) encrypted: bool,
    /// How far its clock is ahead.
    pub(crate) days_ahead: u32,
    /// A file that says how far its clock is ahead, such as `+2d`. It may change while the node runs.
    pub(crate) offset_file: Option<PathBuf>,
    /// Other addresses to try for its peers.
    pub(crate) peer_addresses: String,
    /// Where it saves scheduled backups.
    pub(crate) backup_folder: Option<PathBuf>,
    /// Depends on the last digit of its name. A test only sets this if the threads are its subject.
    pub(crate) request_threads: usize,
    /// Additional arguments for `serve`.
    pub(crate) arguments: Vec<String>,
    /// Additional environment variables.
    pub(crate) environment: Vec<(&'static str, String)>,
    /// The retry budget of its cluster.
    pub(crate) retries: Arc<Retries>,
    process: Option<Process>,
}

impl Node {
    pub(crate) fn new(folder: &Path, name: &str, retries: Arc<Retries>) -> Node {
        let number = name.chars().last().and_then(|last| last.to_digit(10)).unwrap_or(1);

        Node {
            name: name.to_owned(),
            id: 0,
            api: free_address(),
            peer: free_address(),
            metrics: free_address(),
            binary: PathBuf::from(BINARY),
            data: folder.join(name),
            log: folder.join(format!("{name}.log")),
            stderr: None,
            encrypted: false,
            days_ahead: 0,
            offset_file: None,
            peer_addresses: String::new(),
            backup_folder: None,
            request_threads: request_threads(number.into()),
            arguments: Vec::new(),
            environment: Vec::new(),
            retries,
            process: None,
        }
    }

    /// Returns the URL of the API.
    pub(crate) fn url(&self) -> String {
        format!("{}://{}", if self.encrypted { "https" } else { "http" }, self.api)
    }

    /// Starts the process, and does not wait until it is ready.
    pub(crate) fn start(&mut self) {
        assert!(!self.is_running(), "{} is already running", self.name);

        // This is the soft limit on open files that systemd sets.
        let mut setup = "ulimit -Sn 1024".to_owned();
        if let Some(file) = &self.stderr {
            setup += &format!(" && exec 2>'{}'", file.display());
        }
        let mut command = program_after(&setup, &self.binary)
            .args("serve --data-dir")
            .arg(&self.data)
            .args(format!("--listen {} --peer-listen {} --metrics-listen {}", self.api, self.peer, self.metrics))
            .args(self.thread_flag());
        if !self.encrypted {
            command = command.arg("--plain-http");
        }
        if self.days_ahead > 0 {
            command = command.clock_offset(&format!("+{}d", self.days_ahead));
        }
        if let Some(file) = &self.offset_file {
            command = command.clock_offset_file(file);
        }
        if !self.peer_addresses.is_empty() {
            command = command.env("QUARTERMASTER_PEER_ADDRESS", &self.peer_addresses);
        }
        if let Some(folder) = &self.backup_folder {
            command = command.env("QUARTERMASTER_BACKUP_FOLDER", folder);
        }
        for argument in &self.arguments {
            command = command.arg(argument);
        }

        self.process = Some(command.envs(&SETTINGS).envs(&self.environment).log_to(&self.log).spawn());
    }

    /// Returns the flag of `serve` that sets this node's request threads.
    pub(crate) fn thread_flag(&self) -> String {
        format!("--request-threads {}", self.request_threads)
    }

    /// Returns the flags that describe this node to `cluster init`, `cluster join` and `cluster restore`.
    pub(crate) fn setup_flags(&self) -> String {
        format!(
            "--data-dir {} --node-name {} --peer {} --api {}",
            self.data.display(),
            self.name,
            self.peer,
            self.url()
        )
    }

    pub(crate) fn pid(&self) -> u32 {
        self.process.as_ref().expect("the node is not running").id()
    }

    pub(crate) fn signal(&self, signal: Signal) {
        // A node must keep serving while it reloads its certificates.
        if signal != Signal::HUP {
            self.retries.lift();
        }
        self.process.as_ref().expect("the node is not running").signal(signal);
    }

    /// Returns a field of `/proc/PID/status`, such as `VmRSS`.
    pub(crate) fn memory_kb(&self, field: &str) -> u64 {
        let status = fs::read_to_string(format!("/proc/{}/status", self.pid())).expect("the node is not running");
        let line = status.lines().find(|line| line.starts_with(field)).expect("unknown field");
        line.split_whitespace().nth(1).and_then(|size| size.parse().ok()).expect("invalid size")
    }

    pub(crate) fn is_running(&self) -> bool {
        self.process.is_some()
    }

    /// Ends the process with SIGKILL, if it is running.
    #[track_caller]
    pub(crate) fn kill(&mut self) {
        self.assert_no_crash();
        if self.is_running() {
            self.retries.lift();
            self.process = None;
        }
    }

    #[track_caller]
    fn assert_no_crash(&mut self) {
        let log = self.log_text();
        if let Some(start) = log.find("panicked at") {
            let message: Vec<&str> = log[start..].lines().take(3).collect();
            panic!("{} has {}", self.name, message.join("\n"));
        }

        if let Some(process) = &mut self.process
            && !process.is_running()
        {
            panic!("{} ended unexpectedly: {:?}{}", self.name, process.wait(), tail(&log));
        }
    }

    /// Sends SIGTERM, and waits until the process has shut down cleanly.
    #[track_caller]
    pub(crate) fn stop(&mut self) {
        self.assert_no_crash();
        self.signal(Signal::TERM);
        self.wait_for_exit().succeeds();
    }

    #[track_caller]
    pub(crate) fn wait_for_exit(&mut self) -> Output {
        let output = self.process.take().expect("the node is not running").wait();
        self.assert_no_crash();
        assert!(output.code().is_some(), "a signal ended {}: {output:?}", self.name);
        output
    }

    #[track_caller]
    pub(crate) fn wait_ready(&self) {
        wait_for(&format!("{} is ready", self.name), || self.ready());
    }

    #[track_caller]
    pub(crate) fn wait_for_log(&self, expected: &str) {
        wait_for_text(expected, || self.log_text());
    }

    /// Returns the text of `/metrics` on the metrics port.
    #[track_caller]
    pub(crate) fn scrape(&self) -> String {
        exchange(self.metrics, "GET", "/metrics", "", b"").expect("cannot read the metrics").text()
    }

    /// Returns the whole log, including that of earlier starts.
    pub(crate) fn log_text(&self) -> String {
        if let Some(process) = &self.process {
            process.wait_for_logged_lines();
        }
        fs::read(&self.log).map_or_default(String::from_utf8_lossy_owned)
    }

    /// Returns the current length of the log, for reading only what comes after it.
    pub(crate) fn log_length(&self) -> usize {
        self.log_text().len()
    }

    /// Sends a request, and repeats it within the retry budget while the node is unavailable.
    #[track_caller]
    pub(crate) fn send(&self, method: &str, path: &str, token: &str, body: &[u8]) -> Response {
        self.retries.send(&[self.api], method, path, &json_headers(token), body)
    }

    /// Sends a request once.
    pub(crate) fn request(&self, method: &str, path: &str, token: &str, body: &[u8]) -> Result<Response, String> {
        exchange(self.api, method, path, &json_headers(token), body)
            .map_err(|error| format!("{method} {path}: {error}"))
    }

    pub(crate) fn ready(&self) -> Result<(), String> {
        let response = exchange(self.metrics, "GET", "/readyz?verbose", "", b"").map_err(|error| error.to_string())?;
        if response.status == 200 { Ok(()) } else { Err(format!("{response:?}")) }
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        // The log is about to be deleted, and often explains the failure.
        if thread::panicking() {
            eprintln!("--- end of the log of {}\n{}", self.name, tail(&self.log_text()));
        } else {
            self.assert_no_crash();
        }
    }
}

/// Returns the last lines of a log.
pub(crate) fn tail(text: &str) -> String {
    let lines: Vec<&str> = text.lines().collect();
    lines[lines.len().saturating_sub(6)..].join("\n")
}
