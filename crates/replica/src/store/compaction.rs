//! Merges small tables, so that the number of files grows with the data rather than with the number of flushes.
//!
//! A `Run` is *new* if one of its tables comes straight from a flush. A run normally has a single table. Dropping old
//! rows writes a table with a deletion marker that overlaps theirs, so a run with several files has space to free.
//!
//! RocksDB never merges the row tables on its own, because their keys do not overlap. Moreover, a compaction that hits
//! a damaged table or fills the disk makes RocksDB reject all further writes. Rows are therefore only compacted from
//! here, after the tables' checksums have been verified and only if there is enough free space.

use std::collections::VecDeque;

use quartermaster_system::space::Space;
use rocksdb::{BottommostLevelCompaction, CompactOptions};

use super::error::StoreError;
use super::state_db::{StateDb, row_key};
use super::tables::{Run, runs};

/// A table of at least this size is not merged further.
const FULL_BYTES: u64 = 16 << 20;
/// No further tables are added to a merge once it has this many bytes, so that it finishes within a second.
const MERGE_BYTES: u64 = 2 * FULL_BYTES;
/// Maximum number of tables in one merge. Only data written by 0.2 or earlier reaches this limit.
const MAX_MERGE_TABLES: usize = 4_096;
/// The newest tables are merged when there are this many.
const NEWEST_TABLES: usize = 32;

impl StateDb {
    /// Runs the next merge that is due, and returns true if more may be due. A damaged table is skipped and listed in
    /// [`StateDb::damage`]. Reads and writes continue during the merge.
    ///
    /// # Errors
    /// Fails on an I/O error, and with [`StoreError::NoRoom`] if there is no space for any merge that is due.
    pub fn compact(&self) -> Result<bool, StoreError> {
        self.compact_within(self.space()?)
    }

    pub(super) fn compact_within(&self, space: Space) -> Result<bool, StoreError> {
        let _no_rows_are_dropped = self.compacting.lock();
        let damage = self.damage();
        let is_damaged = |run: &Run| run.files.iter().any(|file| damage.contains_key(file));
        let runs = runs(&self.db).map_err(|error| self.error("list the tables of", &error))?;
        let mut merges: VecDeque<Run> = runs.iter().flat_map(|runs| due_merges(runs, is_damaged)).collect();

        let mut no_room = None;
        while let Some(merge) = merges.pop_front() {
            let needed = self.room_to_merge(&merge, space);
            if needed > space.free {
                // The fallbacks are queued only once, behind the merges that are due.
                if no_room.is_none() {
                    no_room = Some(StoreError::NoRoom { path: self.dir().to_owned(), needed, free: space.free });
                    let fallbacks = runs.iter().flat_map(|runs| fallback_merges(runs));
                    merges.extend(fallbacks.filter(|merge| !is_damaged(merge)));
                }
                continue;
            }

            if self.with_checksums(|checksums| self.is_intact(checksums, &merge))? {
                return self.merge(&merge).map(|()| true);
            }

            // Newly found damage changes which merges are due, so the caller must start over.
            if self.damage().len() > damage.len() {
                return Ok(true);
            }
        }
        no_room.map_or(Ok(false), Err)
    }

    /// Merges only the tables that still contain dropped rows, provided that they are intact and there is room.
    ///
    /// # Errors
    /// Fails on an I/O error.
    pub(crate) fn free_dropped(&self, space: Space) -> Result<(), StoreError> {
        let _no_rows_are_dropped = self.compacting.lock();
        let [_audit, bulk] = runs(&self.db).map_err(|error| self.error("list the tables of", &error))?;
        // Only the oldest rows are dropped. Their tables all overlap the one with the deletion marker, so together they
        // form the first run.
        let Some(oldest) = bulk.first().filter(|run| run.files.len() > 1) else { return Ok(()) };
        if self.room_to_merge(oldest, space) <= space.free
            && self.with_checksums(|checksums| self.is_intact(checksums, oldest))?
        {
            self.merge(oldest)?;
        }
        Ok(())
    }

    fn merge(&self, tables: &Run) -> Result<(), StoreError> {
        let mut options = CompactOptions::default();
        options.set_exclusive_manual_compaction(false);
        // Without this, the tables would only move to the last level.
        options.set_bottommost_level_compaction(BottommostLevelCompaction::Force);
        let [from, to] = [tables.first, tables.last].map(|seq| Some(row_key(tables.retention, seq)));
        self.db.compact_range_cf_opt(self.family(tables.retention), from, to, &options);

        // The compaction call reports no errors, so check whether the input files are gone.
        let live_tables = self.db.live_files().map_err(|error| self.error("list the tables of", &error))?;
        if live_tables.iter().any(|table| table.name.trim_start_matches('/') == tables.files[0]) {
            let path = self.dir().to_owned();
            let detail = "see the file LOG in that directory for the cause".to_owned();
            return Err(StoreError::Refused { doing: "merge tables of", what: super::state_db::WHAT, path, detail });
        }
        Ok(())
    }
}

/// Returns the merges that are due among the runs of one retention class, oldest first.
///
/// Consecutive runs are collected into a group. A group is complete once it is large enough, or when it reaches a run
/// that must be left alone because it is full or damaged. The last, incomplete group waits for [`NEWEST_TABLES`] runs.
///
/// For example, take tables of 20, 12, 12, 12 and 1 MiB, of which the first is the result of an earlier merge. That one
/// is full (16 MiB or more), the next three reach [`MERGE_BYTES`] (32 MiB) and are merged, and the last one waits.
fn due_merges(runs: &[Run], is_damaged: impl Fn(&Run) -> bool) -> Vec<Run> {
    let is_left_alone = |run: &Run| is_damaged(run) || (run.bytes >= FULL_BYTES && run.files.len() == 1 && !run.is_new);

    let mut merges = Vec::new();
    let mut group_start = 0;
    let mut bytes = 0;
    for (index, run) in runs.iter().enumerate() {
        bytes += run.bytes;
        let end = if is_left_alone(run) {
            index
        } else if bytes >= MERGE_BYTES || index + 1 - group_start >= MAX_MERGE_TABLES {
            index + 1
        } else {
            continue;
        };
        merges.extend(joined(&runs[group_start..end]).filter(|merge| merge.files.len() > 1 || merge.is_new));
        group_start = index + 1;
        bytes = 0;
    }

    // The last group is incomplete, and `bytes` is its size. Remove runs from its front while it has too few, or while
    // the first is larger than all later ones together, so that a table at least doubles each time it is rewritten. A
    // removed run with several files is still merged on its own, because that frees dropped rows.
    let mut newest = &runs[group_start..];
    while let [oldest, later @ ..] = newest
        && (newest.len() < NEWEST_TABLES || oldest.bytes > bytes - oldest.bytes)
    {
        if oldest.files.len() > 1 {
            merges.push(oldest.clone());
        }
        newest = later;
        bytes -= oldest.bytes;
    }
    merges.extend(joined(newest));
    merges
}

/// Returns smaller merges to try if there is no space for a merge that is due. Merging a run with several files frees
/// its dropped rows. Merging the newest tables also frees space, because even a tiny one takes a whole disk block.
fn fallback_merges(runs: &[Run]) -> impl Iterator<Item = Run> {
    let newest = runs.last_chunk::<NEWEST_TABLES>().filter(|newest| newest.iter().all(|run| run.is_new));
    runs.iter().filter(|run| run.files.len() > 1).cloned().chain(newest.and_then(|newest| joined(newest)))
}

/// Combines consecutive runs into one. Returns `None` if there are none.
fn joined(runs: &[Run]) -> Option<Run> {
    let (first, rest) = runs.split_first()?;
    let mut combined = first.clone();
    for run in rest {
        combined.extend(run);
    }
    Some(combined)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::Retention;

    fn table(first: u64, last: u64, bytes: u64, is_new: bool) -> Run {
        Run { retention: Retention::Bulk, first, last, files: vec![format!("{first}-{last}")], bytes, is_new }
    }

    /// Returns the peak number of tables, and the bytes that merges wrote, for flushes of these sizes.
    fn simulate(flushes: impl Iterator<Item = u64>) -> (u64, u64) {
        let mut tables = Vec::new();
        let mut peak_tables = 0;
        let mut written = 0;
        for (seq, bytes) in (1..).zip(flushes) {
            tables.push(table(seq, seq, bytes, true));
            peak_tables = peak_tables.max(tables.len() as u64);
            while let Some(merge) = due_merges(&tables, |_| false).first() {
                tables.retain(|table| !(merge.first..=merge.last).contains(&table.first));
                tables.push(table(merge.first, merge.last, merge.bytes, false));
                tables.sort_by_key(|table| table.first);
                written += merge.bytes;
            }
        }
        (peak_tables, written)
    }

    #[test]
    fn merging_bounds_table_count_and_write_amplification() {
        for (flushes, bytes, times) in
            [(200_000, 200, 12), (20_000, 100_000, 4), (2_000, 2 << 20, 1), (500, 40 << 20, 1)]
        {
            let (peak_tables, written) = simulate(std::iter::repeat_n(bytes, flushes));
            let total = bytes * flushes as u64;
            assert!(peak_tables <= total / FULL_BYTES + 50, "{peak_tables} tables for flushes of {bytes} bytes");
            assert!(written <= times * total, "{written} of {total} bytes");
        }
    }

    #[test]
    fn tables_on_both_sides_of_a_damaged_one_are_merged() {
        let tables: Vec<Run> = (1..=100).map(|seq| table(seq, seq, 1_600, false)).collect();
        let merges = due_merges(&tables, |run| run.first == 10);
        assert_eq!(merges.iter().map(|merge| (merge.first, merge.last)).collect::<Vec<_>>(), [(1, 9), (11, 100)]);
    }
}
