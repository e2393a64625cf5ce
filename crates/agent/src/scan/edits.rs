//! Recognizes a log that was edited, or whose oldest lines were removed, by the last bytes that were counted.
//!
//! Mistaking a new log for an edited one loses everything before the match, so an edit needs more evidence than a
//! rotation does. The bytes must be those of the content that the file replaces, they must occur only once, and no
//! rotated file may have appeared.
//!
//! For example, a log was counted up to byte 5,000. Its first 1,000 bytes are removed, and 300 are appended. The tail
//! now ends at byte 4,000 of 4,300, so 300 bytes count.
//!
//! The old bytes themselves are gone. The agent only has their `Mark`, with the length and hash of the tail.

use std::collections::BTreeSet;
use std::io;

use memchr::memmem;

use crate::files::file::{FileId, Fingerprint, Mark, bytes_at};
use crate::files::tail::{MAX_TAIL_BYTES, MIN_TAIL_BYTES};
use crate::files::watched;
use crate::scan::decision::Overlap;
use crate::scan::lookup::{NewFile, is_repetitive};
use crate::scan::names::{has_rotated_name, possible_log_paths};
use crate::scan::result::ScanResult;
use crate::spool::state::FileEntry;

/// Maximum number of bytes at the end of an edited file that are searched for the last counted bytes.
const MAX_SEARCHED_BYTES: u64 = 4 << 20;
/// Maximum number of bytes that this search hashes, however short the lines are.
const MAX_HASHED_BYTES: u64 = 256 << 20;
/// Maximum number of contents that a file is compared with if it is not known which of them was the last.
const MAX_ORIGINALS: usize = 4;

/// A file that may be an edited version of what was at its path.
pub(super) struct Edit<'a> {
    pub(super) scan: &'a ScanResult<'a>,
    pub(super) new: &'a NewFile<'a>,
    /// The file's first bytes.
    pub(super) head: &'a [u8],
}

impl<'a> Edit<'a> {
    /// Returns the content among `candidates` that was last at the file's path, unless it still exists.
    pub(super) fn replaced_contents(&self, candidates: &BTreeSet<FileId>) -> Vec<(FileId, &'a FileEntry)> {
        let scan = self.scan;
        let path = &self.new.found.path;
        // Rank the candidates to find the one that was at this path last. One that was here at the previous scan wins.
        // Ties go to the one that disappeared last, and then to the one that was created last.
        let mut ranked = Vec::new();
        for &id in candidates.iter().filter(|id| **id != self.new.found.id) {
            let Some(tracked) = scan.file(id) else { continue };
            let before = scan.state.files.get(&id);
            let was_at_path = before.is_some_and(|before| before.gone_ms.is_none() && before.path() == path);
            let was_just_truncated_or_deleted = scan.remembered.contains(&id) && tracked.path() == path;
            let was_just_here = was_at_path || was_just_truncated_or_deleted;
            // An editor may keep the original under another name for a moment.
            let was_here = tracked.path() == path || tracked.origin() == path && !has_rotated_name(tracked.path());
            if was_just_here || was_here && !scan.present.contains(&id) {
                let gone_ms = if was_just_here { None } else { tracked.gone_ms };
                // Content without `gone_ms` has disappeared only in this scan, so it ranks as the latest.
                ranked.push(((was_just_here, gone_ms.unwrap_or(u64::MAX), tracked.mark.created_ns), id, tracked));
            }
        }

        let last = ranked.iter().map(|(rank, ..)| *rank).max();
        ranked.retain(|(rank, id, _)| Some(*rank) == last && !scan.present.contains(id));
        ranked.into_iter().take(MAX_ORIGINALS).map(|(_, id, tracked)| (id, tracked)).collect()
    }

    /// Searches the file for the end of one of the `originals`.
    pub(super) fn find_end(&self, originals: &[(FileId, &FileEntry)]) -> io::Result<Overlap> {
        let size = self.new.mark.offset;
        let is_possible = |tracked: &FileEntry| (MIN_TAIL_BYTES..=size).contains(&tracked.mark.tail.length);
        if !originals.iter().any(|(_, original)| is_possible(original)) {
            return Ok(Overlap::Nothing);
        }

        let from = size.saturating_sub(MAX_SEARCHED_BYTES);
        let bytes = bytes_at(&self.new.file, from, size - from)?.unwrap_or_default();
        let mut best = None;
        for (id, original) in originals.iter().filter(|(_, original)| is_possible(original)) {
            let Some(end) = find_tail(&bytes, original.mark.tail) else { continue };
            let end = from + end as u64;
            if !self.was_rotated(&original.mark, end) {
                best = best.max(Some((end, *id)));
            }
        }
        Ok(best.map_or(Overlap::Nothing, |(end, id)| Overlap::Edited(end, id)))
    }

    /// Returns true if the file was changed without moving its end, as databases and login tables are.
    pub(super) fn is_in_place(&self, known: &Mark, has_same_head_and_size: bool) -> io::Result<bool> {
        let has_same_end = known.tail.length >= MIN_TAIL_BYTES && known.has_tail(&self.new.file)?;
        if !has_same_end && !has_same_head_and_size {
            return Ok(false);
        }
        // A NUL byte indicates a binary file. The checks below do not suit it, because it is not rotated and may have
        // identical records.
        if self.head.contains(&0) {
            return Ok(true);
        }
        if self.was_rotated(known, known.offset) {
            return Ok(false);
        }
        if has_same_head_and_size {
            return Ok(true);
        }

        // If lines repeat, a new log could have the same tail at this offset by chance, so the tail must be unique.
        let length = known.offset.min(2 * MAX_TAIL_BYTES);
        let bytes = bytes_at(&self.new.file, known.offset - length, length)?.unwrap_or_default();
        Ok(is_unique(&bytes, &bytes[bytes.len().saturating_sub(known.tail.length as usize)..]))
    }

    /// Returns true if the log was rotated, so that a match of its tail is a coincidence and not an edit.
    ///
    /// A new rotated file shows that, with one exception: a tool may copy the log and leave its last `kept_bytes` in
    /// place. If 1,000 of 5,000 bytes were kept, the log now begins with what is at byte 4,000 of the copy.
    fn was_rotated(&self, original: &Mark, kept_bytes: u64) -> bool {
        let found = self.new.found;
        let mut logs = possible_log_paths(&found.path);
        logs.push(found.source().to_owned());
        let rotated = logs.iter().filter_map(|log| self.scan.rotated.get(log)).flatten();
        let rotated: Vec<_> = rotated.filter(|path| **path != found.path).collect();

        // If the log has kept its last lines, its new beginning is at `start` in the rotated copy.
        let Some(start) = original.offset.checked_sub(kept_bytes) else { return !rotated.is_empty() };
        let head = &self.head[..self.head.len().min(kept_bytes as usize)];
        let has_kept_lines = rotated.iter().take(MAX_ORIGINALS).any(|path| {
            let copied = watched::open(path).and_then(|copy| bytes_at(&copy, start, head.len() as u64));
            start > 0 && copied.is_ok_and(|copied| copied.as_deref() == Some(head))
        });
        !rotated.is_empty() && !has_kept_lines
    }
}

/// Returns the offset after the only occurrence of a tail.
fn find_tail(bytes: &[u8], tail: Fingerprint) -> Option<usize> {
    let length = tail.length as usize;
    // Only the tail's hash is known, so candidate ranges are hashed, starting at the end. It is enough to try line
    // boundaries: a tail of the minimum length usually ends at one, and a longer tail always begins at one.
    let boundaries = memchr::memrchr_iter(b'\n', bytes).map(|at| at + 1);
    let boundaries = std::iter::once(bytes.len()).chain(boundaries).chain(std::iter::once(0));
    let mut ranges = boundaries
        .filter_map(|at| {
            if tail.length == MIN_TAIL_BYTES { Some(at.checked_sub(length)?..at) } else { Some(at..at + length) }
        })
        .filter(|range| range.end <= bytes.len())
        .take((MAX_HASHED_BYTES / tail.length) as usize);

    let range = ranges.find(|range| Fingerprint::of(&bytes[range.clone()]) == tail)?;
    is_unique(bytes, &bytes[range.clone()]).then_some(range.end)
}

fn is_unique(bytes: &[u8], tail: &[u8]) -> bool {
    !is_repetitive(tail) && memmem::find_iter(bytes, tail).nth(1).is_none()
}
