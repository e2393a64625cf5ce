//! A regression whose jobs need a common type and a rare one.

use fastrand::Rng;
use quartermaster_core::domain::state::NEWEST_RULES;

use crate::plan::{BOUND, Capacity, Entrance, JobPlan, LONG_WAIT, Plan};
use crate::site::Site;

const REGRESSION: usize = 6;

fn job(user: &'static str, types: &'static [&'static str], submitted: u64) -> JobPlan {
    JobPlan {
        user,
        is_version_0_6: false,
        submitted,
        types,
        wait: Some(LONG_WAIT),
        grace: 0,
        on_loss: None,
        entrance: Entrance::AllNodes,
        preparation: 1,
        duration: 15,
        hides_exit_code: false,
        ignores_sigterm: false,
    }
}

/// Returns the time at which each job starts, if it does. The common types have this many seats, and `solver` has one.
fn starts(common: u64, jobs: Vec<JobPlan>) -> Vec<Option<u64>> {
    let count = jobs.len();
    let capacity = Capacity { issued: common, spare: 0, mesh: common, solver: 1 };
    let plan = Plan { capacity, fault_percent: 0, jobs, episodes: Vec::new() };
    let trace = Site::new(NEWEST_RULES, plan, &mut Rng::with_seed(0)).run();

    let start_of = |index| {
        let suffix = format!(" node{index} starts its program");
        trace.iter().find_map(|line| line.strip_suffix(&suffix)?.parse().ok())
    };
    (0..count).map(start_of).collect()
}

#[test]
fn a_colleague_gets_the_common_type_at_once() {
    for types in [&["mesh", "solver"], &[BOUND, "solver"]] {
        let mut jobs = vec![job("ann", types, 0); REGRESSION];
        jobs.push(job("bob", &types[..1], 5));

        let starts = starts(6, jobs);
        assert_eq!(starts[REGRESSION], Some(5), "{starts:?}");
        assert!(starts[0].is_some() && starts[..REGRESSION].is_sorted(), "{starts:?}");
    }
}

#[test]
fn a_job_that_has_stepped_aside_stays_ahead_of_a_later_backlog() {
    let mut jobs = vec![job("ann", &["mesh", "solver"], 0); 4];
    jobs.extend(vec![job("bob", &["mesh"], 2); 12]);

    // Without their places, the last two jobs of the regression would start after the whole backlog.
    let starts = starts(2, jobs);
    assert!(starts[0].is_some() && starts[..4].is_sorted(), "{starts:?}");
    assert!(starts[3] < starts[12], "{starts:?}");
}
