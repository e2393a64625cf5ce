//! Compares shell scenarios with and without `seat run`. The scenarios are in Python, which has pseudo-terminals built in.

use std::path::Path;
use std::process::Command;

use super::node::binary;

#[test]
fn a_job_behaves_the_same_with_and_without_seat_run() {
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("scripts/tools/seat_differential.py");
    let output = Command::new("python3").arg("-B").arg(script).arg(binary()).output().expect("python3 runs");
    let [stdout, stderr] = [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes));
    assert!(output.status.success(), "{stdout}{stderr}");
}
