//! Checks README and docs: what they name exists, and every metric in the table is used.

use std::collections::BTreeSet;

use super::{File, Violation, expect_none, files, line_of, read, root, snippet, sources};

const METRICS: &str = "crates/replica/src/metrics.rs";

pub(super) fn pages() -> Vec<File> {
    let mut all: Vec<File> = ["README.md", "CHANGELOG.md", "CONTRIBUTING.md", "SECURITY.md"]
        .iter()
        .map(|name| read(&root().join(name)))
        .collect();
    all.extend(files("docs", ".md"));
    all
}

/// Scripts that a page names and that do not exist.
fn commands(file: &File, exists: impl Fn(&str) -> bool) -> Vec<Violation> {
    let is_part = |at: usize| file.text[..at].ends_with(|before: char| before.is_ascii_alphanumeric() || before == '/');
    let found = file.text.match_indices("scripts/").filter(|(at, _)| !is_part(*at)).filter_map(|(at, prefix)| {
        let rest = &file.text[at + prefix.len()..];
        let length = rest.find(|letter: char| !(letter.is_ascii_alphanumeric() || "-_.".contains(letter)));
        let name = rest[..length.unwrap_or(rest.len())].trim_end_matches('.');
        let path = format!("scripts/{name}");
        (!name.is_empty() && !exists(&path)).then(|| file.violation(line_of(&file.text, at), format!("no {path}")))
    });
    found.collect()
}

/// Metrics that are in the table and that no code uses.
fn unused_metrics(table: &str, code: &str) -> Vec<String> {
    let constants = table.lines().filter_map(|line| line.trim().split_once(" = \"quartermaster_"));
    let is_used = |name: &str| {
        code.match_indices(&format!("metrics::{name}")).any(|(at, found)| {
            !code[at + found.len()..].starts_with(|next: char| next == '_' || next.is_ascii_alphanumeric())
        })
    };
    constants.map(|(name, _)| name.to_owned()).filter(|name| !is_used(name)).collect()
}

fn in_tree(path: &str) -> bool {
    root().join(path).exists()
}

#[test]
fn the_pages_name_scripts_that_exist() {
    expect_none(&pages().iter().flat_map(|file| commands(file, in_tree)).collect::<Vec<_>>());
}

#[test]
fn the_readme_shows_the_two_commands() {
    let readme = read(&root().join("README.md")).text;
    assert!(readme.contains("scripts/demo") && readme.contains("scripts/test"));
}

#[cfg(unix)]
#[test]
fn scripts_can_be_run() {
    use std::os::unix::fs::PermissionsExt;
    for file in files("scripts", "").iter().chain(&files(".ci", "")).filter(|file| file.text.starts_with("#!")) {
        let mode = std::fs::metadata(root().join(&file.path)).map(|about| about.permissions().mode()).unwrap_or(0);
        assert!(mode & 0o111 != 0, "{} is not executable", file.path);
    }
}

#[test]
fn every_metric_in_the_table_is_used() {
    let table = read(&root().join(METRICS)).text;
    let code: String = sources().into_iter().filter(|file| file.path != METRICS).map(|file| file.text).collect();
    assert_eq!(unused_metrics(&table, &code), Vec::<String>::new());
}

#[test]
fn the_guarantees_name_tests_that_exist() {
    let code: String = super::rust_files().into_iter().map(|file| file.text).collect();
    let page = "docs/reference/guarantees.md";
    let text = read(&root().join(page)).text;
    let is_test = |name: &&str| {
        name.matches('_').count() >= 3 && name.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '_')
    };
    let tests: Vec<&str> = text.split('`').filter(is_test).collect();
    assert!(!tests.is_empty(), "{page} names no test");
    for test in tests {
        assert!(code.contains(&format!("fn {test}(")), "{page} names `{test}`, which does not exist");
    }
}

/// The names of all metrics in the table.
fn metric_names(table: &str) -> BTreeSet<String> {
    let constants = table.lines().filter_map(|line| line.trim().strip_suffix("\";")?.split_once(" = \""));
    constants.map(|(_, name)| name.to_owned()).collect()
}

/// Metrics that a file names and the table does not have. Prometheus makes three more names of each histogram's.
fn unknown_metrics(file: &File, known: &BTreeSet<String>) -> Vec<Violation> {
    let is_part = |letter: char| letter.is_ascii_alphanumeric() || letter == '_';
    let found = file.text.match_indices("quartermaster_").filter_map(|(at, prefix)| {
        let rest = &file.text[at..];
        let name = &rest[..rest.find(|letter: char| !is_part(letter)).unwrap_or(rest.len())];
        // Neither a crate, the Python library, the end of a longer word nor a package's file name.
        let is_crate = in_tree(&format!("crates/{}", &name[prefix.len()..]));
        let is_metric = !is_crate
            && !in_tree(&format!("python/{name}"))
            && !file.text[..at].ends_with(is_part)
            && name[prefix.len()..].starts_with(|letter: char| letter.is_ascii_lowercase());
        let histogram = ["_bucket", "_sum", "_count"].into_iter().find_map(|end| name.strip_suffix(end));
        let is_known = known.contains(name) || histogram.is_some_and(|name| known.contains(name));
        (is_metric && !is_known).then(|| file.violation(line_of(&file.text, at), format!("no metric {name}")))
    });
    found.collect()
}

/// Label values in the alert rules that do not occur in the code.
fn unknown_values(rules: &File, code: &str) -> Vec<Violation> {
    let mut unknown = Vec::new();
    for (at, line) in rules.text.lines().enumerate().filter(|(_, line)| line.trim_start().starts_with("expr: ")) {
        for value in line.split('"').skip(1).step_by(2).flat_map(|values| values.split('|')) {
            let is_word = value.chars().all(|letter| letter.is_ascii_alphanumeric() || letter == '_');
            if is_word && !code.contains(&format!("\"{value}\"")) {
                unknown.push(rules.violation(at + 1, format!("no label has the value {value}")));
            }
        }
    }
    unknown
}

#[test]
fn every_metric_that_rules_and_pages_name_is_in_the_table() {
    let mut known = metric_names(&read(&root().join(METRICS)).text);
    let probes = read(&root().join("crates/agent/src/agent/probes.rs")).text;
    known.extend(probes.split('"').filter(|text| text.starts_with("quartermaster_")).map(str::to_owned));
    assert!(known.len() > 50, "the table was not found");
    let rules = read(&root().join("prometheus/alerts.rules.yml"));
    let code: String = sources().into_iter().map(|file| file.text).collect();
    expect_none(&unknown_values(&rules, &code));
    let all = files("docs", ".md").into_iter().chain([rules]);
    expect_none(&all.flat_map(|file| unknown_metrics(&file, &known)).collect::<Vec<_>>());
}

#[test]
fn a_metric_that_is_not_there_is_found() {
    let known = metric_names("    ONE = \"quartermaster_one_seconds\";");
    let page = snippet("docs/a.md", "quartermaster_one_seconds_bucket, quartermaster_two, quartermaster_1.deb");
    assert_eq!(unknown_metrics(&page, &known).len(), 1);
    let rules = snippet("a.yml", "expr: a{b=\"one\",c=~\"two|5..\"} > 1");
    assert_eq!(unknown_values(&rules, "let b = \"one\";").len(), 1);
}

#[test]
fn a_page_that_names_missing_things_is_found() {
    let nothing = |_: &str| false;
    assert_eq!(commands(&snippet("README.md", "run `scripts/fly` and\n`scripts/swim.`"), nothing).len(), 2);
    let table = "    ONE = \"quartermaster_one\";\n    TWO = \"quartermaster_two\";";
    assert_eq!(unused_metrics(table, "counter!(metrics::ONE); gauge!(metrics::TWO_MORE)"), vec!["TWO".to_owned()]);
}
