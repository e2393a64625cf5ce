//! Redeems an authorization code at a provider's token endpoint.

use hyper::header::CONTENT_TYPE;
use quartermaster_core::codec::sha256::sha256;
use reqwest::RequestBuilder;
use serde::Deserialize;

use super::fetch::{ProviderInfo, RequestError, client_secret, json};
use super::{OidcError, Provider, quoted, rejected};
use crate::percent::encode;

/// A way to present the client's secret. The metadata lists what a provider supports, but not what it expects of this
/// client, so they are tried in turn.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ClientAuth {
    /// The `Authorization` header, with the URL encoding that RFC 6749 requires.
    Basic,
    /// The request's body.
    Post,
    /// The `Authorization` header, for providers that do not decode it.
    UnencodedBasic,
}

/// An authorization code, with the redirect URI and the PKCE verifier of the request that it answers.
pub(super) struct Grant<'a> {
    pub(super) code: &'a str,
    pub(super) redirect: &'a str,
    pub(super) verifier: &'a str,
}

#[derive(Deserialize)]
pub(super) struct Tokens {
    pub(super) id_token: String,
    pub(super) access_token: String,
}

pub(super) fn form(pairs: &[(&str, &str)]) -> String {
    pairs.iter().map(|(name, value)| format!("{name}={}", encode(value))).collect::<Vec<_>>().join("&")
}

/// Exchanges a code for tokens. If the provider rejects the client, the other ways to present the secret are tried. If
/// they fail too, the first rejection is reported.
pub(super) async fn redeem(
    provider: &Provider,
    published: &ProviderInfo,
    grant: &Grant<'_>,
) -> Result<Tokens, OidcError> {
    let secret = client_secret(&provider.settings).await.map_err(|cause| provider.unavailable(cause))?;
    let secret = secret.as_deref();

    let mut first_cause = None;
    for method in methods(provider, published, secret) {
        let error = match json(request(provider, published, grant, method, secret)).await {
            Ok(tokens) => {
                provider.client_accepted(method);
                return Ok(tokens);
            }
            Err(error) => error,
        };
        if matches!(error.code.as_str(), "invalid_grant" | "invalid_code") {
            return Err(rejected("the provider rejected the code: it has expired or was already used"));
        }

        let cause = describe(&error, &[secret.unwrap_or_default(), grant.verifier, grant.code]);
        let is_about_client =
            error.is_unauthorized || matches!(error.code.as_str(), "invalid_client" | "unauthorized_client");
        if !is_about_client && first_cause.is_none() {
            return Err(provider.unavailable(format!("cannot redeem a code: {cause}")));
        }
        first_cause.get_or_insert(cause);
    }

    let cause = format!("it rejected client_id or client_secret_file: {}", first_cause.unwrap_or_default());
    Err(provider.client_rejected(cause, sha256(&[secret.unwrap_or_default().as_bytes()])))
}

/// Returns the methods to try, the most promising one first.
fn methods(provider: &Provider, published: &ProviderInfo, secret: Option<&str>) -> Vec<ClientAuth> {
    let Some(secret) = secret else { return vec![ClientAuth::Post] };
    let mut methods = vec![ClientAuth::Basic, ClientAuth::Post];
    if [provider.settings.audience(), secret].iter().any(|text| encode(text) != *text) {
        methods.push(ClientAuth::UnencodedBasic);
    }

    let supports =
        |method: &str| published.metadata.token_endpoint_auth_methods_supported.iter().any(|one| one == method);
    let needs_post = supports("client_secret_post") && !supports("client_secret_basic");
    let first = provider.client_auth().unwrap_or(if needs_post { ClientAuth::Post } else { ClientAuth::Basic });
    methods.sort_by_key(|method| *method != first);
    methods
}

fn request(
    provider: &Provider,
    published: &ProviderInfo,
    grant: &Grant<'_>,
    method: ClientAuth,
    secret: Option<&str>,
) -> RequestBuilder {
    let client_id = provider.settings.audience();
    let mut request = published.http.post(&published.metadata.token_endpoint);
    let mut fields = vec![
        ("grant_type", "authorization_code"),
        ("code", grant.code),
        ("redirect_uri", grant.redirect),
        ("code_verifier", grant.verifier),
    ];

    match method {
        ClientAuth::Basic => request = request.basic_auth(encode(client_id), secret.map(encode)),
        ClientAuth::UnencodedBasic => request = request.basic_auth(client_id, secret),
        ClientAuth::Post => {
            fields.push(("client_id", client_id));
            fields.extend(secret.map(|secret| ("client_secret", secret)));
        }
    }
    request.header(CONTENT_TYPE, "application/x-www-form-urlencoded").body(form(&fields))
}

/// Returns the cause of a failure with the provider's explanation, from which the `secrets` are removed.
fn describe(error: &RequestError, secrets: &[&str]) -> String {
    if error.description.is_empty() {
        return error.cause.clone();
    }
    let mut description = error.description.clone();
    for secret in secrets.iter().filter(|secret| !secret.is_empty()) {
        description = description.replace(secret, "…").replace(&encode(secret), "…");
    }
    format!("{}: {}", error.cause, quoted(&description))
}
