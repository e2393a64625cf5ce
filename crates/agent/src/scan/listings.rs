//! Searches nearby directories for files that rotation has put outside of every watch, because they may end with bytes
//! that are not counted yet. Each directory is read once per scan.
//!
//! For example, a watch selects only `app.log`. If that file is renamed to `old/saved`, it is found there by its inode.
//! If it is copied there and then truncated, the copy is found by its content.
//!
//! The truncated log is only known by its mark.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs;
use std::os::unix::fs::{DirEntryExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};

use crate::config::Watch;
use crate::files::file::{FileId, Fingerprint, HEAD_BYTES, Stamp};
use crate::files::watched;
use crate::scan::names::{file_name, original_names, unpacked_name};
use crate::scan::result::ScanResult;
use crate::scan::walk::{FoundFile, MAX_SUBDIRECTORIES};

/// Maximum number of times per scan that a changed directory is read again.
const MAX_REREADS: usize = 32;
/// Maximum number of files with unrelated names that are compared with one truncated log.
const MAX_UNRELATED_COPIES: usize = 16;

#[derive(Default)]
struct Listing {
    /// The names that are not directories, by inode.
    files: BTreeMap<u64, OsString>,
    subdirectories: Vec<PathBuf>,
}

/// The unwatched files in a directory and its subdirectories. With these indexes, finding the copies of all logs takes
/// linear time.
#[derive(Default)]
struct UnwatchedFiles {
    files: Vec<FoundFile>,
    /// Indexes of `files`, by the names that their originals may have.
    by_name: BTreeMap<Vec<u8>, Vec<usize>>,
    /// Indexes of `files`, by the hashes of their heads. The heads are read on first use.
    by_head: Option<BTreeMap<Fingerprint, Vec<usize>>>,
}

impl UnwatchedFiles {
    fn beginning_with(&mut self, head: Fingerprint) -> Vec<usize> {
        let by_head = self.by_head.get_or_insert_with(|| {
            let mut by_head: BTreeMap<Fingerprint, Vec<usize>> = BTreeMap::new();
            for (index, found) in self.files.iter().enumerate().filter(|(_, found)| found.stamp.size > HEAD_BYTES) {
                // A file that cannot be read is not a copy that could count.
                if let Ok(Some(head)) =
                    watched::open(&found.path).and_then(|file| Fingerprint::read(&file, 0, HEAD_BYTES))
                {
                    by_head.entry(head).or_default().push(index);
                }
            }
            by_head
        });
        by_head.get(&head).into_iter().flatten().take(MAX_UNRELATED_COPIES).copied().collect()
    }
}

/// How far a search for a moved file reaches.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Depth {
    SameDirectory,
    /// The directory and its immediate subdirectories.
    Subdirectories,
}

/// The directories that one scan has read.
#[derive(Default)]
pub(crate) struct Listings {
    directories: BTreeMap<PathBuf, Listing>,
    unwatched: BTreeMap<PathBuf, UnwatchedFiles>,
    /// The number of times that a directory was read again.
    rereads: usize,
}

impl Listings {
    /// Returns the current path and metadata of the file `id`, which was last seen at `path`.
    pub(crate) fn find(&mut self, path: &Path, id: FileId, depth: Depth) -> Option<(PathBuf, Stamp)> {
        let directory = path.parent()?;
        if let Some(found) = self.find_in(directory, id) {
            return Some(found);
        }
        let below =
            if depth == Depth::Subdirectories { self.read(directory).subdirectories.clone() } else { Vec::new() };
        below.iter().find_map(|directory| self.find_in(directory, id))
    }

    fn find_in(&mut self, directory: &Path, id: FileId) -> Option<(PathBuf, Stamp)> {
        loop {
            let path = directory.join(self.read(directory).files.get(&id.inode())?);
            match watched::symlink_metadata(&path) {
                Ok(metadata) if metadata.ino() == id.inode() => {
                    let is_same = metadata.is_file() && FileId::from_metadata(&metadata) == id;
                    return is_same.then(|| (path, Stamp::from_metadata(&metadata)));
                }
                // The file was renamed since the directory was read.
                _ if self.rereads < MAX_REREADS => self.directories.remove(directory),
                _ => return None,
            };
            self.rereads += 1;
        }
    }

    fn read(&mut self, directory: &Path) -> &Listing {
        self.directories.entry(directory.to_owned()).or_insert_with(|| {
            let mut listing = Listing::default();
            for entry in watched::read_dir(directory).into_iter().flatten().flatten() {
                if !entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                    listing.files.insert(entry.ino(), entry.file_name());
                } else if listing.subdirectories.len() < MAX_SUBDIRECTORIES {
                    listing.subdirectories.push(entry.path());
                }
            }
            listing
        })
    }

    /// Returns the unwatched files that begin with `content`, the counted bytes of a truncated log. Such a copy may
    /// hold bytes that were appended after the log's last scan. The search covers the directory of `log_path` and its
    /// subdirectories.
    pub(crate) fn unwatched_copies(
        &mut self,
        scan: &ScanResult<'_>,
        content: FileId,
        log_path: &Path,
        watches: &[Watch],
    ) -> Vec<FoundFile> {
        let Some(log) = scan.file(content) else { return Vec::new() };
        let Some(watch) = watches.iter().position(|watch| watch.covers(log.origin())) else { return Vec::new() };
        let Some(directory) = log_path.parent() else { return Vec::new() };
        let unwatched = self.unwatched_files(scan, directory);

        let copies_among = |files: &[FoundFile], indexes: &[usize]| -> Vec<FoundFile> {
            let longer = indexes.iter().map(|index| &files[*index]).filter(|found| found.stamp.size > log.mark.offset);
            let is_copy = |found: &&FoundFile| {
                let begins_with_log = || log.mark.is_prefix_of(&watched::open(&found.path)?, found.stamp.size);
                !scan.present.contains(&found.id) && begins_with_log().unwrap_or(false)
            };
            longer.filter(is_copy).map(|found| FoundFile { watch, ..found.clone() }).collect()
        };

        // Try the files that are named after the log first. Any other name needs a full head as evidence.
        let named = unwatched.by_name.get(file_name(log_path)).cloned().unwrap_or_default();
        let copies = copies_among(&unwatched.files, &named);
        if !copies.is_empty() || log.mark.head.length < HEAD_BYTES {
            return copies;
        }
        let alike = unwatched.beginning_with(log.mark.head);
        copies_among(&unwatched.files, &alike)
    }

    fn unwatched_files(&mut self, scan: &ScanResult<'_>, top: &Path) -> &mut UnwatchedFiles {
        if !self.unwatched.contains_key(top) {
            let mut unwatched = UnwatchedFiles::default();
            for directory in std::iter::once(top.to_owned()).chain(self.read(top).subdirectories.clone()) {
                for name in self.read(&directory).files.values().filter(|name| unpacked_name(name).is_none()) {
                    let path = directory.join(name);
                    let Some(metadata) = watched::symlink_metadata(&path).ok().filter(fs::Metadata::is_file) else {
                        continue;
                    };
                    if scan.present.contains(&FileId::from_metadata(&metadata)) {
                        continue;
                    }

                    for original in original_names(file_name(&path)) {
                        unwatched.by_name.entry(original).or_default().push(unwatched.files.len());
                    }
                    // The watch index 0 is a placeholder, which `unwatched_copies` replaces with that of the log.
                    unwatched.files.push(FoundFile::new(path, &metadata, 0));
                }
            }
            self.unwatched.insert(top.to_owned(), unwatched);
        }
        self.unwatched.entry(top.to_owned()).or_default()
    }
}
