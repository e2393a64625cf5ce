//! Specific cases of disks that were rolled back. `rollbacks` tries random ones.

use std::path::PathBuf;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::time::sleep;

use super::conditions::Conditions;
use super::limits;
use super::operator::{form, make_leader};
use super::plan::Fault::{Crash, Cut, Firewall, HangingSyncs, PowerCut};
use super::testbed::{Setup, Testbed};
use crate::apply::verify::verify;
use crate::peers::Conflict;
use crate::tests::durability::{reports, wait_until_acknowledged};
use crate::tests::fixture::{usage, wait_until};

/// The time after which a node has flushed a membership change. Its regular flush comes much later.
const MEMBERS_FLUSHED: Duration = Duration::from_millis(100);

/// The copies of the disks of nodes 1 and 2.
type Copies = [PathBuf; 2];

/// Counts 1 byte, and copies the disks. Node 1 leads afterwards.
async fn copy_disks(testbed: &Testbed) -> Copies {
    testbed.node(1).insist(usage("s1", 1, 1)).await.expect("a response");
    for node in testbed.running() {
        assert_eq!(node.used("s1").await, 1);
    }

    testbed.stop(&[1, 2, 3]).await;
    let copies = [1, 2].map(|id| testbed.copy_disk(id));
    testbed.set_faults(&[]);
    make_leader(testbed, 1).await;
    copies
}

/// Stops all nodes, and lets nodes 1 and 2 continue from the copies, in a later term than node 3 has seen.
async fn roll_back_majority(testbed: &Testbed, copies: &Copies) {
    testbed.stop(&[1, 2, 3]).await;
    testbed.roll_back(1, &copies[0]);
    testbed.roll_back(2, &copies[1]);

    testbed.set_faults(&[Crash(vec![2])]);
    for id in [1, 2, 1, 2, 1] {
        make_leader(testbed, id).await;
    }
}

/// Lets nodes 1 and 2 lose a write. Node 3 has the write, and is stopped.
async fn lose_write(testbed: &Testbed) {
    let copies = copy_disks(testbed).await;
    testbed.node(3).insist(usage("s1", 2, 1_000)).await.expect("a response");
    roll_back_majority(testbed, &copies).await;
}

#[test]
fn a_node_with_writes_that_the_majority_lost_stops_and_keeps_them() {
    Setup::voters(3).check(async |testbed: &Testbed| {
        lose_write(testbed).await;
        let before = verify(&testbed.machine(3).disk, None, |_, _| {}).expect("a journal");

        testbed.set_faults(&[]);
        let reason = testbed.node(3).wait_for_failure().await;
        assert!(reason.contains("a majority of the voters (nodes 1, 2)"), "{reason}");
        for node in [testbed.node(1), testbed.node(2)] {
            assert_eq!(node.used("s1").await, 1);
            assert_eq!(node.replica.status().rejected, [(3, Conflict::Diverged)].into());
            assert!(node.replica.stats().expect("statistics").state_differs);
        }

        testbed.stop(&[3]).await;
        assert_eq!(verify(&testbed.machine(3).disk, None, |_, _| {}).expect("a journal"), before);
    });
}

#[test]
fn two_nodes_that_differ_keep_running_until_a_third_decides() {
    Setup::voters(3).check(async |testbed: &Testbed| {
        lose_write(testbed).await;
        testbed.node(1).insist(usage("s1", 2, 5)).await.expect("a response");
        assert_eq!(testbed.node(2).used("s1").await, 6);

        testbed.set_faults(&[Crash(vec![1])]);
        for (id, other) in [(1, 3), (3, 1)] {
            wait_until("the conflict is reported", || testbed.node(id).replica.status().rejected.contains_key(&other))
                .await;
        }
        wait_until("the leader has no majority", || testbed.node(1).replica.status().quorum_lost.is_some()).await;
        assert_eq!([1, 3].map(|id| testbed.node(id).replica.status().failure), [None, None]);

        testbed.set_faults(&[]);
        testbed.node(3).wait_for_failure().await;
        assert_eq!(testbed.node(1).used("s1").await, 6);
    });
}

#[test]
fn a_rolled_back_node_never_votes_again_and_its_own_disk_is_accepted() {
    for reaches_leader_at_start in [true, false] {
        Setup::voters(3).check(async move |testbed: &Testbed| {
            let copies = copy_disks(testbed).await;
            testbed.set_faults(&[Crash(vec![2])]);
            testbed.node(1).insist(usage("s1", 2, 1_000)).await.expect("a response");
            wait_until_acknowledged(&testbed.node(1), &testbed.node(2)).await;
            testbed.set_faults(&[Crash(vec![1, 2])]);
            let current = testbed.copy_disk(2);
            testbed.roll_back(2, &copies[1]);

            if !reaches_leader_at_start {
                testbed.set_faults(&[Crash(vec![2]), Cut(vec![0], vec![1])]);
                wait_until("node 2 starts", || testbed.node(2).cluster.phase().borrow().runs()).await;
            }
            testbed.set_faults(&[Crash(vec![2])]);
            assert!(testbed.node(2).wait_for_failure().await.contains("rolled back"));
            let rejected = || testbed.node(1).replica.status().rejected;
            wait_until("node 2 is listed", || rejected() == [(2, Conflict::LostEntries)].into()).await;

            // With node 3, which missed the write, it would form a majority.
            testbed.set_faults(&[Crash(vec![1, 2])]);
            testbed.set_faults(&[Cut(vec![0], vec![1, 2])]);
            assert!(testbed.node(2).wait_for_failure().await.contains("rolled back"));

            testbed.set_faults(&[Crash(vec![1, 2])]);
            testbed.roll_back(2, &current);
            testbed.set_faults(&[Crash(vec![2])]);
            assert_eq!(testbed.node(2).used("s1").await, 1_001);
            assert!(rejected().is_empty());
        });
    }
}

#[test]
fn a_node_that_is_reverted_with_its_memory_stops_when_its_leader_reaches_it() {
    Setup::voters(3).check(async |testbed: &Testbed| {
        let copies = copy_disks(testbed).await;
        testbed.node(1).insist(usage("s1", 2, 1_000)).await.expect("a response");
        wait_until_acknowledged(&testbed.node(1), &testbed.node(2)).await;
        testbed.set_faults(&[Crash(vec![1])]);
        testbed.roll_back(2, &copies[1]);

        // Unlike a restarted process, a reverted one remembers that it has served.
        testbed.set_faults(&[Cut(vec![0, 2], vec![1])]);
        wait_until("node 2 starts", || testbed.node(2).cluster.phase().borrow().runs()).await;
        testbed.node(2).cluster.shared().expect("a running node").has_served.store(true, Ordering::Relaxed);

        testbed.set_faults(&[]);
        assert!(testbed.node(2).wait_for_failure().await.contains("rolled back"));
        assert_eq!(testbed.node(3).used("s1").await, 1_001);
    });
}

/// Lets nodes 1 and 2 lose only blank entries, which the stopped node 3 has applied. Node 2 then purges its log, so that
/// only node 1 can see the difference.
async fn lose_blank_entries(testbed: &Testbed) {
    let copies = copy_disks(testbed).await;
    sleep(Duration::from_secs(8)).await;
    roll_back_majority(testbed, &copies).await;

    let index = |id| testbed.node(id).cluster.parts().published.newest().index();
    wait_until("the majority's log is longer", || index(2) > index(3)).await;
    testbed.purge(vec![testbed.node(2)]).await;
}

#[test]
fn a_node_stops_although_only_its_leader_can_see_the_conflict() {
    Setup::voters(3).check(async |testbed: &Testbed| {
        lose_blank_entries(testbed).await;
        testbed.set_faults(&[]);

        let reason = testbed.node(3).wait_for_failure().await;
        assert!(reason.contains("a majority of the voters (nodes 1, 2)"), "{reason}");
        for id in [1, 2] {
            assert_eq!(testbed.node(id).replica.status().rejected, [(3, Conflict::Diverged)].into());
        }
    });
}

#[test]
fn a_verdict_ends_once_a_snapshot_has_removed_the_difference() {
    Setup::voters(3).check(async |testbed: &Testbed| {
        lose_blank_entries(testbed).await;
        make_leader(testbed, 2).await;
        testbed.set_faults(&[Cut(vec![1], vec![2])]);
        wait_until("node 1 rejects node 3", || testbed.node(1).replica.status().rejected.contains_key(&3)).await;

        testbed.set_faults(&[]);
        testbed.node(3).wait_until_serving().await;
        let without_leader = Conditions::new(&[Crash(vec![1])], &testbed.ids(), None);
        testbed.impose(&without_leader);
        limits::check_readiness_during(testbed, limits::check_service(testbed), || ()).await;
        assert!(testbed.running().iter().all(|node| node.replica.status().rejected.is_empty()));
    });
}

#[test]
fn a_rolled_back_leader_and_a_lagging_node_do_not_outvote_a_running_follower() {
    Setup::voters(3).check(async |testbed: &Testbed| {
        sleep(MEMBERS_FLUSHED).await;
        let copy = testbed.copy_disk(1);
        testbed.set_faults(&[Crash(vec![2])]);
        testbed.node(2).insist(usage("s1", 1, 1_000)).await.expect("a response");
        testbed.set_faults(&[Crash(vec![0, 2])]);
        testbed.roll_back(1, &copy);

        // The others can ask node 2, but it cannot campaign yet, so it does not win by being quicker.
        testbed.set_faults(&[Firewall(vec![1], vec![0, 2])]);
        sleep(Duration::from_secs(8)).await;
        testbed.set_faults(&[]);
        for node in testbed.running() {
            assert_eq!(node.used("s1").await, 1_000, "node {}", node.id);
        }
    });
}

#[test]
fn a_leader_that_lost_power_before_it_synced_a_committed_write_rejoins() {
    Setup::voters(3).check(async |testbed: &Testbed| {
        sleep(MEMBERS_FLUSHED).await;
        testbed.set_faults(&[HangingSyncs(vec![0])]);
        reports(&testbed.node(2), 1..=3).await;
        testbed.set_faults(&[PowerCut(vec![0])]);

        testbed.set_faults(&[]);
        assert_eq!(testbed.node(1).used("s1").await, 30);
    });
}

#[test]
fn a_node_that_lost_power_just_after_joining_notices_a_second_bootstrap() {
    Setup::voters(3).check(async |testbed: &Testbed| {
        sleep(MEMBERS_FLUSHED).await;
        testbed.set_faults(&[PowerCut(vec![0, 1, 2])]);
        Box::pin(form(testbed, 2)).await;

        testbed.set_faults(&[]);
        let rejects = |id, other: u64| {
            testbed.node(id).replica.status().rejected.remove(&other) == Some(Conflict::OtherBootstrap)
        };
        wait_until("both sides report the conflict", || rejects(3, 1) && rejects(1, 3)).await;
    });
}
