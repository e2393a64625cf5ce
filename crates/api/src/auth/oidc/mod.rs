//! OpenID Connect providers: their settings and keys, the verification of ID tokens, and the browser's code flow.
//!
//! Only signing in depends on a provider. It ends in an ordinary login token, so no other request waits for one. Every
//! URL comes from the node's configuration or from the provider's own metadata, never from a request or a token.

mod claims;
mod code_flow;
mod fetch;
mod id_token;
mod provider;
mod redeem;
mod settings;

use std::sync::Arc;

pub use claims::{Claims, quoted};
pub use code_flow::{Attempt, Person};
pub use provider::Provider;
use quartermaster_core::codec::sha256::sha256;
use serde_json::json;
pub use settings::{CALLBACK_PATH, ProviderSettings, check};

/// The reason why nobody was signed in. It never contains a token, a code or a secret.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum OidcError {
    /// The token or the callback is not acceptable. The message may be shown to whoever sent it.
    #[error("{0}")]
    Rejected(String),
    /// The provider cannot be used. The cause may name internal addresses and files, so only operators get to see it.
    #[error("provider {provider} is unavailable: {cause}")]
    Unavailable { provider: String, cause: String },
}

fn rejected(message: impl Into<String>) -> OidcError {
    OidcError::Rejected(message.into())
}

/// A node's providers, ordered by name.
#[derive(Default)]
pub struct Providers(Vec<Arc<Provider>>);

impl Providers {
    /// Creates the providers without contacting them. The settings must have passed [`check`].
    #[must_use]
    pub fn new(settings: &[ProviderSettings]) -> Providers {
        let mut all: Vec<_> = settings.iter().cloned().map(Provider::new).collect();
        all.sort_by(|one, other| one.settings.name.cmp(&other.settings.name));
        Providers(all)
    }

    pub fn iter(&self) -> impl Iterator<Item = &Arc<Provider>> {
        self.0.iter()
    }

    #[must_use]
    pub fn named(&self, name: &str) -> Option<&Provider> {
        self.iter().find(|provider| provider.settings.name == name).map(Arc::as_ref)
    }

    /// Returns the providers that people sign in through.
    pub fn for_people(&self) -> impl Iterator<Item = &Arc<Provider>> {
        self.iter().filter(|provider| provider.settings.is_for_people())
    }

    /// Returns a hash of the settings that must be the same on all nodes. Paths and the proxy may differ.
    #[must_use]
    pub fn settings_hash(&self) -> String {
        let shared = self.iter().map(|provider| {
            let settings = &provider.settings;
            let people = json!([
                settings.client_id,
                settings.redirect,
                settings.scopes,
                settings.groups_claim(),
                settings.name_claim
            ]);
            let mut text =
                json!([settings.name, settings.issuer, settings.audience, settings.keys_url, people]).to_string();
            // Without these settings, the hash must equal that of version 0.4.
            if settings.userinfo.is_some() || settings.max_token_days.is_some() {
                text += &json!([settings.userinfo, settings.max_token_days]).to_string();
            }
            text
        });
        hex::encode(&sha256(&[shared.collect::<String>().as_bytes()])[..8])
    }

    /// Keeps the keys of all providers current, until the future is dropped.
    pub async fn keep_current(&self) {
        futures_util::future::join_all(self.iter().map(Provider::keep_current)).await;
    }

    /// Verifies a job's ID token, and returns its provider and its claims.
    ///
    /// # Errors
    /// Fails if the token is invalid or was issued to a person, or if its provider's keys are unknown.
    pub async fn verify_job(&self, token: &str) -> Result<(&Provider, Claims), OidcError> {
        // These claims only select the keys. They are checked again after the signature.
        let claimed = Claims::unverified(token)?;
        let issuer = claimed.text("iss").unwrap_or_default();

        // Prefer the provider with the token's audience. If there is none, another one reports the wrong audience.
        let candidates = self.iter().filter(|one| one.settings.issuer == issuer && !one.settings.is_for_people());
        let provider =
            candidates.max_by_key(|one| claimed.list("aud").iter().any(|aud| aud == one.settings.audience()));
        let provider = provider
            .ok_or_else(|| rejected(format!("no provider for jobs has the issuer {} (claim iss)", quoted(&issuer))))?;

        Ok((provider.as_ref(), provider.verify(token).await?))
    }
}
