//! Fixtures for the log tests: a log on disk, crash-consistent copies of it, and entries.

use std::path::{Path, PathBuf};
use std::{fs, io};

use bytes::Bytes;
use openraft::entry::RaftEntry;
use openraft::storage::{IOFlushed, RaftLogReader, RaftLogStorage, RaftLogStorageExt};
use openraft::type_config::TypeConfigExt;
use openraft::vote::RaftLeaderId;
use tempfile::TempDir;

use crate::log::{Entry, LogId, LogOptions, LogStore, Vote};
use crate::store::{LogDb, Shape, StoreError, Wal};
use crate::types::{Batch, TypeConfig};

/// A directory with a log and a small WAL: after about 30 appends, the oldest entries move to the database.
pub(super) struct Disk {
    pub(super) dir: TempDir,
}

pub(super) type Flushed = openraft::alias::OneshotReceiverOf<TypeConfig, io::Result<()>>;

impl Disk {
    /// Creates an empty log.
    pub(super) fn new() -> Self {
        let disk = Self { dir: TempDir::new().expect("a temporary directory") };
        LogDb::create(&disk.log()).and_then(|db| db.sync()).expect("an empty directory takes a log");
        let nothing = crate::log::recovery::WalRecord::default().encode();
        Wal::create(&disk.wal(), Shape::SMALL, &nothing).expect("an empty directory takes a WAL");
        disk
    }

    pub(super) fn log(&self) -> PathBuf {
        self.dir.path().join("log")
    }

    pub(super) fn wal(&self) -> PathBuf {
        self.dir.path().join("promise")
    }

    pub(super) fn open(&self, options: LogOptions) -> Result<LogStore, StoreError> {
        LogStore::start(LogDb::open(&self.log())?, Wal::open(&self.wal(), Shape::SMALL)?, options)
    }

    pub(super) fn store(&self) -> LogStore {
        self.open(LogOptions::default()).expect("the log opens")
    }

    /// Opens the log with this cache limit.
    pub(super) fn store_with_cache(&self, cache_bytes: usize) -> LogStore {
        self.open(LogOptions { cache_bytes, ..LogOptions::default() }).expect("the log opens")
    }

    /// Returns the error that prevents the log from opening.
    pub(super) fn refusal(&self) -> StoreError {
        self.open(LogOptions::default()).expect_err("the log must not open")
    }

    /// Returns the files that a crash of the process would leave now. The WAL is copied first, because anything that it
    /// releases later is in the database by then.
    pub(super) fn copy(&self) -> Self {
        loop {
            let copy = Self { dir: TempDir::new().expect("a temporary directory") };
            fs::copy(self.wal(), copy.wal()).expect("the WAL is copied");
            match copy_dir(&self.log(), &copy.log()) {
                Ok(true) => return copy,
                // The database created or deleted a file meanwhile.
                Ok(false) => {}
                Err(error) => assert_eq!(error.kind(), io::ErrorKind::NotFound, "{error}"),
            }
        }
    }

    /// Replaces the WAL by that of another disk.
    pub(super) fn take_wal(&self, other: &Self) {
        fs::copy(other.wal(), self.wal()).expect("the WAL is copied");
    }

    /// Returns the log's files with this ending, in order.
    pub(super) fn files(&self, ending: &str) -> Vec<PathBuf> {
        let files = fs::read_dir(self.log()).expect("the log's directory").map(|file| file.expect("a file").path());
        let mut files: Vec<_> = files.filter(|file| file.extension().is_some_and(|kind| kind == ending)).collect();
        files.sort();
        files
    }

    /// Returns the newest file of RocksDB's own write-ahead log.
    pub(super) fn rocksdb_wal(&self) -> PathBuf {
        self.files("log").pop().expect("a file of the RocksDB WAL")
    }

    /// Changes the bytes of RocksDB's own write-ahead log.
    pub(super) fn change_rocksdb_wal(&self, change: impl FnOnce(&mut Vec<u8>)) {
        let mut bytes = fs::read(self.rocksdb_wal()).expect("the RocksDB WAL is read");
        change(&mut bytes);
        fs::write(self.rocksdb_wal(), bytes).expect("the RocksDB WAL is written");
    }
}

/// Copies a database's files. Returns false when the manifest changed meanwhile, so that a table may be missing.
fn copy_dir(from: &Path, to: &Path) -> io::Result<bool> {
    fs::create_dir(to)?;
    for ending in [None, Some("log"), Some("sst")] {
        for file in fs::read_dir(from)? {
            let file = file?;
            if file.path().extension().and_then(|ending| ending.to_str()) == ending {
                fs::copy(file.path(), to.join(file.file_name()))?;
            }
        }
    }
    Ok(manifest(from)? == manifest(to)?)
}

/// Returns the manifest, which names the tables of a database.
fn manifest(dir: &Path) -> io::Result<Vec<u8>> {
    fs::read(dir.join(fs::read_to_string(dir.join("CURRENT"))?.trim_end()))
}

pub(super) fn id(term: u64, index: u64) -> LogId {
    LogId::new(openraft::alias::LeaderIdOf::<TypeConfig>::new(term, 1).to_committed(), index)
}

pub(super) fn vote(term: u64) -> Vote {
    Vote::new(term, 1)
}

/// Returns an entry that carries its own index and the given number of bytes.
pub(super) fn entry(term: u64, index: u64, bytes: usize) -> Entry {
    let mut payload = index.to_be_bytes().to_vec();
    payload.resize(bytes.max(payload.len()), b'.');
    Entry::new_normal(id(term, index), Batch(Bytes::from(payload)))
}

/// Appends `indexes`, and waits until they are acknowledged.
pub(super) async fn append(store: &mut LogStore, term: u64, indexes: std::ops::RangeInclusive<u64>) {
    let entries: Vec<_> = indexes.map(|index| entry(term, index, 100)).collect();
    store.blocking_append(entries).await.expect("entries are appended");
}

/// Appends `indexes` one by one, each with its own WAL record.
pub(super) async fn append_each(store: &mut LogStore, term: u64, indexes: std::ops::RangeInclusive<u64>) {
    for index in indexes {
        append(store, term, index..=index).await;
    }
}

/// Waits until a purge is durable. `purge` does not wait for that, but the next call does.
pub(super) async fn purged(store: &mut LogStore) {
    let vote = store.shared.view().vote.unwrap_or(vote(1));
    store.save_vote(&vote).await.expect("a vote is saved");
}

/// Appends `indexes`, and does not wait.
pub(super) async fn append_unsynced(
    store: &mut LogStore,
    term: u64,
    indexes: std::ops::RangeInclusive<u64>,
) -> Flushed {
    let (callback, flushed) = TypeConfig::oneshot();
    let entries: Vec<_> = indexes.map(|index| entry(term, index, 100)).collect();
    store.append(entries, IOFlushed::signal(callback)).await.expect("entries are appended");
    flushed
}

/// Returns the log ids that a reader finds.
pub(super) async fn ids(store: &mut LogStore) -> Vec<LogId> {
    let entries = store.get_log_reader().await.try_get_log_entries(..).await.expect("the log reads");
    entries.into_iter().map(|entry| entry.log_id()).collect()
}

pub(super) fn ids_of(term: u64, indexes: std::ops::RangeInclusive<u64>) -> Vec<LogId> {
    indexes.map(|index| id(term, index)).collect()
}
