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
}

impl IdTokenRequest {
    /// Creates the request body with its optional fields unset.
    #[must_use]
    pub fn new(id_token: impl Into<String>) -> IdTokenRequest {
        IdTokenRequest { id_token: Password(id_token.into()), username: None }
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
