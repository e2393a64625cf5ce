//! Reads the audit rows in order, without the far more numerous bulk rows between them.

use rocksdb::ReadOptions;

use super::error::StoreError;
use super::state_db::{Retention, StateDb, StoredRow, merge};

impl StateDb {
    /// Like [`StateDb::range`], of the audit rows only.
    ///
    /// # Errors
    /// When one cannot be read.
    pub fn audit_range(&self, after: u64, limit: usize, max_bytes: usize) -> Result<Vec<StoredRow>, StoreError> {
        let items = self.items(Retention::Audit, after.saturating_add(1), ReadOptions::default());
        let rows = items.filter_map(|item| self.rows(Retention::Audit, item).map(|mut rows| rows.pop()).transpose());
        merge(rows, std::iter::empty(), |_, _| true, limit, max_bytes)
    }
}
