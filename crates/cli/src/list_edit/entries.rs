//! Computes the new entries of a list, and the entries that a change loses.

use std::collections::BTreeSet;

use quartermaster_core::domain::slave::spelling::canonical;
use quartermaster_presentation::health::option;

use crate::list::in_list;

/// A list that an option of a command sets.
pub(crate) struct List {
    /// The option, such as `--role`.
    pub(crate) option: &'static str,
    /// What messages call the entries, in the plural.
    pub(crate) noun: &'static str,
    pub(crate) syntax: Syntax,
}

/// How the entries of a list are written and compared.
#[derive(Clone, Copy)]
pub(crate) enum Syntax {
    Name,
    /// A slave's GUID, which has several spellings, or a pattern.
    Slave,
    /// `NAME=NUMBER`, with one entry for each name. The number may be omitted to remove an entry.
    NameWithNumber,
    /// A name from another license server. Its case is ignored, and commas do not separate entries.
    ForeignName,
}

impl List {
    /// Returns `current` followed by `given`, without the entries that those supersede.
    ///
    /// For example, `ann=9 bob=3` with `ann=5 bob=3 cid=1` gives `bob=3 ann=5 cid=1`.
    pub(super) fn with(&self, current: &[String], given: &[String]) -> Vec<String> {
        let mentioned = self.select(current, given, true);
        let superseded = self.lost(&mentioned, given);
        let mut entries: Vec<String> = current.iter().filter(|entry| !superseded.contains(entry)).cloned().collect();
        entries.extend(self.without(given, &entries));
        entries
    }

    /// Returns the `entries` that `others` does not name.
    pub(super) fn without(&self, entries: &[String], others: &[String]) -> Vec<String> {
        self.select(entries, others, false)
    }

    /// Returns the entries of `old` that are missing from `new`, or have another number there.
    pub(super) fn lost(&self, old: &[String], new: &[String]) -> Vec<String> {
        let kept: BTreeSet<String> = new.iter().map(|entry| self.normalize(entry)).collect();
        old.iter().filter(|entry| !kept.contains(&self.normalize(entry))).cloned().collect()
    }

    /// Formats entries as options for a shell. Each gets its own option, because a comma-separated list cannot hold
    /// every name.
    pub(crate) fn as_options(&self, entries: &[String]) -> String {
        let format = |entry: &String| match self.syntax {
            Syntax::ForeignName => option(self.option, entry),
            Syntax::Name | Syntax::Slave | Syntax::NameWithNumber => option(self.option, &in_list(entry)),
        };
        entries.iter().map(format).collect::<Vec<_>>().join(" ")
    }

    /// Returns the `entries` that `others` names, or those that it does not name.
    fn select(&self, entries: &[String], others: &[String], is_named: bool) -> Vec<String> {
        let names: BTreeSet<String> = others.iter().map(|entry| self.name(entry)).collect();
        entries.iter().filter(|entry| names.contains(&self.name(entry)) == is_named).cloned().collect()
    }

    /// Returns the part of an entry that identifies it.
    fn name(&self, entry: &str) -> String {
        match (self.syntax, entry.rsplit_once('=')) {
            (Syntax::NameWithNumber, Some((name, number))) if number.parse::<u8>().is_ok() => name.to_owned(),
            _ => self.normalize(entry),
        }
    }

    fn normalize(&self, entry: &str) -> String {
        match self.syntax {
            Syntax::Name | Syntax::NameWithNumber => entry.to_owned(),
            Syntax::Slave => canonical(entry),
            Syntax::ForeignName => entry.trim().to_ascii_lowercase(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn list(syntax: Syntax) -> List {
        List { option: "--entry", noun: "entries", syntax }
    }

    fn entries(text: &str) -> Vec<String> {
        text.split(' ').map(str::to_owned).collect()
    }

    #[test]
    fn a_new_number_supersedes_the_old_one() {
        let priorities = list(Syntax::NameWithNumber);
        let current = entries("user:ann=9 user:bob=3");

        let new = priorities.with(&current, &entries("user:ann=5 user:bob=3 user:cid=1"));
        assert_eq!(new, entries("user:bob=3 user:ann=5 user:cid=1"));
        assert_eq!(priorities.lost(&current, &new), ["user:ann=9"]);
        assert_eq!(priorities.without(&current, &entries("user:ann")), ["user:bob=3"]);
    }

    #[test]
    fn other_spellings_name_the_same_entry() {
        let guid = entries("6A4D2A0C-1111-4222-8333-444455556666");
        let bare = entries("6a4d2a0c111142228333444455556666");
        assert!(list(Syntax::Slave).lost(&guid, &bare).is_empty());
        assert!(list(Syntax::Slave).without(&guid, &bare).is_empty());
        assert_eq!(list(Syntax::ForeignName).with(&entries("Lab"), &entries("LAB")), ["Lab"]);
        assert_eq!(list(Syntax::Name).with(&entries("Lab"), &entries("LAB")), ["Lab", "LAB"]);
    }
}
