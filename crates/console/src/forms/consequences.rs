//! Remembers which consequences a preview has shown, so that its confirmation does nothing more.
//!
//! A form carries a hash of each consequence. Before it is applied, its dry run is repeated, and any hash that is new
//! leads to another preview. Counts and usage change all the time, so a hash leaves them out. For example, ending two
//! waiting jobs instead of one is nothing new, but ending a seat is. Only what a license loses is compared in full.

use std::collections::BTreeSet;

use quartermaster_api::response::Response;
use quartermaster_types::api::{Change, DryRunChanges};

use super::Values;
use super::action::fingerprint;
use super::changes::{is_detail, is_increase};
use crate::api::body;

/// The hidden field with the hashes.
pub(super) const SEEN: &str = "_seen";
/// The words that belong to a number.
const UNITS: [&str; 7] = ["B", "KB", "MB", "GB", "TB", "PB", "bytes"];
/// The words that begin a warning which goes on to list several kinds of things.
const ENDS: &str = "This change ends ";

#[derive(Default)]
pub(super) struct Consequences(BTreeSet<String>);

impl Consequences {
    pub(super) fn of_warnings(warnings: &[String]) -> Consequences {
        Consequences::default().with(warnings.iter().flat_map(|warning| kinds_of_warning(warning)))
    }

    /// Returns the consequences of a dry run with these warnings.
    pub(super) fn of_dry_run(warnings: &[String], response: &Response) -> Consequences {
        let changes = body::<DryRunChanges>(response).map_or_default(|dry_run| dry_run.changes);
        Consequences::of_warnings(warnings).with(changes.iter().filter_map(kind_of_change))
    }

    /// Adds consequences that are compared word for word.
    pub(super) fn with(mut self, texts: impl IntoIterator<Item = String>) -> Consequences {
        self.0.extend(texts.into_iter().map(|text| fingerprint(text.as_bytes())));
        self
    }

    pub(super) fn remember(self, values: &mut Values) {
        values.set(SEEN, Vec::from_iter(self.0).join(" "));
    }

    pub(super) fn have_been_shown(&self, values: &Values) -> bool {
        let seen: BTreeSet<&str> = values.get(SEEN).split(' ').collect();
        self.0.iter().all(|hash| seen.contains(hash.as_str()))
    }
}

/// Returns what a warning says without its numbers, its plurals, and any list after a colon.
fn kinds_of_warning(warning: &str) -> Vec<String> {
    let text = warning.split(": ").next().unwrap_or_default().trim_end_matches('.');
    let parts = text.strip_prefix(ENDS).map_or(vec![text], |ended| ended.split(" and ").collect());

    let kind = |part: &str| {
        let words = part.split(' ').map(|word| word.trim_end_matches([',', ';']));
        let words =
            words.filter(|word| !word.contains(|letter: char| letter.is_ascii_digit()) && !UNITS.contains(word));
        Vec::from_iter(words.map(|word| word.trim_end_matches('s'))).join(" ")
    };
    parts.into_iter().map(kind).collect()
}

/// Returns `None` for a change that is harmless, or follows from today's usage.
fn kind_of_change(change: &Change) -> Option<String> {
    let Change { kind, name, license, field, before, after, from, .. } = change;
    let is_of_license = kind != "pool";
    match field.as_str() {
        "over" | "in_violation" | "held" | "waiting" => None,
        // The preview names a license that is removed, although not in its table of changes.
        "state" if after.is_null() => Some(format!("{license:?} is removed")),
        _ if is_detail(change) => None,
        _ if is_of_license && before.is_number() && !is_increase(change) => {
            Some(format!("{kind} {name} {field} from {before} to {after} at {from:?}"))
        }
        _ => Some(format!("{kind} {name} {field} {}", is_increase(change))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_another_kind_of_warning_is_new() {
        for (shown, now, is_new) in [
            ("This change ends 1 waiting job.", "This change ends 20 waiting jobs.", false),
            ("This change ends 1 waiting job.", "This change ends 1 seat.", true),
            ("This change ends 1 seat and 2 API tokens.", "This change ends 1 API token.", false),
            ("This change ends 1 seat.", "This change ends 1 seat and 2 API tokens.", true),
            ("The quota is below the 900 MB in use.", "The quota is below the 1.2 GB in use.", false),
            ("This change moves 1 slave to pool db: ann.", "This change moves 2 slaves to pool db: ann, bob.", false),
            ("This change moves 1 slave to pool db: ann.", "This change moves 1 slave to pool web: ann.", true),
        ] {
            let mut values = Values::default();
            Consequences::of_warnings(&[shown.to_owned()]).remember(&mut values);
            assert_eq!(Consequences::of_warnings(&[now.to_owned()]).have_been_shown(&values), !is_new, "{now}");
        }
    }
}
