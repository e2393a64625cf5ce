//! Checks the layers inside each crate. Between crates, Cargo does that.

use super::source::{code, places, word_at};
use super::{File, Violation, expect_none, line_of, snippet, sources};

/// For each module, the top-level modules of its own crate that it may import. Other modules are not restricted.
const LAYERS: &[(&str, &[&str])] = &[
    ("crates/core/src/codec", &[]),
    ("crates/core/src/domain", &["codec"]),
    ("crates/core/src/projection", &["codec", "domain"]),
    ("crates/system/src/identity", &["durable"]),
    ("crates/replica/src/host", &["ignore"]),
    ("crates/replica/src/log", &["host", "store", "types"]),
    ("crates/replica/src/metrics", &[]),
    ("crates/replica/src/peers", &["host", "ignore", "types"]),
    ("crates/replica/src/store", &["host"]),
    ("crates/replica/src/types", &["host"]),
    ("crates/presentation/src/audit", &["csv"]),
    ("crates/api/src/auth", &["percent"]),
    ("crates/api/src/backup", &[]),
    ("crates/presentation/src/health", &[]),
    ("crates/server/src/config", &[]),
    ("crates/server/src/http", &["config"]),
    ("crates/server/src/node", &["config", "http"]),
];

/// The modules that the native API's handlers are built on.
const BELOW_HANDLERS: [&str; 3] =
    ["crates/api/src/native/explain", "crates/api/src/native/journal_view", "crates/api/src/native/views"];

const DIALECTS: [&str; 6] = ["native", "splunk", "elastic", "redis", "immuta", "nuix"];

/// Returns the offset and name of the segment after `prefix` in every path that begins with it. A glob is `*`.
fn imports(code: &str, prefix: &str) -> Vec<(usize, String)> {
    let mut found = Vec::new();
    // With another `super::` in front, the path names a different module.
    for at in places(code, prefix).into_iter().filter(|at| !code[..*at].ends_with("super::")) {
        let rest = &code[at + prefix.len()..];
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

fn layer_violations(file: &File) -> Vec<Violation> {
    let Some((path, allowed)) = LAYERS.iter().find(|(path, _)| file.is_in(path)) else { return Vec::new() };
    let own = path.rsplit('/').next().unwrap_or(path);
    let code = code(&file.text, false);
    // This many `super` segments also lead to the crate root.
    let depth = 1 + file.path[path.len()..].trim_end_matches("/mod.rs").matches('/').count();
    let all = imports(&code, "crate").into_iter().chain(imports(&code, &vec!["super"; depth].join("::")));
    // In `mod tests`, one `super` less leads to the module itself.
    let tests = code.find("mod tests {").unwrap_or(code.len());
    all.filter(|(at, module)| *at < tests && module != own && !allowed.contains(&module.as_str()))
        .map(|(at, module)| file.violation(line_of(&code, at), format!("`{own}` must not import `{module}`")))
        .collect()
}

fn imports_between_dialects(file: &File) -> Vec<Violation> {
    let Some(own) = DIALECTS.iter().find(|name| file.is_in(&format!("crates/api/src/{name}"))) else {
        return Vec::new();
    };
    let code = code(&file.text, false);
    let others = imports(&code, "crate").into_iter().filter(|(_, name)| name != own && DIALECTS.contains(&&**name));
    others.map(|(at, other)| file.violation(line_of(&code, at), format!("`{own}` must not import `{other}`"))).collect()
}

fn imports_of_handlers(file: &File) -> Vec<Violation> {
    if !BELOW_HANDLERS.iter().any(|path| file.is_in(path)) {
        return Vec::new();
    }

    let code = code(&file.text, false);
    let prefixes = ["native", "super", "super::super", "super::super::super"];
    let all = prefixes.into_iter().flat_map(|prefix| imports(&code, prefix));
    let message = "this module must not import `handlers`; move the shared code to `native/views`";
    all.filter(|(_, name)| name == "handlers")
        .map(|(at, _)| file.violation(line_of(&code, at), message.to_owned()))
        .collect()
}

#[test]
fn modules_import_only_lower_layers() {
    let files = sources();
    for (path, _) in LAYERS {
        assert!(files.iter().any(|file| file.is_in(path)), "{path} does not exist");
    }
    expect_none(&files.iter().flat_map(layer_violations).collect::<Vec<_>>());
}

#[test]
fn dialects_do_not_import_each_other() {
    expect_none(&sources().iter().flat_map(imports_between_dialects).collect::<Vec<_>>());
}

#[test]
fn a_forbidden_import_is_found_in_every_spelling() {
    let check = |text| layer_violations(&snippet("crates/core/src/domain/state.rs", text)).len();
    for bad in [
        "use crate::projection;",
        "use crate::{codec::A, projection::{B, C}};",
        "fn f() { crate::projection::pools() }",
        "use super::super::projection::B;",
        "use crate::*;",
    ] {
        assert_eq!(check(bad), 1, "{bad}");
    }
    for good in ["use crate::domain::state::State;", "// crate::projection", "use super::projection;"] {
        assert_eq!(check(good), 0, "{good}");
    }
    let redis = snippet("crates/api/src/redis/handlers.rs", "use crate::{nuix::Seat, redis::Error};");
    assert_eq!(imports_between_dialects(&redis).len(), 1);
}

#[test]
fn views_and_explanations_do_not_import_handlers() {
    let files = sources();
    for path in BELOW_HANDLERS {
        assert!(files.iter().any(|file| file.is_in(path)), "{path} does not exist");
    }
    expect_none(&files.iter().flat_map(imports_of_handlers).collect::<Vec<_>>());
}

#[test]
fn an_import_of_handlers_is_found_in_every_spelling() {
    let check = |text| imports_of_handlers(&snippet("crates/api/src/native/explain/tables.rs", text)).len();
    for bad in [
        "use crate::native::handlers::done;",
        "use crate::native::{schema, handlers};",
        "use super::handlers::done;",
        "fn f() { super::super::handlers::done() }",
    ] {
        assert_eq!(check(bad), 1, "{bad}");
    }
    assert_eq!(check("use crate::native::views::pool;"), 0);
}
