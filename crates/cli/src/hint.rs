//! Chooses the hint that the command line prints for an API error.

use quartermaster_client::ApiError;
use quartermaster_client::types::ID_TOKEN_REJECTED;
use quartermaster_presentation::refusal_messages::{describe, describe_not_found};

pub(super) const LOGIN: &str =
    "sign in: quartermaster login --addr URL --ca FILE --user NAME; or add --token-file FILE";

/// Returns the hint for an API error, with a suggested command if there is one.
///
/// Known errors are looked up by their code and by `numbers`, which holds all values in the message, including names.
/// The hint therefore does not depend on the node's version.
pub(super) fn for_error(status: u16, error: &ApiError) -> Option<String> {
    if status == 401 && error.code != ID_TOKEN_REJECTED {
        return Some(LOGIN.to_owned());
    }
    if let Some(refusal) = error.refusal() {
        return Some(describe(&refusal).cli_hint());
    }
    let text = |name: &str| error.numbers[name].as_str().unwrap_or_default();
    match error.code.as_str() {
        "not_found" => Some(describe_not_found(text("what"), text("name")).cli_hint()),
        "membership" => match text("reason") {
            "" => Some("see the members and their versions: quartermaster cluster members".to_owned()),
            "needs_upgrade" => Some("see the progress of the upgrade: quartermaster cluster upgrade".to_owned()),
            "clocks_disagree" => Some("compare the nodes' clocks: quartermaster cluster time".to_owned()),
            _ => error.hint.clone(),
        },
        "license_key_distrusted" => {
            error.hint.as_ref().map(|hint| format!("{hint}; see the trusted keys: quartermaster key list"))
        }
        // The node's hints for these errors describe the HTTP request, which the user has not written, so they are
        // dropped.
        "bad_body" => None,
        "bad_query" | "bad_header" if super::wording::flag_of(error).is_some() => None,
        _ => error.hint.clone(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn hint(status: u16, code: &str, numbers: Value) -> String {
        let hint = Some("the node's hint".to_owned());
        for_error(status, &ApiError { code: code.into(), message: String::new(), numbers, hint }).expect("a hint")
    }

    #[test]
    fn known_errors_suggest_a_command() {
        assert_eq!(hint(404, "not_found", json!({"what": "pool"})), "see the list of pools: quartermaster pool list");
        assert_eq!(hint(404, "no_such_role", json!({"name": "x"})), "see the list of roles: quartermaster role list");
        assert_eq!(hint(401, "unauthenticated", json!({})), LOGIN);
    }

    #[test]
    fn membership_errors_have_a_hint_for_each_reason() {
        let reason = |reason| hint(409, "membership", json!({"reason": reason}));
        assert!(hint(409, "membership", json!({})).ends_with("cluster members"));
        assert!(reason("needs_upgrade").ends_with("cluster upgrade"));
        assert!(reason("clocks_disagree").ends_with("cluster time"));
        assert_eq!(reason("no_certificate"), "the node's hint");
    }

    #[test]
    fn no_hint_describes_a_body_that_the_user_has_not_written() {
        let message = "unknown field `colour` at line 1 column 9".to_owned();
        let hint = Some("see the schema in /api/v1/openapi.json".to_owned());
        assert_eq!(for_error(400, &ApiError { code: "bad_body".into(), message, numbers: json!({}), hint }), None);
    }

    #[test]
    fn unknown_errors_keep_the_nodes_hint() {
        assert_eq!(hint(400, "license_key_unknown", json!({})), "the node's hint");
        assert_eq!(hint(409, "from_a_newer_node", json!({})), "the node's hint");
    }
}
