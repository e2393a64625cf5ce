//! State that the log store, its readers and the log writer share: the database, and an in-memory view of the log.
//!
//! Besides entries, the database stores a few named values under the keys below. The newest entries are only in the
//! write-ahead log (WAL) and the cache.

use std::io;
use std::sync::{Arc, OnceLock};

use parking_lot::{RwLock, RwLockReadGuard, RwLockWriteGuard};
use quartermaster_core::codec::Malformed;

use super::cache::Cache;
use super::{Entry, LogId, LogStats, SyncTimes, Vote, VoteSync};
use crate::store::{LogBatch, LogDb, StoreError};
use crate::types::encoding;

/// Format version of an entry in the database.
pub(super) const ENTRY_FORMAT: u8 = 1;
/// Format version of the named values and of WAL records.
pub(super) const VALUE_FORMAT: u8 = 1;
/// Key of the vote.
pub(super) const VOTE: &str = "vote";
/// Key of the last entry known to be committed.
pub(super) const COMMITTED: &str = "committed";
/// Key of the last purged entry.
pub(super) const PURGED: &str = "purged";
/// Key under which the WAL's latest sequence number is stored whenever the values are synced. A WAL that ends before
/// this number is an outdated copy.
pub(super) const LSN: &str = "turn";

/// The log as openraft sees it.
#[derive(Default)]
pub(crate) struct View {
    pub(crate) vote: Option<Vote>,
    pub(super) vote_sync: Option<VoteSync>,
    pub(super) committed: Option<LogId>,
    pub(super) purged: Option<LogId>,
    /// Index of the first entry that has not been purged.
    pub(super) first: u64,
    /// The last entry, or the last purged entry if the log is empty.
    pub(super) last: Option<LogId>,
    /// The approximate size of the entries that have not been purged.
    pub(super) live_bytes: u64,
    /// Number of truncations so far. A reader restarts its read if this number changes.
    pub(super) truncations: u64,
    pub(crate) cache: Cache,
}

/// The database and the in-memory state of an open log.
pub(crate) struct SharedLog {
    pub(crate) db: LogDb,
    pub(super) stats: LogStats,
    pub(super) sync_times: Arc<SyncTimes>,
    view: RwLock<View>,
    /// The last entry that this node has acknowledged as durable.
    acknowledged: RwLock<Option<LogId>>,
    failure: OnceLock<String>,
}

impl SharedLog {
    pub(super) fn new(db: LogDb, view: View, acknowledged: Option<LogId>) -> Self {
        Self {
            db,
            stats: LogStats::default(),
            sync_times: Arc::default(),
            view: RwLock::new(view),
            acknowledged: RwLock::new(acknowledged),
            failure: OnceLock::new(),
        }
    }

    pub(crate) fn view(&self) -> RwLockReadGuard<'_, View> {
        self.view.read()
    }

    pub(crate) fn view_mut(&self) -> RwLockWriteGuard<'_, View> {
        self.view.write()
    }

    pub(super) fn write(&self, batch: LogBatch) -> Result<(), StoreError> {
        self.refuse_after_failure()?;
        self.db.write(batch).map_err(|error| self.fail(&error))
    }

    pub(super) fn acknowledged(&self) -> Option<LogId> {
        *self.acknowledged.read()
    }

    pub(super) fn acknowledge(&self, last: Option<LogId>) {
        *self.acknowledged.write() = last;
    }

    /// Records the first failure. After a failure there is no way to know what is durable, so nothing more is written
    /// or acknowledged.
    pub(crate) fn fail(&self, error: &StoreError) -> StoreError {
        let first = self.failure.get_or_init(|| error.to_string());
        tracing::error!(error = %error, %first, "the log store has failed and no longer accepts writes");
        error.clone()
    }

    pub(super) fn failure(&self) -> Option<String> {
        self.failure.get().cloned()
    }

    pub(super) fn refuse_after_failure(&self) -> Result<(), StoreError> {
        match self.failure.get() {
            None => Ok(()),
            Some(detail) => Err(StoreError::Stopped { what: "log", detail: detail.clone() }),
        }
    }

    pub(super) fn decode_entry(&self, index: u64, bytes: &[u8]) -> Result<Entry, StoreError> {
        let entry: Entry = encoding::decode(ENTRY_FORMAT, bytes).map_err(|error| damaged(&self.db, index, &error))?;
        if entry.log_id.index != index {
            return Err(gap(&self.db, index));
        }
        Ok(entry)
    }
}

impl View {
    /// Adds entries, each with its encoded size.
    pub(super) fn append(&mut self, entries: Vec<(Entry, usize)>) {
        for (entry, bytes) in entries {
            // If the log is empty, this becomes its first entry.
            if self.last == self.purged {
                self.first = entry.log_id.index;
            }
            self.last = Some(entry.log_id);
            self.live_bytes += bytes as u64;
            self.cache.push(entry, bytes);
        }
    }

    pub(super) fn truncate(&mut self, last: Option<LogId>) {
        self.reduce_live_bytes(next_index(self.last) - next_index(last));
        self.cache.truncate(last.map(|last| last.index));
        self.truncations += 1;
        self.last = last.max(self.purged);
    }

    pub(crate) fn purge(&mut self, upto: LogId) {
        self.reduce_live_bytes(next_index(Some(upto)).min(next_index(self.last)) - next_index(self.purged));
        self.cache.purge(upto.index);
        self.purged = Some(upto);
        self.first = next_index(self.purged);
        if next_index(self.last) <= next_index(Some(upto)) {
            self.last = Some(upto);
        }
    }

    /// Reduces `live_bytes` by `entries` times the average entry size. This estimate needs no disk read, and reaches 0
    /// when all entries are gone.
    fn reduce_live_bytes(&mut self, entries: u64) {
        let live_entries = (next_index(self.last) - next_index(self.purged)).max(1);
        let share = u128::from(self.live_bytes) * u128::from(entries.min(live_entries)) / u128::from(live_entries);
        self.live_bytes = self.live_bytes.saturating_sub(u64::try_from(share).unwrap_or(u64::MAX));
    }
}

pub(super) fn encode_entry(entry: &Entry) -> Vec<u8> {
    encoding::encode(ENTRY_FORMAT, entry)
}

/// Returns the index that follows `log_id`, or 0 for `None`.
pub(crate) fn next_index(log_id: Option<LogId>) -> u64 {
    log_id.map_or(0, |log_id| log_id.index + 1)
}

/// Rejects an entry that does not follow the last one, since it would leave a gap or overwrite an entry.
pub(super) fn refuse_gap(last: Option<LogId>, next: LogId) -> io::Result<()> {
    match last {
        Some(last) if last.index + 1 != next.index => {
            Err(io::Error::other(format!("entry {next} does not follow the last entry, {last}")))
        }
        Some(_) | None => Ok(()),
    }
}

pub(super) fn gap(db: &LogDb, index: u64) -> StoreError {
    let detail = format!("the entry at index {index} is missing");
    StoreError::Damaged { what: "log", path: db.dir().to_owned(), detail }
}

pub(super) fn damaged(db: &LogDb, index: u64, error: &Malformed) -> StoreError {
    let detail = format!("cannot decode the entry at index {index}: {error}");
    StoreError::Damaged { what: "log", path: db.dir().to_owned(), detail }
}
