//! Syncs measured files to disk before their offsets are saved.
//!
//! Few programs sync their logs, so a power cut loses the last lines. If the saved offset pointed into those lines, the
//! file would look rewritten after the reboot and be counted again from the start.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};

use crate::files::file::FileId;
use crate::files::watched::File;

/// Maximum number of files of one file system that a scan syncs one by one. Each sync waits for the disk, so for more
/// files one sync of the whole file system is faster.
const MAX_FILE_SYNCS: usize = 32;

/// The files whose offsets have changed in a scan.
#[derive(Debug, Default)]
pub(crate) struct Syncs {
    by_device: BTreeMap<u64, PendingSync>,
    /// True if the last attempt failed, so that a lasting failure is logged once.
    has_failed: bool,
}

#[derive(Debug)]
enum PendingSync {
    Files(Vec<File>),
    /// The whole file system that this file is on.
    FileSystem(File),
}

impl Syncs {
    pub(crate) fn add(&mut self, id: FileId, file: &File) {
        let unsynced = self.by_device.entry(id.device()).or_insert(PendingSync::Files(Vec::new()));
        match unsynced {
            PendingSync::Files(files) if files.len() < MAX_FILE_SYNCS => files.push(file.clone()),
            // Other systems cannot sync a file system. Syncing now bounds the number of open files.
            PendingSync::Files(files) if cfg!(not(target_os = "linux")) => {
                files.push(file.clone());
                self.finish();
            }
            PendingSync::Files(_) => *unsynced = PendingSync::FileSystem(file.clone()),
            PendingSync::FileSystem(_) => {}
        }
    }

    /// Returns when the added files are on disk. A failure does not stop the counting: it matters only after a power
    /// cut.
    pub(crate) fn finish(&mut self) {
        if self.by_device.is_empty() {
            return;
        }

        let mut results = Vec::new();
        for unsynced in std::mem::take(&mut self.by_device).into_values() {
            match unsynced {
                PendingSync::Files(files) => results.extend(files.iter().map(File::sync)),
                PendingSync::FileSystem(file) => results.push(file.sync_file_system()),
            }
        }

        let error = results.into_iter().filter_map(Result::err).find(|error| !is_unsupported(error));
        if !self.has_failed
            && let Some(error) = &error
        {
            tracing::warn!(%error, "cannot sync a watched file; it may be counted again after a power failure");
        }
        self.has_failed = error.is_some();
    }
}

/// Returns true if the file system has nothing to sync, as one that is read-only.
fn is_unsupported(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::InvalidInput | ErrorKind::ReadOnlyFilesystem | ErrorKind::Unsupported)
}
