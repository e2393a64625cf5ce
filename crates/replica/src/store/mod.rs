//! Storage on disk. This is the only module that uses RocksDB. It stores bytes by index or sequence number, and does
//! not interpret them, except to compute the digests that `record_block` omits.
//!
//! A node has a write-ahead log and two RocksDB databases:
//!
//! - The write-ahead log (`Wal`) is synced with every group commit, and holds the newest entries of the Raft log.
//! - The `log` database (`LogDb`) holds older entries and a few named values, such as the vote.
//! - The `state` database (`StateDb`) is written after the other two, and only a flush makes it durable.
//!
//! A *row* is a journal record as the `state` database stores it, preceded by the journal's digest after that record.
//! Audit rows and bulk rows are its two *retention classes*. They share one sequence of numbers, but have separate
//! *tables*, which are RocksDB's data files. A *merge* (or compaction) rewrites several tables as one.
//!
//! A *snapshot* is a copy of the whole `state` database, for example for a follower that is too far behind for the log.

mod ballast;
mod checkpoint;
mod checksums;
mod compaction;
mod deletion;
mod error;
mod log_db;
mod read;
mod record_block;
mod replacement;
mod room;
mod snapshot_space;
pub(crate) mod state_db;
mod tables;
mod tuning;
mod wal;

pub(crate) use ballast::Ballast;
pub use checksums::{Damage, ScrubProgress};
pub use error::{REPLACE, StoreError};
pub use log_db::{LogBatch, LogDb};
pub(crate) use snapshot_space::bytes_held_by;
pub use state_db::{Checkpoint, CheckpointChunks, CheckpointWriter, Retention, Row, StateDb, StoredRow};
pub use tuning::Sizes;
pub use wal::{Shape, Wal};
