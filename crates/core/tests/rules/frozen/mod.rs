//! Stored histories, which freeze what each released rules version decides.
//!
//! Each history in `tests/golden/histories` runs under every rules version, and must give the stored digests. The files
//! hold encoded log entries instead of seeds, so they do not depend on the generator. `docs/contributing/formats.md`
//! says how to add a history, and what to do if a digest differs.

mod commands;
mod digests;
mod history;

use std::collections::BTreeSet;
use std::fs;
use std::io::Write as _;
use std::path::PathBuf;
use std::sync::Mutex;

use quartermaster_core::domain::rules::Rules;
use quartermaster_core::domain::state::{FIRST_RULES, OLDEST_SERVED_RULES};
use quartermaster_testkit::world::{World, rules_since};

use self::digests::Digests;
use self::history::History;

const HISTORIES: &str = "histories";

/// Tests run in parallel, and with `UPDATE=1` they write the files that the others read.
static FILES: Mutex<()> = Mutex::new(());

fn with_files<T>(action: impl FnOnce() -> T) -> T {
    let _guard = FILES.lock().expect("no other test has failed to read or write the files");
    action()
}

fn is_released(rules: Rules) -> bool {
    rules <= OLDEST_SERVED_RULES
}

fn is_updating() -> bool {
    std::env::var_os("UPDATE").is_some()
}

fn golden(name: &str) -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../../tests/golden").join(name)
}

/// Returns the names of the files in a directory of `tests/golden`.
fn names_in(directory: &str) -> BTreeSet<String> {
    let entries = fs::read_dir(golden(directory)).expect("the directory is readable");
    entries.map(|entry| entry.expect("the entry is readable").file_name().to_string_lossy().into_owned()).collect()
}

fn load(name: &str) -> History {
    let bytes = with_files(|| fs::read(golden(HISTORIES).join(name))).expect("the history is readable");
    History::decode(&bytes).unwrap_or_else(|error| panic!("cannot decode the history {name}: {error}"))
}

/// Stores what has happened in a world as a further history. With `UPDATE=1`, this also stores its digests.
pub(crate) fn store(name: &str, world: &World) {
    let bytes = History::encode(&world.batches);
    with_files(|| fs::File::create_new(golden(HISTORIES).join(name))?.write_all(&bytes))
        .unwrap_or_else(|error| panic!("cannot add the history {name}: {error}"));
    check(&BTreeSet::from([name.to_owned()]), &rules_since(FIRST_RULES));
}

/// Runs the histories under these rules. `UPDATE=1` adds missing digests, and replaces those of unreleased rules.
fn check(names: &BTreeSet<String>, versions: &[Rules]) {
    let stored = with_files(digests::read);
    let mut updates = digests::Table::new();
    for name in names {
        let history = load(name);
        for &rules in versions {
            let key = (name.clone(), rules);
            let today = Digests::of(&history, rules);
            let before = stored.get(&key);
            if before == Some(&today) {
                continue;
            }

            let is_frozen = is_released(rules) && before.is_some();
            if is_updating() && !is_frozen {
                updates.insert(key, today);
                continue;
            }

            let problem = before.map_or("no digests are stored".into(), |old| today.difference(old, &history, rules));
            let remedy = if is_frozen {
                "these rules are released: keep their behavior, and guard the change with a new predicate in rules.rs"
            } else {
                "if that is intended, run this test with UPDATE=1"
            };
            panic!("history {name} under rules {rules}: {problem}\n{remedy}");
        }
    }

    if is_updating() {
        with_files(|| digests::write(&digests::read().into_iter().chain(updates).collect()));
    }
}

#[test]
fn earlier_releases_decide_as_they_did() {
    let versions: Vec<_> = rules_since(FIRST_RULES).into_iter().filter(|rules| *rules < OLDEST_SERVED_RULES).collect();
    check(&names_in(HISTORIES), &versions);
}

#[test]
fn the_latest_release_decides_as_it_did() {
    check(&names_in(HISTORIES), &[OLDEST_SERVED_RULES]);
}

#[test]
fn unreleased_rules_change_only_on_purpose() {
    let versions: Vec<_> = rules_since(FIRST_RULES).into_iter().filter(|rules| !is_released(*rules)).collect();
    check(&names_in(HISTORIES), &versions);
}

#[test]
fn no_history_has_been_removed() {
    let (table, names) = with_files(|| (digests::read(), names_in(HISTORIES)));
    for (name, _) in table.keys() {
        assert!(names.contains(name), "tests/golden/histories/{name} is missing");
    }
}
