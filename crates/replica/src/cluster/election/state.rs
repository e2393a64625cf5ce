//! Decides when a node campaigns and when it grants a pre-vote. These functions use no clock or I/O.
//!
//! To *campaign* is to start an election. A campaign begins with a pre-vote, which the voters refuse during the
//! leader's lease.

use std::time::Duration;

use crate::cluster::timing::{Delays, Timing};
use crate::peers::messages::{LogId, Vote, VoteRequest};

/// Delay between the campaigns of successive nodes after the leader's process exits, in addition to the duration of an
/// election. The first node waits half this long, so that the others have time to notice the exit too.
pub(super) const TURN: Duration = Duration::from_millis(20);

/// The role that follows from a node's current vote.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    /// The node is the leader. `acknowledged_ago` is the age of the newest message that a majority acknowledged.
    Leader { acknowledged_ago: Option<Duration> },
    /// The node has accepted another node as the leader.
    Follower,
    /// The leader's process exited `since` ago. `rank` is the number of voters that have lower ids and therefore
    /// campaign before this node.
    Leaderless { since: Duration, rank: u32 },
    /// The node has voted, possibly for itself, but has not learned of a winner.
    Undecided,
}

/// A snapshot of everything that a node's election decisions depend on.
#[derive(Debug, Clone, Copy)]
pub(super) struct ElectionState {
    pub role: Role,
    pub vote: Vote,
    pub last_log: Option<LogId>,
    /// Time since the node last voted, won an election, or heard from its leader.
    pub silence: Duration,
    pub timing: Timing,
    pub delays: Delays,
}

impl ElectionState {
    /// Returns true while a leader's lease is valid. No candidate gets this node's vote during that time.
    pub(super) fn has_leader(&self) -> bool {
        match self.role {
            Role::Leader { acknowledged_ago: Some(ago) } => ago < self.timing.leader_lease(self.delays),
            Role::Leader { acknowledged_ago: None } => self.silence < self.timing.lease() + self.delays.election(),
            Role::Follower => self.silence < self.timing.lease(),
            Role::Leaderless { .. } | Role::Undecided => false,
        }
    }

    /// Returns true if a pre-vote should be granted. An election in progress is given time to finish first.
    pub(super) fn would_vote_for(&self, request: &VoteRequest) -> bool {
        let is_under_way = self.role == Role::Undecided && self.silence < self.delays.election();
        !self.has_leader() && !is_under_way && request.last_log_id >= self.last_log && request.vote >= self.vote
    }

    /// Returns the remaining time until this node campaigns. `random` selects the election timeout.
    ///
    /// For example, with the default timers on a fast network, a follower campaigns after 450 to 599 ms of silence. If
    /// the leader's process has exited, the voters instead campaign 10, 30 and 50 ms later, in the order of their ids.
    pub(super) fn until_campaign(&self, random: u64) -> Duration {
        let usual = self.timing.lease() + self.timing.election_timeout(random, 0);
        let wait = match self.role {
            Role::Leader { .. } => return self.timing.lease(),
            Role::Follower => usual,
            Role::Leaderless { since, rank } => {
                let turn = TURN / 2 + rank * (TURN + self.delays.election());
                return turn.saturating_sub(since).min(usual.saturating_sub(self.silence));
            }
            Role::Undecided => self.delays.election() + self.timing.election_timeout(random, self.failed_elections()),
        };
        wait.saturating_sub(self.silence)
    }

    /// Counts the terms since the last log entry. Every winner appends an entry, so these terms had no winner.
    fn failed_elections(&self) -> u64 {
        self.vote.leader_id.term.saturating_sub(self.last_log.map_or(0, |last| last.leader_id.term) + 1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::peers::messages::LeaderId;

    const LAST: LogId = LogId { leader_id: LeaderId { term: 4, node_id: 1 }, index: 9 };

    const fn ms(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    fn near(role: Role, silence_ms: u64) -> ElectionState {
        let vote = if role == Role::Undecided { Vote::new(5, 2) } else { Vote::new_committed(4, 1) };
        let timing = Timing::default();
        let delays = Delays::default();
        ElectionState { role, vote, last_log: Some(LAST), silence: ms(silence_ms), timing, delays }
    }

    /// Like `near`, but with a round trip of 300 ms and syncs of 500 ms.
    fn far(role: Role, silence_ms: u64) -> ElectionState {
        ElectionState { delays: Delays::new(ms(300), ms(1_000)), ..near(role, silence_ms) }
    }

    fn candidate() -> VoteRequest {
        VoteRequest { vote: Vote::new(6, 3), last_log_id: Some(LAST), leadership_transfer: false }
    }

    #[test]
    fn a_dead_leader_is_noticed_after_the_set_times_at_any_distance() {
        for at in [near, far] {
            assert_eq!([0, 149].map(|random| at(Role::Follower, 0).until_campaign(random)), [ms(450), ms(599)]);
            assert_eq!(at(Role::Follower, 450).until_campaign(0), Duration::ZERO);
            assert!(!at(Role::Follower, 299).would_vote_for(&candidate()));
            assert!(at(Role::Follower, 300).would_vote_for(&candidate()));
        }
    }

    #[test]
    fn nodes_whose_leader_has_ended_campaign_in_turn_and_get_no_vote_from_one_that_hears_it() {
        let ended = |rank| Role::Leaderless { since: ms(1), rank };
        assert_eq!([0, 1, 3].map(|rank| near(ended(rank), 0).until_campaign(0)), [9, 29, 69].map(ms));
        assert_eq!(far(ended(1), 0).until_campaign(0), ms(450), "never later than by silence");
        assert!(near(ended(1), 0).would_vote_for(&candidate()));
        assert!(!near(Role::Follower, 49).would_vote_for(&candidate()));
    }

    #[test]
    fn a_slow_election_is_not_interrupted() {
        assert_eq!(near(Role::Undecided, 0).until_campaign(0), ms(150));
        assert!(near(Role::Undecided, 0).would_vote_for(&candidate()));
        assert_eq!(far(Role::Undecided, 0).until_campaign(0), ms(2_350));
        assert!(!far(Role::Undecided, 2_199).would_vote_for(&candidate()));
        assert!(far(Role::Undecided, 2_200).would_vote_for(&candidate()));
        assert!(!far(Role::Undecided, 0).has_leader(), "a candidate that has won its pre-vote is heard");
    }

    #[test]
    fn terms_without_a_leader_lengthen_the_wait() {
        let wait = |term| ElectionState { vote: Vote::new(term, 2), ..near(Role::Undecided, 0) }.until_campaign(0);
        assert_eq!([4, 5, 6, 7].map(wait), [150, 150, 300, 600].map(ms));
    }

    #[test]
    fn a_leader_gives_way_only_when_a_majority_is_overdue() {
        let leader = |ago| Role::Leader { acknowledged_ago: Some(ms(ago)) };
        assert_eq!([299, 300].map(|ago| near(leader(ago), 9_000).has_leader()), [true, false]);
        assert_eq!([899, 900].map(|ago| far(leader(ago), 9_000).has_leader()), [true, false]);
        let new = Role::Leader { acknowledged_ago: None };
        assert_eq!([2_499, 2_500].map(|silence| far(new, silence).has_leader()), [true, false]);
    }

    #[test]
    fn a_shorter_log_or_an_older_term_gets_no_pre_vote() {
        let voter = near(Role::Undecided, 9_000);
        assert!(!voter.would_vote_for(&VoteRequest { last_log_id: Some(LogId { index: 8, ..LAST }), ..candidate() }));
        assert!(!voter.would_vote_for(&VoteRequest { vote: Vote::new(4, 3), ..candidate() }));
    }
}
