//! The journal: the records in the database, followed by a tail of newer records that are only in memory.
//!
//! A record's position in the journal is its `seq`, which differs from the index of the Raft log entry that produced
//! it. Old bulk records are dropped, which leaves gaps between the positions.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use openraft::alias::{LogIdOf, StoredMembershipOf};
use parking_lot::{Mutex, RwLock};
use quartermaster_core::codec::sha256::Hash;
use quartermaster_core::codec::{self, Malformed};
use quartermaster_core::domain::command::Class;
use quartermaster_core::domain::engine::record::StoredRecord;
use quartermaster_core::domain::rules::Rules;
use quartermaster_core::domain::time::Day;
use serde::{Deserialize, Serialize};

use super::rules_mark::RulesMark;
use crate::store::{Retention, Row, StateDb, StoreError, StoredRow};
use crate::types::{TypeConfig, encoding};
use crate::{PageBack, host};

/// Maximum size of one database read. A larger page is truncated, and the caller requests the rest.
pub(crate) const MAX_PAGE_BYTES: usize = 4 << 20;
/// Maximum size of the tail. If the tail grows larger, this node rejects writes until the disk has caught up.
pub(crate) const MAX_TAIL_BYTES: usize = 512 << 20;
/// Key of the metadata row that holds the [`Position`] at which the database ends.
pub(crate) const POSITION_KEY: &str = "position";
/// Format version of the position row.
const POSITION_FORMAT: u8 = 1;
/// The size of the digest, which precedes the record in a row.
const DIGEST_BYTES: usize = 32;

/// A position in the log and in the journal, and the cluster membership at that position.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Position {
    /// The last log entry that is included.
    #[serde(with = "encoding")]
    pub log: Option<LogIdOf<TypeConfig>>,
    /// The members as of that entry.
    #[serde(with = "encoding")]
    pub membership: Arc<StoredMembershipOf<TypeConfig>>,
    /// The last journal record produced by that entry or an earlier one.
    pub seq: u64,
    /// Closed license days with the journal positions at which they were closed, oldest first. Bulk rows may be dropped
    /// up to one of these positions.
    pub days: Arc<Vec<(Day, u64)>>,
}

impl Position {
    /// Encodes the position as the database's metadata row.
    #[must_use]
    pub(crate) fn encode(&self) -> Vec<u8> {
        codec::encode(POSITION_FORMAT, self)
    }

    /// Decodes the database's metadata row.
    ///
    /// # Errors
    /// Fails if the bytes are not a valid position.
    pub(crate) fn decode(bytes: &[u8]) -> Result<Position, Malformed> {
        codec::decode(POSITION_FORMAT, bytes)
    }
}

/// An error while reading the journal.
#[derive(Debug, thiserror::Error)]
pub enum JournalError {
    /// A database error.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// A row is malformed.
    #[error("row {0} of the journal is malformed")]
    Row(u64),
    /// A snapshot is being installed, or the node has stopped.
    #[error("the journal is temporarily closed")]
    Closed,
    /// The rules version of new records cannot be stored.
    #[error(transparent)]
    RulesMark(std::io::Error),
}

/// Returns the retention class for a record class.
#[must_use]
pub(crate) const fn retention(class: Class) -> Retention {
    match class {
        Class::Audit => Retention::Audit,
        Class::Bulk => Retention::Bulk,
    }
}

/// Returns the database row for a record.
pub(crate) fn row(stored: &StoredRecord) -> Row<'_> {
    Row {
        seq: stored.seq,
        retention: retention(stored.class),
        follows: stored.follows,
        parts: [&stored.digest, &stored.bytes],
    }
}

/// Converts a database row to the record that it holds.
///
/// # Errors
/// Fails if the row is too short to begin with a digest.
pub(crate) fn stored(row: StoredRow) -> Result<StoredRecord, JournalError> {
    let StoredRow { seq, retention: row_retention, bytes } = row;
    let class = match row_retention {
        Retention::Audit => Class::Audit,
        Retention::Bulk => Class::Bulk,
    };
    let digest: Hash = bytes.get(..DIGEST_BYTES).and_then(|head| head.try_into().ok()).ok_or(JournalError::Row(seq))?;
    Ok(StoredRecord { seq, class, digest, bytes: Bytes::from(bytes).slice(DIGEST_BYTES..), follows: None })
}

/// Records that have been applied but not yet written to the database. They are stored as one chunk per group of
/// applied entries, so that readers hold the lock only while they copy a few pointers.
#[derive(Debug, Default)]
struct Tail {
    chunks: VecDeque<Arc<Chunk>>,
    bytes: usize,
    position: Position,
    /// The digest of record 1, which every new connection to a peer needs.
    first_digest: Option<Hash>,
}

/// A non-empty run of consecutive records.
#[derive(Debug)]
struct Chunk {
    rows: Vec<StoredRecord>,
    bytes: usize,
}

impl Tail {
    /// Returns the empty tail of a database that ends at `position`.
    fn after(db: &StateDb, position: Position) -> Tail {
        // A crash may have left rows beyond the journal's end.
        let first = if position.seq == 0 { None } else { db.get(1).ok().flatten() };
        let first_digest = first.and_then(|row| stored(row).ok()).map(|record| record.digest);
        Tail { position, first_digest, ..Tail::default() }
    }

    fn get(&self, seq: u64) -> Option<StoredRecord> {
        self.rows_from(seq).next().filter(|stored| stored.seq == seq).cloned()
    }

    fn push(&mut self, rows: Vec<StoredRecord>) {
        let Some(first) = rows.first() else { return };
        if first.seq == 1 {
            self.first_digest = Some(first.digest);
        }

        let bytes = rows.iter().map(|stored| stored.bytes.len() + DIGEST_BYTES).sum();
        self.bytes += bytes;
        self.chunks.push_back(Arc::new(Chunk { rows, bytes }));
    }

    /// Drops the first `count` chunks once they are in the database.
    fn forget(&mut self, count: usize) {
        self.bytes -= self.chunks.drain(..count).map(|chunk| chunk.bytes).sum::<usize>();
    }

    /// Returns the position of the first record.
    fn first(&self) -> Option<u64> {
        self.chunks.front().and_then(|chunk| chunk.rows.first()).map(|first| first.seq)
    }

    /// Iterates over the records from `seq` on.
    fn rows_from(&self, seq: u64) -> impl Iterator<Item = &StoredRecord> {
        let before = self.chunks.partition_point(|chunk| chunk.rows.last().is_some_and(|last| last.seq < seq));
        let chunks = self.chunks.range(before..);
        chunks.flat_map(|chunk| &chunk.rows).skip_while(move |stored| stored.seq < seq)
    }

    /// Iterates over the records before `seq`, newest first.
    fn rows_before(&self, seq: u64) -> impl Iterator<Item = &StoredRecord> {
        let upto = self.chunks.partition_point(|chunk| chunk.rows.first().is_some_and(|first| first.seq < seq));
        let chunks = self.chunks.range(..upto).rev();
        chunks.flat_map(|chunk| chunk.rows.iter().rev()).skip_while(move |stored| stored.seq >= seq)
    }
}

/// All records on this node, both in the database and in memory.
pub(crate) struct Journal {
    db: RwLock<Option<StateDb>>,
    tail: Mutex<Tail>,
    /// Held while the tail is written, so that the database cannot be replaced at the same time.
    writing: Mutex<()>,
    /// Held while [`Journal::fetch`] reads, so that a hung disk cannot use up the blocking threads.
    fetching: Arc<tokio::sync::Mutex<()>>,
    /// Stores in the data directory which version of the decision rules is needed to read this journal.
    pub rules: RulesMark,
}

impl Journal {
    /// Creates a journal on an open database that ends at `position`.
    #[must_use]
    pub(crate) fn new(db: StateDb, position: Position, rules: RulesMark) -> Journal {
        let tail = Mutex::new(Tail::after(&db, position));
        Journal { db: RwLock::new(Some(db)), tail, writing: Mutex::default(), fetching: Arc::default(), rules }
    }

    /// Runs `work` on the database, keeping it open for the duration. This function blocks.
    ///
    /// # Errors
    /// Fails if `work` fails or the journal is closed.
    pub(crate) fn with_db<T>(&self, work: impl FnOnce(&StateDb) -> Result<T, StoreError>) -> Result<T, JournalError> {
        host::may_block();
        let db = self.db.read();
        Ok(work(db.as_ref().ok_or(JournalError::Closed)?)?)
    }

    /// Appends newly applied records. Requests see them once their state is [published](crate::read::journal).
    pub(crate) fn append(&self, records: Vec<StoredRecord>, position: Position, rules: Rules) {
        self.rules.require(rules);
        let mut tail = self.tail.lock();
        tail.push(records);
        tail.position = position;
    }

    /// Moves the tail into the database and returns the new end position. The rows are durable after the next flush.
    ///
    /// # Errors
    /// Fails on an I/O error or if the journal is closed. The tail then stays in memory.
    pub(crate) fn write_tail(&self) -> Result<Position, JournalError> {
        let _one_at_a_time = self.writing.lock();
        let (chunks, position) = {
            let tail = self.tail.lock();
            (tail.chunks.iter().cloned().collect::<Vec<_>>(), tail.position.clone())
        };
        self.rules.store().map_err(JournalError::RulesMark)?;

        let rows = chunks.iter().flat_map(|chunk| &chunk.rows).map(row);
        self.with_db(|db| db.append(rows, &[(POSITION_KEY, &position.encode())]))?;
        self.tail.lock().forget(chunks.len());
        Ok(position)
    }

    /// Returns the size of the records that are only in memory.
    #[must_use]
    pub(crate) fn tail_bytes(&self) -> usize {
        self.tail.lock().bytes
    }

    /// Returns the journal's end position.
    #[must_use]
    pub(crate) fn position(&self) -> Position {
        self.tail.lock().position.clone()
    }

    /// Returns up to `limit` records after a position, in order. The page is also limited by size.
    ///
    /// # Errors
    /// Fails if the database cannot be read.
    pub(crate) fn page(&self, after: u64, limit: usize) -> Result<Vec<StoredRecord>, JournalError> {
        // Read the tail first: any record that leaves it afterwards is already in the database, so none is missed.
        let (tail_start, from_tail) = {
            let tail = self.tail.lock();
            let from_tail: Vec<_> = tail.rows_from(after + 1).take(limit).cloned().collect();
            (tail.first().unwrap_or(u64::MAX), from_tail)
        };
        // An empty tail starts at `u64::MAX`, so the whole page then comes from the database.
        if after + 1 >= tail_start {
            return Ok(from_tail);
        }

        let rows = self.with_db(|db| db.range(after, limit, MAX_PAGE_BYTES))?;
        let nothing_older = rows.is_empty();
        let mut page = Vec::with_capacity(rows.len());
        for row in rows.into_iter().filter(|row| row.seq < tail_start) {
            page.push(stored(row)?);
        }

        // The tail may only be added if it continues the page, which the size limit may have cut short.
        if nothing_older || page.last().map_or(after, |last| last.seq) + 1 == tail_start {
            let room = limit.saturating_sub(page.len());
            page.extend(from_tail.into_iter().take(room));
        }
        Ok(page)
    }

    /// Returns a page of audit records after `after` (empty if none remain), and the journal's end position.
    ///
    /// # Errors
    /// Fails if the database cannot be read.
    pub(crate) fn audit_page(&self, after: u64, limit: usize) -> Result<(Vec<StoredRecord>, u64), JournalError> {
        // Read the tail first: any record that leaves it afterwards is already in the database, so none is missed.
        let (chunks, end) = {
            let tail = self.tail.lock();
            (tail.chunks.clone(), tail.position.seq)
        };

        let mut rows = self.with_db(|db| db.audit_range(after, limit, MAX_PAGE_BYTES))?;
        // A crash may have left rows beyond the journal's end.
        rows.retain(|row| row.seq <= end);
        if !rows.is_empty() {
            return Ok((rows.into_iter().map(stored).collect::<Result<_, _>>()?, end));
        }

        let tail = Tail { chunks, ..Tail::default() };
        let audit = tail.rows_from(after.saturating_add(1)).filter(|stored| stored.class == Class::Audit);
        Ok((audit.take(limit).cloned().collect(), end))
    }

    /// Returns up to `limit` records before a position, newest first. The page is also limited by size.
    ///
    /// # Errors
    /// Fails if the database cannot be read.
    pub(crate) fn page_back(&self, page: PageBack) -> Result<Vec<StoredRecord>, JournalError> {
        // Read the tail first: any record that leaves it afterwards is already in the database, so none is missed.
        let (tail_start, mut records) = {
            let tail = self.tail.lock();
            let is_wanted = |stored: &&StoredRecord| !page.audit_only || stored.class == Class::Audit;
            let from_tail: Vec<_> = tail.rows_before(page.before).filter(is_wanted).take(page.limit).cloned().collect();
            (tail.first().unwrap_or(u64::MAX), from_tail)
        };

        let room = page.limit.saturating_sub(records.len());
        if room > 0 {
            let before = page.before.min(tail_start);
            let rows = self.with_db(|db| db.newest_before(before, room, MAX_PAGE_BYTES, page.audit_only))?;
            for row in rows {
                records.push(stored(row)?);
            }
        }
        Ok(records)
    }

    /// Returns one record, or `None` if this node has not applied it yet or has dropped it.
    ///
    /// # Errors
    /// Fails if the database cannot be read.
    pub(crate) fn get(&self, seq: u64) -> Result<Option<StoredRecord>, JournalError> {
        let in_tail = self.tail.lock().get(seq);
        if in_tail.is_some() {
            return Ok(in_tail);
        }
        self.with_db(|db| db.get(seq))?.map(stored).transpose()
    }

    /// Like [`Journal::get`], but uses a blocking thread unless the record is still in memory.
    pub(crate) async fn fetch(self: &Arc<Self>, seq: u64) -> Result<Option<StoredRecord>, JournalError> {
        let in_tail = self.tail.lock().get(seq);
        if in_tail.is_some() {
            return Ok(in_tail);
        }

        let guard = Arc::clone(&self.fetching).lock_owned().await;
        let journal = Arc::clone(self);
        let read = host::spawn_blocking(move || {
            let _guard = guard;
            journal.get(seq)
        });
        read.await.map_err(host::resume_panic).unwrap_or(Err(JournalError::Closed))
    }

    /// Returns the digest after the first record without accessing the disk.
    pub(crate) fn first_digest(&self) -> Option<Hash> {
        self.tail.lock().first_digest
    }

    /// Closes the database, lets `swap` replace it, and switches to the new database with an empty tail.
    ///
    /// # Errors
    /// Fails if `swap` fails. The journal then stays closed.
    pub(crate) fn replace<E>(&self, swap: impl FnOnce() -> Result<(StateDb, Position), E>) -> Result<(), E> {
        let _nothing_is_written = self.writing.lock();
        let mut db = self.db.write();
        drop(db.take());

        let (new, position) = swap()?;
        let tail = Tail::after(&new, position);
        *db = Some(new);
        *self.tail.lock() = tail;
        Ok(())
    }

    /// Closes the database permanently.
    pub(crate) fn close(&self) {
        let mut db = self.db.write();
        drop(db.take());
    }
}
