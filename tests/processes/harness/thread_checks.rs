//! The request threads that the test kits choose must reach the nodes, although the kits clear the environment.

use std::path::Path;
use std::{env, fs};

use quartermaster_testkit::{Command, require};

use crate::harness::Cluster;
use crate::harness::node::{BINARY, Node};
use crate::harness::schedule::wait_for_turn;

const VARIABLE: &str = "QM_REQUEST_THREADS";

/// Returns the number of request threads that the node has logged at its latest start.
fn logged_threads(node: &Node) -> String {
    node.wait_for_log("listening for connections");
    let log = node.log_text();
    let (_, rest) = log.rsplit_once("request_threads").expect("the log names the setting");
    rest.chars().skip_while(|c| !c.is_ascii_digit()).take_while(char::is_ascii_digit).collect()
}

#[test]
fn a_cluster_mixes_request_threads_unless_a_value_is_forced() {
    let cluster = Cluster::start(2);
    let logged: Vec<String> = cluster.nodes.iter().map(logged_threads).collect();

    match env::var(VARIABLE).unwrap_or_default().as_str() {
        "" => assert_eq!(logged, ["3", "0"]),
        forced => assert_eq!(logged, [forced; 2]),
    }
}

#[test]
fn either_value_can_be_forced() {
    wait_for_turn();

    for forced in ["0", "3"] {
        let tests = Command::new(env::current_exe().unwrap()).env(VARIABLE, forced);
        tests.arg("a_cluster_mixes_request_threads").run().succeeds().prints("1 passed");
    }
}

#[test]
fn a_test_can_name_its_own_request_threads() {
    let mut cluster = Cluster::start(1);
    let node = &mut cluster.nodes[0];
    node.kill();
    fs::remove_file(&node.log).unwrap();

    node.request_threads = 5;
    node.start();
    assert_eq!(logged_threads(node), "5");
}

#[test]
fn the_python_kit_passes_request_threads_to_its_nodes() {
    require!(Program("python3"));
    wait_for_turn();

    Command::new(Path::new(env!("CARGO_MANIFEST_DIR")).join("scripts/tool"))
        .arg("checks.request_threads")
        .env("QUARTERMASTER_BIN", BINARY)
        .run()
        .succeeds();
}
