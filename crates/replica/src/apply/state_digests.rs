//! Digests of the whole state at agreed positions. Nodes compute them in the background and compare them to detect
//! divergence.

use std::collections::{BTreeMap, BTreeSet};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use quartermaster_core::codec::sha256::Hash;
use quartermaster_core::domain::engine::ledger::Ledger;
use quartermaster_core::domain::state::State;

use crate::host;
use crate::node::shared::Shared;
use crate::node::tasks::report_panic;

/// Number of digests to keep. This is enough to compare with a peer that lags by a few hours.
const MAX_DIGESTS: usize = 8;

/// The most recent digests of this node's state, and the nodes whose digests did not match.
#[derive(Clone, Default)]
pub(crate) struct StateDigests {
    inner: Arc<Mutex<DigestHistory>>,
}

#[derive(Default)]
struct DigestHistory {
    digests: BTreeMap<u64, Hash>,
    /// The nodes whose digest did not match in the latest comparison.
    differing: BTreeSet<u64>,
    /// The newest state that is waiting for the thread, with its position.
    waiting: Option<(u64, Arc<State>)>,
    has_thread: bool,
}

impl StateDigests {
    /// Computes the digest of a state on a separate thread, because a large state takes seconds.
    ///
    /// Each `StateMarked` event (a mark) asks for a digest. Marks can arrive faster than digests are computed, so only
    /// the newest state waits for the thread. Nodes may skip different marks, but all of them compute the last one.
    ///
    /// A panic stops `node`. The reference is weak, because a node that shuts down does not wait for the thread.
    pub(crate) fn compute(&self, seq: u64, state: Arc<State>, node: Weak<Shared>) {
        {
            let mut history = self.inner.lock();
            history.waiting = Some((seq, state));
            if history.has_thread {
                return;
            }
            history.has_thread = true;
        }

        let digests = self.clone();
        let work = move || {
            if let Err(panic) = catch_unwind(AssertUnwindSafe(|| digests.compute_waiting()))
                && let Some(shared) = node.upgrade()
            {
                report_panic(&shared, "state digest", &*panic);
            }
        };
        if let Err(error) = host::spawn_thread("state-digest", work) {
            tracing::warn!(%error, "cannot start a thread for the state digest; this digest is skipped");
            let mut history = self.inner.lock();
            history.waiting = None;
            history.has_thread = false;
        }
    }

    fn compute_waiting(&self) {
        while let Some((seq, state)) = self.take_waiting() {
            let digest = Ledger { state: State::clone(&state) }.state_digest();
            let mut history = self.inner.lock();
            history.digests.insert(seq, digest);
            while history.digests.len() > MAX_DIGESTS {
                history.digests.pop_first();
            }
        }
    }

    /// Returns the next state. If there is none, the thread must end, because the next mark starts another.
    fn take_waiting(&self) -> Option<(u64, Arc<State>)> {
        let mut history = self.inner.lock();
        history.has_thread = history.waiting.is_some();
        history.waiting.take()
    }

    /// Returns the digests with their positions, oldest first.
    #[must_use]
    pub(crate) fn digests(&self) -> Vec<(u64, Hash)> {
        self.inner.lock().digests.iter().map(|(&seq, &digest)| (seq, digest)).collect()
    }

    /// Compares this node's state with that of `node`, using the newest position for which both have a digest.
    pub(crate) fn compare(&self, node: u64, theirs: &[(u64, Hash)]) {
        let mut history = self.inner.lock();
        let newest_common = theirs.iter().rev().find(|(seq, _)| history.digests.contains_key(seq));
        let Some((seq, their_digest)) = newest_common else { return };

        if history.digests[seq] == *their_digest {
            history.differing.remove(&node);
        } else if history.differing.insert(node) {
            tracing::error!(
                "the state at record {seq} differs from that of node {node}; `quartermaster status` shows the next step"
            );
        }
    }

    /// Discards the results for nodes that are no longer members.
    pub(crate) fn keep(&self, is_member: impl Fn(u64) -> bool) {
        self.inner.lock().differing.retain(|&node| is_member(node));
    }

    /// Returns true if the state of `node` differs from this node's.
    #[must_use]
    pub(crate) fn differs_from(&self, node: u64) -> bool {
        self.inner.lock().differing.contains(&node)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_differs_from_its_digest_until_a_later_one_is_equal_or_it_is_removed() {
        let digests = StateDigests::default();
        digests.inner.lock().digests.extend([(10, [1; 32]), (20, [2; 32])]);
        digests.compare(2, &[(9, [9; 32]), (10, [1; 32])]);
        assert!(!digests.differs_from(2));
        digests.compare(2, &[(10, [2; 32])]);
        assert!(digests.differs_from(2));
        digests.compare(2, &[(10, [2; 32]), (20, [2; 32]), (30, [3; 32])]);
        assert!(!digests.differs_from(2));
        digests.compare(3, &[(20, [1; 32])]);
        digests.keep(|node| node == 3);
        assert!(digests.differs_from(3));
        digests.keep(|node| node == 2);
        assert!(!digests.differs_from(3));
    }
}
