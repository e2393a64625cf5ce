//! The last step of the greeting (the peer handshake), in which two nodes check that they share the same history.
//!
//! The cluster id, node id and certificate can all be copied from a file, so two data directories can have the same
//! identity. Raft cannot tell such nodes apart: it assumes that log entries with the same id have the same content.
//! Peers therefore exchange a [`History`] before any Raft message, and close the connection if the histories conflict.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, OnceLock};
use std::time::{Duration, Instant};

use quartermaster_core::domain::name::Hash;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use super::client::lock;
use super::framing::{Link, LinkError};
use super::messages::WIRE_FORMAT;

/// The oldest message set that contains [`History`].
const HISTORY_MESSAGES: u8 = 4;
/// The maximum number of rejected peers that are remembered.
const MAX_REJECTED: usize = 64;
/// How long a rejected non-member remains listed in the status after its last connection attempt.
const REPORT_STRANGER_FOR: Duration = Duration::from_secs(10);

/// A summary of a node's data. It is sent to peers, so its fields cannot change.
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
    /// The log index of the last membership change that a sole voter cannot have missed.
    pub membership: Option<u64>,
    /// If the node is the only voter: the log index of the last membership change in its log.
    pub only_voter_at: Option<u64>,
}

/// Evidence that a node cannot be the member that it claims to be.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Conflict {
    /// The bootstrap marks differ.
    #[error("it belongs to another cluster that was created with the same id")]
    OtherBootstrap,
    /// The node has lost its votes and the entries that it acknowledged.
    #[error("it is a voter, but its log is empty")]
    Emptied,
    /// The node has lost membership changes, and may have committed writes on its own since.
    #[error("its data is an old copy from when it was the only voter")]
    RolledBack,
    /// The node cannot present a bootstrap mark.
    #[error("it runs version 0.3 or older, and the cluster has adopted rules version 8")]
    Unmarked,
}

impl History {
    /// Returns the conflict if `node`, whose history this is, has lost data that `earlier` proves it had.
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

    fn other_bootstrap(&self, other: &History) -> Option<Conflict> {
        self.bootstrap.zip(other.bootstrap).filter(|(one, other)| one != other).map(|_| Conflict::OtherBootstrap)
    }
}

/// Compares this node's history with those of its peers, and remembers the results.
#[derive(Default)]
pub(crate) struct HistoryCheck {
    own: OnceLock<Box<dyn Fn() -> History + Send + Sync>>,
    /// The peers whose last greeting was rejected, with the time of the rejection.
    rejected: Mutex<BTreeMap<u64, (Conflict, Instant)>>,
    /// The last peer whose history showed that this node has lost data.
    evidence: watch::Sender<Option<(u64, History)>>,
}

impl HistoryCheck {
    /// Sets the function that returns this node's history. Until then, the history is empty.
    pub(crate) fn set_source(&self, own: impl Fn() -> History + Send + Sync + 'static) {
        self.own.get_or_init(|| Box::new(own));
    }

    /// Returns this node's current history.
    pub(super) fn own(&self) -> History {
        self.own.get().map(|own| own()).unwrap_or_default()
    }

    /// Subscribes to peer histories that show that this node has lost data.
    pub(crate) fn evidence(&self) -> watch::Receiver<Option<(u64, History)>> {
        self.evidence.subscribe()
    }

    /// Returns the rejected peers. A member is listed until it connects successfully, even if it has stopped in the
    /// meantime.
    pub(crate) fn rejected(&self, is_member: impl Fn(u64) -> bool) -> BTreeMap<u64, Conflict> {
        let mut rejected = lock(&self.rejected);
        rejected.retain(|&node, (_, at)| is_member(node) || at.elapsed() < REPORT_STRANGER_FOR);
        rejected.iter().map(|(&node, &(conflict, _))| (node, conflict)).collect()
    }

    /// Runs the check on the connecting side. `before` is this node's history from before it connected.
    ///
    /// The other side sends its history with its welcome, and this side does not wait for a verdict, so the check costs
    /// no round trip.
    pub(super) async fn as_client(
        &self,
        link: &mut Link,
        node: u64,
        peer: u64,
        before: &History,
    ) -> Result<(), LinkError> {
        if link.messages < HISTORY_MESSAGES {
            return self.check_unmarked(peer);
        }
        let theirs: History = link.reader.expect().await?;
        let own = self.own();
        link.writer.send(WIRE_FORMAT, &own).await?;
        self.compare(node, peer, [before, &theirs, &own])
    }

    /// Runs the check on the accepting side, after it has sent its welcome.
    pub(super) async fn as_server(&self, link: &mut Link, node: u64, peer: u64) -> Result<(), LinkError> {
        if link.messages < HISTORY_MESSAGES {
            return self.check_unmarked(peer);
        }
        let before = self.own();
        link.writer.send(WIRE_FORMAT, &before).await?;
        let theirs: History = link.reader.expect().await?;
        self.compare(node, peer, [&before, &theirs, &self.own()])
    }

    fn check_unmarked(&self, peer: u64) -> Result<(), LinkError> {
        self.record(peer, self.own().is_strict.then_some(Conflict::Unmarked))
    }

    /// Compares the histories, which must be given in the order in which they were taken.
    fn compare(&self, node: u64, peer: u64, [before, theirs, after]: [&History; 3]) -> Result<(), LinkError> {
        if let Some(conflict) = after.has_lost(node, theirs) {
            self.evidence.send_replace(Some((peer, theirs.clone())));
            return Err(LinkError::OwnConflict(conflict));
        }
        self.record(peer, theirs.has_lost(peer, before).or_else(|| theirs.other_bootstrap(after)))
    }

    fn record(&self, peer: u64, conflict: Option<Conflict>) -> Result<(), LinkError> {
        let mut rejected = lock(&self.rejected);
        let Some(conflict) = conflict else {
            rejected.remove(&peer);
            return Ok(());
        };
        if rejected.len() < MAX_REJECTED || rejected.contains_key(&peer) {
            let previous = rejected.insert(peer, (conflict, Instant::now()));
            // Log only changes, because the peer retries several times a second.
            if previous.is_none_or(|(previous, _)| previous != conflict) {
                tracing::error!("rejected node {peer}: {conflict}; `quartermaster status` shows the next step");
            }
        }
        Err(LinkError::Conflict(conflict))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A voter of three, whose last membership change is at index 20.
    fn member() -> History {
        History {
            bootstrap: Some([1; 32]),
            has_log: true,
            is_strict: true,
            voters: [1, 2, 3].into(),
            membership: Some(20),
            only_voter_at: None,
        }
    }

    fn alone(index: u64) -> History {
        History { voters: [1].into(), membership: Some(index), only_voter_at: Some(index), ..member() }
    }

    /// Returns the verdict of node 2, whose history is `own`, on node `peer`.
    fn verdict(own: &History, peer: u64, theirs: &History) -> Result<(), LinkError> {
        HistoryCheck::default().compare(2, peer, [own, theirs, own])
    }

    #[test]
    fn new_and_lagging_members_are_accepted() {
        let lagging = History { voters: [1].into(), membership: Some(0), is_strict: false, ..member() };
        let unapplied = History { has_log: true, ..History::default() };
        for (peer, theirs) in [(1, member()), (3, lagging.clone()), (3, unapplied), (4, History::default())] {
            assert_eq!(verdict(&member(), peer, &theirs), Ok(()), "{theirs:?}");
        }
        assert_eq!(verdict(&lagging, 1, &alone(0)), Ok(()));
        assert_eq!(verdict(&member(), 1, &alone(25)), Ok(()), "the cluster has shrunk");
    }

    #[test]
    fn another_bootstrap_is_rejected_whatever_its_size() {
        for twin in [member(), alone(0), alone(25)] {
            let twin = History { bootstrap: Some([2; 32]), ..twin };
            assert_eq!(verdict(&member(), 1, &twin), Err(LinkError::Conflict(Conflict::OtherBootstrap)));
        }
    }

    #[test]
    fn a_voter_that_lost_data_is_rejected() {
        assert_eq!(verdict(&member(), 1, &alone(19)), Err(LinkError::Conflict(Conflict::RolledBack)));
        assert_eq!(verdict(&member(), 3, &History::default()), Err(LinkError::Conflict(Conflict::Emptied)));
        let before_rules_8 = History { is_strict: false, ..member() };
        assert_eq!(verdict(&before_rules_8, 3, &History::default()), Ok(()), "0.2 promoted nodes that never ran");
    }

    #[test]
    fn a_node_learns_that_it_has_lost_data_and_blames_no_peer() {
        let (check, empty) = (HistoryCheck::default(), History::default());
        let result = check.compare(2, 1, [&empty, &member(), &empty]);
        assert_eq!(result, Err(LinkError::OwnConflict(Conflict::Emptied)));
        assert_eq!(*check.evidence().borrow(), Some((1, member())));
        assert_eq!(check.rejected(|_| true), BTreeMap::new());
    }

    #[test]
    fn a_promotion_during_the_greeting_is_not_a_conflict() {
        let follower = |index| History { membership: Some(index), ..member() };
        assert_eq!(HistoryCheck::default().compare(2, 1, [&follower(5), &alone(5), &follower(7)]), Ok(()));
        assert_eq!(HistoryCheck::default().compare(1, 2, [&alone(5), &follower(7), &follower(7)]), Ok(()));
    }

    #[test]
    fn a_peer_without_a_mark_is_accepted_until_rules_8() {
        for (is_strict, expected) in [(false, Ok(())), (true, Err(LinkError::Conflict(Conflict::Unmarked)))] {
            let check = HistoryCheck::default();
            check.set_source(move || History { is_strict, ..member() });
            assert_eq!(check.check_unmarked(3), expected);
        }
    }

    #[test]
    fn a_rejected_member_is_listed_until_it_is_accepted() {
        let check = HistoryCheck::default();
        assert!(check.record(3, Some(Conflict::Emptied)).is_err());
        assert_eq!(check.rejected(|_| true), [(3, Conflict::Emptied)].into());
        assert_eq!(check.record(3, None), Ok(()));
        assert_eq!(check.rejected(|_| true), BTreeMap::new());
    }
}
