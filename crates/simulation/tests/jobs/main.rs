//! Simulates jobs that share licensed seats, and the seats of a FlexNet server.
//!
//! Each seed gives a [`plan`] of jobs, faults and edits. The [`site`] carries it out second by second, with the real
//! decisions of `seat run`, the real client and the real API at their default settings, and checks the [`invariants`].
//!
//! The [`backlog`] of a team is too long for that, so its jobs are simpler. In both simulations, the [`referee`] checks who
//! gets a seat.

mod backlog;
mod discovery;
mod host;
mod interruptions;
mod invariants;
mod job;
mod outages;
mod plan;
mod policy;
mod referee;
mod scenario;
mod server;
mod several_types;
mod short_jobs;
mod site;
mod throughput;

use std::panic::{RefUnwindSafe, catch_unwind};

use quartermaster_core::domain::state::{NEWEST_RULES, RULES_10, RULES_11};
use quartermaster_testkit::for_each_seed;

use crate::backlog::Team;
use crate::plan::{Episode, Incident, JobPlan, LONG_WAIT, Plan};
use crate::referee::reports;
use crate::site::Site;

#[test]
fn no_seed_stops_or_fails_a_job_without_a_real_reason() {
    for_each_seed("--test jobs", 0..60, |seed| drop(Site::of_seed(seed, NEWEST_RULES, Plan::of_faults).run()));
}

#[test]
fn no_seed_of_a_team_keeps_a_job_from_an_idle_seat() {
    for_each_seed("--test jobs", 0..30, |seed| drop(Site::of_seed(seed, NEWEST_RULES, Plan::of_team).run()));
}

#[test]
fn no_seed_of_a_backlog_breaks_a_rule_or_starves_a_job() {
    for_each_seed("--test jobs", 0..40, |seed| Team::of_seed(seed, NEWEST_RULES).run());
}

#[test]
fn a_waiting_job_outlives_two_tokens_in_one_request() {
    let mut random = fastrand::Rng::with_seed(0);
    let mut plan = Plan::of_team(&mut random);
    let job = JobPlan { types: &["solver"], submitted: 0, wait: Some(LONG_WAIT), duration: 70, ..plan.jobs[0].clone() };
    plan.jobs = vec![job; 2];
    plan.fault_percent = 0;

    // The second job's first long poll ends after 20 seconds, and is repeated with the token of that time.
    plan.episodes = [10, 30].map(|from| Episode { from, until: from + 1, incident: Incident::ReplaceToken }).into();
    let trace = Site::new(NEWEST_RULES, plan, &mut random).run().join("\n");
    assert!(trace.contains("node1 starts its program"), "{trace}");
}

/// Runs seeds until each of these violations has failed one.
fn assert_finds(violations: &[&str], simulate: impl Fn(u64) + RefUnwindSafe) {
    let mut missing = violations.to_vec();
    for seed in 0..100 {
        if let Err(panic) = catch_unwind(|| simulate(seed)) {
            let message = panic.downcast_ref::<String>().map_or("", String::as_str);
            missing.retain(|violation| !message.contains(violation));
        }
        if missing.is_empty() {
            return;
        }
    }
    panic!("no seed has found {missing:?}");
}

#[test]
fn the_simulations_find_the_flaws_of_rules_10() {
    let in_backlog = [referee::REFUSED_WHILE_IDLE, referee::AGAINST_THE_RULES];
    assert_finds(&in_backlog, |seed| Team::of_seed(seed, RULES_10).run());

    assert_finds(&[invariants::ENDED_BY_PASSWORD], |seed| drop(Site::of_seed(seed, RULES_10, Plan::of_team).run()));
}

#[test]
fn the_simulation_finds_a_job_that_hoards_a_seat() {
    let simulate = |seed| drop(Site::of_seed(seed, NEWEST_RULES, Plan::of_team).with_hoarding_jobs().run());
    assert_finds(&[invariants::HOARDING], simulate);
}

#[test]
fn the_simulations_find_the_flaws_of_rules_11() {
    let violations = [reports::WRONG_CHECKOUTS, reports::WRONG_DENIALS];
    assert_finds(&violations, |seed| drop(Site::of_seed(seed, RULES_11, Plan::of_team).run()));
}

#[test]
fn a_simulation_of_jobs_can_be_replayed() {
    for seed in 0..3 {
        let run = || Site::of_seed(seed, NEWEST_RULES, Plan::of_faults).run();
        assert_eq!(run(), run());
    }
}
