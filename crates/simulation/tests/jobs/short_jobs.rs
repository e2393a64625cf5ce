//! Measures how many short jobs start on bound seats, compared with licensed ones.

use fastrand::Rng;
use quartermaster_agent::Schedule;
use quartermaster_core::domain::state::NEWEST_RULES;

use crate::backlog::{Step, Submission, Team};
use crate::plan::{BOUND, Capacity};
use crate::server::DEFAULT_SCHEDULE;

const DURATION_MS: u64 = 10 * 60_000;

/// Returns the starts of four loops, whose jobs take 2 to 10 seconds.
fn starts(types: &'static [&'static str], seats: u64, schedule: Schedule) -> u64 {
    let capacity = Capacity { issued: seats, spare: 0, mesh: seats, solver: 1 };
    let mut team = Team::new(NEWEST_RULES, capacity, schedule, Rng::with_seed(1));

    let submission = Submission { user: "ann", types, tokens: 1, waits: true, mean_ms: 6_000, is_loop: true };
    (0..4).for_each(|_| team.after(0, Step::Submit(submission)));
    team.count_starts(DURATION_MS)
}

#[test]
fn bound_seats_start_two_thirds_as_many_short_jobs_as_licensed_ones() {
    let licensed = starts(&["mesh"], 4, DEFAULT_SCHEDULE);
    for seats in [4, 100] {
        let bound = starts(&[BOUND], seats, DEFAULT_SCHEDULE);
        let without_early_readings = starts(&[BOUND], seats, Schedule { is_fixed: true, ..DEFAULT_SCHEDULE });
        println!("{seats} seats: {licensed} licensed, {bound} bound, {without_early_readings} without early readings");

        assert!(3 * bound >= 2 * licensed);
        assert!(3 * without_early_readings < licensed);
    }
}
