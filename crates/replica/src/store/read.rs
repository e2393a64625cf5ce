//! Specialized journal queries: reading only audit rows, reading in reverse order, and measuring disk usage.
//!
//! Audit rows are stored one per database value, and bulk rows in blocks.

use rocksdb::{Direction, IteratorMode, Range, ReadOptions, Snapshot};

use super::error::StoreError;
use super::state_db::{Retention, StateDb, StoredRow, merge, row_key};
use super::tuning::Sizes;

impl StateDb {
    /// Like [`StateDb::range`], but returns only audit rows.
    ///
    /// # Errors
    /// Fails if a row cannot be read.
    pub fn audit_range(&self, after: u64, limit: usize, max_bytes: usize) -> Result<Vec<StoredRow>, StoreError> {
        let items = self.items(Retention::Audit, after.saturating_add(1), ReadOptions::default());

        // Each stored value holds exactly one audit row.
        let rows = items.filter_map(|item| self.rows(Retention::Audit, item).map(|mut rows| rows.pop()).transpose());
        // With nothing to merge, this only applies the two limits.
        merge(rows, std::iter::empty(), |_, _| true, limit, max_bytes)
    }

    /// Returns the disk space used by the flushed rows of one retention class.
    #[must_use]
    pub fn bytes_of(&self, retention: Retention) -> u64 {
        Sizes::of(&self.db, &[self.family(retention)]).tables
    }

    /// Estimates the disk space used by the flushed rows between two sequence numbers, without reading any row.
    #[must_use]
    pub fn bytes_between(&self, from: u64, to: u64) -> u64 {
        let sizes = |retention| {
            let from = row_key(retention, from);
            let to = row_key(retention, to);
            self.db.get_approximate_sizes_cf(self.family(retention), &[Range::new(&from, &to)])
        };
        [Retention::Audit, Retention::Bulk].into_iter().flat_map(sizes).sum()
    }

    /// Returns the rows before `before`, newest first: at most `limit`, and as many as fit into `max_bytes`, but always
    /// the first one. With `audit_only`, bulk rows are not even read.
    ///
    /// # Errors
    /// Fails if a row cannot be read.
    pub fn newest_before(
        &self,
        before: u64,
        limit: usize,
        max_bytes: usize,
        audit_only: bool,
    ) -> Result<Vec<StoredRow>, StoreError> {
        let snapshot = self.db.snapshot();
        let audit = self.walk_back(Retention::Audit, before, &snapshot);

        // No row precedes 0, so starting there skips all bulk rows.
        let bulk = self.walk_back(Retention::Bulk, if audit_only { 0 } else { before }, &snapshot);
        merge(audit, bulk, |audit, bulk| audit > bulk, limit, max_bytes)
    }

    /// Returns the rows of one retention class before `before`, newest first.
    fn walk_back<'a>(
        &'a self,
        retention: Retention,
        before: u64,
        snapshot: &'a Snapshot<'a>,
    ) -> impl Iterator<Item = Result<StoredRow, StoreError>> + 'a {
        let options = || {
            let mut options = ReadOptions::default();
            options.set_snapshot(snapshot);
            options
        };
        let last = row_key(retention, before.saturating_sub(1));

        // A block of bulk rows has the key of its last row, so the block after `last` may contain earlier rows.
        let straddling_block = if retention == Retention::Bulk && before > 1 {
            self.items(retention, before, options()).next()
        } else {
            None
        };
        let earlier =
            self.db.iterator_cf_opt(self.family(retention), options(), IteratorMode::From(&last, Direction::Reverse));

        // Sequence numbers start at 1, so there is nothing to read unless `before` is greater.
        let blocks = straddling_block.into_iter().chain(earlier).take_while(move |_| before > 1);
        blocks.flat_map(move |block| match self.rows(retention, block) {
            Ok(rows) => rows.into_iter().rev().filter(|row| row.seq < before).map(Ok).collect(),
            Err(error) => vec![Err(error)],
        })
    }
}

#[cfg(test)]
mod tests {
    use crate::store::{Retention, Row, StateDb};

    /// Every fifth row is an audit row.
    const fn retention(seq: u64) -> Retention {
        if seq.is_multiple_of(5) { Retention::Audit } else { Retention::Bulk }
    }

    #[test]
    fn the_newest_rows_before_a_position_come_first() {
        let dir = tempfile::tempdir().expect("a directory");
        let db = StateDb::create(&dir.path().join("state")).expect("a database");
        let bytes = vec![7; 1_000];
        // Several writes produce several blocks of bulk rows.
        for part in [1..=40, 41..=41, 42..=100] {
            let rows = part.map(|seq| Row { seq, retention: retention(seq), follows: None, parts: [&bytes, b"x"] });
            db.append(rows, &[]).expect("written");
        }
        let seqs = |before, limit, max_bytes, audit_only| {
            let rows = db.newest_before(before, limit, max_bytes, audit_only).expect("read");
            rows.iter().map(|row| row.seq).collect::<Vec<u64>>()
        };
        for before in [0, 1, 2, 17, 41, 42, 43, 100, 101, u64::MAX] {
            let all: Vec<u64> = (1..before.min(101)).rev().collect();
            assert_eq!(seqs(before, 1_000, usize::MAX, false), all, "before {before}");
            let audit: Vec<u64> = all.into_iter().filter(|seq| seq.is_multiple_of(5)).collect();
            assert_eq!(seqs(before, 1_000, usize::MAX, true), audit, "audit rows before {before}");
        }
        assert_eq!(seqs(50, 3, usize::MAX, false), [49, 48, 47]);
        assert_eq!(seqs(50, 100, 2_500, false), [49, 48], "as many as fit");
        assert_eq!(seqs(50, 100, 1, true), [45], "but always one");
    }

    #[test]
    fn a_stretch_is_measured_over_audit_and_bulk_rows() {
        let dir = tempfile::tempdir().expect("a directory");
        let db = StateDb::create(&dir.path().join("state")).expect("a database");
        // These bytes cannot be compressed.
        let mut bytes = vec![0; 1_000_000];
        blake3::Hasher::new().finalize_xof().fill(&mut bytes);
        let retentions = [Retention::Audit, Retention::Bulk].into_iter().cycle();
        let rows = (1..).zip(retentions).zip(bytes.chunks(1_000));
        db.append(rows.map(|((seq, retention), row)| Row { seq, retention, follows: None, parts: [row, &[]] }), &[])
            .expect("written");
        db.flush().expect("flushed");
        let half = db.bytes_between(250, 750);
        assert!((400_000..600_000).contains(&half), "{half}");
    }
}
