//! How much room a stretch of the journal takes.

use rocksdb::Range;

use super::state_db::{Retention, StateDb, row_key};

impl StateDb {
    /// About how many bytes the flushed rows between two sequence numbers take on disk. No row is read.
    #[must_use]
    pub fn bytes_between(&self, from: u64, to: u64) -> u64 {
        let sizes = |retention| {
            let (from, to) = (row_key(retention, from), row_key(retention, to));
            self.db.get_approximate_sizes_cf(self.family(retention), &[Range::new(&from, &to)])
        };
        [Retention::Audit, Retention::Bulk].into_iter().flat_map(sizes).sum()
    }
}
