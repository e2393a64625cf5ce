//! The types that openraft is configured with.

use std::path::{Path, PathBuf};
use std::{fmt, io};

use bytes::Bytes;
use quartermaster_core::domain::rules::Rules;
use quartermaster_core::domain::state::Heads;
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;

use crate::host;

openraft::declare_raft_types!(
    /// Quartermaster's openraft types. A log entry holds a batch of intents. Applying one returns nothing to openraft:
    /// each node responds to its own callers when it applies their intents.
    pub TypeConfig:
        D = Batch,
        R = (),
        NodeId = u64,
        Node = Member,
        AsyncRuntime = host::RaftRuntime,
);

/// One log entry's payload: a batch as `domain::ledger` encodes it. Cloning is cheap.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Batch(pub Bytes);

impl fmt::Debug for Batch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Batch({} bytes)", self.0.len())
    }
}

impl fmt::Display for Batch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} bytes", self.0.len())
    }
}

/// A member of the cluster with its addresses, as openraft's membership stores it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    pub name: String,
    /// The host and port at which peers reach the member.
    pub peer: String,
    /// The URL at which clients reach the member.
    pub api: String,
}

impl fmt::Display for Member {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} at {}", self.name, self.peer)
    }
}

/// A snapshot as openraft passes it on: a directory with the files of a RocksDB checkpoint of the `state` database.
#[derive(Debug)]
pub struct SnapshotFiles {
    /// The directory of the files.
    pub dir: PathBuf,
    /// True if the files are this node's own, apart from records that were verified as they arrived.
    pub is_verified: bool,
    /// Set if the snapshot can be sent incrementally.
    pub delta: Option<DeltaSource>,
    _remover: Option<OwnedDir>,
}

/// A blocking function that reads the snapshot in a directory, and produces the chunks of an incremental snapshot.
pub type DeltaSource = fn(&Path, &DeltaBase, &mpsc::Sender<Bytes>) -> io::Result<()>;

/// The end of the journal that an incremental snapshot continues. It is sent to peers, so its fields cannot change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeltaBase {
    /// The last record, and the heads of the hash chains.
    pub heads: Heads,
    /// The rules version after that record.
    pub rules: Rules,
    /// True to ask for the newest checkpoint, which saves replaying the missed records.
    pub wants_checkpoint: bool,
}

impl SnapshotFiles {
    /// Wraps a directory without taking ownership of it.
    #[must_use]
    pub const fn new(dir: PathBuf) -> SnapshotFiles {
        SnapshotFiles { dir, is_verified: false, delta: None, _remover: None }
    }

    /// Wraps a directory that is removed on drop, even if openraft drops the snapshot without sending it.
    pub(crate) fn temporary(dir: PathBuf) -> SnapshotFiles {
        SnapshotFiles { _remover: Some(OwnedDir(dir.clone())), ..SnapshotFiles::new(dir) }
    }
}

/// A directory that is removed on drop. Removal runs on a blocking thread, because there may be many files.
#[derive(Debug)]
pub(crate) struct OwnedDir(pub PathBuf);

impl Drop for OwnedDir {
    fn drop(&mut self) {
        let dir = std::mem::take(&mut self.0);
        match tokio::runtime::Handle::try_current() {
            Ok(_) => drop(host::spawn_blocking(move || remove_snapshot(&dir))),
            Err(_) => remove_snapshot(&dir),
        }
    }
}

/// Removes the directory of an old snapshot.
pub(crate) fn remove_snapshot(dir: &Path) {
    if let Err(error) = std::fs::remove_dir_all(dir)
        && error.kind() != io::ErrorKind::NotFound
    {
        tracing::warn!(%error, dir = %dir.display(), "cannot remove an old snapshot");
    }
}
