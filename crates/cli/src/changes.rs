//! Shows what a dry run would change.

use std::collections::BTreeSet;

use quartermaster_client::Reply;
use quartermaster_client::types::{Change, DryRunChanges};
use quartermaster_types::quantity::human;
use serde_json::Value;

use super::print::{Kind, cell, grid, plain, say, shown};

/// How many of the slaves that leave or join a pool are named.
const NAMED: usize = 2;

/// Prints the changes in a reply on standard error, if it has any. Standard output has what the real write would print.
pub(super) fn show(reply: &Reply) {
    let Some(response) = reply.read::<DryRunChanges>().ok().filter(|response| !response.changes.is_empty()) else {
        return;
    };
    let rows = response.changes.iter().map(row).collect();
    let more = (response.more_changes > 0).then(|| format!("and {} more\n", response.more_changes));
    say(&(grid(&["KIND", "NAME", "FIELD", "BEFORE", "AFTER"], rows, &[]) + &more.unwrap_or_default()));
}

fn row(change: &Change) -> Vec<String> {
    let [kind, name, field] = [&change.kind, &change.name, &change.field].map(|text| shown(text, Kind::Plain));
    let (before, after) = (&change.before, &change.after);
    let unit = if field.ends_with("_bytes") { Kind::Bytes } else { Kind::Plain };
    let [before, after] = match (before.as_u64(), after.as_u64()) {
        // rounded volumes may look alike
        (Some(old), Some(new)) if unit == Kind::Bytes => {
            let sign = if new < old { '-' } else { '+' };
            [human(old), format!("{} ({sign}{})", human(new), human(old.abs_diff(new)))]
        }
        _ if before.is_array() || after.is_array() => [only_in(before, after), only_in(after, before)],
        _ => [before, after].map(|value| cell(Some(value), unit)),
    };
    let after = match change.from {
        Some(from) => format!("{after} from {from}"),
        None => after,
    };
    vec![kind, name, field, before, after]
}

/// A list of up to thousands of names: the first that the other list lacks, and the number of the rest.
fn only_in(list: &Value, other: &Value) -> String {
    let [list, other]: [BTreeSet<&str>; 2] =
        [list, other].map(|names| names.as_array().into_iter().flatten().filter_map(Value::as_str).collect());
    let named: Vec<String> = list.difference(&other).take(NAMED).map(|name| plain(name)).collect();
    match (named.len(), list.len() - named.len()) {
        (0, 0) => "-".to_owned(),
        (0, rest) => format!("{rest} in all"),
        (_, 0) => named.join(","),
        (_, rest) => format!("{} and {rest} more", named.join(",")),
    }
}
