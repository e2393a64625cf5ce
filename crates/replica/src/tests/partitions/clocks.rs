//! A node's wall clock jumps while the node is comparing it with those of its peers.

use std::time::Duration;

use tokio::time::sleep;

use super::plan::Fault::{RoundTrip, WrongClock};
use super::testbed::{Setup, Testbed};
use crate::cluster::{clock, time};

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
