//! The entries of the index from slaves to the pools that list them.

use serde::{Deserialize, Serialize};

use super::{Pool, PoolUid};
use crate::domain::name::{Map, Name, Set};

/// The pools that list one slave or pattern. Only their names are stored.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Listing {
    names: Set<Name>,
    #[serde(skip)]
    only_pool: Option<(PoolUid, Name)>,
}

impl Listing {
    /// Creates the entry for the pools with these names.
    #[must_use]
    pub fn new(names: Set<Name>, pools: &Map<Name, Pool>) -> Listing {
        let only_pool = names.get_min().filter(|_| names.len() == 1).and_then(|name| pools.get(name));
        Listing { only_pool: only_pool.map(|pool| (pool.uid, pool.stack.clone())), names }
    }

    #[must_use]
    pub const fn names(&self) -> &Set<Name> {
        &self.names
    }

    /// Returns the number and stack of the pool, if there is only one. Neither ever changes, and a report needs nothing
    /// else of its pool, so this saves it a search.
    #[must_use]
    pub fn only_pool(&self) -> Option<(PoolUid, &Name)> {
        self.only_pool.as_ref().map(|(uid, stack)| (*uid, stack))
    }
}
