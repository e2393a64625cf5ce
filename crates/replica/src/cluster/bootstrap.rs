//! Bootstraps a cluster by applying its first command, which either creates a new cluster or restores one from a backup
//! or a surviving disk. The command is kept in a file in the data directory until it has been applied.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind};
use std::path::Path;
use std::sync::Arc;

use openraft::Membership;
use openraft::alias::EntryOf;
use openraft::entry::RaftEntry as _;
use openraft::storage::{RaftLogStorage as _, RaftLogStorageExt as _};
use quartermaster_core::codec;
use quartermaster_core::domain::cluster::restore::RestoreCluster;
use quartermaster_core::domain::cluster::{self, InitCluster};
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::engine::record::Outcome;
use quartermaster_core::domain::state::{NEWEST_RULES, State};
use quartermaster_system::durable;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::time::Instant;

use super::clock;
use super::members::system;
use crate::log::{LogHandle, LogId, LogStore, Vote};
use crate::node::purge;
use crate::node::shared::{Dirs, Raft, Shared};
use crate::node::start::{ATTEMPT_TIMEOUT, StartError};
use crate::types::{Member, SubmitWhen, TypeConfig};
use crate::write::submit;
use crate::{Unavailable, host};

/// Format version of `init.bin` and `restore.bin`.
const FORMAT: u8 = 1;

/// The command that bootstraps a cluster.
pub(crate) enum FirstCommand {
    /// Create a new cluster.
    Init(InitCluster),
    /// Continue from the existing records under a new cluster id.
    Restore(RestoreCluster),
}

/// Writes the first command atomically and durably.
pub(crate) fn write(path: &Path, first: &impl Serialize) -> io::Result<()> {
    durable::replace(path, &codec::encode(FORMAT, first), durable::PUBLIC)
}

fn failed(cause: impl ToString) -> StartError {
    StartError::Other(cause.to_string())
}

fn read<T: DeserializeOwned>(path: &Path) -> Result<Option<T>, StartError> {
    let failed = |action: &str, error: &dyn std::fmt::Display| {
        StartError::Other(format!("cannot {action} {}: {error}", path.display()))
    };
    match quartermaster_types::text::read_bytes(path, quartermaster_types::text::MAX_FILE_BYTES) {
        Ok(bytes) => codec::decode(FORMAT, &bytes).map(Some).map_err(|error| failed("decode", &error)),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(failed("read", &error)),
    }
}

impl FirstCommand {
    /// Reads the command that still has to be applied, if any. A restore command for another cluster id is ignored,
    /// because it was left by an interrupted `cluster rescue`.
    pub(crate) fn read(dirs: &Dirs, cluster: &str) -> Result<Option<FirstCommand>, StartError> {
        let restore: Option<RestoreCluster> = read(&dirs.restore())?;
        if let Some(restore) = restore.filter(|restore| restore.cluster_id == cluster) {
            return Ok(Some(FirstCommand::Restore(restore)));
        }
        Ok(read(&dirs.init())?.map(FirstCommand::Init))
    }

    /// Returns true if the command restores the records of another cluster.
    pub(crate) const fn restores(&self) -> bool {
        matches!(self, FirstCommand::Restore(_))
    }

    /// Returns the time zone of a new cluster.
    pub(crate) fn zone(&self) -> Option<String> {
        match self {
            FirstCommand::Init(init) => Some(init.zone.to_string()),
            FirstCommand::Restore(_) => None,
        }
    }
}

/// Returns true if the node has voted for itself, but has no log. A crash during its first start can cause this, because
/// a vote is synced before the entries of its group. openraft then refuses to initialize the node, which has no members.
pub(crate) fn has_only_vote(log: &LogHandle, node: u64) -> bool {
    log.last().is_none() && log.voted_leader().is_some_and(|leader| leader.node_id == node)
}

/// Adds an entry to the log that makes this node the only member, so that it can lead without the others.
pub(crate) async fn make_only_member(log: &mut LogStore, node: u64, member: &Member) -> Result<(), StartError> {
    let state = log.get_log_state().await.map_err(failed)?;
    let id = match state.last_log_id {
        Some(last) => LogId::new(last.leader_id, last.index + 1),
        // This is the id that openraft gives to the first entry.
        None => LogId::new(Vote::new(0, node).leader_id, 0),
    };

    let only = Membership::new(vec![BTreeSet::from([node])], BTreeMap::from([(node, member.clone())]));
    let entry = EntryOf::<TypeConfig>::new_membership(id, only.map_err(failed)?);
    log.blocking_append([entry]).await.map_err(failed)
}

/// Makes this node the cluster's only member, applies the first command, and then removes the command's file.
pub(crate) async fn begin(shared: &Arc<Shared>, raft: &Raft, first: FirstCommand) -> Result<(), StartError> {
    if !raft.is_initialized().await.map_err(failed)? {
        let members = BTreeMap::from([(shared.node, shared.member.clone())]);
        raft.initialize(members).await.map_err(|error| failed(format!("cannot bootstrap the cluster: {error}")))?;
    }

    let file = match first {
        FirstCommand::Init(init) => {
            propose_until(shared, |state| !state.cluster_id.is_empty(), || Command::InitCluster(init.clone())).await?;
            for command in cluster::initial_commands(shared.newest_rules) {
                propose_initial(shared, &command).await;
            }
            shared.storage.dirs.init()
        }
        FirstCommand::Restore(restore) => {
            propose_until(
                shared,
                |state| state.rules >= NEWEST_RULES,
                || Command::UpgradeRules { rules: NEWEST_RULES },
            )
            .await?;
            let command =
                || Command::RestoreCluster(Box::new(RestoreCluster { now: clock::wall(), ..restore.clone() }));
            propose_until(shared, |state| state.cluster_id == restore.cluster_id, command).await?;

            // Cluster time was frozen at the old cluster's last record until the restore was applied.
            shared.clock.release();
            forget_old_cluster(shared, raft).await?;
            tracing::warn!(from = %restore.from, cluster = %restore.cluster_id, "cluster restored");
            shared.storage.dirs.restore()
        }
    };

    // If the node is stopping, the command may not have been applied, so the next start needs the file.
    if !shared.phase.borrow().runs() {
        return Ok(());
    }

    // Sync the removal. If the file reappeared after a power failure, a newer binary would repeat the steps above, and
    // upgrade the rules version without checking that the other members support it.
    let path = file.clone();
    let root = shared.storage.dirs.root.clone();
    let removed = host::file_io(move || std::fs::remove_file(path).and_then(|()| durable::sync_dir(&root))).await;
    removed.map_err(|error| failed(format!("{}: {error}", file.display())))
}

/// Removes all traces of the old cluster from the log and the snapshot. Otherwise a node that is killed while joining
/// would find the old cluster id and refuse to restart. No node can join until this has finished.
async fn forget_old_cluster(shared: &Shared, raft: &Raft) -> Result<(), StartError> {
    let index = shared.published.newest().index();
    while shared.phase.borrow().runs() {
        if purge::renew_snapshot(shared, raft).await && shared.storage.snapshots.index() >= Some(index) {
            break;
        }
    }
    raft.trigger().purge_log(index).await.map_err(failed)
}

/// Proposes a command until the state shows that it is applied.
async fn propose_until(
    shared: &Arc<Shared>,
    is_applied: impl Fn(&State) -> bool,
    command: impl Fn() -> Command,
) -> Result<(), StartError> {
    while shared.phase.borrow().runs() && !is_applied(&shared.published.newest().state) {
        match propose(shared, &command()).await {
            Ok(Outcome::Refused(refusal)) if !is_applied(&shared.published.newest().state) => {
                return Err(failed(format!("cannot bootstrap the cluster: {refusal:?}")));
            }
            Ok(_) => {}
            Err(error) => tracing::debug!(%error, "retrying the bootstrap command"),
        }
    }
    Ok(())
}

/// Proposes one of a new cluster's initial commands. A refusal is harmless: it means the command was already applied.
async fn propose_initial(shared: &Arc<Shared>, command: &Command) {
    while shared.phase.borrow().runs() {
        match propose(shared, command).await {
            Ok(_) => return,
            Err(error) => tracing::debug!(%error, "retrying an initial command of the new cluster"),
        }
    }
}

async fn propose(shared: &Arc<Shared>, command: &Command) -> Result<Outcome, Unavailable> {
    let deadline = Instant::now() + ATTEMPT_TIMEOUT;
    let when = SubmitWhen::CatchingUpOrServing;
    submit::submit(shared, &system(), None, command, deadline, when).await.map(|answer| answer.outcome)
}
