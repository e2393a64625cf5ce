//! Decodes the persistent collections of records. Their own decoders reserve memory for whatever length the bytes claim,
//! so a damaged or forged record would end the process that verifies it. Log entries and checkpoints pass a
//! checksum before they are decoded.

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
