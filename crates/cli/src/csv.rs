//! CSV output: one row per item, with the API's field names as the header.

use quartermaster_presentation::columns::heading;
use quartermaster_presentation::csv::{BOM, quoted};
use serde_json::Value;

use super::list::in_list;
use super::print::{Field, Kind, gate};

/// Formats the header and a row for each item.
pub(super) fn csv(items: &[Value], columns: &[Field]) -> String {
    items.iter().fold(head(columns), |text, item| text + &row(item, columns))
}

/// Returns the given columns, followed by those of `all` that they lack.
pub(super) fn completed(first: &[Field], all: &[&'static str]) -> Vec<Field> {
    let lacking = all.iter().filter(|column| first.iter().all(|field| name(field) != heading(column)));
    first.iter().copied().chain(lacking.map(|column| ("", *column, Kind::Plain))).collect()
}

fn head(columns: &[Field]) -> String {
    let names: Vec<String> = columns.iter().map(name).collect();
    format!("{BOM}{}\n", names.join(","))
}

fn name((_, pointer, kind): &Field) -> String {
    heading(pointer).to_owned() + if *kind == Kind::Count { "_count" } else { "" }
}

/// Formats one item. Text is always quoted, so that spreadsheets with another separator do not split it.
pub(super) fn row(item: &Value, columns: &[Field]) -> String {
    let cells: Vec<String> = columns.iter().map(|(_, pointer, kind)| cell(item.pointer(pointer), *kind)).collect();
    cells.join(",") + "\n"
}

fn cell(value: Option<&Value>, kind: Kind) -> String {
    match value {
        Some(Value::Null) if kind == Kind::Quota => "MAX".to_owned(),
        None | Some(Value::Null) => String::new(),
        Some(Value::Array(items)) if kind == Kind::Count => items.len().to_string(),
        Some(Value::Object(entries)) if kind == Kind::Count => entries.len().to_string(),
        Some(value) if kind == Kind::Gate => gate(value).map_or_default(|text| quoted(&text)),
        Some(Value::String(text)) => quoted(text),
        Some(Value::Array(items)) => {
            let items: Vec<String> =
                items.iter().map(|item| item.as_str().map_or_else(|| item.to_string(), in_list)).collect();
            quoted(&items.join(", "))
        }
        Some(object @ Value::Object(_)) => quoted(&object.to_string()),
        Some(number_or_flag) => number_or_flag.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn numbers_are_unquoted_and_formulas_are_escaped() {
        let columns: [Field; 5] = [
            ("NAME", "/name", Kind::Plain),
            ("QUOTA", "/terms/0/quota_bytes", Kind::Quota),
            ("IN VIOLATION", "/over", Kind::Plain),
            ("SLAVES", "/slaves", Kind::Plain),
            ("MEMBERS", "/members", Kind::Count),
        ];
        let items = [
            json!({"name": "a \"b\"; c", "terms": [{"quota_bytes": 1536}], "over": true, "slaves": ["x", "y"]}),
            json!({"name": "=HYPERLINK(\"http://x\")", "terms": [{"quota_bytes": null}], "members": [1, 2]}),
        ];
        assert_eq!(
            csv(&items, &columns),
            "\u{feff}name,quota_bytes,over,slaves,members_count\n\"a \"\"b\"\"; c\",1536,true,\"x, y\",\n\
             \"'=HYPERLINK(\"\"http://x\"\")\",MAX,,,2\n"
        );
    }
}
