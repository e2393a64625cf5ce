//! The size of a file system, and the space that a node keeps free on it.
//!
//! A merge of the journal's table files needs room for the new file while it runs.
//!
//! There are two thresholds. The *reserve* is what a node tries to keep free at all times, because it needs that much
//! under full load. A merge may use part of it, but must leave the smaller *spare* space for the Raft log and RocksDB's
//! other writes. On a 100 GB disk, the reserve is 512 MB, and a merge of 200 MB needs 200 + 20 + 64 MB to be free.

use std::io;
use std::os::fd::AsFd;
use std::path::Path;

use rustix::fs::{StatVfs, fstatvfs, statvfs};

/// Space that a merge leaves free for the log and for flushes. A small disk keeps a sixteenth of its size instead.
const SPARE_BYTES: u64 = 64 << 20;
/// Space that a merge leaves free for RocksDB's own files if nothing else is writing.
const MIN_SPARE_BYTES: u64 = 512 << 10;
/// Free space that a node needs for its log, flushes and merges. A small disk reserves an eighth of its size instead.
const RESERVE_BYTES: u64 = 512 << 20;

/// The size of a file system, in bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Space {
    /// Free space available to this process.
    pub free: u64,
    /// Total size.
    pub total: u64,
}

impl Space {
    /// Measures the file system that contains an open file or directory.
    ///
    /// # Errors
    /// Fails if the file system cannot be queried.
    pub fn of(file: impl AsFd) -> io::Result<Space> {
        Ok(Space::new(&fstatvfs(file)?))
    }

    /// Measures the file system that contains `path`.
    pub fn at(path: &Path) -> io::Result<Space> {
        Ok(Space::new(&statvfs(path)?))
    }

    fn new(disk: &StatVfs) -> Space {
        let [free, total] = [disk.f_bavail, disk.f_blocks].map(|blocks| blocks.saturating_mul(disk.f_frsize));
        // Some network and FUSE file systems report no size at all. They must not look full.
        if total == 0 { Space { free: u64::MAX, total: u64::MAX } } else { Space { free, total } }
    }

    /// Returns `None` if the file system reports no size.
    #[must_use]
    pub fn known(self) -> Option<Space> {
        (self.total != u64::MAX).then_some(self)
    }

    /// Returns the space that a node keeps free, in addition to that for its next checkpoint.
    #[must_use]
    pub fn reserve(self) -> u64 {
        RESERVE_BYTES.min(self.total / 8)
    }

    /// Returns the space that a merge may plan with while nothing else is writing, such as at startup.
    ///
    /// [`Space::needed_for`] always includes the spare space, which is not needed then. To cancel it out, this
    /// overstates the free space by that amount, less the minimum that RocksDB itself needs.
    pub fn without_other_writers(self) -> Space {
        Space { free: self.free.saturating_add(self.needed_for(0)).saturating_sub(MIN_SPARE_BYTES), ..self }
    }

    /// Returns the free space needed to write about this many bytes of tables while the node keeps running.
    #[must_use]
    pub fn needed_for(self, bytes: u64) -> u64 {
        // The size is an estimate, so add 10%.
        bytes.saturating_add(bytes / 10).saturating_add(SPARE_BYTES.min(self.total / 16))
    }
}
