//! Finds new data in the watched files. A scan does not change the counted offsets itself. It returns state changes
//! (*steps*), which take effect once they are in the agent's state file (the *spool*).
//!
//! Start with `tailer`, which runs a scan. `docs/contributing/agent.md` defines the terms, and follows one byte through
//! the agent.

pub(crate) mod archives;
mod contents;
mod decision;
mod edits;
mod existing;
mod families;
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
mod periods;
pub(crate) mod result;
mod rotations;
pub(crate) mod tailer;
mod tracked_files;
mod unreadable;
pub(crate) mod usage_log;
mod walk;

/// Maximum size of a report in a request, in bytes; several fit into the largest request that a node accepts.
pub(crate) const MAX_REPORT_BYTES: u64 = 192 << 10;
/// Maximum number of rows in a report; the cluster accepts twice as many.
pub(crate) const MAX_REPORT_ROWS: usize = 5_000;
