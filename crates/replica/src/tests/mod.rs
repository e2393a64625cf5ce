//! Tests that need real files, sockets or several nodes. Unit tests of a single file are at the end of that file.

mod age;
mod as_of;
mod cluster;
mod durability;
mod encoding;
pub(crate) mod fixture;
mod log;
pub(crate) mod mixed_records;
mod partitions;
mod peers;
mod released;
mod store;
mod tasks;
