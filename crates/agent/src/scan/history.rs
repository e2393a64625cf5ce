//! Remembers when the files were last scanned, because new bytes were written after that.
//!
//! The record has its own file, which older versions ignore. If it is missing, or does not belong to the offsets in the
//! spool, the spool's last write stands in for the last scan.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::dating::SLOT_MS;
use crate::scan::names::rotated_log_path;
use crate::spool::Spool;
use crate::spool::disk::Disk;
use crate::spool::state::AgentState;

/// The file in the state directory.
const NAME: &str = "scanned";
/// Maximum number of unread paths that keep the time of their own last scan.
const MAX_UNREAD_PATHS: usize = 1_000;

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
struct Stored {
    /// The start of the last complete scan.
    scanned_ms: Option<u64>,
    /// The sum of the counted offsets.
    offsets: u64,
    /// The last activity of a version that did not look for rotated names.
    upgraded_ms: u64,
    /// The paths that this scan could not read, each with its last successful scan, if any.
    unread: BTreeMap<String, Option<u64>>,
}

#[derive(Debug)]
pub(crate) struct ScanHistory {
    disk: Disk,
    stored: Stored,
    /// The time at which this process last wrote the file.
    saved_ms: Option<u64>,
    /// The paths that the current scan cannot read.
    unread: BTreeSet<PathBuf>,
    /// True if the current scan is the first of any watch.
    has_new_watch: bool,
}

impl ScanHistory {
    pub(crate) fn open(spool: &Spool) -> ScanHistory {
        let disk = spool.disk().clone();
        let upgraded = Stored { upgraded_ms: spool.inherited_ms.unwrap_or(0), ..Stored::default() };
        let mut stored = disk.read_json(NAME).unwrap_or(upgraded);
        let offsets = offsets(spool.state());
        let is_stale = stored.scanned_ms.is_none() || stored.offsets != offsets;
        if is_stale {
            stored.scanned_ms = spool.inherited_ms;
            stored.offsets = offsets;
        }

        let history = ScanHistory { disk, stored, saved_ms: None, unread: BTreeSet::new(), has_new_watch: false };
        // The spool may be written again before the first scan.
        if is_stale {
            history.save();
        }
        history
    }

    pub(super) const fn upgraded_ms(&self) -> u64 {
        self.stored.upgraded_ms
    }

    pub(super) fn scanned_ms(&self) -> u64 {
        self.stored.scanned_ms.unwrap_or(0)
    }

    /// Returns the time of a path's last successful scan, or `None` if it has been unreadable since its watch began.
    pub(super) fn last_read_ms(&self, path: &Path) -> Option<u64> {
        self.unread_entry(path).unwrap_or(self.stored.scanned_ms)
    }

    fn unread_entry(&self, path: &Path) -> Option<Option<u64>> {
        if self.stored.unread.is_empty() {
            return None;
        }

        // A directory that still cannot be listed has not hidden this path.
        let directories = path.ancestors().skip(1).filter(|directory| !self.unread.contains(*directory));
        let log = rotated_log_path(path);
        let mut places = [path, &log].into_iter().chain(directories);
        places.find_map(|place| self.stored.unread.get(&*place.to_string_lossy())).copied()
    }

    pub(super) fn begin_scan(&mut self, has_new_watch: bool, now_ms: u64) {
        self.stored.scanned_ms.get_or_insert(now_ms);
        self.has_new_watch = has_new_watch;
        self.unread.clear();
    }

    /// Notes that the current scan leaves a path to a later one.
    pub(super) fn postpone(&mut self, path: &Path) {
        if self.unread.len() < MAX_UNREAD_PATHS {
            self.unread.insert(path.to_owned());
        }
    }

    /// Records a scan that began at `now_ms`, once its result is in the spool.
    pub(crate) fn end_scan(&mut self, state: &AgentState, is_complete: bool, now_ms: u64) {
        if is_complete {
            let last_ms = if self.has_new_watch { None } else { self.stored.scanned_ms };
            let entry =
                |path: &PathBuf| (path.to_string_lossy().into_owned(), self.unread_entry(path).unwrap_or(last_ms));
            self.stored.unread = self.unread.iter().map(entry).collect();
            self.stored.scanned_ms = Some(now_ms);
        }

        // An idle agent rarely writes, because an earlier time in the same quarter of an hour is on the same day.
        let before = std::mem::replace(&mut self.stored.offsets, offsets(state));
        if before != self.stored.offsets || self.saved_ms.is_none_or(|at_ms| at_ms / SLOT_MS != now_ms / SLOT_MS) {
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

fn offsets(state: &AgentState) -> u64 {
    state.files.values().map(|tracked| tracked.mark.offset).fold(0, u64::wrapping_add)
}
