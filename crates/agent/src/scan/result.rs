//! Collects what one scan of the watched files finds: changes to the agent's table of files, and new bytes to report.
//!
//! The agent's state may only change once the change is on disk. A scan therefore writes to an overlay, and reads
//! through that overlay to the state. At the end, `steps` turns the overlay into changes for the caller to store.
//!
//! Each entry in the table has a mark. A content is kept under an id that is derived from its hashes. For example,
//! `app.log` is counted up to byte 5,000, and is then copied and emptied. The copy matches the content, so its first
//! 5,000 bytes do not count again.
//!
//! New bytes become the rows of usage reports. A scan ends early when the [weight](crate::meter) of its rows becomes
//! too large, and the next scan finds the rest.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};

use quartermaster_client::Row;
use quartermaster_types::duration::DAY_MS;

use crate::dating::Usage;
use crate::files::file::{FileId, Mark, Stamp};
use crate::scan::decision::Presence;
use crate::scan::growth::{self, NewBytes, RotationTimes};
use crate::scan::missing::UnreadablePath;
use crate::spool::state::{AgentState, FileEntry, Label, Step};

/// Maximum number of missing files and contents that are remembered, so that they do not count again when a disk is
/// remounted or a backup is restored. The limit is a number and not an age, because the clock may be wrong after a
/// boot.
pub(crate) const MAX_MISSING_FILES: usize = 100_000;
/// The number of newest contents that are never forgotten, because their copies may not have been found yet.
const CONTENTS_KEPT: usize = 20_000;

/// A scan in progress.
#[derive(Debug)]
pub(crate) struct ScanResult<'a> {
    /// The state as it was before this scan.
    pub(crate) state: &'a AgentState,
    pub(crate) now_ms: u64,
    /// The total weight at which the scan ends early.
    max_weight: u64,
    /// The entries that override those in `state`; `None` removes one.
    changed: BTreeMap<FileId, Option<FileEntry>>,
    counted: Vec<NewBytes>,
    /// The estimated weight of the rows for `counted`.
    pub(crate) weight: u64,
    /// The contents whose files this scan has found truncated or deleted.
    pub(crate) remembered: BTreeSet<FileId>,
    /// For each content whose file was truncated, the size and times that the file had when it was last counted.
    pub(crate) truncated: BTreeMap<FileId, Stamp>,
    /// Files that exist, under any name.
    pub(crate) present: BTreeSet<FileId>,
    /// The logs that have got their first content since the previous scan of their watch.
    pub(super) begun: BTreeSet<FileId>,
    /// Paths that could not be read, and why.
    pub(super) problems: BTreeMap<PathBuf, String>,
    /// The paths in `problems` that keep a watch (a configured path or pattern) from matching any file.
    pub(super) blocking: BTreeSet<PathBuf>,
    /// The archives (compressed rotated logs) with uncounted bytes that could not be opened.
    pub(super) unreadable: Vec<UnreadablePath>,
    /// The files that have grown, but appear to be other programs' logs.
    pub(super) ignored: BTreeSet<OsString>,
    /// The names of the watches that have counted the archive of a new log.
    pub(super) watches_with_new_logs: BTreeSet<String>,
    /// The directories that contain archives.
    pub(super) archive_directories: BTreeSet<PathBuf>,
    /// The rotated files and archives that have appeared since the previous scan, by the paths of their logs.
    pub(super) rotated: BTreeMap<PathBuf, Vec<PathBuf>>,
    /// The times at which each log was rotated, which narrow down when its new bytes were written.
    pub(super) rotation_times: RotationTimes,
}

impl<'a> ScanResult<'a> {
    pub(crate) fn new(
        state: &'a AgentState,
        now_ms: u64,
        max_weight: u64,
        present: BTreeSet<FileId>,
    ) -> ScanResult<'a> {
        ScanResult {
            state,
            now_ms,
            max_weight,
            changed: BTreeMap::new(),
            counted: Vec::new(),
            weight: 0,
            remembered: BTreeSet::new(),
            truncated: BTreeMap::new(),
            present,
            begun: BTreeSet::new(),
            problems: BTreeMap::new(),
            blocking: BTreeSet::new(),
            unreadable: Vec::new(),
            ignored: BTreeSet::new(),
            watches_with_new_logs: BTreeSet::new(),
            archive_directories: BTreeSet::new(),
            rotated: BTreeMap::new(),
            rotation_times: RotationTimes::new(),
        }
    }

    /// Returns the entry of a file or content, including this scan's changes.
    pub(crate) fn file(&self, id: FileId) -> Option<&FileEntry> {
        match self.changed.get(&id) {
            Some(changed) => changed.as_ref(),
            None => self.state.files.get(&id),
        }
    }

    pub(super) fn presence(&self, id: FileId) -> Presence {
        if self.present.contains(&id) {
            Presence::Present
        } else if self.remembered.contains(&id) {
            Presence::JustGone
        } else {
            Presence::Absent
        }
    }

    pub(super) fn add_problem(&mut self, path: &Path, error: &io::Error) {
        self.problems.insert(path.to_owned(), error.to_string());
    }

    /// Returns all files and contents.
    pub(crate) fn files(&self) -> impl Iterator<Item = (&FileId, &FileEntry)> {
        let unchanged = self.state.files.iter().filter(|(id, _)| !self.changed.contains_key(*id));
        unchanged.chain(self.changed.iter().filter_map(|(id, tracked)| Some((id, tracked.as_ref()?))))
    }

    /// Adds or replaces an entry. One that equals the stored entry needs no write, so it is left out of the overlay.
    pub(crate) fn put(&mut self, id: FileId, tracked: FileEntry) {
        let same = self.state.files.get(&id) == Some(&tracked);
        if same {
            self.changed.remove(&id);
        } else {
            self.changed.insert(id, Some(tracked));
        }
    }

    /// Stores the mark of a log's first 64 KiB as a content of its own.
    ///
    /// The log's own mark moves on as the log grows, and cannot recognize a copy that ends earlier. This one can, for
    /// example when an older backup of the log is restored.
    pub(crate) fn remember_prefix(&mut self, prefix: Mark, path: &Path) {
        let id = FileId::of_content(&prefix);
        if self.file(id).is_none() {
            self.put(id, FileEntry::new(path, prefix).missing(self.now_ms));
        }
    }

    /// Records that an archive is not to be unpacked. Later scans only check that the entry exists, so its mark is
    /// empty. Like a content, it is stored as missing, which lets `forget_oldest_missing` remove it eventually.
    pub(super) fn pass_over_archive(&mut self, id: FileId, stamp: Stamp, path: &Path) {
        self.put(FileId::of_archive(id, &stamp), FileEntry::new(path, Mark::default()).missing(self.now_ms));
    }

    /// Returns true if this content is counted.
    pub(crate) fn knows(&self, content: &Mark) -> bool {
        self.file(FileId::of_content(content)).is_some()
    }

    /// Removes an entry. A file behind a symbolic link has a second entry with its real path, which is removed too.
    pub(crate) fn forget(&mut self, id: FileId) {
        self.changed.insert(id, None);
        self.end_probation(id);
        let link_target = FileId::of_link_target(id);
        if self.file(link_target).is_some() {
            self.changed.insert(link_target, None);
        }
    }

    /// Removes a file's [probation](super::beginnings), if it has one.
    pub(super) fn end_probation(&mut self, id: FileId) {
        let probation = FileId::of_probation(id);
        if self.file(probation).is_some() {
            self.changed.insert(probation, None);
        }
    }

    /// Replaces the entry of a deleted or truncated file with a content, because a copy of the file may turn up.
    pub(crate) fn remember(&mut self, id: FileId, tracked: &FileEntry) {
        self.forget(id);
        let content = FileId::of_content(&tracked.mark);
        if tracked.mark.offset > 0 && self.file(content).is_none() {
            let mut tracked = tracked.clone().missing(self.now_ms);
            tracked.copy_of = None;
            self.put(content, tracked);
        }
        self.remembered.insert(content);
    }

    /// Forgets the oldest missing files if there are more than [`MAX_MISSING_FILES`].
    pub(crate) fn forget_oldest_missing(&mut self) {
        let gone = self.state.files.iter().filter(|(_, tracked)| tracked.gone_ms.is_some());
        if gone.clone().count() <= MAX_MISSING_FILES {
            return;
        }

        let gone = gone.filter_map(|(id, _)| Some((self.file(*id)?.gone_ms?, *id)));
        let (mut contents, mut files): (Vec<(u64, FileId)>, Vec<_>) = gone.partition(|(_, id)| id.is_content());
        let excess = (contents.len() + files.len()).saturating_sub(MAX_MISSING_FILES);
        contents.sort_unstable();
        files.sort_unstable();

        // Contents are forgotten first, except for the newest ones. Their files are certainly gone, whereas a file that
        // is merely missing may be on a disk that will be mounted again.
        contents.truncate(contents.len().saturating_sub(CONTENTS_KEPT));
        tracing::debug!(files = excess, "no longer tracking some deleted files; they will be recounted if restored");
        contents.into_iter().chain(files).take(excess).for_each(|(_, id)| self.forget(id));
    }

    /// Adds new bytes to the usage that this scan reports.
    pub(crate) fn count(&mut self, new: NewBytes) {
        if new.usage.bytes > 0 {
            // The bytes will be divided into one row for each day on which they can have been written. The shares are
            // not known yet, so each row is weighed with the longest possible number.
            let days = 1 + new.usage.divided_ms(self.now_ms) / DAY_MS;
            self.weight += days * weight(&new.usage.label, u64::MAX);
            self.counted.push(new);
        }
    }

    /// Returns true if the rows have reached `max_weight`, so that the scan must end early.
    pub(crate) fn is_full(&self) -> bool {
        self.weight >= self.max_weight
    }

    /// Returns the steps that apply this scan to the state, and the usage to report.
    pub(crate) fn steps(self) -> (Vec<Step>, Vec<Usage>) {
        let step = |(id, tracked): (FileId, Option<FileEntry>)| match tracked {
            Some(tracked) => Some(Step::Tracked(id, Box::new(tracked))),
            None => self.state.files.contains_key(&id).then_some(Step::Forgotten(id)),
        };
        (self.changed.into_iter().filter_map(step).collect(), growth::usage(self.counted, self.rotation_times))
    }
}

/// Returns a row of a report in the form in which it is sent.
pub(crate) fn row(label: &Label, bytes: u64) -> Row {
    let non_empty = |text: &String| (!text.is_empty()).then(|| text.clone());
    Row {
        bytes,
        sourcetype: non_empty(&label.sourcetype),
        host: non_empty(&label.host),
        source: non_empty(&label.source),
        index: non_empty(&label.index),
    }
}

/// Returns the size of a row in a request, in bytes.
pub(crate) fn weight(label: &Label, bytes: u64) -> u64 {
    // Strings and numbers always serialize to JSON. The extra byte is the comma between two rows.
    serde_json::to_vec(&row(label, bytes)).map_or(0, |json| json.len() as u64 + 1)
}
