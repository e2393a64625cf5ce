//! What becomes of a running job when no node answers for longer than its lease of 15 minutes.

use quartermaster_cli::job_seats::OnLoss;

use crate::plan::{Episode, Incident, JobPlan, LONG_WAIT};
use crate::scenario::{job, plan, run};

#[test]
fn only_a_job_that_can_wait_outlives_a_long_outage() {
    for (wait, on_loss, does_survive) in [
        (Some(LONG_WAIT), None, true),
        (Some(300), None, false),
        (None, None, false),
        (Some(LONG_WAIT), Some(OnLoss::Stop), false),
    ] {
        let long = JobPlan { wait, on_loss, duration: 1_000, ignores_sigterm: true, ..job("ann", &["solver"], 1) };
        let mut plan = plan(1, vec![long, job("bob", &["solver"], 2)]);
        plan.episodes.push(Episode { from: 10, until: 1_810, incident: Incident::Outage });

        let outcome = run(plan);
        assert_eq!(outcome.has_finished, [does_survive, true], "{wait:?} {on_loss:?}");
    }
}
