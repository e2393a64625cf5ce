//! Shows what a dry run would change.

use std::collections::BTreeSet;

use quartermaster_client::Reply;
use quartermaster_client::types::{Change, DryRunChanges};
use quartermaster_types::quantity::exact;
use serde_json::Value;

use crate::print::{Kind, cell, format_cell, grid, plain, say};

/// Maximum number of added or removed names to show for a list.
const MAX_NAMES: usize = 2;

/// Prints the changes in a response on standard error. Standard output gets what the real command would print.
pub(crate) fn show(reply: &Reply) {
    let Some(response) = reply.read::<DryRunChanges>().ok().filter(|response| !response.changes.is_empty()) else {
        return;
    };
    let rows = response.changes.iter().map(row).collect();
    let more = (response.more_changes > 0).then(|| format!("and {} more\n", response.more_changes));
    say(&(grid(&["KIND", "NAME", "FIELD", "BEFORE", "AFTER"], rows, &[]) + &more.unwrap_or_default()));
}

fn row(change: &Change) -> Vec<String> {
    let name = change.display_name.as_ref().unwrap_or(&change.name);
    let [kind, name, field] = [&change.kind, name, &change.field].map(|text| format_cell(text, Kind::Plain));
    let Change { before, after, .. } = change;
    let unit = match field.as_str() {
        name if name.ends_with("_bytes") => Kind::ExactBytes,
        "label" | "description" => Kind::Plain,
        // A value that is not a time is left unchanged.
        _ => Kind::Time,
    };

    let [before, after] = match (before.as_u64(), after.as_u64()) {
        // Show the difference too, because the sizes may have different units.
        (Some(old), Some(new)) if unit == Kind::ExactBytes => {
            let sign = if new < old { '-' } else { '+' };
            [exact(old), format!("{} ({sign}{})", exact(new), exact(old.abs_diff(new)))]
        }
        _ if before.is_array() || after.is_array() => [only_in(before, after), only_in(after, before)],
        _ => [before, after].map(|value| cell(Some(value), unit)),
    };

    let after = match change.from {
        Some(from) => format!("{after} from {}", format_cell(from, Kind::Time)),
        None => after,
    };
    vec![kind, name, field, before, after]
}

/// Summarizes a long list: the first names that are not in `other`, and the number of remaining names.
fn only_in(list: &Value, other: &Value) -> String {
    let [list, other]: [BTreeSet<&str>; 2] =
        [list, other].map(|names| names.as_array().into_iter().flatten().filter_map(Value::as_str).collect());
    let named: Vec<String> = list.difference(&other).take(MAX_NAMES).map(|name| plain(name)).collect();
    match (named.len(), list.len() - named.len()) {
        (0, 0) => "-".to_owned(),
        (0, rest) => format!("{rest} total"),
        (_, 0) => named.join(","),
        (_, rest) => format!("{} and {rest} more", named.join(",")),
    }
}
