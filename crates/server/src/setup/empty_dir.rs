//! Makes `cluster init`, `cluster join` and `cluster restore` safe to repeat after a crash or a power failure.
//!
//! A marker file exists while one of them fills a data directory, and `node.toml` is written last. A directory with a
//! marker but without `node.toml` has therefore never been used to serve requests, and the next attempt empties it.

use std::fs::File;
use std::path::{Path, PathBuf};

use quartermaster_system::durable;

use super::SetupError;
use super::dirs::{self, entries, remove};
use crate::config::NodeFile;

/// An empty data directory that no other command is filling.
pub struct EmptyDir {
    dir: PathBuf,
    _lock: File,
}

impl EmptyDir {
    /// Creates the directory, or removes what an interrupted attempt has left in it.
    pub fn create(dir: &Path) -> Result<EmptyDir, SetupError> {
        EmptyDir::create_with_undo(dir, |_note| Ok(()))
    }

    /// Like [`EmptyDir::create`], but passes the note of an interrupted attempt to `undo`, which removes the files that
    /// the attempt wrote elsewhere.
    pub fn create_with_undo(
        dir: &Path,
        undo: impl FnOnce(&str) -> Result<(), SetupError>,
    ) -> Result<EmptyDir, SetupError> {
        dirs::create(dir)?;
        let lock =
            File::open(dir).and_then(quartermaster_system::open_files::lock).map_err(SetupError::file("write", dir))?;
        if dir.join(NodeFile::NAME).exists() {
            return Err(SetupError::invalid(format!("{} is not empty: it is a node's data directory", dir.display()))
                .hint("start that node with `quartermaster serve`, or choose a new directory"));
        }

        if let Some(marker) = markers(dir).next() {
            undo(&quartermaster_types::text::read(&marker).unwrap_or_default())?;
            let mut leftovers = entries(dir)?;
            leftovers.retain(|path| *path != marker && !path.ends_with(dirs::LOST_AND_FOUND));
            for path in &leftovers {
                remove(path)?;
            }
            // The marker goes last, so that an interrupted cleanup can be repeated.
            remove(&marker)?;
        }

        dirs::create_empty(dir)?;
        Ok(EmptyDir { dir: dir.to_owned(), _lock: lock })
    }

    /// Runs `write`, which must write `node.toml` last. While it runs, `note` is stored in the file `marker`, which is
    /// one of [`NodeFile::BEGUN`]. `convert` maps the errors of that file to the caller's error type.
    pub fn fill<T, E>(
        self,
        marker: &str,
        note: &str,
        convert: fn(SetupError) -> E,
        write: impl FnOnce() -> Result<T, E>,
    ) -> Result<T, E> {
        let marker = self.dir.join(marker);
        durable::create(&marker, note.as_bytes(), durable::PRIVATE)
            .map_err(SetupError::file("write", &marker))
            .map_err(convert)?;
        let written = write()?;
        remove(&marker).map_err(convert)?;
        Ok(written)
    }
}

/// Removes a marker that a command left behind after it wrote `node.toml`. Call this before the node serves: if
/// `node.toml` were lost later, the marker would make real data look like the remains of an attempt.
pub fn remove_stale_marker(dir: &Path) -> Result<(), SetupError> {
    if !dir.join(NodeFile::NAME).exists() {
        return Ok(());
    }
    markers(dir).try_for_each(|marker| remove(&marker))
}

fn markers(dir: &Path) -> impl Iterator<Item = PathBuf> {
    NodeFile::BEGUN.into_iter().map(|(marker, _)| dir.join(marker)).filter(|marker| marker.exists())
}
