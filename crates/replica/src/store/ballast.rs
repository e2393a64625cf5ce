//! The ballast: a placeholder file that reserves disk space. Deleting records requires writing first, so a node on a
//! full disk could otherwise not free any space.
//!
//! The space is only released for a moment. Otherwise, the program that filled the disk would take it too.
//!
//! Releasing it may not free enough on ZFS, with file system snapshots, or if root has used the blocks that ext4
//! reserves for it.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};

use quartermaster_system::space::Space;
use rustix::fs::{FallocateFlags, fallocate};
use rustix::io::Errno;

use crate::host;

/// The name of the file in the data directory. Its content has no meaning, and earlier releases ignore it.
const FILE: &str = "ballast";
/// The size of the file. A small disk uses a 64th of its size instead.
const MAX_BYTES: u64 = 16 << 20;
/// The unit of `st_blocks`.
const BLOCK_BYTES: u64 = 512;

/// The ballast of a data directory. A node works without it, so errors are only logged.
pub(crate) struct Ballast {
    dir: PathBuf,
}

impl Ballast {
    pub(crate) fn of(data_dir: &Path) -> Ballast {
        Ballast { dir: data_dir.to_owned() }
    }

    /// Returns the path of another file in the same directory.
    pub(crate) fn sibling(&self, name: &str) -> PathBuf {
        self.dir.join(name)
    }

    /// Returns the size of a complete ballast on this file system.
    pub(crate) fn full_bytes(space: Space) -> u64 {
        MAX_BYTES.min(space.total / 64)
    }

    /// Returns the space that the file holds. This can be less than its length, because copying it creates holes.
    pub(crate) fn bytes(&self) -> u64 {
        fs::metadata(self.dir.join(FILE)).map_or(0, |file| file.len().min(file.blocks() * BLOCK_BYTES))
    }

    /// Grows the file toward its full size, but leaves at least as much space free as it holds.
    pub(crate) fn fill(&self) {
        if let Err(error) = host::space(&self.dir).and_then(|space| self.fill_within(space)) {
            tracing::debug!(%error, "cannot allocate the ballast file; will retry");
        }
    }

    fn fill_within(&self, space: Space) -> io::Result<()> {
        let held = self.bytes();
        let wanted = Ballast::full_bytes(space).min(space.free.saturating_add(held) / 2);
        if held >= wanted {
            return Ok(());
        }

        let file = File::options().write(true).create(true).truncate(false).open(self.dir.join(FILE))?;
        match fallocate(&file, FallocateFlags::empty(), 0, wanted) {
            Err(Errno::OPNOTSUPP) => extend_by_writing(&file, wanted),
            allocated => Ok(allocated?),
        }
    }

    /// Runs `work`. If the disk is nearly full, the ballast's space is free in the meantime.
    pub(crate) fn lend<T>(&self, work: impl FnOnce() -> T) -> T {
        if host::space(&self.dir).is_ok_and(|space| space.free < space.reserve())
            && let Err(error) = self.release()
            && error.kind() != ErrorKind::NotFound
        {
            tracing::warn!(%error, "cannot release the space of the ballast file");
        }

        let result = work();
        self.fill();
        result
    }

    fn release(&self) -> io::Result<()> {
        // Some file systems only reuse the blocks once the truncation is durable.
        File::options().write(true).truncate(true).open(self.dir.join(FILE))?.sync_all()
    }
}

/// Extends a file with random bytes, which the file system cannot compress.
fn extend_by_writing(file: &File, length: u64) -> io::Result<()> {
    let end = file.metadata()?.len();
    let mut bytes = vec![0; usize::try_from(length.saturating_sub(end)).map_err(io::Error::other)?];
    aws_lc_rs::rand::fill(&mut bytes).map_err(io::Error::other)?;
    file.write_all_at(&bytes, end)
}

#[cfg(test)]
mod tests {
    use super::*;

    const MB: u64 = 1 << 20;

    #[test]
    fn the_ballast_takes_at_most_half_of_the_room_and_never_shrinks_by_itself() {
        let dir = tempfile::tempdir().unwrap();
        let ballast = Ballast::of(dir.path());
        for (free, expected) in [(0, 0), (2, 1), (1, 1), (100, 4), (0, 4)] {
            ballast.fill_within(Space { free: free * MB, total: 256 * MB }).unwrap();
            assert_eq!(ballast.bytes(), expected * MB, "{free} MB free");
        }

        ballast.release().unwrap();
        assert_eq!(ballast.bytes(), 0);
    }

    #[test]
    fn a_sparse_copy_is_allocated_again() {
        let dir = tempfile::tempdir().unwrap();
        File::create(dir.path().join(FILE)).unwrap().set_len(MB).unwrap();
        let ballast = Ballast::of(dir.path());
        assert_eq!(ballast.bytes(), 0);

        ballast.fill_within(Space { free: 32 * MB, total: 64 * MB }).unwrap();
        assert_eq!(ballast.bytes(), MB);
    }
}
