//! Words an API error in the terms of the command line: flags instead of fields, parameters and headers.

use quartermaster_client::{ApiError, ClientError};
use quartermaster_presentation::refusal_messages::for_command_line;

/// The query parameters that commands fill from a flag with the same name.
const PARAMETERS_WITH_FLAGS: [&str; 17] = [
    "anonymous",
    "at",
    "by",
    "cost",
    "day",
    "from",
    "group",
    "instead_of",
    "limit",
    "nonce",
    "period",
    "pool",
    "replay",
    "stack",
    "to",
    "type",
    "within",
];

/// Returns the message for an error. It does not depend on the node's version.
pub(super) fn message(error: &ClientError) -> String {
    if let ClientError::Refused { error, .. } = error
        && let Some(flag) = flag_of(error)
        && let Some((_, problem)) = error.message.split_once(": ")
    {
        // The problem may mention other parameters.
        let mut problem = problem.to_owned();
        for name in PARAMETERS_WITH_FLAGS {
            problem = problem.replace(&format!("`{name}`"), &as_flag(name));
        }
        return format!("invalid {flag}: {problem}");
    }
    for_command_line(error.refusal(), &error.to_string())
}

/// Returns the flag that has set the invalid query parameter or header of a request.
pub(super) fn flag_of(error: &ApiError) -> Option<String> {
    match (error.code.as_str(), error.numbers["parameter"].as_str(), error.numbers["header"].as_str()) {
        ("bad_query", Some(name), _) if PARAMETERS_WITH_FLAGS.contains(&name) => Some(as_flag(name)),
        ("bad_header", _, Some(name)) if name.eq_ignore_ascii_case("quartermaster-reason") => Some(as_flag("reason")),
        _ => None,
    }
}

fn as_flag(parameter: &str) -> String {
    format!("--{}", parameter.replace('_', "-"))
}
