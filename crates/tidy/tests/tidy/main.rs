//! Checks that neither the compiler nor clippy can make: the layers inside a crate, the purity of the rules, and that
//! the documentation names only things that exist.
//!
//! Each check is a function from text to violations, so that a test can show that it fails on a bad snippet.

mod docs;
mod host;
mod imports;
mod links;
mod recipes;
mod source;
mod style;
mod targets;
mod tour;

use std::fs;
use std::path::{Path, PathBuf};

/// A rule that a line breaks.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Violation {
    file: String,
    line: usize,
    what: String,
}

/// A file of the project: its path from the root, and its text.
struct File {
    path: String,
    text: String,
}

impl File {
    fn violation(&self, line: usize, what: impl Into<String>) -> Violation {
        Violation { file: self.path.clone(), line, what: what.into() }
    }

    /// Returns true if the file is the module at `path` or one of its submodules.
    fn is_in(&self, path: &str) -> bool {
        self.path.strip_prefix(path).is_some_and(|rest| rest == ".rs" || rest.starts_with('/'))
    }
}

/// The line, from 1, of a byte offset.
fn line_of(text: &str, offset: usize) -> usize {
    1 + text[..offset].bytes().filter(|byte| *byte == b'\n').count()
}

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2).expect("the crate is in crates/").to_owned()
}

/// Every file under `folder` whose name ends in `suffix`, in order.
fn files(folder: &str, suffix: &str) -> Vec<File> {
    let mut found = Vec::new();
    collect(&root().join(folder), suffix, &mut found);
    found.sort_by(|left, right| left.path.cmp(&right.path));
    found
}

fn collect(folder: &Path, suffix: &str, found: &mut Vec<File>) {
    for entry in fs::read_dir(folder).unwrap_or_else(|error| panic!("{}: {error}", folder.display())) {
        let path = entry.expect("a folder of the project is readable").path();
        if path.is_dir() {
            collect(&path, suffix, found);
        } else if path.to_string_lossy().ends_with(suffix) {
            found.push(read(&path));
        }
    }
}

fn read(path: &Path) -> File {
    let name = path.strip_prefix(root()).expect("only files of the project are read");
    let text = fs::read_to_string(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    File { path: name.to_string_lossy().into_owned(), text }
}

fn rust_files() -> Vec<File> {
    ["src", "crates", "standalone/src", "tests"].into_iter().flat_map(|folder| files(folder, ".rs")).collect()
}

/// The files in `src` of every crate that goes into the binary.
fn sources() -> Vec<File> {
    rust_files().into_iter().filter(|file| file.path.contains("src/") && !file.is_in("crates/testkit")).collect()
}

/// Fails with one line per violation.
fn expect_none(violations: &[Violation]) {
    let list: Vec<String> = violations
        .iter()
        .map(|violation| format!("{}:{}: {}", violation.file, violation.line, violation.what))
        .collect();
    assert!(list.is_empty(), "\n{}\n", list.join("\n"));
}

/// A file that does not exist, for showing that a rule can fail.
fn snippet(path: &str, text: &str) -> File {
    File { path: path.to_owned(), text: text.to_owned() }
}
