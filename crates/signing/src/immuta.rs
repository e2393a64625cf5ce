//! Immuta license keys, which grant account seats and features and can carry notices. Claim names match Immuta's.
//!
//! This module converts the claims, and `compact` encodes and signs them.

use quartermaster_core::domain::account::license::{AccountGrant, MAX_ACCOUNT_SEATS};
use quartermaster_core::domain::license::{Format, License, Term};
use quartermaster_core::domain::name::{self, Name};
use quartermaster_core::domain::time::{Moment, NEVER};
use serde_json::{Map, Value, json};

use super::claims::{Bound, ClaimsFile, Fields, bad, missing};
use super::keys::SigningKey;
use super::native::rfc3339;
use super::{Envelope, LicenseError, SignError, compact};

/// The format's name. Every license key begins with it.
pub(super) const NAME: &str = "immuta";

/// Returns the license that the signed claims describe.
pub(super) fn license(envelope: &Envelope, key: &Name) -> Result<License, LicenseError> {
    let claims = Claims::parse(envelope.claims()?)?;
    Ok(License {
        id: envelope.id(),
        format: Format::Immuta,
        key: Some(key.clone()),
        text: envelope.text.clone(),
        label: format!("{} seats", claims.grant.seats).into(),
        owner: Name::default(),
        kind: "accounts".into(),
        issue: claims.uuid,
        created: claims.created,
        starts: claims.created,
        expires: claims.expires,
        terms: vec![Term::Accounts(claims.grant)],
        // The cluster sets this when it installs the license.
        installed: Moment(0),
        expired: false,
    })
}

/// Signs claims. A missing id and creation date are filled in.
pub(super) fn sign(key: &SigningKey, file: ClaimsFile, now: Moment) -> Result<String, SignError> {
    let ClaimsFile(mut map) = file;
    map.entry("uuid").or_insert_with(|| Value::String(uuid::Uuid::new_v4().to_string()));
    map.entry("createdAt").or_insert_with(|| Value::String(rfc3339(now)));
    compact::sign(NAME, key, &Claims::parse(map)?.payload())
}

/// The claims of this format, with defaults filled in.
struct Claims {
    uuid: Name,
    created: Moment,
    expires: Moment,
    grant: AccountGrant,
}

impl Claims {
    fn parse(map: Map<String, Value>) -> Result<Claims, LicenseError> {
        let mut fields = Fields::new(map);
        let uuid = fields.text("uuid")?.ok_or_else(|| missing("uuid"))?;
        let uuid = match uuid::Uuid::try_parse(&uuid) {
            Ok(uuid) => uuid.to_string().into(),
            Err(_) => return Err(bad("uuid", format!("`{}` is not a UUID", uuid.escape_debug()))),
        };

        let created = fields.moment("createdAt", Bound::First)?.unwrap_or_default();
        let expires = fields.moment("expires", Bound::Last)?.unwrap_or(NEVER);
        let grant = AccountGrant {
            seats: fields.whole("seats", MAX_ACCOUNT_SEATS)?.ok_or_else(|| missing("seats"))?,
            soft_seats: fields.whole("softSeats", MAX_ACCOUNT_SEATS)?.unwrap_or(0),
            features: fields.switches("features")?,
            handlers: fields.switches("handlers")?,
            hard_expiration: fields.flag("hardExpiration")?.unwrap_or(false),
            hard_delete: fields.flag("hardDelete")?.unwrap_or(false),
            notice: fields.text("notice")?.unwrap_or_default().into(),
            notice_on_expire: fields.text("noticeOnExpire")?.unwrap_or_default().into(),
        };
        fields.finish()?;

        if expires <= created {
            return Err(bad("expires", format!("{} is not after createdAt ({})", rfc3339(expires), rfc3339(created))));
        }
        Ok(Claims { uuid, created, expires, grant })
    }

    /// Returns the bytes that are signed.
    fn payload(&self) -> String {
        let grant = &self.grant;
        let mut payload = json!({
            "uuid": self.uuid.as_str(),
            "createdAt": rfc3339(self.created),
            "seats": grant.seats,
            "softSeats": grant.soft_seats,
            "features": switches(&grant.features),
            "handlers": switches(&grant.handlers),
            "hardExpiration": grant.hard_expiration,
            "hardDelete": grant.hard_delete,
        });

        if self.expires != NEVER {
            payload["expires"] = Value::from(rfc3339(self.expires));
        }
        for (name, notice) in [("notice", &grant.notice), ("noticeOnExpire", &grant.notice_on_expire)] {
            if !notice.is_empty() {
                payload[name] = Value::from(notice.as_str());
            }
        }
        payload.to_string()
    }
}

fn switches(map: &name::Map<Name, bool>) -> Map<String, Value> {
    map.iter().map(|(name, on)| (name.to_string(), json!({"enabled": on}))).collect()
}
