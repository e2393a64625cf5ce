//! A replica's counters, and the sizes of recent log entries.
//!
//! An *apply* is a group of log entries that were applied together. Their sizes tell how many old entries can be purged
//! from the log.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering};

use ::metrics::{Histogram, histogram};
use parking_lot::Mutex;

use crate::metrics;
use crate::write::batcher::Attempt;

/// Maximum number of applied groups of entries whose sizes are remembered. The sizes determine how far the log may be
/// purged.
const MAX_APPLIES: usize = 100_000;

/// The counters and histograms of a replica.
pub(crate) struct Counters {
    /// Records applied since the start.
    pub records: AtomicU64,
    /// Bytes of log entries applied since the start.
    pub log_bytes: AtomicU64,
    /// Intents committed from this node.
    pub committed: AtomicU64,
    /// Intents that were retried after an attempt that definitely failed.
    pub repeated: AtomicU64,
    /// Intents whose attempt ended without a known outcome.
    pub unclear: AtomicU64,
    /// Batches that other nodes forwarded to this one.
    pub forwarded: AtomicU64,
    /// Journal rows replayed at the last start.
    pub replayed: AtomicU64,
    /// Time that this node's intents waited for their records. The histograms are cached here, because looking up a
    /// series costs more than recording a value.
    pub waited: Histogram,
    /// Duration of each apply.
    pub apply_duration: Histogram,
    /// Number of records that each apply produced.
    pub apply_batch: Histogram,
    sizes: Mutex<RecentApplies>,
}

#[derive(Default)]
struct RecentApplies {
    /// The last log index and the size in bytes of each group of entries that was applied together, oldest first.
    applies: VecDeque<(u64, u64)>,
    total: u64,
}

impl Default for Counters {
    fn default() -> Counters {
        Counters {
            records: AtomicU64::default(),
            log_bytes: AtomicU64::default(),
            committed: AtomicU64::default(),
            repeated: AtomicU64::default(),
            unclear: AtomicU64::default(),
            forwarded: AtomicU64::default(),
            replayed: AtomicU64::default(),
            waited: histogram!(metrics::PROPOSAL_DURATION),
            apply_duration: histogram!(metrics::APPLY_DURATION),
            apply_batch: histogram!(metrics::APPLY_BATCH),
            sizes: Mutex::default(),
        }
    }
}

impl Counters {
    /// Creates the counters of a node that replayed `rows` journal rows at startup.
    #[must_use]
    pub(crate) fn after_replay(rows: u64) -> Counters {
        Counters { replayed: AtomicU64::new(rows), ..Counters::default() }
    }

    /// Counts an apply that ended at log index `index`.
    pub(crate) fn applied(&self, records: usize, index: u64, log_bytes: u64) {
        self.records.fetch_add(records as u64, Ordering::Relaxed);
        self.log_bytes.fetch_add(log_bytes, Ordering::Relaxed);

        let mut sizes = self.sizes.lock();
        sizes.applies.push_back((index, log_bytes));
        sizes.total += log_bytes;
        if sizes.applies.len() > MAX_APPLIES
            && let Some((_, bytes)) = sizes.applies.pop_front()
        {
            sizes.total -= bytes;
        }
    }

    /// Bytes of log entries applied since the start.
    #[must_use]
    pub(crate) fn log_bytes(&self) -> u64 {
        self.log_bytes.load(Ordering::Relaxed)
    }

    /// Counts a batch that another node forwarded.
    pub(crate) fn forwarded(&self) {
        self.forwarded.fetch_add(1, Ordering::Relaxed);
    }

    /// Counts an attempt to propose this number of intents.
    pub(crate) fn proposed(&self, intents: usize, attempt: Attempt) {
        let counter = match attempt {
            Attempt::Committed => &self.committed,
            Attempt::NotProposed => &self.repeated,
            Attempt::Unclear => &self.unclear,
        };
        counter.fetch_add(intents as u64, Ordering::Relaxed);
    }

    /// Returns the log index up to which entries may be purged, so that about `keep` bytes of the newest ones stay.
    /// `log_size` is in bytes too. For example, with entries 1 to 10 of 100 bytes each, keeping 300 bytes allows a
    /// purge up to index 7.
    #[must_use]
    pub(crate) fn purge_to(&self, keep: u64, log_size: u64) -> Option<u64> {
        let mut sizes = self.sizes.lock();
        if sizes.total <= keep {
            // All remembered groups must stay. The log may also have older entries, for example from before a restart.
            // Their individual sizes are unknown, so they are purged together once they exceed `keep`.
            let older_bytes = log_size.saturating_sub(sizes.total);
            if older_bytes <= keep {
                return None;
            }
            return sizes.applies.front().map(|(index, _)| index.saturating_sub(1));
        }

        // Forget the oldest groups until the rest fits. A later call does not return their indexes again.
        let mut last = None;
        while sizes.total > keep
            && let Some((index, bytes)) = sizes.applies.pop_front()
        {
            sizes.total -= bytes;
            last = Some(index);
        }
        last
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_purge_keeps_the_newest_bytes() {
        let counters = Counters::default();
        for index in 1..=10 {
            counters.applied(1, index, 100);
        }
        assert_eq!(counters.purge_to(1_000, 1_000), None);
        assert_eq!(counters.purge_to(300, 1_000), Some(7));
        assert_eq!(counters.purge_to(300, 300), None);
    }

    #[test]
    fn entries_from_before_startup_are_purged_when_over_the_limit() {
        let counters = Counters::default();
        counters.applied(1, 50, 10);
        assert_eq!(counters.purge_to(300, 200), None);
        assert_eq!(counters.purge_to(300, 5_000), Some(49));
    }
}
