//! Tests that elections follow the replica's timers, and not those of openraft.

use std::time::Duration;

use futures_util::future::join;
use tokio::time::{Instant, sleep, timeout};

use super::machine::Ending;
use super::plan::Fault::{Crash, Cut};
use super::testbed::{Setup, Testbed};
use crate::tests::durability::reports;
use crate::tests::fixture::wait_until;

/// This allows for a start and for a split vote, but is only half of openraft's lease.
const ELECTED_WITHIN: Duration = Duration::from_millis(1_500);
/// This allows for new connections and a few syncs, but not for the pause before a batch is proposed again.
const COMMITTED_WITHIN: Duration = Duration::from_millis(45);

async fn expect_new_leader(testbed: &Testbed) {
    let is_replaced = || testbed.node(2).replica.status().leader.is_some_and(|leader| leader != 1);
    assert!(timeout(ELECTED_WITHIN, wait_until("another node leads", is_replaced)).await.is_ok(), "no leader in time");
}

#[test]
fn a_silent_leader_is_replaced_before_the_lease_of_openraft_ends() {
    Setup::voters(3).check(async |testbed: &Testbed| {
        reports(&testbed.node(2), 1..=1).await;
        testbed.end(1, Ending::PowerCut);
        expect_new_leader(testbed).await;
    });
}

#[test]
fn restarted_followers_do_not_wait_for_the_lease_of_their_former_leader() {
    Setup::voters(3).check(async |testbed: &Testbed| {
        reports(&testbed.node(2), 1..=1).await;
        testbed.set_faults(&[Crash(vec![0, 1, 2])]);
        testbed.set_faults(&[Crash(vec![0])]);
        expect_new_leader(testbed).await;
    });
}

#[test]
fn a_waiting_write_is_committed_as_soon_as_there_is_a_new_leader() {
    for id in [2, 3] {
        Setup::voters(3).check(async move |testbed: &Testbed| {
            reports(&testbed.node(id), 1..=1).await;
            sleep(Duration::from_secs(2)).await;
            testbed.end(1, Ending::Kill);

            let node = testbed.node(id);
            let elected = async {
                let mut leadership = node.cluster.parts().leadership.subscribe();
                leadership.wait_for(|now| now.leader.is_some_and(|leader| leader != 1)).await.unwrap();
                Instant::now()
            };
            let (elected, _) = join(elected, reports(&node, 2..=2)).await;
            assert!(elected.elapsed() < COMMITTED_WITHIN, "{:?}", elected.elapsed());
        });
    }
}

#[test]
fn a_node_that_is_cut_off_never_raises_its_term() {
    Setup::voters(3).check(async |testbed: &Testbed| {
        reports(&testbed.node(3), 1..=1).await;
        let term = testbed.node(3).replica.status().term;

        testbed.set_faults(&[Cut(vec![2], vec![0, 1])]);
        sleep(Duration::from_secs(15)).await;
        assert_eq!(testbed.node(3).replica.status().term, term);
    });
}
