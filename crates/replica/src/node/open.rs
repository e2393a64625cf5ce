//! Opens the files in a node's data directory, and checks that they belong to this node.
//!
//! The state is loaded from a checkpoint, and the journal's later records are replayed. This must also work on a full
//! disk, so space is freed before the Raft log is opened.

use std::sync::Arc;

use quartermaster_system::identity::RescueNotice;
use tokio::sync::watch;

use super::known_addresses::{self, KnownAddresses};
use super::obstacles::addresses;
use super::running_time::RunningTime;
use super::shared::Dirs;
use super::start::{Options, StartError};
use crate::apply::journal::{Journal, Position};
use crate::apply::room::RetentionInputs;
use crate::apply::rules_mark::RulesMark;
use crate::apply::state::{self, AppliedState, LoadedState};
use crate::apply::{last_resort, snapshot};
use crate::cluster::bootstrap::FirstCommand;
use crate::cluster::{history, rescue_notice};
use crate::host;
use crate::log::{LogOptions, LogStore};
use crate::read::published_state::FrozenState;
use crate::store::{Ballast, StateDb, StoreError, Wal};
use crate::types::{Phase, remove_snapshot};

/// The data of a node, as it was found on disk.
pub(super) struct NodeData {
    pub log: LogStore,
    pub journal: Journal,
    pub applied_state: AppliedState,
    pub position: Position,
    /// The number of records that were replayed after the checkpoint.
    pub replayed: u64,
    /// The first state of each day that still needs its checkpoint.
    pub day_starts: Vec<FrozenState>,
    /// The command that creates or restores the cluster, if that is still to be done.
    pub first: Option<FirstCommand>,
    pub known_addresses: KnownAddresses,
    pub running_time: RunningTime,
    /// The notices that this node shows to the clusters that it was rescued from.
    pub rescue_notices: Vec<RescueNotice>,
}

/// Opens the databases and replays the journal up to its last flushed position. This function blocks.
fn open(options: &Options, phase: &watch::Sender<Phase>) -> Result<NodeData, StartError> {
    let dirs = Dirs { root: options.dir.clone() };
    let first = FirstCommand::read(&dirs, &options.cluster)?;
    if first.as_ref().is_some_and(FirstCommand::restores) {
        // The conflict file keeps a node from starting after its peers have rejected its data. A restore or rescue
        // founds a new cluster on that data, so the rejection no longer applies.
        crate::ignore(std::fs::remove_file(dirs.conflict()));
    }
    rescue_notice::check_at_start(&dirs.root, &options.cluster)?;
    history::check_no_conflict(&dirs)?;
    let rescue_notices = rescue_notice::files::own_notices(&dirs.root).map_err(StartError::other)?;

    addresses::recall_addresses(&options.dir);
    let known_addresses = known_addresses::recall(&options.dir);

    remove_leftovers(&dirs)?;
    // Opening the database writes files. The ballast is a placeholder file that lends its space if the disk is full.
    let ballast = Ballast::of(&dirs.root);
    let db = ballast.lend(|| StateDb::open(&dirs.state()))?;

    let progress = |done, total| {
        phase.send_replace(Phase::Replaying { done, total });
    };
    let mut day_starts = Vec::new();
    let loaded = state::load_with_day_starts(&db, progress, |start| day_starts.push(start));
    let LoadedState { applied_state, position, replayed } = loaded.map_err(StartError::other)?;

    let stored_cluster = &applied_state.ledger.state.cluster_id;
    let expected = options.cluster.as_str();
    if !stored_cluster.is_empty()
        && stored_cluster.as_str() != expected
        && !first.as_ref().is_some_and(FirstCommand::restores)
    {
        return Err(StartError::Other(format!(
            "the data in {} belongs to cluster {stored_cluster}, not {expected}",
            options.dir.display()
        )));
    }

    let inputs = RetentionInputs::new(&applied_state.ledger.state, position.clone());
    if let Err(error) = last_resort::before_start(&db, &ballast, &inputs, options.flush_policy.drop_when_full) {
        tracing::warn!(%error, "cannot free disk space before starting");
    }

    let log = LogStore::open(
        &dirs.log(),
        &dirs.wal(),
        LogOptions { is_wal_marked: true, on_sync: options.on_sync.clone(), ..LogOptions::default() },
    )?;
    snapshot::clear(&dirs.snapshots()).map_err(StartError::other)?;

    // Record the data's rules version in the directory, so that an older binary refuses to open it.
    let rules = RulesMark::new(options.on_rules.clone());
    rules.require(applied_state.ledger.state.rules);
    rules.store().map_err(StartError::other)?;
    let journal = Journal::new(db, position.clone(), rules);
    let running_time = RunningTime::recall(&dirs.root, options.newest_rules, applied_state.ledger.state.now);
    Ok(NodeData {
        log,
        journal,
        applied_state,
        position,
        replayed,
        day_starts,
        first,
        known_addresses,
        running_time,
        rescue_notices,
    })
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
) -> Result<NodeData, StartError> {
    host::spawn_blocking(move || open(&options, &phase)).await.map_err(StartError::other)?
}
