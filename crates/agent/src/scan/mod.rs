//! Finds new data in the watched files. A scan does not change the counted offsets itself. It returns steps, which take
//! effect once they are in the spool.
//!
//! Each scan begins with the *walk*, which lists the watched files. A *tracked* file has a [mark](crate::files). The
//! mark of a file that was truncated or deleted is remembered as a *content*, so that its copies do not count again. A
//! new file's *original* is the counted file or content that it shares bytes with, and to *look up* a file is to search
//! for its original. A file's *origin* is the first path that it had, under which its bytes are reported even after a
//! rename. Its *existing part* is what it held before its watch started.
//!
//! An *archive* is a compressed rotated file. The rotated files and archives that are named after a log are the
//! *members* of its *family*.
//!
//! Start with `tailer`, which runs a scan. `docs/contributing/agent.md` follows one byte through the agent.

pub(crate) mod archives;
mod beginnings;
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
pub(crate) mod names;
mod new_archives;
mod new_files;
mod notices;
mod observations;
mod periods;
pub(crate) mod result;
mod rotations;
pub(crate) mod tailer;
mod tracked_files;
mod unreadable;
mod unreported;
pub(crate) mod usage_log;
pub(crate) mod walk;

/// Maximum size of a report in a request, in bytes; several fit into the largest request that a node accepts.
pub(crate) const MAX_REPORT_BYTES: u64 = 192 << 10;
/// Maximum number of rows in a report; the cluster accepts twice as many.
pub(crate) const MAX_REPORT_ROWS: usize = 5_000;
