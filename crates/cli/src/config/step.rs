//! A step in a plan: a single write and the fields that it changes.

use std::collections::BTreeSet;

use clap::ValueEnum;
use quartermaster_client::Request;
use serde::Serialize;
use serde_json::{Map, Value};

use crate::print::{self, cell, plain};

/// Maximum number of added or removed names that a change shows.
const MAX_NAMES_SHOWN: usize = 3;

/// The kinds of objects, named like their sections in the file. `--prune` accepts some of them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, ValueEnum)]
#[serde(rename_all = "snake_case")]
#[value(rename_all = "snake_case")]
pub(super) enum Kind {
    #[value(skip)]
    Settings,
    #[value(skip)]
    Keys,
    #[value(skip)]
    Licenses,
    Roles,
    Users,
    #[value(alias = "user-groups")]
    UserGroups,
    Pools,
    #[value(skip)]
    Slaves,
    Seats,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Action {
    Create,
    Change,
    Delete,
}

#[derive(Debug, Serialize)]
pub(super) struct Step {
    pub(super) action: Action,
    pub(super) kind: Kind,
    pub(super) name: String,
    /// What tables and messages show instead of `name`.
    #[serde(skip)]
    pub(super) display_name: Option<String>,
    pub(super) changes: Vec<Change>,
    #[serde(skip)]
    pub(super) request: Request,
}

/// A field that differs, with its values as the file writes them.
#[derive(Debug, Serialize)]
pub(super) struct Change {
    pub(super) field: String,
    before: Value,
    pub(super) after: Value,
}

impl Step {
    /// Returns the step that changes an object from `current` to `wanted`, or `None` if they already match. Without
    /// `current`, the step creates the object. Fields that are unset in `wanted` are not compared.
    pub(super) fn towards<T: Serialize>(
        kind: Kind,
        name: &str,
        current: Option<&T>,
        wanted: &T,
        request: impl FnOnce() -> Request,
    ) -> Option<Step> {
        let current_fields = current.map_or_default(fields);
        let mut changes = Vec::new();
        for (field, after) in fields(wanted) {
            let before = current_fields.get(&field).cloned().unwrap_or_default();
            if before != after {
                changes.push(Change { field, before, after });
            }
        }

        let action = match current {
            None => Action::Create,
            Some(_) if changes.is_empty() => return None,
            Some(_) => Action::Change,
        };
        Some(Step { changes, ..Step::new(action, kind, name, request()) })
    }

    pub(super) fn new(action: Action, kind: Kind, name: &str, request: Request) -> Step {
        Step { action, kind, name: name.to_owned(), display_name: None, changes: Vec::new(), request }
    }

    /// Returns a short description, such as `delete pools web`.
    pub(super) fn title(&self) -> String {
        self.words()[..3].join(" ").trim_end().to_owned()
    }

    /// Returns the action, kind, name and changes as table cells.
    pub(super) fn words(&self) -> [String; 4] {
        let changes: Vec<String> = self.changes.iter().map(Change::words).collect();
        [
            print::format_cell(self.action, print::Kind::Plain),
            print::format_cell(self.kind, print::Kind::Plain),
            plain(self.display_name.as_ref().unwrap_or(&self.name)),
            changes.join("; "),
        ]
    }
}

impl Change {
    /// Describes the change, such as `quota 10GB → 20GB`, or `slaves +web-2 -web-1` for a list.
    fn words(&self) -> String {
        let Change { field, before, after } = self;
        if (before.is_array() || before.is_null()) && after.is_array() {
            let old = list_items(before);
            let new = list_items(after);
            let mut words = signed_difference('+', &new, &old);
            words.extend(signed_difference('-', &old, &new));
            return format!("{field} {}", if words.is_empty() { "none".to_owned() } else { words.join(" ") });
        }

        let text = |value| cell(Some(value), print::Kind::Plain);
        if before.is_null() {
            format!("{field} {}", text(after))
        } else {
            format!("{field} {} → {}", text(before), text(after))
        }
    }
}

fn list_items(list: &Value) -> BTreeSet<String> {
    let text = |item: &Value| item.as_str().map_or_else(|| item.to_string(), str::to_owned);
    list.as_array().into_iter().flatten().map(text).collect()
}

/// Returns the first few `names` that are not in `other`, and then the number of the rest, each prefixed with `sign`.
fn signed_difference(sign: char, names: &BTreeSet<String>, other: &BTreeSet<String>) -> Vec<String> {
    let names: Vec<&String> = names.difference(other).collect();
    let mut words: Vec<String> =
        names.iter().take(MAX_NAMES_SHOWN).map(|name| format!("{sign}{}", plain(name))).collect();
    if names.len() > MAX_NAMES_SHOWN {
        words.push(format!("{sign}{} more", names.len() - MAX_NAMES_SHOWN));
    }
    words
}

/// Returns the fields of an object that are not null.
pub(super) fn fields(object: &impl Serialize) -> Map<String, Value> {
    let Value::Object(mut fields) = serde_json::json!(object) else { return Map::new() };
    fields.retain(|_, value| !value.is_null());
    fields
}
