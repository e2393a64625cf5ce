//! Tracks which entries a peer has stored, and detects when the peer loses some of them because its disk was wiped or
//! restored from an older copy without a change of node id. openraft itself only checks this in debug builds.

use super::messages::{Acknowledgement, LogId, Vote};

/// Returns true if a node's log ends before an entry that it acknowledged, and no later leader could have truncated it.
/// Such a node has lost entries that others rely on, and must not vote.
#[must_use]
pub(super) fn log_went_back(vote: Option<&Vote>, last_log: Option<&LogId>, acknowledged: &Acknowledgement) -> bool {
    let saw_a_later_leader = vote.is_some_and(|vote| vote.leader_id > acknowledged.leader);
    !saw_a_later_leader && last_log < Some(&acknowledged.last)
}

/// The entries that one peer acknowledged to this node as leader.
#[derive(Debug, Default)]
pub(super) struct RollbackGuard {
    acknowledged: Option<Acknowledgement>,
}

impl RollbackGuard {
    /// Returns the peer's last acknowledgement from this node's latest term as leader.
    #[must_use]
    pub(super) const fn acknowledged(&self) -> Option<&Acknowledgement> {
        self.acknowledged.as_ref()
    }

    /// Returns the last entry that the peer is known to have, for a request about to be sent under `vote`. Only entries
    /// acknowledged before the request was sent can contradict its response.
    #[must_use]
    pub(super) fn known(&self, vote: &Vote) -> Option<LogId> {
        self.acknowledged.as_ref().filter(|known| known.leader == vote.leader_id).map(|known| known.last)
    }

    /// Records that the peer acknowledged everything up to `last` while this node was the leader under `vote`.
    pub(super) fn record_stored(&mut self, vote: &Vote, last: LogId) {
        match &mut self.acknowledged {
            Some(known) if known.leader == vote.leader_id => known.last = known.last.max(last),
            Some(known) if known.leader > vote.leader_id => {}
            _ => self.acknowledged = Some(Acknowledgement { leader: vote.leader_id, last }),
        }
    }
}

/// Returns true if a peer that lacks `missing` has lost an entry. `known` is the result of [`RollbackGuard::known`] from
/// before the request was sent.
pub(super) fn proves_loss(known: Option<LogId>, missing: LogId) -> bool {
    known.is_some_and(|known| missing <= known)
}

#[cfg(test)]
mod tests {
    use openraft::vote::RaftLeaderId as _;

    use super::*;
    use crate::peers::messages::LeaderId;

    fn log_id(term: u64, index: u64) -> LogId {
        LogId::new(LeaderId::new(term, 1), index)
    }

    fn acknowledged() -> Acknowledgement {
        Acknowledgement { leader: LeaderId::new(3, 1), last: log_id(2, 10) }
    }

    #[test]
    fn a_log_shorter_than_acknowledged_is_a_rollback() {
        let vote = Vote::new_committed(3, 1);
        assert!(log_went_back(Some(&vote), Some(&log_id(2, 9)), &acknowledged()));
        assert!(log_went_back(Some(&vote), None, &acknowledged()));
        assert!(log_went_back(None, None, &acknowledged()));
        assert!(!log_went_back(Some(&vote), Some(&log_id(2, 10)), &acknowledged()));
        assert!(!log_went_back(Some(&vote), Some(&log_id(3, 11)), &acknowledged()));
    }

    #[test]
    fn a_later_leader_may_have_cut_the_log() {
        assert!(!log_went_back(Some(&Vote::new(4, 1)), Some(&log_id(1, 3)), &acknowledged()));
        assert!(!log_went_back(Some(&Vote::new(3, 2)), Some(&log_id(1, 3)), &acknowledged()));
        assert!(log_went_back(Some(&Vote::new(2, 9)), Some(&log_id(1, 3)), &acknowledged()));
    }

    #[test]
    fn only_acknowledgements_from_before_a_request_prove_a_rollback() {
        let vote = Vote::new_committed(3, 1);
        let mut guard = RollbackGuard::default();
        let before = guard.known(&vote);
        guard.record_stored(&vote, log_id(3, 10));
        assert!(!proves_loss(before, log_id(3, 5)));
        assert!(!proves_loss(guard.known(&vote), log_id(3, 11)));
        assert!(proves_loss(guard.known(&vote), log_id(3, 10)));
    }

    #[test]
    fn a_new_leadership_begins_with_nothing_known() {
        let mut guard = RollbackGuard::default();
        guard.record_stored(&Vote::new_committed(3, 1), log_id(3, 10));
        let next = Vote::new_committed(5, 1);
        assert_eq!(guard.known(&next), None);
        guard.record_stored(&next, log_id(3, 4));
        assert_eq!(guard.known(&next), Some(log_id(3, 4)));
        guard.record_stored(&Vote::new_committed(3, 1), log_id(3, 12));
        assert_eq!(guard.known(&next), Some(log_id(3, 4)), "a late answer to an older leadership changes nothing");
    }
}
