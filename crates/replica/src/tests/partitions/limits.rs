//! Checks the time limits of `docs/reference/guarantees.md`.

use std::cell::Cell;
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::future::{join, join_all};
use tokio::time::{Instant, sleep, timeout};

use super::conditions::Conditions;
use super::testbed::{POLL_INTERVAL, Testbed};
use crate::host::FuturesUnordered;
use crate::host::disk::HANGS;
use crate::tests::fixture::{Node, admin, usage, wait_until};
use crate::{Phase, Unavailable};

/// How long a write waits for its response: the default of `request_timeout_ms`.
pub(super) const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// From this time after a fault, a node's status agrees with the result of a write to it.
const AGREES_WITHIN: Duration = Duration::from_secs(5);
/// The interval between the writes that test a status.
const PROBE_INTERVAL: Duration = Duration::from_secs(1);
/// The minimum number of those writes.
const MIN_PROBES: u32 = 2;
/// Within this time, a connected majority serves if its links and disks are fast.
const SERVES_WITHIN: Duration = Duration::from_secs(4);
/// If they are slow, it may take this many more round trips and syncs.
const SLOW_ROUNDS: u32 = 16;
/// The time that it takes to detect a hung disk.
const HANG_NOTICED: Duration = Duration::from_secs(2);
/// The longest wait for the clocks of unreachable voters while the others disagree.
const CLOCKS_AWAITED: Duration = Duration::from_secs(8);
/// The timeout for events that have no guaranteed time.
const EVENTUALLY: Duration = Duration::from_secs(120);

/// Waits for something that must happen, but has no guaranteed time.
pub(super) fn eventually<T>(what: &str, work: impl Future<Output = T>) -> impl Future<Output = T> {
    let work = timeout(EVENTUALLY, Box::pin(work));
    async move { work.await.unwrap_or_else(|_| panic!("not within {EVENTUALLY:?}: {what}")) }
}

/// Checks that a majority accepts writes in time, if one is connected.
pub(super) async fn check_service(testbed: &Testbed) {
    let ids = testbed.ids();
    let majority: Vec<u64> = testbed.conditions.borrow().connected_majority(&ids).into_iter().collect();
    if !majority.is_empty() {
        check_in_time(testbed, &majority, take_writes(testbed, ids.len() / 2 + 1)).await;
    }
}

/// Checks that each of these nodes accepts a write in time.
pub(super) async fn check_all_serve(testbed: &Testbed, nodes: &[Rc<Node>]) {
    let ids: Vec<u64> = nodes.iter().map(|node| node.id).collect();
    check_in_time(testbed, &ids, take_writes_at(nodes, nodes.len())).await;
}

/// The limit does not include the time in which one of the `needed` nodes is starting or receiving a snapshot.
async fn check_in_time(testbed: &Testbed, needed: &[u64], writes: impl Future<Output = ()>) {
    let conditions = testbed.conditions.borrow().clone();
    let slowness = SLOW_ROUNDS * conditions.slowest_round() + HANG_NOTICED * u32::from(conditions.has_hang());
    let limit = SERVES_WITHIN + slowness + clock_wait(&conditions);

    let mut writes = pin!(eventually("the nodes catch up", writes));
    let mut left = limit;
    while timeout(POLL_INTERVAL.min(left), &mut writes).await.is_err() {
        if !needed.iter().any(|&id| is_catching_up(&testbed.node(id))) {
            left = left.saturating_sub(POLL_INTERVAL);
        }
        assert!(!left.is_zero(), "the connected nodes {needed:?} have not served within {limit:?}");
    }
}

fn clock_wait(conditions: &Conditions) -> Duration {
    let lacks_voters = !conditions.down.is_empty()
        || conditions.free_bytes.values().any(|&free| free == 0)
        || conditions.links.values().any(|link| link.drops || link.rejects);
    CLOCKS_AWAITED * u32::from(conditions.wrong_clock.is_some() && lacks_voters)
}

/// Runs `work` under faults that have just begun, and checks that every node tells the truth from the deadline until
/// `work` has ended. This lasts beyond the deadline even if `work` does not. `at_deadline` is called before the first
/// check.
pub(super) async fn check_readiness_during(
    testbed: &Testbed,
    work: impl Future<Output = ()>,
    at_deadline: impl FnOnce(),
) {
    let conditions = testbed.conditions.borrow().clone();
    let has_ended = Cell::new(false);
    let work = async {
        work.await;
        has_ended.set(true);
    };

    let probes = async {
        // The fault is not in its lasting form before that, because a returning node can commit earlier writes.
        let will_start = |node: &Node| is_starting(node) && conditions.sync_time(node.id) != HANGS;
        wait_until("the nodes have started", || !testbed.running().iter().any(|node| will_start(node))).await;
        sleep(AGREES_WITHIN + clock_wait(&conditions)).await;
        at_deadline();

        for count in 1.. {
            check_readiness(testbed).await;
            if count >= MIN_PROBES && has_ended.get() {
                break;
            }
            sleep(PROBE_INTERVAL).await;
        }
    };
    join(Box::pin(work), Box::pin(probes)).await;
}

/// Sends a write to every running member, and checks that its status has predicted the result.
pub(super) async fn check_readiness(testbed: &Testbed) {
    let probe = async |node: Rc<Node>| {
        let begun = Instant::now();
        let was_ready = is_ready(&node);
        let result = write(&node).await;

        // A node may become ready while it holds the write. It also cannot foresee a transfer of leadership of which it
        // has not heard yet.
        let is_overtaken = testbed.transferred_at.get().is_some_and(|at| at + testbed.slowest_round() >= begun);
        let agrees = match result {
            Ok(()) => was_ready || is_ready(&node),
            Err(_) => !was_ready || (is_overtaken && !is_ready(&node)),
        };
        assert!(agrees, "node {} was ready: {was_ready}, but a write returned {result:?}", node.id);
    };
    join_all(testbed.running().into_iter().map(probe)).await;
}

fn is_starting(node: &Node) -> bool {
    matches!(*node.cluster.phase().borrow(), Phase::Opening | Phase::Replaying { .. })
}

fn is_catching_up(node: &Node) -> bool {
    is_starting(node) || node.cluster.shared().is_ok_and(|shared| shared.peers.incoming_snapshot().get().is_some())
}

/// Waits until so many members have each accepted a write.
pub(super) async fn take_writes(testbed: &Testbed, count: usize) {
    take_writes_at(&testbed.running(), count).await;
}

async fn take_writes_at(nodes: &[Rc<Node>], count: usize) {
    let takes_one = async |node: &Node| {
        while write(node).await.is_err() {
            sleep(POLL_INTERVAL).await;
        }
    };
    let writes: FuturesUnordered<_> = nodes.iter().map(|node| takes_one(node)).collect();
    assert_eq!(writes.take(count).count().await, count, "too few nodes are running");
}

async fn write(node: &Node) -> Result<(), Unavailable> {
    node.replica.submit(&admin(), None, &usage("probe", 1, 0), Instant::now() + REQUEST_TIMEOUT).await.map(drop)
}

/// What `/readyz` says.
fn is_ready(node: &Node) -> bool {
    let status = node.replica.status();
    status.quorum_lost.is_none() && !status.is_busy && status.problem.is_none()
}
