//! Determines how much of a file's content has already been counted in another file, which may no longer exist. This
//! happens when a log is copied, rotated, edited, restored or moved, or its disk is remounted.
//!
//! Both content and location matter. One kilobyte of identical content is enough to identify a log, regardless of its
//! location. A shorter match could be a coincidence, so it is only accepted if one file's name is derived from the
//! other's.
//!
//! The new file is compared with each candidate for its *original*, and the longest match wins. An original that still
//! exists is compared directly. Of any other, only its *mark* is left: its counted length, with hashes of its first
//! kilobyte (the *head*) and of its last record. For example, a new file of 7,000 bytes matches two marks, of 2,000 and
//! 5,000 bytes. The result is `UpTo(5000, …)`. If nothing matches, the file may still be an edited version of what was
//! at its path.

use std::io;

use crate::files::file::{FileId, HEAD_BYTES, Mark, Stamp, bytes_at, common_length, is_prefix, is_restored};
use crate::files::holes::{self, data_bytes};
use crate::files::open_files::OpenFiles;
use crate::files::watched::File;
use crate::scan::contents::{Contents, MIN_COMPARED_BYTES};
use crate::scan::decision::Overlap;
use crate::scan::edits::Edit;
use crate::scan::names::{file_name, is_rotated, rotated_log_path};
use crate::scan::result::ScanResult;
use crate::scan::walk::FoundFile;
use crate::spool::state::Tracked;

/// Maximum common prefix of two independent logs, in bytes. A longer one means that one log is a copy.
const MAX_COMMON_PREFIX_BYTES: u64 = 4 << 10;

/// An open file whose content has to be looked up.
#[derive(Debug)]
pub(super) struct NewFile<'a> {
    pub(super) found: &'a FoundFile,
    pub(super) file: File,
    /// The fingerprints of its whole content.
    pub(super) mark: Mark,
    /// The file's existing entry in the state. It has one if earlier scans found it empty, or took it for a copy.
    pub(super) before: Option<Tracked>,
    /// True if no program is currently writing to it.
    pub(super) is_settled: bool,
}

/// The comparison of one new file with the counted contents.
#[derive(Debug)]
pub(super) struct Lookup<'a> {
    scan: &'a ScanResult<'a>,
    open_files: &'a OpenFiles,
    new: &'a NewFile<'a>,
    /// The file's first bytes.
    head: Vec<u8>,
    /// True if its timestamps are older than the file.
    is_restored: bool,
    /// True if its beginning identifies it; a text that only repeats its first line does not.
    is_distinct: bool,
    /// True if it begins with a hole.
    is_hollow: bool,
    /// True if all other new files were looked up already.
    is_last_pass: bool,
}

impl<'a> Lookup<'a> {
    pub(super) fn new(
        scan: &'a ScanResult<'a>,
        open_files: &'a OpenFiles,
        new: &'a NewFile<'a>,
        is_last_pass: bool,
    ) -> io::Result<Lookup<'a>> {
        let head = bytes_at(&new.file, 0, new.mark.head.length)?.unwrap_or_default();
        let is_hollow = holes::is_hole(&head);
        let is_restored = is_restored(&new.file.metadata()?);
        let is_distinct = !is_hollow && !is_repetitive(&head);
        Ok(Lookup { scan, open_files, new, head, is_restored, is_distinct, is_hollow, is_last_pass })
    }

    /// Determines the part of the file that has already been counted.
    pub(super) fn overlap(&self, contents: &Contents) -> io::Result<Overlap> {
        // Few files begin with a hole, so all of them are compared.
        let identifies = self.is_distinct || self.is_hollow;
        let head = (self.new.mark.head.length == HEAD_BYTES && identifies).then_some(self.new.mark.head);

        let mut best = Overlap::Nothing;
        let mut best_rank = (0, false);
        let candidates = contents.candidates(self.new.found, head);
        for &id in &candidates {
            let Some(original) = self.scan.file(id).filter(|original| original.mark.offset >= MIN_COMPARED_BYTES)
            else {
                continue;
            };
            if id == self.new.found.id || self.begins_otherwise(original) {
                continue;
            }
            let overlap = if self.scan.present.contains(&id) {
                self.compare_with_file(id, original)?
            } else {
                self.compare_with_content(id, original)?
            };
            // Among matches of equal length, an original is preferred to its copies.
            let rank = (self.length(overlap), original.copy_of.is_none());
            if rank.0 > 0 && rank > best_rank {
                best = overlap;
                best_rank = rank;
            }
        }

        if best != Overlap::Nothing {
            return Ok(best);
        }

        let edit = self.edit();
        let mut originals = edit.replaced_contents(&candidates);
        originals.retain(|(_, original)| !self.is_after_truncation(original));
        edit.find_end(&originals)
    }

    fn edit(&self) -> Edit<'_> {
        Edit { scan: self.scan, new: self.new, head: &self.head }
    }

    /// Returns the number of known bytes for ranking. An unclear result outranks everything but a match of the whole
    /// file.
    const fn length(&self, overlap: Overlap) -> u64 {
        match overlap {
            Overlap::Nothing => 0,
            Overlap::UpTo(offset, _) | Overlap::Edited(offset, _) if offset < self.new.mark.offset => offset,
            Overlap::Unclear | Overlap::Later => self.new.mark.offset,
            Overlap::UpTo(..) | Overlap::Edited(..) | Overlap::CopyOf { .. } => self.new.mark.offset + 1,
        }
    }

    /// Returns true if the file's first bytes rule out this content. They cannot if the file has the same path, because
    /// it may have been edited.
    fn begins_otherwise(&self, original: &Tracked) -> bool {
        let is_comparable = original.mark.head.length <= self.head.len() as u64;
        !self.is_in_place_of(original) && is_comparable && !original.mark.has_head(&self.head)
    }

    /// Returns true if the file has the name that the other one had.
    fn is_in_place_of(&self, original: &Tracked) -> bool {
        self.new.found.path == original.origin() || self.new.found.path == original.path()
    }

    /// Returns true if the log had this content and has been seen empty since. A program would not rewrite that much
    /// identical text, so the content must have been restored.
    fn is_after_truncation(&self, original: &Tracked) -> bool {
        let was_empty = self.scan.file(self.new.found.id).is_some_and(Tracked::is_empty);
        was_empty && original.mark.is_same_file(&self.new.mark) && !original.mark.is_long()
    }

    /// Compares with a file that still exists.
    fn compare_with_file(&self, id: FileId, original: &Tracked) -> io::Result<Overlap> {
        let known = &original.mark;
        let whole_head = known.head.length == HEAD_BYTES;
        if original.path() != original.origin() && self.new.found.path == original.origin() && !self.is_restored {
            // The log was renamed and its program started a new one, unless an editor is writing the same content
            // again.
            let rotated = is_rotated(original.path(), original.origin());
            // If the file was only renumbered, its old name now belongs to another rotated file, not to a new log.
            let is_renumbered = rotated_log_path(original.path()) == rotated_log_path(original.origin());
            if rotated || !is_renumbered && (!whole_head || !self.is_distinct) {
                return Ok(Overlap::Nothing);
            }
        }

        let elsewhere = self.new.found.path.parent() != original.path().parent();
        let same_name = [original.path(), original.origin()].map(file_name).contains(&file_name(&self.new.found.path));
        if elsewhere && same_name && !self.is_distinct && !self.is_restored {
            // Two programs wrote the same text.
            return Ok(Overlap::Nothing);
        }

        let Ok(live) = self.open_files.reader(id, original.path()) else {
            return self.compare_with_content(id, original);
        };
        let Some(live) = live else { return self.unclear_if_alike(known) };
        let shared = self.shared_with(id, known, &live, elsewhere)?;
        if !known.matches(&live)? {
            return self.unclear_if_alike(known);
        }

        // Anything that a copy has gained since it was scanned is handled by its own lookup.
        let is_beyond = original.copy_of.is_some() && self.length(shared).min(self.new.mark.offset) > known.offset;
        Ok(if is_beyond { Overlap::UpTo(known.offset, id) } else { shared })
    }

    /// Compares the file with the existing file `live`, which has been counted up to `known`.
    fn shared_with(&self, id: FileId, known: &Mark, live: &File, elsewhere: bool) -> io::Result<Overlap> {
        let size = self.new.mark.offset;
        // A copy made since the last scan holds at least what the original had at that time.
        let earlier = self.scan.state.files.get(&id).map(|earlier| earlier.mark);
        let min_copy_bytes = match earlier {
            Some(earlier) if earlier.offset > 0 && earlier.matches(live)? => {
                earlier.offset.min(MAX_COMMON_PREFIX_BYTES)
            }
            Some(_) | None => known.offset.min(HEAD_BYTES),
        };

        if is_prefix(&self.new.file, live, size)? {
            let is_complete = size >= min_copy_bytes || self.is_restored;
            let related = is_complete || known.head.length == HEAD_BYTES || !elsewhere;
            return Ok(if related { Overlap::CopyOf { original: id, is_complete } } else { Overlap::Nothing });
        }
        if known.is_prefix_of(&self.new.file, size)? {
            return Ok(Overlap::UpTo(common_length(&self.new.file, live, known.offset)?.max(known.offset), id));
        }

        // Either both files grew after the copy was made, or they merely start alike.
        let same = common_length(&self.new.file, live, 0)?;
        let long = same >= min_copy_bytes && same >= HEAD_BYTES;
        let copied = long && (!self.is_hollow || data_bytes(&self.new.file, 0, same)? >= HEAD_BYTES);
        Ok(if copied { Overlap::UpTo(same, id) } else { Overlap::Nothing })
    }

    /// Handles an original that was truncated or moved since it was scanned.
    fn unclear_if_alike(&self, known: &Mark) -> io::Result<Overlap> {
        let size = self.new.mark.offset;
        Ok(if size < known.head.length || known.shares_head(&self.new.file, size)? {
            Overlap::Unclear
        } else {
            Overlap::Nothing
        })
    }

    /// Compares with content whose file is gone: only its fingerprints are left.
    fn compare_with_content(&self, id: FileId, original: &Tracked) -> io::Result<Overlap> {
        let size = self.new.mark.offset;
        let known = &original.mark;
        let in_place = self.is_in_place_of(original);
        let deleted = id.is_content() || self.open_files.get(id).is_some();
        if in_place && deleted && (!self.is_distinct || self.is_after_truncation(original)) && !self.is_restored {
            // The log was deleted or truncated, and its program wrote the same text again.
            return Ok(Overlap::Nothing);
        }
        if known.is_prefix_of(&self.new.file, size)? {
            return Ok(Overlap::UpTo(known.offset, id));
        }

        // The file may be an older copy, which lacks the end of the counted content.
        let comparable = self.is_distinct || self.is_hollow && in_place && self.is_restored;
        let alike = comparable && known.head.length == HEAD_BYTES && known.shares_head(&self.new.file, size)?;
        if alike && !self.is_last_pass {
            return Ok(Overlap::Later);
        }
        if alike && size < known.offset && self.was_copied_before_last_count(id, original)? {
            return Ok(Overlap::UpTo(size, id));
        }
        let long_known =
            || Ok::<_, io::Error>(self.new.mark.long(&self.new.file)?.is_some_and(|long| self.scan.knows(&long)));
        if alike && size < known.offset && self.new.own_offset() == 0 && (self.is_restored || long_known()?) {
            if !self.new.is_settled && !self.is_restored {
                // The rest of the copy may not have been written yet.
                return Ok(Overlap::Unclear);
            }
            tracing::warn!(
                path = %self.new.found.path.display(),
                bytes = size,
                "this file begins with the same content as a deleted file that was already counted; treating it as an \
                 older copy and skipping it"
            );
            return Ok(Overlap::UpTo(size, id));
        }

        // The file was changed in place, as databases and login tables are.
        let is_same_file = in_place && known.is_same_file(&self.new.mark);
        let is_changed = is_same_file && self.edit().is_in_place(known, alike && size == known.offset)?;
        Ok(if is_changed { Overlap::Edited(known.offset, id) } else { Overlap::Nothing })
    }

    /// Returns true if rotation made this file before the log was counted last: the log went on between copying and
    /// truncation.
    fn was_copied_before_last_count(&self, id: FileId, log: &Tracked) -> io::Result<bool> {
        let Some(counted) = self.scan.truncated.get(&id) else { return Ok(false) };
        let stamp = Stamp::from_metadata(&self.new.file.metadata()?);
        Ok(is_rotated(&self.new.found.path, log.path()) && !stamp.is_written_after(counted))
    }
}

/// Returns true if a text only repeats one line. Such content identifies nothing.
pub(super) fn is_repetitive(text: &[u8]) -> bool {
    let mut ends = text.iter().enumerate().filter(|(_, byte)| **byte == b'\n').map(|(at, _)| at);
    let line = match (ends.next(), ends.next()) {
        (Some(first), Some(second)) => second - first,
        (Some(first), None) => first + 1,
        _ => 1,
    };
    line < text.len() && text[line..] == text[..text.len() - line]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repetitive_text_does_not_identify_a_file() {
        let text = b"a line of app.log\n".repeat(30);
        assert!(is_repetitive(&text) && is_repetitive(&text[5..300]) && is_repetitive(&[b'x'; 100]));
        assert!(!is_repetitive(b"one\ntwo\nthree\n") && !is_repetitive(&[&text[..], b"end"].concat()));
        assert!(!is_repetitive(b"one line\n") && !is_repetitive(b""));
    }
}
