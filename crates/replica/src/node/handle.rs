//! The handle to a replica. The replica runs on its own thread, so that request handling cannot delay Raft heartbeats.

use std::io;
use std::panic::AssertUnwindSafe;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures_util::FutureExt as _;
use openraft::async_runtime::WatchReceiver;
use parking_lot::Mutex;
use quartermaster_core::codec::sha256::Hash;
use quartermaster_core::domain::account::user::Actor;
use quartermaster_core::domain::cluster::time::SetTime;
use quartermaster_core::domain::command::{Command, IdempotencyKey};
use quartermaster_core::domain::engine::origin::Origin;
use quartermaster_core::domain::engine::record::StoredRecord;
use quartermaster_types::api::MemberRole;
use tokio::runtime::Handle;
use tokio::sync::{oneshot, watch};
use tokio::time::Instant;

use super::shared::Shared;
use super::start::{self, Options, RunningReplica};
use super::stats::Stats;
use super::tasks::panic_message;
use super::{report, stats};
use crate::apply::backup::{self, BackupFiles};
use crate::apply::maintenance;
use crate::cluster::clock::wall;
use crate::cluster::peer_reports::LastReport;
use crate::cluster::{members, time, upgrade};
use crate::log::LogHandle;
use crate::peers::messages::MembersCall;
use crate::read::journal;
use crate::store::{Damage, ScrubProgress};
use crate::types::Phase;
use crate::write::submit;
use crate::{Consistency, MemberStatus, Page, PageBack, Reply, Status, Unavailable, View, host, ignore};

/// A member counts as down after this long without a report. Members are polled every second.
const DOWN_MS: u64 = 4_000;
/// Maximum time that hanging tasks may delay the exit of the replica's thread.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(2);

/// A request to shut the replica down. The sender is notified once everything is closed.
enum ShutdownRequest {
    Stop(oneshot::Sender<()>),
    Abandon(oneshot::Sender<()>),
}

/// A replica that is starting, running or stopping.
pub struct Cluster {
    node: u64,
    /// The runtime of the replica's thread.
    runtime: Handle,
    shared: OnceLock<Arc<Shared>>,
    /// Dropped at shutdown, because it keeps the log database open.
    log: Mutex<Option<LogHandle>>,
    phase: Arc<watch::Sender<Phase>>,
    shutdown_sender: Mutex<Option<oneshot::Sender<ShutdownRequest>>>,
    thread: Mutex<Option<host::Thread>>,
}

impl Cluster {
    /// Starts a replica on its own thread and returns immediately. Use [`Cluster::phase`] to follow its progress.
    /// `listener` accepts connections from peers.
    ///
    /// # Errors
    /// Fails if the thread or its runtime cannot be created.
    pub fn start(options: Options, listener: std::net::TcpListener) -> io::Result<Arc<Cluster>> {
        listener.set_nonblocking(true)?;
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let (cluster, shutdown_receiver) = Cluster::new(options.node, runtime.handle().clone());

        let thread_cluster = Arc::clone(&cluster);
        let thread = host::spawn_thread("replica", move || {
            let listener = runtime.block_on(async { host::TcpListener::from_std(listener) });
            let done = runtime.block_on(thread_cluster.run(options, listener, shutdown_receiver));
            runtime.shutdown_timeout(SHUTDOWN_TIMEOUT);
            if let Some(done) = done {
                ignore(done.send(()));
            }
        })?;
        *cluster.thread.lock() = Some(thread);
        Ok(cluster)
    }

    /// Like [`Cluster::start`], but returns the replica as a future for a simulation to run.
    #[cfg(test)]
    pub(crate) fn simulated(options: Options, listener: host::TcpListener) -> (Arc<Cluster>, impl Future<Output = ()>) {
        let (cluster, shutdown_receiver) = Cluster::new(options.node, Handle::current());
        let running = Arc::clone(&cluster);
        let replica = async move {
            if let Some(done) = Box::pin(running.run(options, Ok(listener), shutdown_receiver)).await {
                ignore(done.send(()));
            }
        };
        (cluster, replica)
    }

    fn new(node: u64, runtime: Handle) -> (Arc<Cluster>, oneshot::Receiver<ShutdownRequest>) {
        let (shutdown_sender, shutdown_receiver) = oneshot::channel();
        let cluster = Arc::new(Cluster {
            node,
            runtime,
            shared: OnceLock::new(),
            log: Mutex::default(),
            phase: Arc::new(watch::Sender::new(Phase::Opening)),
            shutdown_sender: Mutex::new(Some(shutdown_sender)),
            thread: Mutex::default(),
        });
        (cluster, shutdown_receiver)
    }

    /// Runs the replica until it is told to stop. Returns the sender to notify once the runtime has shut down.
    async fn run(
        &self,
        options: Options,
        listener: io::Result<host::TcpListener>,
        shutdown_receiver: oneshot::Receiver<ShutdownRequest>,
    ) -> Option<oneshot::Sender<()>> {
        let phase = Arc::clone(&self.phase);
        let running = match listener {
            Ok(listener) => {
                let starting = AssertUnwindSafe(Box::pin(start::start(options, listener, phase, &self.shared)));
                starting.catch_unwind().await.unwrap_or_else(|panic| {
                    Err(start::StartError::Other(format!("the start panicked: {}", panic_message(&*panic))))
                })
            }
            Err(error) => Err(start::StartError::Other(format!("cannot listen for peers: {error}"))),
        };

        let running: Option<RunningReplica> = match running {
            Ok(running) => {
                *self.log.lock() = Some(running.log.clone());
                Some(running)
            }
            Err(reason) => {
                let failed = Phase::Failed(reason.to_string());
                if *self.phase.borrow() != failed {
                    tracing::error!("{reason}");
                    self.phase.send_replace(failed);
                }
                None
            }
        };

        // The handle owns the sender, so an error means that the handle was dropped and the replica can stop.
        let request = shutdown_receiver.await.ok();
        let (done, graceful) = match request {
            Some(ShutdownRequest::Stop(done)) => (Some(done), true),
            Some(ShutdownRequest::Abandon(done)) => (Some(done), false),
            None => (None, true),
        };

        *self.log.lock() = None;
        match running {
            Some(running) if graceful => running.stop().await,
            Some(running) => running.abandon().await,
            None => {}
        }
        done
    }

    /// Asks the replica to shut down, and waits for its thread to exit.
    async fn shut_down(&self, make_request: impl FnOnce(oneshot::Sender<()>) -> ShutdownRequest) {
        let (done, wait) = oneshot::channel();
        let sender = self.shutdown_sender.lock().take();
        if let Some(sender) = sender
            && sender.send(make_request(done)).is_ok()
        {
            ignore(wait.await);
        }

        let thread = self.thread.lock().take();
        if let Some(thread) = thread
            && host::spawn_blocking(move || thread.join()).await.is_err()
        {
            tracing::error!("the replica thread did not shut down cleanly");
        }
    }

    /// Returns the replica's runtime. Short tasks that the replica wakes can run there to avoid a cross-thread wakeup.
    /// The runtime shuts down in [`Cluster::stop`].
    #[must_use]
    pub const fn runtime(&self) -> &Handle {
        &self.runtime
    }

    /// Stops the replica: transfers leadership, then flushes and closes the databases.
    pub async fn stop(&self) {
        self.shut_down(ShutdownRequest::Stop).await;
    }

    /// Simulates a crash: stops the replica without transferring leadership or flushing.
    pub async fn abandon(&self) {
        self.shut_down(ShutdownRequest::Abandon).await;
    }

    /// Subscribes to the replica's phase.
    #[must_use]
    pub fn phase(&self) -> watch::Receiver<Phase> {
        self.phase.subscribe()
    }

    pub(crate) fn shared(&self) -> Result<&Arc<Shared>, Unavailable> {
        self.shared.get().ok_or_else(|| Unavailable::NotServing(self.phase.borrow().clone()))
    }

    fn serving(&self) -> Result<&Arc<Shared>, Unavailable> {
        let phase = self.phase.borrow();
        if phase.serves() { self.shared() } else { Err(Unavailable::NotServing(phase.clone())) }
    }

    /// Returns the shared state for a read that may be stale. This works without a quorum, except on a node that has
    /// just joined and has no data yet.
    pub(crate) fn readable(&self) -> Result<&Arc<Shared>, Unavailable> {
        match self.shared.get() {
            Some(shared) if self.phase.borrow().runs() && !shared.published.newest().state.cluster_id.is_empty() => {
                Ok(shared)
            }
            Some(_) | None => self.serving(),
        }
    }

    /// See [`crate::Replica::submit`].
    ///
    /// # Errors
    /// Fails if this node cannot apply the command.
    pub fn submit(
        &self,
        origin: Option<&Origin>,
        actor: &Actor,
        key: Option<&IdempotencyKey>,
        command: &Command,
        deadline: Instant,
    ) -> impl Future<Output = Result<Reply, Unavailable>> + use<'_> {
        let submitted =
            self.shared().map(|shared| submit::submit_request(shared, origin, actor, key, command, deadline));
        async { submitted?.await }
    }

    /// See [`crate::Replica::view`].
    ///
    /// # Errors
    /// Fails if no quorum confirms a linearizable read before `deadline`.
    pub async fn view(&self, consistency: Consistency, deadline: Instant) -> Result<View, Unavailable> {
        match consistency {
            Consistency::Linearizable => {
                let shared = self.serving()?;
                shared.check_quorum()?;
                shared.reads.catch_up(deadline).await?;
                Ok(shared.published.view(shared.clock.now(), Duration::ZERO))
            }
            Consistency::Stale => {
                let shared = self.readable()?;
                Ok(shared.published.view(shared.clock.now(), stats::age(shared)))
            }
        }
    }

    /// See [`crate::Replica::journal`].
    ///
    /// # Errors
    /// Fails if the journal cannot be read.
    pub async fn journal(&self, page: Page, wait: Duration) -> Result<Vec<StoredRecord>, Unavailable> {
        journal::page(self.readable()?, page, wait).await
    }

    /// See [`crate::Replica::journal_back`].
    ///
    /// # Errors
    /// Fails if the journal cannot be read.
    pub async fn journal_back(&self, page: PageBack) -> Result<Vec<StoredRecord>, Unavailable> {
        journal::page_back(self.readable()?, page).await
    }

    /// See [`crate::Replica::digest_at`].
    ///
    /// # Errors
    /// Fails if the journal cannot be read.
    pub async fn digest_at(&self, seq: u64) -> Result<Option<Hash>, Unavailable> {
        journal::digest_at(self.readable()?, seq).await
    }

    /// See [`crate::Replica::audit_records`].
    ///
    /// # Errors
    /// Fails if the journal cannot be read.
    pub async fn audit_records(&self, page: Page) -> Result<(Vec<StoredRecord>, u64), Unavailable> {
        journal::audit_page(self.readable()?, page).await
    }

    /// See [`crate::Replica::scrub`].
    ///
    /// # Errors
    /// Fails if the files cannot be read.
    pub async fn scrub(&self, from: u64) -> Result<(ScrubProgress, Damage), Unavailable> {
        maintenance::scrub(self.readable()?, from).await.map_err(|error| Unavailable::Internal(error.to_string()))
    }

    /// See [`crate::Replica::backup`].
    ///
    /// # Errors
    /// Fails if the files cannot be copied, or another backup is being made.
    pub async fn backup(&self) -> Result<BackupFiles, Unavailable> {
        backup::copy(self.readable()?).await
    }

    /// See [`crate::Replica::promote`], [`crate::Replica::remove`] and [`crate::Replica::transfer`].
    ///
    /// # Errors
    /// Fails if the change is not possible, or there is no quorum.
    pub async fn change(&self, change: MembersCall, deadline: Instant) -> Result<(), Unavailable> {
        let shared = self.serving()?;
        shared.check_quorum()?;
        members::change(shared, change, deadline).await
    }

    /// See [`crate::Replica::right_time`].
    ///
    /// # Errors
    /// Fails if no majority agrees.
    pub fn right_time(&self) -> Result<SetTime, Unavailable> {
        time::right_time(self.serving()?, &self.status().members)
    }

    /// See [`crate::Replica::status`].
    #[must_use]
    pub fn status(&self) -> Status {
        let phase = self.phase.borrow().clone();
        let phase_problem = (!phase.serves()).then(|| phase.to_string());
        let failure = matches!(phase, Phase::Failed(_)).then(|| phase.to_string());
        let Some(shared) = self.shared.get() else {
            let quorum_lost = Some(Duration::ZERO);
            return Status { node: self.node, problem: phase_problem, failure, quorum_lost, ..Status::default() };
        };

        let published = shared.published.newest();
        let leadership = *shared.leadership.borrow();
        let state = &published.state;
        let quorum_lost = stats::quorum_lost(shared);
        let leader = if quorum_lost.is_none() { leadership.leader } else { None };
        let members = member_statuses(shared, leader, state.heads.seq);
        let clocks_ahead_ms = time::clocks_ahead_ms(&members);

        Status {
            node: self.node,
            leader,
            term: leadership.term,
            applied_seq: state.heads.seq,
            digest: state.journal_digest(),
            quorum_lost,
            is_busy: shared.busy.get(),
            failure,
            is_removed: shared.peers.is_removed(),
            rejected: shared.peers.history().rejected(|node| members.iter().any(|member| member.id == node)),
            members,
            clocks_ahead_ms,
            must_set_time: clocks_ahead_ms.is_some_and(|ahead| time::must_be_set(ahead, state.rules)),
            problem: upgrade::check_served(shared, state.rules).err().map(|old| old.to_string()).or(phase_problem),
        }
    }

    /// Returns the values for the metrics, or `None` if the replica has not started yet.
    #[must_use]
    pub fn stats(&self) -> Option<Stats> {
        let shared = self.shared.get()?;
        let log = self.log.lock().clone()?;
        Some(stats::stats(shared, &log))
    }

    /// Returns the replica's shared state, for tests.
    #[cfg(test)]
    pub(crate) fn parts(&self) -> &Arc<Shared> {
        self.shared.get().expect("the replica has started")
    }
}

/// Returns the status of each member. `applied_seq` is this node's last record.
pub(crate) fn member_statuses(shared: &Shared, leader: Option<u64>, applied_seq: u64) -> Vec<MemberStatus> {
    let membership = match shared.raft() {
        Some(raft) => Arc::clone(&raft.server_metrics().borrow_watched().membership_config),
        None => Arc::clone(&shared.published.newest().membership),
    };
    let voters: Vec<u64> = membership.voter_ids().collect();
    let furthest_peer = shared.peer_reports.furthest();
    let traffic = shared.peers.traffic();
    let standbys = shared.published.newest().state.nodes.standbys.clone();

    let member = |(&id, member): (&u64, &crate::types::Member)| {
        let last_report = shared.peer_reports.get(id);
        let is_self = id == shared.node;
        let role = if leader == Some(id) {
            MemberRole::Leader
        } else if voters.contains(&id) {
            MemberRole::Follower
        } else {
            MemberRole::Learner
        };

        let progress = match &last_report {
            _ if is_self => MemberStatus {
                applied_seq: Some(applied_seq),
                behind_records: Some(furthest_peer.saturating_sub(applied_seq)),
                last_contact_ms: Some(0),
                ..MemberStatus::default()
            },
            Some(last) => MemberStatus {
                applied_seq: Some(last.report.status.applied_seq),
                behind_records: Some(records_behind(last, applied_seq, furthest_peer)),
                last_contact_ms: Some(elapsed_ms(last.at)),
                ..MemberStatus::default()
            },
            None => MemberStatus::default(),
        };

        // A peer that has never responded has been silent since it was first polled.
        let silent_since = last_report.as_ref().map(|last| last.at).or_else(|| shared.peer_reports.first_asked(id));
        let down_since = match silent_since.map(elapsed_ms) {
            Some(silent_ms) if !is_self && silent_ms > DOWN_MS => Some(wall().minus_ms(silent_ms)),
            Some(_) | None => None,
        };

        // A peer whose certificate has expired cannot send a report that says so.
        let mut report = if is_self { report::own(shared) } else { shared.peer_reports.current(id) };
        if !shared.peer_reports.is_live(id)
            && let Some(end) = shared.peers.expired_certificate(id)
        {
            report.certificates.end = end;
        }

        MemberStatus {
            id,
            member: member.clone(),
            role,
            is_standby: role == MemberRole::Learner && standbys.contains(&id),
            down_since,
            clock_ahead_ms: time::clock_ahead_ms(shared, id),
            round_trip: if shared.peer_reports.is_live(id) {
                traffic.get(&id).and_then(|traffic| traffic.round_trip_us).map(Duration::from_micros)
            } else {
                None
            },
            state_differs: shared.differs_from(id),
            unreachable_peers: last_report.as_ref().map_or_default(LastReport::unreachable_peers),
            report,
            ..progress
        }
    };
    membership.nodes().map(member).collect()
}

/// Returns the number of records by which a peer lags the most advanced node.
fn records_behind(last: &LastReport, applied_seq: u64, furthest_peer: u64) -> u64 {
    // A live peer's report is up to a second old, so compare it with the position that this node had at that time.
    let own_seq = if elapsed_ms(last.at) > DOWN_MS { applied_seq } else { last.own_seq };
    own_seq.max(furthest_peer).saturating_sub(last.report.status.applied_seq)
}

fn elapsed_ms(since: Instant) -> u64 {
    u64::try_from(since.elapsed().as_millis()).unwrap_or(u64::MAX)
}
