//! Starts a replica from its data directory and shuts it down. Startup opens the databases, replays the journal, checks
//! for a rolled-back disk, spawns the tasks, and catches up with the leader before it serves requests.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::join;
use parking_lot::Mutex;
use quartermaster_core::domain::cluster::InitCluster;
use quartermaster_core::domain::rules::Rules;
use tokio::sync::watch;
use tokio::time::Instant;

use super::counters::Counters;
use super::health::commits::{self, Commits};
use super::health::handover;
use super::health::succession::Succession;
use super::known_addresses::KnownAddresses;
use super::obstacles::overload::Overload;
use super::obstacles::{addresses, busy};
use super::open::{NodeData, open_in_background};
use super::peer_requests::PeerRequests;
use super::shared::{Dirs, Leadership, Raft, Shared, Storage};
use super::tasks::supervise;
use super::{background, known_addresses, purge, report, running_time};
use crate::apply::flusher::{FlushPolicy, Flusher, Order};
use crate::apply::maintenance;
use crate::apply::rules_mark::RulesObserver;
use crate::apply::state_digests::StateDigests;
use crate::apply::state_machine::Machine;
use crate::cluster::bootstrap::{self, FirstCommand};
use crate::cluster::clock::Clock;
use crate::cluster::outages::Outages;
use crate::cluster::peer_reports::PeerReports;
use crate::cluster::rescue_notice::{self, RescueNoticeCheck};
use crate::cluster::timing::Timing;
use crate::cluster::zone::{self, ZoneCache};
use crate::cluster::{history, upgrade};
use crate::log::{LogHandle, LogStore, SyncObserver};
use crate::peers::{LocalNode, Peers, Security, ServeOptions, Timeouts, serve};
use crate::read::as_of::AsOf;
use crate::read::leadership::Followers;
use crate::read::linearizable;
use crate::read::published_state::{PublishedState, Readers};
use crate::read::queue_watch::QueueWatch;
use crate::store::{StateDb, StoreError};
use crate::types::{CertificateStatus, Member, Phase};
use crate::write::batcher;
use crate::write::pending::PendingProposals;
use crate::{host, ignore};

/// Timeout of one attempt to catch up or to apply a bootstrap command.
pub(crate) const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(2);
/// Interval at which the replay progress is updated.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(100);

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
    /// The name of the machine that this node runs on. Peers are told, so that they can warn if a majority of the
    /// voters run on one machine.
    pub machine: Option<String>,
    /// The newest rules that this node announces and adopts. Only tests, which play an earlier release, use another
    /// value than `NEWEST_RULES`.
    pub newest_rules: Rules,
    /// True to keep the cluster from adopting the newest rules by itself.
    pub holds_upgrade: bool,
    /// The threads that read the state.
    pub readers: Readers,
    /// Called with the duration of each sync of the log.
    pub on_sync: Option<SyncObserver>,
    /// Called with the active rules version before any record of those rules reaches the database.
    pub on_rules: Option<RulesObserver>,
    /// The state of this node's certificates, which the caller updates when it reloads them.
    pub certificates: Arc<Mutex<CertificateStatus>>,
    /// The certificates of the CAs that this node trusts, as PEM, which the caller updates when it reloads them.
    pub trusted_cas: Arc<Mutex<String>>,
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
    let create_error = |error: std::io::Error| StartError::Other(format!("cannot create {}: {error}", dir.display()));
    std::fs::create_dir_all(dir).map_err(create_error)?;
    if let Some(first) = first {
        bootstrap::write(&dirs.init(), first).map_err(create_error)?;
    }
    StateDb::create(&dirs.state())?.flush()?;
    LogStore::create(&dirs.log(), &dirs.wal())?;
    std::fs::File::open(dir).and_then(|dir| dir.sync_all()).map_err(create_error)
}

/// A running replica and the handles needed to stop it.
pub(crate) struct RunningReplica {
    /// The state that the replica's tasks share.
    pub shared: Arc<Shared>,
    raft: Raft,
    /// A handle to the log.
    pub log: LogHandle,
    server: PeerServer,
    tasks: tokio::task::JoinSet<()>,
}

/// The receiving ends of the request queues in [`Shared`].
struct Queues {
    writes: batcher::Queue,
    reads: linearizable::ReadQueue,
}

/// A restore is pending as long as the records on disk still belong to the old cluster.
fn is_restore_pending(first: Option<&FirstCommand>, stored_cluster: &str, options: &Options) -> bool {
    first.is_some_and(FirstCommand::restores) && stored_cluster != options.cluster
}

/// Starts a replica on the current runtime. Returns once its tasks are running, which is before it serves requests.
/// `shared_slot` is set earlier, so that the node's status is available while the log is replayed.
///
/// # Errors
/// Fails if the node cannot start.
pub(crate) async fn start(
    options: Options,
    listener: host::TcpListener,
    phase: Arc<watch::Sender<Phase>>,
    shared_slot: &OnceLock<Arc<Shared>>,
) -> Result<RunningReplica, StartError> {
    let config = options.timing.config(&options.cluster)?;
    let opened = open_in_background(options.clone(), Arc::clone(&phase)).await?;
    let NodeData { mut log, journal, applied_state, position, replayed, day_starts, first, .. } = opened;
    let handle = log.handle();
    // During a restore, the stored members belong to the old cluster. This node leads alone and contacts none of them.
    let restores = is_restore_pending(first.as_ref(), &applied_state.ledger.state.cluster_id, &options);
    if (restores && handle.last().is_some()) || (first.is_some() && bootstrap::has_only_vote(&handle, options.node)) {
        bootstrap::make_only_member(&mut log, options.node, &options.member).await.map_err(StartError::other)?;
    }

    let (proposals, write_queue) = batcher::queue();
    let (reads, read_queue) = linearizable::queue();
    let (flusher, orders) = Flusher::new(&position, day_starts);
    let published = PublishedState::new(applied_state.publish(&position), options.readers);
    let shared = Arc::new(Shared {
        node: options.node,
        member: options.member.clone(),
        storage: Storage::new(&options, journal, flusher),
        timing: options.timing,
        as_of: AsOf::default(),
        published,
        queue_watch: QueueWatch::default(),
        overload: Overload::default(),
        clock: Clock::beginning(&applied_state.ledger.state, restores),
        waiters: PendingProposals::new(options.node, host::random()),
        proposals,
        reads,
        followers: Followers::default(),
        peers: peers(&options, opened.known_addresses),
        peer_reports: PeerReports::default(),
        state_digests: StateDigests::default(),
        sync_times: handle.sync_times(),
        commits: Commits::default(),
        succession: Succession::default(),
        busy: busy::BusyFlag::default(),
        disk: Mutex::default(),
        has_backup_folder: options.has_backup_folder,
        machine: options.machine.clone(),
        newest_rules: options.newest_rules,
        holds_upgrade: options.holds_upgrade,
        running_time: opened.running_time,
        has_served: false.into(),
        history_reads: Arc::default(),
        outages: Outages::new(),
        rescue_notice: RescueNoticeCheck::new(Arc::clone(&options.trusted_cas)),
        counters: Counters::after_replay(replayed),
        leadership: watch::Sender::new(Leadership::default()),
        is_unconfirmed: false.into(),
        phase,
        first_zone: first.as_ref().and_then(FirstCommand::zone),
        raft: OnceLock::new(),
        zone_cache: ZoneCache::default(),
        certificates: Arc::clone(&options.certificates),
        #[cfg(test)]
        transfers: Mutex::default(),
    });

    if !restores {
        shared.members_changed(&position.membership);
    }
    shared.peers.rescue_notices().set_own(opened.rescue_notices);
    history::announce(&shared, &handle, host::random());
    Flusher::start(&shared, orders, options.flush_policy).map_err(StartError::other)?;
    ignore(shared_slot.set(Arc::clone(&shared)));

    let raft = build_raft(&shared, config, log, Machine::new(Arc::clone(&shared), applied_state, position)).await?;
    // The server starts before `check_history`, because nodes that start together need each other's responses for that
    // check. It refuses Raft's messages until `run` is called.
    let mut server = PeerServer::start(&shared, &handle, listener);
    if !restores {
        check_history(&shared, &mut server).await?;
    }
    run(shared, raft, handle, server, first, Queues { writes: write_queue, reads: read_queue }, options.flush_policy)
}

fn peers(options: &Options, known_addresses: KnownAddresses) -> Peers {
    let local = LocalNode { node: options.node, cluster: options.cluster.clone(), security: options.security.clone() };
    Peers::with_addresses(local, options.peer_address.clone(), known_addresses)
}

/// Builds openraft, which applies the committed log entries after the loaded state.
async fn build_raft(
    shared: &Arc<Shared>,
    config: Arc<openraft::Config>,
    log: LogStore,
    machine: Machine,
) -> Result<Raft, StartError> {
    let last = log.handle().last().map_or(0, |last| last.index);
    let showing = host::spawn(show_progress(Arc::clone(shared), last));
    let built = Raft::build(shared.node, config, shared.peers.clone(), log, machine).await;
    showing.abort();
    built.map_err(|fatal| StartError::Other(format!("the log is inconsistent with the stored state: {fatal}")))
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

/// Gives the running peers a chance to show that this node has lost data, or a rescue notice for its cluster, before it can
/// vote.
async fn check_history(shared: &Arc<Shared>, server: &mut PeerServer) -> Result<(), StartError> {
    history::poll::compare_with_peers(shared).await;
    rescue_notice::check(shared).await;

    let Phase::Failed(reason) = shared.phase.borrow().clone() else { return Ok(()) };
    server.stop().await;
    shared.storage.flusher.end(Order::Stop);
    shared.storage.journal.close();
    Err(StartError::Other(reason))
}

/// Lets openraft take part in the cluster, and spawns the replica's tasks.
fn run(
    shared: Arc<Shared>,
    raft: Raft,
    log: LogHandle,
    server: PeerServer,
    first: Option<FirstCommand>,
    queues: Queues,
    flush_policy: FlushPolicy,
) -> Result<RunningReplica, StartError> {
    raft.run();
    ignore(shared.raft.set(raft.clone()));

    let node = || Arc::clone(&shared);
    let peers = shared.peers.clone();
    let mut tasks = tokio::task::JoinSet::new();
    for (name, task) in [
        // Publishes the current leader and term.
        // This task ends when openraft stops or panics, so its end is reported under the name of Raft.
        ("Raft", background::track_leadership(node(), raft.clone()).boxed()),
        // Stops the node if a replication task of openraft panics.
        ("replication", async move { peers.replication_panicked().notified().await }.boxed()),
        // Stops the node if openraft has failed, and openraft if the node has failed.
        ("failure watch", background::watch_failure(node(), raft.clone()).boxed()),
        // Sends the leader's heartbeats. On a follower, it waits for silence and campaigns.
        ("election", crate::cluster::election::run(node(), raft.clone(), log.clone()).boxed()),
        // Proposes queued intents, or forwards them to the leader.
        ("write batching", batcher::run(node(), queues.writes).boxed()),
        // Gets one read index for all waiting readers.
        ("linearizable read", linearizable::run(node(), log.clone(), queues.reads).boxed()),
        // Asks a majority to confirm the leader, which readiness depends on.
        ("leader confirmation", background::confirm_leader(node()).boxed()),
        // Polls the voters' clocks, and steps cluster time. The peers' cached reports would be too old for this.
        ("clock sync", crate::cluster::clock_sync::run(node()).boxed()),
        // Reads the system's data for the cluster's time zone.
        ("time zone", zone::refresh(node()).boxed()),
        // Proposes an entry when a timed event is due.
        ("deadline", background::advance_time(node()).boxed()),
        // Proposes a position at which all nodes compute the digest of their state.
        ("state digest", background::request_state_digests(node()).boxed()),
        // Fetches each peer's report for the status and the choice of a successor, and compares state digests.
        ("peer reports", report::poll_peers(node()).boxed()),
        // Measures the file system for this node's report.
        ("disk space", report::measure_disk(node()).boxed()),
        // Transfers leadership if a majority cannot connect to the leader.
        ("reachability", background::give_up_unreachable_leadership(node(), raft.clone()).boxed()),
        // Keeps the log within its size limit.
        ("log purge", purge::run(node(), raft.clone(), log.clone(), flush_policy.keep_log_bytes).boxed()),
        // Completes an interrupted change of voters.
        ("membership", crate::cluster::joint::finish(node(), raft.clone()).boxed()),
        // Makes room on a full disk, and drops expired records.
        ("retention", crate::apply::sweep::run(node(), flush_policy.drop_when_full).boxed()),
        // Merges the journal's files, and verifies their checksums.
        ("maintenance", maintenance::run(node()).boxed()),
        // Detects stalled commits, and makes an idle leader write blank entries.
        ("commit watch", commits::watch(node(), raft.clone(), log.clone()).boxed()),
        // Stops the node if a peer's greeting proves that it has lost data.
        ("founding check", history::stop_on_conflict(node(), raft.clone(), log.clone()).boxed()),
        // Stops the node if a majority has another history, or a peer shows a rescue notice. This needs fresh responses
        // instead of cached reports.
        ("history comparison", history::poll::run(node()).boxed()),
        // Detects that the node has a leader but cannot get writes committed.
        ("busy check", busy::watch(node()).boxed()),
        // Resolves the peers' host names, and saves their IP addresses.
        ("name lookup", addresses::watch(node()).boxed()),
        // Saves the addresses at which the peers may be found during a move.
        ("known addresses", known_addresses::watch(node()).boxed()),
        // Transfers leadership if the leader's disk hangs or its files are damaged.
        ("handover", handover::run(node(), raft.clone()).boxed()),
        // Bootstraps the cluster if necessary, catches up, starts serving, and completes an upgrade.
        // A task that ends counts as a failure of the node, so this one waits forever once its work is done.
        ("startup", become_ready(node(), raft.clone(), first).then(|()| std::future::pending()).boxed()),
    ] {
        host::spawn_in(&mut tasks, supervise(node(), name, task));
    }

    shared.phase.send_replace(Phase::CatchingUp);
    Ok(RunningReplica { shared, raft, log, tasks, server })
}

/// Bootstraps the cluster if necessary, catches up, and starts serving requests. Returns once any upgrade is finalized.
async fn become_ready(shared: Arc<Shared>, raft: Raft, first: Option<FirstCommand>) {
    if let Some(first) = first
        && let Err(error) = bootstrap::begin(&shared, &raft, first).await
    {
        shared.fail(&error.to_string());
        return;
    }

    // A linearizable read only succeeds once this node has applied everything that was committed before it, and has
    // checked cluster time against the peers' clocks.
    while shared.reads.catch_up(Instant::now() + ATTEMPT_TIMEOUT).await.is_err() {
        if !shared.phase.borrow().runs() {
            return;
        }
    }

    shared.has_served.store(true, Ordering::Relaxed);

    // If the other members are ready for it, the first requests must not be refused for old rules.
    upgrade::adopt_due_rules(&shared).await;
    shared.phase.send_if_modified(|phase| {
        let ready = matches!(phase, Phase::CatchingUp);
        if ready {
            *phase = Phase::Serving;
        }
        ready
    });

    join(upgrade::run(&shared), running_time::save(&shared)).await;
}

/// The task that accepts the peers' connections.
struct PeerServer {
    stop: watch::Sender<bool>,
    task: tokio::task::JoinHandle<()>,
}

impl PeerServer {
    fn start(shared: &Arc<Shared>, log: &LogHandle, listener: host::TcpListener) -> PeerServer {
        let (stop, stopped) = watch::channel(false);
        let options = ServeOptions {
            peers: shared.peers.clone(),
            handler: Arc::new(PeerRequests::new(Arc::clone(shared), log.clone())),
            snapshots: shared.storage.dirs.received(),
            timeouts: Timeouts::default(),
        };
        let task = host::spawn(supervise(Arc::clone(shared), "peer server", serve(listener, options, stopped)));
        PeerServer { stop, task }
    }

    /// Closes all connections. Call this only once.
    async fn stop(&mut self) {
        self.stop.send_replace(true);
        if (&mut self.task).await.is_err() {
            tracing::error!("the peer server did not shut down cleanly");
        }
    }
}

impl RunningReplica {
    /// Stops the replica: transfers leadership, then flushes and closes the databases.
    pub(crate) async fn stop(self) {
        background::hand_over(&self.shared, &self.raft).await;
        self.close(Order::Stop).await;
    }

    /// Simulates a crash: stops the replica without transferring leadership or flushing.
    pub(crate) async fn abandon(self) {
        self.close(Order::Abandon).await;
    }

    async fn close(mut self, final_order: Order) {
        self.shared.phase.send_if_modified(|phase| {
            let is_healthy = !matches!(phase, Phase::Failed(_));
            if is_healthy {
                *phase = Phase::Stopping;
            }
            is_healthy
        });

        if self.raft.shutdown().await.is_err() {
            tracing::error!("openraft did not shut down cleanly");
        }
        self.server.stop().await;
        self.tasks.shutdown().await;
        self.shared.waiters.clear();

        let shared = self.shared;
        let log = self.log;
        let closed = host::spawn_blocking(move || {
            if matches!(final_order, Order::Stop) {
                known_addresses::save(&shared);
            }
            log.shutdown();
            shared.storage.flusher.end(final_order);
            shared.storage.journal.close();
        });
        if closed.await.is_err() {
            tracing::error!("the databases did not close cleanly");
        }
    }
}
