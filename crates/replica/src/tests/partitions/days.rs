//! Steps all clocks past midnight while nodes are down or lose power. However a node catches up, it must end with the
//! same history as the others.

use std::time::Duration;

use fastrand::Rng;
use quartermaster_types::duration::DAY_MS;
use tokio::time::sleep;

use super::limits::eventually;
use super::operator;
use super::plan::Fault::{Crash, PowerCut};
use super::testbed::{Setup, Testbed};
use crate::as_of::Archive as _;
use crate::host::Outcome;
use crate::tests::as_of::used_at;
use crate::tests::fixture::{admin, usage, wait_until};

const DAYS: u64 = 5;

pub(super) fn simulate(seed: u64) -> Outcome {
    Setup { seed, ..Setup::voters(3) }.simulate(async move |testbed: &Testbed| {
        let mut rng = Rng::with_seed(seed);
        let mut absent = rng.usize(..3);
        let mut reports = Vec::new();
        for day in 1..=DAYS {
            testbed.set_faults(&[Crash(vec![absent])]);
            testbed.simulation.step_clocks(DAY_MS);
            reports.push(report(testbed, day).await);

            // The day's checkpoint is written within this time.
            sleep(Duration::from_millis(rng.u64(..100))).await;
            match rng.u8(..6) {
                0 => testbed.set_faults(&[PowerCut(vec![0, 1, 2])]),
                1 => testbed.stop(&testbed.ids()).await,
                2 => testbed.purge(testbed.running()).await,
                3 => absent = rng.usize(..3),
                _ => {}
            }
        }

        testbed.set_faults(&[]);
        eventually("a new node joins", operator::join(testbed)).await;
        check_history(testbed, &reports).await;
    })
}

/// Reports as many bytes as the day's number, and returns the record.
async fn report(testbed: &Testbed, day: u64) -> u64 {
    let command = usage("s1", day, day);
    let reply = operator::at_any_node(testbed, async |node, deadline| {
        node.replica.submit(&admin(), None, &command, deadline).await.ok()
    });
    eventually("the report is counted", reply).await.seq
}

async fn check_history(testbed: &Testbed, reports: &[u64]) {
    for node in testbed.all_running() {
        node.wait_until_serving().await;
        for (day, &seq) in (1..=DAYS).zip(reports) {
            assert_eq!(Box::pin(used_at(&node, seq)).await, Ok(day), "node {}", node.id);
        }

        let journal = &node.cluster.parts().storage.journal;
        let days = journal.position().days;
        assert_eq!(days.len(), reports.len());
        for (day, end) in days.iter() {
            let what = format!("node {} has a checkpoint at the end of {day}", node.id);
            wait_until(&what, || journal.checkpoints().is_ok_and(|found| found.contains(end))).await;
        }
    }
}
