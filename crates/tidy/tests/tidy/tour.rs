//! Checks that each source link of the tour names a function that the linked file defines.
//!
//! The text of a link is `function`, `module::function` or `Type::method`. Links have no line numbers, because
//! unrelated changes would invalidate them.

use super::source::{code, places};
use super::{File, Violation, expect_none, line_of, read, root, snippet};

/// Returns the source links that do not lead to their function. `read_source` gets a path from the root.
fn broken_links(page: &File, read_source: impl Fn(&str) -> String) -> Vec<Violation> {
    let mut violations = Vec::new();
    for (at, _) in page.text.match_indices("](../../crates/") {
        let name = page.text[..at].rsplit('[').next().unwrap_or_default().trim_matches('`');
        let path = page.text[at + "](../../".len()..].split(')').next().unwrap_or_default();

        if !defines(path, &read_source(path), name) {
            violations.push(page.violation(line_of(&page.text, at), format!("{path} does not define `{name}`")));
        }
    }
    violations
}

fn defines(path: &str, source: &str, name: &str) -> bool {
    let (qualifier, function) = name.rsplit_once("::").unwrap_or(("", name));
    let is_method = qualifier.starts_with(char::is_uppercase);
    let module = path.trim_end_matches("/mod.rs").trim_end_matches(".rs").rsplit('/').next();
    if !is_method && !qualifier.is_empty() && module != Some(qualifier) {
        return false;
    }

    // rustfmt indents the contents of an item, so the last unindented line is the start of the enclosing one.
    let code = code(source, false);
    let mut item = "";
    for line in code.lines() {
        if line.starts_with(char::is_alphabetic) {
            item = line;
        }
        let is_in_scope =
            if is_method { item.starts_with("impl") && !places(item, qualifier).is_empty() } else { item == line };
        if is_in_scope && !places(line, &format!("fn {function}")).is_empty() {
            return true;
        }
    }
    false
}

#[test]
fn the_tour_links_to_functions_that_exist() {
    for page in ["docs/contributing/tour.md", "docs/contributing/agent.md"] {
        let tour = read(&root().join(page));
        assert!(!broken_links(&tour, |_| String::new()).is_empty(), "{page} has no source links");
        expect_none(&broken_links(&tour, |path| std::fs::read_to_string(root().join(path)).unwrap_or_default()));
    }
}

#[test]
fn a_renamed_or_moved_function_is_found() {
    let source = "// fn old()\npub fn decide<T>() {}\nimpl Wal {\n    fn append() {}\n}\nimpl Other {}\n";
    let is_broken = |name: &str| {
        let page = snippet("docs/contributing/tour.md", &format!("See [`{name}`](../../crates/seat/mod.rs)."));
        !broken_links(&page, |_| source.to_owned()).is_empty()
    };

    for name in ["decide", "seat::decide", "Wal::append"] {
        assert!(!is_broken(name), "{name}");
    }
    for name in ["old", "dec", "pool::decide", "append", "Other::append", "Wal::decide"] {
        assert!(is_broken(name), "{name}");
    }
}
