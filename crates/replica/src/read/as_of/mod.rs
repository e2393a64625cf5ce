//! The state as of an earlier record: the newest checkpoint up to it, and the journal's records from there.
//!
//! A node answers one such question at a time. It keeps what it rebuilt last for a while, because questions about the
//! same moment come in a row.

mod archive;
mod rebuild;
mod timeline;

use std::sync::{Arc, Weak};
use std::time::Duration;

pub(crate) use archive::Archive;
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::time::{Moment, Stamp};
use rebuild::Rebuilt;
use timeline::Timeline;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

use crate::apply::journal::Unreadable;
use crate::apply::state::AppliedState;
use crate::{Replica, Unavailable, View, next_calendar};

/// How long a question may wait and work. What was replayed until then is kept, so the same question continues there.
const TIMEOUT: Duration = Duration::from_secs(60);
/// How long a rebuilt state is kept at least after its last use.
const KEPT_FOR: Duration = Duration::from_secs(60);
/// Of how many moments readers may hold the state at once. A streamed list holds it until its client has read it.
pub(crate) const HELD_STATES: usize = 2;
/// How often a question looks whether a reader has finished.
const POLL: Duration = Duration::from_millis(10);

/// A point of the past.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum When {
    /// Right after this record.
    Record(u64),
    /// At this cluster time, after all its records.
    Time(Moment),
}

/// How much of the state a reader needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scope {
    /// All of it.
    Everything,
    /// Licenses, seats, accounts and settings only, which is quicker the more slaves there are. Slaves, used bytes,
    /// warnings and the journal's digest are wrong in such a state, and must not be shown.
    WithoutUsage,
}

/// A question about the past.
#[derive(Debug, Clone, Copy)]
pub struct Query {
    when: When,
    scope: Scope,
    /// The newest record that the reader may see.
    last: u64,
    /// How often cluster time was set up to that record.
    times_set: u32,
}

impl Query {
    /// A question of a reader whose present is `today`. `when` must not be later.
    #[must_use]
    pub const fn new(today: &State, when: When, scope: Scope) -> Query {
        Query { when, scope, last: today.heads.seq, times_set: today.times_set }
    }
}

/// A record and its time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Point {
    /// The record's position.
    pub seq: u64,
    /// Cluster time right after it.
    pub time: Moment,
}

/// Why there is no state of that moment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AsOfError {
    /// It is earlier than what this node keeps.
    Forgotten {
        /// The earliest state that is left.
        kept_from: Point,
    },
    /// It lies between a backup and the cluster that was restored from it.
    Lost {
        /// The backup's last record.
        last_saved: u64,
        /// The restored cluster's beginning.
        kept_from: Point,
    },
    /// This node cannot answer now.
    Unavailable(Unavailable),
}

impl AsOfError {
    fn failed(why: impl std::fmt::Display) -> AsOfError {
        AsOfError::Unavailable(Unavailable::NotServing(format!("the past cannot be read: {why}")))
    }
}

impl From<Unreadable> for AsOfError {
    fn from(error: Unreadable) -> AsOfError {
        AsOfError::failed(error)
    }
}

/// Gives questions their turns, in the order in which they came.
#[derive(Default)]
pub(crate) struct AsOf(Arc<Mutex<Cache>>);

/// What earlier questions left.
#[derive(Default)]
pub(crate) struct Cache {
    timeline: Timeline,
    rebuilt: Rebuilt,
    used: Option<Instant>,
    /// The states that readers got.
    lent: Vec<(When, Weak<State>)>,
}

impl AsOf {
    /// Waits for its turn and answers. The work ends when this future is dropped.
    async fn view(&self, archive: Arc<impl Archive>, query: Query) -> Result<View, AsOfError> {
        let mut cache = Arc::clone(&self.0).lock_owned().await;
        while cache.other_moments_held(query.when) >= HELD_STATES {
            sleep(POLL).await;
        }
        let abandoned = CancellationToken::new();
        let _on_drop = abandoned.clone().drop_guard();
        let work = move || {
            let answer = cache.answer(&*archive, query, &abandoned);
            cache.used = Some(Instant::now());
            answer
        };
        tokio::task::spawn_blocking(work).await.map_err(AsOfError::failed)?
    }

    /// Frees states that nobody has asked for lately. Blocks while a large one is freed.
    pub(crate) fn free_unused(&self) {
        if let Ok(mut cache) = self.0.try_lock()
            && cache.used.is_some_and(|used| used.elapsed() >= KEPT_FOR)
        {
            cache.rebuilt = Rebuilt::default();
        }
    }
}

impl Cache {
    pub(crate) fn other_moments_held(&mut self, when: When) -> usize {
        self.lent.retain(|(_, state)| state.strong_count() > 0);
        let runs = self.lent.chunk_by(|one, next| one.0 == next.0).count();
        runs - usize::from(self.lent.last().is_some_and(|(last, _)| *last == when))
    }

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
            // During an outage, days and licenses ended without a record.
            let calendar = next_calendar(&ledger.state, at).unwrap_or(ledger.state.calendar);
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
    /// The state as it was, from this node's own files. It needs no quorum.
    ///
    /// # Errors
    /// When that state is no longer kept, the files cannot be read, or it takes too long.
    pub async fn as_of(&self, query: Query) -> Result<View, AsOfError> {
        let answer = match self {
            Replica::InMemory(in_memory) => timeout(TIMEOUT, in_memory.as_of.view(Arc::clone(in_memory), query)).await,
            Replica::Cluster(cluster) => {
                let shared = cluster.readable().map_err(AsOfError::Unavailable)?;
                timeout(TIMEOUT, shared.as_of.view(Arc::clone(&shared.journal), query)).await
            }
        };
        answer.unwrap_or(Err(AsOfError::Unavailable(Unavailable::Busy)))
    }
}
