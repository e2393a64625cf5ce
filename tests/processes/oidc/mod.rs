//! Signing in with OpenID Connect on real nodes.

mod jobs;
mod people;
mod provider;

use std::fs;
use std::process::Output;

use super::harness::Cluster;

/// Restarts a node with this configuration file.
fn configure(cluster: &mut Cluster, index: usize, text: &str) {
    let file = cluster.path(&format!("{index}.toml"));
    fs::write(&file, text).expect("written");
    let node = &mut cluster.nodes[index];
    node.stop();
    node.arguments = vec!["--config".to_owned(), file.display().to_string()];
    node.start();
    cluster.wait_ready(index);
}

/// Checks a command's exit code, and returns everything that it printed.
#[track_caller]
fn exits(output: &Output, code: i32) -> String {
    let text = format!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    assert_eq!(output.status.code(), Some(code), "{text}");
    text
}

/// Runs a command as the administrator.
#[track_caller]
fn admin(cluster: &Cluster, line: &str, code: i32) -> String {
    exits(&cluster.cli(&line.split(' ').collect::<Vec<_>>()), code)
}

#[track_caller]
fn contains(text: &str, expected: &str) {
    assert!(text.contains(expected), "expected {expected:?} in {text}");
}
