//! A node's wall clock jumps while the node is comparing it with those of its peers.

use std::time::Duration;

use tokio::time::sleep;

use super::plan::Fault::{Crash, OneWay, WrongClock};
use super::testbed::{Setup, Testbed};
use crate::cluster::{clock, time};

const DAY_MS: i64 = 86_400_000;

#[test]
fn a_clock_that_is_wrong_only_when_a_poll_ends_does_not_step_cluster_time() {
    Setup::voters(3).check(async |testbed: &Testbed| {
        // The responses are held back until the leader's clock is wrong, and no later poll gets any.
        testbed.set_faults(&[OneWay(vec![1, 2], vec![0])]);
        sleep(Duration::from_millis(1_500)).await;
        testbed.set_faults(&[Crash(vec![1, 2]), WrongClock(0, -DAY_MS)]);
        sleep(Duration::from_millis(100)).await;
        testbed.set_faults(&[Crash(vec![1, 2])]);

        assert_eq!(testbed.node(1).cluster.parts().clock.pending_step_ms(), 0);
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
