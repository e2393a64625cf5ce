//! Deserializers for the persistent collections in records.
//!
//! The collections' own deserializers preallocate whatever length the input claims, so a damaged or forged record could
//! abort the process that verifies it. Log entries and checkpoints do not need these, because their checksum is
//! verified before they are decoded.

use std::collections::{BTreeMap, BTreeSet};

use imbl::{OrdMap, OrdSet};
use serde::{Deserialize, Deserializer};

pub(crate) fn set<'de, D: Deserializer<'de>, T: Deserialize<'de> + Ord + Clone>(
    from: D,
) -> Result<OrdSet<T>, D::Error> {
    BTreeSet::<T>::deserialize(from).map(OrdSet::from_iter)
}

pub(crate) fn optional_set<'de, D: Deserializer<'de>, T: Deserialize<'de> + Ord + Clone>(
    from: D,
) -> Result<Option<OrdSet<T>>, D::Error> {
    Ok(Option::<BTreeSet<T>>::deserialize(from)?.map(OrdSet::from_iter))
}

pub(crate) fn map<'de, D: Deserializer<'de>, K: Deserialize<'de> + Ord + Clone, V: Deserialize<'de> + Clone>(
    from: D,
) -> Result<OrdMap<K, V>, D::Error> {
    BTreeMap::<K, V>::deserialize(from).map(OrdMap::from_iter)
}
