//! Parses the claims of a license field by field, so that errors can name the field. Unknown claims are rejected, so
//! that a misspelled limit never results in an unlimited license.
//!
//! An issuer writes the claims in a [`ClaimsFile`], and every method of [`Fields`] that returns an `Option` returns
//! `None` for a claim that is absent.

use quartermaster_core::domain::name::{MAX_NAME_CHARS, Name, Set, is_name};
use quartermaster_core::domain::time::Moment;
use quartermaster_types::{quantity, text};
use serde_json::{Map, Value};

use super::{LicenseError, json};

/// Maximum number of names in one list of a license (features, sourcetypes).
pub const MAX_LIST_NAMES: usize = 1_000;
/// Maximum length of a label, owner, feature or similar text. It matches what a cluster accepts.
const MAX_LINE_CHARS: usize = 2 * MAX_NAME_CHARS;

/// Returns the start of a license that does not state one: the beginning of the current minute. A cluster whose clock
/// is slightly behind the issuer's then accepts the license at once.
#[must_use]
pub const fn this_minute(now: Moment) -> Moment {
    Moment(now.0 / 60_000 * 60_000)
}

/// A claims file in TOML or JSON, with the field names of its license format.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ClaimsFile(pub Map<String, Value>);

impl ClaimsFile {
    /// Reads a claims file: JSON when it begins with `{`, else TOML.
    ///
    /// # Errors
    /// Returns an error if the input is not valid JSON or TOML.
    pub fn parse(text: &str) -> Result<ClaimsFile, LicenseError> {
        if !text.trim_start().starts_with('{') {
            let table: toml::Table = toml::from_str(text).map_err(|error| not_toml(text, &error))?;
            return Ok(ClaimsFile(normalize(
                table.into_iter().map(|(key, value)| (key, toml_to_json(value))).collect(),
            )));
        }
        match json::parse(text.as_bytes()) {
            Ok(Value::Object(map)) => Ok(ClaimsFile(normalize(map))),
            Ok(_) => Err(LicenseError::Unreadable("JSON claims must be an object".to_owned())),
            Err(error) => Err(LicenseError::Unreadable(format!("invalid JSON claims: {error}; {QUOTING_HINT}"))),
        }
    }
}

/// Returns the error for invalid TOML, with a hint about the most common cause.
fn not_toml(text: &str, error: &toml::de::Error) -> LicenseError {
    let message = error.message().lines().next().unwrap_or_default();
    let message = text::parse_error(text, error.span().map(|span| span.start), message);
    LicenseError::Unreadable(format!("invalid TOML claims: {message}; {QUOTING_HINT}"))
}

/// Word processors often replace straight quotes with typographic ones.
const QUOTING_HINT: &str = "enclose strings and sizes in straight quotes, as in \"10TB\"";

/// Normalizes claims: drops nulls, which mean the same as an absent claim, and trims strings.
fn normalize(map: Map<String, Value>) -> Map<String, Value> {
    map.into_iter().filter(|(_, value)| !value.is_null()).map(|(name, value)| (name, normalize_value(value))).collect()
}

fn normalize_value(value: Value) -> Value {
    match value {
        Value::String(text) => Value::from(text.trim_matches([' ', '\t', '\u{a0}'])),
        Value::Array(items) => items.into_iter().map(normalize_value).collect(),
        Value::Object(map) => Value::Object(normalize(map)),
        other => other,
    }
}

/// Converts a TOML value to JSON. A date becomes a string.
fn toml_to_json(value: toml::Value) -> Value {
    match value {
        toml::Value::String(text) => Value::String(text),
        toml::Value::Integer(number) => Value::from(number),
        // JSON would turn `inf` and `nan` into null, which means absent.
        toml::Value::Float(number) if !number.is_finite() => Value::String(number.to_string()),
        toml::Value::Float(number) => Value::from(number),
        toml::Value::Boolean(yes) => Value::Bool(yes),
        toml::Value::Datetime(moment) => Value::String(moment.to_string()),
        toml::Value::Array(items) => Value::Array(items.into_iter().map(toml_to_json).collect()),
        toml::Value::Table(table) => {
            Value::Object(table.into_iter().map(|(key, value)| (key, toml_to_json(value))).collect())
        }
    }
}

/// The second of the day that a plain date refers to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Bound {
    /// The first second.
    First,
    /// The last second.
    Last,
}

/// Offset of the last second of a day from its start.
const UNTIL_LAST_SECOND_MS: i64 = (24 * 3_600 - 1) * 1_000;

/// Returns a time in RFC 3339 or a plain date in UTC, in milliseconds since 1970.
#[must_use]
pub fn parse_time(text: &str, bound: Bound) -> Option<u64> {
    let text = text.trim();
    let time = chrono::DateTime::parse_from_rfc3339(text).ok().map(|time| time.timestamp_millis());
    let date = || {
        let day = chrono::NaiveDate::parse_from_str(text, "%Y-%m-%d").ok()?.and_hms_opt(0, 0, 0)?;
        Some(day.and_utc().timestamp_millis() + if bound == Bound::Last { UNTIL_LAST_SECOND_MS } else { 0 })
    };
    time.or_else(date).and_then(|ms| u64::try_from(ms).ok())
}

/// Reads claims one by one. Claims that are left at the end are unknown.
pub struct Fields {
    map: Map<String, Value>,
    /// The claims that have been read, which the error for an unknown claim lists.
    known: Vec<&'static str>,
}

impl Fields {
    #[must_use]
    pub fn new(map: Map<String, Value>) -> Fields {
        Fields { map, known: Vec::new() }
    }

    pub(super) fn take(&mut self, field: &'static str) -> Option<Value> {
        self.known.push(field);
        self.map.remove(field)
    }

    /// Reads a string.
    ///
    /// # Errors
    /// Returns an error if the claim is not a string.
    pub fn text(&mut self, field: &'static str) -> Result<Option<String>, LicenseError> {
        match self.take(field) {
            None => Ok(None),
            Some(Value::String(text)) => Ok(Some(text)),
            Some(other) => Err(bad(field, format!("expected a string, found {}", kind(&other)))),
        }
    }

    /// Reads a name: 1 to 100 characters, without control characters or `/`.
    ///
    /// # Errors
    /// Returns an error if the claim is not a name.
    pub fn name(&mut self, field: &'static str) -> Result<Option<Name>, LicenseError> {
        self.text(field)?.map(|text| name(field, text)).transpose()
    }

    /// Reads one line of text, such as a label. Unlike a name, it may contain `/`.
    ///
    /// # Errors
    /// Returns an error if the claim is blank, too long, or has control characters.
    pub fn line(&mut self, field: &'static str) -> Result<Option<Name>, LicenseError> {
        self.text(field)?.map(|text| line(field, text, MAX_LINE_CHARS)).transpose()
    }

    /// Reads a list of features, sourcetypes or similar lines of text.
    ///
    /// # Errors
    /// Returns an error if the claim is not a list, is too long, or has an invalid or duplicate name.
    pub fn names(&mut self, field: &'static str) -> Result<Option<Set<Name>>, LicenseError> {
        let items = match self.take(field) {
            None => return Ok(None),
            Some(Value::Array(items)) if items.len() <= MAX_LIST_NAMES => items,
            Some(Value::Array(items)) => {
                return Err(bad(field, format!("too many entries: {} (maximum {MAX_LIST_NAMES})", items.len())));
            }
            Some(other) => return Err(bad(field, format!("expected a list, found {}", kind(&other)))),
        };

        let mut names = Set::new();
        for item in items {
            let Value::String(text) = item else {
                return Err(bad(field, format!("expected a list of strings, found {} in the list", kind(&item))));
            };
            let name = line(field, text, MAX_LINE_CHARS)?;
            if names.insert(name.clone()).is_some() {
                return Err(bad(field, format!("duplicate entry `{name}`")));
            }
        }
        Ok(Some(names))
    }

    /// Reads a date or an RFC 3339 time, which must not be before 1970.
    ///
    /// # Errors
    /// Returns an error if the claim is not such a date or time.
    pub fn moment(&mut self, field: &'static str, bound: Bound) -> Result<Option<Moment>, LicenseError> {
        let Some(text) = self.text(field)? else { return Ok(None) };
        let invalid = || {
            let text = text.escape_debug();
            bad(
                field,
                format!("expected a date such as 2027-12-31 or a time such as 2027-12-31T23:59:59Z, found `{text}`"),
            )
        };
        parse_time(&text, bound).map(|ms| Some(Moment(ms))).ok_or_else(invalid)
    }

    /// Reads a time as whole seconds since 1970, as a date, or in RFC 3339.
    ///
    /// # Errors
    /// Returns an error if the claim is not a valid time.
    pub fn seconds(&mut self, field: &'static str, bound: Bound) -> Result<Option<Moment>, LicenseError> {
        if !self.map.get(field).is_some_and(Value::is_number) {
            return self.moment(field, bound);
        }
        let value = self.take(field).unwrap_or_default();
        match value.as_u64().and_then(|seconds| seconds.checked_mul(1_000)) {
            Some(ms) => Ok(Some(Moment(ms))),
            None => Err(bad(field, format!("expected whole seconds since 1970, found {value}"))),
        }
    }

    /// Reads a 32-bit integer from 0 to `max`.
    ///
    /// # Errors
    /// Returns an error if the claim is not such a number.
    pub fn number(&mut self, field: &'static str, max: u32) -> Result<Option<u32>, LicenseError> {
        let Some(value) = self.take(field) else { return Ok(None) };
        match value.as_u64().and_then(|number| u32::try_from(number).ok()).filter(|number| *number <= max) {
            Some(number) => Ok(Some(number)),
            None => Err(bad(field, format!("expected an integer from 0 to {max}, found {value}"))),
        }
    }

    /// Reads a 64-bit integer from 0 to `max`.
    ///
    /// # Errors
    /// Returns an error if the claim is not such a number.
    pub fn whole(&mut self, field: &'static str, max: u64) -> Result<Option<u64>, LicenseError> {
        let Some(value) = self.take(field) else { return Ok(None) };
        match value.as_u64().filter(|number| *number <= max) {
            Some(number) => Ok(Some(number)),
            None => Err(bad(field, format!("expected an integer from 0 to {max}, found {value}"))),
        }
    }

    /// Reads a boolean.
    ///
    /// # Errors
    /// Returns an error if the claim is not a boolean.
    pub fn flag(&mut self, field: &'static str) -> Result<Option<bool>, LicenseError> {
        match self.take(field) {
            None => Ok(None),
            Some(Value::Bool(yes)) => Ok(Some(yes)),
            Some(other) => Err(bad(field, format!("expected true or false, found {}", kind(&other)))),
        }
    }

    /// Reads a list of tables with claims of their own. An absent claim gives an empty list.
    ///
    /// # Errors
    /// Returns an error if the claim is not such a list, or longer than `max`.
    pub fn tables(&mut self, field: &'static str, max: usize) -> Result<Vec<Map<String, Value>>, LicenseError> {
        let items = match self.take(field) {
            None => return Ok(Vec::new()),
            Some(Value::Array(items)) if items.len() <= max => items,
            Some(Value::Array(items)) => {
                return Err(bad(field, format!("too many entries: {} (maximum {max})", items.len())));
            }
            Some(other) => return Err(bad(field, format!("expected a list, found {}", kind(&other)))),
        };

        let table = |item| match item {
            Value::Object(map) => Ok(map),
            other => Err(bad(field, format!("expected a list of tables, found {} in the list", kind(&other)))),
        };
        items.into_iter().map(table).collect()
    }

    /// Reads named switches: `{"FPE": {"enabled": true}}`, `{"FPE": true}`, or a list of the enabled names.
    ///
    /// # Errors
    /// Returns an error if the claim has another form, is too long, or has an invalid name.
    pub fn switches(
        &mut self,
        field: &'static str,
    ) -> Result<quartermaster_core::domain::name::Map<Name, bool>, LicenseError> {
        let entries = match self.take(field) {
            None => return Ok(quartermaster_core::domain::name::Map::new()),
            Some(Value::Object(entries)) if entries.len() <= MAX_LIST_NAMES => entries,
            Some(Value::Object(entries)) => {
                return Err(bad(field, format!("too many entries: {} (maximum {MAX_LIST_NAMES})", entries.len())));
            }
            Some(list) => {
                // Put the claim back, so that `names` can read it as a list.
                self.map.insert(field.to_owned(), list);
                self.known.pop();
                let names = self.names(field)?.unwrap_or_default();
                return names.into_iter().map(|name| Ok((line(field, name.into(), MAX_NAME_CHARS)?, true))).collect();
            }
        };

        let is_enabled = |entry: &Value| match entry {
            Value::Bool(on) => Some(*on),
            Value::Object(members) if members.len() == 1 => members.get("enabled").and_then(Value::as_bool),
            _other => None,
        };
        let mut switches = quartermaster_core::domain::name::Map::new();
        for (text, entry) in entries {
            let on = is_enabled(&entry)
                .ok_or_else(|| bad(field, format!("`{text}` must be true, false or {{\"enabled\": true}}")))?;
            switches.insert(line(field, text, MAX_NAME_CHARS)?, on);
        }
        Ok(switches)
    }

    /// Reads an amount of bytes: an integer, or a string such as `10TB`.
    ///
    /// # Errors
    /// Returns an error if the claim is not an amount of bytes.
    pub fn bytes(&mut self, field: &'static str) -> Result<Option<u64>, LicenseError> {
        match self.take(field) {
            None => Ok(None),
            Some(Value::String(text)) => {
                quantity::bytes(&text).map(Some).map_err(|error| bad(field, error.to_string()))
            }
            Some(Value::Number(number)) if number.is_u64() => Ok(number.as_u64()),
            Some(other) => {
                Err(bad(field, format!("expected a number of bytes or a string such as \"10TB\", found {other}")))
            }
        }
    }

    /// Rejects any claims that were not read.
    ///
    /// # Errors
    /// Returns an error if there is an unknown claim.
    pub fn finish(self) -> Result<(), LicenseError> {
        match self.map.keys().next() {
            None => Ok(()),
            Some(field) => Err(bad(field, format!("unknown claim; expected one of {}", self.known.join(", ")))),
        }
    }
}

/// Returns the error for a missing claim.
#[must_use]
pub fn missing(field: &str) -> LicenseError {
    bad(field, "missing")
}

/// Returns the error for an invalid claim.
pub fn bad(field: &str, why: impl Into<String>) -> LicenseError {
    LicenseError::BadClaims { field: field.to_owned(), why: why.into() }
}

fn name(field: &str, text: String) -> Result<Name, LicenseError> {
    if is_name(&text) {
        return Ok(text.into());
    }
    Err(bad(
        field,
        format!("invalid name `{}`: use 1 to 100 characters, without `/` or control characters", text.escape_debug()),
    ))
}

fn line(field: &str, text: String, max_chars: usize) -> Result<Name, LicenseError> {
    if text.trim().is_empty() || text.chars().count() > max_chars || text.chars().any(char::is_control) {
        return Err(bad(field, format!("expected 1 to {max_chars} characters, without control characters")));
    }
    Ok(text.into())
}

const fn kind(value: &Value) -> &'static str {
    match value {
        Value::Null => "null (omit the field instead)",
        Value::Bool(_) => "a boolean",
        Value::Number(_) => "a number",
        Value::String(_) => "a string",
        Value::Array(_) => "a list",
        Value::Object(_) => "an object",
    }
}
