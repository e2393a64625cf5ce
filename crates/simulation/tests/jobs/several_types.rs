//! A regression whose jobs need a common type and a rare one.

use crate::plan::{BOUND, Episode, Incident, JobPlan, LONG_WAIT};
use crate::policy::{Edit, Rule};
use crate::scenario::{job, plan, run};

const REGRESSION: usize = 6;

#[test]
fn a_colleague_gets_the_common_type_at_once() {
    for types in [&["mesh", "solver"], &[BOUND, "solver"]] {
        let mut jobs = vec![job("ann", types, 0); REGRESSION];
        jobs.push(job("bob", &types[..1], 5));

        let starts = run(plan(6, jobs)).starts;
        assert_eq!(starts[REGRESSION], Some(5), "{starts:?}");
        assert!(starts[0].is_some() && starts[..REGRESSION].is_sorted(), "{starts:?}");
    }
}

#[test]
fn a_job_that_has_stepped_aside_stays_ahead_of_a_later_backlog() {
    let mut jobs = vec![job("ann", &["mesh", "solver"], 0); 4];
    jobs.extend(vec![job("bob", &["mesh"], 2); 12]);

    // Without their places, the last two jobs of the regression would start after the whole backlog.
    let starts = run(plan(2, jobs)).starts;
    assert!(starts[0].is_some() && starts[..4].is_sorted(), "{starts:?}");
    assert!(starts[3] < starts[12], "{starts:?}");
}

#[test]
fn a_job_at_its_limit_holds_no_other_seat_even_if_the_limit_is_set_while_it_waits() {
    for from in [0, 10] {
        let mut jobs = vec![JobPlan { duration: 100, ..job("ann", &["mesh", "solver"], 1) }; 3];
        jobs.push(JobPlan { wait: None, ..job("bob", &["mesh"], 40) });

        let mut plan = plan(2, jobs);
        let incident = Incident::Edit(Edit::Rule { seat_type: "solver", rule: Rule::Limit("ann", 1) });
        plan.episodes.push(Episode { from, until: LONG_WAIT, incident });

        let starts = run(plan).starts;
        assert!(starts.iter().all(Option::is_some), "{starts:?}");
    }
}

#[test]
fn the_history_has_one_checkout_for_each_job() {
    let mut jobs = vec![job("ann", &["mesh", "solver"], 0); REGRESSION];
    jobs.extend(vec![JobPlan { duration: 40, ..job("bob", &["mesh"], 2) }; 8]);

    let outcome = run(plan(4, jobs));
    for (seat_type, expected) in [("mesh", 14), ("solver", 6)] {
        let day = outcome.day(seat_type);
        assert!(day.returned > expected, "no seat of {seat_type} was returned unused");
        assert_eq!([day.granted + day.served, day.true_denials()], [expected, 0], "{seat_type}");
    }
}

#[test]
fn a_job_that_gets_only_one_of_its_types_has_no_checkout() {
    let jobs = vec![job("ann", &["solver"], 0), JobPlan { wait: None, ..job("bob", &["mesh", "solver"], 1) }];
    let outcome = run(plan(2, jobs));
    assert_eq!([outcome.day("mesh").granted, outcome.day("solver").true_denials()], [0, 1]);
}
