//! The fields of an Elasticsearch license. They are parsed and validated the same way as in Elasticsearch, and written
//! in a canonical form for signing.
//!
//! "The product" is Elasticsearch. Fields come either from a signed document, or from the claims that an issuer wants
//! to sign, which are checked more strictly. The format has several versions, and later ones sign more fields.

use chrono::{DateTime, NaiveDate, NaiveDateTime};
use quartermaster_core::domain::license::Term;
use quartermaster_core::domain::license::in_force::mode_of;
use quartermaster_core::domain::license::term::LevelLimit;
use quartermaster_core::domain::time::{Moment, NEVER};
use quartermaster_types::duration::DAY_MS;
use serde_json::{Map, Value};

use super::LicenseError;
use super::claims::{ClaimsFile, bad, this_minute};
use super::elastic::kind;

/// The latest license version.
pub const LATEST_VERSION: u32 = 5;
/// From this version on, the start date is signed.
const START_DATE_VERSION: u32 = 3;
/// The only version that has the type `enterprise`.
const ENTERPRISE_VERSION: u32 = 5;
/// The value of an absent date or limit.
const ABSENT: i64 = -1;

/// The claims that an issuer may give.
const CLAIMS: [&str; 12] = [
    "uid",
    "type",
    "issue_date",
    "issue_date_in_millis",
    "expiry_date",
    "expiry_date_in_millis",
    "start_date",
    "start_date_in_millis",
    "max_nodes",
    "max_resource_units",
    "issued_to",
    "issuer",
];

/// The fields of a license.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Spec {
    /// The version in its signature; 0 for a license that the product generated itself.
    pub version: u32,
    /// The id that its issuer gave it.
    pub uid: String,
    /// The license type, as written.
    pub kind: String,
    /// The issue time.
    pub issue_ms: i64,
    /// The expiry, or `None` for a perpetual license.
    pub expiry_ms: Option<i64>,
    /// The start time. -1 means the issue time.
    pub start_ms: i64,
    /// Maximum number of nodes.
    pub max_nodes: Option<i64>,
    /// Maximum number of resource units; only for the type `enterprise`.
    pub max_resource_units: Option<i64>,
    /// The licensee.
    pub issued_to: String,
    pub issuer: String,
}

impl Spec {
    /// Parses the fields of a license. A start date that the version does not sign is treated as absent.
    pub(super) fn parse(map: Map<String, Value>, version: u32) -> Result<Spec, LicenseError> {
        let fields = Fields(map);
        let start_ms = match fields.date("start_date", "start")? {
            Some(ms) if version >= START_DATE_VERSION => ms,
            _ => ABSENT,
        };

        let spec = Spec {
            version,
            uid: fields.text("uid")?.unwrap_or_default(),
            kind: fields.text("type")?.unwrap_or_default(),
            issue_ms: fields.date("issue_date", "issue")?.unwrap_or(ABSENT),
            expiry_ms: fields.date("expiry_date", "expiration")?.filter(|ms| *ms != ABSENT),
            start_ms,
            max_nodes: fields.number("max_nodes")?.filter(|number| *number != ABSENT),
            max_resource_units: fields.number("max_resource_units")?.filter(|number| *number != ABSENT),
            issued_to: fields.text("issued_to")?.unwrap_or_default(),
            issuer: fields.text("issuer")?.unwrap_or_default(),
        };
        spec.check()?;
        Ok(spec)
    }

    /// Parses the claims of an issuer. A missing id and issue date are filled in.
    pub(super) fn from_claims(file: ClaimsFile, now: Moment) -> Result<Spec, LicenseError> {
        let ClaimsFile(mut map) = file;
        let version = match map.remove("version") {
            None => LATEST_VERSION,
            Some(value) => value
                .as_u64()
                .and_then(|version| u32::try_from(version).ok())
                .filter(|version| (2..=LATEST_VERSION).contains(version))
                .ok_or_else(|| {
                    bad("version", format!("expected a version from 2 to {LATEST_VERSION}, found {value}"))
                })?,
        };
        check_claims(&map)?;

        map.entry("uid").or_insert_with(|| Value::String(uuid::Uuid::new_v4().to_string()));
        if !map.contains_key("issue_date") {
            map.entry("issue_date_in_millis").or_insert_with(|| Value::from(this_minute(now).0));
        }

        let has_start = ["start_date", "start_date_in_millis"].iter().any(|field| map.contains_key(*field));
        if has_start && version < START_DATE_VERSION {
            return Err(bad("start_date_in_millis", format!("version {version} does not support a start date")));
        }
        Spec::parse(map, version)
    }

    /// Performs the checks that the product makes before it verifies the signature, and uses the product's messages.
    fn check(&self) -> Result<(), LicenseError> {
        for (field, name, text) in
            [("issuer", "issuer", &self.issuer), ("issued_to", "issuedTo", &self.issued_to), ("uid", "uid", &self.uid)]
        {
            if text.is_empty() {
                return Err(bad(field, format!("{name} can not be null")));
            }
        }

        if self.issue_ms < 0 {
            return Err(bad("issue_date_in_millis", "issueDate has to be set"));
        }
        let Some(_mode) = mode_of(&self.kind) else {
            return Err(bad("type", format!("unknown license type [{}]", self.kind.escape_debug())));
        };

        match self.expiry_ms {
            None if !self.is("basic") => {
                return Err(bad("expiry_date_in_millis", "only basic licenses are allowed to have no expiration"));
            }
            Some(ms) if ms < 0 => return Err(bad("expiry_date_in_millis", "expiryDate has to be set")),
            None | Some(_) => {}
        }
        if self.start_ms < ABSENT {
            return Err(bad("start_date_in_millis", "startDate has to be set"));
        }
        self.check_limits()
    }

    fn check_limits(&self) -> Result<(), LicenseError> {
        let kind = &self.kind;
        if self.is("enterprise") {
            if (1..ENTERPRISE_VERSION).contains(&self.version) {
                let reason = format!("license type [{kind}] is not a valid for version [{}] licenses", self.version);
                return Err(bad("type", reason));
            }
            return match (self.max_nodes, self.max_resource_units) {
                (_, None) => Err(bad(
                    "max_resource_units",
                    format!("maxResourceUnits must be set for enterprise licenses (type=[{kind}])"),
                )),
                (Some(_), _) => {
                    Err(bad("max_nodes", format!("maxNodes may not be set for enterprise licenses (type=[{kind}])")))
                }
                (None, Some(units)) => check_not_negative("max_resource_units", units),
            };
        }

        match (self.max_nodes, self.max_resource_units) {
            (None, _) => Err(bad("max_nodes", "maxNodes has to be set")),
            (Some(_), Some(_)) => Err(bad(
                "max_resource_units",
                format!("maxResourceUnits may only be set for enterprise licenses (not permitted for type=[{kind}])"),
            )),
            (Some(nodes), None) => check_not_negative("max_nodes", nodes),
        }
    }

    fn is(&self, kind: &str) -> bool {
        self.kind.eq_ignore_ascii_case(kind)
    }

    /// Returns the exact text that is signed: compact, in the product's order, without fields that the version does
    /// not have.
    #[must_use]
    pub fn canonical(&self) -> String {
        let members = self.members();
        let signed = members.iter().filter(|(name, _)| match *name {
            "start_date_in_millis" => self.version >= START_DATE_VERSION,
            "max_resource_units" => self.version >= ENTERPRISE_VERSION,
            _always => true,
        });
        json_object(signed)
    }

    /// Returns the document as the product's own tool writes it.
    pub(super) fn document(&self, signature: &str) -> String {
        let mut members = self.members();
        members.retain(|(name, _)| *name != "max_resource_units" || self.version >= ENTERPRISE_VERSION);
        // The signature goes before the last member, which is the start date.
        members.insert(members.len() - 1, ("signature", json_string(signature)));
        format!("{{\"license\":{}}}", json_object(members.iter()))
    }

    fn members(&self) -> Vec<(&'static str, String)> {
        let number = |number: Option<i64>| number.map_or_else(|| "null".to_owned(), |number| number.to_string());
        let mut members = vec![
            ("uid", json_string(&self.uid)),
            ("type", json_string(&self.kind)),
            ("issue_date_in_millis", self.issue_ms.to_string()),
        ];
        members.extend(self.expiry_ms.map(|ms| ("expiry_date_in_millis", ms.to_string())));
        members.extend([
            ("max_nodes", number(self.max_nodes)),
            ("max_resource_units", number(self.max_resource_units)),
            ("issued_to", json_string(&self.issued_to)),
            ("issuer", json_string(&self.issuer)),
            ("start_date_in_millis", self.start_ms.to_string()),
        ]);
        members
    }

    /// Returns the issue time.
    #[must_use]
    pub fn created(&self) -> Moment {
        moment(self.issue_ms)
    }

    /// Returns the start time, which is never before the issue time.
    #[must_use]
    pub fn starts(&self) -> Moment {
        moment(self.issue_ms.max(self.start_ms))
    }

    /// Returns the end time.
    #[must_use]
    pub fn expires(&self) -> Moment {
        self.expiry_ms.map_or(NEVER, moment)
    }

    pub(super) fn terms(&self) -> Vec<Term> {
        let level = |name: &str, limit: Option<i64>| {
            let limit = limit.and_then(|limit| u64::try_from(limit).ok());
            limit.map(|limit| Term::Level(LevelLimit { level: name.into(), limit: Some(limit) }))
        };
        [level("nodes", self.max_nodes), level("resource_units", self.max_resource_units)]
            .into_iter()
            .flatten()
            .collect()
    }
}

/// Rejects claims that are unknown, that would not be signed, or that contradict each other.
fn check_claims(map: &Map<String, Value>) -> Result<(), LicenseError> {
    if let Some(field) = map.keys().find(|field| !CLAIMS.contains(&field.as_str())) {
        return Err(bad(field, format!("unknown claim; expected one of version, {}", CLAIMS.join(", "))));
    }

    // The product ignores lists and objects in a document, but an issuer needs to know that they would not be signed.
    for (field, value) in map {
        if value.is_array() || value.is_object() {
            return Err(bad(field, format!("expected a single value, found {}", kind(value))));
        }
    }

    // A date has two forms, and the one in milliseconds hides the other. Each is therefore parsed on its own.
    for date in ["issue_date", "start_date", "expiry_date"] {
        let parse_alone = |field: &str| {
            let entry = map.get(field).map(|value| (field.to_owned(), value.clone()));
            Fields(entry.into_iter().collect()).date(date, date)
        };
        if let Some(ms) = parse_alone(&format!("{date}_in_millis"))?
            && parse_alone(date)?.is_some_and(|other| other != ms)
        {
            return Err(bad(date, format!("conflicts with {date}_in_millis; specify only one of them")));
        }
    }
    Ok(())
}

fn check_not_negative(field: &str, number: i64) -> Result<(), LicenseError> {
    if number >= 0 { Ok(()) } else { Err(bad(field, format!("{field} must not be negative, found {number}"))) }
}

fn json_object<'a>(members: impl Iterator<Item = &'a (&'static str, String)>) -> String {
    let members: Vec<String> = members.map(|(name, value)| format!("\"{name}\":{value}")).collect();
    format!("{{{}}}", members.join(","))
}

/// Returns a JSON string as the product writes it: `/`, `<`, `>`, `&` and non-ASCII characters are not escaped.
fn json_string(text: &str) -> String {
    use std::fmt::Write as _;
    let mut out = String::with_capacity(text.len() + 2);
    out.push('"');
    for letter in text.chars() {
        match letter {
            '"' => out.push_str("\\\""),
            '\\' => out.push_str("\\\\"),
            '\n' => out.push_str("\\n"),
            '\r' => out.push_str("\\r"),
            '\t' => out.push_str("\\t"),
            '\u{8}' => out.push_str("\\b"),
            '\u{c}' => out.push_str("\\f"),
            '\0'..' ' => write!(out, "\\u{:04X}", u32::from(letter)).expect("writing to a string cannot fail"),
            other => out.push(other),
        }
    }
    out.push('"');
    out
}

fn moment(ms: i64) -> Moment {
    Moment(u64::try_from(ms).unwrap_or(0))
}

/// The unparsed fields.
struct Fields(Map<String, Value>);

impl Fields {
    fn text(&self, field: &str) -> Result<Option<String>, LicenseError> {
        match self.0.get(field) {
            None | Some(Value::Null) => Ok(None),
            Some(Value::String(text)) => Ok(Some(text.clone())),
            Some(Value::Number(number)) => Ok(Some(number.to_string())),
            Some(Value::Bool(yes)) => Ok(Some(yes.to_string())),
            // The product ignores lists and objects.
            Some(Value::Array(_) | Value::Object(_)) => Ok(None),
        }
    }

    fn number(&self, field: &str) -> Result<Option<i64>, LicenseError> {
        let value = match self.0.get(field) {
            None | Some(Value::Null | Value::Array(_) | Value::Object(_)) => return Ok(None),
            Some(value) => value,
        };

        let number = match value {
            Value::String(text) => text.parse().ok(),
            other => other.as_i64(),
        };
        let invalid =
            || bad(field, format!("failed to parse field [{field}]: expected an integer, found {}", kind(value)));
        number.map(Some).ok_or_else(invalid)
    }

    /// Reads a time that is given in milliseconds, as a date-time, or as a day. A day means its last millisecond for
    /// the expiry, and otherwise its first. `name` is what error messages call the field.
    fn date(&self, field: &str, name: &str) -> Result<Option<i64>, LicenseError> {
        if let Some(ms) = self.number(&format!("{field}_in_millis"))? {
            return Ok(Some(ms));
        }

        let text = match self.0.get(field) {
            None | Some(Value::Null | Value::Array(_) | Value::Object(_)) => return Ok(None),
            Some(Value::Number(number)) if number.is_i64() => return Ok(number.as_i64()),
            Some(Value::String(text)) => text.as_str(),
            Some(_) => "",
        };

        let day = || {
            let day = NaiveDate::parse_from_str(text, "%Y-%m-%d").ok()?.and_hms_opt(0, 0, 0)?;
            Some(day.and_utc().timestamp_millis() + if field == "expiry_date" { DAY_MS.cast_signed() - 1 } else { 0 })
        };
        let local = || {
            let time = NaiveDateTime::parse_from_str(text, "%Y-%m-%dT%H:%M:%S%.f").ok()?;
            Some(time.and_utc().timestamp_millis())
        };
        let exact = DateTime::parse_from_rfc3339(text).ok().map(|time| time.timestamp_millis());

        let excerpt: String = text.chars().take(100).collect();
        let invalid = || bad(field, format!("invalid {name} date format [{}]", excerpt.escape_debug()));
        exact.or_else(local).or_else(day).map(Some).ok_or_else(invalid)
    }
}
