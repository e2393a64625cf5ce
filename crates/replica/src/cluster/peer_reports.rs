//! The last report of each peer. Every node polls its peers about once a second for a report of their position, clock
//! and health, including which members they can reach. The status and the choice of a new leader rely on these.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use super::clock;
use crate::types::NodeReport;

/// A report that is older than this no longer describes the node's condition.
const RECENT: Duration = Duration::from_secs(5);
/// If a peer has not polled this node for this long, it is assumed to be unable to connect. Peers poll at
/// least every 2 seconds.
const UNREACHED_AFTER: Duration = Duration::from_millis(2_250);
/// A peer counts as unable to reach a member once this many of its reports in a row have said so. One report is not
/// enough, because the peers of a restarted node reconnect to it at different times.
const MIN_MISSES: u32 = 3;

/// The last report of one node.
#[derive(Debug, Clone)]
pub(crate) struct LastReport {
    pub report: NodeReport,
    /// The last record that this node had applied when it requested the report.
    pub own_seq: u64,
    /// The time at which the report was received.
    pub at: Instant,
    /// The running members that the node does not reach, with the number of consecutive reports that said so.
    misses: BTreeMap<u64, u32>,
}

impl LastReport {
    /// Returns the peer's wall clock minus this node's. The reported time is advanced by the report's age and compared
    /// with the current time, because this node's clock may have been corrected since the report.
    fn skew_ms(&self) -> i64 {
        let age_ms = i64::try_from(self.at.elapsed().as_millis()).unwrap_or(i64::MAX);
        self.report.status.wall_ms.saturating_add(age_ms).saturating_sub_unsigned(clock::wall().0)
    }

    /// Returns the running members that the node has been unable to work with for several seconds.
    pub(crate) fn unreachable_peers(&self) -> Vec<u64> {
        self.misses.iter().filter(|(_, count)| **count >= MIN_MISSES).map(|(&peer, _)| peer).collect()
    }
}

/// The last report of each peer.
#[derive(Default)]
pub(crate) struct PeerReports {
    /// The time of the first request to each peer.
    first_asked: Mutex<BTreeMap<u64, Instant>>,
    /// The time at which each peer last polled this node, which proves that the peer can connect to it.
    asked_by: Mutex<BTreeMap<u64, Instant>>,
    by_node: Mutex<BTreeMap<u64, LastReport>>,
}

impl PeerReports {
    /// Stores the report that a node has just sent.
    pub(crate) fn update(&self, node: u64, report: NodeReport, own_id: u64, own_seq: u64) {
        let mut running = self.live();
        running.insert(own_id);
        running.remove(&node);

        // Count the consecutive reports in which `node` says that it cannot reach each member. The count is dropped as
        // soon as it reaches that member again.
        let previous_misses = self.get(node).map_or_default(|last| last.misses);
        let misses = match &report.reaches {
            Some(reaches) => {
                let count = |peer: &u64| (*peer, previous_misses.get(peer).copied().unwrap_or(0).saturating_add(1));
                running.difference(reaches).map(count).collect()
            }
            None => previous_misses,
        };

        self.by_node.lock().insert(node, LastReport { report, own_seq, at: Instant::now(), misses });
    }

    /// Returns the last record that any peer is known to have applied.
    #[must_use]
    pub(crate) fn furthest(&self) -> u64 {
        self.by_node.lock().values().map(|last| last.report.status.applied_seq).max().unwrap_or(0)
    }

    /// Records that the given node has contacted this one.
    pub(crate) fn reached_by(&self, node: u64) {
        self.asked_by.lock().insert(node, Instant::now());
    }

    /// Returns true if the given node has contacted this one recently.
    #[must_use]
    pub(crate) fn is_reached_by(&self, node: u64) -> bool {
        let last_polls = self.asked_by.lock();
        last_polls.get(&node).is_some_and(|at| at.elapsed() < UNREACHED_AFTER)
    }

    /// Starts a poll of the given peers, and forgets nodes that are no longer members.
    pub(crate) fn begin_poll(&self, peers: &[u64]) {
        self.by_node.lock().retain(|node, _| peers.contains(node));
        let mut first_asked = self.first_asked.lock();
        first_asked.retain(|node, _| peers.contains(node));
        for &peer in peers {
            first_asked.entry(peer).or_insert_with(Instant::now);
        }
    }

    /// Returns the time of the first request to a peer.
    #[must_use]
    pub(crate) fn first_asked(&self, node: u64) -> Option<Instant> {
        self.first_asked.lock().get(&node).copied()
    }

    /// Returns the last report of a node.
    #[must_use]
    pub(crate) fn get(&self, node: u64) -> Option<LastReport> {
        self.by_node.lock().get(&node).cloned()
    }

    /// Returns true if a node has sent a report recently.
    #[must_use]
    pub(crate) fn is_live(&self, node: u64) -> bool {
        self.by_node.lock().get(&node).is_some_and(|last| last.at.elapsed() < RECENT)
    }

    /// Returns true if a node's last report is no older than the longest interval between two polls.
    #[must_use]
    pub(crate) fn answered_last_poll(&self, node: u64) -> bool {
        self.by_node.lock().get(&node).is_some_and(|last| last.at.elapsed() < UNREACHED_AFTER)
    }

    /// Returns the nodes that have sent a report recently.
    #[must_use]
    pub(crate) fn live(&self) -> BTreeSet<u64> {
        self.by_node.lock().iter().filter(|(_, last)| last.at.elapsed() < RECENT).map(|(&node, _)| node).collect()
    }

    /// Returns a node's last report. If that is no longer recent, only lasting facts such as its version are kept. If
    /// the node has never responded, the report is empty.
    #[must_use]
    pub(crate) fn current(&self, node: u64) -> NodeReport {
        match self.by_node.lock().get(&node) {
            Some(last) if last.at.elapsed() < RECENT => last.report.clone(),
            Some(last) => last.report.lasting_facts(),
            None => NodeReport::default(),
        }
    }

    /// Returns a node's recently reported wall clock minus this node's, in milliseconds.
    #[must_use]
    pub(crate) fn skew_ms(&self, node: u64) -> Option<i64> {
        self.by_node.lock().get(&node).filter(|last| last.at.elapsed() < RECENT).map(LastReport::skew_ms)
    }

    /// Returns the largest difference between another node's wall clock and this one's, in milliseconds.
    #[must_use]
    pub(crate) fn largest_skew_ms(&self) -> u64 {
        let reports = self.by_node.lock();
        let recent = reports.values().filter(|last| last.at.elapsed() < RECENT);
        recent.map(|last| last.skew_ms().unsigned_abs()).max().unwrap_or(0)
    }
}
