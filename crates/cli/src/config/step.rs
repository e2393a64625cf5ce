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
    /// Returns the step that changes an object from `found` to `wanted`, or `None` if they already match.
    pub(super) fn towards<T: Serialize>(
        (kind, name): (Kind, &str),
        (found, wanted): (Option<&T>, &T),
        request: impl FnOnce() -> Request,
    ) -> Option<Step> {
        let before = found.map(fields).unwrap_or_default();
        let changes = fields(wanted).into_iter().filter(|(field, after)| before.get(field) != Some(after));
        let changes = changes.map(|(field, after)| Change {
            before: before.get(&field).cloned().unwrap_or_default(),
            field,
            after,
        });
        let (changes, action): (Vec<_>, _) = (changes.collect(), found.map_or(Action::Create, |_| Action::Change));
        (found.is_none() || !changes.is_empty()).then(|| Step { changes, ..Step::new(action, kind, name, request()) })
    }

    pub(super) fn new(action: Action, kind: Kind, name: &str, request: Request) -> Step {
        Step { action, kind, name: name.to_owned(), changes: Vec::new(), request }
    }

    /// Returns a short description, such as `delete pools web`.
    pub(super) fn title(&self) -> String {
        self.words()[..3].join(" ").trim_end().to_owned()
    }

    /// Returns the action, kind, name and changes as table cells.
    pub(super) fn words(&self) -> [String; 4] {
        let changes: Vec<String> = self.changes.iter().map(Change::words).collect();
        let word = print::Kind::Plain;
        [
            print::format_cell(self.action, word),
            print::format_cell(self.kind, word),
            plain(&self.name),
            changes.join("; "),
        ]
    }
}

impl Change {
    fn words(&self) -> String {
        let Change { field, before, after } = self;
        let text = |value| cell(Some(value), print::Kind::Plain);
        if let (Value::Array(_) | Value::Null, Value::Array(_)) = (before, after) {
            let item = |item: &Value| item.as_str().map_or_else(|| item.to_string(), str::to_owned);
            let [old, new]: [BTreeSet<String>; 2] =
                [before, after].map(|list| list.as_array().into_iter().flatten().map(item).collect());
            let signed = |sign, names: Vec<&String>| {
                let more =
                    (names.len() > MAX_NAMES_SHOWN).then(|| format!("{sign}{} more", names.len() - MAX_NAMES_SHOWN));
                names
                    .into_iter()
                    .take(MAX_NAMES_SHOWN)
                    .map(|name| format!("{sign}{}", plain(name)))
                    .chain(more)
                    .collect::<Vec<_>>()
            };
            let all =
                [signed('+', new.difference(&old).collect()), signed('-', old.difference(&new).collect())].concat();
            return format!("{field} {}", if all.is_empty() { "none".to_owned() } else { all.join(" ") });
        }
        if before.is_null() {
            format!("{field} {}", text(after))
        } else {
            format!("{field} {} → {}", text(before), text(after))
        }
    }
}

/// Returns the fields of an object that are not null.
pub(super) fn fields(object: &impl Serialize) -> Map<String, Value> {
    let Value::Object(mut fields) = serde_json::json!(object) else { return Map::new() };
    fields.retain(|_, value| !value.is_null());
    fields
}
