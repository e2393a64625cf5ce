//! Keeps files open, so that bytes appended between the last scan and a file's deletion can still be measured.

use std::collections::BTreeMap;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use rustix::process::{Resource, getrlimit};

use crate::files::file::{FileId, Stamp};
use crate::files::watched::{File, open};

/// Maximum number of files kept open: those that grew most recently. More are rarely written to at the same time.
const MAX_OPEN: u64 = 512;

/// A file that is kept open.
#[derive(Debug)]
struct OpenFile {
    file: File,
    /// The time at which the file last grew, in Unix milliseconds.
    grew_ms: u64,
    /// The time at which the file was first seen to be deleted.
    deleted_ms: Option<u64>,
    /// The file's metadata when it was last counted.
    counted: Option<Stamp>,
}

/// The files that are kept open.
#[derive(Debug)]
pub(crate) struct OpenFiles {
    files: BTreeMap<FileId, OpenFile>,
    limit: usize,
}

impl Default for OpenFiles {
    /// Limits the open files to half of what the process may open.
    fn default() -> OpenFiles {
        let allowed = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
        OpenFiles { files: BTreeMap::new(), limit: usize::try_from(MAX_OPEN.min(allowed / 2)).unwrap_or(0) }
    }
}

impl OpenFiles {
    pub(crate) fn get(&self, id: FileId) -> Option<&File> {
        self.files.get(&id).map(|open| &open.file)
    }

    /// Returns true if a file is open, but has been deleted.
    pub(crate) fn is_deleted(&self, id: FileId) -> bool {
        self.get(id).is_some_and(|file| file.metadata().is_ok_and(|metadata| metadata.nlink() == 0))
    }

    /// Returns a reader of the file that was found at `path`, or `None` if it is no longer there.
    pub(crate) fn reader(&self, id: FileId, path: &Path) -> io::Result<Option<File>> {
        if let Some(file) = self.get(id) {
            return Ok(Some(file.clone()));
        }
        open_if_same(id, path)
    }

    /// Keeps a file open that has grown. Beyond the limit, closes the one that has not grown for longest.
    pub(crate) fn keep(&mut self, id: FileId, file: File, now_ms: u64) {
        let counted = self.counted(id);
        self.files.insert(id, OpenFile { file, grew_ms: now_ms, deleted_ms: None, counted });
        if self.files.len() > self.limit
            && let Some(oldest) = self.files.iter().min_by_key(|(_, open)| open.grew_ms).map(|(id, _)| *id)
        {
            self.files.remove(&oldest);
        }
    }

    /// Returns true if a deleted file has neither grown nor been deleted within the last `quiet_ms` milliseconds.
    ///
    /// The time of the deletion is unknown, so the first call records `now_ms` as that time.
    pub(crate) fn is_done(&mut self, id: FileId, now_ms: u64, quiet_ms: u64) -> bool {
        self.files.get_mut(&id).is_none_or(|open| {
            let deleted_ms = *open.deleted_ms.get_or_insert(now_ms);
            // Use absolute differences, because the clock may have been set back.
            now_ms.abs_diff(open.grew_ms) >= quiet_ms && now_ms.abs_diff(deleted_ms) >= quiet_ms
        })
    }

    /// Returns a file's metadata when it was counted last.
    pub(crate) fn counted(&self, id: FileId) -> Option<Stamp> {
        self.files.get(&id)?.counted
    }

    pub(crate) fn set_counted(&mut self, id: FileId, stamp: Stamp) {
        self.files.entry(id).and_modify(|open| open.counted = Some(stamp));
    }

    pub(crate) fn retain(&mut self, keep: impl Fn(FileId) -> bool) {
        self.files.retain(|id, _| keep(*id));
    }

    pub(crate) fn close(&mut self, id: FileId) {
        self.files.remove(&id);
    }
}

/// Opens the file that was found at `path`, or returns `None` if it is no longer there.
pub(crate) fn open_if_same(id: FileId, path: &Path) -> io::Result<Option<File>> {
    let file = match open(path) {
        Ok(file) => file,
        // The file was moved or deleted since it was found. The next scan handles that.
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(error),
    };
    let metadata = file.metadata()?;
    Ok((metadata.is_file() && FileId::from_metadata(&metadata) == id).then_some(file))
}
