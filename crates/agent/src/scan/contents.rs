//! An index of the counted contents, which finds the few that a new file has to be compared with.
//!
//! The counted parts of files that still exist are treated as contents too. Each entry is indexed by its head, by its
//! *places* (its first path, its current path and the path of its log), and by the file names of those places. For
//! example, the candidates for a new `app.log.1` are the contents with the same head, and those that were at `app.log`.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;
use std::path::PathBuf;

use crate::files::file::{FileId, Fingerprint, HEAD_BYTES};
use crate::files::open_files::OpenFiles;
use crate::scan::names::{file_name, original_names, possible_log_paths, rotated_log_path};
use crate::scan::result::ScanResult;
use crate::scan::walk::FoundFile;
use crate::spool::state::FileEntry;

/// Shortest content, in bytes, that is compared with that of other files.
pub(super) const MIN_COMPARED_BYTES: u64 = 32;
/// Maximum number of files that one file is compared with because they begin alike or are in its place.
const MAX_CANDIDATES: usize = 1_000;
/// Maximum number of files in other directories that one file is compared with because of its name.
const MAX_CANDIDATES_ELSEWHERE: usize = 100;

// These are the values of the flag in the keys of `Contents::by_name`.
const WITH_HEAD: bool = true;
const WITHOUT_HEAD: bool = false;

/// The counted contents, by head, place and name. Each list begins with the contents that have disappeared most
/// recently, and ends with the newest files and the live logs. The likely originals are therefore at its two ends.
#[derive(Debug, Default)]
pub(crate) struct Contents {
    by_head: BTreeMap<Fingerprint, Vec<FileId>>,
    by_place: BTreeMap<PathBuf, Vec<FileId>>,
    /// The key is the name, and whether the content is long enough to have a head.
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
        // The contents that this scan has found truncated or deleted come first, because a new file most likely
        // continues one of them.
        let remembered = scan.remembered.iter().filter_map(|id| Some((id, scan.file(*id)?)));
        for (id, tracked) in remembered.chain(known) {
            contents.add(*id, tracked);
        }
        contents
    }

    pub(crate) fn add(&mut self, id: FileId, tracked: &FileEntry) {
        if tracked.mark.offset < MIN_COMPARED_BYTES {
            return;
        }

        // Content of less than a kilobyte has no full head, so it can only be found by place or name.
        let long = tracked.mark.head.length == HEAD_BYTES;
        if long {
            self.by_head.entry(tracked.mark.head).or_default().push(id);
        }

        let log = rotated_log_path(tracked.path());
        let mut places = BTreeSet::from([tracked.origin(), tracked.path(), &log]);
        // A short file is only recognized by its name, which changes in the middle if it is renumbered like `app.1.log`.
        let renumbered = if long { Vec::new() } else { possible_log_paths(tracked.path()) };
        places.extend(renumbered.first().map(PathBuf::as_path));

        for name in places.iter().map(|place| file_name(place)).collect::<BTreeSet<_>>() {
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

    /// Returns the files that may have the content of an archive: those with the same `head`, and those of some paths.
    pub(super) fn beginning_with(&self, head: &[u8], places: &[PathBuf]) -> BTreeSet<FileId> {
        let lists = places.iter().map(|place| self.by_place.get(place));
        let lists = lists.chain(std::iter::once(self.by_head.get(&Fingerprint::of(head))));
        lists.flat_map(|list| likeliest(list, MAX_CANDIDATES)).collect()
    }

    /// Returns the contents that a new file has to be compared with: those with the same `head`, and those that it is
    /// named after. `head` is `None` if the file's beginning is too short or too repetitive to identify it. Only then
    /// are contents with a full head also searched by name in other directories.
    pub(super) fn candidates(&self, file: &FoundFile, head: Option<Fingerprint>) -> BTreeSet<FileId> {
        let path = &file.path;
        let names = original_names(file_name(path));
        let mut found: BTreeSet<FileId> =
            likeliest(head.and_then(|head| self.by_head.get(&head)), MAX_CANDIDATES).collect();
        if let Some(log) = &file.rotated_from {
            found.extend(likeliest(self.by_place.get(log), MAX_CANDIDATES));
        }

        for name in names {
            found.extend(likeliest(self.by_place.get(&path.with_file_name(OsStr::from_bytes(&name))), MAX_CANDIDATES));
            if head.is_none() {
                found.extend(likeliest(self.by_name.get(&(name.clone(), WITH_HEAD)), MAX_CANDIDATES_ELSEWHERE));
            }
            found.extend(likeliest(self.by_name.get(&(name, WITHOUT_HEAD)), MAX_CANDIDATES_ELSEWHERE));
        }
        found
    }
}

/// Returns at most `limit` files from both ends of one of the lists of [`Contents`].
fn likeliest(list: Option<&Vec<FileId>>, limit: usize) -> impl Iterator<Item = FileId> {
    let list = list.map_or(&[][..], Vec::as_slice);
    let (first, rest) = list.split_at(list.len().min(limit / 2));
    first.iter().chain(rest.iter().rev().take(limit / 2)).copied()
}
