//! Replaces the files of the `state` database with those of a snapshot. The swap is atomic even if the node is killed.
//!
//! The database's directory is renamed to `NAME.old`, the snapshot takes its place, and `NAME.old` is removed.
//! RocksDB's `CURRENT` file shows whether a directory holds a database.

use std::fs;
use std::path::{Path, PathBuf};

use super::error::StoreError;
use super::state_db::{StateDb, WHAT};

impl StateDb {
    /// Replaces a closed database with a snapshot. After a crash, either the old or the new database is intact, and
    /// [`StateDb::open`] cleans up.
    ///
    /// # Errors
    /// Fails if the snapshot is not a database, or files cannot be synced, renamed or removed.
    pub fn replace(dir: &Path, snapshot: &Path) -> Result<(), StoreError> {
        if !snapshot.join("CURRENT").exists() {
            return Err(StoreError::Missing { what: "snapshot", path: snapshot.to_owned() });
        }
        finish(dir)?;
        StateDb::sync_files(snapshot)?;

        let old = old_dir(dir);
        let replace_error = |error: std::io::Error| StoreError::system(WHAT, dir, "replace", &error);
        if dir.exists() {
            fs::rename(dir, &old).map_err(replace_error)?;
        }
        fs::rename(snapshot, dir).map_err(replace_error)?;

        sync_dir(dir.parent().unwrap_or(dir))?;
        finish(dir)
    }

    /// Syncs the files of a closed database, for example after unpacking a backup.
    ///
    /// # Errors
    /// Fails if a file cannot be synced.
    pub fn sync_files(dir: &Path) -> Result<(), StoreError> {
        let sync = || fs::read_dir(dir)?.try_for_each(|file| fs::File::open(file?.path())?.sync_all());
        sync().map_err(|error: std::io::Error| StoreError::system("snapshot", dir, "sync", &error))?;
        sync_dir(dir)
    }
}

fn old_dir(dir: &Path) -> PathBuf {
    let mut name = dir.file_name().unwrap_or_default().to_owned();
    name.push(".old");
    dir.with_file_name(name)
}

/// Returns the directory that holds the database. A crash during a replacement may leave only the old one.
pub(super) fn present(dir: &Path) -> PathBuf {
    let old = old_dir(dir);
    if !dir.join("CURRENT").exists() && old.exists() { old } else { dir.to_owned() }
}

/// Completes a replacement that a crash interrupted: removes the old files if the new ones are in place, and otherwise
/// restores them.
pub(super) fn finish(dir: &Path) -> Result<(), StoreError> {
    let old = old_dir(dir);
    if !old.exists() {
        return Ok(());
    }
    let result = if dir.join("CURRENT").exists() { fs::remove_dir_all(&old) } else { fs::rename(&old, dir) };
    result.map_err(|error| StoreError::system(WHAT, &old, "clean up", &error))
}

pub(super) fn sync_dir(dir: &Path) -> Result<(), StoreError> {
    quartermaster_system::durable::sync_dir(dir)
        .map_err(|error| StoreError::system("data directory", dir, "sync", &error))
}
