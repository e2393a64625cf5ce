//! Checks the time limits of `docs/reference/guarantees.md`.

use std::collections::BTreeSet;
use std::future::ready;
use std::pin::pin;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::future::{join, join_all};
use tokio::time::{Instant, sleep, timeout};

use super::conditions::Conditions;
use super::testbed::{POLL_INTERVAL, Testbed};
use crate::Phase;
use crate::host::FuturesUnordered;
use crate::host::disk::HANGS;
use crate::tests::fixture::{Node, admin, usage, wait_until};

/// How long a write waits for its response: the default of `request_timeout_ms`.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// Within this time, a node's status agrees with the result of a write to it.
const AGREES_WITHIN: Duration = Duration::from_secs(5);
/// The interval between the writes that test a status.
const PROBE_INTERVAL: Duration = Duration::from_secs(1);
/// Within this time, a connected majority serves if its links and disks are fast.
const SERVES_WITHIN: Duration = Duration::from_secs(4);
/// If they are slow, it may take this many more round trips and syncs.
const SLOW_ROUNDS: u32 = 16;
/// The time that it takes to detect a hung disk.
const HANG_NOTICED: Duration = Duration::from_secs(2);
/// The longest wait for the clocks of unreachable voters while the others disagree.
const CLOCKS_AWAITED: Duration = Duration::from_secs(8);
/// The timeout for events that have no guaranteed time. It exceeds the longest pause between two snapshot transfers.
const EVENTUALLY: Duration = Duration::from_secs(120);

/// Waits for something that must happen, but has no guaranteed time.
pub(super) fn eventually<T>(what: &str, work: impl Future<Output = T>) -> impl Future<Output = T> {
    let work = timeout(EVENTUALLY, Box::pin(work));
    async move { work.await.unwrap_or_else(|_| panic!("not within {EVENTUALLY:?}: {what}")) }
}

/// Checks that a majority accepts writes in time, if one is connected, and that each node tells the truth in time.
pub(super) async fn check(testbed: &Testbed, conditions: &Conditions) {
    let ids = testbed.ids();
    let majority = conditions.connected_majority(&ids);
    let has_hang = ids.iter().any(|&node| conditions.sync_time(node) == HANGS);
    let lacks_voters = !conditions.down.is_empty()
        || conditions.free_bytes.values().any(|&free| free == 0)
        || conditions.links.values().any(|link| link.drops || link.rejects);
    let clock_wait = CLOCKS_AWAITED * u32::from(conditions.wrong_clock.is_some() && lacks_voters);
    let slowness = SLOW_ROUNDS * conditions.slowest_round() + HANG_NOTICED * u32::from(has_hang);

    let agree = async |node: &Node| {
        let limit = AGREES_WITHIN + clock_wait;
        assert!(agrees_within(node, limit).await, "the status of node {} was wrong for {limit:?}", node.id);
    };
    let nodes = testbed.running();
    let agreements = async {
        // The fault is not in its lasting form before that, because a returning node can commit earlier writes.
        let will_start = |node: &Node| is_starting(node) && conditions.sync_time(node.id) != HANGS;
        wait_until("the nodes have started", || !nodes.iter().any(|node| will_start(node))).await;
        join_all(nodes.iter().map(|node| agree(node))).await;
    };
    let service = check_service(testbed, &majority, SERVES_WITHIN + slowness + clock_wait);
    join(eventually("the majority catches up", service), agreements).await;
}

/// The limit does not include the time in which a node of the majority is starting or needs a snapshot.
async fn check_service(testbed: &Testbed, majority: &BTreeSet<u64>, limit: Duration) {
    if majority.is_empty() {
        return;
    }

    let mut writes = pin!(take_writes(testbed, testbed.ids().len() / 2 + 1));
    let mut left = limit;
    while timeout(POLL_INTERVAL.min(left), &mut writes).await.is_err() {
        if !majority.iter().any(|&id| is_catching_up(testbed, id)) {
            left = left.saturating_sub(POLL_INTERVAL);
        }
        assert!(!left.is_zero(), "the connected majority {majority:?} has not served within {limit:?}");
    }
}

fn is_starting(node: &Node) -> bool {
    matches!(*node.cluster.phase().borrow(), Phase::Opening | Phase::Replaying { .. })
}

fn is_catching_up(testbed: &Testbed, id: u64) -> bool {
    let node = testbed.node(id);
    if is_starting(&node) {
        return true;
    }

    let will_retry =
        |sender: &Node| sender.cluster.shared().is_ok_and(|shared| shared.peers.snapshot_errors().contains_key(&id));
    node.cluster.shared().is_ok_and(|shared| shared.peers.incoming_snapshot().get().is_some())
        || testbed.all_running().iter().any(|sender| will_retry(sender))
}

/// Waits until so many members have each accepted a write.
pub(super) async fn take_writes(testbed: &Testbed, count: usize) {
    let nodes = testbed.running();
    let takes_one = async |node: &Node| {
        while !takes_write(node).await {
            sleep(POLL_INTERVAL).await;
        }
    };
    let writes: FuturesUnordered<_> = nodes.iter().map(|node| takes_one(node)).collect();
    assert_eq!(writes.take(count).count().await, count, "too few nodes are running");
}

async fn takes_write(node: &Node) -> bool {
    node.replica.submit(&admin(), None, &usage("probe", 1, 0), Instant::now() + REQUEST_TIMEOUT).await.is_ok()
}

/// What `/readyz` says.
fn is_ready(node: &Node) -> bool {
    let status = node.replica.status();
    status.quorum_lost.is_none() && !status.is_busy && status.problem.is_none()
}

/// Returns true if the node's status fits the result of a write within `limit`. The writes overlap, because one that
/// times out during an election would otherwise use up the whole limit.
async fn agrees_within(node: &Node, limit: Duration) -> bool {
    let deadline = Instant::now() + limit;
    let delays = (0_u32..).map(|count| count * PROBE_INTERVAL).take_while(|delay| *delay <= limit);
    let probe = async |delay: Duration| {
        sleep(delay).await;
        agreement(node).await.is_some_and(|since| since <= deadline)
    };

    let probes: FuturesUnordered<_> = delays.map(probe).collect();
    probes.any(ready).await
}

/// Sends one write, and returns when the status first predicted its result: the node is ready after a write that was
/// taken, or was not ready at some time during one that was not.
async fn agreement(node: &Node) -> Option<Instant> {
    let mut write = pin!(takes_write(node));
    let mut ready_since = None;
    let mut unready_since = None;
    let mut result = None;
    loop {
        let since = if is_ready(node) { &mut ready_since } else { &mut unready_since };
        since.get_or_insert_with(Instant::now);

        match result {
            Some(true) if is_ready(node) => return ready_since,
            Some(true) => return None,
            Some(false) => return unready_since,
            None => result = timeout(POLL_INTERVAL, &mut write).await.ok(),
        }
    }
}
