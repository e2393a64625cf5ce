//! Determines how much of a file's content has already been counted in another file, which may no longer exist. This
//! happens when a log is copied, rotated, edited, restored or moved, or its disk is remounted.
//!
//! Both content and location matter. One kilobyte of identical content is enough to identify a log, regardless of its
//! location. A shorter match could be a coincidence, so it is only accepted if one file's name is derived from the
//! other's.
//!
//! The new file is compared with each candidate for its original, and the longest match wins. An original that still
//! exists is compared directly. Of any other, only its mark is left. For example, a new file of 7,000 bytes matches two
//! marks, of 2,000 and 5,000 bytes. The result is `UpTo(5000, …)`. If nothing matches, the file may still be an edited
//! version of what was at its path.
//!
//! A new file is compared with the candidates as they are known at that moment. If it begins like a vanished original
//! but lacks that original's end, a better match may be among the other new files. The result is then `Later`, and the
//! caller repeats the lookup in a *second pass*, after it has added those files.
//!
//! An entry's `path()` is where its file was last seen, which differs from its `origin()` after a rename.

use std::io;

use crate::files::file::{FileId, HEAD_BYTES, Mark, Stamp, bytes_at, common_length, is_prefix, is_restored};
use crate::files::holes::{self, data_bytes};
use crate::files::open_files::OpenFiles;
use crate::files::watched::{self, File};
use crate::scan::contents::{Contents, MIN_COMPARED_BYTES};
use crate::scan::decision::Overlap;
use crate::scan::edits::Edit;
use crate::scan::names::{file_name, is_rotated, rotated_log_path};
use crate::scan::result::ScanResult;
use crate::scan::walk::FoundFile;
use crate::spool::state::FileEntry;

/// The common prefix from which a file is taken for a copy, unless [`super::beginnings`] finds it to be a log of its own.
const MAX_COMMON_PREFIX_BYTES: u64 = 4 << 10;

/// An open file whose content has to be looked up.
#[derive(Debug)]
pub(super) struct NewFile<'a> {
    pub(super) found: &'a FoundFile,
    pub(super) file: File,
    /// The mark of the whole file, so `mark.offset` is the file's length.
    pub(super) mark: Mark,
    /// The file's existing entry in the state. It has one if earlier scans found it empty, or took it for a copy.
    pub(super) before: Option<FileEntry>,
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
    /// True if it was copied or restored with its old modification time, so that no program has just logged this text.
    is_restored: bool,
    /// True if its beginning identifies it; a text that only repeats its first line does not.
    is_distinct: bool,
    /// True if its head consists of NUL bytes. That happens when a log is truncated, and its program keeps writing at
    /// the old offset.
    begins_with_hole: bool,
    /// True if all other new files were looked up already.
    is_second_pass: bool,
}

impl<'a> Lookup<'a> {
    pub(super) fn new(
        scan: &'a ScanResult<'a>,
        open_files: &'a OpenFiles,
        new: &'a NewFile<'a>,
        is_second_pass: bool,
    ) -> io::Result<Lookup<'a>> {
        let head = bytes_at(&new.file, 0, new.mark.head.length)?.unwrap_or_default();
        let begins_with_hole = holes::is_hole(&head);
        let is_restored = is_restored(&new.file.metadata()?);
        let is_distinct = !begins_with_hole && !is_repetitive(&head);
        Ok(Lookup { scan, open_files, new, head, is_restored, is_distinct, begins_with_hole, is_second_pass })
    }

    /// Determines the part of the file that has already been counted.
    pub(super) fn overlap(&self, contents: &Contents) -> io::Result<Overlap> {
        // Candidates are searched by head only if it is a full kilobyte and selects few files. A head of NUL bytes does
        // not identify a log, but it is rare enough to compare all files that have it.
        let is_rare = self.is_distinct || self.begins_with_hole;
        let head = (self.new.mark.head.length == HEAD_BYTES && is_rare).then_some(self.new.mark.head);

        let mut best = Overlap::Nothing;
        let mut best_rank = (0, false);
        let candidates = contents.candidates(self.new.found, head);
        for &id in &candidates {
            let Some(original) = self.scan.file(id).filter(|original| original.mark.offset >= MIN_COMPARED_BYTES)
            else {
                continue;
            };
            if id == self.new.found.id || self.is_ruled_out_by_head(original) {
                continue;
            }
            let overlap = if self.scan.present.contains(&id) {
                self.compare_with_file(id, original)?
            } else {
                self.compare_with_content(id, original)?
            };
            // Among matches of equal length, an original is preferred to its copies.
            let rank = (self.score(overlap), original.copy_of.is_none());
            if rank.0 > 0 && rank > best_rank {
                best = overlap;
                best_rank = rank;
            }
        }

        if best != Overlap::Nothing {
            return Ok(best);
        }

        let edit = self.edit();
        // An edit can move the counted bytes, so search the file for the end of what was at its path before.
        let mut originals = edit.replaced_contents(&candidates);
        originals.retain(|(_, original)| !self.was_refilled(original));
        edit.find_end(&originals)
    }

    /// Returns true if the file may be a version of an edited log, such as the result or a backup. That is the case if
    /// content with the same head has been replaced, and no rotation explains that.
    pub(super) fn may_be_edit(&self, contents: &Contents) -> bool {
        if self.new.before.is_some() {
            return false;
        }

        let scan = self.scan;
        let is_edited = |original: &FileEntry| {
            let log = original.origin();
            original.mark.has_head(&self.head) && !scan.rotated.contains_key(log) && watched::metadata(log).is_ok()
        };
        let has_just_gone = |id: &&FileId| {
            let was_there = scan.state.files.get(id).is_some_and(|before| before.gone_ms.is_none());
            was_there && !scan.present.contains(id) || scan.remembered.contains(id)
        };

        // Content is already forgotten if the file in its place continues it.
        let candidates = contents.candidates(self.new.found, Some(self.new.mark.head));
        candidates.iter().filter(has_just_gone).any(|id| scan.file(*id).is_none_or(is_edited))
            || self.edit().replaced_contents(&candidates).iter().any(|(_, original)| is_edited(original))
    }

    fn edit(&self) -> Edit<'_> {
        Edit { scan: self.scan, new: self.new, head: &self.head }
    }

    /// Returns a number by which matches are ranked. For a file of 7,000 bytes, a match of its first 5,000 scores
    /// 5,000, an undecided result 7,000, and a match of the whole file 7,001. Waiting thus beats a partial match, which
    /// might count bytes twice, but not a full one, which leaves nothing to count.
    const fn score(&self, overlap: Overlap) -> u64 {
        match overlap {
            Overlap::Nothing => 0,
            Overlap::UpTo(offset, _) | Overlap::Edited(offset, _) if offset < self.new.mark.offset => offset,
            Overlap::Unclear | Overlap::Later => self.new.mark.offset,
            Overlap::UpTo(..) | Overlap::Edited(..) | Overlap::CopyOf { .. } => self.new.mark.offset + 1,
        }
    }

    /// Returns true if the file's first bytes rule out this content. They cannot if the file has the same path, because
    /// it may have been edited.
    fn is_ruled_out_by_head(&self, original: &FileEntry) -> bool {
        let is_comparable = original.mark.head.length <= self.head.len() as u64;
        !self.is_in_place_of(original) && is_comparable && !original.mark.has_head(&self.head)
    }

    /// Returns true if the file has the name that the other one had.
    fn is_in_place_of(&self, original: &FileEntry) -> bool {
        self.new.found.path == original.origin() || self.new.found.path == original.path()
    }

    /// Returns true if this very file once held `original`, was then seen empty, and has been written to again. Its
    /// text is then new, even if it is the same as before.
    ///
    /// This only applies below 64 KiB (`is_long`). A program would not log that much identical text twice, so a longer
    /// match means that the old content was put back.
    fn was_refilled(&self, original: &FileEntry) -> bool {
        let was_empty = self.scan.file(self.new.found.id).is_some_and(FileEntry::is_empty);
        was_empty && original.mark.is_same_file(&self.new.mark) && !original.mark.is_long()
    }

    /// Compares with a file that still exists.
    fn compare_with_file(&self, id: FileId, original: &FileEntry) -> io::Result<Overlap> {
        let known = &original.mark;
        let whole_head = known.head.length == HEAD_BYTES;
        if original.path() != original.origin() && self.new.found.path == original.origin() && !self.is_restored {
            // The original was renamed, and the new file has taken its first path. After a rotation (`app.log` to
            // `app.log.1`), that is a new log. After any other rename (to `app.log~`), an editor may be saving the same
            // content again, which only a full and distinct head can show.
            let rotated = is_rotated(original.path(), original.origin());
            // After a renumbering (`app.log.1` to `app.log.2`), the path belongs to another rotated file and not to a
            // new log, so the files are compared in any case.
            let is_renumbered = rotated_log_path(original.path()) == rotated_log_path(original.origin());
            let may_be_saved_again = whole_head && self.is_distinct;
            let needs_comparison = is_renumbered || may_be_saved_again;
            if rotated || !needs_comparison {
                return Ok(Overlap::Nothing);
            }
        }

        let elsewhere = self.new.found.path.parent() != original.path().parent();
        let same_name = [original.path(), original.origin()].map(file_name).contains(&file_name(&self.new.found.path));
        if elsewhere && same_name && !self.is_distinct && !self.is_restored {
            // Two programs wrote the same text.
            return Ok(Overlap::Nothing);
        }

        // If the original cannot be opened, its mark has to do. If it has left its path, or no longer matches its mark
        // after the comparison, it is changing at this moment.
        let Ok(live) = self.open_files.reader(id, original.path()) else {
            return self.compare_with_content(id, original);
        };
        let Some(live) = live else { return self.unclear_if_alike(known) };
        let shared = self.shared_with(id, known, &live, elsewhere)?;
        if !known.matches(&live)? {
            return self.unclear_if_alike(known);
        }

        // If the original is itself a copy, its bytes beyond its mark may not be counted anywhere yet. They are left to
        // its own lookup, so the match ends at the mark.
        let shared_bytes = self.score(shared).min(self.new.mark.offset);
        let is_beyond = original.copy_of.is_some() && shared_bytes > known.offset;
        Ok(if is_beyond { Overlap::UpTo(known.offset, id) } else { shared })
    }

    /// Compares the file with the existing file `live`, which has been counted up to `known`. `elsewhere` is true if
    /// they are in different directories. Either file may be a prefix of the other, or they may diverge.
    fn shared_with(&self, id: FileId, known: &Mark, live: &File, elsewhere: bool) -> io::Result<Overlap> {
        let size = self.new.mark.offset;
        // `min_copy_bytes` tells a copy from a log that only has the same header. A copy made since the last scan holds
        // at least what the original had at that time, but a few kilobytes are always enough evidence.
        let earlier = self.scan.state.files.get(&id).map(|earlier| earlier.mark);
        let min_copy_bytes = match earlier {
            Some(earlier) if earlier.offset > 0 && earlier.matches(live)? => {
                earlier.offset.min(MAX_COMMON_PREFIX_BYTES)
            }
            Some(_) | None => known.offset.min(HEAD_BYTES),
        };

        // The original contains the whole file. If that is too short for a copy, it may be one that is still being
        // written, unless the original is both short and in another directory.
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
        let copied = long && (!self.begins_with_hole || data_bytes(&self.new.file, 0, same)? >= HEAD_BYTES);
        Ok(if copied { Overlap::UpTo(same, id) } else { Overlap::Nothing })
    }

    /// Handles an original that was truncated or moved since it was scanned. If the file may be its copy, the decision
    /// is left to the next scan.
    fn unclear_if_alike(&self, known: &Mark) -> io::Result<Overlap> {
        let size = self.new.mark.offset;
        Ok(if size < known.head.length || known.shares_head(&self.new.file, size)? {
            Overlap::Unclear
        } else {
            Overlap::Nothing
        })
    }

    /// Compares with content whose file is gone: only its fingerprints are left.
    fn compare_with_content(&self, id: FileId, original: &FileEntry) -> io::Result<Overlap> {
        let size = self.new.mark.offset;
        let known = &original.mark;
        let in_place = self.is_in_place_of(original);
        // A truncated or deleted file is stored under a content id, or is still held open by the agent. Any other
        // missing file may just be on a disk that was remounted.
        let deleted = id.is_content() || self.open_files.get(id).is_some();
        if in_place && deleted && (!self.is_distinct || self.was_refilled(original)) && !self.is_restored {
            // The log was deleted or truncated, and its program wrote the same text again.
            return Ok(Overlap::Nothing);
        }
        if known.is_prefix_of(&self.new.file, size)? {
            return Ok(Overlap::UpTo(known.offset, id));
        }

        // The file does not have the original's end. If it has the same head and is shorter, it may be an older copy,
        // all of whose bytes are counted. A head alone could be a common header, so that needs further evidence.
        let is_restored_with_hole = self.begins_with_hole && in_place && self.is_restored;
        let comparable = self.is_distinct || is_restored_with_hole;
        let alike = comparable && known.head.length == HEAD_BYTES && known.shares_head(&self.new.file, size)?;
        if alike && !self.is_second_pass {
            return Ok(Overlap::Later);
        }
        if alike && size < known.offset && self.was_copied_before_last_count(id, original)? {
            return Ok(Overlap::UpTo(size, id));
        }
        // An old modification time is also evidence, and so are the same first 64 KiB, whose mark (`long`) is stored
        // for every log of that size. Neither applies if part of this very file has been counted before.
        let has_known_prefix =
            || Ok::<_, io::Error>(self.new.mark.long(&self.new.file)?.is_some_and(|long| self.scan.knows(&long)));
        if alike && size < known.offset && self.new.own_offset() == 0 && (self.is_restored || has_known_prefix()?) {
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
        let has_same_head_and_size = alike && size == known.offset;
        let is_changed = is_same_file && self.edit().is_in_place(known, has_same_head_and_size)?;
        Ok(if is_changed { Overlap::Edited(known.offset, id) } else { Overlap::Nothing })
    }

    /// Returns true if this file is a rotated copy that was made before the log was last counted. For example,
    /// `copytruncate` copies 4,000 bytes, a scan counts the log up to 5,000, and only then is the log truncated.
    fn was_copied_before_last_count(&self, id: FileId, log: &FileEntry) -> io::Result<bool> {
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
    // `line` is the length of one line. A text repeats with that period if shifting it by that much changes nothing.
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
