//! Opens the files in a node's data directory, and checks that they belong to this node.

use std::sync::Arc;

use quartermaster_core::domain::state::FIRST_RULES;
use tokio::sync::watch;

use super::obstacles::addresses;
use super::shared::Dirs;
use super::start::{Options, StartError};
use crate::apply::journal::Position;
use crate::apply::room::Now;
use crate::apply::state::{self, AppliedState};
use crate::apply::{last_resort, snapshot};
use crate::cluster::bootstrap::FirstCommand;
use crate::cluster::history;
use crate::log::{LogOptions, LogStore};
use crate::store::{Ballast, StateDb, StoreError, Wal};
use crate::types::{Phase, remove_snapshot};

/// The data of a node, as it was found on disk.
pub(super) struct Opened {
    pub log: LogStore,
    pub db: StateDb,
    pub applied_state: AppliedState,
    pub position: Position,
    pub replayed: u64,
    pub first: Option<FirstCommand>,
}

/// Opens the databases and replays the journal up to its last flushed position. This function blocks.
fn open(options: &Options, phase: &watch::Sender<Phase>) -> Result<Opened, StartError> {
    let dirs = Dirs { root: options.dir.clone() };
    let first = FirstCommand::read(&dirs, &options.cluster)?;
    if first.as_ref().is_some_and(FirstCommand::restores) {
        // A rescued node starts a new cluster, to which the old cluster's verdict does not apply.
        crate::ignore(std::fs::remove_file(dirs.conflict()));
    }
    history::check_no_conflict(&dirs)?;
    addresses::recall_addresses(&options.dir);

    remove_leftovers(&dirs)?;
    let ballast = Ballast::of(&dirs.root);
    let db = ballast.lend(|| StateDb::open(&dirs.state()))?;
    let progress = |done, total| {
        phase.send_replace(Phase::Replaying { done, total });
    };
    let (applied_state, position, replayed) = state::load(&db, progress).map_err(StartError::other)?;
    let held = &applied_state.ledger.state.cluster_id;
    let expected = options.cluster.as_str();
    if !held.is_empty() && held.as_str() != expected && !first.as_ref().is_some_and(FirstCommand::restores) {
        return Err(StartError::Other(format!(
            "the data in {} belongs to cluster {held}, not {expected}",
            options.dir.display()
        )));
    }
    if !held.is_empty() && applied_state.ledger.state.rules < FIRST_RULES {
        return Err(StoreError::Unreleased { what: "journal", path: dirs.state() }.into());
    }

    let now = Now::new(&applied_state.ledger.state, position.clone());
    if let Err(error) = last_resort::before_start(&db, &ballast, &now, options.flush_policy.drop_when_full) {
        tracing::warn!(%error, "cannot free disk space before starting");
    }

    let log = LogStore::open(
        &dirs.log(),
        &dirs.wal(),
        LogOptions { is_wal_marked: options.is_upgraded, on_sync: options.on_sync.clone(), ..LogOptions::default() },
    )?;
    snapshot::clear(&dirs.snapshots()).map_err(StartError::other)?;
    Ok(Opened { log, db, applied_state, position, replayed, first })
}

/// Removes the temporary files of an earlier run. This comes first, because the disk may be full.
fn remove_leftovers(dirs: &Dirs) -> Result<(), StoreError> {
    remove_snapshot(&dirs.snapshots());
    remove_snapshot(&dirs.received());
    StateDb::remove_leftovers(&dirs.state())?;
    Wal::remove_leftovers(&dirs.wal())
}

/// Opens the databases on a blocking thread, because replaying the journal can take a while.
pub(super) async fn open_in_background(
    options: Options,
    phase: Arc<watch::Sender<Phase>>,
) -> Result<Opened, StartError> {
    tokio::task::spawn_blocking(move || open(&options, &phase)).await.map_err(StartError::other)?
}
