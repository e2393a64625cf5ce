//! The native license format: one signed payload in ASCII armor, so that it can be safely emailed or pasted.
//!
//! ```text
//! -----BEGIN QUARTERMASTER LICENSE-----
//! Key: ed25519:0123456789abcdef
//! Signature: (base64 of 64 bytes, on one line)
//!
//! (base64 of the payload, 64 characters per line)
//! -----END QUARTERMASTER LICENSE-----
//! ```
//!
//! The payload is a JSON object of claims. The Ed25519 signature covers the payload's bytes exactly as received. Only
//! those bytes are parsed, and only after they have been verified.
//!
//! Parsing turns the claims into terms: a daily volume (`Meter`), seats or features. The `id` claim names the license's
//! series, and the `issue` claim numbers its revisions.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quartermaster_core::domain::license::program::ProgramTerms;
use quartermaster_core::domain::license::stack::GROUPS;
use quartermaster_core::domain::license::term::IssueOrder;
use quartermaster_core::domain::license::{Format, License, Meter, SeatGrant, Term};
use quartermaster_core::domain::name::{MAX_NAME_CHARS, Name, Set};
use quartermaster_core::domain::time::{Moment, NEVER};
use serde_json::{Map, Value, json};

use super::claims::{Bound, ClaimsFile, Fields, bad, missing, this_minute};
use super::keys::SigningKey;
use super::pem::{self, LINE_CHARS};
use super::{Envelope, LicenseError, SignError, program, unwrap};

/// The first line of every document of this format.
pub(super) const BEGIN: &str = "-----BEGIN QUARTERMASTER LICENSE-----";
const END: &str = "-----END QUARTERMASTER LICENSE-----";
/// The words in the first and the last line.
pub(super) const BEGIN_MARK: &str = "BEGIN QUARTERMASTER LICENSE";
pub(super) const END_MARK: &str = "END QUARTERMASTER LICENSE";
/// Characters of a signature in base64.
const SIGNATURE_CHARS: usize = 88;

/// Maximum volume of one license, in bytes a day (1 EiB).
pub(super) const MAX_QUOTA_BYTES: u64 = 1 << 60;
/// Maximum `max_violations`. It exceeds the days of the longest window, so a license can rule out violations.
pub(super) const MAX_VIOLATIONS: u32 = 1_000;
/// Maximum `window_period`, in days: the journal's day totals are kept this long.
const MAX_WINDOW_DAYS: u32 = 366;

/// Maximum number of seat types in one license. Each is a term, and a license has at most 64.
const MAX_SEAT_TYPES: usize = 60;
/// Maximum number of seats, and of workers, of one type in one license.
const MAX_SEATS: u32 = 1_000_000_000;

/// Claims that describe a volume, and mean nothing without `quota`.
const VOLUME_CLAIMS: [&str; 5] = ["group", "stack", "max_violations", "window_period", "sourcetypes"];

/// The features of a volume license that lists none, as in Splunk Enterprise.
pub const FEATURES: [&str; 15] = [
    "Alerting",
    "AllowDuplicateKeys",
    "Auth",
    "CanBeRemoteMaster",
    "DeployClient",
    "DeployServer",
    "DistSearch",
    "FwdData",
    "LocalSearch",
    "RcvData",
    "RcvSearch",
    "ScheduledSearch",
    "SigningProcessor",
    "SplunkWeb",
    "SyslogOutputProcessor",
];

/// Parses a document strictly: no other text is allowed before, between or after its parts.
///
/// # Errors
/// Returns an error if the input does not follow the format.
pub fn parse(text: &str) -> Result<Envelope, LicenseError> {
    let trimmed = text.trim_end_matches(['\n', '\r', ' ', '\0']);
    let mut lines = trimmed.split('\n').map(|line| line.trim_suffix('\r'));
    if lines.next() != Some(BEGIN) {
        return Err(unreadable(format!("the first line is not `{BEGIN}`")));
    }

    let key = header(lines.next(), "Key: ")?;
    let signature = base64(header(lines.next(), "Signature: ")?)?;
    if lines.next() != Some("") {
        return Err(unreadable("expected an empty line after the signature"));
    }

    let body: Vec<&str> = lines.collect();
    let [armor @ .., END] = body.as_slice() else {
        return Err(unreadable(format!("the last line is not `{END}`")));
    };
    if key.chars().count() > MAX_NAME_CHARS {
        return Err(unreadable("the key id is too long"));
    }
    let payload = base64(&join_armor(armor)?)?;
    Ok(Envelope { key: key.into(), signature, payload, prefix: Vec::new(), text: text.into() })
}

/// Returns the license that the signed claims describe. Its text is the document as received.
///
/// # Errors
/// Returns an error if the claims do not make a valid license.
pub(super) fn license(envelope: &Envelope, key: &Name) -> Result<License, LicenseError> {
    let claims = Claims::parse(envelope.claims()?)?;

    let features = claims.has_own_features().then(|| Term::Features(claims.features.clone()));
    let meter = claims.quota_bytes.map(|quota_bytes| {
        Term::Meter(Meter {
            group: claims.group,
            stack: claims.stack,
            quota_bytes,
            max_violations: claims.max_violations,
            window_days: claims.window_days,
            features: claims.features,
            sourcetypes: claims.sourcetypes,
        })
    });

    let mut license = License {
        id: envelope.id(),
        format: Format::Native,
        key: Some(key.clone()),
        text: envelope.text.clone(),
        label: claims.label,
        owner: claims.owner,
        kind: claims.kind,
        // This field is the issuer's id for the license. The `issue` claim becomes a term below.
        issue: claims.id,
        created: claims.issued,
        starts: claims.starts,
        expires: claims.expires,
        terms: meter.into_iter().chain(claims.seats.into_iter().map(Term::Seats)).chain(features).collect(),
        installed: Moment(0),
        expired: false,
    };

    let issue = license.series().zip(claims.issue).map(|(series, number)| IssueOrder { series, number });
    license.terms.extend(issue.map(Term::Issue).into_iter().chain(claims.program.map(Term::Program)));
    Ok(license)
}

/// Reconstructs the original document from one whose line breaks or surroundings were changed.
pub(super) fn restore(text: &str) -> Option<String> {
    let parts = unwrap::between(text, BEGIN_MARK, END_MARK)?;
    let (key, rest) = parts.strip_prefix("Key:")?.split_once("Signature:")?;
    let (signature, payload) = rest.split_at_checked(SIGNATURE_CHARS)?;
    Some(document(key, signature, &pem::lines(payload, LINE_CHARS)))
}

fn document(key: &str, signature: &str, armor: &str) -> String {
    format!("{BEGIN}\nKey: {key}\nSignature: {signature}\n\n{armor}{END}\n")
}

/// Signs claims. A missing id and issue date are filled in.
///
/// # Errors
/// Returns an error if the key is not Ed25519, or the claims do not make a valid license.
pub(super) fn sign(key: &SigningKey, file: ClaimsFile, now: Moment) -> Result<String, SignError> {
    if let SigningKey::Rsa2048(_) = key {
        return Err(SignError::WrongKey { format: "native", expected: "Ed25519", given: "RSA" });
    }

    let ClaimsFile(mut map) = file;
    if map.contains_key("issue") {
        if !map.contains_key("id") {
            return Err(bad("id", "required with `issue`: all revisions of a license must share one UUID").into());
        }
        // A numbered revision cannot be installed before its start, so allow for a cluster clock that is slightly
        // behind.
        if !map.contains_key("issued") {
            map.entry("starts").or_insert_with(|| Value::String(rfc3339(this_minute(now))));
        }
    }
    map.entry("id").or_insert_with(|| Value::String(uuid::Uuid::new_v4().to_string()));
    map.entry("issued").or_insert_with(|| Value::String(rfc3339(now)));

    // Parsing consumes the map, so look for a volume claim without `quota` first. A parse error takes precedence.
    let ineffective_claim =
        VOLUME_CLAIMS.into_iter().find(|claim| map.contains_key(*claim) && !map.contains_key("quota"));
    let payload = Claims::parse(map)?.payload();
    if let Some(claim) = ineffective_claim {
        return Err(bad(claim, "has no effect without `quota`; add a quota or remove this claim").into());
    }

    let id = key.public()?.id();
    let signature = STANDARD.encode(key.sign(payload.as_bytes())?);
    Ok(document(&id, &signature, &pem::wrap(payload.as_bytes())))
}

/// The claims of this format, with defaults filled in.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Claims {
    id: Name,
    label: Name,
    owner: Name,
    kind: Name,
    issued: Moment,
    starts: Moment,
    expires: Moment,
    group: Name,
    stack: Name,
    /// Absent when the license grants seats only.
    quota_bytes: Option<u64>,
    max_violations: u32,
    window_days: u32,
    features: Set<Name>,
    sourcetypes: Set<Name>,
    seats: Vec<SeatGrant>,
    issue: Option<u64>,
    program: Option<ProgramTerms>,
}

impl Claims {
    fn parse(map: Map<String, Value>) -> Result<Claims, LicenseError> {
        let mut fields = Fields::new(map);
        let id = fields.text("id")?.ok_or_else(|| missing("id"))?;
        let id: Name = match uuid::Uuid::try_parse(&id) {
            Ok(uuid) => uuid.to_string().into(),
            Err(_) => return Err(bad("id", format!("`{}` is not a UUID", id.escape_debug()))),
        };
        let label = fields.line("label")?;
        let owner = fields.line("owner")?;
        let kind = match (fields.line("kind")?, fields.line("type")?) {
            (Some(_), Some(_)) => return Err(bad("type", "`type` is an alias of `kind`; specify only one of them")),
            (kind, other) => kind.or(other),
        };

        let issued = fields.moment("issued", Bound::First)?;
        let starts = fields.moment("starts", Bound::First)?;
        let expires = fields.moment("expires", Bound::Last)?.unwrap_or(NEVER);

        let group = fields.name("group")?.map_or(Ok("Enterprise"), |group| known_group(&group))?;
        let stack = fields.name("stack")?.unwrap_or_else(|| "enterprise".into());
        let quota_bytes = fields.bytes("quota")?;
        let max_violations = fields.number("max_violations", MAX_VIOLATIONS)?.unwrap_or(5);
        let window_days = fields.number("window_period", MAX_WINDOW_DAYS)?.unwrap_or(30);
        let features = fields.names("features")?;
        let sourcetypes = fields.names("sourcetypes")?.unwrap_or_default();

        let seats =
            fields.tables("seats", MAX_SEAT_TYPES)?.into_iter().map(seat_grant).collect::<Result<Vec<_>, _>>()?;
        let issue = fields.number("issue", u32::MAX)?.map(u64::from);
        let program = program::parse(&mut fields)?;
        fields.finish()?;

        if quota_bytes.is_none() && seats.is_empty() {
            return Err(missing("quota"));
        }
        if let Some(quota_bytes) = quota_bytes.filter(|bytes| *bytes > MAX_QUOTA_BYTES) {
            return Err(bad("quota", format!("{quota_bytes} bytes per day exceeds the maximum of {MAX_QUOTA_BYTES}")));
        }
        let starts = starts.or(issued).unwrap_or_default();
        if expires <= starts {
            return Err(bad(
                "expires",
                format!("{} is not after the start of the license ({})", rfc3339(expires), rfc3339(starts)),
            ));
        }

        Ok(Claims {
            label: label.unwrap_or_else(|| id.clone()),
            owner: owner.unwrap_or_default(),
            kind: kind.unwrap_or_else(|| "enterprise".into()),
            issued: issued.unwrap_or(starts),
            starts,
            expires,
            group: group.into(),
            stack: stack.to_lowercase().into(),
            quota_bytes,
            max_violations,
            window_days,
            features: match features {
                Some(features) => features,
                None if quota_bytes.is_some() => FEATURES.into_iter().map(Name::from).collect(),
                None => Set::new(),
            },
            sourcetypes,
            seats,
            issue,
            program,
            id,
        })
    }

    /// Returns true if the license has features that belong to no stack.
    fn has_own_features(&self) -> bool {
        self.quota_bytes.is_none() && !self.features.is_empty()
    }

    /// Returns the bytes that are signed.
    fn payload(&self) -> String {
        let names = |set: &Set<Name>| set.iter().map(|name| Value::from(name.as_str())).collect::<Vec<_>>();
        let mut payload = json!({
            "id": self.id.as_str(),
            "label": self.label.as_str(),
            "kind": self.kind.as_str(),
            "issued": rfc3339(self.issued),
            "starts": rfc3339(self.starts),
        });

        if let Some(quota_bytes) = self.quota_bytes {
            payload["group"] = Value::from(self.group.as_str());
            payload["stack"] = Value::from(self.stack.as_str());
            payload["quota"] = Value::from(quota_bytes);
            payload["max_violations"] = Value::from(self.max_violations);
            payload["window_period"] = Value::from(self.window_days);
            payload["features"] = Value::from(names(&self.features));
            payload["sourcetypes"] = Value::from(names(&self.sourcetypes));
        }
        if self.has_own_features() {
            payload["features"] = Value::from(names(&self.features));
        }

        if !self.seats.is_empty() {
            payload["seats"] = self.seats.iter().map(seat_claims).collect();
        }
        if let Some(issue) = self.issue {
            payload["issue"] = Value::from(issue);
        }
        if let Some(terms) = &self.program {
            program::write(terms, &mut payload);
        }
        if !self.owner.is_empty() {
            payload["owner"] = Value::from(self.owner.as_str());
        }
        if self.expires != NEVER {
            payload["expires"] = Value::from(rfc3339(self.expires));
        }
        format!("{payload:#}\n")
    }
}

/// Parses one table of `seats`.
fn seat_grant(map: Map<String, Value>) -> Result<SeatGrant, LicenseError> {
    let mut fields = Fields::new(map);
    let seat_type = fields.name("type")?.ok_or_else(|| missing("seats.type"))?;
    let description = fields.line("description")?.unwrap_or_else(|| seat_type.clone());
    let count = fields.number("count", MAX_SEATS)?.filter(|count| *count > 0);
    let count = u64::from(count.ok_or_else(|| bad("seats.count", "expected at least 1 seat"))?);
    let workers = u64::from(fields.number("workers", MAX_SEATS)?.unwrap_or(0));
    let can_choose_workers = fields.flag("can_choose_workers")?.unwrap_or(true);
    let audited = fields.flag("audited")?.unwrap_or(false);
    let audit_threshold_bytes = fields.bytes("audit_threshold")?.unwrap_or(0);
    fields.finish()?;
    Ok(SeatGrant { seat_type, description, count, workers, can_choose_workers, audited, audit_threshold_bytes })
}

fn seat_claims(grant: &SeatGrant) -> Value {
    json!({
        "type": grant.seat_type.as_str(),
        "description": grant.description.as_str(),
        "count": grant.count,
        "workers": grant.workers,
        "can_choose_workers": grant.can_choose_workers,
        "audited": grant.audited,
        "audit_threshold": grant.audit_threshold_bytes,
    })
}

pub(super) fn known_group(group: &str) -> Result<&'static str, LicenseError> {
    let known = GROUPS.iter().find(|known| known.eq_ignore_ascii_case(group));
    known.copied().ok_or_else(|| bad("group", format!("`{group}` is not one of {}", GROUPS.join(", "))))
}

/// Formats a moment in RFC 3339, or as `never` when it is beyond the calendar.
#[must_use]
pub fn rfc3339(moment: Moment) -> String {
    let time = i64::try_from(moment.0).ok().and_then(chrono::DateTime::from_timestamp_millis);
    time.map_or_else(|| "never".to_owned(), |time| time.to_rfc3339_opts(chrono::SecondsFormat::AutoSi, true))
}

fn header<'a>(line: Option<&'a str>, name: &str) -> Result<&'a str, LicenseError> {
    line.and_then(|line| line.strip_prefix(name)).ok_or_else(|| unreadable(format!("missing line `{name}…`")))
}

/// Joins the armor lines. All but the last must be full.
fn join_armor(armor: &[&str]) -> Result<String, LicenseError> {
    let Some((last, full)) = armor.split_last() else { return Err(unreadable("the payload is missing")) };
    if full.iter().any(|line| line.len() != LINE_CHARS) || !(1..=LINE_CHARS).contains(&last.len()) {
        return Err(unreadable(format!("the payload is not wrapped at {LINE_CHARS} characters")));
    }
    Ok(armor.concat())
}

fn base64(text: &str) -> Result<Vec<u8>, LicenseError> {
    STANDARD.decode(text).map_err(|error| unreadable(format!("invalid base64: {error}")))
}

fn unreadable(reason: impl Into<String>) -> LicenseError {
    LicenseError::Unreadable(reason.into())
}
