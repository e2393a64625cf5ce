//! All of the agent's operations on watched files and directories. Other programs may change the files between any two
//! operations. Tests simulate this through a hook.

use std::fs::{self, Metadata, OpenOptions, ReadDir};
use std::io;
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustix::fs::{OFlags, SeekFrom};

use crate::machine::simulated;
#[cfg(test)]
use crate::tests::{power::sync, race::before_operation};

#[cfg(not(test))]
const fn before_operation() {}

#[cfg(all(not(test), target_os = "linux"))]
fn sync(file: &fs::File, file_system: bool) -> io::Result<()> {
    if file_system { Ok(rustix::fs::syncfs(file)?) } else { file.sync_data() }
}

#[cfg(all(not(test), not(target_os = "linux")))]
fn sync(file: &fs::File, file_system: bool) -> io::Result<()> {
    if file_system { Err(io::Error::other("only Linux can sync a file system")) } else { file.sync_data() }
}

/// A watched file that is open. Its clones share one descriptor.
#[derive(Debug, Clone)]
pub(crate) struct File(Arc<fs::File>);

impl From<fs::File> for File {
    fn from(file: fs::File) -> File {
        File(Arc::new(file))
    }
}

impl File {
    pub(crate) fn metadata(&self) -> io::Result<Metadata> {
        before_operation();
        self.0.metadata()
    }

    pub(crate) fn seek(&self, to: SeekFrom) -> rustix::io::Result<u64> {
        before_operation();
        rustix::fs::seek(&*self.0, to)
    }

    /// Returns when the file's content is on disk, whoever wrote it.
    pub(crate) fn sync(&self) -> io::Result<()> {
        sync(&self.0, false)
    }

    /// Syncs the whole file system that holds this file.
    pub(crate) fn sync_file_system(&self) -> io::Result<()> {
        sync(&self.0, true)
    }

    /// Reads from `offset` until the buffer is full or the file ends, and returns how much was read.
    pub(crate) fn fill(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
        let mut length = 0;
        while length < buffer.len() {
            before_operation();
            match self.0.read_at(&mut buffer[length..], offset + length as u64) {
                Ok(0) => break,
                Ok(read) => length += read,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Ok(length)
    }
}

/// Opens a file for reading. Never blocks, even if the path has become a pipe or a device since it was found.
pub(crate) fn open(path: &Path) -> io::Result<File> {
    before_operation();
    if simulated(|machine| machine.may_read(path)) == Some(false) {
        return Err(rustix::io::Errno::ACCESS.into());
    }

    let flags = OFlags::NONBLOCK | OFlags::NOCTTY;
    OpenOptions::new().read(true).custom_flags(flags.bits().cast_signed()).open(path).map(File::from)
}

pub(crate) fn metadata(path: &Path) -> io::Result<Metadata> {
    before_operation();
    fs::metadata(path)
}

pub(crate) fn symlink_metadata(path: &Path) -> io::Result<Metadata> {
    before_operation();
    fs::symlink_metadata(path)
}

pub(crate) fn canonicalize(path: &Path) -> io::Result<PathBuf> {
    before_operation();
    fs::canonicalize(path)
}

pub(crate) fn read_dir(path: &Path) -> io::Result<ReadDir> {
    before_operation();
    fs::read_dir(path)
}
