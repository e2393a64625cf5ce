//! Writes and renames files so that a crash leaves the old one or the new one, whole. Also syncs the files of other
//! programs.

use std::fs::{self, File, OpenOptions};
use std::io::{self, ErrorKind, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;

/// The mode of a file that only its owner can read.
pub const PRIVATE: u32 = 0o600;
/// The mode of a file that everybody can read.
pub const PUBLIC: u32 = 0o644;

/// Writes a file that must not exist yet, and syncs its name. It has its mode from the first byte on.
///
/// # Errors
/// When it exists, or on an I/O error.
pub fn create(path: &Path, bytes: &[u8], mode: u32) -> io::Result<()> {
    write_new(path, bytes, mode)?;
    sync_name(path);
    Ok(())
}

fn write_new(path: &Path, bytes: &[u8], mode: u32) -> io::Result<()> {
    let mut file = OpenOptions::new().write(true).create_new(true).mode(mode).open(path)?;
    file.write_all(bytes)?;
    file.sync_all()
}

/// Writes a file as `NAME.new`, and then gives it its name.
///
/// # Errors
/// On an I/O error.
pub fn replace(path: &Path, bytes: &[u8], mode: u32) -> io::Result<()> {
    let new = path.with_added_extension("new");
    fs::remove_file(&new).or_else(|error| if error.kind() == ErrorKind::NotFound { Ok(()) } else { Err(error) })?;
    write_new(&new, bytes, mode)?;
    rename(&new, path)
}

/// Renames a file or directory whose content is synced, and syncs the new name.
///
/// # Errors
/// On an I/O error.
pub fn rename(from: &Path, to: &Path) -> io::Result<()> {
    fs::rename(from, to)?;
    sync_dir(parent(to))
}

fn parent(path: &Path) -> &Path {
    path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

/// Syncs the names in a directory.
///
/// # Errors
/// On an I/O error.
pub fn sync_dir(dir: &Path) -> io::Result<()> {
    File::open(dir)?.sync_all()
}

/// Syncs a file that another program wrote, and its name. `cp`, `install` and most editors do not sync, so a power cut
/// in the next half minute would leave the file empty.
///
/// A failure is only logged, because the file is usable all the same. Pipes and devices are left alone.
pub fn sync_foreign(path: &Path) {
    if path.is_file() {
        try_sync(path);
        sync_name(path);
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
    sync_name(dir);
}

/// Syncs the directory that has this name in it, if this user may read that.
fn sync_name(path: &Path) {
    try_sync(parent(path));
}

fn try_sync(path: &Path) {
    use ErrorKind::{InvalidInput, NotFound, PermissionDenied, ReadOnlyFilesystem, Unsupported};
    match File::open(path).and_then(|file| file.sync_all()) {
        // Whoever reads the file reports the first two. The others mean that the file system has nothing to sync.
        Err(error)
            if !matches!(
                error.kind(),
                NotFound | PermissionDenied | InvalidInput | ReadOnlyFilesystem | Unsupported
            ) =>
        {
            tracing::warn!(path = %path.display(), %error, "cannot sync this file: a power cut may damage it");
        }
        Ok(()) | Err(_) => {}
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    #[test]
    fn what_a_killed_writer_left_gives_neither_its_bytes_nor_its_mode() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("node.key");
        create(&dir.path().join("node.key.new"), b"half of an older key", PUBLIC).unwrap();
        replace(&path, b"key", PRIVATE).unwrap();
        assert_eq!(fs::read(&path).unwrap(), b"key");
        assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, PRIVATE);
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1);
    }
}
