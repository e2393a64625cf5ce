//! Users, groups, roles and tokens.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::Timestamp;

/// A session.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct LoginAnswer {
    /// The token: send it as `Authorization: Bearer TOKEN`. It is not shown again.
    pub token: String,
    /// Its id, for listing and revoking.
    pub token_id: u64,
    /// Whose it is.
    pub username: String,
    /// When it ends.
    pub expires: Option<Timestamp>,
    /// What licenses say to whoever logs in: notices of those that count, and of those that have ended.
    pub notices: Vec<String>,
}

/// Who a credential belongs to.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct Identity {
    /// The user.
    pub username: String,
    /// `password` or `token`.
    pub credential: CredentialKind,
    /// The token's id.
    pub token_id: Option<u64>,
    /// Its roles.
    pub roles: Vec<String>,
    /// Groups that it is in; their roles are its own, too.
    pub groups: Vec<String>,
    /// What all of these allow together.
    pub rights: Vec<String>,
    /// The one slave that it may report for.
    pub slave: Option<String>,
    /// The one source that it may report on; absent if it is bound to none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<String>,
    /// What licenses say to whoever logs in.
    pub notices: Vec<String>,
}

/// A user.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct User {
    /// Its name.
    pub name: String,
    /// Its roles.
    pub roles: Vec<String>,
    /// Groups that it is in; their roles are its own, too.
    pub groups: Vec<String>,
    /// Whether it is refused.
    pub disabled: bool,
    /// The one slave that it may report for.
    pub slave: Option<String>,
    /// The one source that it may report on; absent if it is bound to none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<String>,
    /// When it was created.
    pub created: Timestamp,
    /// From where it is locked out after too many wrong passwords, at most 100 addresses; absent if it is not.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lock_outs: Vec<LockOut>,
    /// Its version, as in the header `ETag`: send it in `If-Match`. Absent before rules 7.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub etag: Option<String>,
}

/// An address from which a user cannot log in for now.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct LockOut {
    /// The address.
    pub address: String,
    /// Since when; null if that was before the upgrade to rules 6.
    pub since: Option<Timestamp>,
    /// Until when.
    pub until: Timestamp,
}

/// What a user may do.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct Rights {
    /// The user.
    pub name: String,
    /// Its roles.
    pub roles: Vec<String>,
    /// Groups that it is in.
    pub groups: Vec<String>,
    /// What all of these allow together.
    pub rights: Vec<String>,
    /// The same in each product's words.
    pub dialects: BTreeMap<String, ProductRights>,
}

/// What a user may do, as one product calls it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct ProductRights {
    /// Its privileges, permissions or capabilities.
    pub privileges: Vec<String>,
    /// Its roles that the user's rights amount to.
    pub roles: Vec<String>,
}

/// A right, and what the products call it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct KnownRight {
    /// Its name.
    pub name: String,
    /// By product: the privileges that need it.
    pub dialects: BTreeMap<String, Vec<String>>,
}

/// A group of users.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct UserGroup {
    /// Its name.
    pub name: String,
    /// Roles that its members have besides their own.
    pub roles: Vec<String>,
    /// How many users are in it.
    pub member_count: usize,
    /// Who is in it; not in lists.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub members: Option<Vec<String>>,
    /// Its version, as in the header `ETag`: send it in `If-Match`. Absent before rules 7.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub etag: Option<String>,
}

/// A role.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct Role {
    /// Its name.
    pub name: String,
    /// What it allows.
    pub rights: Vec<String>,
    /// Whether it came with the cluster and cannot be changed.
    pub builtin: bool,
    /// Its version, as in the header `ETag`: send it in `If-Match`. Absent before rules 7.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub etag: Option<String>,
}

/// A token, once.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct TokenAnswer {
    /// The token. It is not shown again.
    pub token: String,
    /// The token's other facts.
    #[serde(flatten)]
    pub facts: Token,
}

/// A token without its secret.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct Token {
    /// Its id.
    pub id: u64,
    /// Whose it is.
    pub user: String,
    /// `session` or `api`.
    pub kind: TokenKind,
    /// What its owner calls it.
    pub label: String,
    /// When it was made.
    pub created: Timestamp,
    /// When it ends.
    pub expires: Option<Timestamp>,
    /// Whether it is a restricted API token, which cannot create tokens, passwords, users or tickets.
    #[serde(default)]
    pub restricted: bool,
    /// When it was last used, to within an hour; null if no use is recorded. Uses are recorded since rules 8.
    pub last_used: Option<Timestamp>,
}

string_enum! {
    /// How a request was authenticated.
    pub enum CredentialKind {
        /// By user name and password.
        Password = "password",
        /// By a token.
        Token = "token",
        /// The cluster itself sent it.
        System = "system",
    }
}

string_enum! {
    /// What a token was created for.
    pub enum TokenKind {
        /// A login.
        Session = "session",
        /// A program.
        Api = "api",
        /// A seat. It is valid as long as the seat is held.
        Seat = "seat",
    }
}
