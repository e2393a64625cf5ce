//! Shows what a dry run would change.

use serde_json::Value;

use super::print::{Kind, cell, grid, say};
use crate::client::Reply;

/// Prints the changes in a reply on standard error, if it has any. Standard output has what the real write would print.
pub(super) fn show(reply: &Reply) {
    let answer = reply.json().unwrap_or_default();
    let rows: Vec<_> = answer["changes"].as_array().into_iter().flatten().map(row).collect();
    if rows.is_empty() {
        return;
    }
    let more = answer["more_changes"].as_u64().filter(|more| *more > 0).map(|more| format!("and {more} more\n"));
    say(&(grid(&["KIND", "NAME", "FIELD", "BEFORE", "AFTER"], rows, &[]) + &more.unwrap_or_default()));
}

fn row(change: &Value) -> Vec<String> {
    let values = |kind| ["before", "after"].map(|when| cell(change.get(when), kind));
    let is_volume = change["field"].as_str().is_some_and(|field| field.ends_with("_bytes"));
    // rounded volumes may look alike
    let rounded = Some(values(Kind::Bytes)).filter(|[before, after]| is_volume && before != after);
    let names = ["kind", "name", "field"].map(|name| cell(change.get(name), Kind::Plain));
    names.into_iter().chain(rounded.unwrap_or_else(|| values(Kind::Plain))).collect()
}
