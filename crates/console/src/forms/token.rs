//! The form for a new token. The token is restricted unless the user enters their password.
//!
//! A restricted token cannot create other credentials, so an unattended browser is not enough to gain permanent access.
//! People who sign in through an OpenID Connect provider have no password, and cannot lift the restriction.

use bytes::Bytes;
use quartermaster_api::response::Response;
use quartermaster_types::api::TokenAnswer;
use quartermaster_types::duration::DAY_MS;
use serde_json::{Map, Value};

use super::{Values, password};
use crate::api::{self, Call, Problem, Result};
use crate::url::Url;
use crate::view::{Control, Input, Notice, Prose, Tone};
use crate::visit::Visit;

/// The user's own password.
const OWN_PASSWORD: &str = "_own_password";
const UNRESTRICTED: &str = "unrestricted";
/// The default lifetime of a fixed token. It is the maximum for people who sign in through a provider.
const DEFAULT_LIFETIME_MS: u64 = 30 * DAY_MS;

/// Fills in the user whom the link to the form names.
pub(super) fn prefill(visit: &Visit, values: &mut Values) {
    if visit.param("name") != visit.identity.username {
        values.set("user", visit.param("name"));
    }
}

/// Returns true if the user asks for an unrestricted token, and must therefore confirm with their password.
fn needs_password(values: &Values) -> bool {
    values.get(UNRESTRICTED) == "true"
}

/// Checks the user's password if the token is to be unrestricted.
pub(super) async fn authorize(visit: &Visit, values: &Values) -> Result<()> {
    if !needs_password(values) {
        return Ok(());
    }
    if values.get(OWN_PASSWORD).is_empty() {
        return Err(Problem::bad_input("an unrestricted token requires your password"));
    }
    password::check_own(visit, values.get(OWN_PASSWORD), "your password is incorrect").await
}

/// Adds the field `restricted` to the request's body. An empty checkbox leaves the renewing to the API.
pub(super) fn body(values: &Values, fields: &[u8]) -> Bytes {
    let mut fields: Map<String, Value> = serde_json::from_slice(fields).unwrap_or_default();
    fields.retain(|name, value| name != "renewing" || *value == true);
    fields.insert("restricted".to_owned(), (!needs_password(values)).into());
    Value::from(fields).to_string().into()
}

/// Sends the request. If it has no lifetime, and a dry run shows that the token would not renew, it gets the default.
pub(super) async fn write(visit: &Visit, call: &Call) -> Result<Response> {
    let mut fields: Value = serde_json::from_slice(&call.body).unwrap_or_default();
    if fields["ttl_ms"].is_null() {
        let dry_run = Call { url: Url::api("tokens").with("dry_run", true), key: String::new(), ..call.clone() };
        let planned = visit.api.write(&dry_run).await.and_then(|response| api::body::<TokenAnswer>(&response));
        // An error is left for the real request, whose refusal the journal records.
        if !planned.is_ok_and(|token| token.facts.renews_for_ms.is_some()) {
            fields["ttl_ms"] = DEFAULT_LIFETIME_MS.into();
        }
    }
    visit.api.write(&Call { body: fields.to_string().into(), ..call.clone() }).await
}

/// Returns the extra inputs with which a user asks for an unrestricted token.
pub(super) fn inputs(visit: &Visit, values: &Values) -> Vec<Input> {
    // A person who signs in through a provider has no password to confirm with.
    if visit.identity.provider.is_some() {
        return Vec::new();
    }

    let choice = Input::new(UNRESTRICTED, "Unrestricted", Control::Checkbox).value(values.get(UNRESTRICTED));
    let password = Input::new(OWN_PASSWORD, "Your password", Control::Line("password"));
    vec![
        Input { hint: "Only an unrestricted token can create tokens, passwords, users and tickets.", ..choice },
        Input { hint: "Required only for an unrestricted token.", autocomplete: "current-password", ..password },
    ]
}

/// Explains which kind of token will be created, if the user has no choice.
pub(super) fn notice(visit: &Visit) -> Option<Notice> {
    visit.identity.provider.is_some().then(|| {
        Notice::new(Tone::Info, "Your own tokens are restricted, and are valid for at most 30 days.")
            .prose(Prose::fixed("To use one on the command line, run `quartermaster login --token-file FILE`."))
    })
}
