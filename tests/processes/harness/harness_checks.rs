//! The harness itself: it fails a test for any fault that the test did not inject.

use std::collections::BTreeSet;
use std::fs;
use std::io::Write as _;

use quartermaster_testkit::{Command, MockServer, Reaction, Signal, wait_for_text};
use rustix::process::{Pid, kill_process};

use crate::harness::Cluster;
use crate::harness::retries::{MAX_RETRIES, Retries};

#[test]
#[should_panic(expected = "n3 ended unexpectedly")]
fn a_node_that_dies_fails_the_test_although_the_others_serve() {
    let mut cluster = Cluster::licensed(3);
    let pid = cluster.nodes[2].pid();
    kill_process(Pid::from_raw(pid.cast_signed()).unwrap(), Signal::KILL).unwrap();
    wait_for_text("Threads:\t1\n", || fs::read_to_string(format!("/proc/{pid}/status")).unwrap());

    cluster.report("web", 1);
}

#[test]
#[should_panic(expected = "n1 has panicked")]
fn a_panic_in_the_log_of_a_running_node_fails_the_test() {
    let cluster = Cluster::start(1);
    let mut log = fs::File::options().append(true).open(&cluster.nodes[0].log).unwrap();
    writeln!(log, "thread 'worker' (7) panicked at src/lib.rs:1:1:").unwrap();
}

#[test]
#[should_panic(expected = "the command panicked")]
fn a_panic_is_not_an_expected_failure_of_a_command() {
    Command::shell("echo thread main panicked at src/main.rs >&2; exit 101").run().fails();
}

/// Returns a server that needs one more retry than the budget allows.
fn stalled_server() -> MockServer {
    let mut script = vec![Reaction::respond(504, ""); MAX_RETRIES + 1];
    script.push(Reaction::respond(201, ""));
    MockServer::scripted(script)
}

#[test]
#[should_panic(expected = "no fault was injected")]
fn a_cluster_that_stalls_without_a_fault_fails_the_test() {
    let server = stalled_server();
    Retries::default().send(&[server.address], "GET", "/", "", b"");
}

#[test]
fn after_a_fault_a_write_is_repeated_with_one_idempotency_key() {
    let server = stalled_server();
    let retries = Retries::default();
    retries.lift();
    assert_eq!(retries.send(&[server.address], "POST", "/", "", b"").status, 201);

    let requests = server.requests();
    let keys: BTreeSet<&str> = requests.iter().map(|request| request.header("idempotency-key").unwrap()).collect();
    assert_eq!((requests.len(), keys.len()), (MAX_RETRIES + 2, 1));
}
