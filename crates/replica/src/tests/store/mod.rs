//! Tests of the write-ahead log and the two databases.

mod compaction;
mod log_db;
mod state_db;
mod wal;
