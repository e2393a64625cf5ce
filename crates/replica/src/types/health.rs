//! The health reports that nodes exchange. These types are sent to peers, so their layout must not change.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// A disk hangs when a sync has taken this long: four times the slowest that a cluster works with.
const HANGS_AFTER: Duration = Duration::from_secs(2);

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

/// What hinders a node. It is a message between peers, so it cannot change.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Obstacles {
    /// Whether it has a leader, but gets no writes through.
    pub is_busy: bool,
    /// The names of peers whose lookups fail or are slow.
    pub lookups: Vec<LookupProblem>,
    /// Whether its disk has room for the journal.
    pub room: Room,
}

/// A peer's host name whose lookup fails or is slow. It is a message between peers, so it cannot change.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LookupProblem {
    pub host: String,
    /// What is wrong, for people.
    pub error: String,
    /// Whether the node has an address for it nevertheless.
    pub has_address: bool,
}
