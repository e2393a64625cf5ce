//! The `log` database: older entries of the Raft log by index, and a few named values.
//!
//! Entries and values are in separate column families. Entries are added at the end and dropped at the beginning, in
//! whole files. Only the values use RocksDB's write-ahead log: [the node's own WAL](super::Wal) keeps the entries until
//! they have been flushed to this database.

use std::ops::Range;
use std::path::{Path, PathBuf};

use rocksdb::{
    ColumnFamily, DB, Direction, FlushOptions, IteratorMode, ReadOptions, WriteBatch, WriteOptions, properties,
};

use super::error::StoreError;
use super::tuning::{self, Sizes};
use crate::host;

const WHAT: &str = "log";
/// Key prefix of the entries; the index follows.
const ENTRY: u8 = b'e';
/// Column family of the entries.
const ENTRIES: &str = rocksdb::DEFAULT_COLUMN_FAMILY_NAME;
/// Key prefix of the named values; the name follows.
const META: u8 = b'm';
/// Column family of the named values.
const VALUES: &str = "values";

/// Whether a write goes to RocksDB's own write-ahead log.
#[derive(Clone, Copy, PartialEq, Eq)]
enum RocksWal {
    Use,
    Skip,
}

/// The `log` database of one node.
pub struct LogDb {
    db: DB,
    dir: PathBuf,
}

/// A batch of writes. The entries are written atomically, and so are the values, but the batch as a whole is not
/// atomic.
#[derive(Default)]
pub struct LogBatch {
    entries: WriteBatch,
    values: Vec<(Vec<u8>, Vec<u8>)>,
}

impl LogBatch {
    /// Returns true if the batch is empty.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty() && self.values.is_empty()
    }

    /// Adds an entry.
    pub fn put_entry(&mut self, index: u64, bytes: &[u8]) {
        self.entries.put(entry_key(index), bytes);
    }

    /// Sets a named value.
    pub fn put_meta(&mut self, name: &str, bytes: &[u8]) {
        self.values.push((meta_key(name), bytes.to_vec()));
    }

    /// Deletes the entries of a range. Only tests do this.
    #[cfg(test)]
    pub(crate) fn delete_entries(&mut self, range: Range<u64>) {
        self.entries.delete_range(entry_key(range.start), entry_key(range.end));
    }
}

impl LogDb {
    /// Creates an empty database.
    ///
    /// # Errors
    /// Fails if there is a database already, or it cannot be written.
    pub fn create(dir: &Path) -> Result<Self, StoreError> {
        if dir.join("CURRENT").exists() {
            return Err(StoreError::Exists { what: WHAT, path: dir.to_owned() });
        }
        let create = true;
        Self::open_with(dir, create)
    }

    /// Opens an existing database.
    ///
    /// # Errors
    /// Fails if it is missing, in use or damaged.
    pub fn open(dir: &Path) -> Result<Self, StoreError> {
        if !dir.join("CURRENT").exists() {
            return Err(StoreError::Missing { what: WHAT, path: dir.to_owned() });
        }
        let create = false;
        Self::open_with(dir, create)
    }

    fn open_with(dir: &Path, create: bool) -> Result<Self, StoreError> {
        let families = [ENTRIES, VALUES].map(|name| (name, tuning::log(create)));
        let db = DB::open_cf_with_opts(&tuning::log(create), dir, families)
            .map_err(|error| StoreError::rocks(WHAT, dir, if create { "create" } else { "open" }, &error))?;
        Ok(Self { db, dir: dir.to_owned() })
    }

    fn family(&self, name: &str) -> &ColumnFamily {
        self.db.cf_handle(name).expect("it was opened with the database")
    }

    /// Returns the directory of the database.
    #[must_use]
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// Writes a batch, which is immediately visible to readers. Its values are durable after the next [`LogDb::sync`],
    /// its entries after the next [`LogDb::flush`]. If the process ends before the flush, the entries are lost.
    ///
    /// # Errors
    /// Fails if the write fails.
    pub fn write(&self, batch: LogBatch) -> Result<(), StoreError> {
        let LogBatch { entries, values: named } = batch;
        let mut values = WriteBatch::default();
        for (key, bytes) in named {
            values.put_cf(self.family(VALUES), key, bytes);
        }

        self.write_batch(entries, RocksWal::Skip)?;
        self.write_batch(values, RocksWal::Use)
    }

    fn write_batch(&self, batch: WriteBatch, wal: RocksWal) -> Result<(), StoreError> {
        if batch.is_empty() {
            return Ok(());
        }

        let mut options = WriteOptions::default();
        options.disable_wal(wal == RocksWal::Skip);
        self.db.write_opt(batch, &options).map_err(|error| self.error("write", &error))
    }

    /// Blocks until everything written before this call, including entries, is durable.
    ///
    /// # Errors
    /// Fails if the flush fails. It is then unknown what is durable.
    pub fn flush(&self) -> Result<(), StoreError> {
        let wait = true;
        self.flush_families(wait)
    }

    /// Begins a [flush](LogDb::flush) and does not wait for it. It has ended when [`LogDb::is_flushing`] returns false.
    ///
    /// # Errors
    /// Fails if the flush cannot begin.
    pub fn begin_flush(&self) -> Result<(), StoreError> {
        // A simulated node may do no work in the background, so it does wait.
        let wait = !host::allows_background_work();
        self.flush_families(wait)
    }

    fn flush_families(&self, wait: bool) -> Result<(), StoreError> {
        let mut options = FlushOptions::default();
        options.set_wait(wait);
        let families = [ENTRIES, VALUES].map(|name| self.family(name));
        self.db.flush_cfs_opt(&families, &options).map_err(|error| self.error("flush", &error))
    }

    /// Returns true if entries are being flushed. Also true after a background flush failed: the next [`LogDb::flush`]
    /// returns the error.
    #[must_use]
    pub fn is_flushing(&self) -> bool {
        let waiting = self.db.property_int_value_cf(self.family(ENTRIES), properties::NUM_IMMUTABLE_MEM_TABLE);
        waiting.ok().flatten() != Some(0)
    }

    /// Deletes the files that hold only entries before `first`. Such entries may remain in other files, but must no
    /// longer be read.
    ///
    /// # Errors
    /// Fails if files cannot be deleted.
    pub fn drop_before(&self, first: u64) -> Result<(), StoreError> {
        let Some(last) = first.checked_sub(1) else { return Ok(()) };
        let from = entry_key(0);
        let to = entry_key(last);
        self.db.delete_file_in_range(from, to).map_err(|error| self.error("delete files of", &error))
    }

    /// Makes all values written before this call durable.
    ///
    /// # Errors
    /// Fails if the sync fails. It is then unknown what is durable.
    pub fn sync(&self) -> Result<(), StoreError> {
        host::sync_database(&self.dir, || self.db.flush_wal(true)).map_err(|error| self.error("sync", &error))
    }

    /// Compacts all entries into one file, as RocksDB does over time.
    #[cfg(test)]
    pub(crate) fn compact(&self) {
        self.db.flush().expect("entries are flushed");
        self.db.compact_range(None::<&[u8]>, None::<&[u8]>);
    }

    /// Returns a named value.
    ///
    /// # Errors
    /// Fails if it cannot be read.
    pub fn meta(&self, name: &str) -> Result<Option<Vec<u8>>, StoreError> {
        self.db.get_cf(self.family(VALUES), meta_key(name)).map_err(|error| self.error("read", &error))
    }

    /// Returns the entry at `index`.
    ///
    /// # Errors
    /// Fails if it cannot be read.
    pub fn entry(&self, index: u64) -> Result<Option<Vec<u8>>, StoreError> {
        self.db.get(entry_key(index)).map_err(|error| self.error("read", &error))
    }

    /// Returns the stored entries in a range, in order: as many as fit into `max_bytes`, but at least one.
    ///
    /// # Errors
    /// Fails if an entry cannot be read.
    pub fn entries(&self, range: Range<u64>, max_bytes: usize) -> Result<Vec<(u64, Vec<u8>)>, StoreError> {
        let mut entries = Vec::new();
        let mut bytes = 0;
        self.each_entry(range, |index, entry| {
            bytes += entry.len();
            let fits = entries.is_empty() || bytes <= max_bytes;
            if fits {
                entries.push((index, entry.to_vec()));
            }
            fits
        })?;
        Ok(entries)
    }

    /// Passes the entries of a range to `visit`, in order, until it returns false.
    ///
    /// # Errors
    /// Fails if an entry cannot be read.
    pub fn each_entry(&self, range: Range<u64>, mut visit: impl FnMut(u64, &[u8]) -> bool) -> Result<(), StoreError> {
        if range.is_empty() {
            return Ok(());
        }

        let from = entry_key(range.start);
        let to = entry_key(range.end);
        let mut options = ReadOptions::default();
        options.set_iterate_upper_bound(to.to_vec());
        for item in self.db.iterator_opt(IteratorMode::From(&from, Direction::Forward), options) {
            let (key, value) = item.map_err(|error| self.error("read", &error))?;
            if !visit(index_of(&key), &value) {
                break;
            }
        }
        Ok(())
    }

    /// Returns the size of the database, for the metrics.
    #[must_use]
    pub fn sizes(&self) -> Sizes {
        Sizes::of(&self.db, &[ENTRIES, VALUES].map(|name| self.family(name)))
    }

    fn error(&self, doing: &'static str, error: &rocksdb::Error) -> StoreError {
        StoreError::rocks(WHAT, &self.dir, doing, error)
    }
}

fn entry_key(index: u64) -> [u8; 9] {
    let mut key = [ENTRY; 9];
    key[1..].copy_from_slice(&index.to_be_bytes());
    key
}

fn meta_key(name: &str) -> Vec<u8> {
    let mut key = vec![META];
    key.extend_from_slice(name.as_bytes());
    key
}

/// Returns the index in an entry's key; keys of another length are never written to this table.
fn index_of(key: &[u8]) -> u64 {
    key.get(1..9).and_then(|index| index.try_into().ok()).map_or(u64::MAX, u64::from_be_bytes)
}
