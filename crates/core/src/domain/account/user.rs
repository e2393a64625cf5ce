//! Users, roles, rights, tokens and lock-outs: who may do what. Replicated, so that every node knows them.
//!
//! Passwords and tokens come in as hashes only; this module never sees a secret.

use serde::{Deserialize, Serialize};

use crate::domain::command::CommandKind;
use crate::domain::name::{Hash, Name, Set, SlaveId};
use crate::domain::time::Moment;

/// Who sends a command, and how they were authenticated.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Actor {
    /// The user's name; `system` for what the cluster itself does.
    #[serde(with = "crate::codec::intern")]
    pub user: Name,
    /// How it was authenticated, with the version that was verified: `decide` checks it again.
    pub credential: Credential,
}

/// How an actor was authenticated. Grows only at the end.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Credential {
    /// A node on its own behalf; never from a request.
    System,
    /// The password of this version.
    Password {
        /// [`User::password_version`] at the time.
        version: u64,
    },
    /// The token of this id.
    Token {
        /// [`Token::id`]
        id: u64,
        /// [`Token::version`] at the time.
        version: u32,
    },
}

/// What a role may allow. Grows only at the end.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Right {
    /// See groups, stacks, pools, slaves, messages, usage, licenses (without their text) and the cluster's status.
    View,
    /// Report usage for slaves.
    ReportUsage,
    /// Create, edit and delete pools; edit and forget slaves; activate groups.
    EditPools,
    /// Install and remove licenses and make built-in grants.
    InstallLicenses,
    /// Read a license's text.
    ReadLicenseText,
    /// Manage users, roles and other people's tokens.
    ManageUsers,
    /// Trust and distrust issuer keys: the highest right.
    ManageTrust,
    /// Manage nodes, tickets, settings, rules and leadership.
    ManageCluster,
    /// Read the journal.
    ReadJournal,
    /// Read metrics on the API listener.
    ReadMetrics,
    /// Take seats, wait for them, borrow them and give them back.
    TakeSeats,
    /// Release other people's seats, reserve seats, and change the rules of seat types.
    ManageSeats,
}

impl Right {
    /// All rights.
    pub const ALL: [Right; 12] = [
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
    ];

    /// The right's name in roles, as API and CLI write it.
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
        }
    }
}

/// A named set of rights.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Role {
    /// What it allows.
    pub rights: Set<Right>,
    /// Whether it came with the cluster and can neither be changed nor deleted.
    pub builtin: bool,
}

/// An account.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct User {
    /// argon2id hash in PHC form.
    pub password: Name,
    /// Counts up with every change of password, roles or `disabled`, so that a cached verification goes stale.
    pub password_version: u64,
    /// Names of roles.
    #[serde(deserialize_with = "crate::codec::collections::set")]
    pub roles: Set<Name>,
    /// Whether the account is disabled: it is refused everywhere, and so are its tokens.
    pub disabled: bool,
    /// If set, this user reports usage for this slave only.
    pub slave: Option<SlaveId>,
    /// When it was created.
    pub created: Moment,
}

/// What a token is for. Grows only at the end.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum TokenKind {
    /// Created by a login.
    Session,
    /// Created explicitly, for a machine.
    Api,
    /// Issued with a seat, and valid exactly as long as the seat's session.
    Seat,
    /// An API token that cannot create credentials. Only under rules 8 or newer.
    Restricted,
}

impl TokenKind {
    /// Whether this is an API token, restricted or not.
    #[must_use]
    pub const fn is_api(self) -> bool {
        matches!(self, TokenKind::Api | TokenKind::Restricted)
    }
}

/// A bearer credential. Only its hash is stored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Token {
    /// Counts up within the cluster.
    pub id: u64,
    /// Counts up when its hash is rotated.
    pub version: u32,
    /// Its owner.
    pub user: Name,
    /// SHA-256 of the token.
    pub hash: Hash,
    /// What it is for.
    pub kind: TokenKind,
    /// A label that its owner chose; may be empty.
    pub label: Name,
    /// When it was made.
    pub created: Moment,
    /// When it ends.
    pub expires: Moment,
}

/// Commands about accounts. Grows only at the end.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum UserCommand {
    /// Creates a user.
    CreateUser {
        name: Name,
        /// argon2id hash in PHC form.
        password: Name,
        /// Roles it has.
        roles: Set<Name>,
        /// The one slave that it may report for.
        slave: Option<SlaveId>,
    },
    /// Changes a user; absent fields stay.
    EditUser {
        name: Name,
        /// Roles it has from now on.
        roles: Option<Set<Name>>,
        /// Whether the account is disabled.
        disabled: Option<bool>,
        /// The one slave that it may report for; `Some(None)` lifts the limit.
        slave: Option<Option<SlaveId>>,
    },
    /// Changes a password: the user's own, or anybody's with [`Right::ManageUsers`].
    ChangePassword {
        /// The user.
        name: Name,
        /// argon2id hash in PHC form.
        password: Name,
    },
    /// Deletes a user and its tokens.
    DeleteUser { name: Name },
    /// Creates or replaces a role.
    PutRole {
        name: Name,
        /// What it allows.
        rights: Set<Right>,
    },
    /// Deletes a role that nobody has.
    DeleteRole { name: Name },
    /// Creates a token: a login for oneself, or an API token.
    CreateToken {
        /// The owner. For another user than the actor, [`Right::ManageUsers`] is needed.
        user: Name,
        /// SHA-256 of the token.
        hash: Hash,
        /// What it is for.
        kind: TokenKind,
        /// A label that its owner chose.
        label: Name,
        /// How long it is valid, in milliseconds.
        ttl_ms: u64,
    },
    /// Ends a token.
    RevokeToken {
        /// [`Token::id`]
        id: u64,
    },
    /// Locks a user out from one address after too many failures. Only nodes ask for this.
    LockOut {
        /// The user name that was tried; may not exist.
        user: Name,
        /// The address that tried.
        address: Name,
        /// For how long, in milliseconds.
        for_ms: u64,
    },
    /// Creates or replaces a user group.
    PutUserGroup {
        name: Name,
        /// Roles that its members have besides their own.
        roles: Set<Name>,
        /// Users in it.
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
    /// Deletes a user group; its members stay.
    DeleteUserGroup { name: Name },
    /// Ends all lock-outs of a user, and has every node forget the failed logins that it has counted.
    UnlockUser { name: Name },
    /// Makes somebody an administrator with this password, whatever became of the account. Only nodes ask for this,
    /// once they have checked the operator's signature.
    ResetAdmin {
        /// The id of the operator's request, which counts once.
        request: Hash,
        /// The administrator's name.
        name: Name,
        /// argon2id hash in PHC form.
        password: Name,
    },
    /// Records that tokens were used. Only nodes ask for this, and only under rules 8 or newer.
    RecordTokenUse {
        /// [`Token::id`] of each.
        ids: Vec<u64>,
    },
    /// Like [`UserCommand::CreateUser`], and binds the user to a source. Only under rules 8 or newer.
    CreateBoundUser { name: Name, password: Name, roles: Set<Name>, slave: Option<SlaveId>, source: Name },
    /// Like [`UserCommand::EditUser`], and binds the user to a source, or to none. Only under rules 8 or newer.
    EditBoundUser {
        name: Name,
        roles: Option<Set<Name>>,
        disabled: Option<bool>,
        slave: Option<Option<SlaveId>>,
        source: Option<Name>,
    },
}

impl UserCommand {
    /// The kind of its record in the journal.
    #[must_use]
    pub const fn kind(&self) -> CommandKind {
        match self {
            UserCommand::CreateUser { .. } | UserCommand::CreateBoundUser { .. } => CommandKind::CreateUser,
            UserCommand::EditUser { .. } | UserCommand::EditBoundUser { .. } => CommandKind::EditUser,
            UserCommand::ChangePassword { .. } => CommandKind::ChangePassword,
            UserCommand::DeleteUser { .. } => CommandKind::DeleteUser,
            UserCommand::PutRole { .. } => CommandKind::PutRole,
            UserCommand::DeleteRole { .. } => CommandKind::DeleteRole,
            UserCommand::CreateToken { .. } => CommandKind::CreateToken,
            UserCommand::RevokeToken { .. } => CommandKind::RevokeToken,
            UserCommand::LockOut { .. } => CommandKind::LockOut,
            UserCommand::PutUserGroup { .. } => CommandKind::PutUserGroup,
            UserCommand::EditUserGroup { .. } => CommandKind::EditUserGroup,
            UserCommand::DeleteUserGroup { .. } => CommandKind::DeleteUserGroup,
            UserCommand::UnlockUser { .. } => CommandKind::UnlockUser,
            UserCommand::ResetAdmin { .. } => CommandKind::ResetAdmin,
            UserCommand::RecordTokenUse { .. } => CommandKind::RecordTokenUse,
        }
    }
}
