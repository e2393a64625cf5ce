//! Writes and renames files so that a crash leaves the old one or the new one, whole.

use std::fs::{self, File, OpenOptions};
use std::io::{self, ErrorKind, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;

/// The mode of a file that only its owner can read.
pub const PRIVATE: u32 = 0o600;
/// The mode of a file that everybody can read.
pub const PUBLIC: u32 = 0o644;

/// Writes a file that must not exist yet. It has its mode from the first byte on.
///
/// # Errors
/// When it exists, or on an I/O error.
pub fn create(path: &Path, bytes: &[u8], mode: u32) -> io::Result<()> {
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
    create(&new, bytes, mode)?;
    rename(&new, path)
}

/// Renames a file or directory whose content is synced, and syncs the new name.
///
/// # Errors
/// On an I/O error.
pub fn rename(from: &Path, to: &Path) -> io::Result<()> {
    fs::rename(from, to)?;
    sync_dir(to.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new(".")))
}

/// Syncs the names in a directory.
///
/// # Errors
/// On an I/O error.
pub fn sync_dir(dir: &Path) -> io::Result<()> {
    File::open(dir)?.sync_all()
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
