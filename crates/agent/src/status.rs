//! The summary that `agent status` shows.

use std::path::Path;

use crate::error::AgentError;
use crate::spool;
use crate::spool::disk::Disk;
use crate::spool::kept::Kept;

/// A summary of an agent's state directory.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize)]
pub struct AgentStatus {
    /// The slave's GUID.
    pub slave: String,
    /// The slave's current epoch.
    pub epoch: String,
    /// The sequence of the next report.
    pub next_sequence: u64,
    /// How many files are tracked.
    pub files: usize,
    /// Reports that are not yet acknowledged.
    pub pending_reports: usize,
    /// Bytes that are measured but not yet acknowledged.
    pub pending_bytes: u64,
    /// Bytes that the cluster has counted since the spool was created.
    pub counted_bytes: u64,
    /// Bytes that the cluster will never count.
    pub set_aside_bytes: u64,
    /// Counted reports that are kept, because no backup of the cluster covers them yet.
    pub kept_reports: usize,
    /// The bytes in these reports.
    pub kept_bytes: u64,
}

/// Reads the summary of a state directory; works while an agent uses it.
///
/// # Errors
/// Fails if there is no spool, or it is damaged.
pub fn status(state_dir: &Path) -> Result<AgentStatus, AgentError> {
    let disk = Disk::new(state_dir);
    let state = spool::peek(&disk)?
        .ok_or_else(|| AgentError::new(format!("no agent spool found in {}", state_dir.display())))?;
    let (kept_reports, kept_bytes) = Kept::open(disk, 0, 0).totals();
    Ok(AgentStatus {
        kept_reports,
        kept_bytes,
        next_sequence: state.next,
        files: state.files.iter().filter(|(id, tracked)| !id.is_content() && tracked.gone_ms.is_none()).count(),
        pending_reports: state.slaves().map(|(_, slave)| slave.sealed.len() + usize::from(slave.open.is_some())).sum(),
        pending_bytes: state.pending_bytes(),
        counted_bytes: state.slaves().map(|(_, slave)| slave.counted_bytes).sum(),
        set_aside_bytes: state.slaves().map(|(_, slave)| slave.set_aside_bytes).sum(),
        slave: state.slave,
        epoch: state.epoch,
    })
}
