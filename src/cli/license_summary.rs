//! What a license grants, in a few words.

use serde_json::Value;

use super::print::{Kind, cell, say};

/// What a license grants, and from when if it is not valid yet.
pub(super) fn summary(license: &Value) -> String {
    let field = |name: &str| cell(license.get(name), Kind::Plain);
    let mut parts: Vec<String> = license["terms"].as_array().into_iter().flatten().filter_map(grant).collect();
    if parts.is_empty() {
        parts.push(format!("a license of format {}, type {}", field("format"), field("kind")));
    }
    parts.extend((license["state"] == "not_yet_valid").then(|| format!("valid only from {}", field("starts"))));
    parts.join(", ")
}

/// Says what a license grants, unless that is one volume, which its fields show.
pub(super) fn say_other_terms(license: &Value) {
    if license["terms"].as_array().is_some_and(|terms| terms.iter().any(|term| term["stack"].is_null())) {
        say(&format!("it grants {}", summary(license)));
    }
}

fn grant(term: &Value) -> Option<String> {
    let field = |name: &str| cell(term.get(name), Kind::Plain);
    Some(match ["stack", "seats", "accounts", "limit"].into_iter().find(|key| !term[key].is_null()) {
        Some("stack") => format!("{} a day to stack {}", cell(term.get("quota_bytes"), Kind::Bytes), field("stack")),
        Some("seats") => format!("{} seat(s) of {}", field("count"), field("seats")),
        Some("accounts") => format!("{} accounts", field("accounts")),
        Some(_) => format!("{} {}", field("limit"), field("level")),
        None => term["features"].get(0).map(|_| format!("features {}", field("features")))?,
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    #[test]
    fn a_license_that_is_not_valid_yet_says_when_it_starts() {
        let terms = json!([{"stack": "lab", "quota_bytes": 1_u64 << 30}, {"seats": "cad", "count": 2}]);
        let license = json!({"state": "not_yet_valid", "starts": "2027-01-01T00:00:00.000Z", "terms": terms});
        let expected = "1 GB a day to stack lab, 2 seat(s) of cad, valid only from 2027-01-01T00:00:00.000Z";
        assert_eq!(super::summary(&license), expected);
    }
}
