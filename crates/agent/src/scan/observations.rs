//! Remembers each file's metadata between scans, so that unchanged files are not read again. A file is only skipped
//! once its metadata is identical in two scans, because timestamps may be too coarse to reveal a change made right
//! after the first scan.
//!
//! For example, scan 7 reads a file with new metadata. Scan 8 finds the same metadata and reads the file once more.
//! From scan 9 on, it is skipped.

use std::collections::BTreeMap;
use std::fs::Metadata;
use std::time::Duration;

use crate::files::file::{FileId, Stamp};
use crate::machine::{file_times, now_ms};

/// A file that has not been written to for this long is considered complete.
const COMPLETE_AFTER: Duration = Duration::from_secs(10);

#[derive(Debug, Clone, Copy)]
struct Observation {
    stamp: Stamp,
    /// The first scan that saw this metadata.
    since: u64,
    /// The last scan that read the file.
    read: u64,
}

#[derive(Debug, Default)]
pub(crate) struct Observations {
    files: BTreeMap<FileId, Observation>,
    /// The number of the current scan, from 1.
    pub(crate) round: u64,
}

impl Observations {
    /// Records a file's metadata before it is read.
    pub(crate) fn see(&mut self, id: FileId, stamp: Stamp) {
        let since = self.files.get(&id).filter(|seen| seen.stamp == stamp).map_or(self.round, |seen| seen.since);
        // `read` is reset until `note_read` confirms the read, so that a failed one is repeated.
        self.files.insert(id, Observation { stamp, since, read: since });
    }

    /// Records that all of a file is counted. Without this, the next scan reads it again.
    pub(crate) fn note_read(&mut self, id: FileId) {
        self.files.entry(id).and_modify(|seen| seen.read = self.round);
    }

    /// Returns true if the file has this metadata, and was read in a later scan than the first one that saw it.
    pub(crate) fn is_unchanged(&self, id: FileId, stamp: Stamp) -> bool {
        self.files.get(&id).is_some_and(|seen| seen.stamp == stamp && seen.read > seen.since)
    }

    /// Returns true if a file was the same in the last scan, or has not been written to for a while.
    pub(crate) fn is_settled(&self, id: FileId, metadata: &Metadata) -> bool {
        let stamp = Stamp::from_metadata(metadata);
        let same = self.files.get(&id).is_some_and(|seen| seen.stamp == stamp && seen.since < self.round);
        same || Duration::from_millis(now_ms()).saturating_sub(file_times(metadata).modified) > COMPLETE_AFTER
    }

    pub(crate) fn retain(&mut self, keep: impl Fn(FileId) -> bool) {
        self.files.retain(|id, _| keep(*id));
    }
}
