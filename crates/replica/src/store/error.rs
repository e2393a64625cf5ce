//! Storage errors. Their messages tell an operator what is wrong and what to do.

use std::io;
use std::path::{Path, PathBuf};

/// How to replace a node that lost data it had acknowledged. It names only commands, for operators without the docs.
pub const REPLACE: &str = "replace this node: on another one run `quartermaster cluster remove ID` and `quartermaster \
    cluster ticket`, then join with an empty data directory";

/// A storage error: what is wrong, where, and what to do.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum StoreError {
    /// Data that must exist is missing. It is not created here.
    #[error(
        "there is no {what} at {}; a node's data is made only by `quartermaster cluster init` or `quartermaster \
         cluster join`; if it was there before, {}", path.display(), REPLACE
    )]
    Missing {
        /// Which part of the data.
        what: &'static str,
        /// Where it was expected.
        path: PathBuf,
    },
    /// Something exists already, and would be overwritten.
    #[error("there is something at {} already; a new {what} is never written over it", path.display())]
    Exists {
        /// Which part of the data was to be created.
        what: &'static str,
        /// Where it is.
        path: PathBuf,
    },
    /// Another process has it open.
    #[error("another process holds the {what} at {}; stop that one first: {detail}", path.display())]
    InUse {
        /// Which part of the data.
        what: &'static str,
        /// Where it is.
        path: PathBuf,
        /// The error text of RocksDB.
        detail: String,
    },
    /// The stored bytes are not those that were written.
    #[error(
        "the {what} is damaged: {detail} (at {}); it is not opened, because a node must not guess what it once had: \
         {}", path.display(), REPLACE
    )]
    Damaged {
        /// Which part of the data.
        what: &'static str,
        /// Where it is.
        path: PathBuf,
        /// What was found.
        detail: String,
    },
    /// The data has a layout from before the first release.
    #[error(
        "the {what} at {} was written by a build from before the first release, 0.1.0, and cannot be read: begin a new \
         cluster with `quartermaster cluster init` in an empty data directory, and install its licenses there",
        path.display()
    )]
    Unreleased {
        /// Which part of the data.
        what: &'static str,
        /// Where it is.
        path: PathBuf,
    },
    /// The log lacks entries that this node acknowledged.
    #[error(
        "the log is shorter than what was acknowledged: it {found}, and this node acknowledged entries up to {acknowledged} \
         (at {}); a node that forgets must not vote: {}", path.display(), REPLACE
    )]
    Forgotten {
        /// Where the log is.
        path: PathBuf,
        /// What the log holds.
        found: String,
        /// The last acknowledged entry, from the write-ahead log.
        acknowledged: String,
    },
    /// The log lacks the vote that this node gave.
    #[error(
        "the vote is gone: the log {found}, and this node voted {acknowledged} (at {}); a node that forgets must not \
         vote: {}", path.display(), REPLACE
    )]
    VoteGone {
        /// Where the log is.
        path: PathBuf,
        /// What the log holds.
        found: String,
        /// The last vote, from the write-ahead log.
        acknowledged: String,
    },
    /// The disk or the operating system returned an error.
    #[error("cannot {doing} the {what} at {}: {detail}; look at the disk (space, permissions, errors)", path.display())]
    Refused {
        /// What was tried.
        doing: &'static str,
        /// Which part of the data.
        what: &'static str,
        /// Where it is.
        path: PathBuf,
        /// The error text.
        detail: String,
    },
    /// A merge of tables was skipped, and nothing has changed.
    #[error("it needs {needed} bytes free at {}, and there are {free}", path.display())]
    NoRoom {
        /// Where the tables are.
        path: PathBuf,
        /// The bytes that have to be free.
        needed: u64,
        /// The bytes that are.
        free: u64,
    },
    /// An earlier write failed; all further writes are refused until a restart.
    #[error("the {what} refuses all writes since an earlier failure: {detail}; restart the node")]
    Stopped {
        /// Which part of the data.
        what: &'static str,
        /// The first failure.
        detail: String,
    },
}

impl StoreError {
    /// Converts an error of RocksDB to the variant that tells the operator what to do.
    pub(super) fn rocks(what: &'static str, path: &Path, doing: &'static str, error: &rocksdb::Error) -> Self {
        let (path, detail) = (path.to_owned(), error.to_string());
        let of_the_lock = detail.contains("lock hold by current process") || detail.contains("While lock file");
        match error.kind() {
            rocksdb::ErrorKind::Corruption => StoreError::Damaged { what, path, detail },
            rocksdb::ErrorKind::IOError if of_the_lock => StoreError::InUse { what, path, detail },
            _ => StoreError::Refused { doing, what, path, detail },
        }
    }

    /// Converts an error of the operating system.
    pub(super) fn system(what: &'static str, path: &Path, doing: &'static str, error: &io::Error) -> Self {
        StoreError::Refused { doing, what, path: path.to_owned(), detail: error.to_string() }
    }
}

impl From<StoreError> for io::Error {
    fn from(error: StoreError) -> Self {
        io::Error::other(error)
    }
}
