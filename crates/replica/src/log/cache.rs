//! An in-memory cache of the newest log entries. It holds every entry that exists only in the WAL, plus older entries
//! up to a size limit. Replication and apply mostly read what was just appended, so they need no database read and no
//! decoding.
//!
//! New entries are written to the write-ahead log (WAL), which is only read at startup. Later they are either moved to
//! the log database or purged. Only then may they be evicted.

use std::collections::VecDeque;

use super::{Entry, LogId};

/// The default size limit of the cache. Payloads are shared with readers, not copied.
pub(super) const CACHE_BYTES: usize = 64 << 20;
/// Memory overhead of an entry in addition to its encoded size.
const ENTRY_BYTES: usize = 128;

/// A run of consecutive entries that ends with the last entry in the log.
#[derive(Default)]
pub(crate) struct Cache {
    /// Each entry with its size in memory.
    entries: VecDeque<(Entry, usize)>,
    bytes: usize,
    limit: usize,
    /// Index of the first entry that is not in the database yet. Entries from here on are never evicted.
    first_unwritten: u64,
    /// Index of the first entry that is not purged.
    first_unpurged: u64,
}

impl Cache {
    /// Sets the limit in bytes.
    pub(super) const fn set_limit(&mut self, bytes: usize) {
        self.limit = bytes;
    }

    /// Returns the id of the last cached entry.
    pub(super) fn last(&self) -> Option<LogId> {
        self.entries.back().map(|(entry, _)| entry.log_id)
    }

    /// Returns the first index that the database does not hold yet.
    pub(crate) const fn first_unwritten(&self) -> u64 {
        self.first_unwritten
    }

    /// Returns the encoded size of the cached entries.
    pub(crate) fn entry_bytes(&self) -> u64 {
        (self.bytes - self.entries.len() * ENTRY_BYTES) as u64
    }

    /// Returns the index of the first cached entry.
    pub(super) fn first(&self) -> Option<u64> {
        self.entries.front().map(|(entry, _)| entry.log_id.index)
    }

    pub(super) fn push(&mut self, entry: Entry, bytes: usize) {
        let bytes = bytes + ENTRY_BYTES;
        self.bytes += bytes;
        self.entries.push_back((entry, bytes));
        self.shrink(bytes);
    }

    /// Records that all entries before `end` have been written to the database.
    pub(super) fn set_written(&mut self, end: u64) {
        self.first_unwritten = end;
        self.shrink(usize::MAX);
    }

    /// Evicts the oldest eligible entries until the cache is within its limit. Frees at most about `bytes` per call.
    fn shrink(&mut self, bytes: usize) {
        let target_bytes = self.limit.max(self.bytes.saturating_sub(bytes));
        // Entries from this index on must stay, because readers cannot get them from the database.
        let stay = self.first_unwritten.max(self.first_unpurged);
        while self.bytes > target_bytes && self.first().is_some_and(|first| first < stay) {
            self.drop_front();
        }
    }

    /// Drops the entries after `index`; `None` drops all.
    pub(super) fn truncate(&mut self, index: Option<u64>) {
        self.first_unwritten = self.first_unwritten.min(index.map_or(0, |index| index + 1));
        while let Some((entry, bytes)) = self.entries.back() {
            if Some(entry.log_id.index) <= index {
                break;
            }
            self.bytes -= bytes;
            self.entries.pop_back();
        }
    }

    /// Allows entries up to `index` to be evicted. Eviction happens gradually as new entries arrive, because freeing
    /// 100 MB at once is slow and new entries could not reuse that memory.
    pub(super) fn purge(&mut self, index: u64) {
        self.first_unpurged = index + 1;
        // If everything is purged, the next entry may not follow the cached ones, so they must go now.
        if self.last().is_none_or(|last| last.index <= index) {
            self.truncate(None);
        }
    }

    /// Returns the entries in `start..end` that fit into `max_bytes`, but at least one. Returns no entries if `start`
    /// is not cached.
    pub(super) fn read(&self, start: u64, end: u64, max_bytes: usize) -> Vec<Entry> {
        let Some(skip) = self.first().and_then(|first| start.checked_sub(first)) else { return Vec::new() };
        let Ok(skip) = usize::try_from(skip) else { return Vec::new() };

        let mut bytes = 0_usize;
        let mut entries = Vec::new();
        for (entry, size) in self.entries.range(skip.min(self.entries.len())..) {
            bytes += size;
            if entry.log_id.index >= end || (!entries.is_empty() && bytes > max_bytes) {
                break;
            }
            entries.push(entry.clone());
        }
        entries
    }

    /// Returns the oldest entries that are not in the database yet, limited as in [`Cache::read`].
    pub(super) fn read_unwritten(&self, max_bytes: usize) -> Vec<Entry> {
        let start = self.first_unwritten.max(self.first_unpurged).max(self.first().unwrap_or_default());
        self.read(start, u64::MAX, max_bytes)
    }

    fn drop_front(&mut self) {
        if let Some((_, bytes)) = self.entries.pop_front() {
            self.bytes -= bytes;
        }
    }
}
