//! What becomes of a running job when no node answers for longer than its lease of 15 minutes.

use quartermaster_cli::job_seats::OnLoss;
use quartermaster_simulation::Fault;

use crate::plan::{BOUND, Episode, Incident, JobPlan, LONG_WAIT, Plan};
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

/// Returns a plan with four seats, in which no request of any job gets through for this many seconds.
fn cut_off(seconds: u64, jobs: Vec<JobPlan>) -> Plan {
    let incident = Incident::Path { job: None, fault: Fault::ConnectionRefused, is_total: true };
    Plan { episodes: vec![Episode { from: 10, until: 10 + seconds, incident }], ..plan(4, jobs) }
}

#[test]
fn paused_jobs_come_before_those_that_have_not_started() {
    // These jobs lose their places, are submitted during the outage, or hold another type while they wait.
    for (types, submitted) in [(&["mesh"][..], 5), (&["mesh"], 900), (&[BOUND, "mesh"], 5)] {
        let mut jobs = vec![JobPlan { duration: 1_000, ..job("ann", &["mesh"], 1) }; 4];
        jobs.extend(vec![job("bob", types, submitted); 8]);

        // The first four have over 100 seconds of work left when they are paused.
        let outcome = run(cut_off(1_000, jobs));
        assert_eq!(outcome.has_finished, [true; 12]);
        let are_later = outcome.starts[4..].iter().all(|start| *start > Some(1_100));
        assert!(are_later, "{types:?} from {submitted}: {:?}", outcome.starts);
    }
}

#[test]
fn a_short_outage_delays_no_job_and_holding_back_fails_none() {
    let outcome = run(cut_off(30, vec![job("ann", &["mesh"], 11)]));
    assert!((Some(40)..Some(45)).contains(&outcome.starts[0]), "{:?}", outcome.starts);

    for wait in [123, 126, 135] {
        let outcome = run(cut_off(120, vec![JobPlan { wait: Some(wait), ..job("ann", &["mesh"], 11) }]));
        assert_eq!(outcome.has_finished, [true], "{wait}");
    }
}
