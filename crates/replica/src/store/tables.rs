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
    fn of(retention: Retention, table: &LiveFile) -> Run {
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
    let all = db.live_files()?;
    Ok([Retention::Audit, Retention::Bulk].map(|retention| {
        let own = all.iter().filter(|table| table.column_family_name == retention.family());
        let mut tables: Vec<Run> = own.map(|table| Run::of(retention, table)).collect();
        tables.sort_by_key(|table| table.first);
        tables.dedup_by(|table, run| {
            let overlaps = table.first <= run.last;
            if overlaps {
                run.extend(table);
            }
            overlaps
        });
        tables
    }))
}

#[cfg(test)]
impl super::StateDb {
    /// Returns the name of a table that holds the newest bulk rows.
    pub(crate) fn newest_bulk_table(&self) -> String {
        let [_, mut bulk] = runs(&self.db).expect("a list of tables");
        bulk.pop().and_then(|mut run| run.files.pop()).expect("a table of bulk rows")
    }
}
