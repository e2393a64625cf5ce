//! Converts credentials, trust rules, group links and identities to their API form.

use quartermaster_core::domain::account::oidc::{GroupLink, Identity, TrustRule};
use quartermaster_core::domain::account::user::{Credential, TokenKind};

use crate::native::schema::{self, CredentialKind};

/// Returns the kind of a credential, and its token's id.
pub(in crate::native) const fn credential(credential: &Credential) -> (CredentialKind, Option<u64>) {
    match *credential {
        Credential::System => (CredentialKind::System, None),
        Credential::IdToken => (CredentialKind::IdToken, None),
        Credential::Password { .. } => (CredentialKind::Password, None),
        Credential::Token { id, .. } => (CredentialKind::Token, Some(id)),
    }
}

pub(in crate::native) const fn token_kind(kind: TokenKind) -> schema::TokenKind {
    match kind {
        TokenKind::Session | TokenKind::Job => schema::TokenKind::Session,
        TokenKind::Api | TokenKind::Restricted | TokenKind::Renewing { .. } | TokenKind::Expired { .. } => {
            schema::TokenKind::Api
        }
        TokenKind::Seat => schema::TokenKind::Seat,
    }
}

pub(in crate::native) fn rule(rule: &TrustRule) -> schema::TrustRule {
    let claims = rule.claims.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect();
    schema::TrustRule { provider: rule.provider.to_string(), claims }
}

pub(in crate::native) fn link(link: &GroupLink) -> schema::GroupLink {
    schema::GroupLink { provider: link.provider.to_string(), group: link.group.to_string() }
}

pub(in crate::native) fn identity(identity: &Identity) -> schema::OidcIdentity {
    let Identity { provider, issuer, subject } = identity;
    schema::OidcIdentity { provider: provider.to_string(), issuer: issuer.to_string(), subject: subject.to_string() }
}
