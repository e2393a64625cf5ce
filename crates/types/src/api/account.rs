//! Users, groups, roles and tokens.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{GroupLink, OidcIdentity, Timestamp, TrustRule};

/// The response to a successful login.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct LoginAnswer {
    /// The token, to be sent as `Authorization: Bearer TOKEN`. It cannot be retrieved again.
    pub token: String,
    /// The token's id, which is used to list and revoke it.
    pub token_id: u64,
    /// The user who owns the token.
    pub username: String,
    /// The time at which the token expires.
    pub expires: Option<Timestamp>,
    /// Notices from valid and expired licenses, to be shown to users at login.
    pub notices: Vec<String>,
}

/// The authenticated user.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct Identity {
    /// The user name.
    pub username: String,
    /// The kind of credential: `password` or `token`.
    pub credential: CredentialKind,
    /// The id of the token, if one was used.
    pub token_id: Option<u64>,
    /// The seat that the token is limited to; absent unless a seat token was used.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seat: Option<u64>,
    /// The roles assigned to the user.
    pub roles: Vec<String>,
    /// The groups that the user belongs to. The user inherits the roles of these groups.
    pub groups: Vec<String>,
    /// The combined rights of the user's roles and groups.
    pub rights: Vec<String>,
    /// The slave or slave pattern that the user may report usage for; null if there is no such restriction.
    pub slave: Option<String>,
    /// The only source that the user may report on; absent if the user is not restricted to a source.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<String>,
    /// The pools that the user's groups own; absent if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub pools: Vec<String>,
    /// The OpenID Connect provider through which the user signs in; absent unless the account belongs to a person there.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub provider: Option<String>,
    /// Notices from licenses, to be shown to users at login.
    pub notices: Vec<String>,
}

/// A user account.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct User {
    /// The user name.
    pub name: String,
    /// The roles assigned to the user.
    pub roles: Vec<String>,
    /// The groups that the user belongs to. The user inherits the roles of these groups.
    pub groups: Vec<String>,
    /// True if the account is disabled.
    pub disabled: bool,
    /// The slave or slave pattern that the user may report usage for; null if there is no such restriction.
    pub slave: Option<String>,
    /// The only source that the user may report on; absent if the user is not restricted to a source.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<String>,
    /// True if `slave` ends in `*` but is not a pattern, because it was entered before the cluster was upgraded to 0.4;
    /// absent otherwise.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub literal_slave: bool,
    /// The rules by which jobs sign in as this user; absent if there are none, or if the caller lacks the
    /// `manage_users` right.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub trust: Vec<TrustRule>,
    /// The rules in `trust` that check no claim that identifies a token's holder, unless that is marked as intended.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub broad_trust: Vec<TrustRule>,
    /// Those of `trust` that are marked as broad on purpose.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub intended_trust: Vec<TrustRule>,
    /// The person that the account belongs to; absent unless they sign in through a provider.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub person: Option<OidcIdentity>,
    /// The time at which the provider last vouched for the person; absent if they have not signed in since version 0.5.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub vouched: Option<Timestamp>,
    /// The seat rules and reservations that name the user, such as `cad: deny`. They outlast the account, and would apply
    /// to a new one with its name. Present only when a single user is read.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub named_in: Vec<String>,
    /// The time at which the user was created.
    pub created: Timestamp,
    /// The addresses from which the user is locked out after too many failed logins, up to 100; absent if there are
    /// none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lock_outs: Vec<LockOut>,
    /// The object's version, as in the `ETag` header. Send it in `If-Match` to make a write conditional. Absent in a
    /// past state from before the upgrade to 0.3.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub etag: Option<String>,
}

/// A temporary block on a user's logins from one address.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct LockOut {
    /// The client address.
    pub address: String,
    /// The time at which the lockout began; null if it began before the upgrade to 0.2.
    pub since: Option<Timestamp>,
    /// The time at which the lockout ends.
    pub until: Timestamp,
}

impl LockOut {
    /// Maximum number of lockouts that are listed for one user.
    pub const MAX_LISTED: usize = 100;
}

/// The effective rights of a user.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct Rights {
    /// The user name.
    pub name: String,
    /// The roles assigned to the user.
    pub roles: Vec<String>,
    /// The groups that the user belongs to.
    pub groups: Vec<String>,
    /// The combined rights of the user's roles and groups.
    pub rights: Vec<String>,
    /// The user's rights in each vendor's terminology, keyed by product.
    pub dialects: BTreeMap<String, ProductRights>,
}

/// A user's rights, expressed in one product's terminology.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct ProductRights {
    /// The user's privileges, permissions or capabilities in that product.
    pub privileges: Vec<String>,
    /// The product's roles that correspond to the user's rights.
    pub roles: Vec<String>,
}

/// A right and its equivalents in the vendors' products.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct KnownRight {
    /// The name of the right.
    pub name: String,
    /// The vendor privileges that require this right, keyed by product.
    pub dialects: BTreeMap<String, Vec<String>>,
}

/// A group of users.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct UserGroup {
    /// The group name.
    pub name: String,
    /// The roles that members get in addition to their own.
    pub roles: Vec<String>,
    /// The number of members.
    pub member_count: usize,
    /// The user names of the members. Omitted in lists.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub members: Option<Vec<String>>,
    /// The groups of OpenID Connect providers whose people are members; absent if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub links: Vec<GroupLink>,
    /// In the response to a change of links, the people who left the group because of it; absent if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub left: Vec<String>,
    /// The object's version, as in the `ETag` header. Send it in `If-Match` to make a write conditional. Absent in a
    /// past state from before the upgrade to 0.3.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub etag: Option<String>,
}

/// A named set of rights.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct Role {
    /// The role name.
    pub name: String,
    /// The rights that the role grants.
    pub rights: Vec<String>,
    /// True if the role is built in and cannot be changed.
    pub builtin: bool,
    /// The object's version, as in the `ETag` header. Send it in `If-Match` to make a write conditional. Absent in a
    /// past state from before the upgrade to 0.3.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub etag: Option<String>,
}

/// A newly created token, including its secret.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct TokenAnswer {
    /// The secret token. It cannot be retrieved again.
    pub token: String,
    /// The token's metadata.
    #[serde(flatten)]
    pub facts: Token,
}

/// A token's metadata, without its secret.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct Token {
    /// The token id.
    pub id: u64,
    /// The user who owns the token.
    pub user: String,
    /// The kind of token: `session`, `api` or `seat`.
    pub kind: TokenKind,
    /// A label that identifies the token in lists.
    pub label: String,
    /// The time at which the token was created.
    pub created: Timestamp,
    /// The time at which the token expires. It is in the past for a token that expired while it was in use.
    pub expires: Option<Timestamp>,
    /// True for a restricted API token or a job's login, which cannot create tokens, users or tickets, or set passwords.
    #[serde(default)]
    pub restricted: bool,
    /// The time for which a renewing token lasts after each use, in milliseconds; absent if its expiry is fixed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub renews_for_ms: Option<u64>,
    /// The time of the token's last use, accurate to an hour; null if no use was recorded. Uses before the upgrade to
    /// 0.4 were not recorded.
    pub last_used: Option<Timestamp>,
}

string_enum! {
    /// The method by which a request was authenticated.
    pub enum CredentialKind {
        /// A user name and password.
        Password = "password",
        /// A bearer token.
        Token = "token",
        /// The request came from the cluster itself.
        System = "system",
        /// An OpenID Connect ID token, which is used only to sign in.
        IdToken = "id_token",
    }
}

string_enum! {
    /// The purpose of a token.
    pub enum TokenKind {
        /// A login session.
        Session = "session",
        /// API access by a program.
        Api = "api",
        /// A token for a seat, valid as long as the seat is held.
        Seat = "seat",
    }
}
