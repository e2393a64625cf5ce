//! The authorization code flow with PKCE, by which people sign in. Nodes keep nothing between its two steps.
//!
//! `start` sends the browser to the provider, which sends it back with a code. `finish` exchanges that code for an ID
//! token. The values that tie the steps together are derived from a secret in the browser's cookie, so any node can
//! finish a sign-in.

use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use quartermaster_core::codec::sha256::sha256;

use super::fetch::{ProviderInfo, RequestError, json};
use super::redeem::{Grant, form, redeem};
use super::{Claims, OidcError, Provider, quoted, rejected};

/// One browser's attempt to sign in.
pub struct Attempt<'a> {
    pub provider: &'a Arc<Provider>,
    /// A random secret that the browser keeps in a cookie. The state, nonce and code verifier are derived from it.
    pub secret: &'a str,
    /// The redirect URI.
    pub redirect: String,
}

/// What a provider says about a person.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Person {
    pub subject: String,
    /// The name for a new account.
    pub name: Option<String>,
    /// `None` if the provider sent no groups claim.
    pub groups: Option<Vec<String>>,
}

impl Attempt<'_> {
    /// Returns a value that only this browser's secret yields, and only for this provider.
    fn derive(&self, purpose: &str) -> String {
        let input = format!("{purpose} {} {}", self.provider.settings.name, self.secret);
        URL_SAFE_NO_PAD.encode(sha256(&[input.as_bytes()]))
    }

    /// Returns the `state` parameter, which the provider sends back with the browser.
    #[must_use]
    pub fn state(&self) -> String {
        self.derive("state")
    }

    /// Returns the URL of the provider's sign-in page.
    ///
    /// # Errors
    /// Fails if the node does not have the provider's metadata.
    pub async fn start(&self) -> Result<String, OidcError> {
        let settings = &self.provider.settings;
        let published = self.provider.published().await?;

        // Some providers send groups only for this scope, and others reject it.
        let groups = published.metadata.scopes_supported.iter().filter(|scope| *scope == "groups").cloned();
        let default = || ["profile", "email"].map(String::from).into_iter().chain(groups).collect();
        let mut scopes: Vec<String> = settings.scopes.clone().unwrap_or_else(default);
        scopes.retain(|scope| scope != "openid");
        scopes.insert(0, "openid".to_owned());

        let query = form(&[
            ("response_type", "code"),
            ("client_id", settings.audience()),
            ("redirect_uri", &self.redirect),
            ("scope", &scopes.join(" ")),
            ("state", &self.state()),
            ("nonce", &self.derive("nonce")),
            ("code_challenge", &URL_SAFE_NO_PAD.encode(sha256(&[self.derive("verifier").as_bytes()]))),
            ("code_challenge_method", "S256"),
        ]);
        let endpoint = &published.metadata.authorization_endpoint;
        Ok(format!("{endpoint}{}{query}", if endpoint.contains('?') { '&' } else { '?' }))
    }

    /// Redeems the code in the query of a callback.
    ///
    /// # Errors
    /// Fails if the callback does not belong to this attempt, or if the provider does not vouch for the person.
    pub async fn finish(&self, query: &[(String, String)]) -> Result<Person, OidcError> {
        let param = |name: &str| query.iter().find(|(key, _)| key == name).map(|(_, value)| value.as_str());
        if param("state") != Some(&self.state()) {
            return Err(rejected("this response belongs to another sign-in (parameter state)"));
        }

        // Checking the issuer prevents one provider's code from being sent to another (RFC 9207).
        let settings = &self.provider.settings;
        let published = self.provider.published().await?;
        let must_name_issuer = published.metadata.authorization_response_iss_parameter_supported;
        if param("iss").map_or(must_name_issuer, |issuer| issuer != settings.issuer) {
            return Err(rejected("this response comes from another provider (parameter iss)"));
        }

        let Some(code) = param("code") else {
            let [error, text] = ["error", "error_description"].map(|name| quoted(param(name).unwrap_or_default()));
            return Err(rejected(format!("the provider refused the sign-in with error {error}: {text}")));
        };
        let grant = Grant { code, redirect: &self.redirect, verifier: &self.derive("verifier") };
        let tokens = redeem(self.provider, &published, &grant).await?;

        let claims = self.provider.verify(&tokens.id_token).await?;
        if claims.text("nonce") != Some(self.derive("nonce")) {
            return Err(rejected("the ID token belongs to another sign-in (claim nonce)"));
        }
        self.person(&published, claims, &tokens.access_token).await
    }

    /// Some providers put the name and the groups only in the ID token, and others only in the UserInfo response.
    async fn person(
        &self,
        published: &ProviderInfo,
        mut claims: Claims,
        access_token: &str,
    ) -> Result<Person, OidcError> {
        let settings = &self.provider.settings;
        let subject = claims.text("sub").unwrap_or_default();
        let groups_claim = settings.groups_claim();
        let name_claim = settings.name_claim.as_deref().unwrap_or("preferred_username");

        let is_incomplete = claims.get(groups_claim).is_none() || claims.get(name_claim).is_none();
        if is_incomplete
            && settings.userinfo != Some(false)
            && let Some(url) = &published.metadata.userinfo_endpoint
        {
            match json(published.http.get(url).bearer_auth(access_token)).await.map(Claims) {
                Ok(info) if info.text("sub").as_ref() != Some(&subject) => {
                    return Err(rejected("the UserInfo response is about another person (claim sub)"));
                }
                Ok(mut info) => {
                    // Where both have a claim, the ID token wins.
                    info.0.extend(claims.0);
                    claims = info;
                }
                // AD FS rejects its own access tokens at the UserInfo endpoint. That is tolerated if the ID token has
                // the groups. Otherwise the sign-in fails, because the person's groups are unknown.
                Err(error) if error.is_unauthorized && claims.get(groups_claim).is_some() => {}
                Err(RequestError { cause, .. }) => {
                    let cause =
                        format!("cannot read UserInfo: {cause}; if ID tokens have all claims, set userinfo = false");
                    return Err(self.provider.unavailable(cause));
                }
            }
        }

        // A provider lists a claim in `_claim_names` if it must be fetched from elsewhere, which nodes do not do.
        let is_elsewhere = claims.get("_claim_names").is_some_and(|names| names.get(groups_claim).is_some());
        if is_elsewhere && claims.get(groups_claim).is_none() {
            return Err(rejected(
                "the provider left out the groups because there are too many (claim _claim_names); have it send only \
                 the groups of this application, or use application roles with groups_claim = \"roles\"",
            ));
        }

        let mut name = claims.text(name_claim);
        if name.is_none() && settings.name_claim.is_none() {
            name = claims.text("email");
        }
        Ok(Person { subject, name, groups: claims.get(groups_claim).map(|_| claims.list(groups_claim)) })
    }
}
