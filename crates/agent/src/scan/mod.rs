//! Finds new data in the watched files. A scan has no side effects: it only produces state changes (steps) to be
//! written to the spool. `docs/contributing/agent.md` defines the terms, and follows one byte through the agent.

mod contents;
mod decision;
mod growth;
pub(crate) mod history;
mod links;
mod listings;
mod lookup;
pub(crate) mod missing;
mod names;
mod new_files;
mod notices;
mod observations;
pub(crate) mod result;
pub(crate) mod tailer;
mod tracked_files;
pub(crate) mod usage_log;
mod walk;

/// Maximum size of a report in a request, in bytes; several fit into the largest request that a node accepts.
pub(crate) const MAX_REPORT_BYTES: u64 = 192 << 10;
/// Maximum number of rows in a report; the cluster accepts twice as many.
pub(crate) const MAX_REPORT_ROWS: usize = 5_000;
