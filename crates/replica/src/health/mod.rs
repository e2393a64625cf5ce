//! A node's health, as it tells its peers and its operator: whether it commits, and how its disk and its files are.

pub(crate) mod commits;
pub(crate) mod handover;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::shared::Shared;
use super::stats;

/// A disk hangs when a sync has taken this long: four times the slowest that a cluster works with.
const HANGS_AFTER: Duration = Duration::from_secs(2);
/// The most damaged files that are named.
const NAMED_FILES: usize = 10;

/// What a node says about itself. It is a message between peers, so it cannot change.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeHealth {
    /// Whether a majority confirms its leader and commits, and it is not busy.
    pub takes_writes: bool,
    /// The peers that answer it.
    pub reaches: BTreeSet<u64>,
    /// The average time of its last syncs; `None` before the first.
    pub sync: Option<Duration>,
    /// How long the sync that is under way has taken.
    pub pending_sync: Duration,
    /// The names of its first damaged files.
    pub damaged_files: Vec<String>,
    /// As the leader: the peers that need a snapshot and did not get it, and why.
    pub snapshot_errors: BTreeMap<u64, String>,
    /// Whether it keeps fewer days than is set.
    pub short_past: Option<ShortPast>,
}

/// Whether a node's disk has room for its journal. It is a message between peers, so it cannot change.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Room {
    /// Present if the retention does not fit the disk.
    pub fills_up: Option<FillsUp>,
    /// Whether a merge of tables waits for room.
    pub skips_merges: bool,
    /// Whether its [`ShortPast`] is the result of a full disk.
    pub dropped_for_room: bool,
}

/// When a disk is full, at the journal's recent growth.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct FillsUp {
    /// The whole days until then.
    pub days_left: u32,
    /// That growth.
    pub bytes_per_day: u64,
    /// Whether the node then drops its oldest usage records and goes on. Otherwise it stops.
    pub drops_records: bool,
}

/// A node has dropped days that its retention would still keep.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShortPast {
    /// How many closed days it has.
    pub days: u32,
    /// How much of the limit on bytes is taken by audit records, which are never dropped.
    pub audit_bytes: u64,
}

impl NodeHealth {
    /// This node's health. Does not touch the disk.
    pub(crate) fn own(shared: &Shared) -> NodeHealth {
        let findings = shared.upkeep.findings().clone();
        NodeHealth {
            takes_writes: stats::quorum_lost(shared).is_none() && !shared.busy.get(),
            reaches: shared.peer_statuses.live(),
            sync: shared.sync_times.average(),
            pending_sync: shared.sync_times.pending(),
            damaged_files: findings.damage.into_keys().take(NAMED_FILES).collect(),
            snapshot_errors: shared.peers.snapshot_errors(),
            short_past: findings.short_past,
        }
    }

    /// How long its disk has been hanging; `None` while it does not.
    #[must_use]
    pub fn disk_hangs(&self) -> Option<Duration> {
        Some(self.pending_sync).filter(|pending| *pending >= HANGS_AFTER)
    }

    /// Whether it could win an election among these voters.
    #[must_use]
    pub fn reaches_majority(&self, own: u64, voters: &BTreeSet<u64>) -> bool {
        voters.iter().filter(|voter| **voter == own || self.reaches.contains(voter)).count() * 2 > voters.len()
    }
}
