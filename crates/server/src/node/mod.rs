//! Starts and stops a node.
//!
//! On startup, the node locks the data directory, loads the certificates, starts the replica, and then opens the
//! listeners. On shutdown, it reports "not ready" and lets running requests finish. The replica is stopped last,
//! because those requests still need it.
//!
//! The *replica* is the part of the node that runs Raft and holds the data. It has a thread of its own.

mod admin_reset;
pub(crate) mod announced;
mod backups;
mod certificates;
pub(crate) mod empty;
mod error;
mod gauges;
pub(crate) mod initial_retention;
mod join;
mod open_files;
mod peers_left;
mod promotion;
mod reload;
mod signals;
mod tasks;
mod threads;
mod token_use;

use std::fs::{File, OpenOptions};
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener, UdpSocket};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use ::metrics::histogram;
pub use announced::listen_ip;
use certificates::Certificates;
pub use error::NodeError;
pub use join::{JoinError, join};
pub use peers_left::answering;
use quartermaster_api::Context;
use quartermaster_api::auth::oidc::Providers;
use quartermaster_core::domain::cluster::InitCluster;
use quartermaster_core::domain::engine::ledger::known_rules;
use quartermaster_core::domain::rules::Rules;
use quartermaster_core::domain::state::{FIRST_RULES, NEWEST_RULES};
use quartermaster_replica::apply::verify::Verification;
use quartermaster_replica::metrics::{self, Recorder};
use quartermaster_replica::types::Member;
use quartermaster_replica::{Cluster, FlushPolicy, Options, Phase, Readers, Replica, Timing};
use quartermaster_system::identity::PreparedNode;
use quartermaster_system::logging;
use quartermaster_system::systemd::notify_ready;
use rustix::fs::{FlockOperation, flock};
use rustix::io::Errno;
use signals::Signal;
use tasks::Tasks;
pub use threads::Threads;
use tokio::runtime::Handle;
use tokio::sync::watch;

use crate::config::{NodeConfig, NodeFile};
use crate::http::limits::Limits;
use crate::http::listener::Listener;
use crate::http::tls::Tls;
use crate::http::{ListenerKind, ServerState};

/// The file that a node locks while it uses the data directory.
pub(crate) const LOCK_FILE: &str = "lock";
/// Interval at which histogram samples are moved to their buckets, so that memory does not grow between scrapes.
const METRICS_DRAIN_INTERVAL: Duration = Duration::from_secs(5);

/// Creates the databases of a new node. `first` creates a new cluster; it is `None` for a node that joins one.
///
/// # Errors
/// Fails if the databases already exist or cannot be written.
pub(crate) fn create(data_dir: &Path, first: Option<&InitCluster>) -> Result<(), NodeError> {
    quartermaster_replica::create(data_dir, first).map_err(NodeError::data)
}

/// Recomputes both hash chains of a stopped node's journal. `progress` is called with the number of records read so far
/// and the total number of records. The result includes the hashes as of the record `requested_seq`, if that is given.
///
/// # Errors
/// Fails if the node is running, a record cannot be read, or a chain does not match.
pub fn verify(
    data_dir: &Path,
    requested_seq: Option<u64>,
    progress: &mut dyn FnMut(u64, u64),
) -> Result<Verification, NodeError> {
    NodeFile::read(data_dir)?;
    // Taking the lock fails if the node is running. A missing lock file is not created, so that a copy on a read-only
    // disk can be verified.
    let _lock = File::open(data_dir.join(LOCK_FILE)).ok().map(|file| lock_file(data_dir, file)).transpose()?;
    quartermaster_replica::apply::verify::verify(data_dir, requested_seq, progress).map_err(NodeError::data)
}

/// Runs a node until it receives a signal to stop.
///
/// # Errors
/// Fails if the node cannot start, or fails while it runs.
pub fn run(config: NodeConfig) -> Result<(), NodeError> {
    run_forming(&config, None::<std::future::Ready<_>>)
}

/// Like [`run`], but if `form` is given, first awaits it to populate the locked data directory. In that case, the node
/// then promotes itself to a voter. `form` returns the node's prepared file, if it has one.
pub(crate) fn run_forming<E: From<NodeError>>(
    config: &NodeConfig,
    form: Option<impl Future<Output = Result<Option<PreparedNode>, E>>>,
) -> Result<(), E> {
    logging::start(&config.log, config.log_format).map_err(NodeError::Logging)?;
    let _lock = lock(&config.data_dir)?;

    let threads = Threads::start(config.request_threads).map_err(NodeError::Io)?;
    let runtime = threads.slow_runtime();
    let mut signals = runtime.block_on(async { signals::listen() }).map_err(NodeError::Io)?;

    let promotes_itself = form.is_some();
    let mut prepared = None;
    if let Some(form) = form {
        let Some(formed) = runtime.block_on(signals.unless_stopped(with_probes(config, form))) else {
            // A normal shutdown would wait for pending name lookups.
            threads.stop(Duration::ZERO);
            return Ok(());
        };
        prepared = formed?;
    }

    let result = runtime.block_on(serve(config, &threads, signals, promotes_itself, prepared));
    threads.stop(config.drain_timeout);
    Ok(result?)
}

/// Awaits `form` while responding to health probes, so that an orchestrator does not restart a waiting node.
async fn with_probes<T, E: From<NodeError>>(
    config: &NodeConfig,
    form: impl Future<Output = Result<T, E>>,
) -> Result<T, E> {
    let probes = bind_async(config.metrics_listen)?;
    tokio::select! {
        formed = form => formed,
        never = crate::http::waiting::serve(probes) => match never {},
    }
}

pub(crate) fn bind_async(address: SocketAddr) -> Result<tokio::net::TcpListener, NodeError> {
    let listener = bind(address)?;
    listener.set_nonblocking(true)?;
    Ok(tokio::net::TcpListener::from_std(listener)?)
}

/// Locks the data directory against other processes until the returned file is closed.
pub fn lock(data_dir: &Path) -> Result<File, NodeError> {
    let path = data_dir.join(LOCK_FILE);
    let open = OpenOptions::new().create(true).truncate(false).write(true).open(&path);
    let file = open.map_err(|source| match source.kind() {
        std::io::ErrorKind::PermissionDenied => NodeError::OpenDenied { path, source },
        _ => NodeError::Open { path, source },
    })?;
    lock_file(data_dir, file)
}

fn lock_file(data_dir: &Path, file: File) -> Result<File, NodeError> {
    match flock(&file, FlockOperation::NonBlockingLockExclusive) {
        Ok(()) => Ok(file),
        Err(error) => Err(NodeError::Locked { dir: data_dir.to_owned(), source: error.into() }),
    }
}

/// Runs the node. Its background tasks share the runtime for slow requests.
async fn serve(
    config: &NodeConfig,
    threads: &Threads,
    mut signals: signals::Signals,
    promotes_itself: bool,
    prepared: Option<PreparedNode>,
) -> Result<(), NodeError> {
    let recorder = Recorder::install().map_err(|error| NodeError::Telemetry(error.into()))?;
    let file = NodeFile::read(&config.data_dir)?;
    // Refuse to start if the cluster has been upgraded to a rules version (the version of its logic) that this build
    // lacks.
    known_rules(file.needs_a_quartermaster_that_knows_rules.unwrap_or_default()).map_err(NodeError::data)?;
    let certificates = Arc::new(Certificates::load(config, file.node)?);

    let peers = bind(config.peer_listen)?;
    let cluster = Cluster::start(options(config, &file, &certificates, threads.readers()), peers)?;
    let replica_runtime = cluster.runtime().clone();
    let replica = Replica::Cluster(cluster);
    let phase = replica.phase();

    // A new cluster's first node needs its file from `cluster prepare` to invite the others. A file for another node or
    // cluster is ignored.
    let prepared =
        prepared.filter(|prepared| prepared.ticket.node == file.node && prepared.ticket.cluster == file.cluster);
    let invited = prepared.iter().filter(|prepared| prepared.bootstrap.is_some()).flat_map(PreparedNode::others);

    let mut context = Context::new(replica.clone(), quartermaster_api::Limits::default());
    context.last_prepared_node = invited.map(|node| node.id).max().unwrap_or(0);
    context.offload = threads.offload();
    context.oidc = Providers::new(&config.oidc);
    context.signer = Some(certificates.signer.clone());
    let context = Arc::new(context.with_license_folder(config.license_folder.clone()));
    let state = ServerState::behind_proxies(
        config.trusted_proxy.clone(),
        Arc::clone(&context),
        Some(recorder.clone()),
        limits(config),
        config.manual,
    );

    let mut listeners = match listen(config, &state, certificates.clients.as_ref(), threads, &replica_runtime).await {
        Ok(listeners) => listeners,
        Err(error) => {
            replica.stop().await;
            return Err(error);
        }
    };
    tracing::info!(
        node = file.node, name = file.name, cluster = file.cluster, api = %config.listen, peers = %config.peer_listen,
        metrics = %config.metrics_listen, request_threads = threads.count(),
        "listening for connections"
    );
    notify_ready();

    let mut tasks = spawn_tasks(config, &context, &certificates, file.node, recorder);
    let check = announced::check_member(replica.clone(), config.clone(), file.clone());
    tasks.spawn_finite("checking the announced addresses", check);
    if promotes_itself {
        tasks.spawn_finite("becoming a voter", promotion::run(replica, config.data_dir.clone(), file, prepared));
    }

    let ended = tokio::select! {
        // Tasks may end because the replica has failed, which is then the cause to report.
        biased;
        ended = run_until_stopped(&mut signals, phase, config, &certificates) => ended,
        error = task_failure(&mut tasks, &mut listeners) => {
            tracing::error!(%error, "stopping the node");
            Err(error)
        }
    };

    // Fail readiness checks first, so that load balancers can move traffic away during `shutdown_delay`.
    state.begin_stop();
    tokio::select! {
        () = shut_down(config, listeners, &context) => {}
        () = signals.wait_for_stop() => return Err(NodeError::Interrupted),
    }
    drop(tasks);
    tracing::info!("the node has stopped");
    ended
}

fn spawn_tasks(
    config: &NodeConfig,
    context: &Arc<Context>,
    certificates: &Arc<Certificates>,
    node: u64,
    recorder: Recorder,
) -> Tasks {
    let replica = &context.replica;
    let mut tasks = Tasks::default();
    // Moves recorded samples into the histograms.
    tasks.spawn("histograms", async move {
        loop {
            tokio::time::sleep(METRICS_DRAIN_INTERVAL).await;
            recorder.upkeep();
        }
    });
    // Updates the metrics of the replica and the disk.
    tasks.spawn("gauges", gauges::run(replica.clone(), config.data_dir.clone()));
    tasks.spawn("recording token use", token_use::run(Arc::clone(context)));
    tasks.spawn("reloading certificates", Arc::clone(certificates).watch());
    tasks.spawn("certificate warnings", Arc::clone(certificates).warn_daily());
    tasks.spawn_finite("resetting an administrator", admin_reset::run(replica.clone(), config.data_dir.clone()));

    // This task finishes at once if there are no providers.
    let context = Arc::clone(context);
    tasks.spawn_finite("the keys of identity providers", async move { context.oidc.keep_current().await });

    if let Some(folder) = config.backup_folder.clone() {
        let ca = config.data_dir.join("identity/ca.pem");
        let signer = certificates.signer.clone();
        let task = backups::BackupTask { replica: replica.clone(), node, folder, ca, signer };
        tasks.spawn("scheduled backups", task.run());
    }
    tasks
}

/// Waits until a background task or a listener fails.
async fn task_failure(tasks: &mut Tasks, listeners: &mut [Listener]) -> NodeError {
    let listeners = listeners.iter_mut().map(|listener| {
        Box::pin(async {
            let cause = listener.failed().await;
            NodeError::TaskFailed { task: format!("listening on {}", listener.address), cause }
        })
    });
    tokio::select! {
        error = tasks.failed() => error,
        (error, ..) = futures_util::future::select_all(listeners) => error,
    }
}

/// Stops the listeners, waits for running requests, then stops the replica.
async fn shut_down(config: &NodeConfig, listeners: Vec<Listener>, context: &Context) {
    tokio::time::sleep(config.shutdown_delay).await;
    context.stopping.cancel();
    futures_util::future::join_all(listeners.into_iter().map(Listener::stop)).await;
    token_use::finish(context).await;
    context.replica.stop().await;
}

/// Waits for a signal to stop or a failure of the replica, and reloads on SIGHUP.
async fn run_until_stopped(
    signals: &mut signals::Signals,
    mut phase: watch::Receiver<Phase>,
    config: &NodeConfig,
    certificates: &Certificates,
) -> Result<(), NodeError> {
    loop {
        tokio::select! {
            signal = signals.next() => match signal {
                Signal::Stop => return Ok(()),
                Signal::Reload => {
                    certificates.reload();
                    reload::check_settings(config);
                }
            },
            failed = phase.wait_for(|phase| matches!(phase, Phase::Failed(_))) => {
                let reason = failed.map_or_else(|_| "the replica stopped unexpectedly".to_owned(), |phase| phase.to_string());
                return Err(NodeError::ReplicaFailed(reason));
            }
        }
    }
}

fn bind(address: SocketAddr) -> Result<TcpListener, NodeError> {
    let address = supported(address);
    TcpListener::bind(address).map_err(|source| NodeError::Listen { address, source })
}

/// Replaces `[::]`, which stands for all IPv6 and IPv4 addresses, with `0.0.0.0` if the kernel has no IPv6.
fn supported(address: SocketAddr) -> SocketAddr {
    let is_unsupported = |error: std::io::Error| Errno::from_io_error(&error) == Some(Errno::AFNOSUPPORT);
    if address.ip() == Ipv6Addr::UNSPECIFIED && UdpSocket::bind((Ipv6Addr::LOCALHOST, 0)).is_err_and(is_unsupported) {
        return (Ipv4Addr::UNSPECIFIED, address.port()).into();
    }
    address
}

fn options(config: &NodeConfig, file: &NodeFile, certificates: &Certificates, readers: Readers) -> Options {
    let ms = |duration: Duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
    let synced = histogram!(metrics::LOG_FSYNC);
    Options {
        dir: config.data_dir.clone(),
        node: file.node,
        cluster: file.cluster.clone(),
        member: Member { name: file.name.clone(), peer: file.peer.clone(), api: file.api.clone() },
        security: certificates.peers.clone(),
        timing: Timing {
            heartbeat_ms: ms(config.heartbeat),
            election_min_ms: ms(config.election_min),
            election_max_ms: ms(config.election_max),
        },
        has_backup_folder: config.backup_folder.is_some(),
        machine: config.machine.clone(),
        newest_rules: NEWEST_RULES,
        holds_upgrade: config.hold_upgrade,
        flush_policy: FlushPolicy { drop_when_full: config.drop_when_full, ..FlushPolicy::default() },
        readers,
        on_sync: Some(Arc::new(move |took: Duration| synced.record(took))),
        on_rules: Some(Arc::new(rules_version_recorder(config.data_dir.clone()))),
        certificates: Arc::clone(&certificates.status),
        trusted_cas: Arc::clone(&certificates.authority),
        peer_address: config.peer_address.clone(),
    }
}

/// Returns a callback that records an upgraded cluster's rules version in `node.toml`, so that builds that lack this
/// version refuse to start in the directory.
fn rules_version_recorder(data_dir: std::path::PathBuf) -> impl Fn(Rules) -> std::io::Result<()> {
    move |rules| {
        if rules <= FIRST_RULES {
            return Ok(());
        }
        NodeFile::need_rules(&data_dir, rules).map_err(std::io::Error::other)
    }
}

fn limits(config: &NodeConfig) -> Limits {
    let files = quartermaster_system::open_files::raise_limit();
    let connections = open_files::connections(config.connections, files);
    let connections_per_address = config.connections_per_address.unwrap_or(open_files::share_of_address(connections));
    tracing::info!(open_files = files, connections, connections_per_address, "process limits");
    Limits {
        connections,
        connections_per_address,
        request: config.request_timeout,
        drain: config.drain_timeout,
        ..Limits::default()
    }
}

/// Starts all listeners. The one for health and metrics comes last, so that `/readyz` cannot succeed while the
/// API still refuses connections.
async fn listen(
    config: &NodeConfig,
    state: &Arc<ServerState>,
    tls: Option<&Tls>,
    threads: &Threads,
    replica_runtime: &Handle,
) -> Result<Vec<Listener>, NodeError> {
    let mut listeners = Vec::new();
    let runtime = threads.api_runtime(replica_runtime);
    for address in std::iter::once(&config.listen).chain(&config.extra_listen) {
        listeners.push(start_listener(state, ListenerKind::Api, *address, tls.cloned(), runtime).await?);
    }

    let runtime = threads.metrics_runtime();
    let metrics = start_listener(state, ListenerKind::Metrics, config.metrics_listen, None, runtime).await?;
    listeners.push(metrics);
    Ok(listeners)
}

async fn start_listener(
    state: &Arc<ServerState>,
    kind: ListenerKind,
    address: SocketAddr,
    tls: Option<Tls>,
    runtime: &Handle,
) -> Result<Listener, NodeError> {
    let address = supported(address);
    let listener = Listener::start(Arc::clone(state), kind, address, tls, runtime).await;
    listener.map_err(|source| NodeError::Listen { address, source })
}
