//! Jobs that end before a reading has listed them, and make the next ones wait for a reading.

use fastrand::Rng;
use quartermaster_agent::Schedule;
use quartermaster_core::domain::state::NEWEST_RULES;

use crate::backlog::{READING_MS, Step, Submission, Team};
use crate::plan::{BOUND, Capacity, Episode, Incident, JobPlan};
use crate::scenario::{self, job};
use crate::server::DEFAULT_SCHEDULE;

const DURATION_MS: u64 = 10 * 60_000;

/// Returns the starts of four loops, whose jobs take 2 to 10 seconds.
fn starts(types: &'static [&'static str], seats: u64, schedule: Schedule, reading_ms: u64) -> u64 {
    let capacity = Capacity { issued: seats, spare: 0, mesh: seats, solver: 1 };
    let mut team = Team::new(NEWEST_RULES, capacity, schedule, Rng::with_seed(1));
    team.reading_ms = reading_ms;

    let submission = Submission { user: "ann", types, tokens: 1, waits: true, mean_ms: 6_000, is_loop: true };
    (0..4).for_each(|_| team.after(0, Step::Submit(submission)));
    team.count_starts(DURATION_MS)
}

#[test]
fn bound_seats_start_most_of_the_short_jobs_that_licensed_ones_do() {
    let licensed = starts(&["mesh"], 4, DEFAULT_SCHEDULE, READING_MS);
    for (seats, reading_ms, min_percent) in [(4, READING_MS, 85), (100, READING_MS, 85), (4, 1_000, 67)] {
        let bound = starts(&[BOUND], seats, DEFAULT_SCHEDULE, reading_ms);
        let fixed = starts(&[BOUND], seats, Schedule { is_fixed: true, ..DEFAULT_SCHEDULE }, reading_ms);
        println!("{seats} seats, {reading_ms} ms: {licensed} licensed, {bound} bound, {fixed} without early readings");

        assert!(100 * bound >= min_percent * licensed);
        assert!(3 * fixed < licensed);
    }
}

/// Returns a job of two seconds, which waits for at most five.
fn brief(submitted: u64) -> JobPlan {
    JobPlan { wait: Some(5), duration: 2, ..job("ann", &[BOUND], submitted) }
}

#[test]
fn jobs_whose_wait_ends_before_the_next_reading_try_the_withheld_seats() {
    let outcome = scenario::run(scenario::plan(100, vec![brief(1), brief(6), brief(6), brief(6)]));
    assert!(outcome.starts.iter().all(|start| start.is_some_and(|at| at <= 11)), "{:?}", outcome.starts);

    let day = outcome.day(BOUND);
    assert_eq!([day.granted, day.queued, day.served, day.true_denials()], [4, 0, 0, 0]);
}

#[test]
fn the_last_try_takes_no_seat_from_a_waiting_job_and_is_one_denial() {
    let outcome = scenario::run(scenario::plan(1, vec![brief(1), job("bob", &[BOUND], 5), brief(6)]));
    assert_eq!(outcome.starts, [Some(1), Some(30), None]);
    assert_eq!(outcome.day(BOUND).true_denials(), 1);
}

#[test]
fn a_job_that_the_server_has_refused_makes_no_last_try() {
    let mut plan = scenario::plan(2, vec![brief(1)]);
    plan.episodes.push(Episode { from: 1, until: 20, incident: Incident::Rush });

    let day = scenario::run(plan).day(BOUND);
    assert_eq!([day.granted, day.served, day.unserved], [1, 0, 1]);
}
