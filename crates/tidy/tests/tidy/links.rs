//! Checks the manual's table of contents and redirects, and every reference to a page or a heading.

use std::collections::BTreeSet;
use std::path::Path;

use super::docs::pages;
use super::{File, Violation, expect_none, files, line_of, read, root, snippet, sources};

fn anchor_of(heading: &str) -> String {
    let heading = heading.trim_start_matches(['#', ' ']).to_lowercase().replace(' ', "-");
    heading.chars().filter(|letter| letter.is_alphanumeric() || "-_".contains(*letter)).collect()
}

/// Returns true if a path from the root exists, and has a heading for the `#anchor` that may follow it.
fn exists(target: &str) -> bool {
    let Some((path, anchor)) = target.split_once('#') else { return root().join(target).exists() };
    let text = std::fs::read_to_string(root().join(path)).unwrap_or_default();
    let mut prose = text.split("```").step_by(2).flat_map(str::lines);
    prose.any(|line| line.starts_with('#') && anchor_of(line) == anchor)
}

/// Returns the Markdown links to missing files or headings.
fn dead_links(page: &File) -> Vec<Violation> {
    let mut violations = Vec::new();
    for (at, open) in page.text.match_indices("](") {
        let link = page.text[at + open.len()..].split(')').next().unwrap_or_default();
        let target = if link.starts_with('#') {
            format!("{}{link}", page.path)
        } else {
            Path::new(&page.path).with_file_name(link).display().to_string()
        };

        if !link.contains("://") && !link.starts_with("mailto:") && !exists(&target) {
            violations.push(page.violation(line_of(&page.text, at), format!("{link} not found")));
        }
    }
    violations
}

/// Returns the mentions of missing pages or headings, in the forms `docs/PAGE#anchor` and `"Heading" in docs/PAGE`.
fn dead_mentions(file: &File) -> Vec<Violation> {
    let mut violations = Vec::new();
    for (at, _) in file.text.match_indices("docs/") {
        let mut words = file.text[at..].split(|letter: char| !letter.is_alphanumeric() && !"/.#-_".contains(letter));
        let mut target = words.next().unwrap_or_default().trim_end_matches('.').to_owned();
        if let Some(before) = file.text[..at].strip_suffix("\" in ") {
            target = format!("{target}#{}", anchor_of(before.rsplit('"').next().unwrap_or_default()));
        }

        if target.contains(".md") && !exists(&target) {
            violations.push(file.violation(line_of(&file.text, at), format!("{target} not found")));
        }
    }
    violations
}

fn redirects() -> Vec<(String, String)> {
    let table = read(&root().join("docs/redirects.txt")).text;
    let rows = table.lines().filter(|line| !line.starts_with('#')).filter_map(|line| line.split_once(' '));
    rows.map(|(old, new)| (old.to_owned(), new.to_owned())).collect()
}

#[test]
fn every_link_leads_to_its_file_and_heading() {
    expect_none(&pages().iter().flat_map(dead_links).collect::<Vec<_>>());
}

#[test]
fn messages_comments_and_scripts_name_pages_that_exist() {
    let folders = ["examples", "grafana", "packaging", "prometheus", "scripts", ".github"];
    let mut all = sources();
    all.extend(folders.into_iter().flat_map(|folder| files(folder, "")));
    all.extend(["Cargo.toml", "docker-compose.yml"].map(|name| read(&root().join(name))));
    all.extend(pages());
    expect_none(&all.iter().flat_map(dead_mentions).collect::<Vec<_>>());
}

#[test]
fn the_table_of_contents_lists_every_page_for_users_once() {
    let summary = read(&root().join("docs/SUMMARY.md"));
    for page in files("docs", ".md").iter().filter(|page| page.path != summary.path) {
        let count = summary.text.matches(&format!("]({})", &page.path["docs/".len()..])).count();
        assert_eq!(count, usize::from(!page.is_in("docs/contributing")), "entries for {}", page.path);
    }
}

#[test]
fn every_redirect_leads_from_a_former_address_to_a_current_one() {
    let mut sections = BTreeSet::new();
    for (old, new) in redirects() {
        assert!(!exists(&old), "{old} still exists");
        assert!(exists(&new), "{new} not found");
        assert!(!old.contains('#') || sections.insert(old.clone()), "{old} has two redirects");
    }
}

#[test]
fn the_addresses_of_the_latest_release_exist_or_are_redirected() {
    let redirects = redirects();
    let is_redirected = |link: &str| {
        let (page, fragment) = link.split_at(link.find('#').unwrap_or(link.len()));
        let rows: Vec<_> = redirects.iter().filter(|(old, _)| old.split('#').next() == Some(page)).collect();
        match rows.as_slice() {
            [(old, new)] if old == page => exists(&format!("{new}{fragment}")),
            _ => rows.iter().any(|(old, _)| old == link),
        }
    };

    let lists = files("tests/released", "/links.txt");
    assert!(!lists.is_empty());
    let mut violations = Vec::new();
    for list in &lists {
        for (at, link) in list.text.lines().enumerate().filter(|(_, link)| !exists(link) && !is_redirected(link)) {
            violations.push(list.violation(at + 1, format!("{link} needs a row in docs/redirects.txt")));
        }
    }
    expect_none(&violations);
}

#[test]
fn a_missing_page_or_heading_is_found() {
    let links = |text: &str| dead_links(&snippet("docs/tutorial.md", text)).len();
    assert_eq!(links("[a](../README.md#quartermaster) [b](#tutorial) [c](https://example.com/d#e)"), 0);
    assert_eq!(links("[a](missing.md) [b](#missing) [c](../README.md#missing)"), 3);

    let mentions = |text: &str| dead_mentions(&snippet("a.rs", text)).len();
    assert_eq!(mentions(r#"\"Start a node\" in docs/tutorial.md, or docs/tutorial.md#start-a-node."#), 0);
    assert_eq!(mentions(r#""Missing" in docs/tutorial.md, docs/tutorial.md#missing or docs/missing.md"#), 3);
}
