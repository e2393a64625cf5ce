//! Deletes rows from the `state` database: expired days, and rows that a crash left beyond the journal's end.
//!
//! A deletion is first written as a marker, which a flush puts into a new table at level 0. Files that hold only
//! deleted rows are then removed.

use rocksdb::{ReadOptions, WriteBatch};

use super::error::StoreError;
use super::record_block::RecordBlock;
use super::state_db::{Retention, StateDb, row_key};

impl StateDb {
    /// Drops the rows of one retention class in `first..=last`, by deleting whole files where possible.
    /// [`StateDb::compact`] frees the rest of their space. The named values are set in the same write.
    ///
    /// # Errors
    /// Fails if the deletion cannot be written, or files cannot be deleted.
    pub fn drop_range(
        &self,
        retention: Retention,
        first: u64,
        last: u64,
        meta: &[(&str, &[u8])],
    ) -> Result<(), StoreError> {
        let family = self.family(retention);
        let from = row_key(retention, first);
        let to = row_key(retention, last);
        let mut batch = self.deletion(retention, first, last)?;
        for (name, bytes) in meta {
            batch.put_cf(self.values(), name, bytes);
        }

        let _compacting = self.compacting.lock();
        {
            // Block appends, so that the deletion gets its own table. If that table also contained new rows, it would
            // overlap all others.
            let _appending = self.appending.lock();
            self.flush()?;
            self.write(batch)?;
            self.flush()?;
        }

        // Delete files only now that the deletion is durable, or a crash could bring some rows back. The deletion's own
        // table survives, because RocksDB deletes no files at level 0.
        self.db.delete_file_in_range_cf(family, from, to).map_err(|error| self.error("delete files of", &error))
    }

    /// Returns a batch that deletes the rows of one retention class from `first` to `last`. Other rows in the same
    /// blocks are kept.
    ///
    /// Bulk rows are stored in blocks under the key of their last row, so the blocks at both ends of the range must be
    /// rewritten. For example, deleting rows 3 to 7 from the blocks 1-4 and 5-9 leaves the blocks 1-2 and 8-9.
    pub(super) fn deletion(&self, retention: Retention, first: u64, last: u64) -> Result<WriteBatch, StoreError> {
        let mut batch = WriteBatch::default();
        let after_last = last.saturating_add(1);
        // No row has the sequence number `u64::MAX`, so saturating loses nothing.
        batch.delete_range_cf(self.family(retention), row_key(retention, first), row_key(retention, after_last));
        if retention != Retention::Bulk {
            return Ok(batch);
        }

        // Write back the rows outside the range from the block at each end. A range from 0 has no rows before it.
        for boundary in [first, after_last].into_iter().filter(|boundary| *boundary > 0) {
            let Some(item) = self.items(retention, boundary, ReadOptions::default()).next() else { continue };
            let rows = self.rows(retention, item)?;
            for stays in [0..first, after_last..u64::MAX] {
                let mut block = RecordBlock::default();
                for row in rows.iter().filter(|row| stays.contains(&row.seq)) {
                    block.add(row.seq, &[&row.bytes]);
                }
                self.put_block(&mut block, &mut batch);
            }
        }
        Ok(batch)
    }
}
