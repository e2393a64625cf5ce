//! The leader's read index: a log index that covers every write acknowledged so far. It is valid only if no newer
//! leader has been elected, which a quorum must confirm. Initially, the leader contacts only as many peers as it needs
//! for a quorum.
//!
//! To see why a quorum is sufficient, suppose that a newer leader acknowledged a write before the read began. A
//! majority must already have elected that leader. Every quorum includes a node of that majority, which stored its vote
//! before granting it. That node reports the newer leader, and the read is not served. The argument needs neither
//! clocks nor leases. A restarted leader could lack entries that it had acknowledged, but openraft requires it to be
//! elected again.

use std::collections::BTreeSet;
use std::pin::pin;
use std::time::Duration;

use futures_util::{FutureExt as _, StreamExt as _};
use openraft::RaftState;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use crate::host::{self, FuturesUnordered};
use crate::node::shared::Shared;
use crate::peers::messages::LeaderId;
use crate::types::TypeConfig;

/// Delay after which the remaining voters are contacted if the first peers have not responded.
const ASK_ALL_AFTER: Duration = Duration::from_millis(5);

/// The peers that confirmed this node's leadership most recently. They are contacted first.
#[derive(Default)]
pub(crate) struct Followers(Mutex<BTreeSet<u64>>);

impl Followers {
    fn last(&self) -> BTreeSet<u64> {
        self.0.lock().clone()
    }

    fn set(&self, followers: BTreeSet<u64>) {
        *self.0.lock() = followers;
    }
}

/// A claim to leadership that a quorum must confirm.
struct Claim {
    id: LeaderId,
    /// A log index that covers every write that this leader and its predecessors have acknowledged.
    index: u64,
    /// The set of voters, or two sets during a membership change. A quorum needs a majority of each set.
    voters: Vec<BTreeSet<u64>>,
}

impl Claim {
    /// Returns `None` if `node` is not the leader, or has not yet written a log entry in its term.
    fn from_state(state: &RaftState<TypeConfig>, node: u64) -> Option<Claim> {
        let vote = state.vote_ref();
        let id = vote.leader_id;
        if !vote.committed || id.node_id != node {
            return None;
        }

        // Use the committed position, unless this leader has committed nothing yet. Its last entry is then sufficient,
        // because every write that an earlier leader acknowledged precedes this leader's first entry.
        let own_entry =
            [state.local_committed(), state.log_ids.last()].into_iter().flatten().find(|log| log.leader_id == id)?;
        let voters = state.membership_state.effective().get_joint_config().clone();
        Some(Claim { id, index: own_entry.index, voters })
    }

    /// Returns the minimum number of additional followers needed for a quorum.
    fn missing(&self, followers: &BTreeSet<u64>) -> usize {
        let missing =
            |voters: &BTreeSet<u64>| (voters.len() / 2 + 1).saturating_sub(voters.intersection(followers).count());
        self.voters.iter().map(missing).max().unwrap_or(1)
    }
}

/// Returns true if a quorum confirms the leader, and adds the peers that do to `followers`. `ask` returns a peer's
/// leader. Contacts the peers in `preferred` first, and the rest only if needed.
async fn has_quorum<F: Future<Output = Option<LeaderId>>>(
    claim: &Claim,
    followers: &mut BTreeSet<u64>,
    preferred: &BTreeSet<u64>,
    ask: impl Fn(u64) -> F,
) -> bool {
    let others: BTreeSet<u64> =
        claim.voters.iter().flatten().filter(|peer| !followers.contains(peer)).copied().collect();
    let (first, rest): (Vec<u64>, Vec<u64>) = others.into_iter().partition(|peer| preferred.contains(peer));
    let mut others = first.into_iter().chain(rest);

    let ask = |peer| ask(peer).map(move |leader| (leader == Some(claim.id)).then_some(peer));
    let mut requests: FuturesUnordered<_> = others.by_ref().take(claim.missing(followers)).map(ask).collect();
    let mut late = pin!(sleep(ASK_ALL_AFTER));
    while claim.missing(followers) > 0 {
        host::select! {
            biased;
            Some(peer) = requests.next() => followers.extend(peer),
            () = &mut late, if !late.is_elapsed() => requests.extend(others.by_ref().map(ask)),
            else => return false,
        }
    }
    true
}

/// Returns an index that covers every acknowledged write, once a quorum has confirmed this node's leadership. If a peer
/// requested the index, `asking` holds the peer's id and current leader. If the peer follows this leader, its request
/// counts as a confirmation.
pub(crate) async fn read_index(shared: &Shared, asking: Option<(u64, LeaderId)>) -> Option<u64> {
    let node = shared.node;
    let claim = shared.raft()?.with_raft_state(move |state| Claim::from_state(state, node)).await.ok()??;

    let mut followers = BTreeSet::from([node]);
    if let Some((peer, follows)) = asking
        && follows == claim.id
    {
        followers.insert(peer);
    }

    let deadline = Instant::now() + shared.barrier_timeout();
    let ask = |peer| shared.peers.followed_leader(peer, deadline);
    let last = shared.followers.last();
    if !has_quorum(&claim, &mut followers, &last, ask).await {
        return None;
    }
    shared.followers.set(followers);
    Some(claim.index)
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use parking_lot::Mutex;

    use super::*;

    const OWN: LeaderId = LeaderId { term: 3, node_id: 1 };
    const NEWER: LeaderId = LeaderId { term: 4, node_id: 2 };

    fn claim<const SETS: usize>(voters: [&[u64]; SETS]) -> Claim {
        Claim { id: OWN, index: 9, voters: voters.map(|set| set.iter().copied().collect()).into() }
    }

    #[test]
    fn a_quorum_is_a_majority_of_each_set_of_voters() {
        let missing = |claim: &Claim, followers: &[u64]| claim.missing(&followers.iter().copied().collect());
        let five = claim([&[1, 2, 3, 4, 5]]);
        assert_eq!(
            [&[1][..], &[1, 2], &[1, 2, 9], &[1, 2, 3]].map(|followers| missing(&five, followers)),
            [2, 1, 1, 0]
        );
        let changing = claim([&[1, 2, 3], &[3, 4, 5]]);
        assert_eq!(
            [&[1][..], &[1, 2], &[1, 3], &[1, 3, 4]].map(|followers| missing(&changing, followers)),
            [2, 2, 1, 0]
        );
        assert_eq!(missing(&claim([&[1]]), &[1]), 0);
    }

    #[tokio::test]
    async fn only_a_quorum_is_asked_starting_with_the_last_followers() {
        let asked = Mutex::default();
        let ask = |peer| {
            BTreeSet::insert(&mut asked.lock(), peer);
            ready(Some(OWN))
        };
        let mut followers = BTreeSet::from([1]);
        assert!(has_quorum(&claim([&[1, 2, 3, 4, 5]]), &mut followers, &BTreeSet::from([1, 3, 5]), ask).await);
        assert_eq!(*asked.lock(), BTreeSet::from([3, 5]));
        assert_eq!(followers, BTreeSet::from([1, 3, 5]));
    }

    #[tokio::test]
    async fn a_silent_peer_does_not_delay_the_quorum() {
        let ask = |peer| async move { if peer == 2 { pending().await } else { Some(OWN) } };
        let mut followers = BTreeSet::from([1]);
        assert!(has_quorum(&claim([&[1, 2, 3]]), &mut followers, &BTreeSet::from([1, 2]), ask).await);
        assert_eq!(followers, BTreeSet::from([1, 3]));
    }

    #[tokio::test]
    async fn unreachable_peers_and_followers_of_another_leader_do_not_count() {
        let ask = |peer| ready((peer == 2).then_some(NEWER));
        assert!(!has_quorum(&claim([&[1, 2, 3]]), &mut BTreeSet::from([1]), &BTreeSet::new(), ask).await);
    }
}
