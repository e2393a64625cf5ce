//! The applied state, which consists of the ledger and its projections. They are updated, checkpointed and loaded
//! together.
//!
//! The ledger holds the replicated state, and turns each intent into a journal record. The *projections* are usage
//! totals that are derived from those records. A checkpoint saves both as a series of chunks, each of which begins with
//! a tag byte. Loading reads a checkpoint and replays the later records.
//!
//! For speed, usage is first collected in `Sums`, and added to the projections once for many records.

use std::sync::Arc;

use quartermaster_core::codec;
use quartermaster_core::codec::Malformed;
use quartermaster_core::domain::command::Intent;
use quartermaster_core::domain::engine::ledger::{AppliedRecord, Ledger};
use quartermaster_core::domain::engine::record::{Outcome, Record, StoredRecord};
use quartermaster_core::domain::event::Event;
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::stored::checkpoint::{Loader, encode_chunks, is_about_slaves};
use quartermaster_core::domain::time::Stamp;
use quartermaster_core::domain::usage::squash;
use quartermaster_core::projection::usage::{Sums, UsageHistory};

use super::journal::{POSITION_KEY, Position, stored};
use crate::read::as_of::Scope;
use crate::read::published_state::FrozenState;
use crate::store::{Checkpoint, REPLACE, StateDb, StoreError};

/// The tag for checkpoint chunks that hold the state.
const STATE: u8 = 0;
/// The tag for chunks that hold the usage projection.
const USAGE: u8 = 1;
/// The tag for chunks that hold usage by slave. Version 0.1 cannot read them, so they are only written under rules
/// version 6 or later.
const SLAVES: u8 = 2;
/// The tag for chunks that hold usage by hour, which is tracked since rules version 6.
const HOURS: u8 = 3;
/// The tag for chunks that hold recent usage by pool, which is tracked since rules version 7.
const POOL_HOURS: u8 = 4;
/// The tag for chunks that hold each pool's usage by sourcetype and slave, which is tracked since rules version 7.
const POOLS: u8 = 5;
/// The tag for chunks that hold the usage by index of days older than the retention period (since rules version 9).
const INDEXES: u8 = 6;
/// The format of the projection in a checkpoint.
const USAGE_FORMAT: u8 = 1;
/// The size of the projection's chunks in bytes.
const CHUNK_BYTES: usize = 1 << 20;
/// Maximum number of rows read at a time during a replay.
const ROWS_AT_A_TIME: usize = 4_096;
/// Maximum bytes read at a time during a replay.
const ROW_BYTES_AT_A_TIME: usize = 8 << 20;

/// The ledger and its projections, which always change together.
#[derive(Clone, Default)]
pub(crate) struct AppliedState {
    /// The replicated state and the rules that update it.
    pub ledger: Ledger,
    /// Usage by day and dimension.
    pub usage: UsageHistory,
}

/// The state that was loaded from a database.
#[derive(Default)]
pub(crate) struct LoadedState {
    pub applied_state: AppliedState,
    /// The position at which the database ends.
    pub position: Position,
    /// The number of rows that were replayed after the checkpoint.
    pub replayed: u64,
}

/// An error while loading the state from a database.
#[derive(Debug, thiserror::Error)]
pub(crate) enum LoadError {
    /// A database error.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The data is damaged, and the node must be replaced.
    #[error("{0}; {replace}", replace = REPLACE)]
    Damaged(String),
    /// The rules version of a snapshot cannot be stored.
    #[error(transparent)]
    RulesMark(std::io::Error),
}

/// An error while replaying a journal row.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ReplayError {
    #[error("row {0} of the journal {1}")]
    Malformed(u64, Malformed),
    #[error("row {0} of the journal does not continue the hash chain")]
    BrokenChain(u64),
}

impl AppliedState {
    /// Decides the outcome of each intent and applies the resulting records, like [`Ledger::apply`]. Returns the state
    /// after each record that closed a day.
    pub(crate) fn apply(
        &mut self,
        stamp: &Stamp,
        intents: impl IntoIterator<Item = Intent>,
        mut on_applied: impl FnMut(AppliedRecord),
    ) -> Vec<FrozenState> {
        let AppliedState { ledger, usage } = self;
        let mut sums = Sums::default();
        let mut day_starts = Vec::new();

        ledger.apply(stamp, intents, |state, applied, counted| {
            usage.fold_record(&applied.record, counted, &mut sums);
            usage.read_counters(&applied.record, state);
            if closes_day(&applied.record) {
                usage.add(&mut sums);
                day_starts.push(day_start(state, usage));
            }
            on_applied(applied);
        });
        usage.add(&mut sums);
        day_starts
    }

    /// Returns an immutable copy for readers.
    #[must_use]
    pub(crate) fn publish(&self, position: &Position) -> FrozenState {
        // These clones are cheap, because the large collections share their contents until they are modified.
        FrozenState {
            state: Arc::new(self.ledger.state.clone()),
            usage: Arc::new(self.usage.clone()),
            log: position.log,
            membership: Arc::clone(&position.membership),
        }
    }

    /// Applies a stored row, and verifies that it continues the journal's chain.
    pub(crate) fn replay_row(&mut self, row: crate::store::StoredRow) -> Result<(), LoadError> {
        let stored = stored(row).map_err(|error| LoadError::Damaged(error.to_string()))?;
        self.replay(&[stored], Scope::Everything).map_err(|error| LoadError::Damaged(error.to_string()))
    }

    /// Applies stored records. With [`Scope::Everything`], verifies that they continue the journal's chain.
    pub(crate) fn replay(&mut self, records: &[StoredRecord], scope: Scope) -> Result<(), ReplayError> {
        let mut sums = Sums::default();
        for stored in records {
            let malformed = |error| ReplayError::Malformed(stored.seq, error);
            match scope {
                Scope::Everything => self.replay_one(stored, &mut sums)?,
                Scope::WithoutUsage => self.ledger.replay_without_usage(stored).map_err(malformed)?,
            }
        }
        self.usage.add(&mut sums);
        Ok(())
    }

    fn replay_one(&mut self, stored: &StoredRecord, sums: &mut Sums) -> Result<(), ReplayError> {
        let malformed = |error| ReplayError::Malformed(stored.seq, error);
        let record = Record::decode(&stored.bytes).map_err(malformed)?;
        let mut reports = record.outcome.reports();
        let replayed = self.ledger.replay_decoded(&record, &reports, stored.bytes.clone());
        if replayed.map_err(malformed)? != *stored {
            return Err(ReplayError::BrokenChain(stored.seq));
        }

        // The record may hold the reports as they were sent. `squash` removes the host and source from those with too
        // many distinct rows, as happened when the record was first applied.
        squash(&mut reports, self.ledger.state.settings.squash_threshold);
        self.usage.fold_record(&record, &reports, sums);
        self.usage.read_counters(&record, &self.ledger.state);
        Ok(())
    }
}

fn closes_day(record: &Record) -> bool {
    let Outcome::Done(events) = &record.outcome else { return false };
    events.iter().any(|event| matches!(event, Event::DayClosed(_)))
}

/// Copies a state for a checkpoint, which does not store a log position.
fn day_start(state: &State, usage: &UsageHistory) -> FrozenState {
    FrozenState {
        state: Arc::new(state.clone()),
        usage: Arc::new(usage.clone()),
        log: None,
        membership: Arc::default(),
    }
}

/// Writes a checkpoint in chunks: first the state, then the projection.
///
/// # Errors
/// Fails if `put` fails.
pub(crate) fn chunks<E>(frozen: &FrozenState, mut put: impl FnMut(&[u8]) -> Result<(), E>) -> Result<(), E> {
    let mut tagged = |tag: u8, chunk: &[u8]| put(&[&[tag], chunk].concat());
    for chunk in encode_chunks(&frozen.state) {
        tagged(STATE, &chunk)?;
    }

    let usage = &*frozen.usage;
    let mut put_part = |tag: u8, encoded: Vec<u8>| encoded.chunks(CHUNK_BYTES).try_for_each(|chunk| tagged(tag, chunk));
    put_part(USAGE, codec::encode(USAGE_FORMAT, usage))?;

    // The other parts are only written once they are tracked, because older versions reject unknown tags.
    if usage.hours.since().is_some() {
        put_part(HOURS, codec::encode(USAGE_FORMAT, &usage.hours))?;
    }
    if usage.pool_hours.is_counted() {
        put_part(POOL_HOURS, codec::encode(USAGE_FORMAT, &usage.pool_hours))?;
    }
    if usage.pools.is_counted() {
        put_part(POOLS, codec::encode(USAGE_FORMAT, &usage.pools))?;
    }
    if let Some(indexes) = &usage.archived_indexes {
        put_part(INDEXES, codec::encode(USAGE_FORMAT, indexes))?;
    }
    if frozen.state.rules.checkpoints_slave_usage() && !usage.slaves.is_empty() {
        put_part(SLAVES, codec::encode(USAGE_FORMAT, &usage.slaves))?;
    }
    Ok(())
}

/// Reads a checkpoint.
pub(crate) fn read(checkpoint: &Checkpoint, scope: Scope) -> Result<AppliedState, LoadError> {
    from_chunks(checkpoint.seq(), checkpoint.chunks()?, scope)
}

/// Reads the chunks of the checkpoint at `seq`.
pub(crate) fn from_chunks(
    seq: u64,
    chunks: impl Iterator<Item = Result<Vec<u8>, StoreError>>,
    scope: Scope,
) -> Result<AppliedState, LoadError> {
    let damaged = |problem: &str| LoadError::Damaged(format!("the checkpoint at record {seq} {problem}"));
    let undecodable = |error: codec::Malformed| damaged(&format!("cannot be decoded: {error}"));

    let mut state = Loader::default();
    let mut usage = Vec::new();
    let mut slaves = Vec::new();
    let mut hours = Vec::new();
    let mut pool_hours = Vec::new();
    let mut pools = Vec::new();
    let mut indexes = Vec::new();
    for chunk in chunks {
        let chunk = chunk?;
        match chunk.split_first() {
            // Without usage, skip the projections and the parts of the state that hold slaves.
            Some((&tag, chunk)) if scope == Scope::WithoutUsage && (tag != STATE || is_about_slaves(chunk)) => {}
            Some((&STATE, chunk)) => state.take(chunk).map_err(undecodable)?,
            Some((&USAGE, chunk)) => usage.extend_from_slice(chunk),
            Some((&SLAVES, chunk)) => slaves.extend_from_slice(chunk),
            Some((&HOURS, chunk)) => hours.extend_from_slice(chunk),
            Some((&POOL_HOURS, chunk)) => pool_hours.extend_from_slice(chunk),
            Some((&POOLS, chunk)) => pools.extend_from_slice(chunk),
            Some((&INDEXES, chunk)) => indexes.extend_from_slice(chunk),
            Some(_) | None => return Err(damaged("has a chunk of an unknown type")),
        }
    }

    let state = state.finish().map_err(undecodable)?;
    if state.heads.seq != seq {
        return Err(damaged("contains the state as of a different record"));
    }
    if scope == Scope::WithoutUsage {
        return Ok(AppliedState { ledger: Ledger { state }, usage: UsageHistory::default() });
    }

    // The optional parts have no chunks in a checkpoint from before they were tracked.
    let mut usage: UsageHistory = codec::decode(USAGE_FORMAT, &usage).map_err(undecodable)?;
    if !hours.is_empty() {
        usage.hours = codec::decode(USAGE_FORMAT, &hours).map_err(undecodable)?;
    }
    if !pool_hours.is_empty() {
        usage.pool_hours = codec::decode(USAGE_FORMAT, &pool_hours).map_err(undecodable)?;
    }
    if !pools.is_empty() {
        usage.pools = codec::decode(USAGE_FORMAT, &pools).map_err(undecodable)?;
    }
    if !indexes.is_empty() {
        usage.archived_indexes = Some(codec::decode(USAGE_FORMAT, &indexes).map_err(undecodable)?);
    }
    if !slaves.is_empty() {
        usage.slaves = codec::decode(USAGE_FORMAT, &slaves).map_err(undecodable)?;
    }
    Ok(AppliedState { ledger: Ledger { state }, usage })
}

/// Loads the state from the newest readable checkpoint and replays the rows after it. `progress` receives the number of
/// replayed rows and the total.
///
/// # Errors
/// Fails if a row is missing, malformed or out of sequence.
pub(crate) fn load(db: &StateDb, progress: impl FnMut(u64, u64)) -> Result<LoadedState, LoadError> {
    load_with_day_starts(db, progress, drop)
}

/// Like [`load`], and passes the state after each replayed record that closed a day to `on_day_start`. Those days have
/// no checkpoint yet, for example because the node stopped at midnight.
pub(crate) fn load_with_day_starts(
    db: &StateDb,
    mut progress: impl FnMut(u64, u64),
    mut on_day_start: impl FnMut(FrozenState),
) -> Result<LoadedState, LoadError> {
    let Some(position) = db.meta(POSITION_KEY)? else {
        return Ok(LoadedState::default());
    };
    let position = Position::decode(&position)
        .map_err(|error| LoadError::Damaged(format!("cannot decode the state database's position: {error}")))?;

    let mut applied_state = AppliedState::default();
    for checkpoint in db.checkpoints()?.iter().filter(|checkpoint| checkpoint.seq() <= position.seq) {
        match read(checkpoint, Scope::Everything) {
            Ok(read) => {
                applied_state = read;
                break;
            }
            Err(error) => tracing::error!(%error, "cannot read a checkpoint; using the previous one"),
        }
    }

    let from = applied_state.ledger.state.heads.seq;
    let total = position.seq - from;
    let days = Arc::clone(&position.days);
    let mut day_ends = days.iter().map(|(_, end)| *end).filter(|end| *end > from).peekable();
    while applied_state.ledger.state.heads.seq < position.seq {
        let after = applied_state.ledger.state.heads.seq;
        progress(after - from, total);
        let rows = db.range(after, ROWS_AT_A_TIME, ROW_BYTES_AT_A_TIME)?;
        if rows.is_empty() {
            return Err(LoadError::Damaged(format!("the journal has no row after {after}")));
        }

        for row in rows.into_iter().filter(|row| row.seq <= position.seq) {
            applied_state.replay_row(row)?;
            if day_ends.next_if(|end| *end <= applied_state.ledger.state.heads.seq).is_some() {
                on_day_start(day_start(&applied_state.ledger.state, &applied_state.usage));
            }
        }
    }

    progress(total, total);
    Ok(LoadedState { applied_state, position, replayed: total })
}
