//! The stored layout of the commands about users, roles and tokens.
//!
//! A released variant can never change, so a command that gained a field has a further variant here. `conversions!`
//! maps in both directions between these variants and the commands that the rules use. Those under `same` are alike in
//! both.

use serde::{Deserialize, Serialize};

use crate::codec::sha256::Hash;
use crate::domain::account::oidc::OidcCommand;
use crate::domain::account::user::{Right, TokenKind, UserCommand};
use crate::domain::name::{Name, Set, SlaveId};

/// The stored form of [`UserCommand`]. New variants go at the end.
#[derive(Serialize, Deserialize)]
pub(in crate::domain) enum StoredUserCommand {
    CreateUser {
        name: Name,
        password: Name,
        roles: Set<Name>,
        slave: Option<SlaveId>,
    },
    EditUser {
        name: Name,
        roles: Option<Set<Name>>,
        disabled: Option<bool>,
        slave: Option<Option<SlaveId>>,
    },
    ChangePassword {
        name: Name,
        password: Name,
    },
    DeleteUser {
        name: Name,
    },
    PutRole {
        name: Name,
        rights: Set<Right>,
    },
    DeleteRole {
        name: Name,
    },
    CreateToken {
        user: Name,
        hash: Hash,
        kind: TokenKind,
        label: Name,
        ttl_ms: u64,
    },
    RevokeToken {
        id: u64,
    },
    LockOut {
        user: Name,
        address: Name,
        for_ms: u64,
    },
    PutUserGroup {
        name: Name,
        roles: Set<Name>,
        members: Set<Name>,
    },
    EditUserGroup {
        name: Name,
        add: Set<Name>,
        remove: Set<Name>,
    },
    DeleteUserGroup {
        name: Name,
    },
    UnlockUser {
        name: Name,
    },
    ResetAdmin {
        request: Hash,
        name: Name,
        password: Name,
    },
    RecordTokenUse {
        ids: Vec<u64>,
    },
    CreateBoundUser {
        name: Name,
        password: Name,
        roles: Set<Name>,
        slave: Option<SlaveId>,
        source: Name,
    },
    EditBoundUser {
        name: Name,
        roles: Option<Set<Name>>,
        disabled: Option<bool>,
        slave: Option<Option<SlaveId>>,
        source: Option<Name>,
    },
    Oidc(OidcCommand),
    ChangePasswordAndEndTokens {
        name: Name,
        password: Name,
    },
}

conversions! {
    StoredUserCommand <=> UserCommand;
    same:
        DeleteUser { name },
        PutRole { name, rights },
        DeleteRole { name },
        CreateToken { user, hash, kind, label, ttl_ms },
        RevokeToken { id },
        LockOut { user, address, for_ms },
        PutUserGroup { name, roles, members },
        EditUserGroup { name, add, remove },
        DeleteUserGroup { name },
        UnlockUser { name },
        ResetAdmin { request, name, password },
        RecordTokenUse { ids },
        Oidc(inner);

    [StoredUserCommand::ChangePassword { name, password }]
        <=> [UserCommand::ChangePassword { name, password, ends_tokens: false }];
    [StoredUserCommand::ChangePasswordAndEndTokens { name, password }]
        <=> [UserCommand::ChangePassword { name, password, ends_tokens: true }];
    [StoredUserCommand::CreateUser { name, password, roles, slave }]
        <=> [UserCommand::CreateUser { name, password, roles, slave, source: None }];
    [StoredUserCommand::CreateBoundUser { name, password, roles, slave, source }]
        <=> [UserCommand::CreateUser { name, password, roles, slave, source: Some(source) }];
    [StoredUserCommand::EditUser { name, roles, disabled, slave }]
        <=> [UserCommand::EditUser { name, roles, disabled, slave, source: None }];
    [StoredUserCommand::EditBoundUser { name, roles, disabled, slave, source }]
        <=> [UserCommand::EditUser { name, roles, disabled, slave, source: Some(source) }];
}
