//! Settings of the two RocksDB databases, and their size metrics.

use rocksdb::{BlockBasedOptions, ColumnFamily, DB, DBCompressionType, DBRecoveryMode, LogLevel, Options};

use crate::host;

/// Size of one memtable. It is small, because its contents must be reread during crash recovery.
const WRITE_BUFFER_BYTES: usize = 16 << 20;
/// Maximum number of memtables waiting for a flush before writers are stalled.
const MAX_WRITE_BUFFERS: i32 = 4;
/// Maximum size of RocksDB's own write-ahead log in the `log` database, for the same reason.
const WAL_BYTES: u64 = 64 << 20;
/// Maximum size of one file of RocksDB's text log. Nothing else rotates it.
const TEXT_LOG_BYTES: usize = 1 << 20;
/// Number of text log files that are kept.
const TEXT_LOGS: usize = 2;
/// RocksDB's manifest is rewritten at this size, or at six times the size of a fresh one. Each flush appends to it, and
/// by default it grows to 1 GB.
const MANIFEST_BYTES: usize = 256 << 10;
/// Maximum number of open files per database. This is far below the usual per-process limit of 1,024.
const MAX_OPEN_FILES: i32 = 256;
/// Bits per key in a table's Bloom filter, which gives a false positive rate of 1%.
const FILTER_BITS: f64 = 10.0;
/// Number of flush and compaction threads per database. It is low because a node shares its cores with its clients.
const BACKGROUND_JOBS: i32 = 2;
/// Number of bytes of rows that are compressed together. Reports repeat each other's names, so they compress better
/// than with the default of 4 KiB.
const ROW_BLOCK_BYTES: usize = 16 << 10;
/// RocksDB's default number of levels.
const LEVELS: usize = 7;

/// Size of a database, for the metrics.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Sizes {
    /// Bytes of the tables on disk.
    pub tables: u64,
    /// The number of tables.
    pub files: u64,
    /// Bytes of the memtables.
    pub memory: u64,
    /// Bytes that are waiting for compaction.
    pub compaction: u64,
    /// 1 while RocksDB has stopped writes, otherwise 0.
    pub stopped: u64,
}

impl Sizes {
    /// Reads the sizes of a database with these column families.
    pub(super) fn of(db: &DB, families: &[&ColumnFamily]) -> Sizes {
        let read = |name: &str| {
            families.iter().filter_map(|family| db.property_int_value_cf(family, name).ok().flatten()).sum::<u64>()
        };
        Sizes {
            tables: read("rocksdb.total-sst-files-size"),
            files: (0..LEVELS).map(|level| read(&format!("rocksdb.num-files-at-level{level}"))).sum(),
            memory: read("rocksdb.cur-size-all-mem-tables"),
            compaction: read("rocksdb.estimate-pending-compaction-bytes"),
            stopped: read("rocksdb.is-write-stopped").min(1),
        }
    }
}

fn table_options() -> BlockBasedOptions {
    let mut options = BlockBasedOptions::default();
    options.set_bloom_filter(FILTER_BITS, false);
    options.set_format_version(6);
    options
}

fn common(create: bool) -> Options {
    let mut options = Options::default();
    options.create_if_missing(create);
    options.set_error_if_exists(create);
    options.set_block_based_table_factory(&table_options());

    options.set_write_buffer_size(WRITE_BUFFER_BYTES);
    options.set_max_write_buffer_number(MAX_WRITE_BUFFERS);
    options.set_max_background_jobs(BACKGROUND_JOBS);
    options.set_disable_auto_compactions(!host::allows_background_work());

    options.set_max_open_files(MAX_OPEN_FILES);
    // Each of the 16 default threads reserves 64 MB of address space, which may be limited.
    options.set_max_file_opening_threads(1);

    options.set_max_log_file_size(TEXT_LOG_BYTES);
    options.set_keep_log_file_num(TEXT_LOGS);
    options.set_max_manifest_file_size(MANIFEST_BYTES);
    options.set_log_level(LogLevel::Warn);

    // RocksDB would preallocate over 20 MB when it opens the log, and as much as a merge reads even if most of that is
    // dropped. Either could fill the disk. The rocksdb crate has no setter for this option.
    options.get_options_from_string("allow_fallocate=false").expect("RocksDB knows this option")
}

/// Options of the `log` database. A damaged record in RocksDB's write-ahead log is an error. A truncated tail is
/// accepted here, because recovery compares the database with our own write-ahead log.
pub(super) fn log(create: bool) -> Options {
    let mut options = common(create);
    options.create_missing_column_families(true);
    options.set_wal_recovery_mode(DBRecoveryMode::TolerateCorruptedTailRecords);
    options.set_max_total_wal_size(WAL_BYTES);
    options.set_compression_type(DBCompressionType::None);
    options
}

/// Options of the `state` database. It has no write-ahead log, so there is nothing to recover. Its column families are
/// flushed together or not at all.
pub(super) fn state(create: bool) -> Options {
    let mut options = common(create);
    options.set_atomic_flush(true);
    options.create_missing_column_families(true);
    // With compression, a report takes 22 bytes instead of 67, at a cost of 2% of CPU time.
    options.set_compression_type(DBCompressionType::Lz4);
    options
}

/// Options of the column families that hold rows. They are only compacted by [`super::StateDb::compact`].
pub(super) fn rows(create: bool) -> Options {
    let mut tables = table_options();
    tables.set_block_size(ROW_BLOCK_BYTES);

    let mut options = state(create);
    options.set_block_based_table_factory(&tables);
    options.set_disable_auto_compactions(true);
    options
}
