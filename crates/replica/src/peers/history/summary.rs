//! A node's description of its log and journal. Peers exchange it (since version 5 of the message set) to detect a
//! rolled-back disk, or that they have applied different entries. These types are sent to peers, so their fields cannot
//! change.
//!
//! A position has two parts: the id of a Raft log entry (term, leader and index), and the number of the last journal
//! record that the entries up to it produced. A record's digest covers all earlier records. All healthy nodes pass
//! through the same positions.

use quartermaster_core::codec::sha256::Hash;
use serde::{Deserialize, Serialize};

use crate::peers::messages::{Acknowledgement, LogId, Vote};
use crate::peers::rollback_guard::log_went_back;
use crate::types::encoding;

/// The end of what a node has applied.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppliedPosition {
    /// The last applied log entry.
    #[serde(with = "encoding")]
    pub log: Option<LogId>,
    /// The last record.
    pub seq: u64,
    /// The journal's digest at that record.
    pub digest: Hash,
    /// The number and digest of the last audit record. A peer may have dropped the last record, but never this one.
    pub audit: Option<(u64, Hash)>,
}

impl AppliedPosition {
    /// Returns true if no single history passes through both positions. Within one history, the log id and the record
    /// number never fall as the log index rises. For example, record 5 at index 10 contradicts record 4 at index 12.
    pub(crate) fn contradicts(&self, other: &AppliedPosition) -> bool {
        if self.seq == other.seq && self.digest != other.digest {
            return true;
        }

        let falls = |earlier: &AppliedPosition, later: &AppliedPosition| {
            index(earlier.log) <= index(later.log) && (earlier.log > later.log || earlier.seq > later.seq)
        };
        falls(self, other) || falls(other, self)
    }
}

/// Returns the index of a log id. `None` sorts before every index.
pub(crate) fn index(log: Option<LogId>) -> Option<u64> {
    log.map(|log| log.index)
}

/// A node's description of its data for one peer.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Summary {
    /// A random number that identifies the sender's process.
    pub run: u64,
    pub applied: AppliedPosition,
    /// The sender's vote, which was read after `applied`.
    #[serde(with = "encoding")]
    pub vote: Option<Vote>,
    /// The last entry in the sender's log.
    #[serde(with = "encoding")]
    pub last_log: Option<LogId>,
    /// True if the sender's process has won the election for `vote`.
    pub leads: bool,
    /// True if the sender's process has caught up with a leader that a majority confirmed.
    pub has_served: bool,
    /// The last entry that the receiver acknowledged while the sender was its leader.
    pub acknowledged: Option<Acknowledgement>,
    /// The receiver's `run`, if the sender has found that their histories differ. Often only one side can tell.
    pub diverged_from: Option<u64>,
}

impl Summary {
    /// Returns true if either of the two nodes has found that their histories differ.
    pub(super) fn conflicts_with(&self, theirs: &Summary) -> bool {
        self.diverged_from.is_some() || theirs.diverged_from == Some(self.run)
    }

    /// Returns true if the node lacks an entry that it had acknowledged before this summary was taken.
    pub(crate) fn has_lost(&self, acknowledged: &Acknowledgement) -> bool {
        // Report no loss if the node has since caught up with another leader. A majority has then continued with this
        // data, and a single returning peer must not stop it; the loss shows as diverged histories instead. Under the
        // same leader, `has_served` proves nothing, because a virtual machine can be reverted along with its memory.
        let has_same_leader = self.vote.is_some_and(|vote| vote.leader_id == acknowledged.leader);
        if self.has_served && !has_same_leader {
            return false;
        }

        let last = self.last_log.max(self.applied.log);
        log_went_back(self.vote.as_ref(), last.as_ref(), acknowledged)
    }

    /// Returns true if this node follows the same leader as `opponent`, and lacks what a third node has `applied`. That
    /// third node is the caller, which conflicts with `opponent` and is counting the voters on each side.
    ///
    /// The opponent may have applied nothing of its own yet. Nodes on both sides of the conflict then include its
    /// position, so that alone does not show which side they are on.
    pub(crate) fn sides_with(&self, opponent: &Summary, applied: &AppliedPosition) -> bool {
        let end = index(self.last_log);
        self.vote == opponent.vote && end <= index(opponent.last_log) && end < index(applied.log)
    }

    /// Returns true if this node has applied entries of the leader `opponent`, who is past what a third node has
    /// `applied`. This node then shares any conflict between those two, even if it has purged the entries that show it.
    pub(crate) fn has_followed(&self, opponent: &Summary, applied: &AppliedPosition) -> bool {
        let author = |summary: &Summary| summary.applied.log.map(|log| log.leader_id);
        opponent.leads && author(self) == author(opponent) && index(opponent.applied.log) >= index(applied.log)
    }

    /// Returns true if Raft guarantees that this node's log holds everything that the other node had applied earlier.
    pub(crate) fn must_hold_entries_of(&self, earlier: &Summary) -> bool {
        self.leads && self.vote.zip(earlier.vote).is_some_and(|(own, other)| own.leader_id >= other.leader_id)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn applied(term: u64, index: u64, seq: u64, digest: u8) -> AppliedPosition {
        AppliedPosition {
            log: Some(LogId::new(Vote::new(term, 1).leader_id, index)),
            seq,
            digest: [digest; 32],
            audit: None,
        }
    }

    #[test]
    fn positions_contradict_each_other_only_if_no_history_has_both() {
        let own = applied(2, 10, 5, 1);
        for (case, other, expected) in [
            ("equal", own, false),
            ("empty", AppliedPosition::default(), false),
            ("more blank entries", applied(3, 12, 5, 1), false),
            ("more records", applied(2, 12, 7, 2), false),
            ("another digest", applied(2, 12, 5, 2), true),
            ("another record number", applied(2, 10, 6, 2), true),
            ("another term", applied(3, 10, 5, 1), true),
            ("fewer records after more entries", applied(3, 12, 4, 2), true),
            ("a later term after fewer entries", applied(3, 8, 4, 2), true),
        ] {
            assert_eq!([own.contradicts(&other), other.contradicts(&own)], [expected; 2], "{case}");
        }
    }

    #[test]
    fn a_short_log_alone_does_not_put_a_node_on_the_opponents_side() {
        let node = |leader, end| Summary {
            vote: Some(Vote::new_committed(3, leader)),
            last_log: applied(2, end, 0, 0).log,
            ..Summary::default()
        };
        let own = applied(2, 10, 5, 1);

        assert!(node(2, 8).sides_with(&node(2, 8), &own));
        assert!(!node(2, 10).sides_with(&node(2, 20), &own), "it may have all of this node's entries");
        assert!(!node(1, 8).sides_with(&node(2, 20), &own), "it follows another leader");
    }

    #[test]
    fn a_follower_shares_the_conflict_of_a_leader_that_has_applied_past_it() {
        let node = |term, index, leads| Summary { applied: applied(term, index, 5, 1), leads, ..Summary::default() };
        let own = applied(2, 10, 5, 1);

        assert!(node(3, 12, false).has_followed(&node(3, 12, true), &own));
        assert!(!node(3, 12, false).has_followed(&node(3, 12, false), &own), "the leader may still send a snapshot");
        assert!(!node(4, 14, false).has_followed(&node(3, 12, true), &own), "it has another leader's entries");
        assert!(!node(2, 10, false).has_followed(&node(2, 8, true), &own), "both sides have the leader's position");
    }

    #[test]
    fn a_deposed_leader_may_lack_applied_entries() {
        let voted = |term| Summary { vote: Some(Vote::new_committed(term, 1)), ..Summary::default() };
        let leader = Summary { leads: true, ..voted(3) };
        assert_eq!([2, 3, 4].map(|term| leader.must_hold_entries_of(&voted(term))), [true, true, false]);
        assert!(!voted(3).must_hold_entries_of(&voted(2)));
    }
}
