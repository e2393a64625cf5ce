//! A node compares its time with the clocks of its peers while its own clock jumps, or while it is catching up.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::sleep;

use super::plan::Fault::{Crash, Firewall, RoundTrip, WrongClock};
use super::testbed::{Setup, Testbed};
use crate::cluster::{clock, time};
use crate::tests::fixture::wait_until;

const DAY_MS: i64 = 86_400_000;

#[test]
fn a_clock_that_is_wrong_only_when_a_poll_ends_does_not_step_cluster_time() {
    Setup::voters(3).check(async |testbed: &Testbed| {
        // A poll takes longer than each phase, so some polls begin with the right time and end with the wrong one.
        let distance = RoundTrip(vec![0], 300);
        let phase = Duration::from_millis(200);
        for _ in 0..30 {
            testbed.set_faults(&[distance.clone(), WrongClock(0, -DAY_MS)]);
            sleep(phase).await;
            testbed.set_faults(std::slice::from_ref(&distance));
            assert_eq!(testbed.node(1).cluster.parts().clock.pending_step_ms(), 0);
            sleep(phase).await;
        }

        let cluster_time = testbed.node(1).cluster.parts().clock.now();
        assert!(cluster_time.0.abs_diff(clock::wall().0) < 10_000, "{cluster_time}");
    });
}

#[test]
fn the_time_to_accept_is_right_as_soon_as_this_clock_is_corrected() {
    Setup::voters(3).check(async |testbed: &Testbed| {
        testbed.set_faults(&[WrongClock(0, -DAY_MS)]);
        sleep(Duration::from_secs(3)).await;
        testbed.set_faults(&[]);

        let node = testbed.node(1);
        let proposed = time::right_time(node.cluster.parts(), &node.replica.status().members).unwrap();
        assert!(proposed.to.0.abs_diff(clock::wall().0) < 1_000, "{}", proposed.to);
    });
}

#[test]
fn a_follower_asks_for_a_stamp_only_once_it_has_caught_up() {
    Setup::voters(3).check(async |testbed: &Testbed| {
        let records = || testbed.node(1).cluster.parts().published.newest().state.heads.seq;
        testbed.set_faults(&[Crash(vec![2])]);
        sleep(Duration::from_millis(2 * clock::FREE_STEP_MS)).await;
        let before = records();

        // The follower can send requests to the leader, but gets no entries.
        testbed.set_faults(&[Firewall(vec![0], vec![2])]);
        sleep(Duration::from_secs(20)).await;
        assert_eq!(records(), before);

        testbed.set_faults(&[]);
        wait_until("the follower serves", || testbed.node(3).cluster.parts().phase.borrow().serves()).await;
        assert_eq!(records(), before + 1);
    });
}

#[test]
fn a_burst_of_marks_costs_one_digest_and_the_next_mark_gets_its_own() {
    Setup::voters(1).check(async |testbed: &Testbed| {
        let node = testbed.node(1);
        let shared = node.cluster.parts();
        let mark = |seq| {
            shared.state_digests.compute(seq, Arc::clone(&shared.published.newest().state), Arc::downgrade(shared))
        };
        let positions = || shared.state_digests.digests().iter().map(|(seq, _)| *seq).collect::<Vec<_>>();

        // A simulated thread does not run until this task waits.
        (1..=5).for_each(mark);
        sleep(Duration::from_secs(1)).await;
        assert_eq!(positions(), [5]);

        mark(6);
        sleep(Duration::from_secs(1)).await;
        assert_eq!(positions(), [5, 6]);
    });
}
