//! Detects that a change of leader leaves this node behind. It takes seconds until a fault makes a leader give way. A
//! node that served until then must not need as long again to report that it cannot follow the successor.

use std::sync::atomic::{AtomicU64, Ordering};

use crate::node::shared::{Leadership, Shared};
use crate::types::HANGS_AFTER;

/// How far this node has followed the changes of leader.
#[derive(Default)]
pub(crate) struct Succession {
    /// The newest term that is known to have begun, or to be about to. openraft does not report a term before it has
    /// saved the vote.
    newest_term: AtomicU64,
    /// The newest term whose leader has confirmed a read for this node.
    confirmed_term: AtomicU64,
}

impl Succession {
    /// Records that the leader of `term` has begun a transfer.
    pub(crate) fn note_transfer(&self, term: u64) {
        self.note_leader(term.saturating_add(1));
    }

    /// Records that `term` has a leader.
    pub(crate) fn note_leader(&self, term: u64) {
        self.newest_term.fetch_max(term, Ordering::Relaxed);
    }

    /// Records that the leader of `term` has confirmed a read, which shows that this node can reach it.
    pub(crate) fn note_confirmation(&self, term: u64) {
        self.confirmed_term.fetch_max(term, Ordering::Relaxed);
    }
}

/// Returns true if the leader is changing, and this node's disk or links keep it from following the next one.
pub(crate) fn is_left_behind(shared: &Shared) -> bool {
    if !shared.has_served.load(Ordering::Relaxed) {
        return false;
    }

    let Leadership { leader, term } = *shared.leadership.borrow();
    let is_newest_term = shared.succession.newest_term.load(Ordering::Relaxed) <= term;
    match leader {
        // Hearing from a new leader is not enough, because this node forwards writes over its own connection.
        Some(leader) if is_newest_term => {
            let is_new = shared.succession.confirmed_term.load(Ordering::Relaxed) < term;
            is_new && leader != shared.node && !shared.peer_reports.answered_last_poll(leader)
        }
        // The next leader is not known yet. This node must be able to save its vote and to hear from the winner.
        Some(_) | None => shared.sync_times.pending() >= HANGS_AFTER || !is_reached_by_majority(shared),
    }
}

/// Returns true if a majority of the voters have recently connected to this node.
pub(crate) fn is_reached_by_majority(shared: &Shared) -> bool {
    let voters: Vec<u64> = shared.published.newest().membership.voter_ids().collect();
    let reaches = |node: u64| node == shared.node || shared.peer_reports.is_reached_by(node);
    voters.iter().filter(|&&node| reaches(node)).count() * 2 > voters.len()
}
