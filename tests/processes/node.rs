//! A node process that runs the binary under test on its own ports, and is killed when dropped.

use std::fs::{self, OpenOptions};
use std::net::{SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::atomic::{AtomicU16, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use super::wire::{Answer, exchange};

/// How long anything that must happen may take on a busy machine; normally it takes far less.
pub(crate) const PATIENCE: Duration = Duration::from_secs(90);
const PAUSE: Duration = Duration::from_millis(20);

/// Long timers: these tests check results, not speed. Clients on loopback may speak for others, as proxies do.
const SETTINGS: [(&str, &str); 5] = [
    ("QUARTERMASTER_TRUSTED_PROXY", "127.0.0.1"),
    ("QUARTERMASTER_REQUEST_TIMEOUT_MS", "10000"),
    ("QUARTERMASTER_HEARTBEAT_MS", "150"),
    ("QUARTERMASTER_ELECTION_MIN_MS", "600"),
    ("QUARTERMASTER_ELECTION_MAX_MS", "1200"),
];

pub(crate) fn binary() -> &'static str {
    env!("CARGO_BIN_EXE_quartermaster")
}

/// Calls `check` until it succeeds, and returns its value.
///
/// # Panics
/// When it does not succeed in time. The message holds the last error.
pub(crate) fn wait_for<T>(what: &str, mut check: impl FnMut() -> Result<T, String>) -> T {
    let end = Instant::now() + PATIENCE;
    loop {
        match check() {
            Ok(value) => return value,
            Err(why) => assert!(Instant::now() < end, "{what}: not within {PATIENCE:?}: {why}"),
        }
        thread::sleep(PAUSE);
    }
}

/// A port that is free now. It is outside of the range of outgoing connections, so that no client takes it while its
/// node is down. Each test process begins at another port, and each call takes the next one.
fn free_port() -> u16 {
    static NEXT: AtomicU16 = AtomicU16::new(0);
    let spread = u16::try_from(std::process::id() % 6_000).unwrap_or(0) * 3;
    loop {
        let offset = (spread + NEXT.fetch_add(1, Ordering::Relaxed)) % 18_000;
        let port = 12_000 + offset;
        if TcpListener::bind(("127.0.0.1", port)).is_ok() {
            return port;
        }
    }
}

/// Sends a signal to a process of ours.
pub(crate) fn signal(pid: u32, name: &str) {
    let done = Command::new("kill").args([format!("-{name}"), pid.to_string()]).status().expect("kill is there");
    assert!(done.success(), "kill -{name} {pid}");
}

/// The library that gives a process another clock (Debian's libfaketime).
pub(crate) fn faketime() -> String {
    let folders = fs::read_dir("/usr/lib").expect("a Unix system").flatten();
    let mut found = folders.map(|folder| folder.path().join("faketime/libfaketimeMT.so.1"));
    let found = found.find(|path| path.exists()).expect("libfaketime is installed: scripts/test does that");
    found.to_string_lossy().into_owned()
}

/// One node.
pub(crate) struct Node {
    pub(crate) name: String,
    pub(crate) id: u64,
    pub(crate) api: SocketAddr,
    pub(crate) peer: SocketAddr,
    pub(crate) metrics: SocketAddr,
    pub(crate) data: PathBuf,
    pub(crate) log: PathBuf,
    /// Whether its API speaks TLS; the peers always do.
    pub(crate) encrypted: bool,
    /// How far its clock is ahead.
    pub(crate) days_ahead: u32,
    /// A file that says how far its clock is ahead, such as `+2d`. It may change while the node runs.
    pub(crate) offset_file: Option<PathBuf>,
    /// Other addresses to try for its peers.
    pub(crate) peer_addresses: String,
    /// Where it saves scheduled backups.
    pub(crate) backup_folder: Option<PathBuf>,
    /// More arguments of `serve`.
    pub(crate) arguments: Vec<String>,
    /// More variables in its environment.
    pub(crate) environment: Vec<(&'static str, String)>,
    child: Option<Child>,
}

impl Node {
    pub(crate) fn new(folder: &Path, name: &str) -> Node {
        let address = || SocketAddr::from(([127, 0, 0, 1], free_port()));
        Node {
            name: name.to_owned(),
            id: 0,
            api: address(),
            peer: address(),
            metrics: address(),
            data: folder.join(name),
            log: folder.join(format!("{name}.log")),
            encrypted: false,
            days_ahead: 0,
            offset_file: None,
            peer_addresses: String::new(),
            backup_folder: None,
            arguments: Vec::new(),
            environment: Vec::new(),
            child: None,
        }
    }

    /// Where clients reach it.
    pub(crate) fn url(&self) -> String {
        format!("{}://{}", if self.encrypted { "https" } else { "http" }, self.api)
    }

    /// Starts it with the soft limit of open files that systemd sets. Its output goes to its log file.
    pub(crate) fn start(&mut self) {
        let log = OpenOptions::new().create(true).append(true).open(&self.log).expect("a log file");
        let mut command = Command::new("sh");
        command.args(["-c", r#"ulimit -Sn 1024 && exec "$0" "$@""#, binary()]);
        if self.days_ahead > 0 {
            let ahead = format!("+{}d", self.days_ahead);
            command.envs([("LD_PRELOAD", &*faketime()), ("FAKETIME", &ahead), ("FAKETIME_DONT_FAKE_MONOTONIC", "1")]);
        }
        if let Some(file) = &self.offset_file {
            command.env("LD_PRELOAD", faketime()).env("FAKETIME_TIMESTAMP_FILE", file);
            command.envs([("FAKETIME_NO_CACHE", "1"), ("FAKETIME_DONT_FAKE_MONOTONIC", "1")]);
        }
        if !self.peer_addresses.is_empty() {
            command.env("QUARTERMASTER_PEER_ADDRESS", &self.peer_addresses);
        }
        if let Some(folder) = &self.backup_folder {
            command.env("QUARTERMASTER_BACKUP_FOLDER", folder);
        }
        let child = command
            .args(if self.encrypted { &["serve", "--data-dir"][..] } else { &["serve", "--plain-http", "--data-dir"] })
            .arg(&self.data)
            .args(["--listen", &self.api.to_string(), "--peer-listen", &self.peer.to_string()])
            .args(["--metrics-listen", &self.metrics.to_string()])
            .args(&self.arguments)
            .envs(SETTINGS)
            .envs(self.environment.clone())
            .stdin(Stdio::null())
            .stdout(log.try_clone().expect("a second handle"))
            .stderr(log)
            .spawn()
            .expect("the binary under test starts");
        assert!(self.child.replace(child).is_none(), "{} runs already", self.name);
    }

    pub(crate) fn pid(&self) -> u32 {
        self.child.as_ref().expect("a node that runs").id()
    }

    pub(crate) fn is_running(&self) -> bool {
        self.child.is_some()
    }

    /// kill -9.
    pub(crate) fn kill(&mut self) {
        if let Some(mut child) = self.child.take() {
            child.kill().expect("a child can be killed");
            child.wait().expect("a child that ended");
        }
    }

    /// SIGTERM, and how it ended.
    pub(crate) fn stop(&mut self) -> ExitStatus {
        signal(self.pid(), "TERM");
        self.wait_for_exit()
    }

    /// Waits until it ends by itself.
    pub(crate) fn wait_for_exit(&mut self) -> ExitStatus {
        let mut child = self.child.take().expect("a node that was started");
        let end = Instant::now() + PATIENCE;
        loop {
            if let Some(status) = child.try_wait().expect("a child of ours") {
                return status;
            }
            if Instant::now() > end {
                child.kill().expect("a child can be killed");
                child.wait().expect("a child that ended");
                panic!("{} did not end by itself: {}", self.name, self.log_text());
            }
            thread::sleep(PAUSE);
        }
    }

    /// The whole log file.
    pub(crate) fn log_text(&self) -> String {
        fs::read(&self.log).map(|bytes| String::from_utf8_lossy(&bytes).into_owned()).unwrap_or_default()
    }

    /// The current length of the log, for reading only what comes after it.
    pub(crate) fn log_length(&self) -> usize {
        self.log_text().len()
    }

    pub(crate) fn ask(&self, method: &str, path: &str, token: &str, body: &[u8]) -> Result<Answer, String> {
        let headers = format!("Authorization: Bearer {token}\r\nContent-Type: application/json\r\n");
        exchange(self.api, method, path, &headers, body).map_err(|error| format!("{method} {path}: {error}"))
    }

    pub(crate) fn ready(&self) -> Result<(), String> {
        let answer = exchange(self.metrics, "GET", "/readyz?verbose", "", b"").map_err(|error| error.to_string())?;
        if answer.status == 200 { Ok(()) } else { Err(format!("{answer:?}")) }
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        self.kill();
    }
}

/// The last lines of a log.
pub(crate) fn tail(text: &str) -> String {
    let lines: Vec<&str> = text.lines().collect();
    lines[lines.len().saturating_sub(6)..].join("\n")
}
