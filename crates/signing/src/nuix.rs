//! Nuix licenses, which grant seats of one type along with workers and usage limits. The claims use the product's own
//! names. `expiry` is either milliseconds since 1970, as in the product's API, or an RFC 3339 timestamp.
//!
//! This module converts the claims, and `compact` encodes and signs them.

use quartermaster_core::domain::job::limits::SeatLimits;
use quartermaster_core::domain::license::{Format, License, SeatGrant, Term};
use quartermaster_core::domain::name::Name;
use quartermaster_core::domain::seat::MAX_SEATS_PER_TERM;
use quartermaster_core::domain::time::{Moment, NEVER};
use serde_json::{Map, Value, json};

use super::claims::{Bound, ClaimsFile, Fields, bad, missing};
use super::keys::SigningKey;
use super::native::rfc3339;
use super::{Envelope, LicenseError, SignError, compact};

/// The format's name. Every license begins with it.
pub(super) const NAME: &str = "nuix";
/// Maximum length of a description, in characters.
const MAX_DESCRIPTION_CHARS: usize = 200;

/// Returns the license that the signed claims describe.
pub(super) fn license(envelope: &Envelope, key: &Name) -> Result<License, LicenseError> {
    let claims = Claims::parse(envelope.claims()?)?;
    let seat_type = claims.grant.seat_type.clone();
    let mut terms = vec![Term::Seats(claims.grant.clone())];
    if claims.users.is_some() || claims.holds.is_some() {
        terms.push(Term::SeatLimits(SeatLimits {
            seat_type: seat_type.clone(),
            users: claims.users,
            holds: claims.holds,
        }));
    }

    Ok(License {
        id: envelope.id(),
        format: Format::Nuix,
        key: Some(key.clone()),
        text: envelope.text.clone(),
        label: claims.grant.description.chars().take(MAX_DESCRIPTION_CHARS).collect::<String>().into(),
        owner: Name::default(),
        kind: seat_type,
        issue: claims.id,
        created: claims.issued,
        starts: claims.issued,
        expires: claims.expiry,
        terms,
        // The cluster sets this when it installs the license.
        installed: Moment(0),
        expired: false,
    })
}

/// Signs claims. A missing id and issue date are filled in.
pub(super) fn sign(key: &SigningKey, file: ClaimsFile, now: Moment) -> Result<String, SignError> {
    let ClaimsFile(mut map) = file;
    map.entry("id").or_insert_with(|| Value::String(uuid::Uuid::new_v4().to_string()));
    map.entry("issued").or_insert_with(|| Value::String(rfc3339(now)));
    compact::sign(NAME, key, &Claims::parse(map)?.payload())
}

/// The claims of this format, with defaults filled in.
struct Claims {
    id: Name,
    issued: Moment,
    expiry: Moment,
    grant: SeatGrant,
    users: Option<u64>,
    holds: Option<u64>,
}

impl Claims {
    fn parse(mut map: Map<String, Value>) -> Result<Claims, LicenseError> {
        // `Fields` reads a time only from text, so an expiry in milliseconds is taken out first.
        let expiry = map.get("expiry").and_then(Value::as_u64).map(Moment);
        if expiry.is_some() {
            map.remove("expiry");
        }

        let mut fields = Fields::new(map);
        let id = fields.text("id")?.ok_or_else(|| missing("id"))?;
        let id = match uuid::Uuid::try_parse(&id) {
            Ok(uuid) => uuid.to_string().into(),
            Err(_) => return Err(bad("id", format!("`{}` is not a UUID", id.escape_debug()))),
        };

        let seat_type = fields.name("shortname")?.ok_or_else(|| missing("shortname"))?;
        let description = fields.text("description")?.unwrap_or_default();
        if description.chars().count() > MAX_DESCRIPTION_CHARS || description.chars().any(char::is_control) {
            return Err(bad(
                "description",
                format!("expected at most {MAX_DESCRIPTION_CHARS} characters, without control characters"),
            ));
        }

        let grant = SeatGrant {
            seat_type,
            description: description.into(),
            count: fields.whole("count", MAX_SEATS_PER_TERM)?.ok_or_else(|| missing("count"))?,
            workers: fields.whole("workers", MAX_SEATS_PER_TERM)?.unwrap_or(0),
            can_choose_workers: fields.flag("canChooseWorkers")?.unwrap_or(true),
            audited: fields.flag("audited")?.unwrap_or(false),
            audit_threshold_bytes: fields.whole("auditThreshold", u64::MAX / 2)?.unwrap_or(0),
        };
        let claims = Claims {
            id,
            issued: fields.moment("issued", Bound::First)?.unwrap_or_default(),
            expiry: expiry.or(fields.moment("expiry", Bound::Last)?).unwrap_or(NEVER),
            grant,
            users: fields.whole("concurrentUserLimit", MAX_SEATS_PER_TERM)?,
            holds: fields.whole("legalHoldHoldCountLimit", MAX_SEATS_PER_TERM)?,
        };
        fields.finish()?;

        if claims.expiry <= claims.issued {
            let expiry = rfc3339(claims.expiry);
            let issued = rfc3339(claims.issued);
            return Err(bad("expiry", format!("{expiry} is not after the issue date ({issued})")));
        }
        if claims.grant.count == 0 || claims.users == Some(0) {
            return Err(bad("count", "`count` and `concurrentUserLimit` must be at least 1"));
        }
        Ok(claims)
    }

    /// Returns the bytes that are signed.
    fn payload(&self) -> String {
        let grant = &self.grant;
        let mut payload = json!({
            "id": self.id.as_str(),
            "issued": rfc3339(self.issued),
            "shortname": grant.seat_type.as_str(),
            "description": grant.description.as_str(),
            "count": grant.count,
            "workers": grant.workers,
            "canChooseWorkers": grant.can_choose_workers,
            "audited": grant.audited,
            "auditThreshold": grant.audit_threshold_bytes,
        });

        if self.expiry != NEVER {
            payload["expiry"] = Value::from(rfc3339(self.expiry));
        }
        for (name, limit) in [("concurrentUserLimit", self.users), ("legalHoldHoldCountLimit", self.holds)] {
            if let Some(limit) = limit {
                payload[name] = Value::from(limit);
            }
        }
        payload.to_string()
    }
}
