//! Remembers when the files were last scanned, because new bytes were written after that.
//!
//! One time covers all paths, except for those that a scan has left *unread*. For example, if `app.log` could last be
//! read at 10:00 and becomes readable again at 12:00, its new bytes date from 10:00, although other files were scanned
//! at 11:59. A time of `None` means that a path has never been read, and is less than any other in `min`.
//!
//! If a file is already unreadable when its watch starts, its size is recorded as its existing part. That later
//! separates its old content from the usage under the watch.
//!
//! The counted offsets are in the spool. This record has its own file, which older versions ignore. If it is missing,
//! or does not belong to those offsets, the spool's last write stands in for the last scan.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::config::Watch;
use crate::dating::SLOT_MS;
use crate::files::file::{FileId, Stamp};
use crate::scan::families::Family;
use crate::scan::links;
use crate::scan::names::{dated_log_path, possible_log_paths, rotated_log_path};
use crate::scan::walk::FoundFile;
use crate::spool::Spool;
use crate::spool::disk::Disk;
use crate::spool::state::AgentState;

/// The file in the state directory.
const NAME: &str = "scanned";
/// Maximum number of unread paths that keep the time of their own last scan.
const MAX_UNREAD_PATHS: usize = 1_000;
/// The amount by which a file's times may lag behind the agent's clock. Some file systems round them to two seconds.
pub(super) const CLOCK_MARGIN_MS: u64 = 2_000;
/// If two scans are further apart than this, the agent is considered to have been away. Data that rotation removes
/// during a shorter interval is not reported as missing.
pub(super) const MAX_UNNOTICED_MS: u64 = 60_000;

/// The bytes that a file held when its watch started, and the time in which they were written.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ExistingPart {
    pub(super) bytes: u64,
    pub(super) from_ms: u64,
    pub(super) to_ms: u64,
}

impl ExistingPart {
    pub(super) fn whole(stamp: &Stamp) -> ExistingPart {
        let to_ms = stamp.modified_ms();
        ExistingPart { bytes: stamp.size, from_ms: stamp.created_ms().unwrap_or(to_ms).min(to_ms), to_ms }
    }
}

/// A file that has never been readable.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct UnreadFile {
    log: String,
    /// The inode and creation time of the file that holds the existing part now.
    inode: u64,
    created_ms: Option<u64>,
    existing: ExistingPart,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
struct Record {
    /// The start of the last complete scan.
    scanned_ms: Option<u64>,
    /// The sum of the counted offsets, which shows whether this record matches the spool.
    offsets: u64,
    /// The time of the upgrade from an agent version that did not look for rotated names, taken from its last write to
    /// the spool. It is 0 if there was no such upgrade.
    upgraded_ms: u64,
    /// The last scan of an agent version that did not count the archives of new logs, or else 0. Such versions drop this
    /// field.
    new_logs_since_ms: Option<u64>,
    /// The same for the versions that skipped every log with a NUL byte in its first line.
    nul_logs_since_ms: Option<u64>,
    /// The paths that the last complete scan could not read, each with its last successful scan, if any.
    unread: BTreeMap<String, Option<u64>>,
    /// The time of each watch's first scan. For a watch that began under an older agent version, it is the time of that
    /// version's last scan.
    started: BTreeMap<String, u64>,
    unread_files: Vec<UnreadFile>,
}

#[derive(Debug)]
pub(crate) struct ScanHistory {
    disk: Disk,
    stored: Record,
    /// The time at which this process last wrote the file.
    saved_ms: Option<u64>,
    /// The paths that the current scan cannot read.
    unread: BTreeSet<PathBuf>,
    /// True if the current scan is the first of any watch.
    has_new_watch: bool,
    /// For each log, the earliest time in `unread` of itself and of its rotated files.
    unread_logs: BTreeMap<PathBuf, Option<u64>>,
    /// The inodes whose entries in `unread_files` are still needed after the current scan.
    unread_inodes: BTreeSet<u64>,
    /// True if more than the time of the last scan has changed since the file was written.
    has_changed: bool,
}

impl ScanHistory {
    pub(crate) fn open(spool: &Spool) -> ScanHistory {
        let disk = spool.disk().clone();
        let upgraded = Record { upgraded_ms: spool.inherited_ms.unwrap_or(0), ..Record::default() };
        let mut stored = disk.read_json(NAME).unwrap_or(upgraded);
        let offsets = sum_of_offsets(spool.state());
        let is_stale = stored.scanned_ms.is_none() || stored.offsets != offsets;
        if is_stale {
            stored.scanned_ms = spool.inherited_ms;
            stored.offsets = offsets;
        }
        stored.new_logs_since_ms.get_or_insert(stored.scanned_ms.unwrap_or(0));
        stored.nul_logs_since_ms.get_or_insert(stored.scanned_ms.unwrap_or(0));

        let history = ScanHistory {
            disk,
            stored,
            saved_ms: None,
            unread: BTreeSet::new(),
            has_new_watch: false,
            unread_logs: BTreeMap::new(),
            unread_inodes: BTreeSet::new(),
            has_changed: false,
        };
        // Save the time of the spool's last write now, because another write may replace it before the first scan.
        if is_stale {
            history.save();
        }
        history
    }

    pub(super) const fn upgraded_ms(&self) -> u64 {
        self.stored.upgraded_ms
    }

    pub(super) fn new_logs_since_ms(&self) -> u64 {
        self.stored.new_logs_since_ms.unwrap_or(0)
    }

    pub(super) fn nul_logs_since_ms(&self) -> u64 {
        self.stored.nul_logs_since_ms.unwrap_or(0)
    }

    pub(super) fn scanned_ms(&self) -> u64 {
        self.stored.scanned_ms.unwrap_or(0)
    }

    /// Returns the time of a path's last successful scan, or `None` if it has been unreadable since its watch began.
    pub(super) fn last_read_ms(&self, path: &Path) -> Option<u64> {
        self.unread_entry(path).unwrap_or(self.stored.scanned_ms)
    }

    /// Returns the same for a file that is not tracked. It may have been unreadable under any of its log's names.
    pub(super) fn unseen_since_ms(&self, path: &Path) -> Option<u64> {
        self.unseen_entry(path).unwrap_or(self.stored.scanned_ms)
    }

    /// Like `unseen_since_ms`, but also considers the log that the file is known to be rotated from.
    pub(super) fn file_unseen_since_ms(&self, found: &FoundFile) -> Option<u64> {
        let own_ms = self.unseen_since_ms(&found.path);
        found.rotated_from.as_ref().map_or(own_ms, |log| own_ms.min(self.family_read_ms(log)))
    }

    /// Returns the time of the last scan that could read a log and all of its rotated files.
    pub(super) fn family_read_ms(&self, log: &Path) -> Option<u64> {
        let read_ms = self.last_read_ms(log);
        self.unread_logs.get(log).map_or(read_ms, |family_ms| read_ms.min(*family_ms))
    }

    /// Returns true if the previous scan was recent, and could read everything.
    pub(super) fn is_up_to_date(&self, now_ms: u64) -> bool {
        self.stored.unread.is_empty()
            && self.stored.unread_files.is_empty()
            && now_ms.saturating_sub(self.scanned_ms()) <= MAX_UNNOTICED_MS
    }

    /// Returns true if the previous scan has left a path in this directory unread.
    pub(super) fn has_unread_in(&self, directory: &Path) -> bool {
        self.stored.unread.keys().any(|path| Path::new(path).parent() == Some(directory))
    }

    pub(super) fn started_ms(&self, watch: &Watch) -> u64 {
        self.stored.started.get(&watch.name).copied().unwrap_or(0)
    }

    /// Returns the start of the newest watch.
    pub(super) fn last_start_ms(&self) -> u64 {
        self.stored.started.values().max().copied().unwrap_or(self.scanned_ms())
    }

    /// Returns what an unreadable file, or the log that it was rotated from, held before it first grew under its watch.
    pub(super) fn existing_part(&self, id: FileId, stamp: &Stamp) -> Option<ExistingPart> {
        let is_holder = |file: &&UnreadFile| file.inode == id.inode() && file.created_ms == stamp.created_ms();
        self.stored.unread_files.iter().find(is_holder).map(|file| file.existing)
    }

    /// Records the size of a file that cannot be read, and has not grown under its watch.
    pub(super) fn add_existing_part(&mut self, path: &Path, id: FileId, stamp: &Stamp) {
        if self.existing_part(id, stamp).is_some() || self.stored.unread_files.len() >= MAX_UNREAD_PATHS {
            return;
        }
        let log = dated_log_path(path).as_deref().unwrap_or(path).to_string_lossy().into_owned();
        let existing = ExistingPart::whole(stamp);
        self.stored.unread_files.push(UnreadFile { log, inode: id.inode(), created_ms: stamp.created_ms(), existing });
        self.has_changed = true;
    }

    /// Forgets the existing part of a file that has become smaller than that part.
    pub(super) fn forget_truncated_part(&mut self, id: FileId, stamp: &Stamp) {
        if self.existing_part(id, stamp).is_some_and(|part| stamp.size < part.bytes) {
            self.stored.unread_files.retain(|file| file.inode != id.inode());
            self.has_changed = true;
        }
    }

    /// Keeps a file's existing part for the next scan. A complete scan drops the parts for which this was not called,
    /// because they have been counted or their files are gone.
    pub(super) fn keep_existing_part(&mut self, id: FileId) {
        self.unread_inodes.insert(id.inode());
    }

    /// Follows a log's existing part through rotation. The part is now in the oldest rotated file whose modification
    /// time is at least the part's `to_ms`.
    pub(super) fn move_existing_part(&mut self, family: &Family) {
        let log = family.log.to_string_lossy();
        let parts = self.stored.unread_files.iter_mut().filter(|file| file.log == log && file.existing.bytes > 0);
        let Some(file) = parts.max_by_key(|file| file.existing.to_ms) else { return };

        let mut members = family.members.iter().filter(|member| !member.is_ambiguous);
        if let Some(holder) = members.find(|member| member.stamp.modified_ms() >= file.existing.to_ms)
            && (holder.id.inode() != file.inode || holder.stamp.created_ms() != file.created_ms)
        {
            file.inode = holder.id.inode();
            file.created_ms = holder.stamp.created_ms();
            self.has_changed = true;
        }
    }

    /// Like `unread_entry`, but also considers the other files of the path's log, and returns the earliest time.
    fn unseen_entry(&self, path: &Path) -> Option<Option<u64>> {
        if self.stored.unread.is_empty() {
            return None;
        }
        let logs = possible_log_paths(path);
        logs.iter().filter_map(|log| self.unread_logs.get(log).copied()).chain(self.unread_entry(path)).min()
    }

    /// Returns `None` unless the previous scan left this path, its log or one of its directories unread. The inner
    /// value is the last successful scan, if there was one.
    fn unread_entry(&self, path: &Path) -> Option<Option<u64>> {
        if self.stored.unread.is_empty() {
            return None;
        }

        // A path inherits the time of a directory that was unreadable and so hid it. Directories that are still
        // unreadable are skipped: the path was found in spite of them, so they did not hide it.
        let directories = path.ancestors().skip(1).filter(|directory| !self.unread.contains(*directory));
        let log = rotated_log_path(path);
        let mut places = [path, &log].into_iter().chain(directories);
        places.find_map(|place| self.stored.unread.get(&*place.to_string_lossy())).copied()
    }

    pub(super) fn begin_scan(&mut self, state: &AgentState, watches: &[Watch], now_ms: u64) {
        let scanned_ms = *self.stored.scanned_ms.get_or_insert(now_ms);
        self.unread.clear();
        self.unread_inodes.clear();

        self.has_new_watch = false;
        for watch in watches {
            let is_new = !state.scanned_watches.contains(&watch.name);
            if is_new || !self.stored.started.contains_key(&watch.name) {
                self.stored.started.insert(watch.name.clone(), if is_new { now_ms } else { scanned_ms });
                self.has_changed = true;
            }
            self.has_new_watch |= is_new;
        }

        self.unread_logs.clear();
        for (path, read_ms) in &self.stored.unread {
            // The rotated files of a link are named after its target.
            let mut logs = possible_log_paths(Path::new(path));
            logs.push(path.into());
            logs.extend(links::current_target(Path::new(path)));
            for log in logs {
                let earliest_ms = self.unread_logs.entry(log).or_insert(*read_ms);
                *earliest_ms = (*earliest_ms).min(*read_ms);
            }
        }
    }

    /// Notes that the current scan leaves a path to a later one.
    pub(super) fn postpone(&mut self, path: &Path) {
        if self.unread.len() < MAX_UNREAD_PATHS {
            self.unread.insert(path.to_owned());
        }
    }

    /// Records a scan that began at `now_ms`, once its result is in the spool.
    pub(super) fn end_scan(&mut self, state: &AgentState, is_complete: bool, now_ms: u64) {
        if is_complete {
            // A path that was already unread keeps its time. Any other was last read by the previous scan, unless it
            // may belong to a watch that has only just started.
            let last_ms = if self.has_new_watch { None } else { self.stored.scanned_ms };
            let entry =
                |path: &PathBuf| (path.to_string_lossy().into_owned(), self.unseen_entry(path).unwrap_or(last_ms));
            let unread: BTreeMap<_, _> = self.unread.iter().map(entry).collect();
            let unread_files = self.stored.unread_files.len();
            self.stored.unread_files.retain(|file| self.unread_inodes.contains(&file.inode));

            self.has_changed |= unread != self.stored.unread || unread_files != self.stored.unread_files.len();
            self.stored.unread = unread;
            self.stored.scanned_ms = Some(now_ms);
        }

        // If only the time has changed, the file is written once per quarter of an hour. The time only serves to find
        // the license day, and no day begins within such a quarter.
        let before = std::mem::replace(&mut self.stored.offsets, sum_of_offsets(state));
        let has_changed = std::mem::take(&mut self.has_changed) || before != self.stored.offsets;
        if has_changed || self.saved_ms.is_none_or(|at_ms| at_ms / SLOT_MS != now_ms / SLOT_MS) {
            self.saved_ms = is_complete.then_some(now_ms);
            self.save();
        }
    }

    fn save(&self) {
        if let Err(error) = self.disk.replace_unsynced(NAME, &serde_json::to_vec(&self.stored).unwrap_or_default()) {
            tracing::debug!(%error, "cannot save the time of the last scan");
        }
    }
}

fn sum_of_offsets(state: &AgentState) -> u64 {
    state.files.values().map(|tracked| tracked.mark.offset).fold(0, u64::wrapping_add)
}
