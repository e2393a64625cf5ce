//! Programs and libraries that tests need, and what happens if one is missing.

use std::env;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::PathBuf;

use crate::{Command, temp_dir};

/// Reports that a check cannot run because the prerequisite `name` is missing.
///
/// If `CI` is set, this panics unless `name` is in the comma-separated `QM_ALLOW_SKIP`. Otherwise it prints the skip,
/// and appends it to the file named by `QM_SKIP_LOG`, which `scripts/test` lists at the end.
#[track_caller]
pub fn skip(name: &str, reason: &str) {
    let variable = |key| env::var(key).unwrap_or_default();
    let is_allowed = variable("CI").is_empty() || variable("QM_ALLOW_SKIP").split(',').any(|item| item.trim() == name);
    assert!(is_allowed, "cannot skip {name} in CI: {reason}; add {name} to QM_ALLOW_SKIP to allow this");

    // The test runner would hide the output of `eprintln!`, because the test passes.
    let line = format!("{name}: {reason}\n");
    io::stderr().write_all(format!("skipped {line}").as_bytes()).expect("cannot write to standard error");

    let log = variable("QM_SKIP_LOG");
    if !log.is_empty() {
        let mut file = File::options().create(true).append(true).open(log).expect("cannot open QM_SKIP_LOG");
        file.write_all(line.as_bytes()).expect("cannot write to QM_SKIP_LOG");
    }
}

/// Returns the directory of a Python or JavaScript package that the scripts install, such as `splunk-sdk-2.1.1`.
#[track_caller]
pub fn client_library(package: &str) -> PathBuf {
    let path = PathBuf::from(env::var_os("QUARTERMASTER_CLIENTS").unwrap_or_default()).join(package);
    assert!(path.is_dir(), "{package} not found in QUARTERMASTER_CLIENTS: run scripts/test or scripts/cargo test");
    path
}

/// Returns the path of libfaketime, which changes the wall clock of a process.
pub(crate) fn faketime_library() -> PathBuf {
    let folders = fs::read_dir("/usr/lib").expect("cannot list /usr/lib").flatten();
    let folders =
        folders.map(|folder| folder.path()).chain(["/usr/lib64", "/usr/lib", "/usr/local/lib"].map(PathBuf::from));
    let mut candidates = folders.map(|folder| folder.join("faketime/libfaketimeMT.so.1"));
    candidates.find(|path| path.exists()).expect("libfaketime not found: scripts/test installs it")
}

/// Asserts that promtool accepts a response of `/metrics`.
#[track_caller]
pub fn lint_metrics(text: &str) {
    if !Command::shell("command -v promtool").run().is_success() {
        skip("promtool", "promtool is not installed, so the metrics were not linted");
        return;
    }

    let folder = temp_dir();
    fs::write(folder.path().join("metrics"), text).expect("cannot write the metrics");
    Command::shell("promtool check metrics <metrics").current_dir(&folder).run().succeeds();
}
