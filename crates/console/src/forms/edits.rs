//! Compares a form's input with its initial values, and merges it with concurrent edits.
//!
//! A field has up to three texts: the one that the form was opened with (`before`), the user's input (`typed`), and the
//! one that the cluster has now (`current`). Previews compare the first two. If somebody else has saved the same object
//! in the meantime, all three are merged.

use std::collections::BTreeSet;

use quartermaster_types::api::{JournalPage, JournalRecord};
use quartermaster_types::quantity;

use super::field::{Field, Kind};
use super::{Values, slaves};
use crate::url::Url;
use crate::view::{Cell, Table, grouped};
use crate::visit::Visit;

/// Maximum number of names shown as added, and as removed.
const MAX_NAMES: usize = 15;

/// Number of an object's recent records that are searched for its last edit.
const MAX_RECORDS: usize = 1_000;

/// The journal's names for the commands that can conflict with an open form.
const EDITS: [&str; 17] = [
    "create_pool",
    "edit_pool",
    "move_slaves",
    "edit_slave",
    "create_user",
    "edit_user",
    "delete_user",
    "put_role",
    "put_user_group",
    "edit_user_group",
    "set_seat_rules",
    "reserve_seats",
    "limit_seats",
    "bind_seats",
    "unbind_seats",
    "change_settings",
    "set_policy",
];

/// Returns the lines of `text` that `other` lacks. Slaves are compared by GUID, ignoring their labels.
fn only_in<'a>(field: &Field, text: &'a str, other: &str) -> Vec<&'a str> {
    let key = if field.kind == Kind::Slaves { slaves::id } else { str::trim };
    // The empty string is added so that blank lines never count as a difference.
    let other: BTreeSet<&str> = other.lines().map(key).chain([""]).collect();
    text.lines().filter(|line| !other.contains(key(line))).collect()
}

/// Returns true if the user has removed lines from a list.
pub(super) fn removes_entries(field: &Field, values: &Values) -> bool {
    field.is_list() && !removed(field, values).is_empty()
}

/// Returns the lines that the user has removed from a list.
pub(super) fn removed<'a>(field: &Field, values: &'a Values) -> Vec<&'a str> {
    only_in(field, values.get(&field.initial_name()), values.get(field.name))
}

/// Lists the first few names and counts the rest.
pub(super) fn abbreviated_list(names: &[impl AsRef<str>]) -> String {
    let first: Vec<&str> = names.iter().take(MAX_NAMES).map(AsRef::as_ref).collect();
    match names.len() - first.len() {
        0 => first.join(", "),
        more => format!("{} and {} more", first.join(", "), grouped(more as u64)),
    }
}

/// Returns a row for each field whose two texts differ. For lists, it shows the added and removed lines.
pub(super) fn differences<'a>(fields: impl Iterator<Item = (&'a Field, [&'a str; 2])>) -> Table {
    let mut rows = Vec::new();
    for (field, [before, after]) in fields {
        let mut add_row = |change: String| rows.push(vec![Cell::text(field.label), Cell::text(change)]);
        if field.is_list() {
            let lists = [("added", only_in(field, after, before)), ("removed", only_in(field, before, after))];
            for (verb, lines) in lists.into_iter().filter(|(_, lines)| !lines.is_empty()) {
                let names: Vec<&str> = lines.into_iter().map(label_of).collect();
                add_row(format!("{verb} {}", abbreviated_list(&names)));
            }
        } else if before.trim() != after.trim() {
            add_row(format!("from {} to {}", describe(field, before), describe(field, after)));
        }
    }
    Table::new(&["Field", "Difference"], rows)
}

/// Returns the label of a line of the form `label / GUID`, or else the whole line.
fn label_of(line: &str) -> &str {
    line.rsplit_once(" / ").map_or(line, |(label, _)| label)
}

/// Returns a field's text as it reads in a sentence.
fn describe(field: &Field, text: &str) -> String {
    if field.is_size()
        && let Ok(bytes) = quantity::bytes(text)
    {
        return quantity::exact(bytes);
    }

    let text = match (field.kind, text.trim()) {
        (Kind::Flag, "") => "no",
        (Kind::Flag, _) => "yes",
        (_, "") => "nothing",
        (_, text) => text,
    };
    text.to_owned()
}

/// Applies the user's change of a field to its `current` text, which somebody else may have changed too.
///
/// A list is merged line by line. If the form was opened with `a b`, the user typed `b c`, and the list is now `a b d`,
/// the result is `b d c`. Any other field keeps the user's input, unless the user left it unchanged.
pub(super) fn rebase(field: &Field, values: &mut Values, current: String) {
    let typed = values.get(field.name);
    let before = values.get(&field.initial_name());

    let merged = if field.is_list() {
        let removed = only_in(field, before, typed).join("\n");
        let added = only_in(field, typed, before).join("\n");
        [only_in(field, &current, &removed), only_in(field, &added, &current)].concat().join("\n")
    } else if typed == before {
        current.clone()
    } else {
        typed.to_owned()
    };

    values.set(field.name, merged);
    values.set(&field.initial_name(), current);
}

/// Returns the record of the subject's last edit, or `None` if the user may not read the journal.
pub(super) async fn last_edit(visit: &Visit) -> Option<JournalRecord> {
    // Search backward from the journal's end. `audit` leaves out usage reports and heartbeats.
    let url = Url::api("journal").with("audit", true).with("outcome", "done").with("before", u64::MAX);
    // The settings have no name.
    let url = match visit.param("name") {
        "" => url.with("kind", "change_settings"),
        name => url.with("object", name),
    };
    let records = visit.api.get::<JournalPage>(url.with("limit", MAX_RECORDS)).await.ok()?.records;
    records.into_iter().rfind(|record| EDITS.contains(&record.command.as_str()) && !record.events.is_empty())
}
