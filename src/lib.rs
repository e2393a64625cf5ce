//! Quartermaster: a replicated license master.
//!
//! [`client`] (`quartermaster::client`) is what this crate offers to other programs. Everything else is internal and
//! may change in any release. `docs/architecture.md` lists which module may import which.

/// The slave agent: measures what is appended to files and reports each byte exactly once.
pub mod agent;
/// The HTTP APIs (dialects) that the server speaks: its own and those of other products.
pub mod api;
/// Evidence for others: true-up reports and signed positions of the journal.
pub mod audit;
/// Authentication and authorization: passwords, tokens, lock-out, rights.
pub mod auth;
/// Backup files: written, read back, loaded on trial.
pub mod backup;
/// The load generator, for Quartermaster and for etcd as its comparison.
pub mod bench;
/// The command line: one file for each group of commands.
pub mod cli;
/// The HTTP client for other programs: fails over between nodes and never applies a write twice.
pub mod client;
/// Binary encoding and decoding; the only module that uses bincode.
pub mod codec;
/// A node's configuration: defaults, file, environment, flags.
pub mod config;
/// The web console.
pub mod console;
/// Comma-separated values that are safe in spreadsheets.
pub mod csv;
/// The licensing rules: pure functions over the replicated state.
pub mod domain;
/// A cluster's health in words.
mod health;
/// The HTTP server: listeners, TLS, limits, health and metrics endpoints; the only module that uses warp.
pub mod http;
/// A node's identity: the cluster's certificate authority, certificates, join tickets.
pub mod identity;
/// The table of all metrics: name, kind and help text.
pub mod metrics;
/// Starts and stops a node's components.
pub mod node;
/// Views for read requests: pure functions over state and records.
pub mod projection;
/// Replication: one Raft log, requests accepted by any node; the only module that uses openraft.
pub mod replica;
/// License documents: parsing, verification and signing.
pub mod signing;
/// Time spans as people write and read them.
mod span;
/// Storage on disk; the only module that uses RocksDB.
pub mod store;
/// Text that people bring: byte-order marks and encodings.
pub mod text;
