//! Provides the RocksDB library to the linker. The build script does all of the work, so this crate has no code.
//!
//! A package must depend on this crate if one of its programs or tests links the replica. Otherwise, the linker cannot find
//! `-lrocksdb`. Libraries list it only as a dev-dependency. They are then compiled at the same time as RocksDB, and are not
//! compiled again when another build of RocksDB is selected.
