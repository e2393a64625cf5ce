//! The state that readers see: an immutable snapshot that the state machine replaces after each apply.
//!
//! The state is copy-on-write: parts that change are copied if they are still referenced. Tasks therefore must not
//! hold a reference while they wait. If one thread both applies entries and serves requests, even the published
//! reference is dropped during an update, so that nothing is copied.

use std::sync::Arc;
use std::time::Duration;

use openraft::alias::{LogIdOf, StoredMembershipOf};
use parking_lot::{RwLock, RwLockWriteGuard};
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::time::Moment;
use quartermaster_core::projection::usage::UsageHistory;
use tokio::sync::watch;
use tokio::time::Instant;

use super::view::View;
use crate::ignore;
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
    /// Returns the index of the last included log entry, or 0 if there is none. No batch is ever stored at index 0.
    #[must_use]
    pub(crate) fn index(&self) -> u64 {
        self.log.as_ref().map_or(0, |log| log.index)
    }
}

/// Specifies which threads read the state. This determines how the state machine updates it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Readers {
    /// Readers run on other threads and never block. The parts of the state that change are copied.
    OtherThreads,
    /// Readers run on the state machine's thread, so the state is updated in place. Other threads block during an
    /// update.
    SameThread,
}

/// The newest state, as it was published and as requests last saw it.
#[derive(Default)]
struct Newest {
    frozen: Arc<FrozenState>,
    /// The copy that the last view has advanced to its time, if the state was too old to be used as it is.
    advanced: Option<Arc<State>>,
}

/// The published state. The state machine replaces it, and readers take references to it.
pub(crate) struct PublishedState {
    newest: RwLock<Newest>,
    readers: Readers,
    applied: watch::Sender<u64>,
    /// The last time that this node's state was known to be up to date.
    fresh: RwLock<Instant>,
}

impl PublishedState {
    /// Publishes `first` as the initial state.
    #[must_use]
    pub(crate) fn new(first: FrozenState, readers: Readers) -> PublishedState {
        let applied = watch::Sender::new(first.index());
        let newest = RwLock::new(Newest { frozen: Arc::new(first), advanced: None });
        PublishedState { newest, readers, applied, fresh: RwLock::new(Instant::now()) }
    }

    /// Returns the newest state.
    #[must_use]
    pub(crate) fn newest(&self) -> Arc<FrozenState> {
        Arc::clone(&self.newest.read().frozen)
    }

    /// Returns a view of the newest state at the time `now`.
    ///
    /// While nothing is written, each view needs a copy of the state with another time. A copy updates the reference
    /// count of every collection, for which all request threads would compete, so the views of one millisecond share it.
    pub(crate) fn view(&self, now: Moment, age: Duration) -> View {
        let newest = self.newest.read();
        if let Some(state) = newest.advanced.as_ref().filter(|state| state.now == now) {
            return View { state: Arc::clone(state), usage: Arc::clone(&newest.frozen.usage), age };
        }

        let view = View::new(&newest.frozen, age);
        if view.is_current(now) {
            return view;
        }
        let frozen = Arc::clone(&newest.frozen);
        drop(newest);

        // The copy must not be kept if a newer state has been published in the meantime.
        let view = view.exactly_at(now);
        if let Some(mut newest) = self.newest.try_write()
            && Arc::ptr_eq(&newest.frozen, &frozen)
        {
            newest.advanced = Some(Arc::clone(&view.state));
        }
        view
    }

    /// Begins an update of the published state. The caller must finish it with [`StateUpdate::publish`], unless the
    /// node has failed and there is no valid state to publish.
    pub(crate) fn begin_update(&self) -> StateUpdate<'_> {
        let held = match self.readers {
            Readers::OtherThreads => None,
            Readers::SameThread => {
                let mut held = self.newest.write();
                // Drop the published references. No reader sees the placeholder while the lock is held.
                *held = Newest::default();
                Some(held)
            }
        };
        StateUpdate { published: self, held }
    }

    /// Subscribes to the index of the last applied log entry.
    #[must_use]
    pub(crate) fn applied(&self) -> watch::Receiver<u64> {
        self.applied.subscribe()
    }

    /// Waits until the published state includes a record after the position `seq`.
    pub(crate) async fn wait_for_record_after(&self, seq: u64) {
        ignore(self.applied().wait_for(|_| self.newest().state.heads.seq > seq).await);
    }

    /// Returns true if all log entries up to `index` have been applied.
    #[must_use]
    pub(crate) fn has_applied(&self, index: u64) -> bool {
        *self.applied.borrow() >= index
    }

    /// Records that the published state was up to date at the given instant.
    pub(crate) fn mark_fresh(&self, at: Instant) {
        let mut fresh = self.fresh.write();
        *fresh = at.max(*fresh);
    }

    /// Returns true if the state is known to have been up to date at some time after `instant`.
    #[must_use]
    pub(crate) fn was_fresh_after(&self, instant: Instant) -> bool {
        *self.fresh.read() > instant
    }

    /// Returns the time since the state was last known to be up to date.
    #[must_use]
    pub(crate) fn age(&self) -> Duration {
        self.fresh.read().elapsed()
    }
}

/// An update of the published state that is in progress.
pub(crate) struct StateUpdate<'a> {
    published: &'a PublishedState,
    /// With [`Readers::SameThread`], the lock that keeps readers out while no state is published.
    held: Option<RwLockWriteGuard<'a, Newest>>,
}

impl StateUpdate<'_> {
    /// Publishes the new state, and wakes the tasks that are waiting for its index.
    pub(crate) fn publish(self, newer: Arc<FrozenState>) {
        let StateUpdate { published, held } = self;
        let index = newer.index();
        let newer = Newest { frozen: newer, advanced: None };
        let older = std::mem::replace(&mut *held.unwrap_or_else(|| published.newest.write()), newer);
        published.applied.send_replace(index);

        // This frees everything that the update has copied, which readers need not wait for.
        drop(older);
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
    fn other_threads_see_the_old_state_during_an_update() {
        let published = PublishedState::new(FrozenState::clone(&at(1)), Readers::OtherThreads);
        let update = published.begin_update();
        assert_eq!(seen(&published), 1);
        update.publish(at(2));
        assert_eq!(seen(&published), 2);
    }

    #[test]
    fn same_thread_updates_drop_the_published_reference() {
        let first = at(1);
        let published = PublishedState::new(FrozenState::clone(&first), Readers::SameThread);
        assert_eq!(Arc::strong_count(&first.state), 2);
        let update = published.begin_update();
        assert_eq!(Arc::strong_count(&first.state), 1);
        update.publish(at(2));
        assert_eq!(seen(&published), 2);
    }

    #[test]
    fn views_share_an_advanced_state_until_the_time_or_the_state_changes() {
        for readers in [Readers::OtherThreads, Readers::SameThread] {
            let published = PublishedState::new(FrozenState::clone(&at(1)), readers);
            let state_at = |now| published.view(Moment(now), Duration::ZERO).state;
            let first = state_at(5_000);
            assert!(Arc::ptr_eq(&first, &state_at(5_000)));
            assert_eq!([5_001, 4_000, 1_001, 1_000, 0].map(|now| state_at(now).now.0), [5_001, 4_000, 1_001, 0, 0]);

            let before = Arc::downgrade(&state_at(6_000));
            published.begin_update().publish(at(2));
            assert_eq!((state_at(6_000).heads.seq, before.strong_count()), (2, 0));
        }
    }

    #[test]
    fn same_thread_updates_block_readers() {
        let published = PublishedState::new(FrozenState::clone(&at(1)), Readers::SameThread);
        let update = published.begin_update();
        assert!(published.newest.try_read().is_none(), "a reader of another thread waits");
        update.publish(at(2));
        assert_eq!(seen(&published), 2);
    }
}
