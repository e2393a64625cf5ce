//! Raft snapshots. A snapshot is a hard-linked copy of the state database, and is installed by swapping directories.
//!
//! openraft requests a snapshot before it purges old log entries, and sends one to a follower that needs purged
//! entries. Only the snapshot's log index has to be remembered, so the files are soon removed, and a new snapshot is
//! taken when a follower needs one.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use ::metrics::histogram;
use openraft::RaftSnapshotBuilder;
use openraft::alias::{SnapshotMetaOf, SnapshotOf};
use openraft::async_runtime::WatchReceiver;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::journal::Position;
use super::retention;
use super::state::{self, AppliedState, LoadError, LoadedState};
use crate::node::shared::{Shared, Storage};
use crate::read::published_state::PublishedState;
use crate::store::{StateDb, StoreError};
use crate::types::{OwnedDir, SnapshotFiles, TypeConfig};
use crate::{host, metrics};

type Meta = SnapshotMetaOf<TypeConfig>;

/// A snapshot of this node's database. Its files are removed on drop.
struct LocalSnapshot {
    dir: OwnedDir,
    meta: Meta,
}

/// This node's newest snapshot, and the counter used to name snapshot directories.
#[derive(Default)]
pub(crate) struct Snapshots {
    /// The last log entry in the newest snapshot.
    index: Mutex<Option<u64>>,
    /// The files of the newest snapshot, which are kept only briefly.
    current: Mutex<Option<Arc<LocalSnapshot>>>,
    /// The last log entry in the snapshot that this process installed last.
    installed: Mutex<Option<u64>>,
    next: AtomicU64,
}

impl Snapshots {
    /// Returns an unused directory path for a snapshot.
    #[must_use]
    pub(crate) fn fresh_dir(&self, root: &Path, prefix: &str) -> PathBuf {
        root.join(format!("{prefix}-{}", self.next.fetch_add(1, Ordering::Relaxed)))
    }

    /// Makes `dir` the newest snapshot and removes the previous one.
    fn replace(&self, dir: PathBuf, meta: Meta) -> Arc<LocalSnapshot> {
        *self.index.lock() = meta.last_log_id.map(|log| log.index);
        Arc::clone(self.current.lock().insert(Arc::new(LocalSnapshot { dir: OwnedDir(dir), meta })))
    }

    /// Removes the newest snapshot's files, because their hard links would keep merged tables and dropped days on disk.
    /// A peer that needs a snapshot gets a new one.
    pub(crate) fn release(&self) {
        self.current.lock().take();
    }

    /// Returns the index of the last log entry in the snapshot that this process installed last.
    #[must_use]
    pub(crate) fn installed(&self) -> Option<u64> {
        *self.installed.lock()
    }

    /// Returns the index of the last log entry in the newest snapshot.
    #[must_use]
    pub(crate) fn index(&self) -> Option<u64> {
        *self.index.lock()
    }
}

/// Builds a snapshot while entries continue to be applied.
pub(crate) struct Builder {
    shared: Arc<Shared>,
}

impl Builder {
    /// Creates a builder for the given replica.
    #[must_use]
    pub(crate) const fn new(shared: Arc<Shared>) -> Builder {
        Builder { shared }
    }
}

impl RaftSnapshotBuilder<TypeConfig> for Builder {
    type SnapshotData = SnapshotFiles;

    async fn build_snapshot(&mut self) -> Result<SnapshotOf<TypeConfig, SnapshotFiles>, io::Error> {
        let built = build(&self.shared.storage).await?;
        let dir = built.dir.0.clone();
        let meta = built.meta.clone();
        // openraft keeps only the metadata; `for_peer` provides the files.
        Ok(SnapshotOf::<TypeConfig, SnapshotFiles> { meta, snapshot: SnapshotFiles::new(dir) })
    }
}

/// Takes a new snapshot and makes it the current one.
async fn build(storage: &Storage) -> Result<Arc<LocalSnapshot>, io::Error> {
    let started = Instant::now();
    let dir = storage.snapshots.fresh_dir(&storage.dirs.snapshots(), "own");
    let position = storage.flusher.snapshot(dir.clone()).await.map_err(io::Error::other)?;
    histogram!(metrics::RAFT_SNAPSHOT_BUILD).record(started.elapsed());
    Ok(storage.snapshots.replace(dir, meta(&position)))
}

/// Returns a snapshot that is recent enough for a peer to catch up from the remaining log entries. The snapshot is a
/// directory of hard links that the caller owns. Returns `None` if the log has never been purged.
///
/// # Errors
/// Fails on an I/O error.
pub(crate) async fn for_peer(shared: &Shared) -> Result<Option<SnapshotOf<TypeConfig, SnapshotFiles>>, io::Error> {
    let purged = shared.raft().and_then(|raft| raft.metrics().borrow_watched().purged.map(|log| log.index));
    // The existing snapshot is only useful if the log still has all entries after it.
    let mut current = {
        let current = shared.storage.snapshots.current.lock();
        if shared.storage.snapshots.index() >= purged { current.clone() } else { None }
    };
    if !shared.peers.snapshot_errors().is_empty() {
        // The peer may have rejected the last snapshot because it was damaged, or because it contained tables that have
        // since been merged.
        shared.storage.maintenance.scrub_soon();
        current = None;
    }

    let current = match current {
        Some(current) => current,
        None if purged.is_none() && shared.storage.snapshots.index().is_none() => return Ok(None),
        None => build(&shared.storage).await?,
    };

    let dir = shared.storage.snapshots.fresh_dir(&shared.storage.dirs.snapshots(), "sent");
    let meta = current.meta.clone();
    let mut files = SnapshotFiles::temporary(dir);
    // This lets the transport send only the records that the peer lacks.
    files.delta = Some(super::delta::send);
    let linked = host::spawn_blocking(move || link_all(&current.dir.0, &files.dir).map(|()| files));
    let snapshot = linked.await.map_err(io::Error::other)??;
    Ok(Some(SnapshotOf::<TypeConfig, SnapshotFiles> { meta, snapshot }))
}

fn meta(position: &Position) -> Meta {
    let membership = openraft::alias::StoredMembershipOf::<TypeConfig>::clone(&position.membership);
    Meta { last_log_id: position.log, last_membership: membership }
}

fn link_all(from: &Path, to: &Path) -> io::Result<()> {
    std::fs::create_dir_all(to)?;
    for file in std::fs::read_dir(from)? {
        let file = file?;
        std::fs::hard_link(file.path(), to.join(file.file_name()))?;
    }
    Ok(())
}

/// Verifies the checksums of a full snapshot, and that it continues this node's journal. This happens before the
/// snapshot is passed to openraft, because an error during installation would stop this node.
///
/// # Errors
/// Fails with a description of the damage or the conflict.
pub(crate) async fn verify(published: &PublishedState, dir: PathBuf) -> io::Result<()> {
    let heads = published.newest().state.heads;
    let continues_journal = move || {
        StateDb::verify_files(&dir)?;
        let db = StateDb::open_read_only(&dir)?;
        // The snapshot must have this node's last record with the same digest, unless the sender has dropped it.
        match db.get(heads.seq)? {
            Some(row) => Ok(row.bytes.starts_with(&heads.digest())),
            None => Ok(heads.seq <= retention::dropped(&db)?),
        }
    };

    match host::spawn_blocking(continues_journal).await? {
        Ok(true) => Ok(()),
        Ok(false) => Err(io::Error::other(format!("the snapshot does not contain this node's record {}", heads.seq))),
        Err(StoreError::Damaged { what, detail, .. }) => {
            Err(io::Error::other(format!("the sender's {what} is damaged: {detail}")))
        }
        Err(error) => Err(io::Error::other(error)),
    }
}

/// Verifies a snapshot, replaces the state database with it, and returns its state. Blocks while the entire snapshot is
/// read.
///
/// # Errors
/// Fails if the snapshot is invalid or on an I/O error. An error before the replacement leaves the database unchanged.
pub(crate) fn install(
    storage: &Storage,
    published: &PublishedState,
    expected: &Meta,
    files: &SnapshotFiles,
) -> Result<(AppliedState, Position), LoadError> {
    let started = Instant::now();
    tracing::info!(snapshot = %files.dir.display(), "installing a snapshot because this node is too far behind");

    let mut day_starts = Vec::new();
    let (loaded, position) = {
        let db = StateDb::open(&files.dir)?;
        let LoadedState { applied_state: loaded, position, .. } =
            state::load_with_day_starts(&db, |_, _| {}, |start| day_starts.push(start))?;
        // Loading reads a saved state and replays the later records, which checks their digests. There may have been no
        // later records, so compare the state with the last record here.
        if db.get(position.seq)?.is_some_and(|row| !row.bytes.starts_with(&loaded.ledger.state.journal_digest())) {
            return Err(LoadError::Damaged("the snapshot's state does not match its last record".to_owned()));
        }
        (loaded, position)
    };
    check_cluster_and_position(published, expected, &loaded, &position)?;
    storage.journal.rules.require(loaded.ledger.state.rules);
    storage.journal.rules.store().map_err(LoadError::RulesMark)?;

    let state = storage.dirs.state();
    storage.journal.replace(|| {
        StateDb::replace(&state, &files.dir)?;
        let db = StateDb::open(&state)?;
        Ok::<_, StoreError>((db, position.clone()))
    })?;
    storage.flusher.mark_flushed(&position);
    storage.flusher.save_day_starts(day_starts);
    *storage.snapshots.installed.lock() = position.log.map(|log| log.index);

    histogram!(metrics::RAFT_SNAPSHOT_INSTALL).record(started.elapsed());
    tracing::info!(seq = position.seq, took = ?started.elapsed(), "snapshot installed");
    Ok((loaded, position))
}

fn check_cluster_and_position(
    published: &PublishedState,
    expected: &Meta,
    loaded: &AppliedState,
    position: &Position,
) -> Result<(), LoadError> {
    let ours = published.newest();
    let ours = &ours.state.cluster_id;
    let theirs = &loaded.ledger.state.cluster_id;
    if !ours.is_empty() && ours != theirs {
        return Err(LoadError::Damaged("the snapshot belongs to another cluster".to_owned()));
    }

    if position.log != expected.last_log_id {
        let found = position.log.map_or(0, |log| log.index);
        return Err(LoadError::Damaged(format!(
            "the snapshot ends at log entry {found}, which does not match its metadata"
        )));
    }
    Ok(())
}

/// Removes the snapshots left over from an earlier run.
///
/// # Errors
/// Fails on an I/O error.
pub(crate) fn clear(root: &Path) -> io::Result<()> {
    if root.exists() {
        std::fs::remove_dir_all(root)?;
    }
    std::fs::create_dir_all(root)
}
