//! Request bodies for users, groups, roles and tokens.

use std::fmt;

use serde::{Deserialize, Serialize};

/// A password in plain text. It is never logged.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema), schema(as = Secret))]
#[serde(transparent)]
pub struct Password(pub String);

impl fmt::Debug for Password {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Password(…)")
    }
}

/// A request to log in with a user name and password.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
#[serde(deny_unknown_fields)]
pub struct LoginRequest {
    /// The user name.
    pub username: String,
    /// The user's password.
    pub password: Password,
    /// Lifetime of the token in milliseconds. The cluster's `session_ms` setting is both the default and the maximum.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ttl_ms: Option<u64>,
    /// A label that identifies the token in lists.
    #[serde(default, skip_serializing_if = "super::is_default")]
    pub label: String,
}

impl LoginRequest {
    /// Creates the request body with its optional fields unset.
    #[must_use]
    pub fn new(username: impl Into<String>, password: impl Into<String>) -> LoginRequest {
        LoginRequest {
            username: username.into(),
            password: Password(password.into()),
            ttl_ms: None,
            label: String::new(),
        }
    }
}

/// A request to create a user.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
#[serde(deny_unknown_fields)]
pub struct NewUser {
    /// The user name.
    pub name: String,
    /// The password, 8 to 1024 bytes long.
    pub password: Password,
    /// The roles to assign to the user.
    #[serde(default, skip_serializing_if = "super::is_default")]
    pub roles: Vec<String>,
    /// Restricts the user to reporting usage for this slave, or for those that match a pattern.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub slave: Option<String>,
    /// Restricts the user to reporting on this source. Unless `slave` is also set, the user cannot report usage.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub source: Option<String>,
}

impl NewUser {
    /// Creates the request body with its optional fields unset.
    #[must_use]
    pub fn new(name: impl Into<String>, password: impl Into<String>) -> NewUser {
        NewUser { name: name.into(), password: Password(password.into()), roles: Vec::new(), slave: None, source: None }
    }
}

/// Changes to a user. Omitted fields are left unchanged.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
#[serde(deny_unknown_fields)]
pub struct UserChanges {
    /// Replaces the user's roles.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub roles: Option<Vec<String>>,
    /// True to disable the account, false to enable it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub disabled: Option<bool>,
    /// Restricts the user to reporting usage for this slave or slave pattern. Null removes the restriction.
    #[serde(default, deserialize_with = "crate::api::nullable", skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "server", schema(value_type = Option<String>))]
    pub slave: Option<Option<String>>,
    /// Restricts the user to reporting on this source. Null removes the restriction.
    #[serde(default, deserialize_with = "crate::api::nullable", skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "server", schema(value_type = Option<String>))]
    pub source: Option<Option<String>>,
}

/// A request to change a user's password.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
#[serde(deny_unknown_fields)]
pub struct NewPassword {
    /// The new password, 8 to 1024 bytes long.
    pub password: Password,
    /// Whether to revoke the user's API tokens, except the one that sends this request. If the user has any, this is
    /// required, and omitting it gives the error `tokens_undecided`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub end_tokens: Option<bool>,
}

impl NewPassword {
    /// The code of the error for a request that lacks `end_tokens`, although the user has API tokens.
    pub const UNDECIDED: &str = "tokens_undecided";

    /// Creates the request body.
    #[must_use]
    pub fn new(password: impl Into<String>) -> NewPassword {
        NewPassword { password: Password(password.into()), end_tokens: None }
    }

    /// Decides whether the user's other API tokens end.
    #[must_use]
    pub fn ending_tokens(self, end_tokens: Option<bool>) -> NewPassword {
        NewPassword { end_tokens, ..self }
    }
}

/// A request to create or replace a user group.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
#[serde(deny_unknown_fields)]
pub struct NewUserGroup {
    /// The roles that members get in addition to their own.
    #[serde(default, skip_serializing_if = "super::is_default")]
    pub roles: Vec<String>,
    /// The user names of the members.
    #[serde(default, skip_serializing_if = "super::is_default")]
    pub members: Vec<String>,
}

/// Changes to the members of a user group.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
#[serde(deny_unknown_fields)]
pub struct UserGroupChanges {
    /// The users to add.
    #[serde(default, skip_serializing_if = "super::is_default")]
    pub add: Vec<String>,
    /// The users to remove.
    #[serde(default, skip_serializing_if = "super::is_default")]
    pub remove: Vec<String>,
}

/// A request to create or replace a role.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
#[serde(deny_unknown_fields)]
pub struct RoleRights {
    /// The rights that the role grants.
    pub rights: Vec<String>,
}

impl RoleRights {
    /// Creates the request body.
    #[must_use]
    pub fn new(rights: impl IntoIterator<Item = impl Into<String>>) -> RoleRights {
        RoleRights { rights: rights.into_iter().map(Into::into).collect() }
    }
}

/// A request to create an API token.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
#[serde(deny_unknown_fields)]
pub struct NewToken {
    /// The token's owner; defaults to the caller. Creating a token for another user requires the `manage_users` right.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// A label that identifies the token in lists.
    #[serde(default, skip_serializing_if = "super::is_default")]
    pub label: String,
    /// Lifetime of the token in milliseconds; defaults to one year. If it is given, the token renews only with `renewing`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ttl_ms: Option<u64>,
    /// If true, the token cannot create tokens, users or tickets, or set passwords.
    #[serde(default, skip_serializing_if = "super::is_default")]
    pub restricted: bool,
    /// If true, each use sets the token's expiry to that time plus `ttl_ms`, which must be at least a day. Such a token must
    /// be restricted. If this field is absent, a restricted token without `ttl_ms` renews if its user has neither a password
    /// nor an identity at a provider. The Rust client omits a false value, so set `ttl_ms` there to get a fixed token.
    #[serde(default, skip_serializing_if = "super::is_default")]
    pub renewing: bool,
}
