//! Finds unit tests that no test run would build, because their crate's manifest turns them off.

use super::source::code;
use super::{File, Violation, expect_none, files, line_of, rust_files, snippet};

fn unbuilt_tests(manifest: &File, sources: &[File]) -> Vec<Violation> {
    let library = manifest.text.split("\n[").find(|table| table.starts_with("lib]")).unwrap_or_default();
    if !library.lines().any(|line| line == "test = false") {
        return Vec::new();
    }

    let folder = manifest.path.replace("Cargo.toml", "src");
    let mut violations = Vec::new();
    for file in sources.iter().filter(|file| file.is_in(&folder)) {
        let code = code(&file.text, false);
        if let Some(at) = code.find("#[test]").or_else(|| code.find("#[tokio::test")) {
            let advice = format!("this test never runs: remove `test = false` from {}", manifest.path);
            violations.push(file.violation(line_of(&code, at), advice));
        }
    }
    violations
}

#[test]
fn every_unit_test_is_built() {
    let sources = rust_files();
    for manifest in files("crates", "Cargo.toml") {
        expect_none(&unbuilt_tests(&manifest, &sources));
    }
}

#[test]
fn a_test_in_a_library_without_tests_is_found() {
    let sources = [snippet("crates/a/src/lib.rs", "#[test]\nfn works() {}")];
    let check = |manifest| unbuilt_tests(&snippet("crates/a/Cargo.toml", manifest), &sources).len();
    assert_eq!(check("[package]\n[lib]\ntest = false\n"), 1);
    assert_eq!(check("[package]\n[lib]\ndoctest = false\n[[bin]]\ntest = false\n"), 0);
}
