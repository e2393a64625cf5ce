//! Query parameters that have a fixed set of values. Their case is ignored.
//!
//! A filter with an unknown value matches nothing, and released programs may rely on getting an empty list rather than
//! an error. The response therefore only gets a warning header.

use crate::request::Head;
use crate::response::Response;
use crate::router::{ParameterType, Route};

/// Returns the valid values of a parameter, or `None` if it has no fixed set.
fn valid_values(route: &Route, name: &str) -> Option<Vec<String>> {
    let parameter = route.query.iter().find(|parameter| parameter.name == name)?;
    parameter.kind.values()
}

/// Rewrites the values that differ from a valid one only by their case, so that handlers can compare them exactly.
pub(super) fn correct_case(route: &Route, query: &mut [(String, String)]) {
    for (name, value) in query {
        let mut valid = valid_values(route, name).into_iter().flatten();
        if let Some(correct) = valid.find(|valid| valid.eq_ignore_ascii_case(value)) {
            *value = correct;
        }
    }
}

/// Adds a header for each filter whose value is unknown. It does not repeat the value, which can be any text.
pub(super) fn with_warnings(route: &Route, head: &Head, mut response: Response) -> Response {
    for parameter in route.query {
        if let ParameterType::Filter(valid) = parameter.kind
            && let Some(value) = head.param(parameter.name)
            && !valid().contains(&value)
        {
            let warning = format!("unknown {}; expected one of {}", parameter.name, valid().join(", "));
            response = response.with_warning(&warning);
        }
    }
    response
}
