//! Scenarios in which an operator changes a cluster of one to five voters while clients use it.

use std::time::Duration;

use fastrand::Rng;
use tokio::time::sleep;

use super::limits::{eventually, take_writes};
use super::plan::Fault::Firewall;
use super::plan::{MAX_ROUND_TRIP_MS, MAX_SYNC_MS};
use super::procedures::{Operator, Shutdown};
use super::run::{KEEP_LOG_BYTES, under_load};
use super::testbed::{Setup, Testbed};
use crate::host::Outcome;
use crate::tests::durability::reports;

/// The number of procedures in a random scenario.
const PROCEDURES: usize = 8;
const MAX_VOTERS: usize = 5;
/// The longest pause between two procedures, in milliseconds.
const MAX_PAUSE_MS: u64 = 500;

pub(super) fn simulate(seed: u64) -> Outcome {
    let mut rng = Rng::with_seed(seed);
    // Two voters need each other, so most mistakes show there first.
    let voters = [1, 2, 2, 2, 3, 3, 4, 5][rng.usize(..8)];
    let purges = rng.u8(..4) == 0;
    let setup = Setup { seed, keep_log_bytes: purges.then_some(KEEP_LOG_BYTES), ..Setup::voters(voters) };

    setup.simulate(async move |testbed: &Testbed| {
        let mut operator = Operator::new(testbed);
        operator.meets_faults = rng.bool();
        if rng.u8(..4) == 0 {
            operator.round_trip_ms = rng.u64(..=MAX_ROUND_TRIP_MS);
            operator.sync_ms = rng.u64(..=MAX_SYNC_MS);
        }
        Box::pin(under_load(testbed, seed, async |_| Box::pin(operate(testbed, operator, purges)).await)).await;
    })
}

async fn operate(testbed: &Testbed, mut operator: Operator<'_>, purges: bool) {
    operator.impose(None);
    for _ in 0..PROCEDURES {
        sleep(Duration::from_millis(operator.rng.u64(..MAX_PAUSE_MS))).await;
        Box::pin(follow_random_procedure(testbed, &mut operator, purges)).await;
        if purges && operator.stopped.is_empty() {
            testbed.purge(testbed.running()).await;
        }
    }

    operator.round_trip_ms = 0;
    operator.sync_ms = 0;
    operator.stopped.clear();
    operator.impose(None);
}

async fn follow_random_procedure(testbed: &Testbed, operator: &mut Operator<'_>, purges: bool) {
    let ids = testbed.ids_by_rank();
    let id = if operator.rng.bool() { ids[0] } else { ids[operator.rng.usize(..ids.len())] };
    let learner = ids.iter().copied().find(|id| !operator.voters.contains(id));
    let shutdown = if operator.rng.bool() { Shutdown::Graceful } else { Shutdown::Kill };

    let choice = operator.rng.u8(..16);
    if purges && choice <= 2 {
        // A new node that begins with a snapshot only learns the announced addresses, as the manual warns.
        Box::pin(operator.finish_moves()).await;
    }
    match (choice, learner) {
        (0 | 1, Some(learner)) if operator.voters.len() < MAX_VOTERS => Box::pin(operator.promote(learner)).await,
        (0 | 1, None) => {
            let new = Box::pin(operator.add()).await;
            if operator.voters.len() < MAX_VOTERS && operator.rng.bool() {
                Box::pin(operator.promote(new)).await;
            }
        }
        (2, _) if operator.voters.contains(&id) => Box::pin(operator.replace(id)).await,
        (0..=3, _) => _ = Box::pin(operator.remove(id)).await,
        (4, _) => Box::pin(operator.transfer(id)).await,
        (5 | 6, _) => Box::pin(operator.announce(id)).await,
        (7 | 8, _) => Box::pin(operator.mistype(id)).await,
        (9 | 10, _) => Box::pin(operator.relocate(id, shutdown)).await,
        (11 | 12, _) => Box::pin(operator.relocate_unannounced(id, shutdown)).await,
        (13 | 14, _) if !operator.stopped.contains(&id) && operator.has_majority_without(id) => {
            Box::pin(operator.stop(id, Shutdown::Graceful)).await;
        }
        _ => Box::pin(operator.restart(id)).await,
    }
}

#[test]
fn all_addresses_can_be_announced_long_before_the_nodes_move() {
    for voters in [2, 3] {
        Setup::voters(voters).check(async |testbed: &Testbed| {
            let mut operator = Operator::new(testbed);
            for id in testbed.ids() {
                operator.announce(id).await;
            }

            // After these, nodes can only find each other at the addresses that they have saved.
            testbed.purge(testbed.running()).await;
            for id in testbed.ids() {
                operator.restart(id).await;
            }
            Box::pin(operator.finish_moves()).await;
        });
    }
}

#[test]
fn a_mistyped_address_stops_no_writes_and_can_be_corrected() {
    Setup::voters(2).check(async |testbed: &Testbed| {
        let mut operator = Operator::new(testbed);
        for id in [1, 2].repeat(4) {
            operator.mistype(id).await;
        }
        operator.transfer(2).await;

        for id in [1, 2] {
            operator.announce(id).await;
        }
        Box::pin(operator.finish_moves()).await;
    });
}

#[test]
fn an_unreachable_leader_keeps_serving_if_no_other_voter_can_win() {
    Setup::voters(3).check(async |testbed: &Testbed| {
        let mut operator = Operator::new(testbed);
        operator.stop(3, Shutdown::Graceful).await;
        let address = operator.restart_elsewhere(1, Shutdown::Kill).await;
        let one = testbed.node(1);
        one.wait_until_serving().await;
        let term = one.replica.status().term;

        sleep(Duration::from_secs(10)).await;
        reports(&one, 1..=1).await;
        assert_eq!(one.replica.status().term, term);

        testbed.unannounced.set(None);
        operator.update(1, address).await;
    });
}

#[test]
fn a_leader_resumes_if_its_successor_is_cut_off_during_the_transfer() {
    Setup::voters(2).check(async |testbed: &Testbed| {
        let one = testbed.node(1);
        let term = one.replica.status().term;
        testbed.set_faults(&[Firewall(vec![1], vec![0])]);
        one.cluster.parts().raft().unwrap().trigger().transfer_leader(2).await.unwrap();

        eventually("a node accepts writes", take_writes(testbed, 1)).await;
        let status = one.replica.status();
        assert!(status.leader == Some(1) && status.term > term, "{status:?}");
    });
}
