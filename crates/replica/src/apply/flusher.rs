//! The flusher: a thread that writes applied records to the state database many times a second, flushes it every few
//! seconds, and makes checkpoints and snapshots. After a crash, the log is replayed starting at the last flush.
//!
//! A *write* moves the journal's tail to the database, and a *flush* makes it durable. There are three occasions for a
//! checkpoint:
//!
//! - Regular checkpoints limit the replay after a restart.
//! - Extra checkpoints of a small state speed up as-of queries, which rebuild an earlier state.
//! - The first state of each day is saved, because replay must start there once earlier days are dropped.

use std::collections::VecDeque;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::mpsc::RecvTimeoutError;
use std::time::Duration;

use ::metrics::{gauge, histogram};
use parking_lot::Mutex;
use tokio::sync::{oneshot, watch};
use tokio::time::Instant;

use super::journal::{JournalError, Position};
use super::kept_checkpoints;
use crate::host::{self, Receiver, SyncSender, sync_channel};
use crate::log::LogId;
use crate::node::shared::{Shared, Storage};
use crate::node::tasks::stop_on_panic;
use crate::read::published_state::FrozenState;
use crate::store::StateDb;
use crate::types::Phase;
use crate::{ignore, metrics};

/// Maximum number of queued requests to the flusher. A small queue is enough, because only a few tasks send them.
const MAX_QUEUED_ORDERS: usize = 64;
/// Number of distinct checkpoint offsets. Five is the largest common cluster size, so each node gets its own offset.
const PHASES: u64 = 5;
/// Extra checkpoints speed up as-of queries. They are only written if a checkpoint is no larger than this.
const MAX_SMALL_STATE_BYTES: u64 = 32 << 20;
/// Minimum log growth between extra checkpoints.
const MIN_EXTRA_BYTES: u64 = 16 << 20;
/// Minimum log growth between extra checkpoints, as a multiple of the checkpoint size. This keeps their cost low.
const MIN_EXTRA_RATIO: u64 = 32;
/// Minimum time between extra checkpoints. Each one syncs the disk, which competes with the log under full load.
const MIN_EXTRA_INTERVAL: Duration = Duration::from_secs(20);
/// Maximum number of days whose first states wait in memory for their checkpoints. This exceeds the default retention.
const MAX_WAITING_DAYS: usize = 64;

/// Settings for writing, flushing and checkpointing, and for the retention of the log and the journal.
#[derive(Debug, Clone, Copy)]
pub struct FlushPolicy {
    /// The interval between writes of the journal's tail. A short interval lets the memory of written records be reused
    /// while it is still in the CPU cache, and before the allocator returns it to the system.
    pub write: Duration,
    /// The maximum interval between flushes.
    pub flush: Duration,
    /// A checkpoint is due once this many log bytes have been applied. If the last checkpoint was larger than this, its
    /// size is used instead. Both the replay time after a restart and the cost of checkpoints are thus proportional to
    /// the size of the state.
    pub checkpoint_bytes: u64,
    /// The maximum interval between checkpoints, provided that any entries were applied.
    pub checkpoint: Duration,
    /// Bytes of recent log entries to keep for lagging followers; those further behind get a snapshot. The log is
    /// purged when it reaches twice this size, or three times if a slow follower still needs the entries.
    pub keep_log_bytes: u64,
    /// True if the oldest bulk records may be dropped before their retention period ends when the disk is nearly full.
    pub drop_when_full: bool,
}

impl Default for FlushPolicy {
    fn default() -> FlushPolicy {
        FlushPolicy {
            write: Duration::from_millis(50),
            flush: Duration::from_secs(5),
            checkpoint_bytes: 256 << 20,
            checkpoint: Duration::from_secs(600),
            keep_log_bytes: 64 << 20,
            drop_when_full: true,
        }
    }
}

impl FlushPolicy {
    /// Returns true if a checkpoint is due. `grown` and `since` are the log bytes applied and the time elapsed since
    /// the last checkpoint began, and `newest_bytes` is that checkpoint's size.
    fn is_checkpoint_due(&self, grown: u64, since: Duration, newest_bytes: u64) -> bool {
        grown > 0 && (since >= self.checkpoint || grown >= self.checkpoint_bytes.max(newest_bytes))
    }
}

/// A request to the flusher.
pub(crate) enum Order {
    /// Write and flush all applied records, then hard-link the database into a new directory.
    Snapshot(PathBuf, oneshot::Sender<Result<Position, JournalError>>),
    /// Begin a checkpoint now, unless one is being written.
    Checkpoint,
    /// Write and flush all applied records, then exit.
    Stop,
    /// Exit without writing, as if the process had been killed.
    Abandon,
}

/// A handle to the flusher thread.
pub(crate) struct Flusher {
    orders: SyncSender<Order>,
    thread: Mutex<Option<host::Thread>>,
    /// The first state of each day that still needs its checkpoint, oldest first.
    day_starts: Mutex<VecDeque<FrozenState>>,
    /// The index of the last log entry whose records are flushed to the database.
    pub flushed: watch::Sender<u64>,
}

impl Flusher {
    /// Creates a handle for a database flushed up to `position`, and the receiver to pass to [`Flusher::start`].
    #[must_use]
    pub(crate) fn new(position: &Position, day_starts: Vec<FrozenState>) -> (Flusher, Receiver<Order>) {
        let (orders, receiver) = sync_channel(MAX_QUEUED_ORDERS);
        let flushed = watch::Sender::new(position.log.map_or(0, |log| log.index));
        let day_starts = Mutex::new(day_starts.into());
        (Flusher { orders, thread: Mutex::default(), day_starts, flushed }, receiver)
    }

    /// Queues the first states of new days for checkpoints, at which as-of history starts once the earlier days are
    /// dropped. Call this after their records are in the journal, and before a later state is published.
    pub(crate) fn save_day_starts(&self, states: Vec<FrozenState>) {
        for state in states {
            let mut waiting = self.day_starts.lock();
            if waiting.len() >= MAX_WAITING_DAYS {
                waiting.pop_front();
            }
            waiting.push_back(state);
        }
    }

    /// Starts the thread.
    ///
    /// # Errors
    /// Fails if the thread cannot be created.
    pub(crate) fn start(
        shared: &Arc<Shared>,
        orders: Receiver<Order>,
        flush_policy: FlushPolicy,
    ) -> std::io::Result<()> {
        let worker = Worker {
            shared: Arc::clone(shared),
            flush_policy,
            written: None,
            last_flush: Instant::now(),
            flushed_membership: *shared.storage.journal.position().membership.log_id(),
            last_checkpoint: Instant::now(),
            // All nodes apply the same entries, so without an offset they would all checkpoint and slow down at once.
            checkpoint_offset: flush_policy.checkpoint_bytes / PHASES * (shared.node % PHASES),
            bytes_at_checkpoint: 0,
            extra: ExtraSchedule::from_now(shared),
            checkpoint: None,
        };

        let supervised = Arc::clone(shared);
        let run = move || stop_on_panic(&supervised, "write-behind", || worker.run(&orders));
        let thread = host::spawn_thread("write-behind", run)?;
        *shared.storage.flusher.thread.lock() = Some(thread);
        Ok(())
    }

    /// Records that everything up to `position` is on disk. Returns true if the flushed position advanced.
    pub(crate) fn mark_flushed(&self, position: &Position) -> bool {
        let index = position.log.map_or(0, |log| log.index);

        // A flush may finish after a newer snapshot was installed, so never move the position backward.
        let mut has_advanced = false;
        self.flushed.send_modify(|flushed| {
            has_advanced = index > *flushed;
            *flushed = index.max(*flushed);
        });
        has_advanced
    }

    /// Sends a request to the flusher, and blocks while its queue is full. It is ignored if the thread has exited.
    pub(crate) fn order(&self, order: Order) {
        ignore(self.orders.send(order));
    }

    /// Writes and flushes all applied records, copies the database to `dir`, and returns the copy's position.
    ///
    /// # Errors
    /// Fails on an I/O error, or when the journal is closed.
    pub(crate) async fn snapshot(&self, dir: PathBuf) -> Result<Position, JournalError> {
        let (done, wait) = oneshot::channel();
        ignore(host::send(&self.orders, Order::Snapshot(dir, done)).await);
        wait.await.unwrap_or(Err(JournalError::Closed))
    }

    /// Sends a final request and blocks until the thread has exited.
    pub(crate) fn end(&self, order: Order) {
        self.order(order);
        let thread = self.thread.lock().take();
        if let Some(thread) = thread
            && thread.join().is_err()
        {
            tracing::error!("the write-behind thread panicked");
        }
    }
}

/// The state of the flusher thread.
struct Worker {
    shared: Arc<Shared>,
    flush_policy: FlushPolicy,
    /// The position up to which records have been written to the database, though not necessarily flushed.
    written: Option<Position>,
    last_flush: Instant,
    /// The log entry of the last membership change that is flushed.
    flushed_membership: Option<LogId>,
    last_checkpoint: Instant,
    /// Offset added to this node's count of log bytes, so that nodes write their checkpoints at different times.
    checkpoint_offset: u64,
    /// The log byte count when the last checkpoint began.
    bytes_at_checkpoint: u64,
    extra: ExtraSchedule,
    /// The thread that is writing, or wrote, the latest checkpoint.
    checkpoint: Option<host::Thread>,
}

/// The schedule of extra checkpoints. It is separate so that it does not shift the staggered regular checkpoints.
struct ExtraSchedule {
    /// The number of log bytes applied as of the last checkpoint, whether regular or extra.
    log_bytes: u64,
    /// The time of that checkpoint.
    at: Instant,
    /// The size of that checkpoint, once it is known.
    bytes: Option<u64>,
}

impl ExtraSchedule {
    fn from_now(shared: &Shared) -> ExtraSchedule {
        ExtraSchedule { log_bytes: shared.counters.log_bytes(), at: Instant::now(), bytes: None }
    }

    /// Returns true if the state is small and the log has grown enough.
    fn is_due(&mut self, shared: &Shared) -> bool {
        if self.bytes.is_none() {
            self.bytes = newest_checkpoint_bytes(&shared.storage).ok();
        }
        let Some(bytes) = self.bytes else { return false };
        if bytes > MAX_SMALL_STATE_BYTES {
            return false;
        }

        let now = ExtraSchedule::from_now(shared);
        let has_grown = now.log_bytes - self.log_bytes >= MIN_EXTRA_BYTES.max(MIN_EXTRA_RATIO * bytes);
        has_grown && now.at - self.at >= MIN_EXTRA_INTERVAL
    }
}

/// Returns the size of the newest checkpoint.
fn newest_checkpoint_bytes(storage: &Storage) -> Result<u64, JournalError> {
    storage.journal.with_db(|db| db.newest_checkpoint()?.map_or(Ok(0), |newest| newest.bytes()))
}

impl Worker {
    fn run(mut self, orders: &Receiver<Order>) {
        loop {
            match orders.recv_timeout(self.flush_policy.write) {
                Ok(Order::Snapshot(dir, done)) => {
                    let result = self.flush_all().and_then(|position| {
                        self.shared.storage.journal.with_db(|db| db.snapshot_to(&dir))?;
                        Ok(position)
                    });
                    ignore(done.send(result));
                }
                Ok(Order::Checkpoint) => self.checkpoint(),
                Ok(Order::Stop) => {
                    if let Err(error) = self.flush_all() {
                        tracing::error!(%error, "the final flush failed; the next start will replay more of the log");
                    }
                    return;
                }
                Ok(Order::Abandon) | Err(RecvTimeoutError::Disconnected) => return,
                Err(RecvTimeoutError::Timeout) => self.tick(),
            }
        }
    }

    /// Writes new records, then flushes the database and begins a checkpoint if these are due.
    fn tick(&mut self) {
        // A membership change is flushed at once. After a crash, the node compares its journal with its peers' before
        // it votes, and for that the database must already have the members and the first record.
        let has_new_members = *self.shared.storage.journal.position().membership.log_id() != self.flushed_membership;
        let is_flush_due = has_new_members || self.last_flush.elapsed() >= self.flush_policy.flush;
        let written = if is_flush_due { self.flush().map(drop) } else { self.write() };
        if let Err(error) = written {
            self.fail("cannot write the journal", error);
            return;
        }

        let has_day_starts = !self.shared.storage.flusher.day_starts.lock().is_empty();
        match self.is_regular_checkpoint_due() {
            Ok(true) => self.checkpoint(),
            Ok(false) if self.is_writing_checkpoint() => {}
            Ok(false) if self.extra.is_due(&self.shared) => self.start_checkpoints(write_newest),
            Ok(false) if has_day_starts => self.start_checkpoints(write_day_starts),
            Ok(false) => {}
            Err(error) => self.fail("cannot read the last checkpoint", error),
        }
    }

    fn fail(&self, context: &str, error: JournalError) {
        match error {
            // A snapshot is being installed, and the new database already includes these records.
            JournalError::Closed => {}
            error => self.shared.fail(&format!("{context}: {error}")),
        }
    }

    fn is_writing_checkpoint(&self) -> bool {
        self.checkpoint.as_ref().is_some_and(|thread| !thread.is_finished())
    }

    fn is_regular_checkpoint_due(&self) -> Result<bool, JournalError> {
        if self.is_writing_checkpoint() {
            return Ok(false);
        }

        let grown = self.staggered_log_bytes() - self.bytes_at_checkpoint;
        let since = self.last_checkpoint.elapsed();
        // If no checkpoint is due even with a size of zero, there is no need to read the actual size.
        if !self.flush_policy.is_checkpoint_due(grown, since, 0) {
            return Ok(false);
        }
        Ok(self.flush_policy.is_checkpoint_due(grown, since, newest_checkpoint_bytes(&self.shared.storage)?))
    }

    fn staggered_log_bytes(&self) -> u64 {
        self.shared.counters.log_bytes() + self.checkpoint_offset
    }

    /// Writes new records and membership changes. If there are none, the log position is not written either, so that an
    /// idle cluster does not create a database file with every flush. After a crash, those log entries are replayed.
    /// They span at most an hour, because even an idle cluster writes a record that often.
    fn write(&mut self) -> Result<(), JournalError> {
        let applied = self.shared.storage.journal.position();
        let is_outdated = |written: &Position| written.seq != applied.seq || written.membership != applied.membership;
        if self.written.as_ref().is_none_or(is_outdated) {
            self.written = Some(self.shared.storage.journal.write_tail()?);
        }
        Ok(())
    }

    /// Flushes everything that has been applied, including log entries that produced no record.
    fn flush_all(&mut self) -> Result<Position, JournalError> {
        self.written = Some(self.shared.storage.journal.write_tail()?);
        self.flush()
    }

    fn flush(&mut self) -> Result<Position, JournalError> {
        self.write()?;

        let started = Instant::now();
        host::flush_database(|| self.shared.storage.journal.with_db(|db| db.flush()))?;
        self.last_flush = Instant::now();

        // The Raft log may only be purged up to this position, because it has the only durable copy of later writes.
        let position = self.written.clone().unwrap_or_else(|| self.shared.storage.journal.position());
        self.flushed_membership = *position.membership.log_id();
        if self.shared.storage.flusher.mark_flushed(&position) {
            histogram!(metrics::DB_FLUSH).record(started.elapsed());
        }
        Ok(position)
    }

    /// Begins a regular checkpoint.
    fn checkpoint(&mut self) {
        // Two concurrent checkpoints would write to the same file.
        if self.is_writing_checkpoint() {
            return;
        }

        self.last_checkpoint = Instant::now();
        self.bytes_at_checkpoint = self.staggered_log_bytes();
        self.start_checkpoints(write_newest);
    }

    /// Runs `write` on a separate thread, because the checkpoint of a large state takes seconds.
    fn start_checkpoints(&mut self, write: fn(&Shared) -> Result<(), JournalError>) {
        self.extra = ExtraSchedule::from_now(&self.shared);
        let shared = Arc::clone(&self.shared);
        let work = move || {
            stop_on_panic(&shared, "checkpoint", || match write(&shared) {
                Ok(()) | Err(JournalError::Closed) => {}
                Err(error) => shared.fail(&format!("cannot write a checkpoint: {error}")),
            });
        };

        match host::spawn_thread("checkpoint", work) {
            Ok(thread) => self.checkpoint = Some(thread),
            Err(error) => tracing::warn!(%error, "cannot start a thread for a checkpoint; will retry"),
        }
    }
}

/// Writes a checkpoint of the published state.
fn write_newest(shared: &Shared) -> Result<(), JournalError> {
    let newest = shared.published.newest();
    // Write the waiting day starts first. A restart only replays the records after the newest checkpoint, so it could
    // not recover a day start that precedes it.
    write_day_starts(shared)?;
    write_checkpoint(shared, &newest)
}

fn write_day_starts(shared: &Shared) -> Result<(), JournalError> {
    let waiting = std::mem::take(&mut *shared.storage.flusher.day_starts.lock());
    for start in waiting {
        // The node can run without this checkpoint, so it must not fill the disk with it.
        let space = shared.storage.journal.with_db(StateDb::space)?;
        if space.needed_for(newest_checkpoint_bytes(&shared.storage)?) > space.free {
            tracing::warn!(day = %start.state.calendar.today, "not enough disk space for the first checkpoint of a day");
            continue;
        }
        write_checkpoint(shared, &start)?;
    }
    Ok(())
}

fn write_checkpoint(shared: &Shared, frozen: &FrozenState) -> Result<(), JournalError> {
    if matches!(*shared.phase.borrow(), Phase::Failed(_)) {
        // The state machine may have stopped in the middle of a record, so the state may be inconsistent.
        return Ok(());
    }

    // The checkpoint must not become valid until all the rows that it covers are in the database.
    let position = shared.storage.journal.write_tail()?;
    shared.storage.journal.with_db(|db| {
        let mut writer = db.begin_checkpoint(frozen.state.heads.seq)?;
        super::state::chunks(frozen, |chunk| writer.put(chunk))?;
        writer.finish()?;
        kept_checkpoints::thin_out(db, &position.days, &frozen.state.settings)
    })?;

    gauge!(metrics::SNAPSHOT_LAST_SUCCESS).set(metrics::value(crate::cluster::clock::wall().0 / 1000));
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_checkpoint_is_due_after_as_many_bytes_as_the_last_one_has() {
        let flush_policy =
            FlushPolicy { checkpoint_bytes: 100, checkpoint: Duration::from_secs(60), ..FlushPolicy::default() };
        let soon = Duration::from_secs(59);
        for (grown, newest, due) in
            [(99, 0, false), (100, 0, true), (100, 250, false), (249, 250, false), (250, 250, true)]
        {
            assert_eq!(flush_policy.is_checkpoint_due(grown, soon, newest), due, "{grown} bytes after one of {newest}");
        }
    }

    #[test]
    fn a_checkpoint_is_due_after_its_time_if_there_is_anything_in_it() {
        let flush_policy = FlushPolicy { checkpoint: Duration::from_secs(60), ..FlushPolicy::default() };
        assert!(flush_policy.is_checkpoint_due(1, flush_policy.checkpoint, u64::MAX));
        assert!(!flush_policy.is_checkpoint_due(0, flush_policy.checkpoint, 0));
    }
}
