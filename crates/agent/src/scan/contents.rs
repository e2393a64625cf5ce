//! Determines how much of a file's content has already been counted in another file, which may no longer exist. This
//! happens when a log is copied, rotated, edited, restored or moved, or its disk is remounted.
//!
//! Both content and location matter. One kilobyte of identical content is enough to identify a log, regardless of its
//! location. A shorter match could be a coincidence, so it is only accepted if one file's name is derived from the
//! other's.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::io;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};

use crate::files::file::{
    FileId, Fingerprint, HEAD_BYTES, Mark, Stamp, TAIL_BYTES, bytes_at, common_length, is_prefix, is_restored,
};
use crate::files::holes::{self, data_bytes};
use crate::files::open_files::OpenFiles;
use crate::files::watched::File;
use crate::scan::names::{is_rotated_name, original_names, rotated_log_path};
use crate::scan::result::ScanResult;
use crate::scan::walk::FoundFile;
use crate::spool::state::Tracked;

/// Shortest content, in bytes, that is compared with that of other files.
const MIN_COMPARED_BYTES: u64 = 32;
/// Maximum common prefix of two independent logs, in bytes. A longer one means that one log is a copy.
const MAX_COMMON_PREFIX_BYTES: u64 = 4 << 10;
/// Maximum number of bytes of an edited file that are searched for the last counted bytes.
const MAX_EDIT_SEARCH_BYTES: u64 = 4 << 20;
/// Maximum number of files that one file is compared with because they begin alike or are in its place.
const MAX_CANDIDATES: usize = 1_000;
/// Maximum number of files in other directories that one file is compared with because of its name.
const MAX_CANDIDATES_ELSEWHERE: usize = 100;

/// The part of a file that has already been counted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Known {
    Nothing,
    /// The bytes up to this offset were counted in the given file.
    UpTo(u64, FileId),
    /// The file is a prefix of an existing file.
    CopyOf {
        original: FileId,
        /// True if it is long enough for a copy. Otherwise it may be a log that only begins alike.
        complete: bool,
    },
    /// A file changes at this moment; the next scan decides.
    Unclear,
    /// The file starts like a missing one, which may be among the other new files. Look those up first.
    Later,
}

/// The counted contents, by beginning, place and name. Each list begins with what has gone last, and ends with the
/// newest files and the logs that are not rotated. What years of rotation have left lies between them.
#[derive(Debug, Default)]
pub(crate) struct Contents {
    by_head: BTreeMap<Fingerprint, Vec<FileId>>,
    by_place: BTreeMap<PathBuf, Vec<FileId>>,
    /// The name, and whether the content is long enough to be found by its beginning.
    by_name: BTreeMap<(Vec<u8>, bool), Vec<FileId>>,
}

impl Contents {
    /// Returns all contents that are known so far in a scan.
    pub(crate) fn new(scan: &ScanResult<'_>) -> Contents {
        let mut contents = Contents::default();
        let mut known: Vec<_> = scan.files().collect();
        known.sort_by_cached_key(|(_, tracked)| {
            let is_live = tracked.gone_ms.is_none() && rotated_log_path(tracked.path()) == tracked.path();
            (Reverse(tracked.gone_ms), is_live, tracked.mark.created_ns)
        });
        // A log at the same path most likely continues the content that was remembered last.
        let remembered = scan.remembered.iter().filter_map(|id| Some((id, scan.file(*id)?)));
        for (id, tracked) in remembered.chain(known) {
            contents.add(*id, tracked);
        }
        contents
    }

    pub(crate) fn add(&mut self, id: FileId, tracked: &Tracked) {
        if tracked.mark.offset < MIN_COMPARED_BYTES {
            return;
        }
        let long = tracked.mark.head.length == HEAD_BYTES;
        if long {
            self.by_head.entry(tracked.mark.head).or_default().push(id);
        }
        let log = rotated_log_path(tracked.path());
        let places = BTreeSet::from([tracked.origin(), tracked.path(), &log]);
        for name in places.iter().map(|place| name(place)).collect::<BTreeSet<_>>() {
            self.by_name.entry((name.to_vec(), long)).or_default().push(id);
        }
        for place in places {
            self.by_place.entry(place.to_owned()).or_default().push(id);
        }
    }

    /// Returns true if this file has content that was counted at the same path.
    pub(crate) fn is_back(&self, scan: &ScanResult<'_>, open_files: &OpenFiles, found: &FoundFile) -> bool {
        let named = likeliest(self.by_place.get(&found.path), MAX_CANDIDATES);
        let mut here = named.filter_map(|id| scan.file(id)).filter(|tracked| tracked.path() == found.path).peekable();
        if here.peek().is_none() {
            return false;
        }
        let Ok(Some(file)) = open_files.reader(found.id, &found.path) else { return false };
        here.any(|tracked| tracked.mark.is_prefix_of(&file, found.stamp.size).unwrap_or(false))
    }

    /// Returns the files that may have the content of a file: those that begin with `head`, and those that it is named
    /// after. With a head, these matter only if they are too short to have one, or are in the same directory.
    fn candidates(&self, file: &FoundFile, head: Option<Fingerprint>) -> BTreeSet<FileId> {
        let path = &file.path;
        let names = original_names(name(path));
        let mut found: BTreeSet<FileId> =
            likeliest(head.and_then(|head| self.by_head.get(&head)), MAX_CANDIDATES).collect();
        if let Some(log) = &file.rotated_from {
            found.extend(likeliest(self.by_place.get(log), MAX_CANDIDATES));
        }
        for name in names {
            found.extend(likeliest(self.by_place.get(&path.with_file_name(OsStr::from_bytes(&name))), MAX_CANDIDATES));
            if head.is_none() {
                found.extend(likeliest(self.by_name.get(&(name.clone(), true)), MAX_CANDIDATES_ELSEWHERE));
            }
            found.extend(likeliest(self.by_name.get(&(name, false)), MAX_CANDIDATES_ELSEWHERE));
        }
        found
    }
}

/// At most `limit` files from both ends of one of the lists of [`Contents`].
fn likeliest(list: Option<&Vec<FileId>>, limit: usize) -> impl Iterator<Item = FileId> {
    let list = list.map_or(&[][..], Vec::as_slice);
    let (first, rest) = list.split_at(list.len().min(limit / 2));
    first.iter().chain(rest.iter().rev().take(limit / 2)).copied()
}

/// Returns true if log rotation gives this name to a copy of `log`.
pub(crate) fn is_rotated(path: &Path, log: &Path) -> bool {
    is_rotated_name(name(path), name(log))
}

fn name(path: &Path) -> &[u8] {
    path.file_name().unwrap_or_default().as_bytes()
}

/// A file whose content is looked up.
#[derive(Debug)]
pub(crate) struct Lookup<'a> {
    scan: &'a ScanResult<'a>,
    open_files: &'a OpenFiles,
    found: &'a FoundFile,
    file: &'a File,
    mark: Mark,
    /// The file's first bytes.
    head: Vec<u8>,
    /// Number of bytes that were previously counted in this file.
    compared: u64,
    /// True if no program is currently writing to the file.
    settled: bool,
    /// True if its timestamps are older than the file.
    restored: bool,
    /// True if its beginning identifies it; a text that only repeats its first line does not.
    distinct: bool,
    /// True if it begins with a hole.
    hollow: bool,
    /// True if all other new files were looked up already.
    last: bool,
}

impl<'a> Lookup<'a> {
    pub(crate) fn new(
        scan: &'a ScanResult<'a>,
        open_files: &'a OpenFiles,
        found: &'a FoundFile,
        (file, mark): (&'a File, Mark),
        (compared, settled, last): (u64, bool, bool),
    ) -> io::Result<Lookup<'a>> {
        let head = bytes_at(file, 0, mark.head.length)?.unwrap_or_default();
        let hollow = holes::is_hole(&head);
        let restored = is_restored(&file.metadata()?);
        let distinct = !hollow && !is_repetitive(&head);
        Ok(Lookup { scan, open_files, found, file, mark, head, compared, settled, restored, distinct, hollow, last })
    }

    /// Determines the part of the file that has already been counted.
    pub(crate) fn known(&self, contents: &Contents) -> io::Result<Known> {
        // Few files begin with a hole, so all of them are compared.
        let identifies = self.distinct || self.hollow;
        let head = (self.mark.head.length == HEAD_BYTES && identifies).then_some(self.mark.head);
        let mut best = Known::Nothing;
        let mut best_rank = (0, false);
        let mut tails = BTreeMap::new();
        for id in contents.candidates(self.found, head) {
            let Some(original) = self.scan.file(id).filter(|original| original.mark.offset >= MIN_COMPARED_BYTES)
            else {
                continue;
            };
            if id == self.found.id || self.begins_otherwise(original) {
                continue;
            }
            let known = if self.scan.present.contains(&id) {
                self.compare_with_file(id, original)?
            } else {
                if self.is_in_place_of(original)
                    && original.mark.tail.length == TAIL_BYTES
                    && !self.is_after_truncation(original)
                {
                    tails.insert(original.mark.tail, id);
                }
                self.compare_with_content(id, original)?
            };
            let rank = (self.length(known), original.copy_of.is_none());
            if rank.0 > 0 && rank > best_rank {
                (best, best_rank) = (known, rank);
            }
        }
        if best == Known::Nothing && !tails.is_empty() { self.find_edited(&tails) } else { Ok(best) }
    }

    /// Returns the number of known bytes for ranking. An unclear result outranks everything but a match of the whole
    /// file.
    const fn length(&self, known: Known) -> u64 {
        match known {
            Known::Nothing => 0,
            Known::UpTo(offset, _) if offset < self.mark.offset => offset,
            Known::Unclear | Known::Later => self.mark.offset,
            Known::UpTo(..) | Known::CopyOf { .. } => self.mark.offset + 1,
        }
    }

    /// Returns true if the file cannot have this content, by its first bytes alone. In its place it may be edited.
    fn begins_otherwise(&self, original: &Tracked) -> bool {
        let known = &original.mark.head;
        let begin = usize::try_from(known.length).ok().and_then(|length| self.head.get(..length));
        !self.is_in_place_of(original) && begin.is_some_and(|begin| Fingerprint::of(begin) != *known)
    }

    /// Returns true if the file has the name that the other one had.
    fn is_in_place_of(&self, original: &Tracked) -> bool {
        self.found.path == original.origin() || self.found.path == original.path()
    }

    /// Returns true if the log had this content and has been seen empty since. A program would not rewrite that much
    /// identical text, so the content must have been restored.
    fn is_after_truncation(&self, original: &Tracked) -> bool {
        let was_empty = self.scan.file(self.found.id).is_some_and(Tracked::is_empty);
        was_empty && original.mark.is_same_file(&self.mark) && !original.mark.is_long()
    }

    fn compare_with_file(&self, id: FileId, original: &Tracked) -> io::Result<Known> {
        let known = &original.mark;
        let whole_head = known.head.length == HEAD_BYTES;
        if original.path() != original.origin() && self.found.path == original.origin() && !self.restored {
            // The log was renamed and its program started a new one, unless an editor is writing the same content
            // again.
            let rotated = is_rotated(original.path(), original.origin());
            // If the file was only renumbered, its old name now belongs to another rotated file, not to a new log.
            let is_renumbered = rotated_log_path(original.path()) == rotated_log_path(original.origin());
            if rotated || !is_renumbered && (!whole_head || !self.distinct) {
                return Ok(Known::Nothing);
            }
        }
        let elsewhere = self.found.path.parent() != original.path().parent();
        let same_name = [original.path(), original.origin()].map(name).contains(&name(&self.found.path));
        if elsewhere && same_name && !self.distinct && !self.restored {
            // Two programs wrote the same text.
            return Ok(Known::Nothing);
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
        let is_beyond = original.copy_of.is_some() && self.length(shared).min(self.mark.offset) > known.offset;
        Ok(if is_beyond { Known::UpTo(known.offset, id) } else { shared })
    }

    /// Compares the file with the existing file `live`, which has been counted up to `known`.
    fn shared_with(&self, id: FileId, known: &Mark, live: &File, elsewhere: bool) -> io::Result<Known> {
        let size = self.mark.offset;
        // A copy made since the last scan holds at least what the original had at that time.
        let earlier = self.scan.state.files.get(&id).map(|earlier| earlier.mark);
        let least = match earlier {
            Some(earlier) if earlier.offset > 0 && earlier.matches(live)? => {
                earlier.offset.min(MAX_COMMON_PREFIX_BYTES)
            }
            Some(_) | None => known.offset.min(HEAD_BYTES),
        };
        if is_prefix(self.file, live, size)? {
            let complete = size >= least || self.restored;
            let related = complete || known.head.length == HEAD_BYTES || !elsewhere;
            return Ok(if related { Known::CopyOf { original: id, complete } } else { Known::Nothing });
        }
        if known.is_prefix_of(self.file, size)? {
            return Ok(Known::UpTo(common_length(self.file, live, known.offset)?.max(known.offset), id));
        }
        // Either both files grew after the copy was made, or they merely start alike.
        let same = common_length(self.file, live, 0)?;
        let long = same >= least && same >= HEAD_BYTES;
        let copied = long && (!self.hollow || data_bytes(self.file, 0, same)? >= HEAD_BYTES);
        Ok(if copied { Known::UpTo(same, id) } else { Known::Nothing })
    }

    /// Returns the original was truncated or moved since it was scanned.
    fn unclear_if_alike(&self, known: &Mark) -> io::Result<Known> {
        let size = self.mark.offset;
        Ok(if size < known.head.length || known.shares_head(self.file, size)? {
            Known::Unclear
        } else {
            Known::Nothing
        })
    }

    /// Compares with content whose file is gone: only its fingerprints are left.
    fn compare_with_content(&self, id: FileId, original: &Tracked) -> io::Result<Known> {
        let size = self.mark.offset;
        let known = &original.mark;
        let in_place = self.is_in_place_of(original);
        let deleted = id.is_content() || self.open_files.get(id).is_some();
        if in_place && deleted && (!self.distinct || self.is_after_truncation(original)) && !self.restored {
            // The log was deleted or truncated, and its program wrote the same text again.
            return Ok(Known::Nothing);
        }
        if known.is_prefix_of(self.file, size)? {
            return Ok(Known::UpTo(known.offset, id));
        }
        let comparable = self.distinct || self.hollow && in_place && self.restored;
        let alike = comparable && known.head.length == HEAD_BYTES && known.shares_head(self.file, size)?;
        if alike && !self.last {
            return Ok(Known::Later);
        }
        if alike && size < known.offset && self.was_copied_before_last_count(id, original)? {
            return Ok(Known::UpTo(size, id));
        }
        let long_known = || Ok::<_, io::Error>(self.mark.long(self.file)?.is_some_and(|long| self.scan.knows(&long)));
        if alike && size < known.offset && self.compared == 0 && (self.restored || long_known()?) {
            if !self.settled && !self.restored {
                // The rest of the copy may not have been written yet.
                return Ok(Known::Unclear);
            }
            tracing::warn!(
                path = %self.found.path.display(),
                bytes = size,
                "this file begins with the same content as a deleted file that was already counted; treating it as an \
                 older copy and skipping it"
            );
            return Ok(Known::UpTo(size, id));
        }
        // The file was changed in place, as databases and login tables are.
        let changed = in_place && known.is_same_file(&self.mark);
        let same_end = known.tail.length == TAIL_BYTES && known.has_tail(self.file)?;
        let same = changed && (same_end || alike && size == known.offset);
        Ok(if same { Known::UpTo(known.offset, id) } else { Known::Nothing })
    }

    /// Returns true if rotation made this file before the log was counted last: the log went on between copying and
    /// truncation.
    fn was_copied_before_last_count(&self, id: FileId, log: &Tracked) -> io::Result<bool> {
        let Some(counted) = self.scan.truncated.get(&id) else { return Ok(false) };
        let stamp = Stamp::from_metadata(&self.file.metadata()?);
        Ok(is_rotated(&self.found.path, log.path()) && !stamp.is_written_after(counted))
    }

    /// Searches for the last counted bytes in a file that was edited or whose older lines were deleted.
    fn find_edited(&self, tails: &BTreeMap<Fingerprint, FileId>) -> io::Result<Known> {
        let size = self.mark.offset;
        let from = size.saturating_sub(MAX_EDIT_SEARCH_BYTES);
        let bytes = bytes_at(self.file, from, size - from)?.unwrap_or_default();
        let lines = bytes.iter().enumerate().rev().filter(|(_, byte)| **byte == b'\n').map(|(at, _)| at + 1);
        for end in std::iter::once(bytes.len()).chain(lines) {
            let Some(begin) = end.checked_sub(usize::try_from(TAIL_BYTES).unwrap_or(usize::MAX)) else { break };
            let tail = &bytes[begin..end];
            if let Some(id) = tails.get(&Fingerprint::of(tail))
                && !is_repetitive(tail)
            {
                return Ok(Known::UpTo(from + end as u64, *id));
            }
        }
        Ok(Known::Nothing)
    }
}

/// Returns true if a text only repeats one line. Such content identifies nothing.
fn is_repetitive(text: &[u8]) -> bool {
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
