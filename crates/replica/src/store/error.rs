//! Storage errors. Their messages tell an operator what is wrong and what to do.

use std::io;
use std::path::{Path, PathBuf};

/// Instructions for replacing a node that lost acknowledged data. They include the commands, so that the operator does
/// not need the manual.
pub const REPLACE: &str = "to replace this node, move its data directory aside, run `quartermaster cluster prepare \
    --replace HOST`, and start the node with the new prepared file";

/// A storage error: what is wrong, where, and what to do.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum StoreError {
    /// Data that must exist is missing. It is never created implicitly.
    #[error(
        "{what} not found at {}; a new node is set up with `quartermaster cluster prepare` and `quartermaster serve \
             --prepared`; if the data was lost, the node must be replaced: {}", path.display(), REPLACE
    )]
    Missing {
        /// The affected part of the data.
        what: &'static str,
        /// The expected location.
        path: PathBuf,
    },
    /// Existing data would be overwritten.
    #[error("cannot create a new {what}: {} already exists", path.display())]
    Exists {
        /// The part of the data that was to be created.
        what: &'static str,
        /// The location of the data.
        path: PathBuf,
    },
    /// Another process has the data open.
    #[error("the {what} at {} is in use by another process; stop that process first: {detail}", path.display())]
    InUse {
        /// The affected part of the data.
        what: &'static str,
        /// The location of the data.
        path: PathBuf,
        /// The error message from RocksDB.
        detail: String,
    },
    /// The stored data is corrupt.
    #[error(
        "the {what} is damaged: {detail} (at {}); the node cannot safely use it; {}", path.display(), REPLACE
    )]
    Damaged {
        /// The affected part of the data.
        what: &'static str,
        /// The location of the data.
        path: PathBuf,
        /// A description of the damage.
        detail: String,
    },
    /// The log lacks entries that this node acknowledged.
    #[error(
        "the log is shorter than what was acknowledged: it {found}, but this node acknowledged entries up to \
             {acknowledged} (at {}); a node that has lost data must not vote; {}", path.display(), REPLACE
    )]
    Forgotten {
        /// The location of the log.
        path: PathBuf,
        /// A description of what the log holds.
        found: String,
        /// The last acknowledged entry, from the write-ahead log.
        acknowledged: String,
    },
    /// The log lacks a vote that this node cast.
    #[error(
        "the vote is missing: the log {found}, but this node voted {acknowledged} (at {}); a node that has lost data \
             must not vote; {}", path.display(), REPLACE
    )]
    VoteGone {
        /// The location of the log.
        path: PathBuf,
        /// A description of what the log holds.
        found: String,
        /// The last vote, from the write-ahead log.
        acknowledged: String,
    },
    /// The disk or the operating system returned an error.
    #[error("cannot {doing} the {what} at {}: {detail}; check the disk for free space, permissions and I/O errors", path.display())]
    Refused {
        /// The operation that failed.
        doing: &'static str,
        /// The affected part of the data.
        what: &'static str,
        /// The location of the data.
        path: PathBuf,
        /// The error text.
        detail: String,
    },
    /// The operating system returned `EIO`, as it does for an unreadable sector.
    #[error(transparent)]
    DeviceFailed(Box<StoreError>),
    /// A compaction was skipped for lack of disk space. Nothing has changed.
    #[error("compaction needs {needed} free bytes at {}, but only {free} are available", path.display())]
    NoRoom {
        /// The location of the tables.
        path: PathBuf,
        /// The required free space in bytes.
        needed: u64,
        /// The available free space in bytes.
        free: u64,
    },
    /// An earlier write failed, so all further writes fail until a restart.
    #[error("the {what} no longer accepts writes because of an earlier failure: {detail}; restart the node")]
    Stopped {
        /// The affected part of the data.
        what: &'static str,
        /// The first failure.
        detail: String,
    },
}

impl StoreError {
    /// Converts a RocksDB error to the variant that tells the operator what to do.
    pub(super) fn rocks(what: &'static str, path: &Path, doing: &'static str, error: &rocksdb::Error) -> Self {
        let path = path.to_owned();
        let detail = error.to_string();
        let is_lock_error = detail.contains("lock hold by current process") || detail.contains("While lock file");
        match error.kind() {
            rocksdb::ErrorKind::Corruption => StoreError::Damaged { what, path, detail },
            rocksdb::ErrorKind::IOError if is_lock_error => StoreError::InUse { what, path, detail },
            _ => StoreError::Refused { doing, what, path, detail },
        }
    }

    /// Converts an operating system error.
    pub(super) fn system(what: &'static str, path: &Path, doing: &'static str, error: &io::Error) -> Self {
        let refused = StoreError::Refused { doing, what, path: path.to_owned(), detail: error.to_string() };
        if rustix::io::Errno::from_io_error(error) == Some(rustix::io::Errno::IO) {
            return StoreError::DeviceFailed(Box::new(refused));
        }
        refused
    }
}

impl From<StoreError> for io::Error {
    fn from(error: StoreError) -> Self {
        io::Error::other(error)
    }
}
