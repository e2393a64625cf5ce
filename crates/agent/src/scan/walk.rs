//! Finds the files that match the watch patterns, or did so before they were rotated.
//!
//! The walk matches every pattern one component at a time, starting at `/`. For example, `/var/log/*.log` finds
//! `app.log`. It also finds `app.log.1` as a rotated form of that log, because its last bytes may not be counted yet.
//! A watch of a whole directory matches `app.log.1` itself, so that file is reported under its rotated name if nothing
//! of it was counted before the rotation.
//!
//! Symbolic links to files are followed. Links to directories could form a cycle, so they are only followed if a
//! pattern names them. A file with several names is counted once, under the first name found.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::{fs, io};

use crate::config::Watch;
use crate::config::pattern::Part;
use crate::files::file::{FileId, Stamp};
use crate::files::watched;
use crate::scan::names::{Naming, names_before_rotation, unpacked_name};

/// Maximum number of files that one agent measures; each uses about half a kilobyte of memory.
pub(crate) const MAX_FILES: usize = 1_000_000;
/// Maximum depth of directories below a watch.
const MAX_DEPTH: usize = 64;
/// Maximum number of subdirectories that are searched for the rotated files of a directory's logs.
pub(super) const MAX_SUBDIRECTORIES: usize = 1_000;
/// Maximum number of unreadable paths that are logged.
const MAX_PROBLEMS: usize = 1_000;

/// A file that matches a watch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct FoundFile {
    pub(crate) id: FileId,
    pub(crate) path: PathBuf,
    pub(crate) stamp: Stamp,
    /// The index of the watch.
    pub(crate) watch: usize,
    /// The watched path, if the file was found only as a rotated form of it.
    pub(crate) rotated_from: Option<PathBuf>,
}

impl FoundFile {
    pub(crate) fn new(path: PathBuf, metadata: &fs::Metadata, watch: usize) -> FoundFile {
        FoundFile {
            id: FileId::from_metadata(metadata),
            path,
            stamp: Stamp::from_metadata(metadata),
            watch,
            rotated_from: None,
        }
    }

    /// Returns the path under which the file's bytes are reported.
    pub(crate) fn source(&self) -> &Path {
        self.rotated_from.as_ref().unwrap_or(&self.path)
    }
}

/// What a walk has seen in a directory, apart from the files that it selects.
#[derive(Debug, Default)]
pub(super) struct Directory {
    /// True if a watch selects files in it, and not only a subdirectory.
    pub(super) is_watched: bool,
    pub(super) has_archives: bool,
    /// True if it has an uncompressed file with [`Naming::InnerNumber`]. The name `app.log.2.gz` has the same form, but
    /// an archive cannot be a worker's live log.
    pub(super) has_inner_numbers: bool,
    pub(super) subdirectories: BTreeSet<OsString>,
    /// The watched links that lead here, by the names of their targets.
    pub(super) links: BTreeMap<OsString, PathBuf>,
}

impl Directory {
    fn add(&mut self, name: &OsStr, is_directory: bool) {
        if !is_directory {
            self.has_archives = self.has_archives || unpacked_name(name).is_some();
        } else if self.subdirectories.len() < MAX_SUBDIRECTORIES {
            self.subdirectories.insert(name.to_owned());
        }
    }
}

/// The result of a walk.
#[derive(Debug, Default)]
pub(crate) struct Walk {
    pub(crate) files: Vec<FoundFile>,
    pub(crate) ids: BTreeSet<FileId>,
    /// Paths that could not be read, and why.
    pub(crate) problems: BTreeMap<PathBuf, String>,
    /// Those of them that keep a watch from matching any file.
    pub(crate) blocking: BTreeSet<PathBuf>,
    pub(super) directories: BTreeMap<PathBuf, Directory>,
    /// The watches that match no file.
    pub(crate) unmatched: Vec<usize>,
    /// The index of the current watch. This and the following fields are only used during the walk.
    watch: usize,
    /// True if the current pattern matches a path.
    exists: bool,
    /// True if the current watch matches a file.
    matches: bool,
    /// The paths that the current watch could not read.
    unread: Vec<PathBuf>,
    rotated: Vec<FoundFile>,
    /// For each directory, its rotated files by their earlier names.
    rotated_names: BTreeMap<PathBuf, BTreeMap<OsString, Vec<PathBuf>>>,
}

/// Returns all files that match the watches, in a fixed order.
pub(crate) fn walk(watches: &[Watch]) -> Walk {
    let mut walk = Walk::default();
    for (index, watch) in watches.iter().enumerate() {
        walk.watch = index;
        walk.exists = false;
        walk.matches = false;

        walk.step(watch, Path::new("/"), &watch.pattern.written, 0);
        // Brackets and braces are only expanded if no path has them literally.
        if !walk.exists {
            for parts in &watch.pattern.expanded {
                walk.step(watch, Path::new("/"), parts, 0);
            }
        }

        let unread = std::mem::take(&mut walk.unread);
        if !walk.matches {
            walk.unmatched.push(index);
            walk.blocking.extend(unread);
        }
    }

    // These come last, so that a watch that names a rotated file takes precedence.
    for found in std::mem::take(&mut walk.rotated) {
        walk.add(found);
    }
    walk
}

/// Returns the top directory of each file system on which a watch looks for files.
pub(crate) fn volumes(watch: &Watch) -> Vec<fs::Metadata> {
    let mut volumes = BTreeMap::new();
    for path in walk(std::slice::from_ref(watch)).directories.keys() {
        let Ok(directory) = watched::metadata(path) else { continue };
        let device = directory.dev();
        volumes.entry(device).or_insert_with(|| {
            let above = path.ancestors().map_while(|path| watched::metadata(path).ok());
            above.take_while(|above| above.dev() == device).last().unwrap_or(directory)
        });
    }
    volumes.into_values().collect()
}

impl Walk {
    /// Returns the names of the watches that match no file, not even a rotated one.
    pub(super) fn unmatched_names(&self, watches: &[Watch]) -> Vec<String> {
        let mut unmatched: BTreeSet<usize> = self.unmatched.iter().copied().collect();
        for found in &self.files {
            unmatched.remove(&found.watch);
        }
        unmatched.into_iter().map(|index| watches[index].name.clone()).collect()
    }

    /// Matches the rest of the pattern below `path`.
    fn step(&mut self, watch: &Watch, path: &Path, rest: &[Part], depth: usize) {
        // The last component also selects the files that were rotated from a matching name.
        if let [last @ (Part::Name(_) | Part::Wild(_))] = rest {
            let logs: Vec<OsString> = self.rotated_in(path).keys().filter(|log| last.matches(log)).cloned().collect();
            for log in logs {
                let log = path.join(log);
                self.take_rotated(watch, &log, &log);
            }

            let directory = self.directories.entry(path.to_owned()).or_default();
            // The watch selects files in this directory, unless its last component names a subdirectory.
            directory.is_watched |=
                !matches!(last, Part::Name(name) if directory.subdirectories.contains(OsStr::from_bytes(name)));
        }

        match rest.split_first() {
            None => self.take(watch, path, depth),
            Some((Part::Name(name), rest)) => {
                self.step(watch, &path.join(OsStr::from_bytes(name)), rest, depth);
            }
            Some((part @ Part::Wild(_), rest)) => {
                for (name, _) in self.entries(path).into_iter().filter(|(name, _)| part.matches(name)) {
                    self.step(watch, &path.join(name), rest, depth);
                }
            }
            // `**` matches either no directory, or a subdirectory below which it applies again.
            Some((Part::Deep, after)) => {
                self.step(watch, path, after, depth);
                for (name, _) in self.entries(path).into_iter().filter(|(_, kind)| kind.is_dir()) {
                    let below = path.join(name);
                    if depth < MAX_DEPTH && !watch.excludes_name(&below) {
                        self.step(watch, &below, rest, depth + 1);
                    }
                }
            }
        }
    }

    /// Adds a path that matched a whole pattern: a file, or everything below a directory.
    fn take(&mut self, watch: &Watch, path: &Path, depth: usize) {
        if watch.excludes_name(path) {
            return;
        }
        let mut metadata = watched::symlink_metadata(path);
        if metadata.as_ref().is_ok_and(fs::Metadata::is_symlink) {
            metadata = watched::metadata(path);
            // Rotation happens beside the link's target.
            if let Ok(target) = watched::canonicalize(path) {
                self.take_rotated(watch, path, &target);
            }
        }

        self.exists |= metadata.is_ok();
        match metadata {
            Ok(metadata) if metadata.is_file() && !watch.excludes(path) => {
                self.matches = true;
                self.add(FoundFile::new(path.to_owned(), &metadata, self.watch));
            }
            Ok(metadata) if metadata.is_dir() && depth < MAX_DEPTH => {
                let entries = self.entries(path);
                let directory = self.directories.entry(path.to_owned()).or_default();
                directory.is_watched = true;
                for (name, kind) in &entries {
                    directory.add(name, kind.is_dir());
                }

                for (name, kind) in entries {
                    let below = path.join(name);
                    // Links to directories are not followed, because they could form a cycle.
                    if kind.is_symlink() && watched::metadata(&below).is_ok_and(|metadata| metadata.is_dir()) {
                        continue;
                    }
                    self.take(watch, &below, depth + 1);
                }
            }
            Ok(metadata) if metadata.is_dir() => {
                self.complain(path, format!("directories are nested more than {MAX_DEPTH} levels deep"))
            }
            // Ignore pipes, sockets, devices, and the rotations of excluded logs.
            Ok(_) => {}
            // The path was deleted since its directory was read, or has not been created yet.
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => self.complain(path, error),
        }
    }

    /// Adds the rotated forms of `target`, which is the watched file `log` or the file that it links to.
    fn take_rotated(&mut self, watch: &Watch, log: &Path, target: &Path) {
        // The pattern of a usage log already includes its rotated names.
        if watch.is_usage_log() || watch.excludes(log) || watched::metadata(log).is_ok_and(|metadata| metadata.is_dir())
        {
            return;
        }

        let Some((directory, name)) = target.parent().zip(target.file_name()) else { return };
        let paths = self.rotated_in(directory).get(name).cloned().unwrap_or_default();
        if log != target {
            let directory = self.directories.entry(directory.to_owned()).or_default();
            directory.is_watched = true;
            directory.links.entry(name.to_owned()).or_insert_with(|| log.to_owned());
        }

        for path in paths {
            if !watch.excludes(&path)
                && !watch.pattern.covers(&path)
                && self.rotated.len() < MAX_FILES
                && let Ok(metadata) = watched::symlink_metadata(&path)
                && metadata.is_file()
            {
                let rotated_from = Some(log.to_owned());
                self.rotated.push(FoundFile { rotated_from, ..FoundFile::new(path, &metadata, self.watch) });
            }
        }
    }

    /// Returns a directory's rotated files by the names of their logs. The directory is read on the first call.
    fn rotated_in(&mut self, directory: &Path) -> &BTreeMap<OsString, Vec<PathBuf>> {
        self.rotated_names.entry(directory.to_owned()).or_insert_with(|| {
            let mut logs: BTreeMap<OsString, Vec<PathBuf>> = BTreeMap::new();
            let seen = self.directories.entry(directory.to_owned()).or_default();
            // A watch that names its file needs no permission to list the directory, so an error is not a problem.
            for entry in watched::read_dir(directory).into_iter().flatten().flatten() {
                let name = entry.file_name();
                seen.add(&name, entry.file_type().is_ok_and(|kind| kind.is_dir()));
                for log in names_before_rotation(&name) {
                    // A name such as `app.1.log` may be another worker's live log, so it is left to `rotations`.
                    if Naming::of(&name, &log) == Naming::InnerNumber {
                        seen.has_inner_numbers |= unpacked_name(&name).is_none();
                    } else {
                        logs.entry(log).or_default().push(entry.path());
                    }
                }
            }
            for paths in logs.values_mut() {
                paths.sort();
            }
            logs
        })
    }

    fn add(&mut self, found: FoundFile) {
        if self.files.len() >= MAX_FILES {
            self.complain(
                &found.path,
                format!("limit of {MAX_FILES} files reached; split the files among several agents"),
            );
        } else if self.ids.insert(found.id) {
            self.files.push(found);
        }
    }

    /// Returns the entries of a directory, sorted by name.
    fn entries(&mut self, path: &Path) -> Vec<(OsString, fs::FileType)> {
        let read = watched::read_dir(path).and_then(|entries| {
            entries.map(|entry| entry.and_then(|entry| Ok((entry.file_name(), entry.file_type()?)))).collect()
        });
        match read {
            Ok(entries) => {
                let mut entries: Vec<(OsString, fs::FileType)> = entries;
                entries.sort_by(|left, right| left.0.cmp(&right.0));
                entries
            }
            Err(error) if matches!(error.kind(), io::ErrorKind::NotADirectory | io::ErrorKind::NotFound) => Vec::new(),
            Err(error) => {
                self.complain(path, error);
                Vec::new()
            }
        }
    }

    fn complain(&mut self, path: &Path, why: impl ToString) {
        // Many file systems have this private directory, which holds no logs.
        let is_lost_and_found = path.iter().any(|name| name == "lost+found");
        if self.problems.len() < MAX_PROBLEMS && !is_lost_and_found {
            self.problems.insert(path.to_owned(), why.to_string());
            self.unread.push(path.to_owned());
        }
    }
}
