//! Simulates jobs that share licensed seats, and the seats of a FlexNet server.
//!
//! Each seed gives a [`plan`] of jobs and faults. The [`site`] carries it out second by second, with the real decisions of
//! `seat run`, the real client and the real API at their default settings, and checks the [`invariants`].

mod discovery;
mod host;
mod invariants;
mod job;
mod plan;
mod server;
mod site;
mod throughput;

use quartermaster_testkit::for_each_seed;

use crate::site::Site;

#[test]
fn no_seed_stops_or_fails_a_job_without_a_real_reason() {
    for_each_seed("--test jobs", 0..60, |seed| drop(Site::new(seed).run()));
}

#[test]
fn a_simulation_of_jobs_can_be_replayed() {
    for seed in 0..3 {
        assert_eq!(Site::new(seed).run(), Site::new(seed).run());
    }
}
