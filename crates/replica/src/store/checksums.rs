//! Verifies the checksums of the `state` database's tables and checkpoints, and remembers which files are damaged.
//! RocksDB verifies only the blocks that it happens to read.
//!
//! Unlike the tables, checkpoints are our own files. A *scrub* reads both kinds in journal order, a few per call.
//!
//! The open database's caches would hide new damage, so its tables are read through a hard-linked copy. RocksDB leaves
//! the behavior of a read-only instance next to a writer undefined. A secondary instance is allowed, but if it
//! encounters a damaged table, it silently falls back to a state without that table.

use std::collections::BTreeMap;
use std::fs;
use std::io::ErrorKind::NotFound;
use std::path::Path;

use rocksdb::checkpoint::Checkpoint as RocksCheckpoint;
use rocksdb::{DB, ErrorKind, ReadOptions};

use super::checkpoint::Checkpoint;
use super::error::StoreError;
use super::state_db::{FAMILIES, StateDb, VALUES_FAMILY, WHAT, row_key};
use super::tables::{Run, runs};
use super::tuning;

/// The operating system's error text for an unreadable sector. RocksDB does not pass on the error number.
const UNREADABLE: &str = "Input/output error";

/// Extension of the directory that holds the hard-linked copy, next to the database.
const COPY_EXTENSION: &str = "check";
/// Prevents RocksDB from flushing when it creates the copy, because each flush would add more tables to merge.
const NEVER_FLUSH: u64 = u64::MAX;

/// A description of the damage in each damaged file, keyed by file name.
pub type Damage = BTreeMap<String, String>;

/// The progress made by [`StateDb::scrub`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ScrubProgress {
    /// Total size of the files that were read.
    pub bytes: u64,
    /// The position to continue from; `None` after the last file.
    pub next: Option<u64>,
}

/// A read-only database without a writer, opened to verify its tables.
pub(super) struct Checksums(DB);

/// A unit of verification.
enum Part {
    Tables(Run),
    Checkpoint(Checkpoint),
}

impl Checksums {
    fn open(dir: &Path) -> Result<Checksums, StoreError> {
        let create_if_missing = false;
        let mut options = tuning::state(create_if_missing);
        // A damaged table should fail when it is read, not when the database is opened.
        options.set_paranoid_checks(false);
        options.set_skip_stats_update_on_db_open(true);
        let families = FAMILIES.map(|name| (name, options.clone()));
        let fail_if_wal_exists = false;
        let db = DB::open_cf_with_opts_for_read_only(&options, dir, families, fail_if_wal_exists);
        db.map(Checksums).map_err(|error| StoreError::rocks(WHAT, dir, "check", &error))
    }

    /// Lists the row tables and the checkpoints in `dir`, ordered by the sequence number at which each ends.
    fn parts(&self, dir: &Path) -> Result<Vec<(u64, Part)>, StoreError> {
        let runs = runs(&self.0).map_err(|error| StoreError::rocks(WHAT, dir, "check", &error))?;
        let tables = runs.into_iter().flatten().map(|run| (run.last, Part::Tables(run)));
        let checkpoints = Checkpoint::all(dir)?.into_iter().map(|one| (one.seq(), Part::Checkpoint(one)));
        let mut parts: Vec<_> = tables.chain(checkpoints).collect();
        parts.sort_by_key(|(end, _)| *end);
        Ok(parts)
    }

    fn read_tables(&self, run: &Run) -> Result<(), rocksdb::Error> {
        let mut options = ReadOptions::default();
        options.set_iterate_lower_bound(row_key(run.retention, run.first));
        // The upper bound is exclusive. Appending a zero byte gives the smallest key after the last one.
        options.set_iterate_upper_bound([&row_key(run.retention, run.last)[..], &[0]].concat());
        self.read(run.retention.family(), options)
    }

    /// Reads and discards the rows of a column family, which makes RocksDB verify the checksums of their blocks.
    fn read(&self, family: &str, mut options: ReadOptions) -> Result<(), rocksdb::Error> {
        options.fill_cache(false);
        #[expect(deprecated, reason = "a compaction may read deleted rows, and only this option lets us verify them")]
        options.set_ignore_range_deletions(true);

        let mut rows = self.0.raw_iterator_cf_opt(self.0.cf_handle(family).expect("it was opened"), options);
        rows.seek_to_first();
        while rows.valid() {
            rows.next();
        }
        rows.status()
    }
}

/// Removes the hard-linked copy of the database in `dir`, if there is one.
pub(super) fn remove_copy(dir: &Path) -> Result<(), StoreError> {
    let copy = dir.with_added_extension(COPY_EXTENSION);
    match fs::remove_dir_all(&copy) {
        Err(error) if error.kind() != NotFound => Err(StoreError::system(WHAT, &copy, "check", &error)),
        Ok(()) | Err(_) => Ok(()),
    }
}

impl StateDb {
    /// Verifies all files of a database that is not open, such as a snapshot.
    ///
    /// # Errors
    /// Fails if a file is damaged or cannot be read.
    pub fn verify_files(dir: &Path) -> Result<(), StoreError> {
        let checksums = Checksums::open(dir)?;
        let failed = |error| StoreError::rocks(WHAT, dir, "check", &error);
        checksums.read(VALUES_FAMILY, ReadOptions::default()).map_err(failed)?;
        checksums.parts(dir)?.iter().try_for_each(|(_, part)| match part {
            Part::Tables(run) => checksums.read_tables(run).map_err(failed),
            Part::Checkpoint(checkpoint) => checkpoint.verify(),
        })
    }

    /// Verifies about `max_bytes` of the files that end at the sequence number `from` or later. Any damage found is
    /// listed in [`StateDb::damage`].
    ///
    /// # Errors
    /// Fails on an I/O error other than corruption.
    pub fn scrub(&self, from: u64, max_bytes: u64) -> Result<ScrubProgress, StoreError> {
        self.with_checksums(|checksums| {
            let mut bytes = 0;
            let mut verified_upto = None;
            for (end, part) in checksums.parts(self.dir())?.into_iter().filter(|(end, _)| *end >= from) {
                // The next call resumes at a sequence number, so never stop between two parts that end at the same one.
                if bytes >= max_bytes && verified_upto.is_some_and(|upto| upto < end) {
                    return Ok(ScrubProgress { bytes, next: Some(end) });
                }

                bytes += match part {
                    Part::Tables(run) => self.is_intact(checksums, &run).map(|_| run.bytes)?,
                    Part::Checkpoint(checkpoint) => self.check_checkpoint(&checkpoint)?,
                };
                verified_upto = Some(end);
            }

            if let Err(error) = checksums.read(VALUES_FAMILY, ReadOptions::default())
                && !self.note_damage(&error)
            {
                return Err(self.error("check", &error));
            }
            Ok(ScrubProgress { bytes, next: None })
        })
    }

    /// Returns the damaged files that have been found since the database was opened and still exist.
    #[must_use]
    pub fn damage(&self) -> Damage {
        let mut damage = self.damaged_files.lock().clone();
        damage.retain(|file, _| self.dir().join(file).exists());
        damage
    }

    /// Runs `work` on a temporary hard-linked copy of the database.
    pub(super) fn with_checksums<T>(
        &self,
        work: impl FnOnce(&Checksums) -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        let _checking = self.checking.lock();
        let copy = self.dir().with_added_extension(COPY_EXTENSION);
        // Remove any copy that an earlier failure left behind.
        remove_copy(self.dir())?;
        RocksCheckpoint::new(&self.db)
            .and_then(|checkpoint| checkpoint.create_checkpoint_with_log_size(&copy, NEVER_FLUSH))
            .map_err(|error| self.error("check", &error))?;

        let result = Checksums::open(&copy).and_then(|checksums| work(&checksums));
        remove_copy(self.dir()).and(result)
    }

    /// Returns true if these tables can be read, and updates the list of damaged files. The result can also be false
    /// because of damage in a later table that RocksDB accesses during the read.
    pub(super) fn is_intact(&self, checksums: &Checksums, run: &Run) -> Result<bool, StoreError> {
        match checksums.read_tables(run) {
            Ok(()) => {
                self.damaged_files.lock().retain(|file, _| !run.files.contains(file));
                return Ok(true);
            }
            Err(error) if self.note_damage(&error) => {}
            Err(error) if error.kind() == ErrorKind::Corruption => self.add_damage(&run.files[0], error.as_ref()),
            Err(error) => return Err(self.error("check", &error)),
        }
        Ok(false)
    }

    /// Verifies a checkpoint and returns its size.
    fn check_checkpoint(&self, checkpoint: &Checkpoint) -> Result<u64, StoreError> {
        match checkpoint.verify() {
            Ok(()) => drop(self.damaged_files.lock().remove(&checkpoint.name())),
            Err(StoreError::Damaged { detail, .. }) => self.add_damage(&checkpoint.name(), &detail),
            Err(StoreError::DeviceFailed(error)) => self.add_damage(&checkpoint.name(), &error.to_string()),
            // The checkpoint was removed concurrently.
            Err(_) if checkpoint.bytes().is_err() => {}
            Err(error) => return Err(error),
        }
        Ok(checkpoint.bytes().unwrap_or(0))
    }

    /// Records the table that an error reports as damaged, and returns true if there is one. RocksDB only names the
    /// table in the error text.
    pub(super) fn note_damage(&self, error: &rocksdb::Error) -> bool {
        let text: &str = error.as_ref();
        let is_damage = error.kind() == ErrorKind::Corruption || text.contains(UNREADABLE);
        if !is_damage {
            return false;
        }

        let number = text.rsplit_once(".sst").and_then(|(before, _)| before.rsplit('/').next());
        let Some(number) = number else { return false };
        self.add_damage(&format!("{number}.sst"), text);
        true
    }

    fn add_damage(&self, file: &str, detail: &str) {
        if self.damaged_files.lock().insert(file.to_owned(), detail.to_owned()).is_none() {
            tracing::error!(file = %self.dir().join(file).display(), detail, "a file is damaged; {}", super::REPLACE);
        }
    }
}
