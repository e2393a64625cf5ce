//! A node's description of its cluster's founding and membership. Peers exchange it whenever they connect (since
//! version 4 of the message set), to detect a disk that was emptied, rolled back, or belongs to another cluster.

use std::collections::BTreeSet;

use quartermaster_core::codec::sha256::Hash;
use serde::{Deserialize, Serialize};

use super::Conflict;

/// How a node's cluster was founded, and which voters it has. It is sent to peers, so its fields cannot change.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct History {
    /// The bootstrap mark: the journal's digest after its first record. That record contains a random number, so no two
    /// bootstraps have the same mark. `None` until the node has applied that record.
    pub bootstrap: Option<Hash>,
    /// True if the node has ever stored a log entry.
    pub has_log: bool,
    /// True if the cluster has adopted rules version 8. From then on every voter has stored a log entry, and every
    /// member sends a `History`.
    pub is_strict: bool,
    /// The voters that the node knows of.
    pub voters: BTreeSet<u64>,
    /// The log index of the last membership change that is known to be committed, at least in its first step. A node
    /// that was the only voter before it must have taken part.
    pub membership: Option<u64>,
    /// If the node is the only voter: the log index of the last membership change in its log.
    pub only_voter_at: Option<u64>,
}

impl History {
    /// Returns the conflict if `node`, whose history this is, has lost data that a peer's history, `earlier`, proves it
    /// had. For example, a node whose log ends with it as the only voter at index 19 was rolled back if a peer knows of
    /// a membership change at index 20.
    ///
    /// `earlier` must have been taken before `self`. Otherwise a node whose history advanced in between would look as
    /// if it had lost something.
    pub(crate) fn has_lost(&self, node: u64, earlier: &History) -> Option<Conflict> {
        if !self.has_log && earlier.is_strict && earlier.voters.contains(&node) {
            return Some(Conflict::Emptied);
        }

        // A membership change cannot be committed without the only voter, so that voter's log must contain every
        // change.
        let missed_change = self.only_voter_at.is_some_and(|index| earlier.membership > Some(index));
        missed_change.then(|| self.other_bootstrap(earlier).unwrap_or(Conflict::RolledBack))
    }

    /// Returns a conflict if both bootstrap marks are known and differ.
    pub(super) fn other_bootstrap(&self, other: &History) -> Option<Conflict> {
        (self.bootstrap? != other.bootstrap?).then_some(Conflict::OtherBootstrap)
    }
}
