//! Recovery at startup: reads the write-ahead log (WAL) and checks that the log holds everything this node
//! acknowledged. The node may vote only after this check.
//!
//! For example, if the entries up to 10 were purged and the WAL holds 51 to 60, the database must hold 11 to 50. The
//! result is a `View`, the log's state in memory.
//!
//! The newest entries exist only in the WAL, and are loaded back into the cache. The database must hold all earlier
//! entries.

use std::path::Path;

use bytes::Bytes;
use quartermaster_core::codec;
use serde::{Deserialize, Serialize};

use super::cache::Cache;
use super::state::{self, COMMITTED, ENTRY_FORMAT, LSN, PURGED, VALUE_FORMAT, VOTE, View, damaged, gap, next_index};
use super::{Entry, LogId, Vote};
use crate::store::{LogDb, StoreError, Wal};
use crate::types::encoding::{self, Encodable};

/// Maximum overhead of an entry in a WAL record: its index and length.
const ENTRY_BYTES: usize = 18;

/// The payload of a WAL record. Once the record is synced, the node must never lose the entry `last` (or a snapshot
/// that replaces it), and its vote must never fall below `vote`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct WalRecord {
    #[serde(with = "encoding")]
    pub(super) last: Option<LogId>,
    #[serde(with = "encoding")]
    pub(super) vote: Option<Vote>,
    /// The entries that were appended since the previous record. If `last` is neither among them nor in an earlier
    /// record, the database holds `last` and all entries before it.
    pub(super) entries: Vec<WalEntry>,
}

/// A log entry in its stored form.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct WalEntry {
    pub(super) index: u64,
    pub(super) bytes: Bytes,
}

impl WalRecord {
    pub(crate) fn encode(&self) -> Vec<u8> {
        codec::encode(VALUE_FORMAT, self)
    }

    /// Appends the encoded record to `buffer`.
    pub(super) fn put(&self, buffer: &mut Vec<u8>) {
        codec::encode_into(VALUE_FORMAT, self, buffer);
    }
}

/// Returns an upper bound on the size of these entries in a WAL record.
pub(super) fn bytes_of(entries: &[WalEntry]) -> usize {
    entries.iter().map(|entry| entry.bytes.len() + ENTRY_BYTES).sum()
}

/// Recovers the log and returns its view and the last WAL record, without entries. Fails if the log lacks anything
/// that was acknowledged.
pub(super) fn recover(db: &LogDb, wal: &mut Wal) -> Result<(View, WalRecord), StoreError> {
    // The database stores the sequence number (LSN) that the WAL had at the database's last sync. A WAL that ends
    // before it, such as a restored copy, may lack entries that this node has acknowledged.
    if read_value(db, LSN)?.is_some_and(|seen: u64| seen > wal.lsn()) {
        let detail = format!("it ends at record {}, but the log database refers to later records", wal.lsn());
        return Err(damaged_wal(wal.path(), detail));
    }

    let mut view = View {
        vote: read_value(db, VOTE)?,
        committed: read_value::<Option<LogId>>(db, COMMITTED)?.flatten(),
        purged: read_value(db, PURGED)?,
        ..View::default()
    };
    view.first = next_index(view.purged);

    let last_record = replay(db, wal, &mut view)?;
    check_vote(db, view.vote, &last_record)?;
    check_database(db, &mut view, &last_record)?;
    // Let the WAL reuse the space of the entries that it no longer has to hold.
    wal.release(view.cache.first_unwritten());
    Ok((view, last_record))
}

/// Replays the valid WAL records into the cache, applying the truncations that they record. Returns the last record
/// without its entries.
fn replay(db: &LogDb, wal: &mut Wal, view: &mut View) -> Result<WalRecord, StoreError> {
    let mut last_record = WalRecord::default();
    let path = wal.path().to_owned();
    wal.replay(|payload| {
        let record: WalRecord =
            codec::decode(VALUE_FORMAT, payload).map_err(|error| damaged_wal(&path, error.to_string()))?;
        for WalEntry { index, bytes } in record.entries.into_iter().filter(|entry| entry.index >= view.first) {
            truncate_cache(&mut view.cache, index);
            view.cache.push(decode_entry(db, index, &bytes)?, bytes.len());
        }

        let end = next_index(record.last);
        truncate_cache(&mut view.cache, end);
        last_record = WalRecord { last: record.last, vote: record.vote, entries: Vec::new() };
        Ok(end)
    })?;

    // The database must hold every entry before those that the WAL supplied.
    let end = view.cache.first().unwrap_or_else(|| next_index(last_record.last).max(view.first));
    view.cache.set_written(end);
    Ok(last_record)
}

/// Drops the cached entries at and after `end`. If the remaining ones do not reach up to `end`, they are dropped too.
/// Such a gap means that entries bypassed the WAL, and the database then holds everything before `end`.
fn truncate_cache(cache: &mut Cache, end: u64) {
    cache.truncate(end.checked_sub(1));
    if next_index(cache.last()) != end {
        cache.truncate(None);
    }
}

/// Checks that the database holds all entries before those in the cache, and that the last acknowledged entry is there.
fn check_database(db: &LogDb, view: &mut View, last_record: &WalRecord) -> Result<(), StoreError> {
    let end = view.cache.first_unwritten();
    // Read every entry once, so that a gap or a damaged table is found now rather than when a follower needs the entry.
    let mut next = view.first;
    let mut missing = None;
    view.live_bytes = view.cache.entry_bytes();
    db.each_entry(view.first..end, |index, bytes| {
        missing = (index != next).then_some(next);
        next = index.saturating_add(1);
        view.live_bytes += bytes.len() as u64;
        missing.is_none()
    })?;
    if let Some(missing) = missing {
        return Err(gap(db, missing));
    }

    let last_in_db = if next == view.first { view.purged } else { Some(log_id_at(db, next - 1)?) };
    view.last = view.cache.last().or(last_in_db);

    // The log has lost data if the database ends too early, or if another entry has replaced the acknowledged one.
    let Some(acknowledged) = last_record.last else { return Ok(()) };
    let ends_too_early = next < end;
    let found = match last_in_db {
        None if ends_too_early => "is empty".to_owned(),
        Some(last_in_db) if ends_too_early => format!("ends at {last_in_db}"),
        _ => match view.last {
            Some(last) if last != acknowledged && last.index == acknowledged.index => format!("holds {last} instead"),
            _ => return Ok(()),
        },
    };
    Err(StoreError::Forgotten { path: db.dir().to_owned(), found, acknowledged: acknowledged.to_string() })
}

fn check_vote(db: &LogDb, found: Option<Vote>, last_record: &WalRecord) -> Result<(), StoreError> {
    let Some(acknowledged) = last_record.vote else { return Ok(()) };
    let found = match found {
        Some(vote) if vote >= acknowledged => return Ok(()),
        Some(vote) => format!("holds the vote {vote}"),
        None => "holds no vote".to_owned(),
    };
    Err(StoreError::VoteGone { path: db.dir().to_owned(), found, acknowledged: acknowledged.to_string() })
}

fn log_id_at(db: &LogDb, index: u64) -> Result<LogId, StoreError> {
    let bytes = db.entry(index)?.ok_or_else(|| gap(db, index))?;
    Ok(decode_entry(db, index, &bytes)?.log_id)
}

fn decode_entry(db: &LogDb, index: u64, bytes: &[u8]) -> Result<Entry, StoreError> {
    encoding::decode(ENTRY_FORMAT, bytes).map_err(|error| damaged(db, index, &error))
}

fn read_value<T: Encodable>(db: &LogDb, name: &str) -> Result<Option<T>, StoreError> {
    let Some(bytes) = db.meta(name)? else { return Ok(None) };
    let value = encoding::decode(state::VALUE_FORMAT, &bytes).map_err(|error| StoreError::Damaged {
        what: "log",
        path: db.dir().to_owned(),
        detail: format!("cannot decode the value `{name}`: {error}"),
    })?;
    Ok(Some(value))
}

fn damaged_wal(path: &Path, detail: String) -> StoreError {
    StoreError::Damaged { what: "write-ahead log", path: path.to_owned(), detail }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_is_stored_as_released() {
        let vote = Vote::new_committed(7, 2);
        let entries = vec![WalEntry { index: 9, bytes: Bytes::from_static(&[0xaa]) }];
        let record = WalRecord { last: Some(LogId::new(vote.leader_id, 9)), vote: Some(vote), entries };
        let golden = [1, 1, 7, 2, 9, 1, 7, 2, 1, 1, 9, 1, 0xaa];
        assert_eq!(record.encode(), golden);
        assert_eq!(codec::decode(VALUE_FORMAT, &golden), Ok(record));
    }
}
