//! Finds the steps of the recipes in `docs/contributing/recipes.md` whose omission still compiles: a command, a field or
//! an endpoint that the next layer never uses.
//!
//! The checks compare names, so they miss a field whose name the next layer already uses for something else.

use std::collections::BTreeSet;

use super::source::{code, word_at};
use super::{File, Violation, expect_none, files, read, root, snippet, sources};

const DOMAIN: &str = "crates/core/src/domain";
const REQUESTS: &str = "crates/types/src/api/request";
const CLIENT_TABLES: &str = "crates/client/src/request";
/// The programs that send requests, and the table from which the flags for settings are generated.
const PROGRAMS: [&str; 6] = [
    "crates/cli",
    "crates/admin",
    "crates/agent",
    "crates/client",
    "crates/server/src/setup",
    "crates/presentation/src/settings",
];

/// A name that is declared in one layer, and has to be used in the next.
struct Declared<'a> {
    file: &'a File,
    line: usize,
    name: &'a str,
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| c != '_' && !c.is_ascii_alphanumeric())
}

/// Returns the numbered lines of code within the top-level items whose first line passes `is_wanted`.
fn bodies(file: &File, is_wanted: impl Fn(&str) -> bool) -> Vec<(usize, &str)> {
    let mut lines = Vec::new();
    let mut is_inside = false;
    for (number, line) in (1..).zip(file.text.lines()) {
        if !line.is_empty() && !line.starts_with(' ') {
            is_inside = is_wanted(line);
        } else if is_inside && !line.trim_start().starts_with(['/', '#']) {
            lines.push((number, line));
        }
    }
    lines
}

fn is_type(first_line: &str) -> bool {
    first_line.starts_with("pub struct ") || first_line.starts_with("pub enum ")
}

fn is_command(first_line: &str) -> bool {
    first_line.starts_with("pub enum ") && first_line.ends_with("Command {")
}

fn fields(file: &File, is_wanted: impl Fn(&str) -> bool) -> Vec<Declared<'_>> {
    let mut found = Vec::new();
    for (line, text) in bodies(file, is_wanted) {
        let names = text.match_indices(": ").filter_map(|(at, _)| words(&text[..at]).last());
        found.extend(names.map(|name| Declared { file, line, name }));
    }
    found
}

/// Returns the word that follows `prefix` at the start of each line of the wanted items.
fn entries<'a>(file: &'a File, is_wanted: impl Fn(&str) -> bool, prefix: &str) -> Vec<Declared<'a>> {
    let entry =
        |(line, text): (usize, &'a str)| Some(Declared { file, line, name: word_at(text.strip_prefix(prefix)?, 0)? });
    bodies(file, is_wanted).into_iter().filter_map(entry).collect()
}

/// Returns the words in the code of some files, apart from comments and the definitions of public types.
fn used_in<'a>(files: impl Iterator<Item = &'a File>) -> BTreeSet<String> {
    let mut used = BTreeSet::new();
    for file in files {
        let bare = snippet(&file.path, &code(&file.text, true));
        let lines = bodies(&bare, |first_line| !is_type(first_line));
        used.extend(lines.into_iter().flat_map(|(_, line)| words(line)).map(str::to_owned));
    }
    used
}

fn unused(declared: &[Declared<'_>], used: &BTreeSet<String>, step: &str) -> Vec<Violation> {
    assert!(!declared.is_empty(), "found nothing to check for the step: {step}");
    let missing = declared.iter().filter(|one| !used.contains(one.name));
    missing.map(|one| one.file.violation(one.line, format!("`{}`: {step}", one.name))).collect()
}

/// Returns the words in the sources below `folders`, except for those below `skipped`.
fn used_below(folders: &[&str], skipped: &[&str]) -> BTreeSet<String> {
    let is_below = |file: &File, folders: &[&str]| folders.iter().any(|folder| file.is_in(folder));
    used_in(sources().iter().filter(|file| is_below(file, folders) && !is_below(file, skipped)))
}

#[test]
fn every_field_of_a_command_is_used_in_a_decision() {
    let domain = files(DOMAIN, ".rs");
    let variants = domain.iter().flat_map(|file| bodies(file, is_command)).filter(|(_, line)| line.contains('('));
    let structs: BTreeSet<String> =
        variants.flat_map(|(_, line)| words(line)).map(|name| format!("pub struct {name} {{")).collect();
    let declared: Vec<_> =
        domain.iter().flat_map(|file| fields(file, |line| is_command(line) || structs.contains(line))).collect();

    let used = used_below(&[DOMAIN], &[&format!("{DOMAIN}/stored"), &format!("{DOMAIN}/command")]);
    expect_none(&unused(&declared, &used, "use the field in the decision"));
}

#[test]
fn every_command_is_submitted() {
    let domain = files(DOMAIN, ".rs");
    let declared: Vec<_> = domain.iter().flat_map(|file| entries(file, is_command, "    ")).collect();
    let used = used_below(&["crates/api", "crates/admin", "crates/replica", "crates/server"], &[]);
    expect_none(&unused(&declared, &used, "add an endpoint that submits the command"));
}

#[test]
fn every_field_of_a_request_has_a_handler_and_a_sender() {
    let requests = files(REQUESTS, ".rs");
    let declared: Vec<_> = requests.iter().flat_map(|file| fields(file, is_type)).collect();
    expect_none(&unused(&declared, &used_below(&["crates/api/src/native"], &[]), "use the field in the handler"));

    // A required field is set by the request's constructor.
    let optional: Vec<_> = declared.into_iter().filter(|field| !is_parameter(field)).collect();
    expect_none(&unused(&optional, &used_below(&PROGRAMS, &[]), "add the field to the command line"));
}

fn is_parameter(field: &Declared<'_>) -> bool {
    field.file.text.lines().any(|line| line.contains(" fn new(") && words(line).any(|word| word == field.name))
}

#[test]
fn every_write_of_the_client_has_a_subcommand() {
    let table = read(&root().join(CLIENT_TABLES).join("writes.rs"));
    let declared = entries(&table, |line| line == "writes! {", "    fn ");
    expect_none(&unused(
        &declared,
        &used_below(&PROGRAMS, &[CLIENT_TABLES]),
        "add a subcommand that sends the request",
    ));
}

/// Returns the method and the fixed segments of the path for each request that the client's tables construct.
fn client_requests() -> BTreeSet<String> {
    let mut requests = BTreeSet::new();
    for file in files(CLIENT_TABLES, ".rs") {
        for (method, rest) in file.text.split("Request::").filter_map(|call| call.split_once("([")) {
            let segments = rest.split(']').next().unwrap_or_default().split(", ");
            let path: Vec<&str> = segments.filter_map(|segment| segment.strip_circumfix('"', '"')).collect();
            requests.insert(format!("{} {}", method.to_uppercase(), path.join("/")));
        }
    }
    requests
}

#[test]
fn every_route_that_writes_is_in_the_client() {
    let routes = read(&root().join("crates/api/src/native/routes.rs"));
    let requests = client_requests();

    let mut violations = Vec::new();
    for (number, line) in (1..).zip(routes.text.lines()) {
        let parts: Vec<&str> = line.split('"').collect();
        let [_, method @ ("POST" | "PUT" | "PATCH" | "DELETE"), _, path, ..] = parts[..] else { continue };

        let fixed: Vec<&str> = path.split('/').skip(3).filter(|segment| !segment.starts_with('{')).collect();
        if !requests.contains(&format!("{method} {}", fixed.join("/"))) {
            violations.push(routes.violation(number, format!("add {method} {path} to the client's table of writes")));
        }
    }
    expect_none(&violations);
}

#[test]
fn a_field_that_is_only_declared_or_mentioned_is_unused() {
    let text =
        "pub enum Command {\n    Open { pool: Name, force: bool },\n}\n\nfn open() {\n    find(pool); // force\n}\n";
    let file = snippet("a.rs", text);
    let found = unused(&fields(&file, is_command), &used_in([&file].into_iter()), "use it");
    assert_eq!(found, [file.violation(2, "`force`: use it")]);
}
