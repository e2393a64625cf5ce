//! Decides which of the paths that a scan could not read are missing data.
//!
//! Most hosts have a few private files and directories among their logs. Such a path only matters once something is
//! written to it. Its size and times show that, and need no permission to read it.
//!
//! This runs at the end of each scan. A path that matters is listed as unreadable, and its bytes still count once it
//! can be read. If it is deleted or truncated before that, it leaves a gap. To notice growth in a file that was never
//! readable, its first size is recorded as its existing part.

use std::collections::BTreeSet;
use std::io;
use std::path::Path;

use crate::dating::SLOT_MS;
use crate::files::file::{FileId, Stamp};
use crate::files::watched;
use crate::scan::history::CLOCK_MARGIN_MS;
use crate::scan::listings::{Depth, Listings};
use crate::scan::missing::{MissingData, MissingKind, UnreadablePath};
use crate::scan::names::{has_archive_name, possible_log_paths};
use crate::scan::result::ScanResult;
use crate::scan::tailer::{Tailer, is_new};

impl Tailer {
    /// Replaces the list of unreadable paths, and records a gap for each one that was deleted or truncated unread.
    pub(super) fn list_unreadable(&mut self, scan: &mut ScanResult<'_>, listings: &mut Listings) {
        let mut unreadable = Vec::new();
        for (path, reason) in &scan.problems {
            unreadable.extend(self.assess(scan, path, reason));
        }
        unreadable.append(&mut scan.unreadable);

        // A scan that has ended early has not tried every path.
        if scan.is_full() {
            return;
        }
        let still_listed: BTreeSet<FileId> = unreadable.iter().filter_map(|entry| entry.file).collect();
        // Store the new list, and check what has become of each file on the previous one.
        for UnreadablePath { data, file, size } in self.missing.replace_unreadable(unreadable) {
            let Some(id) = file else { continue };
            let path = Path::new(&data.path);
            let fate = if was_truncated(scan, id, path, size) {
                "truncated"
            } else if !still_listed.contains(&id) && self.was_deleted(scan, listings, id, path) {
                "deleted"
            } else {
                continue;
            };
            let reason = format!("it was {fate} before it could be read ({})", data.reason);
            self.missing.add_gap(path, data.from_ms, data.to_ms, reason);
        }
    }

    /// Returns the entry for a path, if data is missing. Also makes sure that a later scan dates that data correctly.
    fn assess(&mut self, scan: &ScanResult<'_>, path: &Path, reason: &str) -> Option<UnreadablePath> {
        let from_ms = self.unread_since_ms(scan, path);
        let entry = |to_ms: u64, file: Option<FileId>, size: u64| {
            let path = path.to_string_lossy().into_owned();
            let to_ms = to_ms.min(scan.now_ms).max(from_ms);
            let data = MissingData { path, kind: MissingKind::Unreadable, from_ms, to_ms, reason: reason.to_owned() };
            UnreadablePath { data, file, size }
        };

        let may_hide_data = match watched::metadata(path) {
            Ok(metadata) if metadata.is_file() => {
                let id = FileId::from_metadata(&metadata);
                let stamp = Stamp::from_metadata(&metadata);
                self.history.forget_truncated_part(id, &stamp);
                let has_grown = self.has_grown(scan, path, id, &stamp, from_ms);
                if has_grown {
                    self.history.postpone(path);
                } else if scan.file(id).is_none() {
                    self.history.add_existing_part(path, id, &stamp);
                }
                self.history.keep_existing_part(id);
                return has_grown.then(|| entry(stamp.modified_ms(), Some(id), stamp.size));
            }
            // A directory changes with its permissions, and whenever a file in it is created or rotated.
            Ok(metadata) => Stamp::from_metadata(&metadata).changed_ms() > from_ms,
            Err(error) => error.kind() == io::ErrorKind::PermissionDenied && self.watch_of(path).is_some(),
        };

        self.history.postpone(path);
        // The time is rounded, so that the list does not have to be written in every scan.
        (may_hide_data || scan.blocking.contains(path)).then(|| entry(scan.now_ms - scan.now_ms % SLOT_MS, None, 0))
    }

    /// Returns the time since which a path has been watched, but not read.
    fn unread_since_ms(&self, scan: &ScanResult<'_>, path: &Path) -> u64 {
        let mut logs = std::iter::once(path.to_owned()).chain(possible_log_paths(path));
        let watch = logs.find_map(|log| self.watch_of(&log));
        if watch.is_some_and(|watch| is_new(scan.state, watch)) {
            return scan.now_ms;
        }

        let started_ms = watch.map_or(self.history.last_start_ms(), |watch| self.history.started_ms(watch));
        self.history.unseen_since_ms(path).unwrap_or(started_ms)
    }

    /// Returns true if an unreadable file's size and time show that it has uncounted bytes from after `since_ms`.
    fn has_grown(&self, scan: &ScanResult<'_>, path: &Path, id: FileId, stamp: &Stamp, since_ms: u64) -> bool {
        // Unreadable archives are reported by the code that unpacks them, unless their compressed size is what counts.
        let is_archive = has_archive_name(path);
        if stamp.size == 0 || is_archive && !self.watch_of(path).is_some_and(|watch| watch.count_compressed) {
            return false;
        }

        let counted =
            scan.file(id).filter(|tracked| tracked.mark.may_belong_to(stamp)).map(|tracked| tracked.mark.offset);
        match counted.or_else(|| Some(self.history.existing_part(id, stamp)?.bytes)) {
            Some(known_bytes) => stamp.size != known_bytes && stamp.modified_ms() + CLOCK_MARGIN_MS > since_ms,
            None => stamp.modified_ms() > since_ms,
        }
    }

    /// Returns true if a file is neither readable, excluded, moved nor compressed now, and its disk is still there.
    fn was_deleted(&self, scan: &ScanResult<'_>, listings: &mut Listings, id: FileId, path: &Path) -> bool {
        // The device number changes if a disk is mounted again.
        let is_in_place = match watched::metadata(path) {
            Ok(metadata) => FileId::from_metadata(&metadata).inode() == id.inode(),
            Err(error) => error.kind() != io::ErrorKind::NotFound,
        };
        if is_in_place || scan.present.contains(&id) || listings.find(path, id, Depth::Subdirectories).is_some() {
            return false;
        }

        let mut logs = possible_log_paths(path);
        logs.push(path.to_owned());
        let is_compressed = self.archives.pending().iter().any(|archive| {
            archive.source() == path || possible_log_paths(archive.path()).iter().any(|log| logs.contains(log))
        });
        !is_compressed && path.parent().is_some_and(|directory| watched::read_dir(directory).is_ok())
    }
}

/// Returns true if a file has become smaller than `size`, and rotation has left no copy of it.
fn was_truncated(scan: &ScanResult<'_>, id: FileId, path: &Path, size: u64) -> bool {
    let Ok(metadata) = watched::metadata(path) else { return false };
    if FileId::from_metadata(&metadata) != id || metadata.len() >= size {
        return false;
    }

    // A new or unreadable rotated file of the same log may hold the bytes. This also covers a rotated file that only
    // looks smaller because it was compressed and its inode was reused.
    let mut logs = possible_log_paths(path);
    logs.push(path.to_owned());
    let is_copy = |other: &Path| other != path && possible_log_paths(other).iter().any(|log| logs.contains(log));
    !logs.iter().any(|log| scan.rotated.contains_key(log)) && !scan.problems.keys().any(|other| is_copy(other))
}
