//! Detects that a change of leader leaves this node behind. It takes seconds until a fault makes a leader give way. A
//! node that served until then must not need as long again to report that it cannot follow the successor.

use std::sync::atomic::{AtomicU64, Ordering};

use crate::node::shared::{Leadership, Shared};
use crate::types::HANGS_AFTER;

/// The newest term that is known to have begun, or to be about to. openraft does not report a term before it has saved
/// the vote.
#[derive(Default)]
pub(crate) struct Succession(AtomicU64);

impl Succession {
    /// Records that the leader of `term` has begun a transfer.
    pub(crate) fn note_transfer(&self, term: u64) {
        self.note_leader(term.saturating_add(1));
    }

    /// Records that `term` has a leader.
    pub(crate) fn note_leader(&self, term: u64) {
        self.0.fetch_max(term, Ordering::Relaxed);
    }
}

/// Returns true if this node is between two leaders, and its disk or its links keep it from following the next one.
pub(crate) fn is_left_behind(shared: &Shared) -> bool {
    let Leadership { leader, term } = *shared.leadership.borrow();
    let has_leader = leader.is_some() && shared.succession.0.load(Ordering::Relaxed) <= term;
    if has_leader || !shared.has_served.load(Ordering::Relaxed) {
        return false;
    }

    shared.sync_times.pending() >= HANGS_AFTER || !is_reached_by_majority(shared)
}

/// Returns true if a majority of the voters have recently connected to this node.
pub(crate) fn is_reached_by_majority(shared: &Shared) -> bool {
    let voters: Vec<u64> = shared.published.newest().membership.voter_ids().collect();
    let reaches = |node: u64| node == shared.node || shared.peer_reports.is_reached_by(node);
    voters.iter().filter(|&&node| reaches(node)).count() * 2 > voters.len()
}
