//! Detects when this node has a leader but cannot get writes committed, because the leader's queue or the local journal
//! tail is full. Such a node is busy: it reports that it is not ready and rejects writes immediately.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::apply::journal::MAX_TAIL_BYTES;
use crate::node::shared::Shared;
use crate::peers::messages::{PeerCall, PeerReply};

/// Interval between checks for whether a write would be rejected, and the timeout of the probe sent to the leader.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// A node is busy after this many consecutive checks without a committed write. A burst of load is shorter than that.
const REFUSED_CHECKS: u32 = 3;

/// A flag that is set while this node is busy.
#[derive(Default)]
pub(crate) struct BusyFlag(AtomicBool);

impl BusyFlag {
    pub(crate) fn get(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }
}

/// Keeps [`Shared::busy`] up to date until the task is aborted. It does not rely on client writes, because a node that
/// is not ready receives none.
pub(crate) async fn watch(shared: Arc<Shared>) {
    let mut stuck_checks = 0_u32;
    let mut committed = 0;
    loop {
        sleep(CHECK_INTERVAL).await;
        let committed_before = std::mem::replace(&mut committed, shared.counters.committed.load(Ordering::Relaxed));
        let is_stuck = committed == committed_before && would_be_refused(&shared).await;
        stuck_checks = if is_stuck { stuck_checks.saturating_add(1) } else { 0 };

        let is_busy = stuck_checks >= REFUSED_CHECKS;
        let was_busy = shared.busy.0.swap(is_busy, Ordering::Relaxed);
        if is_busy && !was_busy {
            tracing::warn!("this node is busy: the leader or the local disk cannot keep up with writes");
        } else if was_busy && !is_busy {
            tracing::warn!("this node is no longer busy");
        }
    }
}

async fn would_be_refused(shared: &Shared) -> bool {
    if shared.storage.journal.tail_bytes() > MAX_TAIL_BYTES {
        return true;
    }

    let leader = shared.leadership.borrow().leader;
    let Some(leader) = leader.filter(|&leader| leader != shared.node) else { return false };
    // In every release, an empty batch needs a slot in the leader's queue but creates no log entry.
    let probe = PeerCall::Propose { intents: Vec::new() };
    matches!(shared.peers.call(leader, probe, Instant::now() + CHECK_INTERVAL).await, Ok(PeerReply::Busy))
}

#[cfg(test)]
mod tests {
    use crate::Unavailable;
    use crate::tests::fixture::{Fixture, usage, wait_until};

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn followers_whose_leader_has_no_room_say_busy_and_recover_without_writes() {
        let fixture = Fixture::new();
        let nodes = fixture.three().await;
        let [leader, follower, _] = &nodes;
        let seen_as_busy = |id| {
            let member = leader.replica.status().members.into_iter().find(|member| member.id == id);
            member.is_some_and(|member| member.report.is_busy)
        };

        let taken = leader.cluster.parts().proposals.take_all_places();
        wait_until("the leader hears of it", || {
            seen_as_busy(2) && seen_as_busy(3) && leader.report_of(2).takes_writes == Some(false)
        })
        .await;
        assert!(follower.replica.status().is_busy && !leader.replica.status().is_busy);
        assert_eq!(follower.report("s1", 1, 10).await.err(), Some(Unavailable::Busy));
        leader.insist(usage("s1", 1, 7)).await.unwrap();
        assert_eq!(follower.used("s1").await, 7, "reads go on");

        drop(taken);
        wait_until("it is ready again", || !seen_as_busy(2)).await;
        follower.insist(usage("s1", 2, 1)).await.unwrap();
        for node in nodes {
            node.replica.stop().await;
        }
    }
}
