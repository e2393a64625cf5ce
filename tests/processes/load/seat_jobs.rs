//! Runs the table of job shapes and events in `scripts/tools/checks/seat_jobs.py`.
//!
//! Its cases mostly wait for short leases, so many run at once. They need the machine to themselves to renew those in time.

use std::path::Path;

use quartermaster_testkit::{Command, require};

use crate::harness::node::BINARY;
use crate::harness::schedule::wait_for_turn;

#[test]
fn a_stop_or_pause_reaches_the_whole_job_and_spares_its_daemons() {
    require!(Program("python3"), Program("cc"), Program("dash"), Program("ps"));
    wait_for_turn();

    let tools = Path::new(env!("CARGO_MANIFEST_DIR")).join("scripts/tools");
    Command::new("python3").args("-B -m checks.seat_jobs").arg(BINARY).env("PYTHONPATH", tools).run().succeeds();
}
