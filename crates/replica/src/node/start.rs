//! Starts a replica from its data directory and shuts it down. Startup opens the databases, replays the journal, checks
//! for a rolled-back disk, spawns the tasks, and catches up with the leader before it serves requests.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use openraft::RaftLogReader;
use openraft::storage::RaftLogStorage;
use quartermaster_core::domain::cluster::InitCluster;
use tokio::sync::watch;
use tokio::time::Instant;

use super::background;
use super::counters::Counters;
use super::health::commits::{self, Commits};
use super::health::handover;
use super::obstacles::{self, PeerObstacles, busy};
use super::open::{Opened, open_in_background};
use super::peer_requests::PeerRequests;
use super::shared::{Dirs, Leadership, Raft, Shared};
use crate::apply::backup::Turns;
use crate::apply::flusher::{FlushPolicy, Flusher, Order};
use crate::apply::journal::Journal;
use crate::apply::maintenance::{self, Maintenance};
use crate::apply::snapshot::Snapshots;
use crate::apply::state_digests::StateDigests;
use crate::apply::state_machine::Machine;
use crate::cluster::bootstrap::{self, FirstCommand};
use crate::cluster::clock::Clock;
use crate::cluster::history;
use crate::cluster::outages::Outages;
use crate::cluster::peer_status::PeerStatuses;
use crate::cluster::timing::Timing;
use crate::ignore;
use crate::log::{LogHandle, LogStore, SyncObserver};
use crate::peers::messages::{PeerCall, PeerReply};
use crate::peers::{Local, Peers, Security, ServeOptions, Timeouts, log_went_back, serve};
use crate::read::as_of::AsOf;
use crate::read::leadership::Followers;
use crate::read::linearizable;
use crate::read::published_state::{PublishedState, Readers};
use crate::store::{REPLACE, StateDb, StoreError};
use crate::types::{Member, Phase};
use crate::write::batcher;
use crate::write::pending::PendingProposals;

/// Time to wait for peers to report what this node has acknowledged. Running peers respond within four round trips,
/// and nodes that all start at once must not wait long for each other.
const ACKNOWLEDGED_TIMEOUT: Duration = Duration::from_millis(1_500);
/// Timeout of one attempt to catch up or to apply a bootstrap command.
pub(crate) const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(2);
/// Interval at which the replay progress is updated.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(100);

/// A callback that receives the active rules version. If it fails, the node stops.
pub type RulesObserver = Arc<dyn Fn(u32) -> std::io::Result<()> + Send + Sync>;

/// Options for starting a replica.
#[derive(Clone)]
pub struct Options {
    /// The data directory.
    pub dir: PathBuf,
    /// This node's id.
    pub node: u64,
    /// The cluster's id.
    pub cluster: String,
    /// This node's name and addresses.
    pub member: Member,
    /// The security settings for connections between peers.
    pub security: Security,
    /// Election timers.
    pub timing: Timing,
    /// Intervals for writing, flushing and checkpointing.
    pub flush_policy: FlushPolicy,
    /// True if this node can make scheduled backups. Peers are told, so that they can warn if no node can.
    pub has_backup_folder: bool,
    /// The threads that read the state.
    pub readers: Readers,
    /// True if the cluster has adopted newer rules than version 0.1 supports, so that version's file formats are no
    /// longer needed.
    pub is_upgraded: bool,
    /// Called with the duration of each sync of the log.
    pub on_sync: Option<SyncObserver>,
    /// Called with the active rules version before any result of those rules becomes visible.
    pub on_rules: Option<RulesObserver>,
    /// The earliest expiry of this node's certificates, in Unix seconds; 0 if unknown.
    pub certificates_end: Arc<AtomicU64>,
    /// Additional peer addresses to try, by node id.
    pub peer_address: BTreeMap<u64, String>,
}

/// An error that prevents a node from starting. The message is written for operators.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The data on disk cannot be used.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// Any other reason.
    #[error("{0}")]
    Other(String),
}

impl StartError {
    pub(crate) fn other(error: impl std::fmt::Display) -> StartError {
        StartError::Other(error.to_string())
    }
}

/// Creates the databases of a new node. The first node of a new cluster gets the cluster's first command; a node that
/// joins a cluster gets none. This function blocks.
///
/// # Errors
/// Fails if there is data already, or on an I/O error.
pub fn create(dir: &Path, first: Option<&InitCluster>) -> Result<(), StartError> {
    let dirs = Dirs { root: dir.to_owned() };
    let made = |error: std::io::Error| StartError::Other(format!("cannot create {}: {error}", dir.display()));
    std::fs::create_dir_all(dir).map_err(made)?;
    if let Some(first) = first {
        bootstrap::write(&dirs.init(), first).map_err(made)?;
    }
    StateDb::create(&dirs.state())?.flush()?;
    LogStore::create(&dirs.log(), &dirs.wal())?;
    std::fs::File::open(dir).and_then(|dir| dir.sync_all()).map_err(made)
}

/// A running replica and the handles needed to stop it.
pub(crate) struct Running {
    /// The state that the replica's tasks share.
    pub shared: Arc<Shared>,
    raft: Raft,
    /// A handle to the log.
    pub log: LogHandle,
    ends: watch::Sender<bool>,
    serving: tokio::task::JoinHandle<()>,
    tasks: tokio::task::JoinSet<()>,
}

/// Starts a replica on the current runtime. Returns once its tasks are running, which is before it serves requests.
///
/// # Errors
/// Fails if the node cannot start.
pub(crate) async fn start(
    options: Options,
    listener: tokio::net::TcpListener,
    phase: Arc<watch::Sender<Phase>>,
    hold: &OnceLock<Arc<Shared>>,
) -> Result<Running, StartError> {
    let config = options.timing.config(&options.cluster)?;
    let opened = open_in_background(options.clone(), Arc::clone(&phase)).await?;
    let Opened { mut log, db, applied_state, position, replayed, first } = opened;
    let handle = log.handle();
    // A restore is pending as long as the records on disk still belong to the old cluster.
    let restores = first.as_ref().is_some_and(FirstCommand::restores)
        && applied_state.ledger.state.cluster_id.as_str() != options.cluster;
    if restores && handle.last().is_some() {
        bootstrap::make_only_member(&mut log, options.node, &options.member).await.map_err(StartError::other)?;
    }
    let last = handle.last();
    let vote = log.get_log_reader().await.read_vote().await.map_err(StartError::other)?;

    let (proposals, queue) = batcher::queue();
    let (reads, readers) = linearizable::queue();
    let (flusher, orders) = Flusher::new(&position);
    let local = Local { node: options.node, cluster: options.cluster.clone(), security: options.security.clone() };
    let published = PublishedState::new(applied_state.publish(&position), options.readers);
    if let Some(on_rules) = &options.on_rules {
        on_rules(applied_state.ledger.state.rules).map_err(StartError::other)?;
    }
    let shared = Arc::new(Shared {
        node: options.node,
        member: options.member.clone(),
        dirs: Dirs { root: options.dir.clone() },
        timing: options.timing,
        journal: Arc::new(Journal::new(db, position.clone())),
        as_of: AsOf::default(),
        published,
        clock: Clock::beginning(&applied_state.ledger.state, restores),
        waiters: PendingProposals::new(options.node, fresh_run()),
        proposals,
        reads,
        followers: Followers::default(),
        peers: Peers::with_addresses(local, options.peer_address.clone()),
        peer_statuses: PeerStatuses::default(),
        snapshots: Snapshots::default(),
        backups: Turns::default(),
        state_digests: StateDigests::default(),
        flusher,
        maintenance: Maintenance::default(),
        sync_times: handle.sync_times(),
        commits: Commits::default(),
        busy: busy::Busy::default(),
        peer_obstacles: PeerObstacles::default(),
        has_backup_folder: options.has_backup_folder,
        outages: Outages::new(),
        counters: Counters::after_replay(replayed),
        leadership: watch::Sender::new(Leadership::default()),
        is_unconfirmed: false.into(),
        phase,
        first_zone: first.as_ref().and_then(FirstCommand::zone),
        raft: OnceLock::new(),
        on_rules: options.on_rules.clone(),
        certificates_end: Arc::clone(&options.certificates_end),
    });
    if !restores {
        shared.members_changed(&position.membership);
    }
    history::announce(&shared, handle.clone());
    Flusher::start(&shared, orders, options.flush_policy).map_err(StartError::other)?;
    ignore(hold.set(Arc::clone(&shared)));

    let raft = build_raft(&shared, config, log, Machine::new(Arc::clone(&shared), applied_state, position)).await?;
    if !restores && let Some(reason) = find_rollback(&shared, vote.as_ref(), last.as_ref()).await {
        shared.flusher.end(Order::Stop);
        return Err(StartError::Other(reason));
    }
    run(shared, raft, handle, listener, first, (queue, readers), options.flush_policy)
}

/// Builds openraft, which applies the committed log entries after the loaded state.
async fn build_raft(
    shared: &Arc<Shared>,
    config: Arc<openraft::Config>,
    log: LogStore,
    machine: Machine,
) -> Result<Raft, StartError> {
    let last = log.handle().last().map_or(0, |last| last.index);
    let showing = tokio::spawn(show_progress(Arc::clone(shared), last));
    let built = Raft::build(shared.node, config, shared.peers.clone(), log, machine).await;
    showing.abort();
    built.map_err(|fatal| StartError::Other(format!("the log is inconsistent with the stored state: {fatal}")))
}

/// Returns a random number that distinguishes this process from earlier runs of the node.
fn fresh_run() -> u64 {
    uuid::Uuid::new_v4().as_u64_pair().0
}

/// Reports replay progress while openraft starts up and applies the log entries that follow the loaded state.
async fn show_progress(shared: Arc<Shared>, last: u64) {
    let from = *shared.published.applied().borrow();
    loop {
        let now = *shared.published.applied().borrow();
        shared.phase.send_replace(Phase::Replaying { done: now - from, total: last.saturating_sub(from) });
        tokio::time::sleep(PROGRESS_INTERVAL).await;
    }
}

/// Asks the other nodes whether this node's log lacks entries that it has acknowledged to one of them. If so, returns a
/// message that explains why this node must not start. Nodes that do not respond in time are ignored.
async fn find_rollback(
    shared: &Shared,
    vote: Option<&crate::peers::messages::Vote>,
    last: Option<&crate::peers::messages::LogId>,
) -> Option<String> {
    let published = shared.published.newest();
    let nodes = published.membership.nodes().map(|(&node, _)| node).filter(|&node| node != shared.node);
    let deadline = Instant::now() + ACKNOWLEDGED_TIMEOUT;
    let requests = nodes.map(|node| async move {
        match shared.peers.call(node, PeerCall::Acknowledged, deadline).await {
            Ok(PeerReply::Acknowledged(Some(acknowledged))) => Some((node, acknowledged)),
            Ok(_) | Err(_) => None,
        }
    });
    let answers = futures_util::future::join_all(requests).await;
    let (node, acknowledged) =
        answers.into_iter().flatten().find(|(_, acknowledged)| log_went_back(vote, last, acknowledged))?;
    let ends = last.map_or_else(|| "is empty".to_owned(), |last| format!("ends at entry {}", last.index));
    Some(format!(
        "the log {ends}, but this node acknowledged entry {} to node {node}: the disk was rolled back and \
             acknowledged writes are missing, so the node must not vote; {REPLACE}",
        acknowledged.last.index
    ))
}

fn run(
    shared: Arc<Shared>,
    raft: Raft,
    log: LogHandle,
    listener: tokio::net::TcpListener,
    first: Option<FirstCommand>,
    (queue, readers): (batcher::Queue, linearizable::Readers),
    flush_policy: FlushPolicy,
) -> Result<Running, StartError> {
    raft.run();
    ignore(shared.raft.set(raft.clone()));
    let (ends, end) = watch::channel(false);
    let serving = ServeOptions {
        peers: shared.peers.clone(),
        handler: Arc::new(PeerRequests::new(Arc::clone(&shared), log.clone())),
        snapshots: shared.dirs.received(),
        timeouts: Timeouts::default(),
    };
    let serving = tokio::spawn(serve(listener, serving, end));
    let mut tasks = tokio::task::JoinSet::new();
    tasks.spawn(background::track_leadership(Arc::clone(&shared), raft.clone()));
    tasks.spawn(background::watch_failure(Arc::clone(&shared), raft.clone()));
    tasks.spawn(crate::cluster::election::run(Arc::clone(&shared), raft.clone(), log.clone()));
    tasks.spawn(batcher::run(Arc::clone(&shared), queue));
    tasks.spawn(linearizable::run(Arc::clone(&shared), log.clone(), readers));
    tasks.spawn(background::confirm_leader(Arc::clone(&shared)));
    tasks.spawn(crate::cluster::clock_sync::run(Arc::clone(&shared)));
    tasks.spawn(background::advance_time(Arc::clone(&shared)));
    tasks.spawn(background::request_state_digests(Arc::clone(&shared)));
    tasks.spawn(background::poll_peers(Arc::clone(&shared)));
    tasks.spawn(background::give_up_unreachable_leadership(Arc::clone(&shared), raft.clone()));
    tasks.spawn(background::purge(Arc::clone(&shared), raft.clone(), log.clone(), flush_policy.keep_log_bytes));
    tasks.spawn(crate::cluster::joint::finish(Arc::clone(&shared), raft.clone()));
    tasks.spawn(crate::apply::sweep::run(Arc::clone(&shared), flush_policy.drop_when_full));
    tasks.spawn(maintenance::run(Arc::clone(&shared)));
    tasks.spawn(commits::watch(Arc::clone(&shared), raft.clone(), log.clone()));
    tasks.spawn(history::stop_on_conflict(Arc::clone(&shared), raft.clone(), log.clone()));
    tasks.spawn(obstacles::run(Arc::clone(&shared)));
    tasks.spawn(handover::run(Arc::clone(&shared), raft.clone()));
    shared.phase.send_replace(Phase::CatchingUp);
    tasks.spawn(become_ready(Arc::clone(&shared), raft.clone(), first));
    Ok(Running { shared, raft, log, ends, serving, tasks })
}

/// Bootstraps the cluster if necessary, catches up, and starts serving requests.
async fn become_ready(shared: Arc<Shared>, raft: Raft, first: Option<FirstCommand>) {
    if let Some(first) = first
        && let Err(error) = bootstrap::begin(&shared, &raft, first).await
    {
        shared.fail(&error.to_string());
        return;
    }
    // One read barrier covers everything committed before this start, and also waits for the clock sync.
    while shared.reads.fresh(&shared, Instant::now() + ATTEMPT_TIMEOUT).await.is_err() {
        if !shared.phase.borrow().runs() {
            return;
        }
    }
    shared.phase.send_if_modified(|phase| {
        let ready = matches!(phase, Phase::CatchingUp);
        if ready {
            *phase = Phase::Serving;
        }
        ready
    });
}

impl Running {
    /// Stops the replica: transfers leadership, then flushes and closes the databases.
    pub(crate) async fn stop(self) {
        background::hand_over(&self.shared, &self.raft).await;
        self.close(Order::Stop).await;
    }

    /// Simulates a crash: stops the replica without transferring leadership or flushing.
    pub(crate) async fn abandon(self) {
        self.close(Order::Abandon).await;
    }

    async fn close(mut self, last: Order) {
        self.shared.phase.send_if_modified(|phase| {
            let fine = !matches!(phase, Phase::Failed(_));
            if fine {
                *phase = Phase::Stopping;
            }
            fine
        });
        if self.raft.shutdown().await.is_err() {
            tracing::error!("openraft did not shut down cleanly");
        }
        self.ends.send_replace(true);
        self.tasks.shutdown().await;
        if self.serving.await.is_err() {
            tracing::error!("the peer server did not shut down cleanly");
        }
        self.shared.waiters.clear();
        let shared = self.shared;
        let log = self.log;
        let closed = tokio::task::spawn_blocking(move || {
            log.shutdown();
            shared.flusher.end(last);
            shared.journal.close();
        });
        if closed.await.is_err() {
            tracing::error!("the databases did not close cleanly");
        }
    }
}
