//! The state of all accounts: users, roles, tokens, lockouts and user groups.

use serde::{Deserialize, Serialize};

use super::derived::DerivedCredentials;
use super::expired::ExpiredTokens;
use super::license::AccountLicenses;
use super::locks::Locks;
use super::oidc::Oidc;
use super::tokens::Tokens;
use super::user::{Role, Token, TokenKind, User};
use super::user_group::UserGroups;
use crate::codec::sha256::Hash;
use crate::domain::name::{Map, Name, Set};
use crate::domain::time::Moment;

/// Users and everything that belongs to them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Accounts {
    /// Users by name.
    pub users: Map<Name, User>,
    /// Roles by name.
    pub roles: Map<Name, Role>,
    pub tokens: Tokens,
    /// The next token's id.
    pub next_token: u64,
    pub locks: Locks,

    // These are not part of the first chunk of a checkpoint. They have chunks of their own, or are derived.
    #[serde(skip)]
    pub user_groups: UserGroups,
    /// Account licenses that are or were installed.
    #[serde(skip)]
    pub licenses: AccountLicenses,
    /// Ids of the administrator resets that were executed, so that none can be replayed.
    #[serde(skip)]
    pub admin_resets: Set<Hash>,
    /// Number of accounts that take a licensed seat. Derived from users, roles and groups.
    #[serde(skip)]
    pub seats_taken: u64,
    /// API tokens that have expired.
    #[serde(skip)]
    pub expired_tokens: ExpiredTokens,
    /// Expired logins. They are kept separately so that they do not evict the API tokens.
    #[serde(skip)]
    pub expired_logins: ExpiredTokens,
    /// The one source that a user may report on, by the user's name.
    #[serde(skip)]
    pub sources: Map<Name, Name>,
    #[serde(skip)]
    pub oidc: Oidc,
    #[serde(skip)]
    pub derived: DerivedCredentials,
}

impl Accounts {
    /// Returns when the token with this hash expired, if that is still known.
    #[must_use]
    pub fn expired_at(&self, hash: &Hash) -> Option<Moment> {
        self.expired_tokens.get(hash).or_else(|| self.expired_logins.get(hash))
    }

    pub(super) fn remember_expired(&mut self, token: &Token) {
        match token.kind {
            TokenKind::Api | TokenKind::Restricted | TokenKind::Renewing { .. } | TokenKind::Expired { .. } => {
                self.expired_tokens.insert(token.end(), token.hash)
            }
            TokenKind::Session | TokenKind::Job => self.expired_logins.insert(token.expires, token.hash),
            TokenKind::Seat => {}
        }
    }
}
