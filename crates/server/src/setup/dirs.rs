//! File system operations for setting up a node. All changes are durable across a power failure.

use std::fs::{self, DirBuilder, File};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

use quartermaster_system::durable;

use super::SetupError;

/// The only entry of a new file system. It belongs to root and is ignored.
pub const LOST_AND_FOUND: &str = "lost+found";

/// Creates a private directory if it is missing, and returns its canonical path.
pub fn create(dir: &Path) -> Result<PathBuf, SetupError> {
    let created = DirBuilder::new().recursive(true).mode(0o700).create(dir);
    created.and_then(|()| dir.canonicalize()).map_err(SetupError::file("create", dir))
}

/// Like [`create`], but fails if the directory has any content.
pub fn create_empty(dir: &Path) -> Result<(), SetupError> {
    create(dir)?;
    if entries(dir)?.iter().all(|path| path.ends_with(LOST_AND_FOUND)) {
        return Ok(());
    }
    Err(SetupError::invalid(format!("{} is not empty", dir.display())).hint("choose a new or empty directory"))
}

/// Returns the paths in a directory.
pub(super) fn entries(dir: &Path) -> Result<Vec<PathBuf>, SetupError> {
    let paths = fs::read_dir(dir).and_then(|all| all.map(|entry| Ok(entry?.path())).collect());
    paths.map_err(SetupError::file("read", dir))
}

/// Creates an empty marker file if it is missing.
pub(super) fn mark(path: &Path) -> Result<(), SetupError> {
    if !path.exists() {
        File::create(path).map_err(SetupError::file("write", path))?;
    }
    path.parent().map_or(Ok(()), sync)
}

/// Removes a file or directory if it exists.
pub(super) fn remove(path: &Path) -> Result<(), SetupError> {
    if path.exists() {
        let removed = if path.is_dir() { fs::remove_dir_all(path) } else { fs::remove_file(path) };
        removed.map_err(SetupError::file("remove", path))?;
    }
    path.parent().map_or(Ok(()), sync)
}

/// Atomically writes a file that only its owner can read.
pub(super) fn write_private(path: &Path, text: &str) -> Result<(), SetupError> {
    durable::replace(path, text.as_bytes(), durable::PRIVATE).map_err(SetupError::file("write", path))
}

pub(super) fn read_pem(path: &Path) -> Result<String, SetupError> {
    quartermaster_types::text::read_pem(path).map_err(SetupError::file("read", path))
}

pub(super) fn read_text(path: &Path) -> Result<String, SetupError> {
    quartermaster_types::text::read(path).map_err(SetupError::file("read", path))
}

/// Makes the entries of a directory durable.
pub fn sync(dir: &Path) -> Result<(), SetupError> {
    durable::sync_dir(dir).map_err(|source| SetupError::Sync { path: dir.to_owned(), source })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn create_empty_ignores_only_lost_and_found() {
        let dir = tempfile::tempdir().expect("a directory");
        assert!(create_empty(&dir.path().join(LOST_AND_FOUND)).is_ok());
        assert!(create_empty(dir.path()).is_ok());
        assert!(create_empty(&dir.path().join("a/b")).is_ok());
        assert!(create_empty(dir.path()).is_err());
    }
}
