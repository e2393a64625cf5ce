//! Chooses the voter to which a leader transfers leadership.
//!
//! A leader accepts no writes once it has begun a transfer. Unless it is stopping, it therefore only transfers to a
//! voter that can win the election.

use std::collections::BTreeSet;
use std::time::Duration;

use openraft::Instant as _;
use openraft::async_runtime::WatchReceiver as _;
use tokio::time::Instant;

use crate::ignore;
use crate::node::health::commits;
use crate::node::report;
use crate::node::shared::{Leadership, Raft, Shared};
use crate::types::NodeReport;

/// Timeout for a successor's report. It allows for a new connection to a distant node.
const REPORT_TIMEOUT: Duration = Duration::from_secs(2);

/// The reason why a leader gives up leadership.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Reason {
    Stopping,
    /// A majority cannot connect to the leader.
    Unreachable,
    /// An operator is removing the leader.
    Removed,
    /// The leader's disk hangs, or its files are damaged.
    Faulty,
}

/// What the leader knows about another live voter.
#[derive(Debug, Clone, Copy, Default)]
struct Candidate {
    node: u64,
    /// True if it reaches too few voters to win an election.
    is_cut_off: bool,
    is_lagging: bool,
    has_damaged_files: bool,
    reaches_leader: bool,
}

/// A transfer by a leader that is not stopping.
#[cfg(test)]
#[derive(Debug)]
pub(crate) struct Transfer {
    pub at: Instant,
    pub successor: u64,
    pub voters: BTreeSet<u64>,
}

/// Returns the best successor that can win an election now, or `None` if there is none. This writes a log entry to find
/// out which voters are up to date.
pub(crate) async fn find(shared: &Shared, raft: &Raft, reason: Reason) -> Option<u64> {
    // The probe below writes a log entry. Skip it if no voter would be suitable even if all were up to date.
    let voters = voters(shared);
    choose(shared, raft, reason, &voters)?;

    // An election needs a majority of nodes with working disks.
    let choose_if_electable = |synced: &BTreeSet<u64>| {
        let has_majority = voters.intersection(synced).count() * 2 > voters.len();
        if !has_majority {
            return None;
        }
        choose(shared, raft, reason, synced)
    };
    let synced = commits::probe(raft, |synced| choose_if_electable(synced).is_some()).await?;
    let successor = choose_if_electable(&synced)?;
    reaches_majority(shared, successor).await.then_some(successor)
}

/// Returns the best successor for a leader that cannot wait for a log entry. Returns `None` on a follower.
pub(crate) fn choose_for_shutdown(shared: &Shared, raft: &Raft) -> Option<u64> {
    let applied = shared.published.newest().index();
    choose(shared, raft, Reason::Stopping, &commits::synced(raft, applied)?)
}

/// Asks a voter whether it reaches a majority. Its last report may predate the loss of a node.
pub(crate) async fn reaches_majority(shared: &Shared, node: u64) -> bool {
    let report = shared.peers.report(node, Instant::now() + REPORT_TIMEOUT).await;
    report.is_some_and(|report| !is_cut_off(shared, node, &report))
}

/// Begins a transfer. If the successor does not take over, the `election` module lets this node campaign again.
pub(crate) async fn transfer(shared: &Shared, raft: &Raft, successor: u64) {
    tracing::debug!(node = shared.node, successor, "transferring leadership");
    #[cfg(test)]
    if shared.leads() && shared.phase.borrow().runs() {
        let transfer = Transfer { at: Instant::now(), successor, voters: voters(shared) };
        shared.transfers.lock().push(transfer);
    }

    let Leadership { leader, term } = *shared.leadership.borrow();
    if leader == Some(shared.node) {
        shared.succession.note_transfer(term);
    }
    // This only fails if openraft has stopped, which ends the node.
    ignore(raft.trigger().transfer_leader(successor).await);
}

/// Returns the best successor, or `None` if no voter is suitable. `synced` has the members whose logs are up to date.
fn choose(shared: &Shared, raft: &Raft, reason: Reason, synced: &BTreeSet<u64>) -> Option<u64> {
    let describe = |node: u64| {
        let report = shared.peer_reports.current(node);
        Candidate {
            node,
            is_cut_off: is_cut_off(shared, node, &report),
            is_lagging: !synced.contains(&node),
            has_damaged_files: !report.damaged_files.is_empty(),
            reaches_leader: shared.peer_reports.is_reached_by(node),
        }
    };

    let live = voters(shared).into_iter().filter(|&node| node != shared.node && is_live(shared, raft, node));
    best(shared.node, reason, live.map(describe))
}

fn voters(shared: &Shared) -> BTreeSet<u64> {
    shared.published.newest().membership.voter_ids().collect()
}

/// Returns true if a node's report shows that it would get too few votes. A voter whose disk hangs cannot save a vote.
fn is_cut_off(shared: &Shared, node: u64, report: &NodeReport) -> bool {
    let hangs = |voter: u64| {
        let report = if voter == shared.node { report::own(shared) } else { shared.peer_reports.current(voter) };
        report.disk_hangs().is_some()
    };

    let voters = voters(shared);
    let votes = voters.iter().filter(|&&voter| voter == node || (report.may_reach(voter) && !hangs(voter)));
    votes.count() * 2 <= voters.len()
}

/// Returns the candidate with the least serious flaws, if it is good enough for `reason`.
fn best(leader: u64, reason: Reason, candidates: impl IntoIterator<Item = Candidate>) -> Option<u64> {
    let best = candidates.into_iter().min_by_key(|candidate| {
        // If most nodes cannot connect to this leader, one that can may be behind the same firewall. It would then be
        // just as unreachable as a leader.
        let may_share_firewall = reason == Reason::Unreachable && candidate.reaches_leader;
        // Among equal candidates, choose the next id after the leader's, wrapping around to the lowest. This keeps two
        // nodes from passing leadership back and forth.
        let turn = (candidate.node < leader, candidate.node);
        // The most serious flaw comes first, and `false` sorts before `true`.
        (candidate.is_cut_off, may_share_firewall, candidate.is_lagging, candidate.has_damaged_files, turn)
    })?;

    let can_win = !best.is_cut_off && !best.is_lagging;
    let is_suitable = match reason {
        // This leader cannot go on serving, so even a doubtful transfer is worth trying.
        Reason::Stopping => true,
        Reason::Unreachable | Reason::Removed => can_win,
        Reason::Faulty => can_win && !best.has_damaged_files,
    };
    is_suitable.then_some(best.node)
}

/// Returns true if a peer has responded recently, shares this node's history, and has a disk that does not hang.
pub(crate) fn is_live(shared: &Shared, raft: &Raft, node: u64) -> bool {
    let recent = Duration::from_millis(2 * shared.timing.election_max_ms);
    let acked =
        raft.metrics().borrow_watched().heartbeat.as_ref().and_then(|acked| acked.get(&node).copied().flatten());
    let responds = acked.is_some_and(|acked| acked.elapsed() < recent) || shared.peer_reports.is_live(node);
    let hangs = shared.peer_reports.current(node).disk_hangs().is_some();
    responds && !hangs && shared.peers.history().allows_raft(node).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    const REASONS: [Reason; 4] = [Reason::Stopping, Reason::Unreachable, Reason::Removed, Reason::Faulty];

    fn healthy(node: u64) -> Candidate {
        Candidate { node, ..Candidate::default() }
    }

    /// Returns nodes 2 to 4, from the worst flaw to the least.
    fn flawed() -> [Candidate; 3] {
        [
            Candidate { is_cut_off: true, ..healthy(2) },
            Candidate { is_lagging: true, ..healthy(3) },
            Candidate { has_damaged_files: true, ..healthy(4) },
        ]
    }

    #[test]
    fn a_healthy_voter_is_preferred_for_every_reason() {
        for candidate in flawed() {
            assert_eq!(REASONS.map(|reason| best(1, reason, [candidate, healthy(5)])), [Some(5); 4]);
        }
    }

    #[test]
    fn a_leader_that_can_still_serve_demands_more_of_its_successor() {
        let [cut_off, lagging, _] = flawed();
        assert_eq!(REASONS.map(|reason| best(1, reason, flawed())), [Some(4), Some(4), Some(4), None]);
        assert_eq!(REASONS.map(|reason| best(1, reason, [cut_off, lagging])), [Some(3), None, None, None]);
        assert_eq!(REASONS.map(|reason| best(1, reason, [cut_off])), [Some(2), None, None, None]);
    }

    #[test]
    fn an_unreachable_leader_prefers_a_voter_outside_its_firewall() {
        let candidates = [Candidate { reaches_leader: true, ..healthy(2) }, healthy(3)];
        assert_eq!(REASONS.map(|reason| best(1, reason, candidates)), [2, 3, 2, 2].map(Some));
    }

    #[test]
    fn equal_voters_take_turns() {
        assert_eq!(best(2, Reason::Unreachable, [1, 3].map(healthy)), Some(3));
        assert_eq!(best(3, Reason::Unreachable, [1, 2].map(healthy)), Some(1));
    }
}
