//! Compares the imports of every module with the table of modules in docs/architecture.md.

use std::collections::{BTreeMap, BTreeSet};

use super::source::{code, places, word_at};
use super::{Breach, File, expect_none, files, line_of, read, root, row, snippet, sources};

/// One row of the table.
#[derive(Debug, Clone, Default)]
struct Module {
    may_import: BTreeSet<String>,
    may_be_async: bool,
}

type Table = BTreeMap<String, Module>;

/// Reads the table that begins with `| module | may import | async |`.
fn table(text: &str) -> Table {
    let mut rows = text.lines().skip_while(|line| !line.starts_with("| module | may import | async |")).skip(2);
    let mut modules = Table::new();
    for line in rows.by_ref().take_while(|line| line.starts_with('|')) {
        let cells: Vec<&str> = line.trim_matches('|').split('|').map(str::trim).collect();
        let [name, imports, is_async, _] = cells[..] else {
            panic!("a row of the modules table has four cells: {line}")
        };
        let may_import =
            imports.split(',').map(|module| module.trim().to_owned()).filter(|module| module != "–").collect();
        modules.insert(name.to_owned(), Module { may_import, may_be_async: is_async == "yes" });
    }
    modules
}

/// The first segment after `keyword` in every path that begins with it, and its offset; `*` for a glob.
fn imports(code: &str, keyword: &str) -> Vec<(usize, String)> {
    let mut found = Vec::new();
    // with one more `super::` in front, the path leads elsewhere
    for at in places(code, keyword).into_iter().filter(|at| !code[..*at].ends_with("super::")) {
        let rest = &code[at + keyword.len()..];
        let Some(path) = rest.trim_start().strip_prefix("::") else { continue };
        let from = code.len() - path.trim_start().len();
        match code.as_bytes().get(from) {
            Some(b'{') => found.extend(group(code, from)),
            Some(b'*') => found.push((from, "*".to_owned())),
            _ => found.extend(word_at(code, from).map(|word| (from, word.to_owned()))),
        }
    }
    found
}

/// The first segment of each branch of the group that opens at `open`.
fn group(code: &str, open: usize) -> Vec<(usize, String)> {
    let mut found = Vec::new();
    let mut depth = 0_usize;
    let mut branch_begins = false;
    for (offset, byte) in code.bytes().enumerate().skip(open) {
        match byte {
            b'{' => {
                depth += 1;
                branch_begins = depth == 1;
            }
            b'}' if depth == 1 => break,
            b'}' => depth -= 1,
            b',' if depth == 1 => branch_begins = true,
            b'*' if branch_begins => {
                found.push((offset, "*".to_owned()));
                branch_begins = false;
            }
            _ if branch_begins && !byte.is_ascii_whitespace() => {
                found.extend(word_at(code, offset).map(|word| (offset, word.to_owned())));
                branch_begins = false;
            }
            _ => {}
        }
    }
    found
}

/// Imports that the table does not allow.
fn forbidden_imports(file: &File, table: &Table) -> Vec<Breach> {
    let code = code(&file.text, false);
    let mut breaches = Vec::new();
    let mut say = |at: usize, what: String| breaches.push(file.breach(line_of(&code, at), what));
    let Some(name) = file.module() else {
        for (at, module) in imports(&code, "quartermaster").into_iter().filter(|(_, module)| module != "cli") {
            say(at, format!("main imports `{module}`, and may import only cli"));
        }
        return breaches;
    };
    let Some(module) = table.get(name) else {
        return vec![file.breach(1, format!("the module `{name}` is missing from the table of docs/architecture.md"))];
    };
    let own_crate = file.in_crate().map_or("", |(name, _)| name);
    let within = imports(&code, "crate").into_iter().chain(imports_through_super(file, &code, table));
    let mut targets: Vec<_> = within.map(|(at, item)| (at, row(own_crate, &item).to_owned())).collect();
    for other in ["types", "client", "core", "dns", "replica", "agent"] {
        let items = imports(&code, &format!("quartermaster_{other}"));
        targets.extend(items.into_iter().map(|(at, item)| (at, row(other, &item).to_owned())));
    }
    for (at, target) in targets {
        if target == "*" {
            say(at, "a glob over all modules hides what is imported".to_owned());
        } else if target != name && !module.may_import.contains(&target) {
            say(at, format!("`{name}` may not import `{target}`"));
        } else if target != name && target != "types" && glob_follows(&code, at) {
            say(at, format!("a glob import of `{target}`: name what is used"));
        }
    }
    breaches
}

/// Paths that leave their top-level module by `super::super::…`: what they name is a top-level module as well.
fn imports_through_super(file: &File, code: &str, table: &Table) -> Vec<(usize, String)> {
    let inner = file.in_crate().map_or("", |(_, path)| path);
    // a module's own depth below the crate: that many `super` lead to the crate itself
    let depth = inner.split('/').count() - usize::from(inner.ends_with("/mod.rs"));
    let climb = vec!["super"; depth].join("::");
    // a submodule may share a top-level module's name: `mod metrics;` in `http` is http's own
    let is_own = |module: &str| code.contains(&format!("mod {module};"));
    imports(code, &climb).into_iter().filter(|(_, module)| table.contains_key(module) && !is_own(module)).collect()
}

/// Whether the path that begins at `at` ends in a glob.
fn glob_follows(code: &str, at: usize) -> bool {
    let end = code[at..].find(|letter: char| !(letter.is_alphanumeric() || letter == '_' || letter == ':'));
    end.is_some_and(|end| code[at..][..end].ends_with("::") && code[at + end..].starts_with('*'))
}

/// `async` in a module whose row says no.
fn async_code(file: &File, table: &Table) -> Vec<Breach> {
    let Some(module) = file.module().and_then(|name| table.get(name)) else { return Vec::new() };
    if module.may_be_async {
        return Vec::new();
    }
    let code = code(&file.text, false);
    let found = ["async", "await"].into_iter().flat_map(|word| places(&code, word));
    found.map(|at| file.breach(line_of(&code, at), "async code in a module that may not be async")).collect()
}

/// Imports of one dialect by another.
fn imports_between_dialects(file: &File) -> Vec<Breach> {
    let mut parts = file.path.split('/').skip_while(|part| *part != "api").skip(1);
    let (Some(own), Some(_)) = (parts.next(), parts.next()) else { return Vec::new() };
    let code = code(&file.text, false);
    let dialects = ["native", "splunk", "elastic", "redis", "immuta", "nuix"];
    let found = code.match_indices("crate::api::").filter_map(|(at, path)| {
        let other = word_at(&code, at + path.len())?;
        (other != own && dialects.contains(&other))
            .then(|| file.breach(line_of(&code, at), format!("the dialect `{own}` imports the dialect `{other}`")))
    });
    found.collect()
}

fn architecture() -> Table {
    table(&read(&root().join("docs/architecture.md")).text)
}

#[test]
fn modules_import_only_what_the_table_allows() {
    let table = architecture();
    let all: Vec<Breach> = sources().iter().flat_map(|file| forbidden_imports(file, &table)).collect();
    expect_none(&all);
}

#[test]
fn only_async_modules_contain_async_code() {
    let table = architecture();
    let all: Vec<Breach> = sources().iter().flat_map(|file| async_code(file, &table)).collect();
    expect_none(&all);
}

#[test]
fn dialects_do_not_import_each_other() {
    let all: Vec<Breach> = files("src/api", ".rs").iter().flat_map(imports_between_dialects).collect();
    expect_none(&all);
}

#[test]
fn the_table_is_complete_and_has_no_cycle() {
    let table = architecture();
    assert!(table.len() >= 15, "the modules table was not read: {table:?}");
    let mut left = table.clone();
    while !left.is_empty() {
        let free: Vec<String> = left
            .iter()
            .filter(|(_, module)| module.may_import.iter().all(|other| !left.contains_key(other)))
            .map(|(name, _)| name.clone())
            .collect();
        assert!(!free.is_empty(), "modules import each other in a cycle: {:?}", left.keys());
        left.retain(|name, _| !free.contains(name));
    }
    for (name, module) in &table {
        for other in &module.may_import {
            assert!(table.contains_key(other), "`{name}` may import `{other}`, which is not in the table");
        }
    }
}

const SMALL: &str = "| module | may import | async | what |\n|---|---|---|---|\n| rules | – | no | x |\n| disk | – | no | x |\n\
                     | net | rules, disk | yes | x |\n\nmore";

fn messages(breaches: &[Breach]) -> Vec<(usize, &str)> {
    breaches.iter().map(|breach| (breach.line, breach.what.as_str())).collect()
}

#[test]
fn a_forbidden_import_is_found_in_every_spelling() {
    let table = table(SMALL);
    for bad in [
        "use crate::disk;",
        "use crate::disk::Db;",
        "use crate::{rules::A, disk::{Db, Row}};",
        "use crate::{\n    rules::{A, B},\n    disk,\n};",
        "fn f() { crate::disk::open() }",
        "pub(crate) use crate::disk::Db as Other;",
        "use crate :: disk;",
        "use crate::*;",
        "use crate::{self as all, *};",
    ] {
        let found = forbidden_imports(&snippet("src/rules/pool.rs", bad), &table);
        assert!(!found.is_empty(), "not found: {bad}");
    }
    let found = forbidden_imports(&snippet("src/rules/mod.rs", "use super::disk::Db;"), &table);
    assert_eq!(messages(&found), vec![(1, "`rules` may not import `disk`")]);
    let found = forbidden_imports(&snippet("src/rules.rs", "use super::{disk, net};"), &table);
    assert_eq!(found.len(), 2);
    for good in
        ["use crate::rules::state::State;", "// crate::disk", "let s = \"crate::disk\";", "use super::disk::Db;"]
    {
        assert_eq!(forbidden_imports(&snippet("src/rules/pool.rs", good), &table), vec![], "{good}");
    }
    assert_eq!(forbidden_imports(&snippet("src/net/mod.rs", "use crate::{disk::Db, rules::A};"), &table), vec![]);
}

#[test]
fn globs_super_paths_and_unknown_modules_are_found() {
    let table = table(SMALL);
    let glob = forbidden_imports(&snippet("src/net/mod.rs", "pub use crate::rules::event::*;"), &table);
    assert_eq!(messages(&glob), vec![(1, "a glob import of `rules`: name what is used")]);
    let detour = forbidden_imports(&snippet("src/disk/a/b.rs", "\nuse super::super::super::rules::A;"), &table);
    assert_eq!(messages(&detour), vec![(2, "`disk` may not import `rules`")]);
    let detour = forbidden_imports(&snippet("src/disk/a.rs", "use super::super::{rules::A, disk};"), &table);
    assert_eq!(messages(&detour), vec![(1, "`disk` may not import `rules`")]);
    assert_eq!(
        forbidden_imports(&snippet("src/disk/a/b.rs", "use super::super::rules;"), &table),
        vec![],
        "a module of disk's own"
    );
    let unknown = forbidden_imports(&snippet("src/cellar.rs", ""), &table);
    assert_eq!(messages(&unknown), vec![(1, "the module `cellar` is missing from the table of docs/architecture.md")]);
    let main = forbidden_imports(&snippet("src/main.rs", "use quartermaster::{cli, rules};"), &table);
    assert_eq!(messages(&main), vec![(1, "main imports `rules`, and may import only cli")]);
}

#[test]
fn imports_are_found_in_and_between_crates() {
    let table = architecture();
    for (path, import, found) in [
        ("crates/core/src/domain/a.rs", "use crate::signing::A;", "`domain` may not import `signing`"),
        ("crates/replica/src/store/a.rs", "use crate::log::A;", "`store` may not import `replica`"),
        ("crates/replica/src/store/a.rs", "use quartermaster_core::domain::A;", "`store` may not import `domain`"),
        ("src/api/a.rs", "use quartermaster_replica::store::A;", "`api` may not import `store`"),
    ] {
        assert_eq!(messages(&forbidden_imports(&snippet(path, import), &table)), vec![(1, found)]);
    }
}

#[test]
fn async_code_and_imports_between_dialects_are_found() {
    let table = table(SMALL);
    assert_eq!(async_code(&snippet("src/rules/a.rs", "async fn f() { g().await }"), &table).len(), 2);
    assert_eq!(async_code(&snippet("src/net/a.rs", "async fn f() {}"), &table), vec![]);
    let found = imports_between_dialects(&snippet("src/api/redis/handlers.rs", "use crate::api::nuix::Seat;"));
    assert_eq!(messages(&found), vec![(1, "the dialect `redis` imports the dialect `nuix`")]);
    assert_eq!(imports_between_dialects(&snippet("src/api/mod.rs", "use crate::api::nuix::Nuix;")), vec![]);
}
