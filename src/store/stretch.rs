//! How much room a stretch of the journal takes.

use rocksdb::Range;

use super::state_db::{Retention, StateDb, row_key};
use super::tuning::Sizes;

impl StateDb {
    /// How many bytes the flushed rows of one retention take on disk.
    #[must_use]
    pub fn bytes_of(&self, retention: Retention) -> u64 {
        Sizes::of(&self.db, &[self.family(retention)]).tables
    }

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

#[cfg(test)]
mod tests {
    use crate::store::{Retention, Row, StateDb};

    #[test]
    fn a_stretch_is_measured_over_audit_and_bulk_rows() {
        let dir = tempfile::tempdir().expect("a directory");
        let db = StateDb::create(&dir.path().join("state")).expect("a database");
        // bytes that cannot be compressed
        let mut bytes = vec![0; 1_000_000];
        blake3::Hasher::new().finalize_xof().fill(&mut bytes);
        let retentions = [Retention::Audit, Retention::Bulk].into_iter().cycle();
        let rows = (1..).zip(retentions).zip(bytes.chunks(1_000));
        db.append(rows.map(|((seq, retention), row)| Row { seq, retention, parts: [row, &[]] }), &[]).expect("written");
        db.flush().expect("flushed");
        let half = db.bytes_between(250, 750);
        assert!((400_000..600_000).contains(&half), "{half}");
    }
}
