//! The Raft log on disk: implements openraft's log storage on the write-ahead log (WAL) and the `log` database.
//!
//! - **Sync** (`writer.rs`): a single thread performs all writes in the order of openraft's calls. It appends all
//!   pending changes to the WAL, syncs once, and then acknowledges them.
//! - **Recovery** (`recovery.rs`): at startup, the newest entries are read from the WAL and checked against the
//!   database. A node that has lost acknowledged data refuses to start.
//! - **File format**: `store/wal.rs` describes the WAL file, and `WalRecord` in `recovery.rs` describes what a record
//!   contains.
//! - **Reads** (`reader.rs`): new entries are served from the cache immediately, older ones from the database.
//!
//! After a failed write or sync, all further writes fail.
//!
//! *Purging* removes the oldest entries once a snapshot covers them, and *truncating* removes the newest ones when they
//! conflict with the leader's.

mod cache;
mod reader;
pub(crate) mod recovery;
pub(crate) mod state;
mod sync_times;
mod weak;
mod writer;

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;
use std::{fmt, io};

use openraft::OptionalSend;
use openraft::alias::{EntryOf, LeaderIdOf, LogIdOf, VoteOf};
use openraft::storage::{IOFlushed, LogState, RaftLogStorage};
pub use reader::LogReader;
use recovery::WalEntry;
use state::SharedLog;
pub use sync_times::SyncTimes;
use tokio::time::Instant;
pub(crate) use weak::WeakLog;
use writer::{Change, Completion, Job, LogWriter};

use super::types::{TypeConfig, undocumented};
use crate::store::{LogDb, Shape, StoreError, Wal};

/// A log id: leader and index.
pub type LogId = LogIdOf<TypeConfig>;
pub(crate) type Entry = EntryOf<TypeConfig>;
pub(crate) type Vote = VoteOf<TypeConfig>;

/// Default for [`LogOptions::move_interval`]. In an idle cluster, each entry takes a whole page of the WAL, which adds
/// up to about 6 MB in 30 minutes. If entries were not moved, they would fill the file within a day.
const MOVE_INTERVAL: Duration = Duration::from_secs(30 * 60);

/// Called with the time it took to make each group of writes durable.
pub type SyncObserver = Arc<dyn Fn(Duration) + Send + Sync>;

/// Timing of the sync that made a vote durable.
#[derive(Debug, Clone, Copy)]
pub struct VoteSync {
    /// The time at which the sync finished.
    pub ended: Instant,
    /// The duration of the sync.
    pub took: Duration,
}

/// Options for opening a log store.
#[derive(Clone)]
pub struct LogOptions {
    /// Cache limit in bytes. Entries that are only in the WAL stay in memory even if they exceed it.
    pub cache_bytes: usize,
    /// True to give an old WAL a random mark. Only a node does so, because offline commands must not rewrite the file.
    pub is_wal_marked: bool,
    /// Interval at which old entries are moved to the database even if the WAL has room.
    pub move_interval: Duration,
    /// Called with the duration of each sync, for the metrics.
    pub on_sync: Option<SyncObserver>,
}

impl Default for LogOptions {
    fn default() -> Self {
        Self { cache_bytes: cache::CACHE_BYTES, is_wal_marked: false, move_interval: MOVE_INTERVAL, on_sync: None }
    }
}

/// Statistics collected since the log store was opened.
#[derive(Debug, Default)]
pub struct LogStats {
    /// Syncs of the `log` database, either to save metadata such as the vote, or to flush entries.
    pub log_syncs: AtomicU64,
    /// Syncs of the WAL: one for each group of acknowledgements.
    pub syncs: AtomicU64,
    /// Entries appended.
    pub entries: AtomicU64,
    /// Bytes appended.
    pub bytes: AtomicU64,
    /// Entries that were read from the database because they were not in the cache.
    pub read_from_disk: AtomicU64,
}

impl LogStats {
    fn count(&self, entries: &[(Entry, usize)]) {
        let bytes: usize = entries.iter().map(|(_, bytes)| bytes).sum();
        self.entries.fetch_add(entries.len() as u64, Relaxed);
        self.bytes.fetch_add(bytes as u64, Relaxed);
    }
}

/// openraft's log storage. There is one per node. It cannot be cloned, because the order of its calls matters.
pub struct LogStore {
    pub(crate) shared: Arc<SharedLog>,
    writer: Arc<LogWriter>,
}

/// A handle to the log store, for callers other than openraft, which owns it.
#[derive(Clone)]
pub struct LogHandle {
    shared: Arc<SharedLog>,
    writer: Arc<LogWriter>,
}

impl LogStore {
    /// Creates an empty log and its WAL. Used only when a data directory is set up.
    ///
    /// # Errors
    /// Fails if the log or the WAL already exists or cannot be written.
    pub fn create(log_dir: &Path, wal_path: &Path) -> Result<(), StoreError> {
        LogDb::create(log_dir)?.sync()?;
        Wal::create(wal_path, Shape::USUAL, &recovery::WalRecord::default().encode())?;
        Ok(())
    }

    /// Opens and recovers the log. This must finish before the node takes part in an election.
    ///
    /// # Errors
    /// Fails if a file is missing or damaged, or if the log has lost data that this node acknowledged.
    pub fn open(log_dir: &Path, wal_path: &Path, options: LogOptions) -> Result<Self, StoreError> {
        let db = LogDb::open(log_dir)?;
        let wal = Wal::open(wal_path, Shape::USUAL)?;
        Self::start(db, if options.is_wal_marked { wal.marked()? } else { wal }, options)
    }

    pub(crate) fn start(db: LogDb, mut wal: Wal, options: LogOptions) -> Result<Self, StoreError> {
        let (mut view, last_record) = recovery::recover(&db, &mut wal)?;
        view.cache.set_limit(options.cache_bytes);

        let shared = Arc::new(SharedLog::new(db, view, last_record.last));
        let writer = Arc::new(LogWriter::start(Arc::clone(&shared), wal, last_record, options)?);
        Ok(Self { shared, writer })
    }

    /// Returns a handle for callers other than openraft.
    #[must_use]
    pub fn handle(&self) -> LogHandle {
        LogHandle { shared: Arc::clone(&self.shared), writer: Arc::clone(&self.writer) }
    }
}

impl Drop for LogStore {
    fn drop(&mut self) {
        self.writer.shutdown();
    }
}

impl fmt::Debug for LogStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LogStore").field("dir", &self.shared.db.dir()).finish_non_exhaustive()
    }
}

impl RaftLogStorage<TypeConfig> for LogStore {
    type LogReader = LogReader;

    async fn get_log_state(&mut self) -> io::Result<LogState<TypeConfig>> {
        let view = self.shared.view();
        Ok(LogState { last_purged_log_id: view.purged, last_log_id: view.last })
    }

    async fn get_log_reader(&mut self) -> LogReader {
        LogReader::new(Arc::clone(&self.shared))
    }

    async fn save_vote(&mut self, vote: &Vote) -> io::Result<()> {
        self.shared.refuse_after_failure()?;

        let previous = self.shared.view_mut().vote.replace(*vote);
        // A vote is not written again if the only change is that its candidate has won. This saves each node two syncs
        // before the new leader's first entry.
        if !undocumented::must_be_durable(*vote, previous) {
            return Ok(());
        }

        let started = Instant::now();
        self.writer.wait(|done| Job::Commit { change: Change::Vote(*vote), done }).await?;
        self.shared.view_mut().vote_sync = Some(VoteSync { ended: Instant::now(), took: started.elapsed() });
        Ok(())
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> io::Result<()> {
        // This is only persisted at shutdown. After a crash, the node learns the committed position from the leader.
        self.shared.view_mut().committed = committed;
        Ok(())
    }

    async fn read_committed(&mut self) -> io::Result<Option<LogId>> {
        let view = self.shared.view();
        Ok(view.committed.min(view.last))
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<TypeConfig>) -> io::Result<()>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        self.shared.refuse_after_failure()?;

        let mut added = Vec::new();
        let mut wal_entries = Vec::new();
        let mut last = self.shared.view().last;
        for entry in entries {
            state::refuse_gap(last, entry.log_id)?;
            last = Some(entry.log_id);
            let bytes = state::encode_entry(&entry);
            let index = entry.log_id.index;
            added.push((entry, bytes.len()));
            wal_entries.push(WalEntry { index, bytes: bytes.into() });
        }

        // The entries are readable before they are durable, so a leader can replicate them while its own disk syncs.
        if !added.is_empty() {
            self.shared.stats.count(&added);
            self.shared.view_mut().append(added);
        }

        // This node only counts toward a majority once the writer has synced the entries and called `callback`.
        let change = Change::Entries { last, entries: wal_entries };
        self.writer.send(Job::Commit { change, done: Completion::Openraft(callback) }).await;
        Ok(())
    }

    async fn truncate_after(&mut self, last_log_id: Option<LogId>) -> io::Result<()> {
        if state::next_index(last_log_id) >= state::next_index(self.shared.view().last) {
            return Ok(());
        }

        // Peers compare their histories before they exchange entries, so this is only the last line of defense.
        if state::next_index(last_log_id) < state::next_index(self.shared.view().committed) {
            return Err(io::Error::other("the leader's log conflicts with entries that this node has committed"));
        }

        self.writer.wait(|done| Job::Truncate { to: last_log_id, done }).await
    }

    async fn purge(&mut self, log_id: LogId) -> io::Result<()> {
        // Read both under one lock, which must be released before the view is modified below.
        let (first, last) = {
            let view = self.shared.view();
            (state::next_index(view.purged), view.last)
        };
        let end = state::next_index(Some(log_id));
        if first >= end {
            return Ok(());
        }

        self.shared.refuse_after_failure()?;
        self.shared.view_mut().purge(log_id);
        if state::next_index(last) <= end {
            // A snapshot replaces the whole log. This node will acknowledge the snapshot's last entry, so the change
            // must be made durable first.
            self.writer.wait(|done| Job::Commit { change: Change::Snapshot(log_id), done }).await?;
        }
        self.writer.send(Job::Purge).await;
        Ok(())
    }
}

impl LogHandle {
    /// Returns a reference that does not keep the database open.
    pub(crate) fn downgrade(&self) -> WeakLog {
        WeakLog(Arc::downgrade(&self.shared))
    }

    /// Returns the counters.
    #[must_use]
    pub fn stats(&self) -> &LogStats {
        &self.shared.stats
    }

    /// Returns the disk's sync times.
    #[must_use]
    pub fn sync_times(&self) -> Arc<SyncTimes> {
        Arc::clone(&self.shared.sync_times)
    }

    /// Returns the size of the `log` database, for the metrics.
    #[must_use]
    pub fn sizes(&self) -> crate::store::Sizes {
        self.shared.db.sizes()
    }

    /// Returns the candidate that this node last voted for, or the leader that it has accepted since then. A new vote
    /// is visible here before it is sent.
    #[must_use]
    pub fn voted_leader(&self) -> Option<LeaderIdOf<TypeConfig>> {
        self.shared.view().vote.map(|vote| vote.leader_id)
    }

    /// Returns the timing of the last vote that this process made durable.
    #[must_use]
    pub fn vote_sync(&self) -> Option<VoteSync> {
        self.shared.view().vote_sync
    }

    /// Returns the id of the last entry, whether or not it is durable.
    #[must_use]
    pub fn last(&self) -> Option<LogId> {
        self.shared.view().last
    }

    /// Returns the last entry that this node acknowledged as durable, and that has not been truncated since.
    #[must_use]
    pub fn acknowledged(&self) -> Option<LogId> {
        self.shared.acknowledged()
    }

    /// Returns the last purged entry.
    #[must_use]
    pub fn purged(&self) -> Option<LogId> {
        self.shared.view().purged
    }

    /// Returns the approximate size in bytes of all entries that are not purged.
    #[must_use]
    pub fn live_bytes(&self) -> u64 {
        self.shared.view().live_bytes
    }

    /// Returns the error that made the store read-only, if any.
    #[must_use]
    pub fn failure(&self) -> Option<String> {
        self.shared.failure()
    }

    /// Syncs all pending writes and waits for the log writer to exit. Call this after `Raft::shutdown`. Dropping the
    /// [`LogStore`] has the same effect.
    pub fn shutdown(&self) {
        self.writer.shutdown();
    }
}
