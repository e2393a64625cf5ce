//! Lets `cluster init`, `cluster join` and `cluster restore` be repeated after a crash or a power cut.
//!
//! While one of them fills a data directory, a marker file lies in it. `node.toml` is written last. So a directory with a
//! marker and without that file has never served, and the next attempt empties it.

use std::fs::File;
use std::path::{Path, PathBuf};

use quartermaster_server::config::NodeFile;

use super::setup_dir::{entries, make_dir, remove};
use crate::{Failure, files};

/// An empty data directory that no other command is filling.
pub(super) struct EmptyDir {
    dir: PathBuf,
    _lock: File,
}

impl EmptyDir {
    /// Creates the directory, or removes what an interrupted attempt has left in it.
    pub(super) fn make(dir: &Path) -> Result<EmptyDir, Failure> {
        EmptyDir::make_undoing(dir, |_note| Ok(()))
    }

    /// Like [`EmptyDir::make`]. `undo` gets the note of an interrupted attempt, to remove what that wrote elsewhere.
    pub(super) fn make_undoing(
        dir: &Path,
        undo: impl FnOnce(&str) -> Result<(), Failure>,
    ) -> Result<EmptyDir, Failure> {
        make_dir(dir)?;
        let lock = File::open(dir).and_then(files::lock).map_err(|error| files::cannot_write(dir, &error))?;
        if dir.join(NodeFile::NAME).exists() {
            return Err(Failure::usage(format!("{} is not empty: it is a node's data directory", dir.display()))
                .hint("start that node with quartermaster serve, or name a new directory"));
        }
        if let Some(marker) = markers(dir).next() {
            undo(&quartermaster_types::text::read(&marker).unwrap_or_default())?;
            let mut left = entries(dir)?;
            left.retain(|path| *path != marker && !path.ends_with(files::LOST_AND_FOUND));
            left.iter().chain([&marker]).try_for_each(|path| remove(path))?;
        }
        files::make_empty_dir(dir)?;
        Ok(EmptyDir { dir: dir.to_owned(), _lock: lock })
    }

    /// Runs `write`, which must write `node.toml` last. `marker` is one of [`NodeFile::BEGUN`], and holds `note` meanwhile.
    pub(super) fn fill<T>(
        self,
        marker: &str,
        note: &str,
        write: impl FnOnce() -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        let marker = self.dir.join(marker);
        files::write_new(&marker, note.as_bytes(), true)?;
        let written = write()?;
        remove(&marker)?;
        Ok(written)
    }
}

/// Removes a marker that has outlived its command, before the node serves. Otherwise the loss of `node.toml` would make
/// the node's data look like the remains of an attempt.
pub(crate) fn remove_stale_marker(dir: &Path) -> Result<(), Failure> {
    markers(dir).filter(|_| dir.join(NodeFile::NAME).exists()).try_for_each(|marker| remove(&marker))
}

fn markers(dir: &Path) -> impl Iterator<Item = PathBuf> {
    NodeFile::BEGUN.into_iter().map(|(marker, _)| dir.join(marker)).filter(|marker| marker.exists())
}
