//! Logs that are written, rotated, compressed and unpacked, and what an agent can know about them.

use std::fs;
use std::io::{Read as _, Write as _};
use std::path::{Path, PathBuf};
use std::rc::Rc;

use fastrand::Rng;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use quartermaster_agent::machine::Machine as _;
use quartermaster_types::api::Timestamp;
use serde_json::{Value, json};

use crate::books::{Duty, Usage, day};
use crate::machine::SimulatedMachine;
use crate::styles::{Compression, Rotation, Style};

/// The pool of the indexers in Splunk's usage logs.
pub(crate) const INDEXERS: &str = "indexers";
/// The time between two runs of an agent from which it reports the rotations that it has missed.
const ABSENCE_MS: u64 = 61_000;

#[derive(Default)]
struct LogFile {
    path: PathBuf,
    is_archive: bool,
    has_content: bool,
    /// True if it was the live log at the agent's last look.
    was_live: bool,
    /// True if the agent need not have counted some bytes that were written to it under the watch.
    has_lost_bytes: bool,
    /// What the agent has not had a chance to see yet.
    unseen: Vec<Usage>,
}

/// One run of the agent.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Look {
    pub(crate) started_ms: u64,
    /// The agent has scanned the files at this time or later.
    pub(crate) scanned_ms: u64,
    pub(crate) ended_ms: u64,
    /// True if the same process has made the previous look, and may have kept files open.
    pub(crate) was_running: bool,
}

pub(crate) struct Log {
    machine: Rc<SimulatedMachine>,
    root: PathBuf,
    pub(crate) style: Style,
    pool: String,
    /// The current file, followed by the rotated ones from the newest to the oldest.
    files: Vec<LogFile>,
    /// The files that were deleted since the last look.
    deleted: Vec<LogFile>,
    created_ms: u64,
    /// The last look that could read the files, or else the first one.
    last_look: Option<Look>,
    was_empty_at_last_look: bool,
    /// True if a later look could only read the files that were open.
    had_blind_look: bool,
    /// True if a rotation has left the agent without the log that it knew.
    pub(crate) may_have_gap: bool,
    seen: Vec<Usage>,
}

impl Log {
    pub(crate) fn new(machine: &Rc<SimulatedMachine>, root: PathBuf, style: Style, pool: &str) -> Log {
        for directory in ["logs", "logs/old", "links"] {
            machine.create_directory(&root.join(directory));
        }
        let mut log = Log {
            machine: machine.clone(),
            root,
            style,
            pool: pool.to_owned(),
            files: Vec::new(),
            deleted: Vec::new(),
            created_ms: machine.now_ms(),
            last_look: None,
            was_empty_at_last_look: true,
            had_blind_look: false,
            may_have_gap: false,
            seen: Vec::new(),
        };

        let path =
            if style.rotation == Rotation::NewFile { log.rotated_path(1) } else { log.root.join("logs/app.log") };
        machine.create(&path);
        std::os::unix::fs::symlink(&path, log.root.join("links/pod.log")).expect("a link");
        log.files.push(LogFile { path, ..LogFile::default() });
        log
    }

    pub(crate) fn watch(&self) -> Value {
        let format = self.style.is_usage_log.then_some("splunk_license_usage");
        let exclude = (self.style.compression == Compression::ExcludedGzip).then_some(["*.gz"]);
        json!({"path": self.root.join(self.style.watch), "format": format, "exclude": exclude})
    }

    /// Adds at least `bytes` of usage, which must be enough for a line that no other log has.
    pub(crate) fn write(&mut self, bytes: u64, random: &mut Rng) {
        let now_ms = self.machine.now_ms();
        let (text, usage) = if self.style.is_usage_log {
            let time = Timestamp::from_millis(now_ms).0.format("%m-%d-%Y %H:%M:%S%.3f %z");
            let indexer = format!("idx{}-{}", random.u8(..2), self.pool);
            let line = format!("{time} INFO  LicenseUsage - type=Usage idx=\"main\" i=\"{indexer}\" b={bytes}\n");
            (line, Usage::new(INDEXERS, bytes, now_ms, now_ms))
        } else {
            let text = self.style.lines.text(bytes as usize, now_ms, random);
            let from_ms = self.last_look.map_or(0, |look| look.scanned_ms).max(self.created_ms);
            let usage = Usage::new(&self.pool, text.len() as u64, from_ms, now_ms);
            (text, usage)
        };

        self.machine.append(&self.files[0].path, text.as_bytes());
        self.files[0].has_content = true;
        self.files[0].unseen.push(Usage { predates_watch: self.last_look.is_none(), ..usage });
        if !self.style.is_usage_log {
            self.note_modification(0);
        }
    }

    /// A file shows only its last modification, so its unseen content may be as recent as that.
    fn note_modification(&mut self, index: usize) {
        for usage in &mut self.files[index].unseen {
            usage.last_day = day(self.machine.now_ms());
        }
    }

    pub(crate) fn rotate(&mut self, is_agent_running: bool) {
        if self.style.name.contains('#') {
            for number in (1..self.files.len()).rev() {
                let path = self.rotated_path(number + 1);
                let path = if self.files[number].is_archive { self.archive_path(&path) } else { path };
                self.machine.rename(&self.files[number].path, &path);
                self.files[number].path = path;
            }
        }
        self.start_next_file();

        while self.files.len() > 1 + self.style.kept + self.style.archives {
            let file = self.files.pop().expect("a rotated file");
            self.delete(&file.path, is_agent_running);
            self.deleted.push(file);
        }
        for index in 1 + self.style.kept..self.files.len() {
            if !self.files[index].is_archive {
                self.compress(index, is_agent_running);
            }
        }
    }

    fn start_next_file(&mut self) {
        let mut current = self.files[0].path.clone();
        let mut rotated = self.rotated_path(1);
        match self.style.rotation {
            Rotation::Rename => self.machine.rename(&current, &rotated),
            Rotation::NewFile => std::mem::swap(&mut current, &mut rotated),
            Rotation::CopyTruncate => {
                self.create(&rotated);
                self.machine.append(&rotated, &fs::read(&current).expect("the log exists"));
                self.note_modification(0);
                self.machine.truncate(&current);
            }
        }
        if self.style.rotation != Rotation::CopyTruncate {
            self.create(&current);
            self.created_ms = self.machine.now_ms();
        }

        self.files[0].path = rotated;
        self.files.insert(0, LogFile { path: current, ..LogFile::default() });
    }

    fn rotated_path(&self, number: usize) -> PathBuf {
        let date = Timestamp::from_millis(self.machine.now_ms()).0.format("%Y-%m-%dT%H-%M-%S%.3f").to_string();
        self.root.join("logs").join(self.style.name.replace('#', &number.to_string()).replace('@', &date))
    }

    fn archive_path(&self, path: &Path) -> PathBuf {
        path.with_added_extension(if self.style.compression == Compression::Xz { "xz" } else { "gz" })
    }

    fn compress(&mut self, index: usize, is_agent_running: bool) {
        let plain = self.files[index].path.clone();
        let text = fs::read(&plain).expect("the file exists");
        let packed = if self.style.compression == Compression::Xz {
            // Only the magic number and the size matter, because the agent does not unpack this format.
            [&b"\xfd7zXZ\0"[..], &text[..text.len().min(50)]].concat()
        } else {
            let mut encoder = GzEncoder::new(Vec::new(), flate2::Compression::fast());
            encoder.write_all(&text).and_then(|()| encoder.finish()).expect("memory is writable")
        };

        let archive = self.archive_path(&plain);
        self.create(&archive);
        self.machine.append(&archive, &packed);
        if self.style.compression == Compression::GzipWithNewTime {
            self.note_modification(index);
        } else {
            self.machine.copy_modification_time(&plain, &archive);
        }
        self.delete(&plain, is_agent_running);

        // An archive does not have the creation time of its content.
        let file = &mut self.files[index];
        if let Some(look) = self.last_look {
            for usage in &mut file.unseen {
                usage.first_day = usage.first_day.min(day(look.scanned_ms));
            }
        }
        file.path = archive;
        file.is_archive = true;
    }

    /// Runs `gunzip` on an archive that has nothing left to count, if there is one.
    pub(crate) fn unpack(&mut self, random: &mut Rng) {
        let is_settled = |file: &LogFile| file.is_archive && file.unseen.is_empty() && !file.has_lost_bytes;
        let settled: Vec<usize> = (0..self.files.len()).filter(|index| is_settled(&self.files[*index])).collect();
        let Some(index) = random.choice(settled) else { return };
        if self.style.compression != Compression::Gzip || self.last_look.is_none() || self.is_private() {
            return;
        }

        // The agent identifies content by its first kilobyte. A smaller log can count again if it is unpacked and packed
        // between two scans, which "Inexact layouts" in the manual covers.
        if self.unpacked(index).len() < 1_024 {
            return;
        }
        self.unpack_file(index);
    }

    fn unpacked(&self, index: usize) -> Vec<u8> {
        let archive = fs::File::open(&self.files[index].path).expect("the archive exists");
        let mut text = Vec::new();
        GzDecoder::new(archive).read_to_end(&mut text).expect("gzip");
        text
    }

    /// Runs `gunzip` on the archive that has been rotated `index` times.
    pub(crate) fn unpack_file(&mut self, index: usize) {
        let archive = self.files[index].path.clone();
        let text = self.unpacked(index);
        let plain = archive.with_extension("");
        self.create(&plain);
        self.machine.append(&plain, &text);
        self.machine.copy_modification_time(&archive, &plain);
        self.machine.remove(&archive);

        self.files[index].path = plain;
        self.files[index].is_archive = false;
    }

    /// Deletes a file. Its inode can be reused unless the agent may have it open.
    fn delete(&self, path: &Path, is_agent_running: bool) {
        if is_agent_running {
            self.machine.remove(path);
        } else {
            self.machine.rename(path, &self.root.join("free-inode"));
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

    pub(crate) fn is_private(&self) -> bool {
        !self.machine.may_read(&self.files[0].path)
    }

    /// Takes the permission to open the log's files from the agent, or gives it back.
    pub(crate) fn set_private(&self, is_private: bool) {
        self.machine.set_private(&self.root, is_private);
    }

    /// Records that the agent has scanned the current files.
    pub(crate) fn note_look(&mut self, look: Look) {
        if self.is_private() {
            self.had_blind_look = true;
            self.last_look.get_or_insert(look);
            return;
        }

        let is_away = self.last_look.is_some_and(|last| look.started_ms > last.ended_ms + ABSENCE_MS);
        let reported = if is_away { Duty::BilledOrReported } else { Duty::None };
        let lost_live_log = self.deleted.iter().any(|file| file.was_live);
        let is_unproven = self.style.has_unwatched_directory() && (self.was_empty_at_last_look || lost_live_log);
        let is_opaque = |file: &LogFile| file.is_archive && !self.style.has_readable_archives();
        self.may_have_gap |=
            lost_live_log || is_unproven || self.files.iter().any(|file| file.was_live && is_opaque(file));

        // A deletion shows in a newer rotated file, which does not continue the log that the agent knew.
        let has_witness = self.files[1..].iter().any(|file| !file.unseen.is_empty());
        let knew_log =
            !self.was_empty_at_last_look && self.style.rotation != Rotation::NewFile && !self.style.is_usage_log;
        let deletion = if has_witness && knew_log && !look.was_running { reported } else { Duty::None };
        for file in self.deleted.drain(..) {
            self.seen.extend(file.unseen.into_iter().map(|usage| Usage { duty: deletion, ..usage }));
        }

        for index in 0..self.files.len() {
            let file = &self.files[index];
            let is_hidden = index > 0 && (is_unproven || is_opaque(file));
            let is_found_at_start = index == 0 || !file.is_archive && self.style.finds_earlier_files();

            let file = &mut self.files[index];
            file.was_live = index == 0;
            for usage in file.unseen.drain(..) {
                let duty = match usage.predates_watch {
                    true if is_found_at_start && !self.had_blind_look => Duty::Billed,
                    true => Duty::None,
                    false if is_hidden => reported,
                    false => Duty::Billed,
                };
                file.has_lost_bytes |= duty != Duty::Billed && !usage.predates_watch;
                self.seen.push(Usage { duty, ..usage });
            }
        }

        self.was_empty_at_last_look = !self.files[0].has_content;
        self.had_blind_look = false;
        self.last_look = Some(look);
    }

    /// Returns the usage that the agent has had a chance to see.
    pub(crate) fn seen(&self) -> impl Iterator<Item = &Usage> {
        let open_files = if self.had_blind_look { &self.files[..] } else { &[] };
        self.seen.iter().chain(open_files.iter().flat_map(|file| &file.unseen))
    }
}
