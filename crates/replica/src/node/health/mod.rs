//! A node's health as reported to its peers and its operator: whether it can commit writes, and the state of its disk
//! and files.

pub(crate) mod commits;
pub(crate) mod handover;

use super::shared::Shared;
use super::stats;
use crate::types::NodeHealth;

/// Maximum number of damaged files listed by name.
const MAX_NAMED_FILES: usize = 10;

impl NodeHealth {
    /// Returns this node's health without accessing the disk.
    pub(crate) fn own(shared: &Shared) -> NodeHealth {
        let findings = shared.maintenance.findings().clone();
        NodeHealth {
            takes_writes: stats::quorum_lost(shared).is_none() && !shared.busy.get(),
            reaches: shared.peer_statuses.live(),
            sync: shared.sync_times.average(),
            pending_sync: shared.sync_times.pending(),
            damaged_files: findings.damage.into_keys().take(MAX_NAMED_FILES).collect(),
            snapshot_errors: shared.peers.snapshot_errors(),
            short_past: findings.short_past,
        }
    }
}
