//! Rules that neither the compiler nor clippy checks: which module may import which, which words may be used where, how
//! long a file may be, and that the documentation names only what exists.
//!
//! Every rule is a function from text to breaches, so that each is shown to fail on a bad snippet.

mod docs;
mod imports;
mod source;
mod style;

use std::fs;
use std::path::{Path, PathBuf};

/// A rule that a line breaks.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Breach {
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
    fn breach(&self, line: usize, what: impl Into<String>) -> Breach {
        Breach { file: self.path.clone(), line, what: what.into() }
    }

    /// The file's crate, which is empty for the top one, and its path in that crate's `src`.
    fn in_crate(&self) -> Option<(&str, &str)> {
        let top = self.path.strip_prefix("src/").map(|path| ("", path));
        top.or_else(|| self.path.strip_prefix("crates/")?.split_once("/src/"))
    }

    /// The file's row in the table of modules; `None` for tests and for files that only list a crate's modules.
    fn module(&self) -> Option<&str> {
        let (name, path) = self.in_crate().filter(|(name, _)| *name != "testkit")?;
        let module = row(name, path.split(['/', '.']).next()?);
        (module != "main" && module != "lib").then_some(module)
    }
}

/// The row in the table of modules for an item at the top of a crate.
fn row<'a>(crate_name: &'a str, item: &'a str) -> &'a str {
    match (crate_name, item) {
        ("", "duration" | "quantity" | "text") => "types",
        ("" | "core", _) | ("replica", "durable" | "identity" | "metrics" | "store") => item,
        _ => crate_name,
    }
}

/// The line, from 1, of a byte offset.
fn line_of(text: &str, offset: usize) -> usize {
    1 + text[..offset].bytes().filter(|byte| *byte == b'\n').count()
}

fn root() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR"))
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
    ["src", "crates", "tests"].into_iter().flat_map(|folder| files(folder, ".rs")).collect()
}

/// The files in `src` of every crate that goes into the binary.
fn sources() -> Vec<File> {
    rust_files().into_iter().filter(|file| file.in_crate().is_some_and(|(name, _)| name != "testkit")).collect()
}

/// Fails with one line per breach.
fn expect_none(breaches: &[Breach]) {
    let list: Vec<String> =
        breaches.iter().map(|breach| format!("{}:{}: {}", breach.file, breach.line, breach.what)).collect();
    assert!(list.is_empty(), "\n{}\n", list.join("\n"));
}

/// A file that does not exist, for showing that a rule can fail.
#[cfg(test)]
fn snippet(path: &str, text: &str) -> File {
    File { path: path.to_owned(), text: text.to_owned() }
}
