//! The openraft state machine: applies log entries in order, publishes the new state and wakes the waiting callers.
//!
//! The ledger decides each intent of an entry, which produces a journal record. The results of several entries are
//! collected and then *published* together: the records enter the journal, and readers get an immutable copy of the new
//! state.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::{io, thread};

use futures_util::{Stream, TryStreamExt};
use openraft::alias::{EntryOf, LogIdOf, SnapshotMetaOf, SnapshotOf, StoredMembershipOf};
use openraft::storage::{EntryResponder, RaftStateMachine};
use openraft::{EntryPayload, OptionalSend};
use quartermaster_core::codec::Malformed;
use quartermaster_core::domain::command::Intent;
use quartermaster_core::domain::engine::ledger::AppliedRecord;
use quartermaster_core::domain::engine::record::{Outcome, Record, StoredRecord};
use quartermaster_core::domain::event::Event;
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::time::{Day, Stamp};
use tokio::time::Instant;

use super::journal::Position;
use super::snapshot::{self, Builder};
use super::state::AppliedState;
use crate::node::shared::Shared;
use crate::read::published_state::{FrozenState, StateUpdate};
use crate::read::queue_watch::Departures;
use crate::types::{Batch, Phase, SnapshotFiles, TypeConfig};
use crate::write::pending::PendingProposals;
use crate::{host, metrics};

/// When applying many entries, the state is published after this many records, so that responses are not delayed.
const PUBLISH_AFTER_RECORDS: usize = 4_096;
/// When applying many entries, the state is also published after this many bytes. One record may hold thousands of
/// reports, and a node that is catching up must not keep its leader waiting for all of them.
const PUBLISH_AFTER_BYTES: usize = 512 << 10;
/// Maximum number of closed days whose end positions are remembered. This exceeds any retention period.
const MAX_CLOSED_DAYS: usize = 4_000;

/// The state machine. It is the only writer of the replicated state.
pub(crate) struct Machine {
    shared: Arc<Shared>,
    applied_state: AppliedState,
    position: Position,
}

/// Published results that this node's callers are still waiting for.
struct Replies {
    own_records: Vec<Record>,
    published: Arc<FrozenState>,
}

/// Results of applied entries that have not been published yet.
#[derive(Default)]
struct PendingOutput {
    rows: Vec<StoredRecord>,
    own_records: Vec<Record>,
    /// The position of an [`Event::StateMarked`] in the entry that is being applied. That event asks every node to
    /// compute a digest of its state.
    mark_seq: Option<u64>,
    /// The position of the last [`Event::StateMarked`], and the state after the log entry that contains it. All nodes
    /// compare their digests of this state.
    marked_state: Option<(u64, Arc<State>)>,
    /// The state after each record that closed a day.
    day_starts: Vec<FrozenState>,
    log_bytes: u64,
    /// True if the settings, and therefore possibly the time zone, have changed.
    settings_changed: bool,
    /// The jobs that may have left a seat queue, and whose waiting requests must be woken.
    departures: Departures,
}

impl PendingOutput {
    /// Keeps the parts of a record that are needed for publishing and drops the rest.
    fn add(&mut self, applied: AppliedRecord, waiters: &PendingProposals, days: &mut Arc<Vec<(Day, u64)>>) {
        let AppliedRecord { record, stored } = applied;
        self.rows.push(stored);

        if let Outcome::Done(events) = &record.outcome {
            for event in events {
                self.observe(event, record.seq, days);
            }
        }

        // Every node produces every record, but only the node that received the request has a caller to wake.
        if waiters.is_own(&record.intent) {
            self.own_records.push(record);
        }
    }

    /// Handles the events that concern the replica itself.
    fn observe(&mut self, event: &Event, seq: u64, days: &mut Arc<Vec<(Day, u64)>>) {
        if let Event::DayClosed(closed) = event {
            let days = Arc::make_mut(days);
            days.push((closed.day, seq));
            days.drain(..days.len().saturating_sub(MAX_CLOSED_DAYS));
        }
        if matches!(event, Event::StateMarked) {
            self.mark_seq = Some(seq);
        }
        self.settings_changed |= matches!(event, Event::SettingsChanged { .. });
        self.departures.add(event);
    }
}

impl Machine {
    /// Returns a state machine that continues from the loaded state.
    #[must_use]
    pub(crate) fn new(shared: Arc<Shared>, applied_state: AppliedState, position: Position) -> Machine {
        Machine { shared, applied_state, position }
    }

    /// Replaces the state with that of an installed snapshot.
    pub(crate) fn restart_from(&mut self, loaded: AppliedState, position: Position) {
        let published = Arc::new(loaded.publish(&position));
        self.applied_state = loaded;
        self.position = position;

        self.shared.clock.observe(&published.state);
        self.shared.published.begin_update().publish(published);
        self.shared.queue_watch.wake(&Departures::ANY);
    }

    fn apply_entry(&mut self, entry: EntryOf<TypeConfig>, unpublished: &mut PendingOutput) -> io::Result<()> {
        match entry.payload {
            EntryPayload::Blank => {}
            EntryPayload::Normal(batch) => self.apply_batch(&batch, entry.log_id, unpublished)?,
            EntryPayload::Membership(membership) => {
                let membership = StoredMembershipOf::<TypeConfig>::new(Some(entry.log_id), membership);
                self.shared.members_changed(&membership);
                self.position.membership = Arc::new(membership);
            }
        }

        self.position.log = Some(entry.log_id);
        Ok(())
    }

    fn apply_batch(
        &mut self,
        batch: &Batch,
        log_id: LogIdOf<TypeConfig>,
        unpublished: &mut PendingOutput,
    ) -> io::Result<()> {
        unpublished.log_bytes += batch.0.len() as u64;
        let opened = quartermaster_core::domain::stored::batch::open_batch(&batch.0).map_err(EntryError::Malformed);
        let decided = opened.and_then(|(stamp, intents)| self.apply_intents(&stamp, intents, unpublished));
        decided.map_err(|reason| self.fatal(&format!("log entry {}: {reason}", log_id.index)))?;

        self.position.seq = self.applied_state.ledger.state.heads.seq;
        if let Some(seq) = unpublished.mark_seq.take() {
            // The state is copied here instead of when it is published, because nodes publish after different entries.
            unpublished.marked_state = Some((seq, Arc::new(self.applied_state.ledger.state.clone())));
        }
        Ok(())
    }

    /// Decides the outcome of each intent and applies the resulting records.
    fn apply_intents(
        &mut self,
        stamp: &Stamp,
        intents: impl Iterator<Item = Result<Intent, Malformed>>,
        unpublished: &mut PendingOutput,
    ) -> Result<(), EntryError> {
        let Machine { shared, applied_state: state, position } = self;

        // Intents are decoded as the ledger consumes them, so a decoding error can only be returned afterwards.
        let mut result = Ok(());
        let intents = intents.map_while(|intent| match intent {
            Ok(intent) => Some(intent),
            Err(error) => {
                result = Err(EntryError::Malformed(error));
                None
            }
        });

        // A panic in a rule would recur on every node and after every restart, so report the entry and stop.
        let mut day_starts = catch_unwind(AssertUnwindSafe(|| {
            state.apply(stamp, intents, |applied| unpublished.add(applied, &shared.waiters, &mut position.days))
        }))
        .map_err(|_panic| EntryError::Panic)?;
        unpublished.day_starts.append(&mut day_starts);
        result
    }

    /// Applies entries until it is time to publish, then publishes the new state.
    fn apply_until_publish(
        &mut self,
        entries: &mut impl Iterator<Item = EntryResponder<TypeConfig>>,
    ) -> io::Result<Replies> {
        let shared = Arc::clone(&self.shared);
        // Yield to threads that were just woken: they may be queued on this CPU core even if another core is idle.
        host::yield_thread();

        let update = shared.published.begin_update();
        let mut unpublished = PendingOutput::default();
        let mut responders = Vec::new();
        for (entry, responder) in entries {
            self.apply_entry(entry, &mut unpublished)?;
            if let Some(responder) = responder {
                responders.push(responder);
            }
            if unpublished.rows.len() >= PUBLISH_AFTER_RECORDS {
                break;
            }
        }

        let replies = self.publish(unpublished, update);
        for responder in responders {
            responder.send(());
        }
        Ok(replies)
    }

    fn publish(&self, unpublished: PendingOutput, update: StateUpdate<'_>) -> Replies {
        let PendingOutput {
            rows, own_records, marked_state, day_starts, log_bytes, settings_changed, departures, ..
        } = unpublished;
        let published = Arc::new(self.applied_state.publish(&self.position));
        self.shared.clock.observe(&published.state);
        self.shared.outages.committed();
        self.shared.counters.applied(rows.len(), published.index(), log_bytes);

        // Append to the journal and publish before waking the callers, so that each caller can read its own write.
        self.shared.storage.journal.append(rows, self.position.clone(), published.state.rules);
        self.shared.storage.flusher.save_day_starts(day_starts);
        update.publish(Arc::clone(&published));
        self.shared.queue_watch.wake(&departures);

        if settings_changed {
            // Propose an empty batch, so that its stamp records the end of the current day in the new time zone.
            self.shared.proposals.tick();
        }
        if let Some((seq, state)) = marked_state {
            self.shared.state_digests.compute(seq, state, Arc::downgrade(&self.shared));
        }
        Replies { own_records, published }
    }

    async fn store_rules(&self) -> io::Result<()> {
        let journal = Arc::clone(&self.shared.storage.journal);
        host::file_io(move || journal.rules.store()).await.map_err(|error| self.fatal(&error.to_string()))
    }

    fn fatal(&self, reason: &str) -> io::Error {
        let reason =
            format!("{reason}; stopping this node, because its state would diverge from that of the other nodes");
        self.shared.fail(&reason);
        io::Error::new(io::ErrorKind::InvalidData, reason)
    }
}

impl Drop for Machine {
    fn drop(&mut self) {
        // openraft notices the end of this task only when it next has entries to apply.
        if thread::panicking() {
            self.shared.fail("the state machine task panicked; see the log for the cause");
        }
    }
}

/// An error while applying a log entry. This is fatal for the node.
#[derive(Debug, thiserror::Error)]
enum EntryError {
    #[error("cannot decode the entry: {0}; if other nodes run a newer version, upgrade this node too")]
    Malformed(Malformed),
    #[error("a rule panicked")]
    Panic,
}

/// Reads the next entries, up to about `PUBLISH_AFTER_BYTES`. Returns an empty list at the end of the stream.
async fn next_entries<Strm>(entries: &mut Strm) -> io::Result<Vec<EntryResponder<TypeConfig>>>
where
    Strm: Stream<Item = Result<EntryResponder<TypeConfig>, io::Error>> + Unpin,
{
    let mut chunk = Vec::new();
    let mut bytes = 0;
    while bytes < PUBLISH_AFTER_BYTES
        && let Some(next) = entries.try_next().await?
    {
        if let EntryPayload::Normal(batch) = &next.0.payload {
            bytes += batch.0.len();
        }
        chunk.push(next);
    }
    Ok(chunk)
}

impl RaftStateMachine<TypeConfig> for Machine {
    type SnapshotData = SnapshotFiles;
    type SnapshotBuilder = Builder;

    async fn applied_state(
        &mut self,
    ) -> Result<(Option<LogIdOf<TypeConfig>>, StoredMembershipOf<TypeConfig>), io::Error> {
        Ok((self.position.log, StoredMembershipOf::<TypeConfig>::clone(&self.position.membership)))
    }

    async fn apply<Strm>(&mut self, mut entries: Strm) -> Result<(), io::Error>
    where
        Strm: Stream<Item = Result<EntryResponder<TypeConfig>, io::Error>> + Unpin + OptionalSend,
    {
        let started = Instant::now();
        let seq_before = self.position.seq;

        let mut has_published = false;
        loop {
            let mut chunk = next_entries(&mut entries).await?.into_iter();
            if chunk.len() == 0 {
                break;
            }

            while chunk.len() > 0 {
                if has_published {
                    // Let the callers that were just woken run before more entries are applied.
                    tokio::task::yield_now().await;
                }
                let rules = self.applied_state.ledger.state.rules;
                let Replies { own_records, published } = self.apply_until_publish(&mut chunk)?;
                if published.state.rules != rules {
                    // These entries upgraded the rules. Record that on disk before any caller is told, so that an older
                    // binary refuses to start on this data.
                    self.store_rules().await?;
                }
                self.shared.waiters.complete(own_records, &published);
                has_published = true;
            }
        }

        let counters = &self.shared.counters;
        counters.apply_duration.record(started.elapsed());
        counters.apply_batch.record(metrics::value(self.position.seq - seq_before));
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Builder {
        Builder::new(Arc::clone(&self.shared))
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMetaOf<TypeConfig>,
        snapshot: SnapshotFiles,
    ) -> Result<(), io::Error> {
        let shared = Arc::clone(&self.shared);
        let was_serving = shared.phase.send_if_modified(|phase| {
            let serves = phase.serves();
            if serves {
                *phase = Phase::CatchingUp;
            }
            serves
        });

        let wanted = meta.clone();
        let installed =
            host::spawn_blocking(move || snapshot::install(&shared.storage, &shared.published, &wanted, &snapshot));
        let (loaded, position) = installed.await.map_err(io::Error::other)?.map_err(io::Error::other)?;

        self.shared.members_changed(&position.membership);
        self.restart_from(loaded, position);
        // The snapshot may have skipped the entries that this node's callers are waiting for.
        self.shared.propose_again();

        if was_serving {
            self.shared.phase.send_if_modified(|phase| {
                let is_catching_up = *phase == Phase::CatchingUp;
                if is_catching_up {
                    *phase = Phase::Serving;
                }
                is_catching_up
            });
        }
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<SnapshotOf<TypeConfig, SnapshotFiles>>, io::Error> {
        snapshot::for_peer(&self.shared).await
    }
}
