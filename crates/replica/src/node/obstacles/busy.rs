//! Notices that this node cannot get writes through although it has a leader: the leader refuses what it forwards, or its
//! own journal has no room. Such a node is busy: it is not ready, and refuses writes at once.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::apply::journal::MAX_TAIL_BYTES;
use crate::node::shared::Shared;
use crate::peers::messages::{PeerCall, PeerReply};

/// How often a node checks whether a write would be refused; also the timeout of that question to the leader.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// A node is busy after so many checks in a row without a write that got through. A burst of load ends sooner.
const REFUSED_CHECKS: u32 = 3;

/// Whether this node is busy.
#[derive(Default)]
pub(crate) struct Busy(AtomicBool);

impl Busy {
    pub(crate) fn get(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }
}

/// Keeps [`Shared::busy`] up to date until the task is aborted. It needs no writes, because a node that is not ready gets
/// none.
pub(crate) async fn watch(shared: &Shared) {
    let (mut refused, mut committed) = (0_u32, 0);
    loop {
        sleep(CHECK_INTERVAL).await;
        let before = std::mem::replace(&mut committed, shared.counters.committed.load(Ordering::Relaxed));
        let is_stuck = committed == before && would_be_refused(shared).await;
        refused = if is_stuck { refused.saturating_add(1) } else { 0 };
        let is_busy = refused >= REFUSED_CHECKS;
        match (shared.busy.0.swap(is_busy, Ordering::Relaxed), is_busy) {
            (false, true) => tracing::warn!("this node is busy: the leader or its own disk has no room for writes"),
            (true, false) => tracing::warn!("this node is no longer busy"),
            (false, false) | (true, true) => {}
        }
    }
}

async fn would_be_refused(shared: &Shared) -> bool {
    if shared.journal.tail_bytes() > MAX_TAIL_BYTES {
        return true;
    }
    let leader = shared.leadership.borrow().leader;
    let Some(leader) = leader.filter(|&leader| leader != shared.node) else { return false };
    // An empty batch needs a place in the leader's queue like any other, in every release, but makes no log entry.
    let probe = PeerCall::Propose { intents: Vec::new() };
    matches!(shared.peers.call(leader, probe, Instant::now() + CHECK_INTERVAL).await, Ok(PeerReply::Busy))
}

#[cfg(test)]
mod tests {
    use crate::Unavailable;
    use crate::tests::fixture::{Fixture, usage};
    use crate::tests::health::{health, until};

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn followers_whose_leader_has_no_room_say_busy_and_recover_without_writes() {
        let fixture = Fixture::new();
        let nodes = fixture.three().await;
        let [leader, follower, _] = &nodes;
        let seen_as_busy = |id| {
            let member = leader.replica.status().members.into_iter().find(|member| member.id == id);
            member.is_some_and(|member| member.obstacles.is_busy)
        };

        let taken = leader.cluster.parts().proposals.take_all_places();
        until("the leader hears of it", || seen_as_busy(2) && seen_as_busy(3) && !health(leader, 2).takes_writes).await;
        assert!(follower.replica.status().is_busy && !leader.replica.status().is_busy);
        assert_eq!(follower.report("s1", 1, 10).await.err(), Some(Unavailable::Busy));
        leader.insist(usage("s1", 1, 7)).await.unwrap();
        assert_eq!(follower.used("s1").await, 7, "reads go on");

        drop(taken);
        until("it is ready again", || !seen_as_busy(2)).await;
        follower.insist(usage("s1", 2, 1)).await.unwrap();
        for node in nodes {
            node.replica.stop().await;
        }
    }
}
