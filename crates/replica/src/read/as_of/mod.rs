//! As-of queries: rebuilds an earlier state from the nearest checkpoint and the journal records after it.
//!
//! A node runs one such query at a time. It caches the last rebuilt state for a while, because queries for the same
//! moment usually arrive together.
//!
//! With data from a release before 0.6, queries on one node may not reach the start of the oldest retained day,
//! although those on another node do.

mod archive;
mod rebuild;
mod timeline;

use std::sync::{Arc, Weak};
use std::time::Duration;

pub(crate) use archive::Archive;
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::time::{Moment, Stamp};
use quartermaster_system::zone::zone_or_utc;
use rebuild::RebuiltStates;
use timeline::Timeline;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

use crate::apply::journal::JournalError;
use crate::apply::state::AppliedState;
use crate::cluster::calendar::next_calendar;
use crate::{Replica, Unavailable, View, host};

/// Timeout for a query, including the time spent in the queue. Replay progress is kept, so a retry resumes where the
/// previous attempt stopped.
const TIMEOUT: Duration = Duration::from_secs(60);
/// Minimum time that a rebuilt state stays cached after its last use.
const KEPT_FOR: Duration = Duration::from_secs(60);
/// Maximum number of distinct past states that readers may hold. A streamed list response holds a state until the
/// client has read the whole response.
pub(crate) const MAX_HELD_STATES: usize = 2;
/// Interval at which a waiting query checks whether a reader has released its state.
const POLL: Duration = Duration::from_millis(10);

/// A point in the past.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum When {
    /// Right after this record.
    Record(u64),
    /// At this cluster time, after all records with that timestamp.
    Time(Moment),
}

/// The part of the state that a reader needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scope {
    /// The whole state.
    Everything,
    /// Only licenses, seats, accounts and settings, which is faster when there are many slaves. Slaves, usage, warnings
    /// and the journal digest are inaccurate in such a state and must not be shown.
    WithoutUsage,
}

/// An as-of query.
#[derive(Debug, Clone, Copy)]
pub struct Query {
    when: When,
    scope: Scope,
    /// The newest record that the reader may see.
    last: u64,
    /// Number of times that cluster time had been set manually as of record `last`.
    times_set: u32,
}

impl Query {
    /// Creates a query for a reader who sees the state `current`. `when` must not be later than that state.
    #[must_use]
    pub const fn new(current: &State, when: When, scope: Scope) -> Query {
        Query { when, scope, last: current.heads.seq, times_set: current.times_set }
    }
}

/// A record and its time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Point {
    /// The record's position.
    pub seq: u64,
    /// Cluster time right after the record.
    pub time: Moment,
}

/// An error from an as-of query.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AsOfError {
    /// The requested point is older than the history that this node keeps.
    Forgotten {
        /// The earliest point that is still available.
        kept_from: Point,
    },
    /// The requested point lies in the gap between a backup and the cluster's restore from that backup.
    Lost {
        /// The backup's last record.
        last_saved: u64,
        /// The earliest point after the restore.
        kept_from: Point,
    },
    /// This node cannot serve the query right now.
    Unavailable(Unavailable),
}

impl AsOfError {
    fn failed(cause: impl std::fmt::Display) -> AsOfError {
        AsOfError::Unavailable(Unavailable::Internal(format!("cannot read the earlier state: {cause}")))
    }
}

impl From<JournalError> for AsOfError {
    fn from(error: JournalError) -> AsOfError {
        AsOfError::failed(error)
    }
}

/// Runs as-of queries one at a time, in order of arrival.
#[derive(Default)]
pub(crate) struct AsOf(Arc<Mutex<Cache>>);

/// Results kept from earlier queries.
#[derive(Default)]
pub(crate) struct Cache {
    timeline: Timeline,
    rebuilt: RebuiltStates,
    last_used: Option<Instant>,
    /// The states that were handed out to readers.
    lent: Vec<(When, Weak<State>)>,
}

impl AsOf {
    /// Waits for earlier queries, then runs this one. Dropping the future cancels the work.
    async fn view(&self, archive: Arc<impl Archive>, query: Query) -> Result<View, AsOfError> {
        let mut cache = Arc::clone(&self.0).lock_owned().await;
        while cache.other_moments_held(query.when) >= MAX_HELD_STATES {
            sleep(POLL).await;
        }

        let abandoned = CancellationToken::new();
        let _on_drop = abandoned.clone().drop_guard();
        let work = move || {
            let answer = cache.answer(&*archive, query, &abandoned);
            cache.last_used = Some(Instant::now());
            answer
        };
        host::spawn_blocking(work).await.map_err(AsOfError::failed)?
    }

    /// Frees the rebuilt states if they have not been used recently. This can block if they are large.
    pub(crate) fn free_unused(&self) {
        if let Ok(mut cache) = self.0.try_lock()
            && cache.last_used.is_some_and(|used| used.elapsed() >= KEPT_FOR)
        {
            cache.rebuilt = RebuiltStates::default();
        }
    }
}

impl Cache {
    /// Returns the number of past states that readers still hold, apart from the one that a query for `when` would
    /// share.
    pub(crate) fn other_moments_held(&mut self, when: When) -> usize {
        self.lent.retain(|(_, state)| state.strong_count() > 0);

        // Consecutive queries for the same moment share their memory, so they count as one state.
        let held = self.lent.chunk_by(|(earlier, _), (later, _)| earlier == later).count();
        let shares_last = self.lent.last().is_some_and(|(last, _)| *last == when);
        held - usize::from(shares_last)
    }

    /// Rebuilds the state that `query` asks for. This function blocks.
    pub(crate) fn answer(
        &mut self,
        archive: &impl Archive,
        query: Query,
        abandoned: &CancellationToken,
    ) -> Result<View, AsOfError> {
        let point = self.timeline.find(archive, query)?;
        let rebuilt = self.rebuilt.up_to(archive, point.seq, query.scope, abandoned)?;
        let AppliedState { mut ledger, mut usage } = rebuilt.clone();

        if let When::Time(at) = query.when {
            // If `at` falls into an outage, days may have ended and licenses expired since the last record before it.
            // Advance the rebuilt state to `at`, so that it includes those changes.
            let zone = zone_or_utc(&ledger.state.settings.zone);
            let calendar = next_calendar(&ledger.state, &zone, at).unwrap_or(ledger.state.calendar);
            let stamp = Stamp { at, calendar, times_set: ledger.state.times_set, after_outage: false };
            ledger.look_ahead(&stamp, |state, applied| {
                usage.fold([&applied.record]);
                usage.read_counters(&applied.record, state);
            });
        }

        let state = Arc::new(State { now: point.time, ..ledger.state });
        self.lent.push((query.when, Arc::downgrade(&state)));
        Ok(View { state, usage: Arc::new(usage), age: Duration::ZERO })
    }
}

impl Replica {
    /// Returns an earlier state, rebuilt from this node's own files. No quorum is needed.
    ///
    /// # Errors
    /// Fails if that state is no longer kept, the files cannot be read, or the query times out.
    pub async fn as_of(&self, query: Query) -> Result<View, AsOfError> {
        let answer = match self {
            Replica::InMemory(in_memory) => timeout(TIMEOUT, in_memory.as_of.view(Arc::clone(in_memory), query)).await,
            Replica::Cluster(cluster) => {
                let shared = cluster.readable().map_err(AsOfError::Unavailable)?;
                timeout(TIMEOUT, shared.as_of.view(Arc::clone(&shared.storage.journal), query)).await
            }
        };
        answer.unwrap_or(Err(AsOfError::Unavailable(Unavailable::Busy)))
    }
}
