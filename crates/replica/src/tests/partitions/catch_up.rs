//! Tests of followers that are too far behind for the leader's log.

use std::ops::Range;

use super::plan::Fault::{LowSpace, PowerCut, Throttle};
use super::testbed::{Setup, Testbed};
use crate::apply::verify::verify;
use crate::tests::durability::checkpoint;
use crate::tests::fixture::{Node, large_usage, wait_until};

const KEEP_LOG_BYTES: u64 = 64 << 10;
const REPORT_BYTES: u64 = 32 << 10;
const SETUP: Setup = Setup { keep_log_bytes: Some(KEEP_LOG_BYTES), ..Setup::voters(3) };

async fn write(node: &Node, numbers: Range<u64>) {
    for number in numbers {
        node.insist(large_usage(number, REPORT_BYTES)).await.expect("a response");
    }
}

async fn wait_for_purge(node: &Node) {
    let log_bytes = || node.replica.stats().expect("statistics").log_bytes;
    wait_until("the log is within its limit", || log_bytes() <= 4 * KEEP_LOG_BYTES).await;
}

/// Stops node 3, and writes so much that it needs a snapshot.
async fn miss(testbed: &Testbed, numbers: Range<u64>) {
    testbed.node(3).wait_for_record(testbed.node(1).applied_seq()).await;
    testbed.stop(&[3]).await;
    write(&testbed.node(1), numbers).await;
    for id in [1, 2] {
        wait_for_purge(&testbed.node(id)).await;
    }
    testbed.simulation.network().take_received();
}

/// Checks that node 3 catches up by snapshot, and receives less than twice the reports that it has missed.
async fn assert_receives_little(testbed: &Testbed, missed: u64) {
    let node = testbed.node(3);
    node.wait_until_serving().await;
    let shared = node.cluster.parts();
    let received = testbed.simulation.network().take_received()[&3];
    assert!(shared.storage.snapshots.installed().is_some());
    assert!((missed / 2..2 * missed).contains(&(received / REPORT_BYTES)), "{received} bytes");
}

async fn assert_caught_up(testbed: &Testbed) {
    let expected = testbed.node(1).replica.status();
    let node = testbed.node(3);
    wait_until("node 3 catches up", || node.applied_seq() >= expected.applied_seq).await;
    testbed.stop(&[3]).await;

    let verified = verify(&testbed.machine(3).disk, None, |_, _| {}).expect("an intact journal");
    assert_eq!((verified.records, verified.digest), (expected.applied_seq, expected.digest));
}

#[test]
fn a_returning_follower_receives_only_what_it_missed() {
    SETUP.check(async |testbed: &Testbed| {
        write(&testbed.node(1), 0..100).await;
        checkpoint(&testbed.node(1)).await;
        miss(testbed, 100..116).await;

        testbed.set_faults(&[]);
        assert_receives_little(testbed, 16).await;
        assert_caught_up(testbed).await;
    });
}

#[test]
fn an_interrupted_transfer_leaves_the_old_state_usable() {
    SETUP.check(async |testbed: &Testbed| {
        miss(testbed, 0..40).await;
        let before = verify(&testbed.machine(3).disk, None, |_, _| {}).expect("a journal");

        testbed.set_faults(&[Throttle(vec![2])]);
        let received = testbed.node(3).dir.join("snapshots/received");
        wait_until("the transfer begins", || received.read_dir().is_ok_and(|mut files| files.next().is_some())).await;
        testbed.set_faults(&[PowerCut(vec![2])]);
        assert_eq!(verify(&testbed.machine(3).disk, None, |_, _| {}).expect("a journal"), before);

        testbed.set_faults(&[]);
        assert_caught_up(testbed).await;
    });
}

#[test]
fn a_follower_catches_up_although_the_log_is_purged_during_the_transfer() {
    SETUP.check(async |testbed: &Testbed| {
        write(&testbed.node(1), 0..60).await;
        miss(testbed, 60..84).await;

        testbed.set_faults(&[Throttle(vec![2])]);
        let is_sending = |id| testbed.node(id).cluster.parts().peers.oldest_snapshot_in_flight().is_some();
        wait_until("the transfer begins", || is_sending(1) || is_sending(2)).await;
        write(&testbed.node(1), 84..96).await;
        wait_for_purge(&testbed.node(1)).await;
        assert_receives_little(testbed, 36).await;
        assert_caught_up(testbed).await;
    });
}

#[test]
fn a_slow_follower_does_not_keep_the_leader_from_purging_its_log() {
    SETUP.check(async |testbed: &Testbed| {
        testbed.set_faults(&[Throttle(vec![2])]);
        let leader = testbed.node(1);
        write(&leader, 0..200).await;

        wait_for_purge(&leader).await;
        let purged = leader.replica.stats().expect("statistics").purged;
        assert!(
            purged > Some(testbed.node(3).cluster.parts().published.newest().index()),
            "the purge waited for node 3"
        );

        testbed.set_faults(&[]);
        assert_caught_up(testbed).await;
    });
}

#[test]
fn every_node_shows_the_progress_of_a_transfer_instead_of_the_error_of_an_earlier_one() {
    SETUP.check(async |testbed: &Testbed| {
        miss(testbed, 0..40).await;
        let error = || testbed.node(1).report_of(1).snapshot_errors.remove(&3);
        testbed.set_faults(&[LowSpace(vec![2])]);
        wait_until("the snapshot is refused", || error().is_some_and(|error| error.contains("free disk space"))).await;

        testbed.set_faults(&[Throttle(vec![2])]);
        for node in testbed.running() {
            let transfer = || node.replica.status().members[2].report.snapshot_transfer;
            wait_until("the progress shows", || {
                transfer().is_some_and(|transfer| transfer.received_bytes > REPORT_BYTES)
            })
            .await;
        }
        assert_eq!(error(), None);

        assert_caught_up(testbed).await;
    });
}
