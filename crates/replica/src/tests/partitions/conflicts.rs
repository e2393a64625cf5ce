//! Specific cases of disks that were rolled back. `rollbacks` tries random ones.

use std::sync::atomic::Ordering;

use super::plan::Fault::{Crash, Cut};
use super::testbed::Testbed;
use crate::FlushPolicy;
use crate::apply::verify::verify;
use crate::peers::Conflict;
use crate::tests::durability::wait_until_acknowledged;
use crate::tests::fixture::{copy, replace_disk, usage, wait_until};

/// Returns three nodes that have counted 1 byte. Each has a copy of its disk from that moment, named `old-ID`.
async fn copied() -> Testbed {
    let testbed = Testbed::start(3, FlushPolicy::default()).await;
    testbed.node(1).insist(usage("s1", 1, 1)).await.expect("a response");
    for node in testbed.running() {
        assert_eq!(node.used("s1").await, 1);
    }

    stop_all(&testbed).await;
    for id in 1..=3 {
        copy(&testbed.node(id).dir, &testbed.fixture.path(&format!("old-{id}")));
    }
    testbed.set_faults(&[]).await;
    testbed.make_leader(1).await;
    testbed
}

async fn stop_all(testbed: &Testbed) {
    for node in testbed.running() {
        node.replica.stop().await;
    }
    testbed.set_faults(&[Crash(vec![0, 1, 2])]).await;
}

fn roll_back(testbed: &Testbed, id: u64) {
    replace_disk(&testbed.node(id), &testbed.fixture.path(&format!("old-{id}")));
}

/// Returns a cluster in which nodes 1 and 2 have lost a write and are running. Node 3 has the write, and is stopped.
async fn with_rolled_back_majority() -> Testbed {
    let testbed = copied().await;
    testbed.node(3).insist(usage("s1", 2, 1_000)).await.expect("a response");
    stop_all(&testbed).await;

    roll_back(&testbed, 1);
    roll_back(&testbed, 2);
    testbed.set_faults(&[Crash(vec![2])]).await;
    for id in [1, 2, 1, 2, 1] {
        testbed.make_leader(id).await;
    }
    testbed
}

#[tokio::test]
async fn a_node_with_writes_that_the_majority_lost_stops_and_keeps_them() {
    let testbed = with_rolled_back_majority().await;
    let before = verify(&testbed.node(3).dir, None, |_, _| {}).expect("a journal");

    testbed.set_faults(&[]).await;
    let reason = testbed.node(3).wait_for_failure().await;
    assert!(reason.contains("a majority of the voters (nodes 1, 2)"), "{reason}");
    for node in [testbed.node(1), testbed.node(2)] {
        assert_eq!(node.used("s1").await, 1);
        assert_eq!(node.replica.status().rejected, [(3, Conflict::Diverged)].into());
        assert!(node.replica.stats().expect("statistics").state_differs);
    }

    testbed.stop().await;
    assert_eq!(verify(&testbed.node(3).dir, None, |_, _| {}).expect("a journal"), before);
}

#[tokio::test]
async fn two_nodes_that_differ_keep_running_until_a_third_decides() {
    let testbed = with_rolled_back_majority().await;
    testbed.node(1).insist(usage("s1", 2, 5)).await.expect("a response");
    assert_eq!(testbed.node(2).used("s1").await, 6);

    testbed.set_faults(&[Crash(vec![1])]).await;
    for (id, other) in [(1, 3), (3, 1)] {
        wait_until("the conflict is reported", || testbed.node(id).replica.status().rejected.contains_key(&other))
            .await;
    }
    wait_until("the leader has no majority", || testbed.node(1).replica.status().quorum_lost.is_some()).await;
    assert_eq!([1, 3].map(|id| testbed.node(id).replica.status().failure), [None, None]);

    testbed.set_faults(&[]).await;
    testbed.node(3).wait_for_failure().await;
    assert_eq!(testbed.node(1).used("s1").await, 6);
    testbed.stop().await;
}

#[tokio::test]
async fn a_rolled_back_node_never_votes_again_and_its_own_disk_is_accepted() {
    for reaches_leader_at_start in [true, false] {
        let testbed = copied().await;
        testbed.set_faults(&[Crash(vec![2])]).await;
        testbed.node(1).insist(usage("s1", 2, 1_000)).await.expect("a response");
        wait_until_acknowledged(&testbed.node(1), &testbed.node(2)).await;
        testbed.set_faults(&[Crash(vec![1, 2])]).await;
        copy(&testbed.node(2).dir, &testbed.fixture.path("current"));
        roll_back(&testbed, 2);

        if !reaches_leader_at_start {
            testbed.set_faults(&[Crash(vec![2]), Cut(vec![0], vec![1])]).await;
            wait_until("node 2 starts", || testbed.node(2).cluster.phase().borrow().runs()).await;
        }
        testbed.set_faults(&[Crash(vec![2])]).await;
        assert!(testbed.node(2).wait_for_failure().await.contains("rolled back"));
        let rejected = || testbed.node(1).replica.status().rejected;
        wait_until("node 2 is listed", || rejected() == [(2, Conflict::LostEntries)].into()).await;

        // With node 3, which missed the write, it would form a majority.
        testbed.set_faults(&[Crash(vec![1, 2])]).await;
        testbed.set_faults(&[Cut(vec![0], vec![1, 2])]).await;
        assert!(testbed.node(2).wait_for_failure().await.contains("rolled back"));

        testbed.set_faults(&[Crash(vec![1, 2])]).await;
        replace_disk(&testbed.node(2), &testbed.fixture.path("current"));
        testbed.set_faults(&[Crash(vec![2])]).await;
        assert_eq!(testbed.node(2).used("s1").await, 1_001);
        assert!(rejected().is_empty());
        testbed.stop().await;
    }
}

#[tokio::test]
async fn a_node_that_is_reverted_with_its_memory_stops_when_its_leader_reaches_it() {
    let testbed = copied().await;
    testbed.node(1).insist(usage("s1", 2, 1_000)).await.expect("a response");
    wait_until_acknowledged(&testbed.node(1), &testbed.node(2)).await;
    testbed.set_faults(&[Crash(vec![1])]).await;
    roll_back(&testbed, 2);

    // Unlike a restarted process, a reverted one remembers that it has served.
    testbed.set_faults(&[Cut(vec![0, 2], vec![1])]).await;
    wait_until("node 2 starts", || testbed.node(2).cluster.phase().borrow().runs()).await;
    testbed.node(2).cluster.shared().expect("a running node").has_served.store(true, Ordering::Relaxed);

    testbed.set_faults(&[]).await;
    assert!(testbed.node(2).wait_for_failure().await.contains("rolled back"));
    assert_eq!(testbed.node(3).used("s1").await, 1_001);
    testbed.stop().await;
}
