//! Prepares the tables of a journal record's explanation for people.

use serde_json::Value;

/// Returns the rows with each license's display name in place of its label.
#[must_use]
pub fn with_display_names(rows: &[Value]) -> Vec<Value> {
    let mut rows = rows.to_vec();
    for row in rows.iter_mut().filter_map(Value::as_object_mut) {
        if let Some(name) = row.remove("display_name") {
            row.insert("label".to_owned(), name);
        }
    }
    rows
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_label_is_shown_only_if_there_is_no_display_name() {
        let rows = [json!({"label": "Acme", "display_name": "Redis Enterprise for Acme"}), json!({"label": "Acme"})];
        assert_eq!(
            with_display_names(&rows),
            [json!({"label": "Redis Enterprise for Acme"}), json!({"label": "Acme"})]
        );
    }
}
