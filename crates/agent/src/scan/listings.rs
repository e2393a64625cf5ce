//! Searches nearby directories for a tracked file that no longer matches any watch. Each directory is read once per
//! scan.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs;
use std::os::unix::fs::{DirEntryExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};

use crate::config::Watch;
use crate::files::file::{FileId, Stamp};
use crate::files::watched;
use crate::scan::result::ScanResult;
use crate::scan::walk::FoundFile;

/// Maximum number of subdirectories that are searched for a file that was moved or copied there.
const MAX_SUBDIRECTORIES: usize = 1_000;
/// Maximum number of times per scan that a changed directory is read again.
const MAX_REREADS: usize = 32;

/// Directories by path; each is a map from inode to name, and whether the name is a directory.
#[derive(Default)]
pub(crate) struct Listings {
    directories: BTreeMap<PathBuf, BTreeMap<u64, (OsString, bool)>>,
    /// How often one was read again.
    reread: usize,
}

impl Listings {
    /// Returns the file's current path and metadata in the directory of `path`; with `deep`, also in the directories
    /// there.
    pub(crate) fn find(&mut self, path: &Path, id: FileId, deep: bool) -> Option<(PathBuf, Stamp)> {
        let directory = path.parent()?;
        if let Some(found) = self.find_in(directory, id) {
            return Some(found);
        }
        let below = if deep { self.directories(directory) } else { Vec::new() };
        below.iter().find_map(|directory| self.find_in(directory, id))
    }

    fn find_in(&mut self, directory: &Path, id: FileId) -> Option<(PathBuf, Stamp)> {
        loop {
            let path = directory.join(&self.read(directory).get(&id.inode())?.0);
            match watched::symlink_metadata(&path) {
                Ok(metadata) if metadata.ino() == id.inode() => {
                    let is_same = metadata.is_file() && FileId::from_metadata(&metadata) == id;
                    return is_same.then(|| (path, Stamp::from_metadata(&metadata)));
                }
                // The file was renamed since the directory was read.
                _ if self.reread < MAX_REREADS => self.directories.remove(directory),
                _ => return None,
            };
            self.reread += 1;
        }
    }

    fn read(&mut self, directory: &Path) -> &BTreeMap<u64, (OsString, bool)> {
        self.directories.entry(directory.to_owned()).or_insert_with(|| {
            let entries = watched::read_dir(directory).into_iter().flatten().flatten();
            let is_directory = |entry: &fs::DirEntry| entry.file_type().is_ok_and(|kind| kind.is_dir());
            entries.map(|entry| (entry.ino(), (entry.file_name(), is_directory(&entry)))).collect()
        })
    }

    fn directories(&mut self, directory: &Path) -> Vec<PathBuf> {
        let names = self.read(directory).values().filter(|(_, is_directory)| *is_directory);
        names.take(MAX_SUBDIRECTORIES).map(|(name, _)| directory.join(name)).collect()
    }

    /// Files that no watch selects and that begin with the content of a truncated one: log rotation made them, and they
    /// may hold bytes that were appended to the log after its last scan. They are searched for around `beside`.
    pub(crate) fn unwatched_copies(
        &mut self,
        scan: &ScanResult<'_>,
        content: FileId,
        beside: &Path,
        watches: &[Watch],
    ) -> Vec<FoundFile> {
        let Some(log) = scan.file(content) else { return Vec::new() };
        let Some(watch) = watches.iter().position(|watch| watch.covers(log.origin())) else { return Vec::new() };
        let Some(directory) = beside.parent() else { return Vec::new() };
        let mut copies = Vec::new();
        for directory in std::iter::once(directory.to_owned()).chain(self.directories(directory)) {
            for (name, is_directory) in self.read(&directory).values() {
                let path = directory.join(name);
                let Some(metadata) = watched::symlink_metadata(&path).ok().filter(fs::Metadata::is_file) else {
                    continue;
                };
                let found = FoundFile::new(path, &metadata, watch);
                if *is_directory || scan.present.contains(&found.id) || found.stamp.size <= log.mark.offset {
                    continue;
                }
                let begins_with =
                    watched::open(&found.path).and_then(|file| log.mark.is_prefix_of(&file, metadata.len()));
                // what cannot be read is no copy that could count
                if begins_with.unwrap_or(false) {
                    copies.push(found);
                }
            }
        }
        copies
    }
}
