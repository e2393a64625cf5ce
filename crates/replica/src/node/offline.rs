//! Offline operations on a stopped node's files or on a backup: verifying the data, and restoring a cluster from it.

use std::path::Path;
use std::sync::Arc;

use openraft::EntryPayload;
use openraft::storage::{RaftLogReader as _, RaftLogStorage as _};
use quartermaster_core::domain::cluster::restore::RestoreCluster;
use quartermaster_core::domain::state::State;
use quartermaster_core::domain::stored::batch::open_batch;

use super::shared::Dirs;
use super::start::StartError;
use crate::apply::journal::{POSITION_KEY, Position};
use crate::apply::state::{self, LoadedState};
use crate::apply::verify::{Verification, verify_database};
use crate::cluster::bootstrap;
pub use crate::cluster::rescue_notice::files::{add_rescue_notice, ignore_rescue, obeyed_rescue_notice};
use crate::log::{LogOptions, LogStore};
use crate::peers::messages::Vote;
use crate::store::StateDb;
use crate::types::Member;

/// Number of log entries applied at a time.
const ENTRIES_AT_A_TIME: u64 = 1_024;

/// Loads the state database in `dir` as a node would, and recomputes the journal's hash chains. This function blocks.
/// `progress` receives the number of records read so far and the total.
///
/// # Errors
/// Fails if something is missing or was changed.
pub fn check(dir: &Path, mut progress: impl FnMut(u64, u64)) -> Result<(State, Verification), StartError> {
    let db = StateDb::open_read_only(dir)?;
    let verified = verify_database(&db, None, &mut progress).map_err(StartError::other)?;
    let LoadedState { applied_state, position, .. } = state::load(&db, |_, _| {}).map_err(StartError::other)?;
    let state = applied_state.ledger.state;
    if (position.seq, state.journal_digest()) != (verified.seq, verified.digest) {
        return Err(StartError::Other("the state does not match the journal's last record".to_owned()));
    }
    Ok((state, verified))
}

/// Creates a log for an existing state database, as if the database had arrived in a snapshot. Nodes that join later
/// therefore get a snapshot too.
///
/// # Errors
/// Fails if there is a log already, or on an I/O error.
pub async fn make_log(data_dir: &Path, node: u64) -> Result<(), StartError> {
    let dirs = Dirs { root: data_dir.to_owned() };
    StateDb::sync_files(&dirs.state())?;
    let position = StateDb::open_read_only(&dirs.state())?.meta(POSITION_KEY)?;
    let position = position.map(|bytes| Position::decode(&bytes).map_err(StartError::other)).transpose()?;
    let last = position.and_then(|position| position.log);
    let last = last.ok_or_else(|| StartError::Other("the backup is empty".to_owned()))?;

    LogStore::create(&dirs.log(), &dirs.wal())?;
    let mut log = LogStore::open(&dirs.log(), &dirs.wal(), LogOptions::default())?;
    // Continue from the term of the last entry.
    log.save_vote(&Vote::new(last.leader_id.term, node)).await.map_err(StartError::other)?;
    // Purging an empty log makes it continue after `last`, as it does when a snapshot is installed.
    log.purge(last).await.map_err(StartError::other)
}

/// Writes the first command of a restored cluster for the node's next start. A node of any other cluster ignores it.
/// This function blocks.
///
/// # Errors
/// Fails if the file cannot be written.
pub fn write_first_command(data_dir: &Path, restore: &RestoreCluster) -> Result<(), StartError> {
    let path = Dirs { root: data_dir.to_owned() }.restore();
    bootstrap::write(&path, restore)
        .map_err(|error| StartError::Other(format!("cannot write {}: {error}", path.display())))
}

/// The data of a stopped node, after its log has been applied.
#[derive(Debug)]
pub struct Survivor {
    /// The state after the last log entry.
    pub state: State,
    /// The members known to the node, by id.
    pub members: Vec<(u64, Member)>,
}

/// Loads the state of a stopped node and applies its whole log. It is no longer possible to tell which of the last
/// entries were committed, so all of them are kept.
///
/// # Errors
/// Fails if something is missing or damaged.
pub async fn load_survivor(data_dir: &Path) -> Result<Survivor, StartError> {
    let dirs = Dirs { root: data_dir.to_owned() };
    let db = StateDb::open_read_only(&dirs.state())?;
    let LoadedState { mut applied_state, position, .. } = state::load(&db, |_, _| {}).map_err(StartError::other)?;

    let mut log = LogStore::open(&dirs.log(), &dirs.wal(), LogOptions::default())?;
    let mut members = Arc::unwrap_or_clone(position.membership).membership().clone();
    let end = log.get_log_state().await.map_err(StartError::other)?.last_log_id.map_or(0, |last| last.index + 1);
    let mut next = position.log.map_or(0, |last| last.index + 1);
    let mut reader = log.get_log_reader().await;

    while next < end {
        let to = end.min(next + ENTRIES_AT_A_TIME);
        for entry in reader.try_get_log_entries(next..to).await.map_err(StartError::other)? {
            next = entry.log_id.index + 1;
            match entry.payload {
                EntryPayload::Blank => {}
                EntryPayload::Membership(newer) => members = newer,
                EntryPayload::Normal(batch) => {
                    let (stamp, intents) = open_batch(&batch.0).map_err(StartError::other)?;
                    let intents = intents.collect::<Result<Vec<_>, _>>().map_err(StartError::other)?;
                    applied_state.apply(&stamp, intents, |_applied| {});
                }
            }
        }
    }

    let members = members.nodes().map(|(&node, member)| (node, member.clone())).collect();
    Ok(Survivor { state: applied_state.ledger.state, members })
}
