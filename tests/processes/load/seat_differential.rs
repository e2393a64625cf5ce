//! Compares shell scenarios with and without `seat run`. The scenarios are in Python, which has pseudo-terminals built in.
//!
//! Twelve sessions run at once. They need the machine to themselves, because `seat run` merges the copies of a signal only if
//! they arrive within 100 ms.

use std::path::Path;

use quartermaster_testkit::{Command, require};

use crate::harness::node::BINARY;
use crate::harness::schedule::wait_for_turn;

#[test]
fn a_job_behaves_the_same_with_and_without_seat_run() {
    require!(Program("python3"));
    wait_for_turn();

    let tools = Path::new(env!("CARGO_MANIFEST_DIR")).join("scripts/tools");
    Command::new("python3")
        .args("-B -m checks.seat_differential")
        .arg(BINARY)
        .env("PYTHONPATH", tools)
        .run()
        .succeeds();
}
