//! Generates pages of `docs/reference`, and fails if they are stale. `UPDATE=1` writes them.
//!
//! The prose of each page is in `templates/`, with these placeholders:
//!
//! | placeholder | is replaced with |
//! |---|---|
//! | `{{NAME}}` | a part that the page's test provides |
//! | `{{keys FILE STRUCT}}` | a table of settings, from the doc comments of a struct's fields |
//! | `{{count FILE EXPRESSION}}`, `{{bytes FILE EXPRESSION}}` | the value of constants, such as `MAX_TOKENS / 2` |
//!
//! `FILE` is a path below `crates/`.

mod alerts;
mod attention;
mod commands;
mod markdown;
mod metrics;
mod permissions;
mod phrases;
mod routes;
mod settings;
mod source;

use std::path::{Path, PathBuf};

const TEMPLATES: &str = "tests/in_memory/api/manual/templates";
const UPDATE_COMMAND: &str = "UPDATE=1 scripts/cargo test --test in_memory manual";

fn in_repository(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(path)
}

fn read(path: &str) -> String {
    std::fs::read_to_string(in_repository(path)).unwrap_or_else(|error| panic!("cannot read {path}: {error}"))
}

fn expand(placeholder: &str, parts: &[(&str, String)]) -> String {
    if let Some((_, text)) = parts.iter().find(|(name, _)| *name == placeholder) {
        return text.clone();
    }

    let words: Vec<&str> = placeholder.splitn(3, ' ').collect();
    match words[..] {
        ["keys", file, name] => settings::table_of_keys(&source::read(file), name),
        ["count", file, expression] => markdown::count(source::evaluate(&source::read(file), expression)),
        ["bytes", file, expression] => markdown::bytes(source::evaluate(&source::read(file), expression)),
        _ => panic!("unknown placeholder `{placeholder}`"),
    }
}

fn fill_in(template: &str, parts: &[(&str, String)]) -> String {
    let mut text = String::new();
    let mut rest = template;
    while let Some((before, after)) = rest.split_once("{{") {
        let (placeholder, after) = after.split_once("}}").expect("a placeholder is not closed");
        text += before;
        text += &expand(placeholder, parts);
        rest = after;
    }
    text + rest
}

/// Fills in the template of a page, and compares the result with the page.
fn check_page(name: &str, parts: &[(&str, String)]) {
    let text = fill_in(&read(&format!("{TEMPLATES}/{name}")), parts);
    let expected = format!("{text}\n<!-- Generated from {TEMPLATES}/{name}. Do not edit. -->\n");

    let path = format!("docs/reference/{name}");
    if std::env::var_os("UPDATE").is_some() {
        std::fs::write(in_repository(&path), &expected).expect("cannot write the page");
    }
    let actual = read(&path);
    let difference = actual.lines().zip(expected.lines()).find(|(actual, expected)| actual != expected);
    assert!(actual == expected, "{path} is stale; run `{UPDATE_COMMAND}`. First difference: {difference:#?}");
}

#[test]
fn the_page_of_limits_is_current() {
    check_page("limits.md", &[]);
}
