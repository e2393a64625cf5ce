//! The hash in the name of an agent's epoch, which tells whether two epochs have measured the same files.
//!
//! Such a name is `PATHS.DIRECTORIES.ID`, after any [`EPOCH_PREFIX`]. The first part is a hash of the host name and of
//! the watched paths. The second is a hash of what those paths lead to, so it differs between containers that have the
//! same name. If both are equal, the files are the same. If only the first is, they may be copies.

use super::Slave;
use super::transient::EPOCH_PREFIX;
use crate::domain::time::Moment;

/// The number of characters in each part. The journal stores the epoch with every report, and a hash only has to tell
/// the few epochs of one slave apart.
pub const PART_CHARS: usize = 5;
/// The hash of an epoch that has no usage, and so overlaps with nothing.
pub const NO_WATCHES: &str = "-----.-----";

/// Returns the hash in an epoch's name, as `PATHS.DIRECTORIES`.
#[must_use]
pub fn of(epoch: &str) -> Option<&str> {
    let name = epoch.strip_prefix(EPOCH_PREFIX).unwrap_or(epoch);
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

/// Returns the time of a slave's last report in any open epoch that has this hash.
#[must_use]
pub fn last_report(slave: &Slave, hash: &str) -> Option<Moment> {
    slave.epochs.iter().filter(|epoch| of(&epoch.name) == Some(hash)).map(|epoch| epoch.last).max()
}
