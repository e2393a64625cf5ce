//! Request bodies for signing in with OpenID Connect.

use serde::{Deserialize, Serialize};

use super::Password;
use crate::api::{GroupLink, TrustRule};

/// A request to log in with an ID token.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
#[serde(deny_unknown_fields)]
pub struct IdTokenRequest {
    /// The ID token.
    pub id_token: Password,
    /// The user to log in as. Required only if several users trust the token.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub username: Option<String>,
    /// The types of which the job will need a seat, possibly after the login has expired. An empty name stands for any
    /// type.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub seat_types: Vec<String>,
}

impl IdTokenRequest {
    /// Creates the request body with its optional fields unset.
    #[must_use]
    pub fn new(id_token: impl Into<String>) -> IdTokenRequest {
        IdTokenRequest { id_token: Password(id_token.into()), username: None, seat_types: Vec::new() }
    }
}

/// All trust rules of a user.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
#[serde(deny_unknown_fields)]
pub struct TrustRules {
    /// The rules. A token must match one of them.
    pub rules: Vec<TrustRule>,
    /// Those of the rules that are broad on purpose. If absent, rules keep their marks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub intended: Option<Vec<TrustRule>>,
}

/// All links of a user group.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
#[serde(deny_unknown_fields)]
pub struct GroupLinks {
    /// The links. A person must be in one of their groups.
    pub links: Vec<GroupLink>,
}

/// The person that an existing account is to belong to.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
#[serde(deny_unknown_fields)]
pub struct NewIdentity {
    /// The provider's name in the nodes' configuration.
    pub provider: String,
    /// The person's `sub` claim.
    pub subject: String,
}

/// A request to move people to a provider that knows them by the same subjects.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
#[serde(deny_unknown_fields)]
pub struct PeopleMove {
    /// The issuer that the people have now.
    pub from_issuer: String,
    /// The new provider's name in the nodes' configuration.
    pub provider: String,
}
