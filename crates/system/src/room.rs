//! Checks for free space before backups, reports and exports are written.
//!
//! A node needs its [reserve](crate::space) of free disk space, plus room for its next checkpoint. If the reserve is
//! not free, it deletes usage history early. A command cannot know whether a node shares the file system, for example
//! from another container, so it leaves that much space on every disk.

use std::fs::File;
use std::io::{self, ErrorKind, Write};
use std::os::fd::AsFd;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use quartermaster_types::quantity::{self, human};

use crate::space::Space;

/// The environment variable that overrides how much space is left free.
pub const KEEP_FREE_VARIABLE: &str = "QUARTERMASTER_KEEP_FREE";
/// The number of bytes between two checks. Smaller outputs are never refused, so that an operator can still work on a
/// nearly full disk.
const STEP_BYTES: u64 = 1 << 20;

/// How much space to leave free.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Keep {
    /// A node's reserve. This is for a restore, which must fit on a disk like the one that the backup came from.
    Reserve,
    /// Half as much again, for the next checkpoint of a running node.
    ReserveAndCheckpoint,
}

impl Keep {
    /// Checks that `bytes` can be written to the file system that contains the open file or directory `place`.
    ///
    /// # Errors
    /// Fails with [`ErrorKind::StorageFull`] if too little space would be left, or if [`KEEP_FREE_VARIABLE`] is invalid.
    pub fn check(self, place: impl AsFd, bytes: u64) -> io::Result<()> {
        if bytes < STEP_BYTES {
            return Ok(());
        }
        // A file system that cannot be measured may still be writable.
        let Ok(space) = Space::of(place) else { return Ok(()) };
        let keep = self.bytes(space)?;
        if bytes.saturating_add(keep) <= space.free {
            return Ok(());
        }

        let [bytes, free, keep] = [bytes, space.free, keep].map(human);
        let message = format!(
            "not enough disk space for another {bytes}: {free} is free, and {keep} is reserved for nodes (if no node \
             uses this disk, set {KEEP_FREE_VARIABLE}=0)"
        );
        Err(io::Error::new(ErrorKind::StorageFull, message))
    }

    fn bytes(self, space: Space) -> io::Result<u64> {
        if let Some(size) = std::env::var(KEEP_FREE_VARIABLE).ok().filter(|size| !size.is_empty()) {
            let invalid = |error| io::Error::other(format!("invalid {KEEP_FREE_VARIABLE}: {error}"));
            return quantity::bytes(&size).map_err(invalid);
        }
        Ok(match self {
            Keep::Reserve => space.reserve(),
            Keep::ReserveAndCheckpoint => space.reserve() + space.reserve() / 2,
        })
    }
}

/// Checks that there is room for a backup of `bytes` in `file`, and for the copy that verifies it, either on the same
/// disk or in `temporary_dir`.
///
/// # Errors
/// See [`Keep::check`].
pub fn check_backup(file: &File, bytes: u64, temporary_dir: &Path) -> io::Result<()> {
    let keep = Keep::ReserveAndCheckpoint;
    let device = file.metadata()?.dev();
    let copy_fits_elsewhere = File::open(temporary_dir)
        .is_ok_and(|dir| dir.metadata().is_ok_and(|dir| dir.dev() != device) && keep.check(&dir, bytes).is_ok());
    keep.check(file, if copy_fits_elsewhere { bytes } else { bytes.saturating_mul(2) })
}

/// Returns true if the free space should be checked before `more` bytes are added to `written` bytes.
#[must_use]
pub const fn is_check_due(written: u64, more: u64) -> bool {
    (written + more) / STEP_BYTES > written / STEP_BYTES
}

/// Checks, if a check is due, that `more` bytes can follow the `written` bytes of an output.
///
/// # Errors
/// See [`Keep::check`].
pub fn check_write(file: impl AsFd, written: u64, more: u64) -> io::Result<()> {
    if is_check_due(written, more) { Keep::ReserveAndCheckpoint.check(file, more.max(STEP_BYTES)) } else { Ok(()) }
}

/// A writer that keeps checking the free space, because other programs may be writing too.
pub struct CheckedWriter<'a> {
    file: &'a File,
    written: u64,
}

impl<'a> CheckedWriter<'a> {
    #[must_use]
    pub const fn new(file: &'a File) -> Self {
        CheckedWriter { file, written: 0 }
    }
}

impl Write for CheckedWriter<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        check_write(self.file, self.written, bytes.len() as u64)?;
        let count = self.file.write(bytes)?;
        self.written += count as u64;
        Ok(count)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}
