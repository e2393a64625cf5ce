//! The table of all tokens, with its indexes.

use serde::{Deserialize, Serialize};

use super::user::{Token, TokenKind};
use crate::codec::sha256::Hash;
use crate::domain::name::{Map, Name, Set};
use crate::domain::time::Moment;

/// Tokens by id, hash, owner and deadline. Checkpoints depend on the order of the fields.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tokens {
    by_id: Map<u64, Token>,
    by_hash: Map<Hash, u64>,
    by_owner: Set<(Name, u64)>,
    deadlines: Set<(Moment, u64)>,
    /// Number of tokens per user, excluding seat tokens and job logins.
    #[serde(skip)]
    counts: Map<Name, usize>,
    /// Number of job logins per user.
    #[serde(skip)]
    job_logins: Map<Name, usize>,
    /// The ends of the long-lived API tokens. Only these cause a warning.
    #[serde(skip)]
    long_lived: Set<(Moment, u64)>,
    /// The last recorded use of each token, by id. Checkpointed in separate chunks.
    #[serde(skip)]
    last_used: Map<u64, Moment>,
}

impl Tokens {
    /// Returns the number of tokens.
    #[must_use]
    pub fn len(&self) -> usize {
        self.by_id.len()
    }

    /// Returns true if there are no tokens.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.by_id.is_empty()
    }

    /// Returns all tokens by id.
    #[must_use]
    pub fn by_id(&self) -> &Map<u64, Token> {
        &self.by_id
    }

    /// Returns the token with this id.
    #[must_use]
    pub fn get(&self, id: u64) -> Option<&Token> {
        self.by_id.get(&id)
    }

    /// Returns the token with this hash.
    #[must_use]
    pub fn with_hash(&self, hash: &Hash) -> Option<&Token> {
        self.by_id.get(self.by_hash.get(hash)?)
    }

    /// Returns a user's tokens, oldest first.
    pub fn of_user(&self, user: &Name) -> impl Iterator<Item = &Token> {
        let ids = self.by_owner.range((user.clone(), 0)..=(user.clone(), u64::MAX));
        ids.filter_map(|(_, id)| self.by_id.get(id))
    }

    /// Returns how many tokens a user has. Seat tokens and job logins are not counted: they have limits of their own.
    #[must_use]
    pub fn count_of(&self, user: &Name) -> usize {
        self.counts.get(user).copied().unwrap_or(0)
    }

    /// Returns how many job logins a user has.
    #[must_use]
    pub fn job_logins_of(&self, user: &Name) -> usize {
        self.job_logins.get(user).copied().unwrap_or(0)
    }

    /// Returns when the next token expires.
    #[must_use]
    pub fn next_deadline(&self) -> Option<Moment> {
        self.deadlines.get_min().map(|(expires, _)| *expires)
    }

    /// Returns the ids of the tokens that expire by `to`, earliest first.
    pub fn due(&self, to: Moment) -> impl Iterator<Item = u64> {
        self.deadlines.iter().take_while(move |(expires, _)| *expires <= to).map(|(_, id)| *id)
    }

    /// Returns the long-lived API tokens that expire by `to`, earliest first.
    pub fn long_lived_due(&self, to: Moment) -> impl Iterator<Item = &Token> {
        self.long_lived.iter().take_while(move |(expires, _)| *expires <= to).filter_map(|(_, id)| self.get(*id))
    }

    /// Returns the last recorded use of each token that has one.
    #[must_use]
    pub fn last_used(&self) -> &Map<u64, Moment> {
        &self.last_used
    }

    /// Sets the last use of a token, if it exists.
    pub fn set_last_used(&mut self, id: u64, at: Moment) {
        if self.by_id.contains_key(&id) {
            self.last_used.insert(id, at);
        }
    }

    /// Sets the last use of a token, from which a renewing one lasts for its lifetime.
    pub(in crate::domain) fn use_at(&mut self, id: u64, at: Moment) {
        self.set_last_used(id, at);
        if let Some(token) = self.get(id)
            && let Some(ttl_ms) = token.kind.renews_for_ms()
        {
            self.insert(Token { expires: at.plus_ms(ttl_ms), ..token.clone() });
        }
    }

    /// Inserts a token, or replaces the one with its id. Its owner never changes, and its kind only from one kind of
    /// API token to another.
    pub fn insert(&mut self, token: Token) {
        if let Some(before) = self.by_id.get(&token.id) {
            self.by_hash.remove(&before.hash);
            self.deadlines.remove(&(before.expires, before.id));
            self.long_lived.remove(&(before.end(), before.id));
        } else {
            self.update_count(&token, |count| count + 1);
        }

        self.by_hash.insert(token.hash, token.id);
        self.by_owner.insert((token.user.clone(), token.id));
        self.deadlines.insert((token.expires, token.id));
        if token.is_long_lived() {
            self.long_lived.insert((token.end(), token.id));
        }
        self.by_id.insert(token.id, token);
    }

    /// Removes a token.
    pub fn remove(&mut self, id: u64) -> Option<Token> {
        let token = self.by_id.remove(&id)?;
        self.by_hash.remove(&token.hash);
        self.by_owner.remove(&(token.user.clone(), id));
        self.deadlines.remove(&(token.expires, id));
        self.long_lived.remove(&(token.end(), id));
        self.last_used.remove(&id);
        self.update_count(&token, |count| count.saturating_sub(1));
        Some(token)
    }

    /// Applies `change` to the owner's count for this kind of token.
    fn update_count(&mut self, token: &Token, change: impl FnOnce(usize) -> usize) {
        let counts = match token.kind {
            TokenKind::Seat => return,
            TokenKind::Job => &mut self.job_logins,
            TokenKind::Session
            | TokenKind::Api
            | TokenKind::Restricted
            | TokenKind::Renewing { .. }
            | TokenKind::Expired { .. } => &mut self.counts,
        };
        let count = change(counts.get(&token.user).copied().unwrap_or(0));
        if count == 0 {
            counts.remove(&token.user);
        } else {
            counts.insert(token.user.clone(), count);
        }
    }

    /// Returns true if each index has one entry per token. This is O(1), so it can be checked after every change.
    #[must_use]
    pub fn is_consistent(&self) -> bool {
        [self.by_hash.len(), self.by_owner.len(), self.deadlines.len()] == [self.len(); 3]
    }

    /// Returns what a checkpoint stores: the tokens, and their last use.
    pub(in crate::domain) fn stored(&self) -> (&Map<u64, Token>, &Map<u64, Moment>) {
        // The ignored fields are rebuilt.
        let Tokens { by_id, last_used, by_hash: _, by_owner: _, deadlines: _, counts: _, job_logins: _, long_lived: _ } =
            self;
        (by_id, last_used)
    }
}
