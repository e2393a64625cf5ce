//! Raft snapshots. A snapshot is a hard-linked copy of the state database, and is installed by swapping directories.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use ::metrics::histogram;
use openraft::RaftSnapshotBuilder;
use openraft::alias::{SnapshotMetaOf, SnapshotOf};
use openraft::async_runtime::WatchReceiver;
use parking_lot::{Mutex, MutexGuard};
use tokio::time::Instant;

use super::journal::Position;
use super::retention;
use super::state::{self, AppliedState, Unloadable};
use crate::node::shared::Shared;
use crate::store::{StateDb, StoreError};
use crate::types::{OwnedDir, SnapshotFiles, TypeConfig};
use crate::{host, metrics};

type Meta = SnapshotMetaOf<TypeConfig>;

/// This node's newest snapshot, and the counter used to name snapshot directories.
#[derive(Default)]
pub(crate) struct Snapshots {
    /// The last log entry in the newest snapshot.
    index: Mutex<Option<u64>>,
    /// The files of the newest snapshot, which are kept only briefly.
    current: Mutex<Option<Arc<(OwnedDir, Meta)>>>,
    /// The last log entry in the snapshot that this process installed last.
    installed: Mutex<Option<u64>>,
    next: AtomicU64,
}

impl Snapshots {
    /// Returns an unused directory path for a snapshot.
    #[must_use]
    pub(crate) fn fresh_dir(&self, root: &Path, what: &str) -> PathBuf {
        root.join(format!("{what}-{}", self.next.fetch_add(1, Ordering::Relaxed)))
    }

    /// Makes `dir` the newest snapshot and removes the previous one.
    fn replace(&self, dir: PathBuf, meta: Meta) -> Arc<(OwnedDir, Meta)> {
        *lock(&self.index) = meta.last_log_id.map(|log| log.index);
        Arc::clone(lock(&self.current).insert(Arc::new((OwnedDir(dir), meta))))
    }

    /// Removes the newest snapshot's files, because their hard links would keep merged tables and dropped days on disk.
    /// A peer that needs a snapshot gets a new one.
    pub(crate) fn release(&self) {
        lock(&self.current).take();
    }

    /// Returns the index of the last log entry in the snapshot that this process installed last.
    #[must_use]
    pub(crate) fn installed(&self) -> Option<u64> {
        *lock(&self.installed)
    }

    /// Returns the index of the last log entry in the newest snapshot.
    #[must_use]
    pub(crate) fn index(&self) -> Option<u64> {
        *lock(&self.index)
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock()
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
        let built = build(&self.shared).await?;
        let dir = built.0.0.clone();
        let meta = built.1.clone();
        // openraft keeps only the metadata; `for_peer` provides the files.
        Ok(SnapshotOf::<TypeConfig, SnapshotFiles> { meta, snapshot: SnapshotFiles::new(dir) })
    }
}

/// Takes a new snapshot and makes it the current one.
async fn build(shared: &Shared) -> Result<Arc<(OwnedDir, Meta)>, io::Error> {
    let begun = Instant::now();
    let dir = shared.snapshots.fresh_dir(&shared.dirs.snapshots(), "own");
    let position = shared.flusher.snapshot(dir.clone()).await.map_err(io::Error::other)?;
    histogram!(metrics::RAFT_SNAPSHOT_BUILD).record(begun.elapsed());
    Ok(shared.snapshots.replace(dir, meta(&position)))
}

/// Returns a snapshot that is recent enough for a peer to catch up from the remaining log entries. The snapshot is a
/// directory of hard links that the caller owns. Returns `None` if the log has never been purged.
///
/// # Errors
/// Fails on an I/O error.
pub(crate) async fn for_peer(shared: &Shared) -> Result<Option<SnapshotOf<TypeConfig, SnapshotFiles>>, io::Error> {
    let purged = shared.raft().and_then(|raft| raft.metrics().borrow_watched().purged.map(|log| log.index));
    let mut current = {
        let current = lock(&shared.snapshots.current);
        if shared.snapshots.index() >= purged { current.clone() } else { None }
    };
    if !shared.peers.snapshot_errors().is_empty() {
        // The peer may have rejected the last snapshot because it was damaged, or because it contained tables that have
        // since been merged.
        shared.maintenance.scrub_soon();
        current = None;
    }
    let current = match current {
        Some(current) => current,
        None if purged.is_none() && shared.snapshots.index().is_none() => return Ok(None),
        None => build(shared).await?,
    };

    let dir = shared.snapshots.fresh_dir(&shared.dirs.snapshots(), "sent");
    let meta = current.1.clone();
    let mut files = SnapshotFiles::temporary(dir);
    files.delta = Some(super::delta::send);
    let linked = host::spawn_blocking(move || link_all(&current.0.0, &files.dir).map(|()| files));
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
pub(crate) async fn verify(shared: &Shared, dir: PathBuf) -> io::Result<()> {
    let heads = shared.published.newest().state.heads;
    let read = move || {
        StateDb::verify_files(&dir)?;
        let db = StateDb::open_read_only(&dir)?;
        match db.get(heads.seq)? {
            Some(row) => Ok(row.bytes.starts_with(&heads.digest())),
            None => Ok(heads.seq <= retention::dropped(&db)?),
        }
    };

    match host::spawn_blocking(read).await? {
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
    shared: &Shared,
    expected: &Meta,
    files: &SnapshotFiles,
) -> Result<(AppliedState, Position), Unloadable> {
    let begun = Instant::now();
    tracing::info!(snapshot = %files.dir.display(), "installing a snapshot because this node is too far behind");
    let mut day_starts = Vec::new();
    let (loaded, position) = {
        let db = StateDb::open(&files.dir)?;
        let (loaded, position, _) = state::load_with_day_starts(&db, |_, _| {}, |start| day_starts.push(start))?;
        // Replaying a record verifies the checkpoint before it, but there may have been none to replay.
        if db.get(position.seq)?.is_some_and(|row| !row.bytes.starts_with(&loaded.ledger.state.journal_digest())) {
            return Err(Unloadable::Damaged("the snapshot's state does not match its last record".to_owned()));
        }
        (loaded, position)
    };
    check(shared, expected, &loaded, &position)?;
    shared.journal.rules.require(loaded.ledger.state.rules);
    shared.journal.rules.store().map_err(Unloadable::RulesMark)?;

    let state = shared.dirs.state();
    shared.journal.replace(|| {
        StateDb::replace(&state, &files.dir)?;
        let db = StateDb::open(&state)?;
        Ok::<_, StoreError>((db, position.clone()))
    })?;
    shared.flusher.mark_flushed(&position);
    shared.flusher.save_day_starts(day_starts);
    *lock(&shared.snapshots.installed) = position.log.map(|log| log.index);
    histogram!(metrics::RAFT_SNAPSHOT_INSTALL).record(begun.elapsed());
    tracing::info!(seq = position.seq, took = ?begun.elapsed(), "snapshot installed");
    Ok((loaded, position))
}

fn check(shared: &Shared, expected: &Meta, loaded: &AppliedState, position: &Position) -> Result<(), Unloadable> {
    let ours = shared.published.newest();
    let ours = &ours.state.cluster_id;
    let theirs = &loaded.ledger.state.cluster_id;
    if !ours.is_empty() && ours != theirs {
        return Err(Unloadable::Damaged("the snapshot belongs to another cluster".to_owned()));
    }
    if position.log != expected.last_log_id {
        let found = position.log.map_or(0, |log| log.index);
        return Err(Unloadable::Damaged(format!(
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
