//! Which words may be used in which module, and how a file must look.

use super::source::{code, places};
use super::{File, Violation, expect_none, files, line_of, rust_files, snippet};

/// Words that would let two nodes decide differently, or make the rules wait.
const IMPURE: [&str; 22] = [
    "async",
    "await",
    "HashMap",
    "HashSet",
    "f32",
    "f64",
    "SystemTime",
    "Instant",
    "rand",
    "getrandom",
    "thread_rng",
    "tokio",
    "chrono",
    "chrono_tz",
    "println",
    "eprintln",
    "Mutex",
    "RwLock",
    "OnceLock",
    "AtomicU64",
    "thread",
    "env",
];

fn impurities(file: &File) -> Vec<Violation> {
    if !file.is_in("crates/core/src/domain") && !file.is_in("crates/core/src/projection") {
        return Vec::new();
    }
    let code = code(&file.text, false);
    let mut violations = Vec::new();
    for word in IMPURE {
        for at in places(&code, word) {
            violations.push(file.violation(line_of(&code, at), format!("`{word}` in a pure module")));
        }
    }
    violations
}

fn layout(file: &File) -> Vec<Violation> {
    let mut violations = Vec::new();
    if !file.text.starts_with("//!") {
        violations.push(file.violation(1, "the file does not say what it is for (`//!`)"));
    }
    let bare = code(&file.text, false);
    for (at, _) in bare.match_indices("#[ignore") {
        violations.push(file.violation(line_of(&bare, at), "ignored test: fix it or delete it"));
    }
    violations
}

/// Words that mean "not finished", put together so that this file does not hold them.
fn unfinished(file: &File) -> Vec<Violation> {
    let words = [["TO", "DO"].concat(), ["FIX", "ME"].concat(), ["XX", "X"].concat()];
    let mut violations = Vec::new();
    for word in words {
        for at in places(&file.text, &word) {
            violations.push(file.violation(line_of(&file.text, at), format!("{word}: an issue, or done")));
        }
    }
    violations
}

/// In the rules and where an API maps its errors, a new variant must stop the build.
fn open_matches(file: &File) -> Vec<Violation> {
    let guarded = ["crates/core/src/domain/mod.rs", "crates/api/src/error.rs"].contains(&file.path.as_str())
        || file.path.ends_with("/errors.rs");
    let named = file.text.contains("clippy::wildcard_enum_match_arm");
    (guarded && !named).then(|| file.violation(1, "without `clippy::wildcard_enum_match_arm`")).into_iter().collect()
}

fn all_of(rule: impl Fn(&File) -> Vec<Violation>) -> Vec<Violation> {
    rust_files().iter().flat_map(rule).collect()
}

#[test]
fn the_rules_and_projections_are_pure() {
    expect_none(&all_of(impurities));
}

#[test]
fn every_file_has_a_module_comment_and_no_ignored_test() {
    expect_none(&all_of(layout));
}

#[test]
fn nothing_is_left_unfinished() {
    expect_none(&all_of(unfinished));
    expect_none(&files("scripts", "").iter().flat_map(unfinished).collect::<Vec<_>>());
}

#[test]
fn a_new_variant_stops_the_build() {
    expect_none(&all_of(open_matches));
}

#[test]
fn impure_words_are_found_in_code_only() {
    let bad = "use std::collections::HashMap;\nfn f(x: f64) {}\nlet t = std::time::SystemTime::now();";
    let lines: Vec<usize> = impurities(&snippet("crates/core/src/domain/pool/mod.rs", bad))
        .iter()
        .map(|violation| violation.line)
        .collect();
    assert_eq!(lines, vec![1, 2, 3]);
    assert_eq!(
        impurities(&snippet("crates/core/src/domain/pool/mod.rs", "// HashMap, f64\nlet s = \"async\";")),
        vec![]
    );
    assert_eq!(impurities(&snippet("crates/replica/src/lib.rs", bad)), vec![]);
}

#[test]
fn untidy_files_are_found() {
    assert_eq!(layout(&snippet("src/a.rs", "fn f() {}")).len(), 1);
    assert_eq!(layout(&snippet("src/a.rs", "//! x\n#[ignore]\nfn f() {}")).len(), 1);
    assert_eq!(unfinished(&snippet("src/a.rs", &["//! TO", "DO later"].concat())).len(), 1);
    assert_eq!(open_matches(&snippet("crates/api/src/redis/errors.rs", "//! x")).len(), 1);
}
