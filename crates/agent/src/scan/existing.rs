//! Separates old content from the bytes that were written under a watch, in a file that is read for the first time.
//!
//! A watch starts with its first scan. Its `existing` setting can skip old content, or count it toward the current day.
//! Without the setting, old content counts toward the days on which it was written. If the agent has lost its state
//! (`after_loss`), old content is skipped, because it may have been counted. If the cluster knows when an earlier state
//! directory last reported the watch, only what was written since then counts; see [`unreported`].
//!
//! Content from before a watch started follows the watch's `existing` setting, while later bytes always count. One file
//! can have both. For example, a file of 4,000 bytes is unreadable when its watch starts, and has 5,000 bytes when it
//! becomes readable. The 4,000 bytes are its existing part, and the other 1,000 are usage under the watch.

use std::io;
use std::path::Path;

use crate::config::{COMPRESSED_NAMES, Existing, Watch};
use crate::dating::bytes_until;
use crate::files::file::{FileId, Stamp, bytes_at};
use crate::files::gzip::unpacked_head;
use crate::files::watched;
use crate::scan::decision::Age;
use crate::scan::growth::{NewBytes, is_written_beside};
use crate::scan::history::{CLOCK_MARGIN_MS, ExistingPart};
use crate::scan::lookup::NewFile;
use crate::scan::names::has_rotated_name;
use crate::scan::result::ScanResult;
use crate::scan::tailer::{Tailer, is_new, skips};
use crate::scan::unreported;
use crate::spool::origin::Origin;
use crate::spool::state::Label;

/// The bytes of a new file that were not counted in any other file.
pub(super) struct UncountedBytes {
    pub(super) label: Label,
    pub(super) bytes: u64,
    pub(super) stamp: Stamp,
    /// True if they begin at the file's first byte.
    pub(super) is_whole: bool,
    /// The last scan that read the file, or the content that it continues.
    pub(super) seen_ms: Option<u64>,
}

impl Tailer {
    /// Decides whether a file's content is recent enough to count.
    pub(super) fn age(&self, scan: &ScanResult<'_>, new: &NewFile<'_>) -> io::Result<Age> {
        let found = new.found;
        let watch = &self.watches[found.watch];
        if new.before.is_none() && skips(scan.state, watch) {
            return Ok(Age::Skipped);
        }
        if let Some(archive) = self.unpacked_from(scan, new)? {
            return Ok(Age::Unpacked(archive));
        }
        let Some(log) = &found.rotated_from else { return Ok(Age::Current) };
        if new.own_offset() == 0 && self.is_foreign(scan, new, log) {
            return Ok(Age::Foreign);
        }
        if new.before.is_some() {
            return Ok(Age::Current);
        }

        // The file is only watched as a rotated form of its log. On a first scan, an explicit `existing` setting leaves
        // it out, because that setting only covers the files that the pattern names. Later, it is left out if it dates
        // from before the upgrade from an agent version that did not look for rotated names.
        let is_earlier = if is_new(scan.state, watch) {
            watch.existing.is_some()
        } else {
            found.stamp.modified_ms() < self.history.upgraded_ms()
        };
        Ok(if is_earlier { Age::RotatedEarlier } else { Age::Current })
    }

    /// Returns true if a file with a rotated name appears to be another program's log.
    fn is_foreign(&self, scan: &ScanResult<'_>, new: &NewFile<'_>, log: &Path) -> bool {
        let stamp = &new.found.stamp;
        match scan.state.files.get(&new.found.id).filter(|tracked| tracked.mark.may_belong_to(stamp)) {
            Some(tracked) if self.watch_of(tracked.origin()).is_none() => true,
            Some(_) => is_written_beside(&new.found.path, stamp, log),
            None => {
                // The file is untracked. If it was rotated from the log and existed before the agent's upgrade, the
                // older agent would have tracked it under the log's name. So if it has been written to since the
                // upgrade, it belongs to another program.
                let upgraded_ms = self.history.upgraded_ms();
                let predates_upgrade = stamp.created_ms().is_some_and(|created_ms| created_ms < upgraded_ms);
                let spans_upgrade = predates_upgrade && stamp.modified_ms() >= upgraded_ms;
                spans_upgrade || is_written_beside(&new.found.path, stamp, log)
            }
        }
    }

    /// Returns the old archive that a file is being unpacked from. Such a file looks new until it gets the archive's time.
    fn unpacked_from(&self, scan: &ScanResult<'_>, new: &NewFile<'_>) -> io::Result<Option<FileId>> {
        let path = &new.found.path;
        let has_archives = path.parent().is_some_and(|directory| scan.archive_directories.contains(directory));
        if !has_archives || new.mark.offset == 0 || !has_rotated_name(path) {
            return Ok(None);
        }

        for extension in COMPRESSED_NAMES.map(|pattern| pattern.trim_start_matches("*.")) {
            let archive = path.with_added_extension(extension);
            let Ok(metadata) = watched::metadata(&archive) else { continue };
            let stamp = Stamp::from_metadata(&metadata);
            let id = FileId::from_metadata(&metadata);
            let is_old = stamp.modified_ms() < self.history.scanned_ms() && !self.archives.contains(id, &stamp);
            // If the file is older than the archive, it is being compressed.
            if !is_old || stamp.created_ms() > new.found.stamp.created_ms() {
                continue;
            }

            // An unrelated old archive may have the same name, so compare the first bytes. If the archive cannot be
            // read, assume that it is the source as long as the file is still being written.
            let is_source = match watched::open(&archive).and_then(|file| unpacked_head(&file)) {
                Ok(head) => head.starts_with(&bytes_at(&new.file, 0, new.mark.head.length)?.unwrap_or_default()),
                Err(_) => !new.is_settled,
            };
            if is_source {
                return Ok(Some(id));
            }
        }
        Ok(None)
    }

    /// Counts the bytes of a new file that no other file has accounted for, as old content or as usage under the watch.
    ///
    /// There are three cases. On a watch's first scan, all bytes are old content. The same holds for a rotated file
    /// that appears later with an old modification time. Any other file is usage since the last scan that could have
    /// seen it, apart from its existing part. Passing no scan time to `NewBytes::new` marks bytes as old content.
    pub(super) fn count_new_file(&self, scan: &mut ScanResult<'_>, new: &NewFile<'_>, uncounted: UncountedBytes) {
        let UncountedBytes { label, mut bytes, stamp, is_whole, seen_ms } = uncounted;
        let found = new.found;
        let watch = &self.watches[found.watch];
        if seen_ms.is_none() && is_new(scan.state, watch) {
            let reported_ms = unreported::reported_ms(scan, watch, found);
            // With an explicit setting, existing content of unknown history is usage of the current day.
            let is_undated = watch.existing.is_some() && reported_ms.is_none();
            let mut existing = NewBytes::new(label, bytes, stamp, is_undated.then_some(scan.now_ms), scan.now_ms);
            existing.usage.may_overlap = is_undated && scan.state.scanned_watches.is_empty();
            scan.count(existing.in_new_file(found, is_whole).after_report(reported_ms));
            return;
        }

        // Bytes under the watch were written after the last scan that would have seen them.
        let started_ms = self.history.started_ms(watch);
        let read_ms = match (seen_ms, self.history.file_unseen_since_ms(found)) {
            (Some(seen_ms), Some(unseen_ms)) if new.before.is_none() => Some(seen_ms.min(unseen_ms)),
            (seen_ms, unseen_ms) => seen_ms.or(unseen_ms),
        };
        let since_ms = read_ms.unwrap_or(started_ms);

        // A rotated file that an earlier scan would have seen has been unpacked, restored or moved here since.
        let modified_ms = stamp.modified_ms();
        let is_old = modified_ms + CLOCK_MARGIN_MS < since_ms || modified_ms <= since_ms.min(started_ms);
        if is_old && has_rotated_name(&found.path) {
            let leaves_out = modified_ms <= started_ms && (watch.existing.is_some() || scan.state.after_loss);
            if !leaves_out {
                let reported_ms = unreported::reported_ms(scan, watch, found);
                let existing = NewBytes::new(label, bytes, stamp, None, scan.now_ms);
                scan.count(existing.in_new_file(found, is_whole).after_report(reported_ms));
            }
            return;
        }

        let part = self.history.existing_part(found.id, &stamp).filter(|part| is_whole && part.bytes > 0);
        let estimate = || if read_ms.is_none() && is_whole { estimate_existing_part(&stamp, started_ms) } else { None };
        if let Some(part) = part.or_else(estimate) {
            bytes -= self.count_existing_part(scan, watch, &label, part, bytes);
        }
        scan.count(NewBytes::new(label, bytes, stamp, Some(since_ms), scan.now_ms).in_new_file(found, is_whole));
    }

    /// Applies the watch's `existing` setting to what an unreadable file held when the watch started. Returns the size of
    /// that part, up to `max_bytes`.
    pub(super) fn count_existing_part(
        &self,
        scan: &mut ScanResult<'_>,
        watch: &Watch,
        label: &Label,
        part: ExistingPart,
        max_bytes: u64,
    ) -> u64 {
        let bytes = part.bytes.min(max_bytes);
        let to_ms = part.to_ms.min(scan.now_ms);
        match watch.existing {
            _ if scan.state.after_loss => {}
            None => {
                scan.count(NewBytes::between(label.clone(), bytes, Origin::Existing, part.from_ms.min(to_ms), to_ms))
            }
            Some(Existing::Count) => {
                scan.count(NewBytes::between(label.clone(), bytes, Origin::Watched, scan.now_ms, scan.now_ms));
            }
            Some(Existing::Skip | Existing::Recent) => {}
        }
        bytes
    }
}

/// Estimates what a file in an unreadable directory held when its watch started, assuming that it has grown evenly.
fn estimate_existing_part(stamp: &Stamp, started_ms: u64) -> Option<ExistingPart> {
    let modified_ms = stamp.modified_ms();
    if modified_ms <= started_ms {
        return Some(ExistingPart::whole(stamp));
    }

    let from_ms = stamp.created_ms().filter(|created_ms| *created_ms < started_ms)?;
    Some(ExistingPart { bytes: bytes_until(stamp.size, from_ms, modified_ms, started_ms), from_ms, to_ms: started_ms })
}
