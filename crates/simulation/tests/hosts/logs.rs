//! Logs that are written and rotated.

use std::fs;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use fastrand::Rng;
use quartermaster_agent::machine::Machine as _;
use quartermaster_types::api::Timestamp;
use serde_json::{Value, json};

use crate::books::{Usage, day};
use crate::machine::SimulatedMachine;

/// The pool of the indexers in Splunk's usage logs.
pub(crate) const INDEXERS: &str = "indexers";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Rotation {
    Rename,
    CopyTruncate,
    /// The program starts a file with the next name.
    NewFile,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct Style {
    pub(crate) rotation: Rotation,
    /// The name of a rotated file, where `#` stands for its number and `@` for its date.
    pub(crate) name: &'static str,
    pub(crate) watch: &'static str,
    /// The number of rotated files that stay uncompressed.
    pub(crate) kept: usize,
    pub(crate) is_usage_log: bool,
}

impl Style {
    pub(crate) const PLAIN: Style =
        Style { rotation: Rotation::Rename, name: "app.log.#", watch: "logs/*.log", kept: 5, is_usage_log: false };
    pub(crate) const SPLUNK: Style = Style { watch: "logs/app.log", is_usage_log: true, ..Style::PLAIN };

    pub(crate) fn random(random: &mut Rng) -> Style {
        let style = Style {
            rotation: if random.bool() { Rotation::Rename } else { Rotation::CopyTruncate },
            name: ["app.log.#", "app.log.#", "app.log-@", "app.log.@", "app-@.log", "app.#.log"][random.usize(..6)],
            watch: ["logs", "logs/*.log", "logs/*.log", "logs/app.log", "links/*.log"][random.usize(..5)],
            kept: [1, 3, 8][random.usize(..3)],
            is_usage_log: false,
        };
        match random.u8(..10) {
            0 => Style { rotation: Rotation::NewFile, name: "app-@.log", watch: "logs/*.log", ..style },
            1 => Style { name: "old/app.log.#", watch: "logs", ..style },
            _ => style,
        }
    }
}

struct LogFile {
    path: PathBuf,
    /// What the agent has not had a chance to see yet.
    unseen: Vec<Usage>,
}

pub(crate) struct Log {
    machine: Rc<SimulatedMachine>,
    root: PathBuf,
    style: Style,
    pool: String,
    /// The current file, followed by the rotated ones from the newest to the oldest.
    files: Vec<LogFile>,
    created_ms: u64,
    looked_ms: Option<u64>,
    pub(crate) seen: Vec<Usage>,
}

impl Log {
    pub(crate) fn new(machine: &Rc<SimulatedMachine>, root: PathBuf, style: Style, pool: &str) -> Log {
        for directory in ["logs/old", "links"] {
            fs::create_dir_all(root.join(directory)).expect("a directory");
        }
        let path = root.join("logs/app.log");
        machine.create(&path);
        std::os::unix::fs::symlink(&path, root.join("links/pod.log")).expect("a link");

        Log {
            machine: machine.clone(),
            root,
            style,
            pool: pool.to_owned(),
            files: vec![LogFile { path, unseen: Vec::new() }],
            created_ms: machine.now_ms(),
            looked_ms: None,
            seen: Vec::new(),
        }
    }

    pub(crate) fn watch(&self) -> Value {
        let format = self.style.is_usage_log.then_some("splunk_license_usage");
        json!({"path": self.root.join(self.style.watch), "format": format})
    }

    /// Adds `bytes` of usage, which must be enough for a line that no other log has.
    pub(crate) fn write(&mut self, bytes: u64, random: &mut Rng) {
        let now_ms = self.machine.now_ms();
        let (text, usage) = if self.style.is_usage_log {
            let time = Timestamp::from_millis(now_ms).0.format("%m-%d-%Y %H:%M:%S%.3f %z");
            let indexer = format!("idx{}-{}", random.u8(..2), self.pool);
            let line = format!("{time} INFO  LicenseUsage - type=Usage idx=\"main\" i=\"{indexer}\" b={bytes}\n");
            (line, Usage::new(INDEXERS, bytes, now_ms, now_ms))
        } else {
            let mut text = format!("{:032x} ", random.u128(..)).repeat(bytes as usize / 32 + 1);
            text.replace_range(bytes as usize - 1.., "\n");
            (text, Usage::new(&self.pool, bytes, self.looked_ms.unwrap_or(0).max(self.created_ms), now_ms))
        };

        self.machine.append(&self.files[0].path, text.as_bytes());
        self.files[0].unseen.push(Usage { predates_watch: self.looked_ms.is_none(), ..usage });
        if !self.style.is_usage_log {
            self.note_modification();
        }
    }

    /// A file shows only its last modification, so its unseen content may be as recent as that.
    fn note_modification(&mut self) {
        for usage in &mut self.files[0].unseen {
            usage.last_day = day(self.machine.now_ms());
        }
    }

    pub(crate) fn rotate(&mut self, is_agent_running: bool) {
        if self.files.len() > self.style.kept {
            self.compress_oldest(is_agent_running);
        }
        if self.style.name.contains('#') {
            for number in (1..self.files.len()).rev() {
                let path = self.rotated_path(number + 1);
                self.machine.rename(&self.files[number].path, &path);
                self.files[number].path = path;
            }
        }

        let mut current = self.files[0].path.clone();
        let mut rotated = self.rotated_path(1);
        match self.style.rotation {
            Rotation::Rename => self.machine.rename(&current, &rotated),
            Rotation::NewFile => std::mem::swap(&mut current, &mut rotated),
            Rotation::CopyTruncate => {
                self.create(&rotated);
                self.machine.append(&rotated, &fs::read(&current).expect("the log exists"));
                self.note_modification();
                self.machine.truncate(&current);
            }
        }
        if self.style.rotation != Rotation::CopyTruncate {
            self.create(&current);
            self.created_ms = self.machine.now_ms();
        }

        self.files[0].path = rotated;
        self.files.insert(0, LogFile { path: current, unseen: Vec::new() });
    }

    fn rotated_path(&self, number: usize) -> PathBuf {
        let date = Timestamp::from_millis(self.machine.now_ms()).0.format("%Y-%m-%dT%H-%M-%S%.3f").to_string();
        self.root.join("logs").join(self.style.name.replace('#', &number.to_string()).replace('@', &date))
    }

    fn compress_oldest(&mut self, is_agent_running: bool) {
        let LogFile { path, unseen } = self.files.pop().expect("a rotated file");
        let archive = path.with_added_extension("gz");
        self.machine.create(&archive);
        self.machine.append(&archive, b"\x1f\x8b\x08 stands for the compressed content");

        if is_agent_running {
            fs::remove_file(path).expect("the file exists");
            self.seen.extend(unseen.into_iter().map(|usage| Usage { was_readable: false, ..usage }));
        } else {
            self.machine.rename(&path, &self.root.join("free-inode"));
        }
    }

    /// Creates a file that reuses the inode of a deleted one if possible, as on ext4.
    fn create(&self, path: &Path) {
        let free = self.root.join("free-inode");
        if free.exists() {
            self.machine.rename(&free, path);
        }
        self.machine.create(path);
    }

    /// Records that the agent has scanned the current files, at this time or later.
    pub(crate) fn note_look(&mut self, at_ms: u64) {
        self.looked_ms = Some(at_ms);
        for file in &mut self.files {
            self.seen.append(&mut file.unseen);
        }
    }
}
