//! The log writer: a thread that appends all pending changes to the write-ahead log (WAL), syncs once, and acknowledges
//! the changes. Syncing on the replica's thread would reduce throughput by 11-15% and let a slow disk block reads.
//!
//! WAL records contain the entries themselves, which normally stay in the WAL and the cache until they are purged. The
//! oldest entries are moved to the database at long intervals and when the WAL is nearly full. The WAL releases them
//! once the database has flushed them. After a crash, the log is read back from the WAL ([`super::recovery`]).

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::mpsc::SendError;
use std::time::Duration;
use std::{io, mem};

use openraft::storage::IOFlushed;
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::recovery::{WalEntry, WalRecord, bytes_of};
use super::state::{self, COMMITTED, LSN, PURGED, SharedLog, VALUE_FORMAT, VOTE};
use super::{LogId, LogOptions, SyncObserver, Vote};
use crate::host::{self, Receiver, SyncSender};
use crate::store::{LogBatch, LogDb, StoreError, Wal};
use crate::types::{TypeConfig, encoding};

/// Maximum size of a WAL record without its entries.
const RECORD_OVERHEAD_BYTES: usize = 512;

/// Maximum bytes moved to the database in one step. Appends are blocked during a step.
const DATABASE_WRITE_BYTES: usize = 4 << 20;

/// Maximum number of queued jobs. This exceeds what openraft keeps in flight, so senders wait only if the disk hangs.
const MAX_QUEUED_JOBS: usize = 4096;

/// A job for the log writer. Jobs run in the order of openraft's calls.
pub(super) enum Job {
    /// Make a change and all earlier ones durable, and acknowledge it.
    Commit { change: Change, done: Completion },
    /// Remove all entries after `to`. The truncation is recorded in the WAL first.
    Truncate { to: Option<LogId>, done: Completion },
    /// Free the disk space of purged entries.
    Purge,
    /// Finish all queued jobs, then exit.
    Stop,
}

/// A change to be made durable.
pub(super) enum Change {
    /// New entries, ending at `last`.
    Entries { last: Option<LogId>, entries: Vec<WalEntry> },
    /// A vote.
    Vote(Vote),
    /// A snapshot that replaced the log up to this entry.
    Snapshot(LogId),
}

/// How to report that a job is done.
pub(super) enum Completion {
    Openraft(IOFlushed<TypeConfig>),
    Waiter(oneshot::Sender<io::Result<()>>),
}

impl Completion {
    fn complete(self, result: Result<(), StoreError>) {
        let result = result.map_err(io::Error::from);
        match self {
            Completion::Openraft(callback) => callback.io_completed(result),
            // The caller only stops waiting when it shuts down, in which case the result is not needed.
            Completion::Waiter(waiter) => drop(waiter.send(result)),
        }
    }
}

/// A handle to the log writer thread.
pub(super) struct LogWriter {
    jobs: SyncSender<Job>,
    thread: Mutex<Option<host::Thread>>,
}

impl LogWriter {
    pub(super) fn start(
        shared: Arc<SharedLog>,
        wal: Wal,
        last_record: WalRecord,
        options: LogOptions,
    ) -> Result<Self, StoreError> {
        let (jobs, inbox) = host::sync_channel(MAX_QUEUED_JOBS);
        let path = wal.path().to_owned();
        let LogOptions { move_interval, on_sync, .. } = options;
        let mut worker =
            Worker { shared, wal, last_record, is_flushing: false, move_interval, moved: Instant::now(), on_sync };

        let thread = host::spawn_thread("log-sync", move || worker.run(&inbox));
        let thread = thread.map_err(|error| StoreError::Refused {
            doing: "start a thread for",
            what: "log",
            path,
            detail: error.to_string(),
        })?;
        Ok(Self { jobs, thread: Mutex::new(Some(thread)) })
    }

    pub(super) async fn send(&self, job: Job) {
        if let Err(SendError(job)) = host::send(&self.jobs, job).await {
            match job {
                Job::Commit { done, .. } | Job::Truncate { done, .. } => done.complete(Err(shutdown_error())),
                Job::Purge | Job::Stop => {}
            }
        }
    }

    pub(super) async fn wait(&self, job: impl FnOnce(Completion) -> Job) -> io::Result<()> {
        let (done, result) = oneshot::channel();
        self.send(job(Completion::Waiter(done))).await;
        result.await.unwrap_or_else(|_| Err(shutdown_error().into()))
    }

    pub(super) fn shutdown(&self) {
        let thread = self.thread.lock().take();
        let Some(thread) = thread else { return };
        // Sending fails if the thread has already ended.
        drop(self.jobs.send(Job::Stop));
        if thread.join().is_err() {
            tracing::error!("the log writer thread panicked");
        }
    }
}

fn shutdown_error() -> StoreError {
    StoreError::Stopped { what: "log", detail: "it was shut down".to_owned() }
}

struct Worker {
    shared: Arc<SharedLog>,
    wal: Wal,
    /// The last record in the WAL, without its entries.
    last_record: WalRecord,
    /// True while the database is flushing entries that the WAL can release afterwards.
    is_flushing: bool,
    move_interval: Duration,
    /// The last time that the idle writer moved entries to the database.
    moved: Instant,
    on_sync: Option<SyncObserver>,
}

/// A group of commits that are made durable together.
#[derive(Default)]
struct Group {
    changes: Vec<Change>,
    completions: Vec<Completion>,
}

impl Worker {
    fn run(&mut self, inbox: &Receiver<Job>) {
        let mut group = Group::default();
        while let Some(first) = self.next_job(inbox) {
            self.shared.sync_times.begin();

            // All commits that were queued during the last sync share the next one. A truncation or purge ends the
            // group, because it must not overtake earlier commits.
            let mut stop = false;
            for job in std::iter::once(first).chain(inbox.try_iter()) {
                match job {
                    Job::Commit { change, done } => {
                        group.changes.push(change);
                        group.completions.push(done);
                    }
                    Job::Truncate { to, done } => {
                        self.commit(mem::take(&mut group));
                        done.complete(self.truncate(to));
                    }
                    Job::Purge => {
                        self.commit(mem::take(&mut group));
                        self.purge();
                    }
                    Job::Stop => stop = true,
                }
            }

            self.commit(mem::take(&mut group));
            if stop {
                break;
            }
        }

        self.save_committed();
    }

    /// Waits for the next job, and frees WAL space first if none is queued. Returns `None` if the queue is closed.
    fn next_job(&mut self, inbox: &Receiver<Job>) -> Option<Job> {
        if let Ok(job) = inbox.try_recv() {
            return Some(job);
        }

        self.free_wal_space();
        self.shared.sync_times.end();
        inbox.recv().ok()
    }

    /// Makes a group of changes durable, and only then acknowledges them.
    fn commit(&mut self, group: Group) {
        if group.completions.is_empty() {
            return;
        }

        let started = Instant::now();
        let result = self.make_durable(group.changes);
        if result.is_ok() {
            let took = started.elapsed();
            self.shared.sync_times.record(took);
            if let Some(on_sync) = &self.on_sync {
                on_sync(took);
            }
        }

        for done in group.completions {
            done.complete(result.clone());
        }
    }

    fn make_durable(&mut self, group: Vec<Change>) -> Result<(), StoreError> {
        self.shared.refuse_after_failure()?;

        let mut values = LogBatch::default();
        for change in &group {
            match change {
                Change::Entries { .. } => {}
                Change::Vote(vote) => values.put_meta(VOTE, &encoding::encode(VALUE_FORMAT, vote)),
                Change::Snapshot(last) => values.put_meta(PURGED, &encoding::encode(VALUE_FORMAT, last)),
            }
        }
        // Sync the database first: recovery fails if the WAL records a vote or snapshot that is missing from the
        // database.
        if !values.is_empty() {
            self.sync(values)?;
        }

        // Each WAL record costs a sync, so merge the changes into as few records as possible.
        let mut record = self.last_record.clone();
        for change in group {
            match change {
                Change::Entries { last, entries } => {
                    if !self.fits_one_record(bytes_of(&record.entries) + bytes_of(&entries)) {
                        record = self.append_record(record)?;
                    }
                    record.last = last.or(record.last);
                    record.entries.extend(entries);
                }
                Change::Vote(vote) => record.vote = Some(vote),
                Change::Snapshot(last) => record.last = Some(last),
            }
        }
        self.append_record(record).map(drop)
    }

    fn fits_one_record(&self, bytes: usize) -> bool {
        bytes + RECORD_OVERHEAD_BYTES <= self.wal.payload_bytes()
    }

    /// Appends a record to the WAL unless it equals the previous record. Returns the record without its entries, to be
    /// used as the basis for the next record.
    fn append_record(&mut self, mut record: WalRecord) -> Result<WalRecord, StoreError> {
        if record == self.last_record {
            return Ok(record);
        }

        if !self.fits_one_record(bytes_of(&record.entries)) {
            // The entries are too large for any WAL record, so flush them and all earlier entries to the database.
            record.entries.clear();
            while self.write_oldest()? {}
            self.flush(LogDb::flush)?;
        }

        // The WAL reuses its oldest space. The entries there must be durable in the database before they are
        // overwritten.
        while self.wal.is_full() {
            self.write_oldest()?;
            self.flush(LogDb::flush)?;
            self.release_flushed();
        }

        let appended = self.wal.append(state::next_index(record.last), |pages| record.put(pages));
        appended.map_err(|error| self.shared.fail(&error))?;
        self.shared.stats.syncs.fetch_add(1, Relaxed);
        self.shared.acknowledge(record.last);

        record.entries.clear();
        self.last_record = record.clone();
        Ok(record)
    }

    /// Truncates the log. The truncation is recorded in the WAL first, so that recovery can finish it after a crash.
    fn truncate(&mut self, to: Option<LogId>) -> Result<(), StoreError> {
        self.shared.refuse_after_failure()?;
        let end = to.max(self.shared.view().purged);
        self.append_record(WalRecord { last: self.last_record.last.min(end), ..self.last_record.clone() })?;
        self.shared.view_mut().truncate(to);
        Ok(())
    }

    /// Frees WAL space while the writer is idle, so that appends do not have to wait for it later. Errors need no
    /// handling here: they are recorded, and all further writes fail.
    fn free_wal_space(&mut self) {
        if self.shared.refuse_after_failure().is_err() || (self.is_flushing && self.shared.db.is_flushing()) {
            return;
        }

        if self.is_flushing {
            // The flush that an earlier call began has finished.
            self.is_flushing = false;
            self.release_flushed();
        }

        if self.wal.is_filling() || self.moved.elapsed() >= self.move_interval {
            self.moved = Instant::now();
            self.is_flushing = self.write_oldest().and_then(|_| self.flush(LogDb::begin_flush)).is_ok();
        }
    }

    /// Copies the oldest entries that are only in the WAL to the database. Returns false if there are none.
    fn write_oldest(&self) -> Result<bool, StoreError> {
        let (entries, purged) = {
            let view = self.shared.view();
            (view.cache.read_unwritten(DATABASE_WRITE_BYTES), view.purged)
        };
        let Some(last) = entries.last() else { return Ok(false) };

        let mut batch = LogBatch::default();
        // Purged entries are not copied, and the job that records their purge may still be queued. Record it here,
        // before the WAL releases those entries, or recovery would take their absence for a gap.
        if let Some(purged) = purged {
            batch.put_meta(PURGED, &encoding::encode(VALUE_FORMAT, &purged));
        }
        for entry in &entries {
            batch.put_entry(entry.log_id.index, &state::encode_entry(entry));
        }

        self.shared.write(batch)?;
        self.shared.view_mut().cache.set_written(last.log_id.index + 1);
        Ok(true)
    }

    /// Flushes the database by calling `flush`, which may or may not wait for completion.
    fn flush(&self, flush: impl FnOnce(&LogDb) -> Result<(), StoreError>) -> Result<(), StoreError> {
        flush(&self.shared.db).map_err(|error| self.shared.fail(&error))?;
        self.shared.stats.log_syncs.fetch_add(1, Relaxed);
        Ok(())
    }

    /// Lets the WAL release the entries that the database has flushed.
    fn release_flushed(&mut self) {
        let end = self.shared.view().cache.first_unwritten();
        self.wal.release(end);
    }

    /// Makes the purge durable, then deletes the purged entries. If the deletion fails, the next purge retries it.
    fn purge(&mut self) {
        // Use the latest purge position, which may be newer than this job: the stored value must never move backward.
        let Some(purged) = self.shared.view().purged else { return };
        let mut values = LogBatch::default();
        values.put_meta(PURGED, &encoding::encode(VALUE_FORMAT, &purged));
        if self.sync(values).is_err() {
            return;
        }

        let end = state::next_index(Some(purged));
        self.wal.release(end);
        if let Err(error) = self.shared.db.drop_before(end) {
            tracing::warn!(%error, "cannot delete purged log entries; will retry at the next purge");
        }
    }

    /// Saves the committed position at shutdown, so that after a restart the node can apply entries up to that position
    /// without waiting for a leader.
    fn save_committed(&self) {
        let mut values = LogBatch::default();
        values.put_meta(COMMITTED, &encoding::encode(VALUE_FORMAT, &self.shared.view().committed));
        if let Err(error) = self.sync(values) {
            tracing::warn!(%error, "cannot save the committed position at shutdown; it will be fetched from the leader");
        }
    }

    /// Writes metadata, such as the vote, to the database and syncs it. The WAL's sequence number (LSN) is included, so
    /// that recovery can detect an outdated copy of the WAL.
    fn sync(&self, mut values: LogBatch) -> Result<(), StoreError> {
        values.put_meta(LSN, &encoding::encode(VALUE_FORMAT, &self.wal.lsn()));
        self.shared.write(values)?;
        self.shared.db.sync().map_err(|error| self.shared.fail(&error))?;
        self.shared.stats.log_syncs.fetch_add(1, Relaxed);
        Ok(())
    }
}
