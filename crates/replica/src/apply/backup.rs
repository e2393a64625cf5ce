//! Creates the files of a backup by hard-linking the state database while the node runs.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use quartermaster_core::codec::sha256::Hash;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::node::shared::Shared;
use crate::types::remove_snapshot;
use crate::{Unavailable, host};

/// Maximum number of concurrent backups. Each one keeps files on disk that the node would otherwise delete.
const MAX_CONCURRENT_BACKUPS: usize = 1;
/// Extension that the directory of a cancelled backup gets.
const CANCELLED: &str = "cancelled";

/// Limits the number of concurrent backups.
pub(crate) struct BackupLimit {
    permits: Arc<Semaphore>,
    /// The directory of the latest backup, which no longer exists if that backup has ended.
    latest: Mutex<Option<PathBuf>>,
}

impl Default for BackupLimit {
    fn default() -> BackupLimit {
        BackupLimit { permits: Arc::new(Semaphore::new(MAX_CONCURRENT_BACKUPS)), latest: Mutex::default() }
    }
}

impl BackupLimit {
    /// Removes the files of the backup in progress without waiting for its reader, which fails at its next file.
    pub(crate) fn cancel(&self) {
        let Some(dir) = self.latest.lock().take() else { return };
        let cancelled = dir.with_extension(CANCELLED);
        if fs::rename(&dir, &cancelled).is_err() {
            return;
        }
        tracing::warn!("cancelled a backup because the disk is nearly full");

        // RocksDB's small `CURRENT` file stays, so that the directory is never empty. A reader that is listing it right
        // now then fails to open that file under the old path, instead of producing an empty backup.
        for file in fs::read_dir(&cancelled).into_iter().flatten().flatten() {
            if file.file_name() != "CURRENT" {
                crate::ignore(fs::remove_file(file.path()));
            }
        }
    }
}

/// A copy of the state database, which is removed when this value is dropped.
#[derive(Debug)]
pub struct BackupFiles {
    dir: PathBuf,
    /// The position of the last record in the copy.
    pub seq: u64,
    /// The journal's digest at that record.
    pub digest: Hash,
    _permit: OwnedSemaphorePermit,
}

impl BackupFiles {
    /// Returns the directory that contains the files.
    #[must_use]
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// Returns true if the node has removed the files because it needed their space.
    #[must_use]
    pub fn is_cancelled(&self) -> bool {
        self.dir.with_extension(CANCELLED).exists()
    }
}

impl Drop for BackupFiles {
    fn drop(&mut self) {
        remove_snapshot(&self.dir);
        remove_snapshot(&self.dir.with_extension(CANCELLED));
    }
}

/// Copies the current state database. The copy runs in its own task, so that it is cleaned up even if the caller is
/// cancelled. That task stays off the replica's thread, because removing the files waits for the disk.
pub(crate) async fn copy(shared: &Arc<Shared>) -> Result<BackupFiles, Unavailable> {
    let copied = host::spawn(copy_files(Arc::clone(shared))).await;
    copied.unwrap_or_else(|error| Err(Unavailable::Internal(error.to_string())))
}

async fn copy_files(shared: Arc<Shared>) -> Result<BackupFiles, Unavailable> {
    let permit =
        Arc::clone(&shared.storage.backups.permits).try_acquire_owned().map_err(|_exhausted| Unavailable::Busy)?;
    let dir = shared.storage.snapshots.fresh_dir(&shared.storage.dirs.snapshots(), "backup");
    let failed = |error: &dyn std::fmt::Display| Unavailable::Internal(format!("cannot create a backup: {error}"));

    let position = shared.storage.flusher.snapshot(dir.clone()).await.map_err(|error| failed(&error))?;
    *shared.storage.backups.latest.lock() = Some(dir.clone());

    // Create the value before its digest is known, so that an error below drops it and removes the directory.
    let mut files = BackupFiles { dir, seq: position.seq, digest: Hash::default(), _permit: permit };
    let last = shared.storage.journal.fetch(position.seq).await.map_err(|error| failed(&error))?;
    files.digest = last.ok_or_else(|| failed(&"the journal's last record is missing"))?.digest;
    Ok(files)
}
