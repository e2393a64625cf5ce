//! The journal: the rows in the database, followed by a tail of newer records that are still in memory only.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock};

use bytes::Bytes;
use openraft::alias::{LogIdOf, StoredMembershipOf};
use quartermaster_core::codec::{self, Malformed};
use quartermaster_core::domain::command::Class;
use quartermaster_core::domain::name::Hash;
use quartermaster_core::domain::record::Stored;
use quartermaster_core::domain::time::Day;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use crate::PageBack;
use crate::store::{Retention, Row, StateDb, StoreError, StoredRow};
use crate::types::{TypeConfig, encoding};

/// How many bytes one read of the database may return. A larger page is cut there, and the caller requests the rest.
pub(crate) const MAX_PAGE_BYTES: usize = 4 << 20;
/// The tail's size in bytes above which this node accepts no more writes until the disk has caught up.
pub(crate) const MAX_TAIL_BYTES: usize = 512 << 20;
/// The meta row that holds the [`Position`] up to which the database goes.
pub(crate) const POSITION_KEY: &str = "position";
/// The format of that row.
const POSITION_FORMAT: u8 = 1;
/// The size of the digest, which precedes the record in a row.
const DIGEST_BYTES: usize = 32;

/// A position in the log and in the journal, with the members at that position.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Position {
    /// The last log entry that is included.
    #[serde(with = "encoding")]
    pub log: Option<LogIdOf<TypeConfig>>,
    /// The members as of that entry.
    #[serde(with = "encoding")]
    pub membership: Arc<StoredMembershipOf<TypeConfig>>,
    /// The last record of that entry, or of the last entry before it that had one.
    pub seq: u64,
    /// Closed license days with the journal positions at which they were closed, oldest first. Bulk rows may be dropped
    /// up to one of these positions.
    pub days: Arc<Vec<(Day, u64)>>,
}

impl Position {
    /// Encodes the position as the database's meta row.
    #[must_use]
    pub(crate) fn encode(&self) -> Vec<u8> {
        codec::encode(POSITION_FORMAT, self)
    }

    /// Decodes the database's meta row.
    ///
    /// # Errors
    /// When the bytes are no position.
    pub(crate) fn decode(bytes: &[u8]) -> Result<Position, Malformed> {
        codec::decode(POSITION_FORMAT, bytes)
    }
}

/// Why the journal cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum Unreadable {
    /// The database reports an error.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// A row is malformed.
    #[error("row {0} of the journal is malformed")]
    Row(u64),
    /// A snapshot is being installed, or the node has stopped.
    #[error("the journal is temporarily closed")]
    Closed,
}

/// The retention of records of this class.
#[must_use]
pub(crate) const fn retention(class: Class) -> Retention {
    match class {
        Class::Audit => Retention::Audit,
        Class::Bulk => Retention::Bulk,
    }
}

/// The record that a row holds.
///
/// # Errors
/// When the row is too short to begin with a digest.
pub(crate) fn stored(row: StoredRow) -> Result<Stored, Unreadable> {
    let StoredRow { seq, retention: row_retention, bytes } = row;
    let class = match row_retention {
        Retention::Audit => Class::Audit,
        Retention::Bulk => Class::Bulk,
    };
    let digest: Hash = bytes.get(..DIGEST_BYTES).and_then(|head| head.try_into().ok()).ok_or(Unreadable::Row(seq))?;
    Ok(Stored { seq, class, digest, bytes: Bytes::from(bytes).slice(DIGEST_BYTES..) })
}

/// The records that were applied and are not in the database yet. They are kept in one piece per apply, so that apply
/// only has to wait while the pieces' pointers are copied, and not for each record.
#[derive(Debug, Default)]
struct Tail {
    chunks: VecDeque<Arc<Chunk>>,
    bytes: usize,
    position: Position,
}

/// Consecutive records; at least one.
#[derive(Debug)]
struct Chunk {
    rows: Vec<Stored>,
    bytes: usize,
}

impl Tail {
    fn push(&mut self, rows: Vec<Stored>) {
        if rows.is_empty() {
            return;
        }
        let bytes = rows.iter().map(|stored| stored.bytes.len() + DIGEST_BYTES).sum();
        self.bytes += bytes;
        self.chunks.push_back(Arc::new(Chunk { rows, bytes }));
    }

    /// Drops the first `count` pieces, which are in the database now.
    fn forget(&mut self, count: usize) {
        self.bytes -= self.chunks.drain(..count).map(|chunk| chunk.bytes).sum::<usize>();
    }

    /// The position of its first record.
    fn first(&self) -> Option<u64> {
        self.chunks.front().and_then(|chunk| chunk.rows.first()).map(|first| first.seq)
    }

    /// Its records from this position on.
    fn rows_from(&self, seq: u64) -> impl Iterator<Item = &Stored> {
        let before = self.chunks.partition_point(|chunk| chunk.rows.last().is_some_and(|last| last.seq < seq));
        let chunks = self.chunks.range(before..);
        chunks.flat_map(|chunk| &chunk.rows).skip_while(move |stored| stored.seq < seq)
    }

    /// Its records before this position, the newest first.
    fn rows_before(&self, seq: u64) -> impl Iterator<Item = &Stored> {
        let upto = self.chunks.partition_point(|chunk| chunk.rows.first().is_some_and(|first| first.seq < seq));
        let chunks = self.chunks.range(..upto).rev();
        chunks.flat_map(|chunk| chunk.rows.iter().rev()).skip_while(move |stored| stored.seq >= seq)
    }
}

/// All records that this node has.
pub(crate) struct Journal {
    db: RwLock<Option<StateDb>>,
    tail: Mutex<Tail>,
    last_seq: watch::Sender<u64>,
    /// Locked while the tail is written, so that the database is not replaced meanwhile.
    writing: Mutex<()>,
}

impl Journal {
    /// A journal on an open database that ends at `position`.
    #[must_use]
    pub(crate) fn new(db: StateDb, position: Position) -> Journal {
        let sender = watch::Sender::new(position.seq);
        let tail = Mutex::new(Tail { position, ..Tail::default() });
        Journal { db: RwLock::new(Some(db)), tail, last_seq: sender, writing: Mutex::default() }
    }

    fn tail(&self) -> MutexGuard<'_, Tail> {
        self.tail.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Runs `work` on the database, which stays open meanwhile.
    ///
    /// # Errors
    /// The error of `work`, or that the journal is closed.
    pub(crate) fn with_db<T>(&self, work: impl FnOnce(&StateDb) -> Result<T, StoreError>) -> Result<T, Unreadable> {
        let db = self.db.read().unwrap_or_else(PoisonError::into_inner);
        Ok(work(db.as_ref().ok_or(Unreadable::Closed)?)?)
    }

    /// Appends the records of an apply; readers see them at once.
    pub(crate) fn append(&self, records: Vec<Stored>, position: Position) {
        let seq = position.seq;
        {
            let mut tail = self.tail();
            tail.push(records);
            tail.position = position;
        }
        self.last_seq.send_if_modified(|last| std::mem::replace(last, seq) != seq);
    }

    /// Moves the tail into the database and returns the database's new end. It is durable after the next flush.
    ///
    /// # Errors
    /// On an I/O error, or when the journal is closed; the tail stays in memory then.
    pub(crate) fn write_tail(&self) -> Result<Position, Unreadable> {
        let _one_at_a_time = self.writing.lock().unwrap_or_else(PoisonError::into_inner);
        let (chunks, position) = {
            let tail = self.tail();
            (tail.chunks.iter().cloned().collect::<Vec<_>>(), tail.position.clone())
        };
        let rows = chunks.iter().flat_map(|chunk| &chunk.rows).map(|stored| Row {
            seq: stored.seq,
            retention: retention(stored.class),
            parts: [stored.digest.as_slice(), stored.bytes.as_ref()],
        });
        self.with_db(|db| db.append(rows, &[(POSITION_KEY, &position.encode())]))?;
        self.tail().forget(chunks.len());
        Ok(position)
    }

    /// How many bytes are only in memory.
    #[must_use]
    pub(crate) fn tail_bytes(&self) -> usize {
        self.tail().bytes
    }

    /// The journal's end.
    #[must_use]
    pub(crate) fn position(&self) -> Position {
        self.tail().position.clone()
    }

    /// The position of the last record, and notice of its changes.
    #[must_use]
    pub(crate) fn subscribe(&self) -> watch::Receiver<u64> {
        self.last_seq.subscribe()
    }

    /// Records after a position, in order. There are fewer than `limit` at the journal's end, and when they are large.
    ///
    /// # Errors
    /// When the database cannot be read.
    pub(crate) fn page(&self, after: u64, limit: usize) -> Result<Vec<Stored>, Unreadable> {
        // The tail is read first: records that leave it afterwards are in the database already.
        let (first, from_tail) = {
            let tail = self.tail();
            let from_tail: Vec<_> = tail.rows_from(after + 1).take(limit).cloned().collect();
            (tail.first().unwrap_or(u64::MAX), from_tail)
        };
        if after + 1 >= first {
            return Ok(from_tail);
        }
        let rows = self.with_db(|db| db.range(after, limit, MAX_PAGE_BYTES))?;
        let nothing_older = rows.is_empty();
        let mut page = Vec::with_capacity(rows.len());
        for row in rows.into_iter().filter(|row| row.seq < first) {
            page.push(stored(row)?);
        }
        if nothing_older || page.last().map_or(after, |last| last.seq) + 1 == first {
            let room = limit.saturating_sub(page.len());
            page.extend(from_tail.into_iter().take(room));
        }
        Ok(page)
    }

    /// The next audit records after a position, in order, and the journal's end. If there are none, none is up to there.
    ///
    /// # Errors
    /// When the database cannot be read.
    pub(crate) fn audit_page(&self, after: u64, limit: usize) -> Result<(Vec<Stored>, u64), Unreadable> {
        // The tail is read first: records that leave it afterwards are in the database already.
        let (chunks, end) = {
            let tail = self.tail();
            (tail.chunks.clone(), tail.position.seq)
        };
        let mut rows = self.with_db(|db| db.audit_range(after, limit, MAX_PAGE_BYTES))?;
        // a crash may have left rows beyond the end
        rows.retain(|row| row.seq <= end);
        if !rows.is_empty() {
            return Ok((rows.into_iter().map(stored).collect::<Result<_, _>>()?, end));
        }
        let tail = Tail { chunks, ..Tail::default() };
        let audit = tail.rows_from(after.saturating_add(1)).filter(|stored| stored.class == Class::Audit);
        Ok((audit.take(limit).cloned().collect(), end))
    }

    /// Records before a position, the newest first. There are fewer than `limit` at the journal's beginning, and when
    /// they are large.
    ///
    /// # Errors
    /// When the database cannot be read.
    pub(crate) fn page_back(&self, page: PageBack) -> Result<Vec<Stored>, Unreadable> {
        // The tail is read first: records that leave it afterwards are in the database already.
        let (first, mut records) = {
            let tail = self.tail();
            let fits = |stored: &&Stored| !page.audit_only || stored.class == Class::Audit;
            let from_tail: Vec<_> = tail.rows_before(page.before).filter(fits).take(page.limit).cloned().collect();
            (tail.first().unwrap_or(u64::MAX), from_tail)
        };
        let room = page.limit.saturating_sub(records.len());
        if room > 0 {
            let before = page.before.min(first);
            let rows = self.with_db(|db| db.newest_before(before, room, MAX_PAGE_BYTES, page.audit_only))?;
            for row in rows {
                records.push(stored(row)?);
            }
        }
        Ok(records)
    }

    /// One record; `None` if this node has not applied it yet, or has dropped it.
    ///
    /// # Errors
    /// When the database cannot be read.
    pub(crate) fn get(&self, seq: u64) -> Result<Option<Stored>, Unreadable> {
        let in_tail = self.tail().rows_from(seq).next().filter(|stored| stored.seq == seq).cloned();
        if in_tail.is_some() {
            return Ok(in_tail);
        }
        self.with_db(|db| db.get(seq))?.map(stored).transpose()
    }

    /// Closes the database, lets `swap` replace it with another one, and goes on from there with an empty tail.
    ///
    /// # Errors
    /// The error of `swap`; the journal stays closed then.
    pub(crate) fn replace<E>(&self, swap: impl FnOnce() -> Result<(StateDb, Position), E>) -> Result<(), E> {
        let _nothing_is_written = self.writing.lock().unwrap_or_else(PoisonError::into_inner);
        let mut db = self.db.write().unwrap_or_else(PoisonError::into_inner);
        drop(db.take());
        let (new, position) = swap()?;
        let seq = position.seq;
        *db = Some(new);
        *self.tail() = Tail { position, ..Tail::default() };
        drop(db);
        self.last_seq.send_replace(seq);
        Ok(())
    }

    /// Closes the database for good.
    pub(crate) fn close(&self) {
        let mut db = self.db.write().unwrap_or_else(PoisonError::into_inner);
        drop(db.take());
    }
}
