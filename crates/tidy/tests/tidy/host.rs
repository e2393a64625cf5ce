//! Checks that the replica uses its machine only through its `host` module, which a simulation can replace.

use super::source::code;
use super::{File, Violation, expect_none, line_of, rust_files, snippet};

/// Each module, with those of its items that behave differently from run to run.
const BANNED_ITEMS: [(&str, &[&str]); 8] = [
    ("std::time::", &["Instant", "SystemTime"]),
    ("std::sync::mpsc::", &["sync_channel", "self"]),
    ("thread::", &["Builder", "scope", "sleep", "spawn", "yield_now"]),
    ("tokio::", &["fs", "net", "select", "spawn"]),
    ("task::", &["block_in_place", "spawn"]),
    ("futures_util::", &["select"]),
    ("stream::", &["FuturesUnordered"]),
    ("Space::", &["at", "of"]),
];

const BANNED_TEXTS: [&str; 7] =
    [".spawn(", ".spawn_blocking(", ".blocking_recv(", ".blocking_send(", "current().block_on(", "Uuid::", "statvfs"];

/// Returns true if `path` begins with one of the items, or with a group of imports that contains one.
fn names_any(path: &str, items: &[&str]) -> bool {
    let is_item = |name: &str| items.iter().any(|item| name.trim_start().starts_with(item));
    match path.strip_prefix('{').and_then(|group| group.split_once('}')) {
        Some((group, _)) => group.split(',').any(is_item),
        None => is_item(path),
    }
}

fn direct_calls(file: &File) -> Vec<Violation> {
    let is_test = file.path.contains("/tests");
    if !file.is_in("crates/replica/src") || file.is_in("crates/replica/src/host") || is_test {
        return Vec::new();
    }

    let code = code(&file.text, false);
    let code = code.split("mod tests {").next().unwrap_or_default();
    let mut found = Vec::new();
    for (module, items) in BANNED_ITEMS {
        found.extend(code.match_indices(module).filter(|(at, _)| names_any(&code[at + module.len()..], items)));
    }
    for text in BANNED_TEXTS {
        found.extend(code.match_indices(text));
    }

    let advice = "a simulation cannot control this: use `crate::host`, or `tokio::time::Instant`";
    found.into_iter().map(|(at, _)| file.violation(line_of(code, at), advice)).collect()
}

#[test]
fn the_replica_uses_its_machine_only_through_the_host_module() {
    expect_none(&rust_files().iter().flat_map(direct_calls).collect::<Vec<_>>());
}

#[test]
fn a_direct_call_is_found_in_paths_and_in_imports() {
    let check = |text| direct_calls(&snippet("crates/replica/src/log/writer.rs", text)).len();
    for bad in
        ["use std::time::{Duration, Instant};", "tokio::task::spawn_blocking(f)", "tokio::select! {}", "set.spawn(f)"]
    {
        assert_eq!(check(bad), 1, "{bad}");
    }
    for good in ["use tokio::time::Instant;", "host::spawn(f)", "// tokio::spawn", "mod tests { tokio::spawn(f) }"] {
        assert_eq!(check(good), 0, "{good}");
    }
}
