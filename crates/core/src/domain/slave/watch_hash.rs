//! The hash in the name of an agent's epoch, which tells whether two epochs have measured the same files.
//!
//! Such a name is `PATHS.DIRECTORIES.ID`, after any [`EPOCH_PREFIX`]. The first part is a hash of the host name and of
//! the watched paths. The second is a hash of what those paths lead to, so it differs between containers that have the
//! same name. If both are equal, the files are the same. If only the first is, they may be copies.
//!
//! The id can end in a hyphen and the *watch prints*, each of which is a hash of one watch and of what it leads to. They
//! show that two agents have a watch in common, although their host names or their other watches differ. Such an id
//! begins with its *lineage*, which all epochs of one state directory share.

use super::Slave;
use super::transient::EPOCH_PREFIX;
use crate::domain::time::Moment;

/// The number of characters in each part. The journal stores the epoch with every report, and a hash only has to tell
/// the few epochs of one slave apart.
pub const PART_CHARS: usize = 5;
/// The number of characters of an id that are its lineage.
pub const LINEAGE_CHARS: usize = 3;
/// The character between an id and its watch prints, each of which has [`PART_CHARS`].
pub const PRINTS_SEPARATOR: char = '-';
/// The hash of an epoch that has no usage, and so overlaps with nothing.
pub const NO_WATCHES: &str = "-----.-----";

/// Returns the hash in an epoch's name, as `PATHS.DIRECTORIES`.
#[must_use]
pub fn of(epoch: &str) -> Option<&str> {
    let name = epoch.trim_prefix(EPOCH_PREFIX);
    let (hash, _id) = name.rsplit_once('.')?;
    let (paths, directories) = hash.split_once('.')?;
    (paths.len() == PART_CHARS && directories.len() == PART_CHARS).then_some(hash)
}

/// Returns true if two hashes have the same host name and paths.
#[must_use]
pub fn has_same_paths(left: &str, right: &str) -> bool {
    left.get(..PART_CHARS) == right.get(..PART_CHARS)
}

/// Returns true if two epochs can have counted the same content. That is unknown, and so possible, if one has no hash.
#[must_use]
pub fn may_overlap(left: &str, right: &str) -> bool {
    of(left).zip(of(right)).is_none_or(|(left, right)| has_same_paths(left, right))
}

/// Returns the beginning of an epoch's id.
#[must_use]
pub fn lineage(epoch: &str) -> Option<&str> {
    let name = epoch.trim_prefix(EPOCH_PREFIX);
    name.rsplit('.').next()?.get(..LINEAGE_CHARS)
}

/// Returns the watch prints in an epoch's name, one after the other, or `None` if its agent does not compute them.
#[must_use]
pub fn prints(epoch: &str) -> Option<&str> {
    of(epoch)?;
    let (_hash, id) = epoch.rsplit_once('.')?;
    Some(id.split_once(PRINTS_SEPARATOR)?.1)
}

/// Returns true if two epochs of different state directories have a watch in common. One state directory counts nothing
/// twice, however its watches change.
#[must_use]
pub fn shares_watch(left: &str, right: &str) -> bool {
    let split = |epoch| prints(epoch).unwrap_or_default().as_bytes().as_chunks::<PART_CHARS>().0.iter();
    lineage(left) != lineage(right) && split(left).any(|print| split(right).any(|other| other == print))
}

/// Returns the time of a slave's last report in any open epoch that has this hash.
#[must_use]
pub fn last_report(slave: &Slave, hash: &str) -> Option<Moment> {
    slave.epochs.iter().filter(|epoch| of(&epoch.name) == Some(hash)).map(|epoch| epoch.last).max()
}
