//! The replicated log. Any node accepts intents, and every node applies the committed ones, which produces records.
//! This is the only crate that uses openraft and RocksDB.
//!
//! [`quartermaster_core::domain`] defines intents, batches, stamps and records, and says where the other terms of the
//! rules are defined. This crate's own terms are defined in `apply`, `cluster`, `log`, `peers` and `store`.
//!
//! The modules form three layers:
//!
//! - `node` starts and stops a replica and connects its parts. [`Replica`] is the interface for other crates.
//! - `write`, `read`, `apply` and `cluster` are the tasks of a running replica. They reach each other through
//!   `node::shared::Shared`.
//! - `log`, `peers`, `store`, `metrics`, `types` and `host` import nothing from the layers above them.
//!
//! `docs/contributing/architecture.md` has a diagram of the tasks, threads and channels.

pub mod apply;
mod cluster;
mod host;
pub mod log;
pub mod metrics;
mod node;
pub mod peers;
mod read;
pub mod store;
#[cfg(test)]
mod tests;
pub mod types;
mod write;

pub use apply::backup::BackupFiles;
pub use apply::flusher::FlushPolicy;
pub use apply::rules_mark::RulesObserver;
pub use cluster::calendar::next_calendar;
pub use cluster::timing::Timing;
pub use host::resume_panic;
pub use node::handle::Cluster;
pub use node::obstacles::addresses::recall_addresses;
pub use node::replica::Replica;
pub use node::start::{Options, StartError, create};
pub use node::stats::Stats;
pub use node::status::{MemberStatus, Status};
pub use node::{in_memory, offline};
pub use read::as_of;
pub use read::published_state::Readers;
pub use read::view::View;
pub use types::{CertificateStatus, Consistency, NodeReport, Page, PageBack, Phase, ShortPast, Unavailable, Validity};
pub use write::reply::Reply;
pub use write::rules_version::{check_rules_version, needs_upgrade};

/// Discards a result that does not matter, such as that of a send whose receiver may be gone.
fn ignore<T>(_result: T) {}
