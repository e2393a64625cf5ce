//! Tests of the result that an interrupted membership change reports.

use std::pin::pin;
use std::time::Duration;

use futures_util::poll;
use openraft::async_runtime::WatchReceiver as _;
use tokio::time::sleep;

use super::plan::Fault::Cut;
use super::testbed::{Setup, Testbed};
use crate::Unavailable;
use crate::cluster::members::change_as_leader;
use crate::peers::messages::MembersCall;
use crate::tests::fixture::wait_until;

#[test]
fn a_change_whose_second_step_is_refused_has_an_unknown_result() {
    Setup::voters(3).check(async |testbed: &Testbed| {
        let machine = testbed.machine(1);
        let shared = machine.node.cluster.parts();
        let raft = shared.raft().expect("a running node");
        let mut change = pin!(machine.process.run(Box::pin(change_as_leader(shared, MembersCall::Remove(3)))));

        // The change is suspended from when it has proposed its first step until that is committed.
        while raft.metrics().borrow_watched().membership_config.get_joint_config().len() == 1 {
            assert!(poll!(&mut change).is_pending());
            sleep(Duration::from_millis(1)).await;
        }
        wait_until("the first step is committed", || {
            shared.published.newest().membership.get_joint_config().len() == 2
        })
        .await;

        // A leader refuses all writes during a transfer.
        testbed.set_faults(&[Cut(vec![0], vec![1, 2])]);
        raft.trigger().transfer_leader(2).await.unwrap();
        assert_eq!(change.await, Err(Unavailable::Unknown));
    });
}
