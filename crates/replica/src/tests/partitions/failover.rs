//! Tests of when a leader is replaced. Elections follow the replica's timers, and not those of openraft.

use std::assert_matches;
use std::time::Duration;

use futures_util::future::join;
use tokio::time::{Instant, sleep, timeout};

use super::conditions::Conditions;
use super::limits::{REQUEST_TIMEOUT, eventually, take_writes};
use super::machine::Ending;
use super::operator;
use super::plan::Fault::{Crash, Cut};
use super::testbed::{POLL_INTERVAL, Setup, Testbed};
use crate::host::network::Link;
use crate::peers::messages::MembersCall;
use crate::tests::durability::reports;
use crate::tests::fixture::{large_usage, wait_until};
use crate::{Unavailable, ignore};

/// This allows for a start and for a split vote, but is only half of openraft's lease.
const ELECTED_WITHIN: Duration = Duration::from_millis(1_500);
/// This allows for new connections and a few syncs, but not for the pause before a batch is proposed again.
const COMMITTED_WITHIN: Duration = Duration::from_millis(45);
/// The guaranteed time for replacing a leader that cannot send entries.
const UNBLOCKED_WITHIN: Duration = Duration::from_secs(30);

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

/// Changes the links from node 1 to `receivers`, and gives that node a write of `bytes` to send over them.
async fn send_over(testbed: &Testbed, link: Link, receivers: &[u64], bytes: u64) {
    let node = testbed.node(1);
    reports(&node, 1..=1).await;
    wait_until("its connections are open", || [2, 3].iter().all(|&id| node.cluster.parts().peers.is_connected(id)))
        .await;

    let mut conditions = Conditions::default();
    conditions.links.extend(receivers.iter().map(|&id| ((1, id), link)));
    testbed.impose(&conditions);
    ignore(timeout(Duration::from_millis(100), node.admin(large_usage(1, bytes))).await);
}

#[test]
fn a_leader_that_cannot_send_entries_is_replaced_until_it_can() {
    for seed in 0..4 {
        Setup { seed, ..Setup::voters(3) }.check(async |testbed: &Testbed| {
            send_over(testbed, Link { drops_large: true, ..Link::default() }, &[2, 3], 10_000).await;
            let leader = || testbed.ids_by_rank()[0];
            let served = async {
                while leader() == 1 {
                    sleep(POLL_INTERVAL).await;
                }
                take_writes(testbed, 3).await;
            };
            assert!(timeout(UNBLOCKED_WITHIN, Box::pin(served)).await.is_ok(), "the leader was not replaced");

            // It has caught up, but is still not accepted as a successor.
            sleep(UNBLOCKED_WITHIN).await;
            let transfer = testbed.change(leader(), MembersCall::Transfer(1), Instant::now() + REQUEST_TIMEOUT).await;
            assert_matches!(transfer, Err(Unavailable::Membership(_)));

            // It has the lowest id, so it would normally win the next term.
            let node = testbed.node(1);
            let term = node.replica.status().term;
            testbed.end(leader(), Ending::Kill);
            eventually("the other two nodes serve", take_writes(testbed, 2)).await;
            assert_eq!((node.cluster.parts().leads(), node.replica.status().term), (false, term + 1));

            testbed.set_faults(&[]);
            eventually("it can lead again", operator::make_leader(testbed, 1)).await;
        });
    }
}

#[test]
fn a_leader_stays_if_it_can_send_entries_to_a_majority_however_slowly() {
    let blocked = Link { drops_large: true, ..Link::default() };
    let slow = Link { bits_per_second: Some(300_000), ..Link::default() };
    for (link, receivers) in [(blocked, &[3][..]), (slow, &[2, 3])] {
        Setup::voters(3).check(async move |testbed: &Testbed| {
            let term = testbed.node(1).replica.status().term;
            send_over(testbed, link, receivers, 500_000).await;
            sleep(2 * UNBLOCKED_WITHIN).await;

            reports(&testbed.node(2), 2..=2).await;
            assert_eq!(testbed.node(2).replica.status().term, term);
        });
    }
}
