//! Users, roles, rights and tokens. They are replicated, so every node can authorize a request.
//!
//! This module only handles hashes of passwords and tokens, never the secrets themselves.

use serde::{Deserialize, Serialize};

use super::oidc::OidcCommand;
use crate::codec::sha256::Hash;
use crate::domain::name::{Name, Set, SlaveId};
use crate::domain::rules::Rules;
use crate::domain::stored::account::StoredUserCommand;
use crate::domain::time::Moment;

/// The sender of a command and their credential.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Actor {
    /// The user's name, or `system` for the cluster's own actions.
    #[serde(with = "crate::codec::intern")]
    pub user: Name,
    /// The credential and the version of it that was verified. It is checked again when the command is applied.
    pub credential: Credential,
}

/// The credential with which an actor authenticated. New variants go at the end.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Credential {
    /// A node acting on its own behalf. Never used for client requests.
    System,
    /// A password.
    Password {
        /// [`User::password_version`] at the time.
        version: u64,
    },
    /// A token.
    Token {
        /// [`Token::id`]
        id: u64,
        /// [`Token::version`] at the time.
        version: u32,
    },
    /// An ID token that the accepting node has verified. It is valid only for signing in. Since rules version 8.
    IdToken,
}

/// A permission that a role can grant. New variants go at the end.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Right {
    /// Read everything that is not covered by another permission.
    View,
    /// Report usage, and read its headroom.
    ReportUsage,
    /// Manage pools and slaves, and choose the active license group.
    EditPools,
    /// Install, remove and revoke licenses.
    InstallLicenses,
    /// Read license documents. In the Redis Enterprise and Immuta APIs, `view` is enough for this.
    ReadLicenseText,
    /// Manage users, user groups, roles and other users' tokens.
    ManageUsers,
    /// Decide which issuer keys are trusted, and set the figure of a slave's day.
    ManageTrust,
    /// Manage nodes, join tickets, settings and upgrades.
    ManageCluster,
    /// Read the journal.
    ReadJournal,
    /// Read `/metrics` on the API port.
    ReadMetrics,
    /// Take seats, wait for them, borrow them and return them.
    TakeSeats,
    /// Reserve seats, end other users' sessions, set the rules and limits of seat types, and bind them.
    ManageSeats,
    /// Save backups, which contain all data, including password hashes and license texts. `manage_cluster`,
    /// `manage_users` and `read_license_text` together also allow this.
    SaveBackups,
}

impl Right {
    /// All rights.
    pub const ALL: [Right; 13] = [
        Right::View,
        Right::ReportUsage,
        Right::EditPools,
        Right::InstallLicenses,
        Right::ReadLicenseText,
        Right::ManageUsers,
        Right::ManageTrust,
        Right::ManageCluster,
        Right::ReadJournal,
        Right::ReadMetrics,
        Right::TakeSeats,
        Right::ManageSeats,
        Right::SaveBackups,
    ];

    /// Returns the rights that a role can have under these rules.
    pub fn known(rules: Rules) -> impl Iterator<Item = Right> {
        Right::ALL.into_iter().filter(move |right| *right != Right::SaveBackups || rules.has_backup_right())
    }

    /// Returns true if an account has this right, given a test for the rights that its roles list.
    ///
    /// The rights that backups required before rules version 19 imply [`Right::SaveBackups`]. A role that listed every right
    /// then is therefore still that of a full administrator.
    pub fn is_granted(self, is_listed: impl Fn(Right) -> bool) -> bool {
        const FOR_BACKUPS: [Right; 3] = [Right::ManageCluster, Right::ManageUsers, Right::ReadLicenseText];
        is_listed(self) || (self == Right::SaveBackups && FOR_BACKUPS.into_iter().all(is_listed))
    }

    /// Returns the right's name as it appears in the API and the CLI.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Right::View => "view",
            Right::ReportUsage => "report_usage",
            Right::EditPools => "edit_pools",
            Right::InstallLicenses => "install_licenses",
            Right::ReadLicenseText => "read_license_text",
            Right::ManageUsers => "manage_users",
            Right::ManageTrust => "manage_trust",
            Right::ManageCluster => "manage_cluster",
            Right::ReadJournal => "read_journal",
            Right::ReadMetrics => "read_metrics",
            Right::TakeSeats => "take_seats",
            Right::ManageSeats => "manage_seats",
            Right::SaveBackups => "save_backups",
        }
    }
}

/// A named set of rights.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Role {
    pub rights: Set<Right>,
    /// True for the built-in roles, which cannot be changed or deleted.
    pub builtin: bool,
}

/// Stands in for the hash of an account that was created without a password (since rules version 9).
pub const NO_PASSWORD: &str = "!";

/// An account.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct User {
    /// argon2id hash in PHC form, or [`NO_PASSWORD`]; empty for a person who signs in through a provider.
    pub password: Name,
    /// Incremented whenever the password, the roles or `disabled` change, which invalidates cached verifications.
    pub password_version: u64,
    /// Names of roles.
    #[serde(deserialize_with = "crate::codec::collections::set")]
    pub roles: Set<Name>,
    /// True if the account is disabled. Its password and tokens are then rejected.
    pub disabled: bool,
    /// If set, this user reports usage for this slave only.
    pub slave: Option<SlaveId>,
    /// The creation time.
    pub created: Moment,
}

/// The purpose of a token. New variants go at the end.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum TokenKind {
    /// Created by a login.
    Session,
    /// Created explicitly, for a machine.
    Api,
    /// Issued with a seat, and valid exactly as long as the seat's session.
    Seat,
    /// An API token that cannot create credentials.
    Restricted,
    /// A login that a job got for its ID token. It cannot create credentials.
    Job,
    /// A former API token, which is only [kept as a warning](super::token_use) and authenticates nothing.
    Expired { was_restricted: bool },
    /// A restricted API token that lasts this long from each recorded use. Since rules version 18.
    Renewing { ttl_ms: u64 },
}

impl TokenKind {
    /// Returns true if this is an API token, restricted or not.
    #[must_use]
    pub const fn is_api(self) -> bool {
        matches!(self, TokenKind::Api | TokenKind::Restricted | TokenKind::Renewing { .. })
    }

    /// Returns true for a login or an API token that cannot create credentials.
    #[must_use]
    pub const fn is_restricted(self) -> bool {
        matches!(
            self,
            TokenKind::Restricted
                | TokenKind::Renewing { .. }
                | TokenKind::Job
                | TokenKind::Expired { was_restricted: true }
        )
    }

    /// Returns the lifetime of a renewing token.
    #[must_use]
    pub const fn renews_for_ms(self) -> Option<u64> {
        if let TokenKind::Renewing { ttl_ms } = self { Some(ttl_ms) } else { None }
    }

    /// Returns true for a token that is only kept as a warning.
    #[must_use]
    pub const fn is_expired(self) -> bool {
        matches!(self, TokenKind::Expired { .. })
    }
}

/// A bearer credential. Only its hash is stored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Token {
    /// A sequential id.
    pub id: u64,
    /// Incremented when the token's hash is rotated.
    pub version: u32,
    /// The token's owner.
    pub user: Name,
    /// SHA-256 of the token.
    pub hash: Hash,
    pub kind: TokenKind,
    /// A label that its owner chose; may be empty.
    pub label: Name,
    /// The creation time.
    pub created: Moment,
    /// The time at which the token is removed. Show [`Token::end`] instead.
    pub expires: Moment,
}

/// Commands about accounts.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "StoredUserCommand", into = "StoredUserCommand")]
pub enum UserCommand {
    /// Creates a user.
    CreateUser {
        name: Name,
        /// argon2id hash in PHC form.
        password: Name,
        /// The user's roles.
        roles: Set<Name>,
        /// The only slave that the user may report for.
        slave: Option<SlaveId>,
        /// The only source (a monitored license server) that the user may report on.
        source: Option<Name>,
    },
    /// Changes a user. Absent fields are left unchanged.
    EditUser {
        name: Name,
        /// The user's new roles.
        roles: Option<Set<Name>>,
        /// Whether the account is disabled.
        disabled: Option<bool>,
        /// The only slave that the user may report for; `Some(None)` lifts the limit.
        slave: Option<Option<SlaveId>>,
        /// The only source (a monitored license server) that the user may report on; `Some(None)` lifts the limit.
        source: Option<Option<Name>>,
    },
    /// Changes a password: the user's own, or anybody's with [`Right::ManageUsers`].
    ChangePassword {
        name: Name,
        /// argon2id hash in PHC form.
        password: Name,
        /// True to revoke the user's API tokens too, except the sender's (since rules version 17).
        ends_tokens: bool,
    },
    /// Deletes a user and their tokens.
    DeleteUser { name: Name },
    /// Creates or replaces a role.
    PutRole { name: Name, rights: Set<Right> },
    /// Deletes an unused role.
    DeleteRole { name: Name },
    /// Creates a token: a login for oneself, or an API token.
    CreateToken {
        /// The owner. Creating a token for another user requires [`Right::ManageUsers`].
        user: Name,
        /// SHA-256 of the token.
        hash: Hash,
        kind: TokenKind,
        /// A label that its owner chose.
        label: Name,
        /// The token's lifetime.
        ttl_ms: u64,
    },
    /// Revokes a token.
    RevokeToken {
        /// [`Token::id`]
        id: u64,
    },
    /// Locks a user out from one address after too many failed logins. Only nodes send this command.
    LockOut {
        /// The user name that was tried; may not exist.
        user: Name,
        /// The address that the failed logins came from.
        address: Name,
        /// The duration of the lockout.
        for_ms: u64,
    },
    /// Creates or replaces a user group.
    PutUserGroup {
        name: Name,
        /// Roles that its members have besides their own.
        roles: Set<Name>,
        /// The group's members.
        members: Set<Name>,
    },
    /// Adds users to a user group and removes others.
    EditUserGroup {
        name: Name,
        /// Users to add; existing members stay.
        add: Set<Name>,
        /// Users to remove.
        remove: Set<Name>,
    },
    /// Deletes a user group, but not its members' accounts.
    DeleteUserGroup { name: Name },
    /// Ends all lockouts of a user, and resets the count of failed logins on every node.
    UnlockUser { name: Name },
    /// Makes a user an enabled administrator with this password, creating the account if necessary. Only nodes send
    /// this command, after verifying the operator's signature.
    ResetAdmin {
        /// The id of the operator's request, which can be used only once.
        request: Hash,
        /// The administrator's name.
        name: Name,
        /// argon2id hash in PHC form.
        password: Name,
    },
    /// Records that tokens were used. Only nodes send this command.
    RecordTokenUse {
        /// [`Token::id`] of each.
        ids: Vec<u64>,
    },
    /// Changes trust rules or group links, or signs in with an ID token.
    Oidc(OidcCommand),
}
