//! The bytes of one day and dimension by name. A day has room for a limited number of names, and sums up the rest.

use std::sync::Arc;

use super::{MAX_NAMES_PER_DAY, OTHER};
use crate::codec::intern::text_hash;
use crate::domain::name::{Map, Name};

/// The names of the current day.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct OpenNames {
    bytes: Map<Name, u64>,
    /// The sorted hashes of the names, once the day has no more room. Most hosts of a large site are not among them, and
    /// the hashes show that much sooner than a search of the map.
    hashes: Option<Arc<[u64]>>,
}

impl OpenNames {
    pub(super) fn new(bytes: Map<Name, u64>) -> OpenNames {
        OpenNames { hashes: hashes_if_full(&bytes), bytes }
    }

    pub(super) const fn bytes(&self) -> &Map<Name, u64> {
        &self.bytes
    }

    /// Like [`add`].
    pub(super) fn add(&mut self, additions: impl Iterator<Item = (Name, u64)>) {
        let Some(hashes) = &self.hashes else {
            add(&mut self.bytes, additions);
            self.hashes = hashes_if_full(&self.bytes);
            return;
        };
        add_filtered(&mut self.bytes, additions, |name| hashes.binary_search(&text_hash(name)).is_ok());
    }
}

fn hashes_if_full(names: &Map<Name, u64>) -> Option<Arc<[u64]>> {
    if names.len() < MAX_NAMES_PER_DAY {
        return None;
    }

    // `OTHER` is the only name that a full day can still gain. Without it, the result is the same at any later time.
    let mut hashes: Vec<u64> = names.keys().filter(|name| **name != OTHER).map(|name| text_hash(name)).collect();
    hashes.sort_unstable();
    Some(hashes.into())
}

/// Adds bytes to each name, or to [`OTHER`] if the name is new and the day has no room for it.
pub(super) fn add(names: &mut Map<Name, u64>, additions: impl IntoIterator<Item = (impl AsRef<str>, u64)>) {
    add_filtered(names, additions, |_| true);
}

/// Like [`add`], but skips the search for a name that `may_be_known` rules out.
fn add_filtered(
    names: &mut Map<Name, u64>,
    additions: impl IntoIterator<Item = (impl AsRef<str>, u64)>,
    may_be_known: impl Fn(&str) -> bool,
) {
    // On a large site, most hosts have no room, so their sum is added only once.
    let mut rest = None;
    for (name, bytes) in additions {
        let name = name.as_ref();
        if may_be_known(name)
            && let Some(sum) = names.get_mut(name)
        {
            *sum = sum.saturating_add(bytes);
        } else if names.len() < MAX_NAMES_PER_DAY {
            names.insert(name.into(), bytes);
        } else {
            rest = Some(bytes.saturating_add(rest.unwrap_or(0)));
        }
    }

    if let Some(bytes) = rest {
        let sum = names.entry(OTHER.into()).or_default();
        *sum = sum.saturating_add(bytes);
    }
}
