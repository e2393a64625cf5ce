//! Disk space of the `state` database: how much is free, how much a merge needs, and how much dropping rows would free.
//!
//! A table that has both dropped and later rows only shrinks in a merge, which rewrites it and so needs free space
//! first.

use quartermaster_system::space::Space;
use rocksdb::{Range, ReadOptions};

use super::error::StoreError;
use super::state_db::{Retention, StateDb, WHAT, row_key};
use super::tables::{Run, runs};
use crate::host;

impl StateDb {
    /// Measures the file system of the database.
    ///
    /// # Errors
    /// Fails if the file system cannot be queried.
    pub fn space(&self) -> Result<Space, StoreError> {
        host::space(self.dir())
            .map_err(|error| StoreError::system(WHAT, self.dir(), "measure the free space for", &error))
    }

    /// Estimates the size of the flushed rows of one retention class in `from..to`, without reading any row. Dropped
    /// rows count until their table is merged.
    #[must_use]
    pub fn bytes_within(&self, retention: Retention, from: u64, to: u64) -> u64 {
        let start = row_key(retention, from);
        let end = row_key(retention, to.max(from));
        self.db.get_approximate_sizes_cf(self.family(retention), &[Range::new(&start, &end)]).into_iter().sum()
    }

    /// Returns the free space needed to merge these tables, which stay on disk until their rows have been rewritten.
    pub(super) fn room_to_merge(&self, tables: &Run, space: Space) -> u64 {
        let room_for_all = space.needed_for(tables.bytes);
        if room_for_all <= space.free || tables.retention == Retention::Audit {
            return room_for_all;
        }

        // Dropped rows are not rewritten, so they need no space. This merge is what frees their space.
        let first_live = match self.items(Retention::Bulk, tables.first, ReadOptions::default()).next() {
            Some(Ok((key, _))) => self.seq_of(&key).unwrap_or(0),
            // To be safe, assume that nothing was dropped.
            Some(Err(_)) => 0,
            // All rows were dropped, so the range below is empty.
            None => u64::MAX,
        };
        let live_bytes =
            self.bytes_within(Retention::Bulk, first_live.max(tables.first), tables.last.saturating_add(1));
        space.needed_for(live_bytes)
    }

    /// Estimates, for each position, the space freed by dropping the bulk rows up to it. Rows that share a table with
    /// later ones count only if there is space for the merge that frees them.
    ///
    /// For example, take two merged tables of 32 MB, and a position 8 MB into the second. The first table is simply
    /// deleted. The estimate is 40 MB if there is then room to rewrite the remaining 24 MB, and otherwise 32 MB.
    ///
    /// # Errors
    /// Fails if the tables cannot be listed.
    pub fn freed_by_dropping(&self, positions: &[u64], space: Space) -> Result<Vec<u64>, StoreError> {
        let [_audit, bulk] = runs(&self.db).map_err(|error| self.error("list the tables of", &error))?;
        Ok(positions.iter().map(|&upto| self.freed_upto(&bulk, upto, space)).collect())
    }

    fn freed_upto(&self, bulk: &[Run], upto: u64, space: Space) -> u64 {
        let (dropped, later) = bulk.split_at(bulk.partition_point(|run| run.last <= upto));
        // RocksDB only deletes new tables (those at level 0) in a merge.
        let freed_without_merge: u64 = dropped.iter().filter(|run| !run.is_new).map(|run| run.bytes).sum();

        let straddling = later.first().filter(|run| run.first <= upto.saturating_add(1));
        let rewritten =
            straddling.map_or(0, |run| self.bytes_within(Retention::Bulk, upto + 1, run.last.saturating_add(1)));
        if space.needed_for(rewritten) > space.free.saturating_add(freed_without_merge) {
            return freed_without_merge;
        }

        let deleted: u64 = dropped.iter().chain(straddling).map(|run| run.bytes).sum();
        deleted.saturating_sub(rewritten)
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;
    use crate::store::Row;

    const MB: u64 = 1 << 20;

    /// Creates a database with `flushes` tables, each with one incompressible megabyte in 16 rows.
    fn flushed(dir: &std::path::Path, flushes: u64) -> StateDb {
        let db = StateDb::create(&dir.join("state")).unwrap();
        let mut random = fastrand::Rng::with_seed(1);
        for seq in 1..=flushes * 16 {
            let mut bytes = vec![0; 1 << 16];
            random.fill(&mut bytes);
            db.append([Row { seq, retention: Retention::Bulk, follows: None, parts: [&bytes, b""] }], &[]).unwrap();
            if seq % 16 == 0 {
                db.flush().unwrap();
            }
        }
        db
    }

    /// Returns a disk on which a merge leaves 4 MB free.
    fn disk(free_mb: u64) -> Space {
        Space { free: free_mb * MB, total: 64 * MB }
    }

    fn merge_all(db: &StateDb, space: Space) -> Result<(), StoreError> {
        while db.compact_within(space)? {}
        Ok(())
    }

    #[test]
    fn a_merge_waits_for_room() {
        let dir = tempfile::tempdir().unwrap();
        let db = flushed(dir.path(), 32);
        assert_matches!(merge_all(&db, disk(38)), Err(StoreError::NoRoom { .. }));
        assert_eq!(db.sizes().files, 32);
        assert_eq!(merge_all(&db, disk(40)), Ok(()));
        assert_eq!((db.sizes().files, db.range(0, usize::MAX, usize::MAX).unwrap().len()), (1, 512));
    }

    #[test]
    fn small_tables_are_merged_while_a_large_merge_waits() {
        let dir = tempfile::tempdir().unwrap();
        let db = flushed(dir.path(), 20);
        for seq in 1_000..1_100 {
            db.append([Row { seq, retention: Retention::Bulk, follows: None, parts: [b"small", b""] }], &[]).unwrap();
            db.flush().unwrap();
            assert_matches!(merge_all(&db, disk(10)), Ok(()) | Err(StoreError::NoRoom { .. }));
        }
        assert_eq!(db.sizes().files, 20 + 100 / 32 + 100 % 32);
    }

    #[test]
    fn a_drop_frees_what_was_estimated_and_its_merge_needs_room_only_for_the_rows_that_stay() {
        let dir = tempfile::tempdir().unwrap();
        let db = flushed(dir.path(), 32);
        merge_all(&db, disk(60)).unwrap();
        let freed = |free_mb| {
            let freed = db.freed_by_dropping(&[0, 8 * 16, 24 * 16, 32 * 16], disk(free_mb)).unwrap();
            freed.into_iter().map(|bytes| (bytes + MB / 2) / MB).collect::<Vec<_>>()
        };
        assert_eq!(freed(60), [0, 8, 24, 32]);
        assert_eq!(freed(14), [0, 0, 24, 32], "24 MB cannot be written again");
        assert_eq!(freed(0), [0, 0, 0, 32], "a whole table is just deleted");
        db.drop_range(Retention::Bulk, 0, 24 * 16, &[]).unwrap();
        assert_matches!(merge_all(&db, disk(12)), Err(StoreError::NoRoom { .. }));
        assert_eq!(merge_all(&db, disk(14)), Ok(()));
        assert_eq!(db.bytes_of(Retention::Bulk) / MB, 8);
    }

    #[test]
    fn dropped_rows_are_freed_although_a_larger_merge_with_their_tables_lacks_room() {
        let dir = tempfile::tempdir().unwrap();
        let db = flushed(dir.path(), 40);
        db.drop_range(Retention::Bulk, 0, 8 * 16, &[]).unwrap();
        assert_matches!(merge_all(&db, disk(10)), Err(StoreError::NoRoom { .. }));
        assert_eq!(db.bytes_of(Retention::Bulk) / MB, 32);
    }
}
