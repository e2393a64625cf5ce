//! Reads the log: new entries from the cache, older ones from the database.

use std::fmt::Debug;
use std::io;
use std::ops::{Bound, RangeBounds};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use openraft::OptionalSend;
use openraft::storage::RaftLogReader;

use super::state::{SharedLog, gap, next_index};
use super::{Entry, Vote};
use crate::host;
use crate::types::TypeConfig;

/// Maximum size of a bounded read, and thus of one frame sent to a peer, unless the first entry alone is larger. The
/// limit is small because several frames are discarded while a leader probes for the end of a follower's log.
const MAX_READ_BYTES: usize = 256 << 10;

/// A reader of the log. Each replication stream has its own.
#[derive(Clone)]
pub struct LogReader {
    shared: Arc<SharedLog>,
}

impl LogReader {
    pub(super) const fn new(shared: Arc<SharedLog>) -> Self {
        Self { shared }
    }

    /// Like [`LogReader::read`], but uses a blocking thread unless the cache has the entries.
    async fn fetch(&self, start: u64, end: u64, read_all: bool) -> io::Result<Vec<Entry>> {
        if let Some(cached) = self.read_cached(start, end, read_all) {
            return Ok(cached);
        }

        let reader = self.clone();
        Box::pin(host::file_io(move || reader.read(start, end, read_all))).await
    }

    /// Returns the entries if the cache alone can serve the read.
    fn read_cached(&self, start: u64, end: u64, read_all: bool) -> Option<Vec<Entry>> {
        let view = self.shared.view();
        let start = start.max(view.first);
        let end = end.min(next_index(view.last));
        let cached = view.cache.read(start, end, if read_all { usize::MAX } else { MAX_READ_BYTES });

        let is_complete = cached.len() as u64 == end.saturating_sub(start);
        let is_usable_prefix = !read_all && !cached.is_empty();
        (is_complete || is_usable_prefix).then_some(cached)
    }

    /// Returns the entries in a range: all of them with `read_all`, and otherwise up to about `MAX_READ_BYTES`. Entries
    /// that are purged or not yet appended are omitted, but a gap is an error. This function blocks.
    pub(super) fn read(&self, start: u64, end: u64, read_all: bool) -> io::Result<Vec<Entry>> {
        host::may_block();
        loop {
            let (start, end, truncations) = {
                let view = self.shared.view();
                (start.max(view.first), end.min(next_index(view.last)), view.truncations)
            };
            if let Some(entries) = self.read_at(start, end, read_all, truncations)? {
                return Ok(entries);
            }
        }
    }

    /// Like [`LogReader::read`], but returns `None` if the log was truncated or purged during the read.
    fn read_at(&self, start: u64, end: u64, read_all: bool, truncations: u64) -> io::Result<Option<Vec<Entry>>> {
        let mut entries = Vec::new();
        let mut next = start;
        while next < end && (read_all || entries.is_empty()) {
            let chunk = self.chunk(next, end)?;
            let view = self.shared.view();
            if view.truncations != truncations || view.first > next {
                return Ok(None);
            }
            drop(view);

            if chunk.is_empty() || chunk.iter().zip(next..).any(|(entry, index)| entry.log_id.index != index) {
                return Err(gap(&self.shared.db, next).into());
            }

            next += chunk.len() as u64;
            entries.extend(chunk);
        }
        Ok(Some(entries))
    }

    /// Reads entries starting at `start`. Uses the cache if possible, and otherwise reads the database up to the first
    /// cached entry.
    fn chunk(&self, start: u64, end: u64) -> io::Result<Vec<Entry>> {
        let end = {
            let view = self.shared.view();
            let cached = view.cache.read(start, end, MAX_READ_BYTES);
            if !cached.is_empty() {
                return Ok(cached);
            }
            match view.cache.first() {
                Some(first_cached) if first_cached > start => end.min(first_cached),
                Some(_) | None => end,
            }
        };

        let rows = self.shared.db.entries(start..end, MAX_READ_BYTES).map_err(io::Error::from)?;
        self.shared.stats.read_from_disk.fetch_add(rows.len() as u64, Relaxed);
        let entries = rows.iter().map(|(index, bytes)| self.shared.decode_entry(*index, bytes));
        Ok(entries.collect::<Result<_, _>>()?)
    }
}

impl RaftLogReader<TypeConfig> for LogReader {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> io::Result<Vec<Entry>> {
        let (start, end) = bounds(&range);
        let read_all = true;
        self.fetch(start, end, read_all).await
    }

    async fn read_vote(&mut self) -> io::Result<Option<Vote>> {
        Ok(self.shared.view().vote)
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> io::Result<Vec<Entry>> {
        let read_all = false;
        self.fetch(start, end, read_all).await
    }
}

/// Converts a range to an inclusive start and an exclusive end.
fn bounds(range: &impl RangeBounds<u64>) -> (u64, u64) {
    let start = match range.start_bound() {
        Bound::Included(&start) => start,
        Bound::Excluded(&start) => start.saturating_add(1),
        Bound::Unbounded => 0,
    };
    let end = match range.end_bound() {
        Bound::Included(&end) => end.saturating_add(1),
        Bound::Excluded(&end) => end,
        Bound::Unbounded => u64::MAX,
    };
    (start, end)
}
