//! Writes and renames files so that a crash leaves either the old or the new version intact. Also syncs files that
//! other programs wrote.

use std::fs::{self, File, OpenOptions};
use std::io::{self, ErrorKind, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;

/// The mode of a file that only its owner can read.
pub const PRIVATE: u32 = 0o600;
/// The mode of a file that everybody can read.
pub const PUBLIC: u32 = 0o644;

/// Creates a new file with the given mode, and syncs it and its directory entry.
///
/// # Errors
/// Fails if the file exists, or on an I/O error.
pub fn create(path: &Path, bytes: &[u8], mode: u32) -> io::Result<()> {
    write_new(path, bytes, mode)?;
    sync_parent(path);
    Ok(())
}

fn write_new(path: &Path, bytes: &[u8], mode: u32) -> io::Result<()> {
    let mut file = OpenOptions::new().write(true).create_new(true).mode(mode).open(path)?;
    let written = file.write_all(bytes).and_then(|()| file.sync_all());
    if written.is_err() {
        // A partial file would be mistaken for a whole one, and keep the next attempt from creating it.
        drop(fs::remove_file(path));
    }
    written
}

/// Atomically replaces a file by writing `NAME.new` and renaming it.
///
/// # Errors
/// Fails on an I/O error.
pub fn replace(path: &Path, bytes: &[u8], mode: u32) -> io::Result<()> {
    let new = path.with_added_extension("new");
    fs::remove_file(&new).or_else(|error| if error.kind() == ErrorKind::NotFound { Ok(()) } else { Err(error) })?;
    write_new(&new, bytes, mode)?;
    rename(&new, path)
}

/// Renames a file or directory whose contents are already synced, and syncs the new directory entry.
///
/// # Errors
/// Fails on an I/O error.
pub fn rename(from: &Path, to: &Path) -> io::Result<()> {
    fs::rename(from, to)?;
    sync_dir(parent(to))
}

fn parent(path: &Path) -> &Path {
    path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

/// Syncs a directory's entries.
///
/// # Errors
/// Fails on an I/O error.
pub fn sync_dir(dir: &Path) -> io::Result<()> {
    File::open(dir)?.sync_all()
}

/// Syncs a file that another program wrote, and its directory entry. `cp`, `install` and most editors do not sync, so a
/// power failure within about 30 seconds would leave the file empty.
///
/// A failure is only logged, because the file is still usable. Pipes and devices are skipped.
pub fn sync_foreign(path: &Path) {
    if path.is_file() {
        try_sync(path);
        sync_parent(path);
    }
}

/// Like [`sync_foreign`] for a directory that may have been copied: syncs its files, and those of its subdirectories.
pub fn sync_foreign_dir(dir: &Path) {
    fn sync_all(dir: &Path, levels: u8) {
        for path in fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path()) {
            if path.is_file() {
                try_sync(&path);
            } else if levels > 0 && path.is_dir() {
                sync_all(&path, levels - 1);
            }
        }
        try_sync(dir);
    }

    sync_all(dir, 1);
    sync_parent(dir);
}

/// Syncs the directory that contains `path`, if this user may read it.
fn sync_parent(path: &Path) {
    try_sync(parent(path));
}

fn try_sync(path: &Path) {
    use ErrorKind::{InvalidInput, NotFound, PermissionDenied, ReadOnlyFilesystem, Unsupported};
    let Err(error) = File::open(path).and_then(|file| file.sync_all()) else { return };

    // The first two errors are reported when the file is read. The others mean that there is nothing to sync.
    if !matches!(error.kind(), NotFound | PermissionDenied | InvalidInput | ReadOnlyFilesystem | Unsupported) {
        tracing::warn!(path = %path.display(), %error, "cannot sync this file; a power cut may damage it");
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    #[test]
    fn a_leftover_temporary_file_affects_neither_content_nor_mode() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("node.key");
        create(&dir.path().join("node.key.new"), b"half of an older key", PUBLIC).unwrap();
        replace(&path, b"key", PRIVATE).unwrap();
        assert_eq!(fs::read(&path).unwrap(), b"key");
        assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, PRIVATE);
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1);
    }
}
