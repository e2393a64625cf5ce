//! The `state` database: the rows of the journal, named values, and checkpoints in the same directory.
//!
//! Audit rows are stored one per database value, and bulk rows in blocks. *Named values* hold metadata, such as the
//! journal's end.
//!
//! The database has no write-ahead log. A crash may lose anything after the last flush, and the caller then writes it
//! again. Rows are written before the named value that records their end, so a crash may leave rows beyond that end.
//! These are later overwritten with identical bytes.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use quartermaster_core::domain::state::Heads;
use rocksdb::checkpoint::Checkpoint as RocksCheckpoint;
use rocksdb::{
    ColumnFamily, DB, DBIterator, Direction, FlushOptions, IteratorMode, ReadOptions, WriteBatch, WriteOptions,
};

pub use super::checkpoint::{Checkpoint, CheckpointChunks, CheckpointWriter};
use super::checksums::{self, Damage};
use super::error::StoreError;
use super::record_block::{self, RecordBlock};
use super::replacement;
use super::tuning::{self, Sizes};

pub(super) const WHAT: &str = "state";
/// Key prefix of audit rows; the sequence number follows.
const AUDIT: u8 = b'k';
/// Key prefix of blocks of bulk rows; the sequence number of the last row follows.
const BULK: u8 = b'b';
/// Column family of bulk rows, which are appended at the end and dropped from the beginning.
const BULK_FAMILY: &str = "passing";
/// Column family of audit rows, which only grows at its end.
const AUDIT_FAMILY: &str = rocksdb::DEFAULT_COLUMN_FAMILY_NAME;
/// Column family of the named values, which are overwritten often.
pub(super) const VALUES_FAMILY: &str = "values";

pub(crate) const FAMILIES: [&str; 3] = [AUDIT_FAMILY, BULK_FAMILY, VALUES_FAMILY];

/// Maximum size of one write of many rows. Larger ones take more memory and are no faster.
pub(super) const MAX_WRITE_BYTES: usize = 1 << 20;

/// The retention class of a row.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Retention {
    /// Audit rows, which are kept forever.
    Audit,
    /// Bulk rows, which are kept until their day is dropped ([`StateDb::drop_range`]).
    Bulk,
}

impl Retention {
    const fn tag(self) -> u8 {
        match self {
            Retention::Audit => AUDIT,
            Retention::Bulk => BULK,
        }
    }

    pub(super) const fn family(self) -> &'static str {
        match self {
            Retention::Audit => AUDIT_FAMILY,
            Retention::Bulk => BULK_FAMILY,
        }
    }
}

/// A row to be written.
#[derive(Debug, Clone, Copy)]
pub struct Row<'a> {
    /// The sequence number, which is unique across audit and bulk rows.
    pub seq: u64,
    /// The row's retention class.
    pub retention: Retention,
    /// The latest hashes of the journal's hash chains before this row. If this is set, `parts` must be the row's digest
    /// and its record. A bulk row is then stored without most of its digest, which readers recompute.
    pub follows: Option<Heads>,
    /// The row's bytes in two parts, which are stored concatenated.
    pub parts: [&'a [u8]; 2],
}

/// A row that was read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredRow {
    /// The row's sequence number.
    pub seq: u64,
    /// The row's retention class.
    pub retention: Retention,
    pub bytes: Vec<u8>,
}

/// The `state` database of one node.
pub struct StateDb {
    pub(crate) db: DB,
    dir: PathBuf,
    /// True once rows have been written since the database was opened.
    has_appended: AtomicBool,
    /// Held while finished checkpoints are renamed, removed or linked, so that a snapshot contains every checkpoint
    /// that it lists.
    pub(super) checkpoint_names: Mutex<()>,
    /// Held while tables are merged or deleted.
    pub(super) compacting: Mutex<()>,
    /// Held while rows are appended.
    pub(super) appending: Mutex<()>,
    /// Held while the hard-linked copy for checksum verification exists.
    pub(super) checking: Mutex<()>,
    pub(super) damaged_files: Mutex<Damage>,
}

/// The mode in which a database is opened.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Access {
    Create,
    Change,
    Read,
}

impl StateDb {
    /// Creates an empty database.
    ///
    /// # Errors
    /// Fails if there is a database already, or it cannot be written.
    pub fn create(dir: &Path) -> Result<Self, StoreError> {
        if dir.join("CURRENT").exists() {
            return Err(StoreError::Exists { what: WHAT, path: dir.to_owned() });
        }
        Self::open_with(dir, Access::Create)
    }

    /// Opens an existing database: one that was created here, or a snapshot of another node ([`StateDb::snapshot_to`],
    /// [`StateDb::replace`]).
    ///
    /// # Errors
    /// Fails if it is missing, in use or damaged.
    pub fn open(dir: &Path) -> Result<Self, StoreError> {
        replacement::finish(dir)?;
        if !dir.join("CURRENT").exists() {
            return Err(StoreError::Missing { what: WHAT, path: dir.to_owned() });
        }

        let db = Self::open_with(dir, Access::Change)?;
        Checkpoint::clear_unfinished(dir)?;
        Ok(db)
    }

    /// Removes the temporary files that a crash left behind, which needs no free space. The database must be closed.
    ///
    /// # Errors
    /// Fails if a file cannot be removed.
    pub(crate) fn remove_leftovers(dir: &Path) -> Result<(), StoreError> {
        checksums::remove_copy(dir)?;
        Checkpoint::clear_unfinished(dir)
    }

    /// Opens an existing database read-only. This changes nothing on disk, even after a crash.
    ///
    /// # Errors
    /// See [`StateDb::open`].
    pub fn open_read_only(dir: &Path) -> Result<Self, StoreError> {
        // If a replacement by a snapshot was interrupted, the database may be in another directory.
        let dir = replacement::present(dir);
        if !dir.join("CURRENT").exists() {
            return Err(StoreError::Missing { what: WHAT, path: dir });
        }
        Self::open_with(&dir, Access::Read)
    }

    fn open_with(dir: &Path, access: Access) -> Result<Self, StoreError> {
        let create = access == Access::Create;
        let options = tuning::state(create);
        let families =
            FAMILIES.map(|name| (name, if name == VALUES_FAMILY { options.clone() } else { tuning::rows(create) }));

        let db = match access {
            Access::Create | Access::Change => DB::open_cf_with_opts(&options, dir, families),
            Access::Read => {
                let fail_if_wal_exists = false;
                DB::open_cf_with_opts_for_read_only(&options, dir, families, fail_if_wal_exists)
            }
        };
        let db = db.map_err(|error| StoreError::rocks(WHAT, dir, if create { "make" } else { "open" }, &error))?;

        Ok(Self {
            db,
            dir: dir.to_owned(),
            has_appended: AtomicBool::new(false),
            checkpoint_names: Mutex::default(),
            compacting: Mutex::default(),
            appending: Mutex::default(),
            checking: Mutex::default(),
            damaged_files: Mutex::default(),
        })
    }

    /// Returns the directory of the database.
    #[must_use]
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// Writes rows, and then the named values. They are durable after the next [`StateDb::flush`]. A crash may leave
    /// some of the rows without the values that record where the rows end; the caller then rewrites those rows.
    ///
    /// # Errors
    /// Fails if the write fails.
    pub fn append<'a>(
        &self,
        rows: impl IntoIterator<Item = Row<'a>>,
        meta: &[(&str, &[u8])],
    ) -> Result<(), StoreError> {
        let _appending = self.appending.lock();
        let mut rows = rows.into_iter().peekable();
        if let Some(first) = rows.peek()
            && !self.has_appended.swap(true, Ordering::Relaxed)
            && self.items(Retention::Bulk, first.seq, ReadOptions::default()).next().is_some()
        {
            // This is the first append since the database was opened, and a crash has left bulk rows at these
            // positions. Delete them, because the new rows may be grouped into different blocks, and would then be
            // stored twice.
            self.write(self.deletion(Retention::Bulk, first.seq, u64::MAX)?)?;
        }
        self.put(rows, meta)
    }

    /// Like [`StateDb::append`], but none of the rows may be stored already.
    pub(super) fn put<'a>(
        &self,
        rows: impl Iterator<Item = Row<'a>>,
        meta: &[(&str, &[u8])],
    ) -> Result<(), StoreError> {
        let mut batch = WriteBatch::default();
        let mut block = RecordBlock::default();
        let mut bytes = Vec::new();

        for row in rows {
            match row.retention {
                Retention::Bulk => {
                    match &row.follows {
                        Some(heads) => block.add_chained(heads, row.parts),
                        None => block.add(row.seq, &row.parts),
                    }
                    if block.is_full() {
                        self.put_block(&mut block, &mut batch);
                    }
                }
                Retention::Audit => {
                    bytes.clear();
                    for part in row.parts {
                        bytes.extend_from_slice(part);
                    }
                    batch.put_cf(self.family(row.retention), row_key(row.retention, row.seq), &bytes);
                }
            }

            if batch.size_in_bytes() >= MAX_WRITE_BYTES {
                self.write(std::mem::take(&mut batch))?;
            }
        }

        self.put_block(&mut block, &mut batch);
        for (name, bytes) in meta {
            batch.put_cf(self.values(), name, bytes);
        }
        self.write(batch)
    }

    pub(super) fn put_block(&self, block: &mut RecordBlock, batch: &mut WriteBatch) {
        let retention = Retention::Bulk;
        block.take(|last, bytes| batch.put_cf(self.family(retention), row_key(retention, last), bytes));
    }

    /// Makes all earlier writes durable.
    ///
    /// # Errors
    /// Fails if the flush fails.
    pub fn flush(&self) -> Result<(), StoreError> {
        self.db.flush_cfs_opt(&self.families(), &FlushOptions::default()).map_err(|error| self.error("flush", &error))
    }

    /// Returns a named value.
    ///
    /// # Errors
    /// Fails if it cannot be read.
    pub fn meta(&self, name: &str) -> Result<Option<Vec<u8>>, StoreError> {
        self.db.get_cf(self.values(), name).map_err(|error| self.error("read", &error))
    }

    /// Returns the row at `seq`.
    ///
    /// # Errors
    /// Fails if it cannot be read.
    pub fn get(&self, seq: u64) -> Result<Option<StoredRow>, StoreError> {
        for retention in [Retention::Audit, Retention::Bulk] {
            let next = self.walk(retention, seq, ReadOptions::default()).next().transpose()?;
            if let Some(found) = next.filter(|row| row.seq == seq) {
                return Ok(Some(found));
            }
        }
        Ok(None)
    }

    /// Returns the audit and bulk rows after `after`, in order: at most `limit`, and as many as fit into `max_bytes`,
    /// but always the first one.
    ///
    /// # Errors
    /// Fails if a row cannot be read.
    pub fn range(&self, after: u64, limit: usize, max_bytes: usize) -> Result<Vec<StoredRow>, StoreError> {
        let Some(first) = after.checked_add(1) else { return Ok(Vec::new()) };
        let consistent_view = self.db.snapshot();
        let options = || {
            let mut options = ReadOptions::default();
            options.set_snapshot(&consistent_view);
            options
        };

        let audit = self.walk(Retention::Audit, first, options());
        let bulk = self.walk(Retention::Bulk, first, options());
        merge(audit, bulk, |audit, bulk| audit < bulk, limit, max_bytes)
    }

    /// Begins a checkpoint as of `seq`. It replaces an unfinished one, so only one can be written at a time.
    ///
    /// # Errors
    /// Fails if the file cannot be written.
    pub fn begin_checkpoint(&self, seq: u64) -> Result<CheckpointWriter<'_>, StoreError> {
        CheckpointWriter::begin(self, seq)
    }

    /// Returns the newest finished checkpoint.
    ///
    /// # Errors
    /// Fails if it cannot be read.
    pub fn newest_checkpoint(&self) -> Result<Option<Checkpoint>, StoreError> {
        Ok(self.checkpoints()?.into_iter().next())
    }

    /// Returns the finished checkpoints, newest first.
    ///
    /// # Errors
    /// Fails if they cannot be read.
    pub fn checkpoints(&self) -> Result<Vec<Checkpoint>, StoreError> {
        Checkpoint::all(&self.dir)
    }

    /// Flushes, and copies the database to a new directory. The copy uses hard links, so it is cheap at any size. It
    /// can be opened as an independent database.
    ///
    /// # Errors
    /// Fails if the directory exists already, or the copy fails.
    pub fn snapshot_to(&self, dir: &Path) -> Result<(), StoreError> {
        if dir.exists() {
            return Err(StoreError::Exists { what: "snapshot", path: dir.to_owned() });
        }

        let _checkpoint_names = self.checkpoint_names.lock();
        RocksCheckpoint::new(&self.db)
            .and_then(|checkpoint| checkpoint.create_checkpoint(dir))
            .map_err(|error| StoreError::rocks("snapshot", dir, "make", &error))?;
        Checkpoint::link_all(&self.dir, dir)
    }

    /// Returns the size of the database, for the metrics.
    #[must_use]
    pub fn sizes(&self) -> Sizes {
        Sizes::of(&self.db, &self.families())
    }

    /// Iterates over the rows of one retention class from `first` on.
    fn walk(&self, retention: Retention, first: u64, options: ReadOptions) -> RowIterator<'_> {
        RowIterator {
            db: self,
            retention,
            first,
            items: self.items(retention, first, options),
            rows: Vec::new().into_iter(),
        }
    }

    /// Returns the stored keys and values of one retention class, starting with the value that holds the first row at
    /// or after `first`.
    pub(super) fn items(&self, retention: Retention, first: u64, mut options: ReadOptions) -> DBIterator<'_> {
        options.set_iterate_upper_bound(vec![retention.tag() + 1]);
        let from = row_key(retention, first);
        self.db.iterator_cf_opt(self.family(retention), options, IteratorMode::From(&from, Direction::Forward))
    }

    /// Returns the rows in one stored value: one audit row, or a block of bulk rows.
    pub(super) fn rows(&self, retention: Retention, item: Item) -> Result<Vec<StoredRow>, StoreError> {
        let (key, bytes) = item.map_err(|error| self.error("read", &error))?;
        match retention {
            Retention::Audit => Ok(vec![StoredRow { seq: self.seq_of(&key)?, retention, bytes: bytes.into_vec() }]),
            Retention::Bulk => record_block::rows(&bytes).ok_or_else(|| self.damaged("a block of rows is truncated")),
        }
    }

    pub(super) fn seq_of(&self, key: &[u8]) -> Result<u64, StoreError> {
        key.get(1..9)
            .and_then(|seq| seq.try_into().ok())
            .map(u64::from_be_bytes)
            .ok_or_else(|| self.damaged("a row key has an invalid length"))
    }

    pub(crate) fn family(&self, retention: Retention) -> &ColumnFamily {
        self.column_family(retention.family())
    }

    pub(super) fn values(&self) -> &ColumnFamily {
        self.column_family(VALUES_FAMILY)
    }

    fn families(&self) -> [&ColumnFamily; 3] {
        FAMILIES.map(|name| self.column_family(name))
    }

    fn column_family(&self, family: &str) -> &ColumnFamily {
        self.db.cf_handle(family).expect("the database is opened with all its column families")
    }

    pub(super) fn write(&self, batch: WriteBatch) -> Result<(), StoreError> {
        let mut options = WriteOptions::default();
        options.disable_wal(true);
        self.db.write_opt(batch, &options).map_err(|error| self.error("write", &error))
    }

    pub(super) fn error(&self, doing: &'static str, error: &rocksdb::Error) -> StoreError {
        self.note_damage(error);
        StoreError::rocks(WHAT, &self.dir, doing, error)
    }

    pub(super) fn damaged(&self, detail: &str) -> StoreError {
        StoreError::Damaged { what: WHAT, path: self.dir.clone(), detail: detail.to_owned() }
    }
}

/// A key and its value.
pub(super) type Item = <DBIterator<'static> as Iterator>::Item;

/// The rows of one retention class, in order.
struct RowIterator<'a> {
    db: &'a StateDb,
    retention: Retention,
    first: u64,
    items: DBIterator<'a>,
    /// The rows of the last value that was read.
    rows: std::vec::IntoIter<StoredRow>,
}

impl Iterator for RowIterator<'_> {
    type Item = Result<StoredRow, StoreError>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            if let Some(row) = self.rows.find(|row| row.seq >= self.first) {
                return Some(Ok(row));
            }
            match self.db.rows(self.retention, self.items.next()?) {
                Ok(rows) => self.rows = rows.into_iter(),
                Err(error) => return Some(Err(error)),
            }
        }
    }
}

pub(super) fn row_key(retention: Retention, seq: u64) -> [u8; 9] {
    let mut key = [retention.tag(); 9];
    key[1..].copy_from_slice(&seq.to_be_bytes());
    key
}

/// Merges the rows of both retention classes in the order given by `audit_first`. Returns at most `limit` rows and
/// `max_bytes` bytes, but at least one row.
pub(super) fn merge(
    mut audit: impl Iterator<Item = Result<StoredRow, StoreError>>,
    mut bulk: impl Iterator<Item = Result<StoredRow, StoreError>>,
    audit_first: impl Fn(u64, u64) -> bool,
    limit: usize,
    max_bytes: usize,
) -> Result<Vec<StoredRow>, StoreError> {
    let mut next_audit = audit.next().transpose()?;
    let mut next_bulk = bulk.next().transpose()?;
    let mut rows = Vec::new();
    let mut bytes = 0_usize;

    while rows.len() < limit {
        let is_audit = match (&next_audit, &next_bulk) {
            (Some(audit_row), Some(bulk_row)) => audit_first(audit_row.seq, bulk_row.seq),
            (Some(_), None) => true,
            (None, _) => false,
        };
        let row = if is_audit {
            std::mem::replace(&mut next_audit, audit.next().transpose()?)
        } else {
            std::mem::replace(&mut next_bulk, bulk.next().transpose()?)
        };
        let Some(row) = row else { break };

        bytes = bytes.saturating_add(row.bytes.len());
        if !rows.is_empty() && bytes > max_bytes {
            break;
        }
        rows.push(row);
    }
    Ok(rows)
}
