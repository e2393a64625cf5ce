//! Follows the files that are already tracked: counts their growth, and finds those that have left their watch.
//!
//! For example, a file with a mark at 5,000 now has 7,000 bytes. If its head and tail still match, 2,000 bytes count.
//! Otherwise, it was rewritten. Its mark is then remembered, in case a copy turns up, and the file is looked up like a
//! new one.

use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use crate::files::file::{Comparison, FileId, Mark, Stamp, growth};
use crate::files::watched::{self, File};
use crate::scan::growth::{NewBytes, is_continuation, is_written_beside};
use crate::scan::links;
use crate::scan::listings::{Depth, Listings};
use crate::scan::names::{Naming, possible_logs};
use crate::scan::result::ScanResult;
use crate::scan::tailer::Tailer;
use crate::scan::walk::FoundFile;
use crate::spool::state::FileEntry;

/// The time without growth after which a deleted file is closed. Until then, a program may still write to it.
const QUIET_MS: u64 = 40_000;
/// The time for which each scan searches for a missing file outside of the watches.
const SEARCH_MS: u64 = 600_000;
/// After that, only one of this many scans does, because years of rotation leave many such files.
const SEARCH_EVERY: u64 = 100;

impl Tailer {
    /// Updates the tracked files among those that the watches have found. Returns the files whose content must be looked
    /// up.
    pub(super) fn update_files(&mut self, scan: &mut ScanResult<'_>, files: Vec<FoundFile>) -> Vec<FoundFile> {
        let mut unknown = Vec::new();
        for found in files {
            if scan.file(found.id).is_none() {
                unknown.push(found);
                continue;
            }
            if scan.is_full() {
                break;
            }

            match self.update_file(scan, &found) {
                Ok(true) => {}
                // The file was rewritten, or may be a growing copy.
                Ok(false) => unknown.push(found),
                Err(error) => scan.add_problem(&found.path, &error),
            }
        }
        unknown
    }

    /// Updates a tracked file that was found. Returns false if its content must be looked up like that of a new file.
    fn update_file(&mut self, scan: &mut ScanResult<'_>, found: &FoundFile) -> io::Result<bool> {
        let Some(before) = scan.file(found.id) else { return Ok(false) };
        let is_unchanged = self.observations.is_unchanged(found.id, found.stamp);
        if is_unchanged && before.gone_ms.is_none() && before.path() == found.path {
            return Ok(true);
        }

        let before = before.clone();
        let mut tracked = before.clone();
        tracked.seen_at(&found.path);
        if is_unchanged {
            scan.put(found.id, tracked);
            return Ok(true);
        }

        let Some(file) = self.open_files.reader(found.id, &found.path)? else { return Ok(true) };
        match self.compare(found.id, &file, Some(&before), scan.now_ms)? {
            Comparison::Grown(mark) if may_be_growing_copy(&before, &mark) => {
                scan.put(found.id, tracked);
                return Ok(false);
            }
            Comparison::Grown(mark) => {
                self.advance(scan, found.id, tracked, &file, mark)?;
            }
            // The file was truncated or written anew, or it was deleted and its inode was reused.
            Comparison::Rewritten(_) => {
                scan.remember(found.id, &before);
                if let Some(stamp) = self.open_files.counted(found.id) {
                    scan.truncated.insert(FileId::of_content(&before.mark), stamp);
                }
                return Ok(false);
            }
            Comparison::Unstable => self.history.postpone(&found.path),
        }
        Ok(true)
    }

    /// Searches for the tracked files that no watch has found. Returns those whose content must be looked up.
    pub(super) fn find_missing_files(&mut self, scan: &mut ScanResult<'_>, listings: &mut Listings) -> Vec<FoundFile> {
        let state = scan.state;
        // Scans are numbered from 1, so the first one after a start searches for everything.
        let searches_all = self.observations.round % SEARCH_EVERY == 1;
        let missing = state.files.iter().filter(|(id, tracked)| {
            let is_due = searches_all || tracked.gone_ms.is_none_or(|since| scan.now_ms.abs_diff(since) < SEARCH_MS);
            is_due && !id.is_content() && !scan.present.contains(*id)
        });

        let mut unknown = Vec::new();
        for (id, tracked) in missing.collect::<Vec<_>>() {
            if scan.is_full() {
                break;
            }
            match self.find_missing(scan, *id, listings) {
                Ok(found) => unknown.extend(found),
                Err(error) => scan.add_problem(tracked.path(), &error),
            }
        }
        unknown
    }

    /// Handles a file that was moved or deleted, or whose disk is not mounted. Returns it if its content must be looked
    /// up.
    fn find_missing(
        &mut self,
        scan: &mut ScanResult<'_>,
        id: FileId,
        listings: &mut Listings,
    ) -> io::Result<Option<FoundFile>> {
        let Some(before) = scan.file(id).cloned() else { return Ok(None) };
        if self.watch_of(before.origin()).is_none() {
            scan.put(id, before.missing(scan.now_ms));
            return Ok(None);
        }

        if let Some((path, stamp)) = find_moved(scan, id, &before, listings) {
            scan.present.insert(id);
            let Some(watch) = self.watch_index(&path) else { return self.update_moved(scan, id, &before, &path) };

            // The file was renamed while its directory was read, so that the walk saw neither name.
            let found = FoundFile { id, path, stamp, watch, rotated_from: None };
            return Ok(if self.update_file(scan, &found)? { None } else { Some(found) });
        }

        // A file that is still open can be counted wherever it is, even after its deletion.
        let Some(file) = self.open_files.get(id).cloned() else {
            scan.put(id, before.missing(scan.now_ms));
            return Ok(None);
        };
        let metadata = file.metadata()?;
        let is_deleted = metadata.nlink() == 0;
        if !is_deleted {
            scan.present.insert(id);
        }

        let is_done = is_deleted && self.open_files.is_done(id, scan.now_ms, QUIET_MS);
        if !self.observations.is_unchanged(id, Stamp::from_metadata(&metadata)) {
            return self.update_open(scan, id, &before, &file);
        }
        if is_done {
            self.open_files.close(id);
            scan.remember(id, &before);
        }
        Ok(None)
    }

    /// Updates a file that was moved to a path that no watch selects.
    fn update_moved(
        &mut self,
        scan: &mut ScanResult<'_>,
        id: FileId,
        before: &FileEntry,
        path: &Path,
    ) -> io::Result<Option<FoundFile>> {
        let Some(file) = self.open_files.reader(id, path)? else { return Ok(None) };
        let mut moved = before.clone();
        moved.seen_at(path);
        scan.put(id, moved.clone());

        if self.observations.is_unchanged(id, Stamp::from_metadata(&file.metadata()?)) {
            return Ok(None);
        }
        self.update_open(scan, id, &moved, &file)
    }

    /// Updates a file that no watch finds. Only growth counts: if it was rewritten, an unwatched file has reused its
    /// inode. Returns the file if it may be a growing copy, which must be looked up so that no bytes count twice.
    fn update_open(
        &mut self,
        scan: &mut ScanResult<'_>,
        id: FileId,
        before: &FileEntry,
        file: &File,
    ) -> io::Result<Option<FoundFile>> {
        match self.compare(id, file, Some(before), scan.now_ms)? {
            Comparison::Grown(mark) if may_be_growing_copy(before, &mark) => {
                let watch = self.watch_index(before.origin());
                let path = before.path().to_owned();
                let stamp = Stamp::from_metadata(&file.metadata()?);
                let rotated_from = (before.origin() != path).then(|| before.origin().to_owned());
                return Ok(watch.map(|watch| FoundFile { id, path, stamp, watch, rotated_from }));
            }
            Comparison::Grown(mark) => {
                self.advance(scan, id, before.clone(), file, mark)?;
            }
            Comparison::Rewritten(_) => {
                self.open_files.close(id);
                // Remember the content under the path that it had before this scan. `before` may already have the
                // inode's new path, at which that content was never seen.
                scan.remember(id, scan.state.files.get(&id).unwrap_or(before));
                // The inode may now belong to the next copy of the log, which must still be found.
                scan.present.remove(&id);
            }
            Comparison::Unstable => self.history.postpone(before.path()),
        }
        Ok(None)
    }

    /// Returns the unwatched copies that `copytruncate` has made of `content`, beside the log or its link's target.
    pub(super) fn find_copies(
        &self,
        scan: &mut ScanResult<'_>,
        content: FileId,
        listings: &mut Listings,
    ) -> Vec<FoundFile> {
        let Some(mut log) = scan.file(content).cloned() else { return Vec::new() };
        let mut copies = listings.unwatched_copies(scan, content, log.path(), &self.watches);

        if copies.is_empty()
            && let Some(target) = links::current_target(log.path())
        {
            copies = listings.unwatched_copies(scan, content, &target, &self.watches);
            if !copies.is_empty() {
                // A short copy is recognized by its name, which comes from the target's and not from the link's.
                log.seen_at(&target);
                scan.put(content, log.missing(scan.now_ms));
            }
        }

        scan.present.extend(copies.iter().map(|copy| copy.id));
        copies
    }

    /// Counts what was appended to a file since it was scanned. Returns false if it was truncated.
    pub(super) fn catch_up(&mut self, scan: &mut ScanResult<'_>, id: FileId, tracked: FileEntry) -> io::Result<bool> {
        let Some(file) = self.open_files.reader(id, tracked.path())? else { return Ok(false) };
        let Comparison::Grown(mark) = self.compare(id, &file, Some(&tracked), scan.now_ms)? else { return Ok(false) };
        self.advance(scan, id, tracked, &file, mark)
    }

    /// Counts a file's bytes up to a new mark. If it was truncated meanwhile, returns false and leaves the old mark: a
    /// copy then counts from there.
    fn advance(
        &mut self,
        scan: &mut ScanResult<'_>,
        id: FileId,
        mut tracked: FileEntry,
        file: &File,
        mark: Mark,
    ) -> io::Result<bool> {
        let grown = growth(file, &tracked.mark, tracked.mark.offset, &mark)?;
        if !grown.is_stable {
            self.history.postpone(tracked.path());
            return Ok(false);
        }

        if grown.bytes > 0
            && let Some(log) = self.abandoned_log(&tracked, &grown.stamp)
        {
            tracked = FileEntry::continuing(&log, tracked.path(), tracked.mark);
        }

        if grown.bytes > 0 && self.is_another_log(&tracked, &grown.stamp) {
            scan.ignored.insert(tracked.path().into());
            tracked = FileEntry::new(tracked.path(), mark);
        } else {
            let bytes = self.countable(id, tracked.origin(), file, mark.offset, grown.bytes)?;
            let scanned_ms = self.last_seen_ms(scan, id, tracked.path(), &mark);
            scan.count(NewBytes::new(self.label(tracked.origin()), bytes, grown.stamp, Some(scanned_ms), scan.now_ms));
        }

        // An uncertain mark says that the file was taken for a copy, and has not been counted. The new mark lacks that
        // flag, so it only replaces such a mark if the file has grown.
        if !tracked.mark.is_uncertain() || mark.offset > tracked.mark.offset {
            tracked.mark = mark;
        }
        self.track(scan, id, tracked, file, &grown);
        Ok(true)
    }

    /// Detects a program that has written to `app.log.1` since before the watch, because it continues its log there or
    /// has not reopened it. Returns `app.log` if that file is missing, idle, or empty and no older than this one.
    fn abandoned_log(&self, tracked: &FileEntry, stamp: &Stamp) -> Option<PathBuf> {
        let path = tracked.path();
        if self.watch_of(tracked.origin()).is_some() || self.watch_of(path).is_some() {
            return None;
        }

        let usual = possible_logs(path.file_name()?).into_iter().filter(|(_, naming)| *naming == Naming::Usual);
        let log = usual.map(|(name, _)| path.with_file_name(name)).find(|log| self.watch_of(log).is_some())?;
        let is_abandoned = match watched::metadata(&log).map(|metadata| Stamp::from_metadata(&metadata)) {
            Ok(log) if log.size == 0 => log.created_ms() >= stamp.created_ms(),
            Ok(log) => is_continuation(stamp, &log),
            Err(error) => error.kind() == io::ErrorKind::NotFound,
        };
        is_abandoned.then_some(log)
    }

    /// Returns true if a growing file is only watched for its rotated name, and has never been the log.
    fn is_another_log(&self, tracked: &FileEntry, stamp: &Stamp) -> bool {
        self.watch_of(tracked.path()).is_none()
            && (self.watch_of(tracked.origin()).is_none() || is_written_beside(tracked.path(), stamp, tracked.origin()))
    }
}

/// Returns the path and the stamp of a missing file, if it is near its last path or near the target of its link.
fn find_moved(
    scan: &ScanResult<'_>,
    id: FileId,
    before: &FileEntry,
    listings: &mut Listings,
) -> Option<(PathBuf, Stamp)> {
    let has_just_left = before.gone_ms.is_none();
    let depth = if has_just_left { Depth::Subdirectories } else { Depth::SameDirectory };
    if let Some(moved) = listings.find(before.path(), id, depth) {
        return Some(moved);
    }

    let mut target = links::last_target(scan, id, before.path());
    // The state of an older version has no targets.
    if target.is_none() && has_just_left {
        target = links::current_target(before.path());
    }
    listings.find(&target?, id, depth)
}

/// Returns true if a file's new bytes may be another file's. A file that was empty could not be recognized as a copy yet.
const fn may_be_growing_copy(before: &FileEntry, mark: &Mark) -> bool {
    mark.offset > before.mark.offset && (before.mark.offset == 0 || before.copy_of.is_some())
}
