//! Handlers for Immuta's licenses and logins.
//!
//! Immuta licenses user accounts, so the seats here are those of an
//! [account license](quartermaster_core::domain::account::license). A *license key* is the text of a signed license.
//! The API identifies a license by a number that the cluster assigns, and not by its hash.

use quartermaster_core::domain::account::license::{installed, notices, seats};
use quartermaster_core::domain::account::restricted::restricted_token;
use quartermaster_core::domain::account::user::{Actor, Token, TokenKind};
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::license::{Format, LicenseId};
use quartermaster_core::domain::refusal::Refusal;
use quartermaster_core::domain::state::State;
use quartermaster_replica::Consistency;
use quartermaster_signing::LicenseError;

use super::schema::{self, CurrentUser, LicenseRow, LoginResponse, SeatStatus};
use super::{Immuta, credentials};
use crate::auth::{AuthError, Credentials};
use crate::error::{ApiError, BadRequest};
use crate::login::TokenRequest;
use crate::response::Response;
use crate::rights::privileges;
use crate::router::Result;
use crate::{Call, Dialect as _, login};

/// The identity provider of built-in accounts, which is the only one.
pub(super) const BUILT_IN: &str = "bim";

/// Lists all licenses, without their keys.
pub(super) fn list(call: &Call) -> Result {
    let state = &call.view().state;
    let rows = installed(state).map(|(entry, license, grant)| LicenseRow { license, grant, entry }.summary());
    Ok(Response::ok(&rows.collect::<Vec<_>>()))
}

/// Returns the number of seats, and how many are taken.
pub(super) fn license_status(call: &Call) -> Result {
    Ok(Response::ok(&status(&call.view().state)))
}

/// Returns one license, including its key.
pub(super) fn get(call: &Call) -> Result {
    let state = &call.view().state;
    Ok(Response::ok(&row(state, parse_number(call.path_param(0))?)?.details(state)).with("cache-control", "no-store"))
}

/// Returns the caller.
pub(super) fn current_user(call: &Call) -> Result {
    Ok(Response::ok(&current(call)))
}

/// Parses the license number in a path.
fn parse_number(id: &str) -> Result<u64> {
    let what = || format!("\"licenseId\" must be a number: {id}");
    Ok(id.parse().map_err(|_not_a_number| BadRequest::BadQuery { name: "licenseId", what: what() })?)
}

fn missing(id: u64) -> ApiError {
    ApiError::NotFound { what: "license", name: id.to_string() }
}

fn row(state: &State, number: u64) -> Result<LicenseRow<'_>> {
    let found = installed(state).find(|(entry, ..)| entry.number == number);
    let (entry, license, grant) = found.ok_or_else(|| missing(number))?;
    Ok(LicenseRow { license, grant, entry })
}

fn status(state: &State) -> SeatStatus {
    let taken = state.accounts.seats_taken;
    let seats = seats(state);
    SeatStatus {
        active_user_count: taken,
        license_seats: seats.map_or(0, |seats| seats.total),
        can_add_user: seats.is_none_or(|seats| taken < seats.total),
        hard_seats: seats.map_or(0, |seats| seats.hard),
    }
}

fn bad_body(what: &str) -> ApiError {
    BadRequest::BadBody { what: what.to_owned() }.into()
}

/// Returns true if a parameter is the license key, under either spelling of its name.
fn is_key((name, _): &&(String, String)) -> bool {
    matches!(name.as_str(), "licensekey" | "licenseKey")
}

/// Returns the license key among a request's members. If it is given several times, all values must agree.
fn key_of(members: &[(String, String)]) -> Result<String> {
    let mut keys = members.iter().filter(is_key);
    let key = keys.next().map(|(_, key)| key.trim()).filter(|key| !key.is_empty());
    let key = key.ok_or_else(|| bad_body("\"licenseKey\" is required"))?;
    if keys.any(|(_, other)| other.trim() != key) {
        return Err(bad_body("\"licenseKey\" and \"licensekey\" differ"));
    }
    Ok(key.to_owned())
}

/// Adds a license key from the body or, as the documentation says, the query. One that is already installed is returned
/// as it is, and not added again.
pub(super) async fn add(call: &mut Call) -> Result {
    let body = call.body.read(&call.head, call.cx.limits.body_bytes).await?;
    let given = call.head.query.iter().filter(is_key).filter(|(_, key)| !key.trim().is_empty());
    let mut members: Vec<(String, String)> = given.cloned().collect();
    let in_query = !members.is_empty();
    // If the key is in the query, the body may be empty.
    if !in_query || !matches!(body.trim_ascii(), b"" | b"null") {
        members.extend(schema::members(&call.head, &body)?);
    }
    let text = key_of(&members)?;

    // Errors are ignored here, because `install_license` reads the key again, reports them and counts them in the
    // metrics.
    if call.read_license(&text).is_ok_and(|license| license.format != Format::Immuta) {
        return Err(LicenseError::Unreadable("the license key is for another product".to_owned()).into());
    }

    // A retry is recognized by the part of the request that contains the license key.
    let idempotency_text = if in_query { text.as_bytes() } else { &body[..] };
    let (view, id) = match call.install_license(Immuta::NAME, &text, idempotency_text).await {
        Ok((reply, id)) => (reply.view, id),
        Err(ApiError::Refused(Refusal::LicenseExists { license })) => {
            (call.cx.replica.view(Consistency::Linearizable, call.head.deadline).await?, license)
        }
        Err(error) => return Err(error),
    };

    let state = &view.state;
    let number = number_of(state, &id).ok_or_else(|| missing(0))?;
    Ok(Response::ok(&row(state, number)?.details(state)).with("cache-control", "no-store"))
}

fn number_of(state: &State, id: &LicenseId) -> Option<u64> {
    state.accounts.licenses.get(*id).map(|entry| entry.number)
}

/// Deletes a license and returns it as it was.
pub(super) async fn delete(call: &mut Call) -> Result {
    let number = parse_number(call.path_param(0))?;
    let limit = call.cx.limits.login_bytes;
    call.body.read(&call.head, limit).await?;

    let before = call.view().clone();
    let state = &before.state;
    let row = row(state, number)?;
    let license = row.license.id;

    let reply = match call.submit(Command::RemoveLicense { license }, b"").await {
        Err(ApiError::Refused(Refusal::NoSuchLicense { .. })) => return Err(missing(number)),
        other => other?,
    };
    let updated = reply.view.state.accounts.licenses.get(license).map_or(reply.view.state.now, |entry| entry.updated);
    Ok(Response::ok(&row.deleted(state, updated)).with("cache-control", "no-store"))
}

/// Logs in with an API key, which is one of our API tokens. It is in the body or, as in the newest documentation, in
/// the header.
pub(super) async fn by_api_key(call: &mut Call) -> Result {
    let limit = call.cx.limits.login_bytes;
    let body = call.body.read(&call.head, limit).await?;
    let members = if body.is_empty() { Vec::new() } else { schema::members(&call.head, &body)? };
    let key = members.into_iter().find(|(name, _)| name == "apikey").map(|(_, key)| key.trim().to_owned());
    let credentials = match key {
        Some(key) => Credentials::Token(key),
        None => match credentials(&call.head) {
            Ok(credentials) => credentials,
            Err(AuthError::Anonymous) => return Err(bad_body("\"apikey\" is required")),
            Err(error) => return Err(error.into()),
        },
    };

    let view = call.cx.replica.view(Consistency::Linearizable, call.head.deadline).await?;
    let caller = call.cx.access.authenticate(&credentials, &view.state, call.head.peer).await?;
    // A restricted token may not create other credentials, so the response returns the API key itself as the login
    // token.
    if let Credentials::Token(key) = credentials
        && let Some(token) = restricted_token(&view.state, caller.actor.credential)
    {
        return Ok(logged_in(&view.state, key, token));
    }

    let ttl_ms = view.state.settings.session_ms;
    start_session(call, caller.actor, ttl_ms).await
}

pub(super) async fn by_password(call: &mut Call) -> Result {
    let limit = call.cx.limits.login_bytes;
    let body = call.body.read(&call.head, limit).await?;
    let members = schema::members(&call.head, &body)?;
    let iam = call.path_param(0);
    if iam != BUILT_IN {
        return Err(ApiError::NotFound { what: "identity provider", name: iam.to_owned() });
    }

    let member = |key: &str| members.iter().find(|(name, _)| name == key).map(|(_, value)| value.clone());
    let username = member("username").ok_or_else(|| bad_body("\"username\" is required"))?;
    let password = member("password").ok_or_else(|| bad_body("\"password\" is required"))?;
    let (caller, ttl_ms) = login::check_password(&call.cx, &call.head, username, password).await?;
    start_session(call, caller.actor, ttl_ms).await
}

async fn start_session(call: &Call, actor: Actor, ttl_ms: u64) -> Result {
    let request =
        TokenRequest { user: actor.user.clone(), kind: TokenKind::Session, label: Immuta::NAME.into(), ttl_ms };
    let (token, metadata) = login::make_token(&call.cx, &call.head, actor, &request).await?;
    let view = call.cx.replica.view(Consistency::Stale, call.head.deadline).await?;
    Ok(logged_in(&view.state, token, &metadata))
}

fn logged_in(state: &State, token: String, metadata: &Token) -> Response {
    let notices = notices(state).iter().map(ToString::to_string).collect();
    let token_expiration = metadata.expires.unless_never();
    Response::ok(&LoginResponse { authenticated: true, token, token_expiration, notices })
        .with("cache-control", "no-store")
}

fn current(call: &Call) -> CurrentUser {
    let caller = call.caller();
    CurrentUser {
        name: caller.actor.user.to_string(),
        iamid: BUILT_IN,
        userid: caller.actor.user.to_string(),
        permissions: privileges(Immuta::NAME, &caller.rights),
    }
}
