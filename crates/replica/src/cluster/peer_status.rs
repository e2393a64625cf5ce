//! The last known status of the other nodes: their applied position, build and wall clock.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use super::clock;
use crate::peers::messages::{Build, Disk, PeerStatus};
use crate::types::NodeHealth;

/// A status that is older than this is ignored.
const RECENT: Duration = Duration::from_secs(5);

/// The last status of one node.
#[derive(Debug, Clone)]
pub(crate) struct LastStatus {
    /// The reported status.
    pub status: PeerStatus,
    /// The build that the node runs.
    pub build: Option<Build>,
    /// The node's health, if its version reports it.
    pub health: Option<NodeHealth>,
    /// The last record that this node had applied when it requested the status.
    pub own_seq: u64,
    /// The time at which the status was received.
    pub at: Instant,
    /// The node's wall clock minus this node's, in milliseconds.
    pub skew_ms: i64,
}

/// The last status of each peer.
#[derive(Default)]
pub(crate) struct PeerStatuses {
    /// The time of the first status request to each peer.
    first_asked: Mutex<BTreeMap<u64, Instant>>,
    /// The time at which each peer last requested this node's status, which proves that the peer can connect to this
    /// node.
    asked_by: Mutex<BTreeMap<u64, Instant>>,
    by_node: Mutex<BTreeMap<u64, LastStatus>>,
    /// The disk usage that this node reports to its peers.
    own_disk: Mutex<Option<Disk>>,
}

impl PeerStatuses {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<u64, LastStatus>> {
        self.by_node.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Stores the status that a node has just reported.
    pub(crate) fn update(
        &self,
        node: u64,
        status: PeerStatus,
        build: Option<Build>,
        health: Option<NodeHealth>,
        own_seq: u64,
    ) {
        let ours = i64::try_from(clock::wall().0).unwrap_or(i64::MAX);
        let skew_ms = status.wall_ms.saturating_sub(ours);
        self.lock().insert(node, LastStatus { status, build, health, own_seq, at: Instant::now(), skew_ms });
    }

    /// Returns the last record that any peer is known to have applied.
    #[must_use]
    pub(crate) fn furthest(&self) -> u64 {
        self.lock().values().map(|heard| heard.status.applied_seq).max().unwrap_or(0)
    }

    /// Measures the file system of one of this node's directories.
    pub(crate) fn measure_disk(&self, dir: &Path) {
        let disk = rustix::fs::statvfs(dir).ok().map(|disk| Disk {
            free_bytes: disk.f_bavail.saturating_mul(disk.f_frsize),
            total_bytes: disk.f_blocks.saturating_mul(disk.f_frsize),
        });
        *self.own_disk.lock().unwrap_or_else(PoisonError::into_inner) = disk;
    }

    /// This node's disk, as it was last measured.
    #[must_use]
    pub(crate) fn own_disk(&self) -> Option<Disk> {
        *self.own_disk.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records that the given node has contacted this one.
    pub(crate) fn reached_by(&self, node: u64) {
        self.asked_by.lock().unwrap_or_else(PoisonError::into_inner).insert(node, Instant::now());
    }

    /// Returns true if the given node has contacted this one within the given time.
    #[must_use]
    pub(crate) fn is_reached_by(&self, node: u64, within: Duration) -> bool {
        let asked = self.asked_by.lock().unwrap_or_else(PoisonError::into_inner);
        asked.get(&node).is_some_and(|at| at.elapsed() < within)
    }

    /// Starts a poll of the given peers, and forgets nodes that are no longer members.
    pub(crate) fn begin_poll(&self, peers: &[u64]) {
        self.lock().retain(|node, _| peers.contains(node));
        let mut first_asked = self.first_asked.lock().unwrap_or_else(PoisonError::into_inner);
        first_asked.retain(|node, _| peers.contains(node));
        for &peer in peers {
            first_asked.entry(peer).or_insert_with(Instant::now);
        }
    }

    /// Returns the time of the first status request to a peer.
    #[must_use]
    pub(crate) fn first_asked(&self, node: u64) -> Option<Instant> {
        self.first_asked.lock().unwrap_or_else(PoisonError::into_inner).get(&node).copied()
    }

    /// Returns the last status of a node.
    #[must_use]
    pub(crate) fn get(&self, node: u64) -> Option<LastStatus> {
        self.lock().get(&node).cloned()
    }

    /// Returns true if a node reported its status recently.
    #[must_use]
    pub(crate) fn is_live(&self, node: u64) -> bool {
        self.lock().get(&node).is_some_and(|heard| heard.at.elapsed() < RECENT)
    }

    /// Returns the nodes that reported their status recently.
    #[must_use]
    pub(crate) fn live(&self) -> BTreeSet<u64> {
        self.lock().iter().filter(|(_, heard)| heard.at.elapsed() < RECENT).map(|(&node, _)| node).collect()
    }

    /// Returns a node's recently reported health.
    #[must_use]
    pub(crate) fn health(&self, node: u64) -> Option<NodeHealth> {
        self.lock().get(&node).filter(|heard| heard.at.elapsed() < RECENT)?.health.clone()
    }

    /// Returns a node's recently reported wall clock minus this node's, in milliseconds.
    #[must_use]
    pub(crate) fn skew_ms(&self, node: u64) -> Option<i64> {
        self.lock().get(&node).filter(|heard| heard.at.elapsed() < RECENT).map(|heard| heard.skew_ms)
    }

    /// Returns the largest difference between another node's wall clock and this one's, in milliseconds.
    #[must_use]
    pub(crate) fn largest_skew_ms(&self) -> u64 {
        let heard = self.lock();
        heard
            .values()
            .filter(|heard| heard.at.elapsed() < RECENT)
            .map(|heard| heard.skew_ms.unsigned_abs())
            .max()
            .unwrap_or(0)
    }
}
