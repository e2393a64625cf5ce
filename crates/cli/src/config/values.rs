//! The values in a configuration file. Each is parsed like its flag and written in one canonical form, so that equal
//! values compare equal.

use std::collections::BTreeSet;

use quartermaster_types::{duration, quantity};
use serde::{Deserialize, Serialize};
use toml::Value;

pub(super) type Names = BTreeSet<String>;

/// Bytes per day, or `"MAX"`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "Value", into = "String")]
pub(super) enum Quota {
    Max,
    Bytes(u64),
}

/// A time span in milliseconds, written as `"2m"`, or 0.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "Value", into = "String")]
pub(super) struct Span(pub(super) u64);

/// The users and groups that may take seats: a list, or `"all"`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "Value", into = "Value")]
pub(super) struct Allowed(pub(super) Option<Names>);

/// Returns a number or string as it would be passed to a flag.
fn as_flag(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

impl Quota {
    /// Returns the share of the stack's quota that the pool reserves.
    pub(super) const fn reserved_bytes(self) -> u64 {
        match self {
            Quota::Max => 0,
            Quota::Bytes(bytes) => bytes,
        }
    }
}

impl TryFrom<Value> for Quota {
    type Error = String;

    fn try_from(value: Value) -> Result<Quota, String> {
        if as_flag(&value).trim().eq_ignore_ascii_case("max") {
            return Ok(Quota::Max);
        }
        crate::pool::quota_bytes(&as_flag(&value), "expected a size such as \"50GB\", or \"MAX\"").map(Quota::Bytes)
    }
}

impl From<Quota> for String {
    fn from(quota: Quota) -> String {
        match quota {
            Quota::Max => "MAX".to_owned(),
            Quota::Bytes(bytes) => quantity::exact(bytes),
        }
    }
}

impl TryFrom<Value> for Span {
    type Error = duration::DurationError;

    fn try_from(value: Value) -> Result<Span, Self::Error> {
        match as_flag(&value).trim() {
            "0" => Ok(Span(0)),
            text => crate::warnings::parse_duration(text).map(|span| Span(duration::millis(span))),
        }
    }
}

impl From<Span> for String {
    fn from(Span(ms): Span) -> String {
        if ms == 0 { "0".to_owned() } else { duration::format(ms) }
    }
}

impl TryFrom<Value> for Allowed {
    type Error = &'static str;

    fn try_from(value: Value) -> Result<Allowed, Self::Error> {
        if value.as_str() == Some("all") {
            return Ok(Allowed(None));
        }
        value.try_into().map(|names| Allowed(Some(names))).map_err(|_other| "expected a list of names, or \"all\"")
    }
}

impl From<Allowed> for Value {
    fn from(Allowed(names): Allowed) -> Value {
        names.map_or_else(|| "all".into(), |names| Vec::from_iter(names).into())
    }
}
