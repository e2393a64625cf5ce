//! Immuta's request and response bodies, field for field as documented. Times use JavaScript's `toISOString` format.

use std::collections::BTreeMap;

use quartermaster_core::domain::account::license::{AccountGrant, AccountLicense};
use quartermaster_core::domain::license::{License, LicenseStatus};
use quartermaster_core::domain::name::{Map, Name};
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::time::Moment;
use quartermaster_types::api::Timestamp;
use serde::Serialize;
use serde_json::Value;

use crate::error::BadRequest;
use crate::request::{Head, check_depth, split_query};

/// `{"enabled": true}`
#[derive(Debug, Serialize)]
pub(super) struct Switch {
    enabled: bool,
}

type Switches = BTreeMap<String, Switch>;

/// A license in the response to adding or reading one: 19 members, in the documentation's order.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct LicenseDetails {
    id: u64,
    license_key: String,
    seats: u64,
    soft_seats: u64,
    expires: Option<Timestamp>,
    uuid: String,
    deleted: bool,
    invalidated: bool,
    features: Switches,
    handlers: Switches,
    hard_expiration: bool,
    renewal_token: Value,
    notice: Option<String>,
    notice_on_expire: Option<String>,
    classify_username: Value,
    classify_token: Value,
    created_at: Option<Timestamp>,
    updated_at: Option<Timestamp>,
    expired: bool,
}

/// A license in the list: 9 members, and never the key.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct LicenseSummary {
    id: u64,
    uuid: String,
    features: Switches,
    handlers: Switches,
    expires: Option<Timestamp>,
    seats: u64,
    created_at: Option<Timestamp>,
    notice: Option<String>,
    notice_on_expire: Option<String>,
}

/// A license that was deleted: 17 members.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct DeletedLicense {
    id: u64,
    license_key: String,
    seats: u64,
    soft_seats: u64,
    expires: Option<Timestamp>,
    uuid: String,
    deleted: bool,
    invalidated: bool,
    features: Switches,
    handlers: Switches,
    hard_expiration: bool,
    notice: Option<String>,
    notice_on_expire: Option<String>,
    created_at: Option<Timestamp>,
    updated_at: Option<Timestamp>,
    hard_delete: bool,
    expired: bool,
}

/// The number of seats, and how many are taken.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct SeatStatus {
    pub(super) active_user_count: u64,
    pub(super) license_seats: u64,
    pub(super) can_add_user: bool,
    pub(super) hard_seats: u64,
}

/// The response to a login.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct LoginResponse {
    pub(super) authenticated: bool,
    pub(super) token: String,
    pub(super) token_expiration: Option<Timestamp>,
    /// Our addition: the notices that the login page would show.
    pub(super) notices: Vec<String>,
}

/// The caller.
#[derive(Debug, Serialize)]
pub(super) struct CurrentUser {
    pub(super) name: String,
    pub(super) iamid: &'static str,
    pub(super) userid: String,
    pub(super) permissions: Vec<&'static str>,
}

/// A license for user accounts. `grant` holds its terms, and `entry` its number in the API and its last update time.
pub(super) struct LicenseRow<'a> {
    pub(super) license: &'a License,
    pub(super) grant: &'a AccountGrant,
    pub(super) entry: AccountLicense,
}

impl LicenseRow<'_> {
    fn has_status(&self, state: &State, status: LicenseStatus) -> bool {
        self.license.status(state, state.now) == status
    }

    pub(super) fn details(&self, state: &State) -> LicenseDetails {
        let LicenseRow { license, grant, .. } = *self;
        LicenseDetails {
            id: self.entry.number,
            license_key: license.text.to_string(),
            seats: grant.seats,
            soft_seats: grant.soft_seats,
            expires: license.expires.unless_never(),
            uuid: license.issue.to_string(),
            deleted: false,
            invalidated: self.has_status(state, LicenseStatus::Untrusted),
            features: switches(&grant.features),
            handlers: switches(&grant.handlers),
            hard_expiration: grant.hard_expiration,
            renewal_token: Value::Null,
            notice: non_empty(&grant.notice),
            notice_on_expire: non_empty(&grant.notice_on_expire),
            classify_username: Value::Null,
            classify_token: Value::Null,
            created_at: license.created.unless_never(),
            updated_at: self.entry.updated.unless_never(),
            expired: self.has_status(state, LicenseStatus::Expired),
        }
    }

    pub(super) fn summary(&self) -> LicenseSummary {
        let LicenseRow { license, grant, .. } = *self;
        LicenseSummary {
            id: self.entry.number,
            uuid: license.issue.to_string(),
            features: switches(&grant.features),
            handlers: switches(&grant.handlers),
            expires: license.expires.unless_never(),
            seats: grant.seats,
            created_at: license.created.unless_never(),
            notice: non_empty(&grant.notice),
            notice_on_expire: non_empty(&grant.notice_on_expire),
        }
    }

    /// Describes the license as it was in `state`, before it was deleted at the time `updated`.
    pub(super) fn deleted(&self, state: &State, updated: Moment) -> DeletedLicense {
        let LicenseRow { license, grant, .. } = *self;
        DeletedLicense {
            id: self.entry.number,
            license_key: license.text.to_string(),
            seats: grant.seats,
            soft_seats: grant.soft_seats,
            expires: license.expires.unless_never(),
            uuid: license.issue.to_string(),
            deleted: true,
            invalidated: self.has_status(state, LicenseStatus::Untrusted),
            features: switches(&grant.features),
            handlers: switches(&grant.handlers),
            hard_expiration: grant.hard_expiration,
            notice: non_empty(&grant.notice),
            notice_on_expire: non_empty(&grant.notice_on_expire),
            created_at: license.created.unless_never(),
            updated_at: updated.unless_never(),
            hard_delete: grant.hard_delete,
            expired: self.has_status(state, LicenseStatus::Expired),
        }
    }
}

fn non_empty(text: &Name) -> Option<String> {
    (!text.is_empty()).then(|| text.to_string())
}

fn switches(switches: &Map<Name, bool>) -> Switches {
    switches.iter().map(|(name, on)| (name.to_string(), Switch { enabled: *on })).collect()
}

/// Parses a JSON object or a form into names and values. JSON values other than strings are left empty.
///
/// # Errors
/// Fails if the body is malformed, has another content type, or has a member that must be a string but is not.
pub(super) fn members(head: &Head, body: &[u8]) -> Result<Vec<(String, String)>, BadRequest> {
    let content_type =
        head.header("content-type").unwrap_or("application/json").split(';').next().unwrap_or_default().trim();
    if content_type.eq_ignore_ascii_case("application/x-www-form-urlencoded") {
        let pairs = std::str::from_utf8(body).ok().and_then(split_query);
        return pairs.ok_or(BadRequest::NotUtf8);
    }
    if !(content_type.eq_ignore_ascii_case("application/json") || content_type.to_ascii_lowercase().ends_with("+json"))
    {
        return Err(BadRequest::WrongType { wants: "application/json or application/x-www-form-urlencoded" });
    }
    json_members(body)
}

fn json_members(body: &[u8]) -> Result<Vec<(String, String)>, BadRequest> {
    check_depth(body)?;
    let bad = |what: &str| BadRequest::BadBody { what: what.to_owned() };
    let value =
        quartermaster_signing::json::parse(body).map_err(|_broken| bad("Invalid request payload JSON format"))?;
    let Value::Object(members) = value else { return Err(bad("Invalid request payload input")) };

    members
        .into_iter()
        .map(|(name, value)| match value {
            Value::String(text) => Ok((name, text)),
            _other if ["licensekey", "licenseKey", "apikey", "username", "password"].contains(&name.as_str()) => {
                Err(BadRequest::BadBody { what: format!("\"{name}\" must be a string") })
            }
            _other => Ok((name, String::new())),
        })
        .collect()
}
