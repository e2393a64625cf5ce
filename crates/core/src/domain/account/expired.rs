//! Hashes of expired tokens. Since rules version 8, they are kept so that a client that uses an expired token gets a
//! specific error.

use crate::codec::sha256::Hash;
use crate::domain::name::{Map, Set};
use crate::domain::time::Moment;

/// Maximum number of hashes in one list. The oldest is evicted first.
pub const MAX_EXPIRED: usize = 20_000;

/// The hashes of recently expired tokens.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ExpiredTokens {
    by_hash: Map<Hash, Moment>,
    by_time: Set<(Moment, Hash)>,
}

impl ExpiredTokens {
    /// Returns when the token with this hash expired.
    #[must_use]
    pub fn get(&self, hash: &Hash) -> Option<Moment> {
        self.by_hash.get(hash).copied()
    }

    /// Returns all entries, the oldest first.
    #[must_use]
    pub fn by_time(&self) -> &Set<(Moment, Hash)> {
        &self.by_time
    }

    /// Remembers that a token expired.
    pub fn insert(&mut self, at: Moment, hash: Hash) {
        if let Some(before) = self.by_hash.insert(hash, at) {
            self.by_time.remove(&(before, hash));
        }
        self.by_time.insert((at, hash));
        if self.by_time.len() > MAX_EXPIRED
            && let Some((_, oldest)) = self.by_time.remove_min()
        {
            self.by_hash.remove(&oldest);
        }
    }

    /// Returns what a checkpoint stores.
    pub(in crate::domain) fn stored(&self) -> &Set<(Moment, Hash)> {
        // The ignored field is rebuilt.
        let ExpiredTokens { by_time, by_hash: _ } = self;
        by_time
    }
}
