//! Recordings: scenarios and transcripts, which are files of requests with their expected responses.
//!
//! A recording runs under the newest rules, unless it has one of these lines, in which `OLD` is the name of its
//! directory's [`OldRules`]:
//!
//! - `# rules: OLD`, if its subject is the upgrade, which it then requests itself;
//! - `# rules: newest and OLD`, to run it a second time under the old rules. The responses that differ are stored
//!   beside it in `NAME.OLD-rules`, each under a heading with its reasons.
//!
//! `UPDATE=1` rewrites both files and keeps the reasons. A new difference has the reason `unexplained`, and fails until
//! that is replaced by the names of predicates in `domain/rules.rs`, or by [`UPGRADE_RECORD`].

use std::fmt::Write as _;
use std::fs;
use std::path::{Path, PathBuf};

use quartermaster_core::domain::rules::Rules;
use quartermaster_core::domain::state::{FIRST_RULES, NEWEST_RULES, OLDEST_SERVED_RULES};

/// The reason for a difference in the journal's numbers or digests that comes from the record of the upgrade itself.
pub const UPGRADE_RECORD: &str = "upgrade_record";
const UNEXPLAINED: &str = "unexplained";
const PREDICATES: &str = include_str!("../../core/src/domain/rules.rs");

/// The older rules under which the recordings of a directory can run.
#[derive(Clone, Copy)]
pub struct OldRules {
    name: &'static str,
    rules: Rules,
}

impl OldRules {
    /// For decisions, because a node may have to apply the log of any release.
    pub const FIRST: OldRules = OldRules { name: "first", rules: FIRST_RULES };
    /// For the APIs, because a cluster serves under the previous release's rules until its upgrade is finalized.
    pub const PREVIOUS: OldRules = OldRules { name: "previous", rules: OLDEST_SERVED_RULES };

    fn extension(self) -> String {
        format!("{}-rules", self.name)
    }
}

/// One line that names a request, and the whole response.
pub struct Exchange {
    pub request: String,
    pub response: String,
}

/// The result of playing a recording.
pub struct Playback {
    /// The recording, with the actual responses.
    pub text: String,
    pub exchanges: Vec<Exchange>,
}

/// Checks every recording in a directory, and returns what is wrong with them. `play` runs the text of a recording
/// against a new cluster under the given rules.
pub fn check_directory(directory: &Path, old: OldRules, play: impl Fn(Rules, &str) -> Playback) -> Vec<String> {
    check_or_update(directory, old, std::env::var_os("UPDATE").is_some(), play)
}

fn check_or_update(
    directory: &Path,
    old: OldRules,
    is_update: bool,
    play: impl Fn(Rules, &str) -> Playback,
) -> Vec<String> {
    let entries = fs::read_dir(directory).expect("cannot list the recordings");
    let mut paths: Vec<PathBuf> = entries.map(|entry| entry.expect("cannot list the recordings").path()).collect();
    paths.sort();
    let (differences, recordings): (Vec<_>, Vec<_>) =
        paths.into_iter().partition(|path| path.extension().is_some_and(|extension| *extension == *old.extension()));
    assert!(!recordings.is_empty(), "{} has no recordings", directory.display());

    let mut problems = Vec::new();
    for path in differences {
        if !recordings.iter().any(|recording| recording.with_extension(old.extension()) == path) {
            problems.push(format!("{} belongs to no recording", path.display()));
        }
    }
    for path in recordings {
        problems.extend(check_recording(&path, old, is_update, &play));
    }
    problems
}

fn check_recording(path: &Path, old: OldRules, is_update: bool, play: impl Fn(Rules, &str) -> Playback) -> Vec<String> {
    let expected = fs::read_to_string(path).expect("cannot read the recording");
    let (rules, runs_twice) = match expected.lines().find_map(|line| line.strip_prefix("# rules: ")) {
        None => (NEWEST_RULES, false),
        Some(name) if name == old.name => (old.rules, false),
        Some(names) if names.strip_prefix("newest and ") == Some(old.name) => (NEWEST_RULES, true),
        Some(other) => return vec![format!("{} names unknown rules: {other}", path.display())],
    };
    let main = play(rules, &expected);
    let mut problems = Vec::from_iter(compare(path, &expected, &main.text, is_update));

    // A recording that runs once has no differences, so any that are still stored for it are stale.
    let second = if runs_twice { play(old.rules, &expected).exchanges } else { Vec::new() };
    assert!(!runs_twice || second.len() == main.exchanges.len(), "{} has other requests", path.display());

    let path = path.with_extension(old.extension());
    let stored = if path.exists() { fs::read_to_string(&path).expect("cannot read the file") } else { String::new() };
    let mut stored_reasons = parse_reasons(&stored);
    let mut differences = String::new();
    for (number, (old, new)) in (1..).zip(second.iter().zip(&main.exchanges)) {
        if old.response == new.response {
            continue;
        }

        // Reasons are found by their request, because the numbers change when a request is inserted.
        let position = stored_reasons.iter().position(|(request, _)| *request == old.request);
        let reasons = position.map_or(UNEXPLAINED, |position| stored_reasons.remove(position).1);
        if !reasons.split(", ").all(is_reason) {
            let difference = first_difference(&old.response, &new.response, ["old rules", "newest rules"]);
            problems.push(format!(
                "{}: response {number} to `{}` needs a predicate or {UPGRADE_RECORD} as its reason, not \"{reasons}\". \
                 It differs at {difference}",
                path.display(),
                old.request
            ));
        }
        write!(differences, "# response {number}: {reasons}\n{}\n---\n{}===\n", old.request, old.response)
            .expect("cannot write to a string");
    }

    problems.extend(compare(&path, &stored, &differences, is_update));
    problems
}

/// Returns the request and the reasons of each stored difference.
fn parse_reasons(stored: &str) -> Vec<(&str, &str)> {
    let mut reasons = Vec::new();
    for block in stored.split("===\n") {
        let mut lines = block.lines();
        if let Some((_, reason)) = lines.next().and_then(|heading| heading.split_once(": "))
            && let Some(request) = lines.next()
        {
            reasons.push((request, reason));
        }
    }
    reasons
}

fn is_reason(name: &str) -> bool {
    name == UPGRADE_RECORD || PREDICATES.contains(&format!("\n        {name},\n"))
}

/// Returns a problem if the file's content is outdated, or else updates it. A file without content is not kept.
fn compare(path: &Path, expected: &str, actual: &str, is_update: bool) -> Option<String> {
    if expected == actual {
        return None;
    }
    if !is_update {
        let difference = first_difference(expected, actual, ["expected", "actual"]);
        return Some(format!("{} differs at {difference}", path.display()));
    }

    let result = if actual.is_empty() { fs::remove_file(path) } else { fs::write(path, actual) };
    result.expect("cannot update the file");
    None
}

/// Shows a few lines of both texts, from the first one that differs.
fn first_difference(left: &str, right: &str, [left_name, right_name]: [&str; 2]) -> String {
    let line = left.lines().zip(right.lines()).take_while(|(left, right)| left == right).count();
    let excerpt = |text: &str| text.lines().skip(line).take(8).collect::<Vec<_>>().join("\n");
    format!("line {}:\n--- {left_name}\n{}\n--- {right_name}\n{}", line + 1, excerpt(left), excerpt(right))
}

#[cfg(test)]
mod tests {
    use super::*;

    const BOTH: &str = "# rules: newest and first\n";
    const EXPLAINED: &str = "# response 2: has_etags\nchanged\n---\nold\n===\n";

    /// Each line is a request, and only the response to `changed` depends on the rules.
    fn play(rules: Rules, text: &str) -> Playback {
        let exchange = |request: &str| {
            let response = if request == "changed" && rules == FIRST_RULES { "old\n" } else { "new\n" };
            Exchange { request: request.to_owned(), response: response.to_owned() }
        };
        let requests = text.lines().filter(|line| !line.starts_with('#'));
        Playback { text: text.to_owned(), exchanges: requests.map(exchange).collect() }
    }

    /// Returns the number of problems, and the differences that are stored afterwards.
    fn check(recording: &str, stored: Option<&str>, is_update: bool) -> (usize, Option<String>) {
        let directory = tempfile::tempdir().unwrap();
        let differences = directory.path().join("case.first-rules");
        fs::write(directory.path().join("case.http"), recording).unwrap();
        if let Some(stored) = stored {
            fs::write(&differences, stored).unwrap();
        }

        let problems = check_or_update(directory.path(), OldRules::FIRST, is_update, play);
        (problems.len(), fs::read_to_string(differences).ok())
    }

    #[test]
    fn a_difference_needs_a_known_reason_even_in_an_update() {
        let recording = format!("{BOTH}same\nchanged\n");
        let unexplained = EXPLAINED.replace("has_etags", "unexplained");
        assert_eq!(check(&recording, None, true), (1, Some(unexplained)));

        for (reasons, problems) in [("has_etags", 0), ("has_etags, upgrade_record", 0), ("has_etag", 1), ("", 1)] {
            assert_eq!(check(&recording, Some(&EXPLAINED.replace("has_etags", reasons)), false).0, problems);
        }
    }

    #[test]
    fn an_update_keeps_the_reason_of_a_request_that_has_moved() {
        let moved = EXPLAINED.replace("response 2", "response 1");
        assert_eq!(check(&format!("{BOTH}changed\n"), Some(EXPLAINED), true), (0, Some(moved)));
    }

    #[test]
    fn a_stale_difference_fails_until_an_update_removes_it() {
        for recording in [&format!("{BOTH}same\nsame\n"), "same\nchanged\n"] {
            assert_eq!(check(recording, Some(EXPLAINED), false).0, 1);
            assert_eq!(check(recording, Some(EXPLAINED), true), (0, None));
        }
        assert_eq!(check(&format!("{BOTH}same\nchanged\n"), Some(&EXPLAINED.replace("old", "older")), false).0, 1);
    }
}
