//! Parses query parameters as Elasticsearch does: each path accepts its own set, and unknown parameters are rejected.

use std::time::Duration;

use quartermaster_presentation::refusal_messages::truncate;

use super::json::Filter;
use crate::error::BadRequest;
use crate::request::Head;

/// Parameters of every path. `consistency` is our addition: it lets a client accept a stale response rather than none.
pub const COMMON: [&str; 6] = ["consistency", "error_trace", "filter_path", "format", "human", "pretty"];
/// The timeout parameters: for finding the leader, and for the response.
pub(super) const TIMES: [&str; 2] = ["master_timeout", "timeout"];
/// Units of time in nanoseconds. Longer names come first, because `ms` ends in `s`.
const UNITS: [(&str, u64); 7] = [
    ("nanos", 1),
    ("micros", 1_000),
    ("ms", 1_000_000),
    ("s", 1_000_000_000),
    ("m", 60 * 1_000_000_000),
    ("h", 3_600 * 1_000_000_000),
    ("d", 86_400 * 1_000_000_000),
];

/// The values of the parameters that every path has.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct OutputOptions {
    /// Whether to indent the response; `None` is the path's default.
    pub(super) pretty: Option<bool>,
    /// Whether to add human-readable members; `None` is the path's default.
    pub(super) human: Option<bool>,
    /// The parts of the response to keep.
    pub(super) filter: Filter,
}

/// Checks all parameters against `known`, and reads the common ones.
pub(super) fn output_options(head: &Head, known: &[&str]) -> Result<OutputOptions, BadRequest> {
    let mut unknown: Vec<&str> = head
        .query
        .iter()
        .map(|(name, _)| name.as_str())
        .filter(|name| !known.contains(name) && !COMMON.contains(name))
        .collect();
    unknown.sort_unstable();
    unknown.dedup();
    if !unknown.is_empty() {
        let plural = if unknown.len() == 1 { "" } else { "s" };
        let names: Vec<String> = unknown.iter().map(|name| format!("[{}]", truncate(name))).collect();
        let message =
            format!("request [{}] contains unrecognized parameter{plural}: {}", head.display_path(), names.join(", "));
        return Err(bad_query("unrecognized", message));
    }

    if let Some(format) = head.param("format").filter(|format| !format.eq_ignore_ascii_case("json")) {
        return Err(bad_query("format", format!("format [{}] is not supported, only [json]", truncate(format))));
    }
    let filter = Filter::parse(head.param("filter_path").unwrap_or_default());
    flag(head, "error_trace")?;
    Ok(OutputOptions {
        pretty: flag(head, "pretty")?,
        human: flag(head, "human")?,
        filter: filter.ok_or_else(|| bad_query("filter_path", "filter_path has too many patterns".to_owned()))?,
    })
}

/// Reads a Boolean parameter. Without a value, it is true.
pub(super) fn flag(head: &Head, name: &'static str) -> Result<Option<bool>, BadRequest> {
    match head.param(name) {
        None => Ok(None),
        Some("" | "true") => Ok(Some(true)),
        Some("false") => Ok(Some(false)),
        Some(other) => {
            let message = format!("Failed to parse value [{}] as only [true] or [false] are allowed.", truncate(other));
            Err(bad_query(name, message))
        }
    }
}

/// Reads a duration: a whole number and a unit, or `0`. `None` means no limit: the parameter is absent or `-1`.
pub(super) fn time(head: &Head, name: &'static str) -> Result<Option<Duration>, BadRequest> {
    let Some(text) = head.param(name) else { return Ok(None) };
    let invalid = |reason: &str| {
        bad_query(
            name,
            format!("failed to parse setting [{name}] with value [{}] as a time value: {reason}", truncate(text)),
        )
    };

    let lower = text.trim().to_ascii_lowercase();
    match lower.as_str() {
        "-1" => return Ok(None),
        "0" => return Ok(Some(Duration::ZERO)),
        _other => {}
    }

    let unit = UNITS.into_iter().find_map(|(unit, nanos)| lower.strip_suffix(unit).map(|rest| (rest.trim(), nanos)));
    let (number, nanos) = unit.ok_or_else(|| invalid("unit is missing or unrecognized"))?;
    if number.starts_with('-') {
        return Err(invalid("negative durations are not supported"));
    }
    let number: u64 = number.parse().map_err(|_not_a_number| invalid("expected a whole number before the unit"))?;
    Ok(Some(Duration::from_nanos(number.saturating_mul(nanos))))
}

pub(super) fn bad_query(name: &'static str, message: String) -> BadRequest {
    BadRequest::BadQuery { name, what: message }
}
