//! Locks on open files, and the limit on their number.

use std::fs::{File, TryLockError};
use std::io;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// Maximum limit to request, even if the system allows more.
const MAX_OPEN_FILES: u64 = 1 << 20;

/// Raises the soft limit, often 1,024, to the hard limit. Returns the resulting limit.
pub fn raise_limit() -> u64 {
    let limit = getrlimit(Resource::Nofile);
    let wanted = limit.maximum.unwrap_or(MAX_OPEN_FILES).min(MAX_OPEN_FILES);
    if limit.current.is_some_and(|current| current < wanted)
        && let Err(error) = setrlimit(Resource::Nofile, Rlimit { current: Some(wanted), maximum: limit.maximum })
    {
        tracing::warn!(%error, "cannot raise the limit on open files");
    }
    getrlimit(Resource::Nofile).current.unwrap_or(MAX_OPEN_FILES)
}

/// Locks a file or directory until it is closed. Succeeds without a lock if the file system does not support locks.
pub fn lock(file: File) -> io::Result<File> {
    match file.try_lock() {
        Err(TryLockError::WouldBlock) => Err(io::Error::other("in use by another command")),
        Ok(()) | Err(TryLockError::Error(_)) => Ok(file),
    }
}
