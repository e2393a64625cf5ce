//! Requests about users, roles and tokens.

use std::fmt;

use serde::Deserialize;
use utoipa::ToSchema;

/// A password in clear: it shows in no log.
#[derive(Clone, Deserialize, ToSchema)]
#[serde(transparent)]
pub struct Secret(pub String);

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret")
    }
}

/// Asks for a session.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct LoginRequest {
    /// The user.
    pub username: String,
    /// Its password.
    pub password: Secret,
    /// How long the token is to be good; at most the cluster's session length, which is the default.
    pub ttl_ms: Option<u64>,
    /// What its owner calls it.
    #[serde(default)]
    pub label: String,
}

/// Asks for a user.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewUser {
    /// Its name.
    pub name: String,
    /// Its password, 8 to 1024 bytes.
    pub password: Secret,
    /// Its roles.
    #[serde(default)]
    pub roles: Vec<String>,
    /// The one slave that it may report for.
    pub slave: Option<String>,
    /// The one source that it may report on. Unless it has a slave, too, it may then report no usage.
    pub source: Option<String>,
}

/// Changes to a user; absent fields stay.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct UserChanges {
    /// Its roles from now on.
    pub roles: Option<Vec<String>>,
    /// Whether it is refused.
    pub disabled: Option<bool>,
    /// The one slave that it may report for; null lifts the limit.
    #[serde(default, deserialize_with = "super::nullable")]
    #[schema(value_type = Option<String>)]
    pub slave: Option<Option<String>>,
    /// The one source that it may report on; null lifts the limit.
    #[serde(default, deserialize_with = "super::nullable")]
    #[schema(value_type = Option<String>)]
    pub source: Option<Option<String>>,
}

/// A new password.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewPassword {
    /// 8 to 1024 bytes.
    pub password: Secret,
}

/// What a group of users is to be.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewUserGroup {
    /// Roles that its members have besides their own.
    #[serde(default)]
    pub roles: Vec<String>,
    /// Who is in it.
    #[serde(default)]
    pub members: Vec<String>,
}

/// Changes to a group of users.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct UserGroupChanges {
    /// Who joins.
    #[serde(default)]
    pub add: Vec<String>,
    /// Who leaves.
    #[serde(default)]
    pub remove: Vec<String>,
}

/// A role's rights.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RoleRights {
    /// What it allows.
    pub rights: Vec<String>,
}

/// Asks for an API token.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewToken {
    /// Whose; another user's needs `manage_users`.
    pub user: Option<String>,
    /// What its owner calls it.
    #[serde(default)]
    pub label: String,
    /// How long it is good; default one year.
    pub ttl_ms: Option<u64>,
    /// Whether it is unable to create tokens, passwords, users and tickets. Needs rules 8.
    #[serde(default)]
    pub restricted: bool,
}
