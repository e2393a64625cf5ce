//! The `[[oidc]]` tables of a node's configuration.

use std::path::PathBuf;

use quartermaster_client::Proxy;
use quartermaster_core::domain::account::oidc::MAX_PERSONAL_TOKEN_MS;
use quartermaster_types::host::is_loopback;
use reqwest::Url;
use serde::Deserialize;

/// The console's path to which a provider sends the browser back.
pub const CALLBACK_PATH: &str = "/ui/oidc/callback";
/// Maximum number of providers.
const MAX_PROVIDERS: usize = 100;
/// Maximum length of a provider's name.
const MAX_NAME_BYTES: usize = 40;
/// The usual audience of the token that every pod has for the Kubernetes API, if that differs from the issuer.
const KUBERNETES_API: &str = "https://kubernetes.default.svc";
/// Issuers from which anybody can get a token for any audience.
const PUBLIC_ISSUERS: [&str; 6] = [
    "https://token.actions.githubusercontent.com",
    "https://gitlab.com",
    "https://codeberg.org/api/actions",
    "https://agent.buildkite.com",
    "https://app.terraform.io",
    "https://accounts.google.com",
];
const MAX_TOKEN_DAYS: u64 = MAX_PERSONAL_TOKEN_MS / (24 * 3_600_000);

/// The settings of one provider. It is for people if it has a `client_id`, and for jobs if it has an `audience`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ProviderSettings {
    /// The name that trust rules, group links and the sign-in page use. Required.
    pub name: String,
    /// The exact `iss` claim of the tokens, and the URL under which the provider publishes its metadata. Required.
    pub issuer: String,
    /// For jobs: the `aud` claim of the tokens. Required.
    pub audience: Option<String>,
    /// The URL of the provider's JSON Web Key Set. [default: the URL in the metadata]
    pub keys_url: Option<String>,
    /// For jobs: a file with the provider's JSON Web Key Set.
    pub keys_file: Option<PathBuf>,
    /// A file with a bearer token to send to `keys_url`.
    pub token_file: Option<PathBuf>,
    /// A PEM file with the CAs to trust for this provider. [default: the system's CAs]
    pub ca: Option<PathBuf>,
    /// An HTTP proxy through which to reach the provider.
    pub proxy: Option<String>,
    /// For people: the client's id at the provider. Required.
    pub client_id: Option<String>,
    /// For people: a file with the client's secret. Without it, the client is public.
    pub client_secret_file: Option<PathBuf>,
    /// For people: the redirect URI that is registered with the provider. [default: the node's own URL, followed by
    /// `/ui/oidc/callback`]
    pub redirect: Option<String>,
    /// For people: the scopes to request in addition to `openid`. [default: `profile` and `email`, and `groups` if the
    /// provider offers it]
    pub scopes: Option<Vec<String>>,
    /// For people: the claim that lists a person's groups, such as `roles` or `/realm_access/roles`.
    /// [default: `groups`]
    pub groups_claim: Option<String>,
    /// For people: the claim that names a new account. [default: `preferred_username`, or else `email`]
    pub name_claim: Option<String>,
    /// For people: whether to ask the UserInfo endpoint for claims that the ID token lacks. [default: true]
    pub userinfo: Option<bool>,
    /// For people: the maximum lifetime of their API tokens, from 1 to 30 days. [default: 30]
    pub max_token_days: Option<u64>,
}

impl ProviderSettings {
    #[must_use]
    pub const fn is_for_people(&self) -> bool {
        self.client_id.is_some()
    }

    /// Returns true if anybody can get a token from this issuer. This is unrelated to a public client, which has no
    /// secret.
    #[must_use]
    pub fn is_public(&self) -> bool {
        PUBLIC_ISSUERS.contains(&self.issuer.trim_end_matches('/'))
    }

    /// Returns true if the node reads the metadata that is published under the issuer's URL.
    pub(super) const fn needs_metadata(&self) -> bool {
        self.is_for_people() || (self.keys_url.is_none() && self.keys_file.is_none())
    }

    /// Returns the `aud` claim that tokens must have.
    #[must_use]
    pub fn audience(&self) -> &str {
        self.client_id.as_deref().or(self.audience.as_deref()).unwrap_or_default()
    }

    #[must_use]
    pub fn groups_claim(&self) -> &str {
        self.groups_claim.as_deref().unwrap_or("groups")
    }

    /// Returns the redirect URI of the node with this URL.
    #[must_use]
    pub fn redirect(&self, own_url: &str) -> String {
        self.redirect.clone().unwrap_or_else(|| format!("{own_url}{CALLBACK_PATH}"))
    }

    fn check(&self) -> Result<(), String> {
        let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
        if !(1..=MAX_NAME_BYTES).contains(&self.name.len()) || !self.name.bytes().all(is_plain) {
            return Err(format!("name must have 1 to {MAX_NAME_BYTES} letters, digits, hyphens or underscores"));
        }
        if self.audience.is_some() == self.client_id.is_some() || self.audience().is_empty() {
            return Err("set either audience (for jobs) or client_id (for people)".to_owned());
        }

        if self.needs_metadata() {
            secure_url("issuer", &self.issuer)?;
        } else if self.issuer.is_empty() {
            return Err("issuer must not be empty".to_owned());
        }
        if let Some(url) = &self.keys_url {
            secure_url("keys_url", url)?;
        }
        if let Some(proxy) = self.proxy.as_deref() {
            Proxy::new(proxy).map_err(|error| error.to_string())?;
        }
        if self.token_file.is_some() && self.keys_url.is_none() {
            return Err("token_file requires keys_url".to_owned());
        }

        if self.is_for_people() { self.check_for_people() } else { self.check_for_jobs() }
    }

    fn check_for_jobs(&self) -> Result<(), String> {
        let has_claims = self.groups_claim.is_some() || self.name_claim.is_some() || self.scopes.is_some();
        if has_claims || self.redirect.is_some() || self.client_secret_file.is_some() {
            return Err(
                "client_secret_file, redirect, scopes, groups_claim and name_claim require client_id".to_owned()
            );
        }
        if self.userinfo.is_some() || self.max_token_days.is_some() {
            return Err("userinfo and max_token_days require client_id".to_owned());
        }

        if self.keys_url.is_some() && self.keys_file.is_some() {
            return Err("set only one of keys_url and keys_file".to_owned());
        }
        if self.audience() == self.issuer || self.audience().starts_with(KUBERNETES_API) {
            return Err(
                "audience must identify this cluster, not the issuer: a token that was meant for the issuer's \
                        own API must never be sent to a node"
                    .to_owned(),
            );
        }
        Ok(())
    }

    fn check_for_people(&self) -> Result<(), String> {
        if self.keys_file.is_some() {
            return Err("keys_file cannot be used with client_id".to_owned());
        }
        if self.max_token_days.is_some_and(|days| !(1..=MAX_TOKEN_DAYS).contains(&days)) {
            return Err(format!("max_token_days must be between 1 and {MAX_TOKEN_DAYS}"));
        }
        if let Some(redirect) = &self.redirect {
            let url = secure_url("redirect", redirect)?;
            // The parsed path omits a query or fragment, so the end of the text is checked too.
            if url.path() != CALLBACK_PATH || !redirect.ends_with(CALLBACK_PATH) {
                return Err(format!("redirect must be the console's address, followed by {CALLBACK_PATH}"));
            }
        }
        Ok(())
    }
}

/// Validates the providers of a node. It does not contact them or read their files, so that a node can always start.
///
/// # Errors
/// Fails with a message that names the provider and the setting.
pub fn check(all: &[ProviderSettings]) -> Result<(), String> {
    if all.len() > MAX_PROVIDERS {
        return Err(format!("limit of {MAX_PROVIDERS} oidc providers exceeded"));
    }

    for (index, provider) in all.iter().enumerate() {
        let invalid = |problem: &str| format!("invalid oidc provider {:?}: {problem}", provider.name);
        provider.check().map_err(|problem| invalid(&problem))?;
        if all[..index].iter().any(|other| other.name == provider.name) {
            return Err(invalid("another provider has the same name"));
        }
        if all[..index].iter().any(|other| other.issuer == provider.issuer && other.audience() == provider.audience()) {
            return Err(invalid("another provider has the same issuer and audience, so their tokens look the same"));
        }
    }
    Ok(())
}

/// Parses a URL whose traffic cannot be read or changed on the way.
pub(super) fn secure_url(setting: &str, text: &str) -> Result<Url, String> {
    let is_secure =
        |url: &Url| url.scheme() == "https" || (url.scheme() == "http" && url.host_str().is_some_and(is_loopback));
    let url =
        Url::parse(text).ok().filter(|url| is_secure(url) && url.username().is_empty() && url.password().is_none());
    url.ok_or_else(|| format!("{setting} must be an https URL without credentials; http works only on loopback"))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn provider(changes: Value) -> ProviderSettings {
        let mut all = json!({"name": "ci", "issuer": "https://ci.example", "audience": "https://qm.example"});
        all.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
        serde_json::from_value(all).unwrap()
    }

    #[test]
    fn settings_that_are_unsafe_or_cannot_work_are_rejected() {
        for (changes, expected) in [
            (json!({"name": "a b"}), "name must"),
            (json!({"audience": null}), "either audience"),
            (json!({"client_id": "qm"}), "either audience"),
            (json!({"issuer": "http://ci.example"}), "issuer must be an https URL"),
            (json!({"keys_url": "http://ci.example/keys"}), "keys_url must be an https URL"),
            (json!({"token_file": "token"}), "requires keys_url"),
            (json!({"audience": "https://ci.example"}), "not the issuer"),
            (json!({"audience": "https://kubernetes.default.svc.cluster.local"}), "not the issuer"),
            (json!({"groups_claim": "roles"}), "require client_id"),
            (json!({"audience": null, "client_id": "qm", "keys_file": "keys"}), "cannot be used with client_id"),
            (json!({"audience": null, "client_id": "qm", "redirect": "https://qm.example/ui/"}), CALLBACK_PATH),
        ] {
            let error = check(&[provider(changes)]).unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
        let other = |changes| check(&[provider(json!({})), provider(changes)]);
        assert!(other(json!({"audience": "other"})).unwrap_err().contains("same name"));
        assert!(other(json!({"name": "other"})).unwrap_err().contains("same issuer and audience"));
        assert_eq!(other(json!({"name": "other", "issuer": "no URL", "keys_file": "keys"})), Ok(()));
    }
}
