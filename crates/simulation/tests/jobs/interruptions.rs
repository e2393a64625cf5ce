//! Which of the jobs that stop waiting count as denials.

use crate::plan::{BOUND, Episode, Incident, JobPlan};
use crate::scenario::{Outcome, job, plan, run};

fn holder(types: &'static [&'static str], duration: u64) -> JobPlan {
    JobPlan { duration, ..job("ann", types, 1) }
}

/// Runs jobs with one seat of each type, and interrupts the last job after it has waited this many seconds.
fn interrupt_after(seconds: u64, jobs: Vec<JobPlan>) -> Outcome {
    let last = jobs.len() - 1;
    let from = jobs[last].submitted + seconds;
    let mut plan = plan(1, jobs);
    plan.episodes.push(Episode { from, until: from + 1, incident: Incident::Cancel(last) });
    run(plan)
}

#[test]
fn an_expired_wait_is_a_denial_however_short_it_is() {
    let jobs = vec![holder(&["solver"], 30), JobPlan { wait: Some(5), ..job("bob", &["solver"], 2) }];
    assert_eq!(run(plan(1, jobs)).day("solver").unserved, 1);
}

#[test]
fn an_interrupted_job_is_a_denial_only_after_five_minutes() {
    for types in [&["solver"], &[BOUND]] {
        for (seconds, denials) in [(305, 1), (295, 0), (3, 0)] {
            let day = interrupt_after(seconds, vec![holder(types, 320), job("bob", types, 2)]).day(types[0]);
            assert_eq!([day.queued, day.unserved, day.by_rule], [denials, denials, 0], "{types:?} after {seconds} s");
        }
    }
}

#[test]
fn the_five_minutes_include_the_wait_for_an_earlier_type() {
    let jobs = vec![holder(&["mesh"], 280), holder(&["solver"], 320), job("bob", &["mesh", "solver"], 2)];
    assert_eq!(interrupt_after(305, jobs).day("solver").unserved, 1);
}
