//! The state that readers see: one immutable state at a time, which apply replaces.
//!
//! The parts of a state that change are copied if the state is still referenced. So no task keeps a reference while it
//! waits. If the same thread applies and answers requests, even the published reference is dropped during an update.

use std::sync::{Arc, PoisonError, RwLock, RwLockWriteGuard};
use std::time::{Duration, Instant};

use openraft::alias::{LogIdOf, StoredMembershipOf};
use quartermaster_core::domain::state::State;
use quartermaster_core::projection::usage::UsageHistory;
use tokio::sync::watch;

use crate::types::TypeConfig;

/// An immutable state with its position in the log.
#[derive(Debug, Clone, Default)]
pub(crate) struct FrozenState {
    /// The replicated state.
    pub state: Arc<State>,
    /// Usage by day and dimension.
    pub usage: Arc<UsageHistory>,
    /// The last log entry that is included.
    pub log: Option<LogIdOf<TypeConfig>>,
    /// The members as of that entry.
    pub membership: Arc<StoredMembershipOf<TypeConfig>>,
}

impl FrozenState {
    /// The index of the last included log entry; 0 for none, as no entry with content has this index.
    #[must_use]
    pub(crate) fn index(&self) -> u64 {
        self.log.as_ref().map_or(0, |log| log.index)
    }
}

/// Which threads read the state. This decides what happens to the newest state while apply changes it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Readers {
    /// Readers on other threads can always get it and never wait; the parts that change are copied.
    OtherThreads,
    /// It is changed in place, and readers on other threads wait. Those on the thread that applies never have to.
    SameThread,
}

/// The published state: apply replaces it, and readers take references to it.
pub(crate) struct PublishedState {
    newest: RwLock<Arc<FrozenState>>,
    readers: Readers,
    applied: watch::Sender<u64>,
    /// When this node last knew that the newest state was up to date with the cluster.
    fresh: RwLock<Instant>,
}

impl PublishedState {
    /// Begins with this state.
    #[must_use]
    pub(crate) fn new(first: FrozenState, readers: Readers) -> PublishedState {
        let applied = watch::Sender::new(first.index());
        PublishedState { newest: RwLock::new(Arc::new(first)), readers, applied, fresh: RwLock::new(Instant::now()) }
    }

    /// The newest state.
    #[must_use]
    pub(crate) fn newest(&self) -> Arc<FrozenState> {
        Arc::clone(&self.newest.read().unwrap_or_else(PoisonError::into_inner))
    }

    /// Begins an update of the newest state. Only a node that has failed drops it without [`StateUpdate::publish`], as
    /// there is no valid state then.
    pub(crate) fn begin_update(&self) -> StateUpdate<'_> {
        let held = match self.readers {
            Readers::OtherThreads => None,
            Readers::SameThread => {
                let mut held = self.newest.write().unwrap_or_else(PoisonError::into_inner);
                *held = Arc::default();
                Some(held)
            }
        };
        StateUpdate { published: self, held }
    }

    /// The log index that was applied last, and notice of its changes.
    #[must_use]
    pub(crate) fn applied(&self) -> watch::Receiver<u64> {
        self.applied.subscribe()
    }

    /// Whether all log entries up to `index` are included.
    #[must_use]
    pub(crate) fn has_applied(&self, index: u64) -> bool {
        *self.applied.borrow() >= index
    }

    /// Notes that the newest state was up to date at this instant.
    pub(crate) fn mark_fresh(&self, at: Instant) {
        let mut fresh = self.fresh.write().unwrap_or_else(PoisonError::into_inner);
        *fresh = at.max(*fresh);
    }

    /// How long ago this node last knew that it was up to date.
    #[must_use]
    pub(crate) fn age(&self) -> Duration {
        self.fresh.read().unwrap_or_else(PoisonError::into_inner).elapsed()
    }
}

/// An update of the published state that is in progress.
pub(crate) struct StateUpdate<'a> {
    published: &'a PublishedState,
    held: Option<RwLockWriteGuard<'a, Arc<FrozenState>>>,
}

impl StateUpdate<'_> {
    /// Publishes the new state, and wakes the tasks that wait for its index.
    pub(crate) fn publish(self, newer: Arc<FrozenState>) {
        let StateUpdate { published, held } = self;
        let index = newer.index();
        *held.unwrap_or_else(|| published.newest.write().unwrap_or_else(PoisonError::into_inner)) = newer;
        published.applied.send_replace(index);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seq: u64) -> Arc<FrozenState> {
        let mut published = FrozenState::default();
        Arc::make_mut(&mut published.state).heads.seq = seq;
        Arc::new(published)
    }

    fn seen(published: &PublishedState) -> u64 {
        published.newest().state.heads.seq
    }

    #[test]
    fn readers_apart_see_the_state_of_before_while_it_changes() {
        let published = PublishedState::new(FrozenState::clone(&at(1)), Readers::OtherThreads);
        let update = published.begin_update();
        assert_eq!(seen(&published), 1);
        update.publish(at(2));
        assert_eq!(seen(&published), 2);
    }

    #[test]
    fn on_the_same_thread_nothing_holds_a_state_that_changes() {
        let first = at(1);
        let published = PublishedState::new(FrozenState::clone(&first), Readers::SameThread);
        assert_eq!(Arc::strong_count(&first.state), 2);
        let update = published.begin_update();
        assert_eq!(Arc::strong_count(&first.state), 1);
        update.publish(at(2));
        assert_eq!(seen(&published), 2);
    }

    #[test]
    fn on_the_same_thread_nobody_sees_a_state_that_changes() {
        let published = PublishedState::new(FrozenState::clone(&at(1)), Readers::SameThread);
        let update = published.begin_update();
        assert!(published.newest.try_read().is_err(), "a reader of another thread waits");
        update.publish(at(2));
        assert_eq!(seen(&published), 2);
    }
}
