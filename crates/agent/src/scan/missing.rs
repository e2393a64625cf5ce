//! Keeps the list of log data that the agent knows it has not counted, for `agent status` and for the cluster.
//!
//! An unreadable path is listed for as long as scans fail to read it. The list has its own file, which older versions
//! ignore.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fmt;
use std::path::Path;

use quartermaster_core::domain::accounting::MAX_DAYS;
use quartermaster_core::domain::time::MAX_LATE_DAYS;
use quartermaster_types::duration::DAY_MS;
use serde::{Deserialize, Serialize};

use crate::config::Watch;
use crate::dating::SLOT_MS;
use crate::files::file::{FileId, Stamp};
use crate::files::watched;
use crate::machine;
use crate::scan::history::CLOCK_MARGIN_MS;
use crate::scan::result::ScanResult;
use crate::scan::tailer::{is_new, skips};
use crate::spool::disk::Disk;

/// The file in the state directory.
pub(crate) const NAME: &str = "uncounted";
/// Maximum number of gaps, of unreadable paths, and of skipped files in the list.
const MAX_ENTRIES: usize = 500;
/// Maximum number of uncounted files. Each takes one of the notices that the cluster stores for an account.
const MAX_UNCOUNTED_FILES: usize = 20;
/// The time for which a gap stays in the list.
const MAX_GAP_AGE_MS: u64 = 35 * DAY_MS;

pub(crate) const IGNORED_PROBLEM: &str =
    "this file has a rotated name, but appears to be another program's log, so its growth is not counted";
pub(crate) const IGNORED_REMEDY: &str = "give it a watch of its own to count it, or add it to `exclude`";

/// Bytes that were written to a watched path, but are not counted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MissingData {
    /// The file that cannot be read, the directory that cannot be listed, or the log that has a gap.
    pub path: String,
    /// Whether the bytes can still be counted.
    pub kind: MissingKind,
    /// The earliest time at which the bytes were written, in Unix milliseconds.
    pub from_ms: u64,
    /// The latest such time that is known.
    pub to_ms: u64,
    /// Why the bytes are not counted.
    pub reason: String,
}

/// Whether missing bytes can still be counted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum MissingKind {
    /// The bytes are counted as soon as the path can be read.
    Unreadable,
    /// The bytes were rotated away, and will not be counted.
    Gap,
}

impl MissingData {
    /// Returns what an operator can do.
    pub const fn remedy(&self) -> &'static str {
        match self.kind {
            MissingKind::Unreadable => "let the agent's user read it, or add it to the watch's `exclude`",
            MissingKind::Gap => {
                "add the usage with `quartermaster usage adjust`, and keep rotated logs beside their log, plain or \
                 gzipped, until the agent has run"
            }
        }
    }
}

impl fmt::Display for MissingData {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}: {}; {}", self.path.escape_debug(), self.reason.escape_debug(), self.remedy())
    }
}

/// A path that was written to, but cannot be read.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct UnreadablePath {
    pub(super) data: MissingData,
    /// The unreadable file. If it is deleted before it has been read, a gap is recorded. `None` turns that check off,
    /// as for a directory.
    pub(super) file: Option<FileId>,
    /// That file's size. If a later scan finds it smaller, it has been truncated.
    #[serde(default)]
    pub(super) size: u64,
}

/// The time in which a file that only looks rotated has grown without being counted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct UncountedFile {
    pub(crate) path: String,
    pub(crate) from_ms: u64,
    pub(crate) to_ms: u64,
}

impl UncountedFile {
    /// Removes the days that a new watch bills. Returns false if no day is left, or if the file is excluded.
    fn keep_doubtful_days(&mut self, scan: &ScanResult<'_>, watches: &[Watch]) -> bool {
        let path = Path::new(&self.path);
        let days_ago = |days: u32| scan.now_ms.saturating_sub(u64::from(days) * DAY_MS);
        if self.to_ms < days_ago(MAX_DAYS) || watches.iter().any(|watch| watch.excludes(path)) {
            return false;
        }

        // A new watch bills the file as existing content, unless earlier scans have tracked it and moved its mark.
        let watch = watches.iter().find(|watch| watch.covers(path)).filter(|watch| is_new(scan.state, watch));
        let Some(watch) = watch else { return true };
        let Ok(metadata) = watched::metadata(path) else { return true };
        if scan.state.files.contains_key(&FileId::from_metadata(&metadata)) || skips(scan.state, watch) {
            return true;
        }

        self.to_ms = self.to_ms.min(days_ago(MAX_LATE_DAYS as u32 + 1)).max(self.from_ms);
        watch.existing.is_none() && self.from_ms < days_ago(MAX_LATE_DAYS as u32)
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Gap {
    data: MissingData,
    found_ms: u64,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
struct Entries {
    gaps: Vec<Gap>,
    unreadable: Vec<UnreadablePath>,
    /// The growing files that only look rotated.
    ignored: BTreeSet<OsString>,
    /// When such files have grown. An entry outlasts its file, whose bytes were never billed.
    uncounted: Vec<UncountedFile>,
    /// The binary files that are skipped. They are no usage, so the cluster is not told.
    binary: BTreeSet<FileId>,
}

/// The missing data of an agent's watches.
#[derive(Debug)]
pub(crate) struct MissingList {
    disk: Disk,
    entries: Entries,
    /// The content of the file.
    saved: Entries,
}

impl MissingList {
    /// Reads the list, which is possible while an agent uses the directory.
    pub(crate) fn open(disk: &Disk) -> MissingList {
        let entries: Entries = disk.read_json(NAME).unwrap_or_default();
        MissingList { disk: disk.clone(), saved: entries.clone(), entries }
    }

    /// Returns all entries, sorted by path.
    pub(crate) fn all(&self) -> Vec<MissingData> {
        let unreadable = self.entries.unreadable.iter().map(|entry| &entry.data);
        let gaps = self.entries.gaps.iter().map(|gap| &gap.data);
        let mut all: Vec<MissingData> = gaps.chain(unreadable).cloned().collect();
        all.sort_by(|left, right| left.path.cmp(&right.path));
        all
    }

    pub(crate) fn ignored(&self) -> impl Iterator<Item = &Path> {
        self.entries.ignored.iter().map(Path::new)
    }

    /// Adds the files whose growth a scan has ignored, and removes those to which that no longer applies.
    pub(super) fn update_ignored(&mut self, new: &BTreeSet<OsString>, is_ignored: impl Fn(&Path) -> bool) {
        let ignored = &mut self.entries.ignored;
        ignored.retain(|path| is_ignored(Path::new(path)));
        for path in new {
            if ignored.len() < MAX_ENTRIES && is_ignored(Path::new(path)) && ignored.insert(path.clone()) {
                tracing::warn!(path = %path.display(), "{IGNORED_PROBLEM}; {IGNORED_REMEDY}");
            }
        }
    }

    pub(crate) fn is_binary(&self, file: FileId) -> bool {
        self.entries.binary.contains(&file)
    }

    pub(super) fn set_binary(&mut self, file: FileId, is_binary: bool) {
        if !is_binary {
            self.entries.binary.remove(&file);
        } else if self.entries.binary.len() < MAX_ENTRIES {
            self.entries.binary.insert(file);
        }
    }

    pub(super) fn retain_binary(&mut self, present: &BTreeSet<FileId>) {
        self.entries.binary.retain(|file| present.contains(file));
    }

    pub(crate) fn uncounted(&self) -> &[UncountedFile] {
        &self.entries.uncounted
    }

    /// Records the growth of the ignored files since the scan at `scanned_ms`, and drops what is no longer in doubt.
    pub(super) fn update_uncounted(&mut self, scan: &ScanResult<'_>, scanned_ms: u64, watches: &[Watch]) {
        let Entries { ignored, uncounted, .. } = &mut self.entries;
        uncounted.retain_mut(|file| file.keep_doubtful_days(scan, watches));

        for path in scan.ignored.intersection(ignored) {
            let Ok(metadata) = watched::metadata(Path::new(path)) else { continue };
            let modified_ms = Stamp::from_metadata(&metadata).modified_ms();
            if modified_ms + CLOCK_MARGIN_MS < scanned_ms {
                continue;
            }

            // Only the day matters, so rounding saves a write in most scans. In a full list, the last entry stands for
            // all further files.
            let path = path.to_string_lossy().into_owned();
            let to_ms = (modified_ms - modified_ms % SLOT_MS).max(scanned_ms.min(modified_ms));
            let last_if_full = (uncounted.len() >= MAX_UNCOUNTED_FILES).then(|| uncounted.len() - 1);
            match uncounted.iter().position(|file| file.path == path).or(last_if_full) {
                Some(index) if uncounted[index].to_ms / SLOT_MS < to_ms / SLOT_MS => uncounted[index].to_ms = to_ms,
                Some(_) => {}
                None => uncounted.push(UncountedFile { path, from_ms: scanned_ms.min(modified_ms), to_ms }),
            }
        }
    }

    /// Adds a gap, or extends the log's gap that has the same `from_ms`. A full list loses its oldest gap.
    pub(super) fn add_gap(&mut self, log: &Path, from_ms: u64, to_ms: u64, reason: String) {
        let path = log.to_string_lossy().into_owned();
        let gaps = &mut self.entries.gaps;
        if let Some(gap) = gaps.iter_mut().find(|gap| gap.data.path == path && gap.data.from_ms == from_ms) {
            gap.data.to_ms = gap.data.to_ms.max(to_ms);
            return;
        }

        tracing::warn!(path, why = reason, "part of this log cannot be counted");
        if gaps.len() >= MAX_ENTRIES {
            gaps.remove(0);
        }
        let data = MissingData { path, kind: MissingKind::Gap, from_ms, to_ms: to_ms.max(from_ms), reason };
        gaps.push(Gap { data, found_ms: machine::now_ms() });
    }

    /// Returns the time since which a file has been unreadable, under whichever names it has had.
    pub(super) fn unreadable_since_ms(&self, file: FileId) -> Option<u64> {
        self.entries.unreadable.iter().find(|entry| entry.file == Some(file)).map(|entry| entry.data.from_ms)
    }

    /// Replaces the unreadable paths, and returns those of the previous scan.
    pub(super) fn replace_unreadable(&mut self, mut paths: Vec<UnreadablePath>) -> Vec<UnreadablePath> {
        paths.truncate(MAX_ENTRIES);
        std::mem::replace(&mut self.entries.unreadable, paths)
    }

    /// Writes the list if it has changed. Call this before the scan's result is stored: later scans will not find the
    /// same gap again, so a crash in between would lose it.
    pub(super) fn save(&mut self) {
        let now_ms = machine::now_ms();
        self.entries.gaps.retain(|gap| now_ms.saturating_sub(gap.found_ms) < MAX_GAP_AGE_MS);
        if let Err(error) = self.disk.write_json_if_changed(NAME, &self.entries, &mut self.saved) {
            tracing::warn!(%error, "cannot save the list of missing data; will retry");
        }
    }
}
