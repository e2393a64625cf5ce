//! Maps RocksDB's table files to ranges of the journal.

use rocksdb::{DB, LiveFile};

use super::state_db::Retention;

/// A group of tables in one retention class whose key ranges overlap each other but no other table's. A run usually
/// consists of a single table. RocksDB can read or compact them without touching any other file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Run {
    pub retention: Retention,
    /// The sequence number in the first key.
    pub first: u64,
    /// The sequence number in the last key.
    pub last: u64,
    /// The names of the files.
    pub files: Vec<String>,
    pub bytes: u64,
    /// True if a table is at level 0, where a flush puts it. Each read looks at all such tables.
    pub is_new: bool,
}

impl Run {
    fn from_table(retention: Retention, table: &LiveFile) -> Run {
        // A key is one byte for the retention class, followed by the sequence number.
        let seq = |key: &Option<Vec<u8>>| Some(u64::from_be_bytes(key.as_ref()?.get(1..9)?.try_into().ok()?));
        Run {
            retention,
            first: seq(&table.start_key).unwrap_or(0),
            last: seq(&table.end_key).unwrap_or(u64::MAX),
            files: vec![table.name.trim_start_matches('/').to_owned()],
            bytes: table.size as u64,
            is_new: table.level == 0,
        }
    }

    /// Merges `next` into this run. `next` must not begin before this run.
    pub(super) fn extend(&mut self, next: &Run) {
        self.last = self.last.max(next.last);
        self.files.extend_from_slice(&next.files);
        self.bytes += next.bytes;
        self.is_new |= next.is_new;
    }
}

/// Returns the runs of audit rows and those of bulk rows, each in the order of their keys.
pub(super) fn runs(db: &DB) -> Result<[Vec<Run>; 2], rocksdb::Error> {
    let files = db.live_files()?;
    Ok([Retention::Audit, Retention::Bulk].map(|retention| group_into_runs(&files, retention)))
}

/// Groups overlapping tables. For example, tables with the keys 1-5, 4-8 and 9-12 form the runs 1-8 and 9-12.
fn group_into_runs(files: &[LiveFile], retention: Retention) -> Vec<Run> {
    let in_family = files.iter().filter(|file| file.column_family_name == retention.family());
    let mut tables: Vec<Run> = in_family.map(|file| Run::from_table(retention, file)).collect();
    tables.sort_by_key(|table| table.first);

    let mut runs: Vec<Run> = Vec::new();
    for table in tables {
        match runs.last_mut() {
            Some(run) if table.first <= run.last => run.extend(&table),
            Some(_) | None => runs.push(table),
        }
    }
    runs
}

#[cfg(test)]
impl super::StateDb {
    /// Returns the name of a table that holds the newest bulk rows.
    pub(crate) fn newest_bulk_table(&self) -> String {
        let [_, mut bulk] = runs(&self.db).expect("a list of tables");
        bulk.pop().and_then(|mut run| run.files.pop()).expect("a table of bulk rows")
    }
}
