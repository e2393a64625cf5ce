//! Signing in with OpenID Connect: trust rules, group links, and the state of the providers.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

/// The code of the error with which a node rejects an ID token.
pub const ID_TOKEN_REJECTED: &str = "id_token_rejected";

/// Lets the jobs whose ID tokens have certain claims sign in as a user.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct TrustRule {
    /// The provider's name in the nodes' configuration.
    pub provider: String,
    /// The claims that a token must have, with exactly these values. A name that starts with `/` is a JSON pointer.
    pub claims: BTreeMap<String, String>,
}

impl fmt::Display for TrustRule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:", self.provider)?;
        self.claims.iter().try_for_each(|(name, value)| write!(f, " {name}={value}"))
    }
}

/// Makes the people in a group of a provider members of a user group.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct GroupLink {
    /// The provider's name in the nodes' configuration.
    pub provider: String,
    /// The group, as it appears in the provider's groups claim.
    pub group: String,
}

impl fmt::Display for GroupLink {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.provider, self.group)
    }
}

/// The holder of an ID token.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct OidcIdentity {
    /// The provider's name in the nodes' configuration.
    pub provider: String,
    /// The `iss` claim.
    pub issuer: String,
    /// The `sub` claim.
    pub subject: String,
}

/// The OpenID Connect providers of one node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct OidcStatus {
    /// The id of the node that responded.
    pub node: u64,
    /// A hash of the providers' settings, which should be the same on every node.
    pub settings_hash: String,
    /// The providers, ordered by name.
    pub providers: Vec<OidcProvider>,
    /// The trust rules and group links that cannot work with these providers, up to 100.
    pub problems: Vec<String>,
    /// The broad trust rules that are not marked as intended, up to 100; absent if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    /// The result for the ID token, if one was checked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token: Option<CheckedIdToken>,
}

/// An OpenID Connect provider.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct OidcProvider {
    /// The name that trust rules and group links refer to.
    pub name: String,
    /// Who signs in through the provider.
    pub kind: OidcProviderKind,
    /// The `iss` claim of its tokens.
    pub issuer: String,
    /// The `aud` claim that its tokens must have.
    pub audience: String,
    /// The number of signing keys that the node accepts.
    pub keys: usize,
    /// The reason why the node cannot use the provider, such as unreadable keys or a rejected secret; null if it can.
    pub problem: Option<String>,
}

string_enum! {
    /// Who signs in through a provider.
    pub enum OidcProviderKind {
        /// Jobs and pods, which exchange an ID token for a login.
        Jobs = "jobs",
        /// People, who sign in to the console.
        People = "people",
    }
}

/// What would happen if a job signed in with an ID token.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct CheckedIdToken {
    /// The claims that a trust rule can name. They are listed even if the token is invalid.
    pub claims: BTreeMap<String, String>,
    /// The user that the job would sign in as.
    pub user: Option<String>,
    /// The reason why the token would be rejected.
    pub problem: Option<String>,
}

/// The result of moving people to another issuer.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct MovedPeople {
    /// The new issuer.
    pub issuer: String,
    /// The number of people who were moved, including banned ones.
    pub people: usize,
}
