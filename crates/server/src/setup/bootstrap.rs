//! `serve --prepared`: sets up an empty data directory from the node's prepared file.
//!
//! The first node creates the cluster once all others have reported empty disks. The others then join with tickets,
//! each valid for a single disk. A node that cannot proceed waits, and starts over when its file changes. As with
//! `--form`, a node may be killed at any step.
//!
//! `cluster prepare` writes one prepared file for each node. It contains the node's ticket. The first node's file also
//! has a `bootstrap` part, with the settings of the new cluster. The marker file `FORMING` shows that a data directory
//! is incomplete, so that the next attempt may empty it.

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use quartermaster_core::domain::cluster::InitCluster;
use quartermaster_core::domain::cluster::node::NodeAddress;
use quartermaster_system::identity::{Bootstrap, PreparedNode, Ticket, TicketMember, wall_clock};
use tokio::time::{Instant, sleep};

use super::dirs::{self, mark, remove};
use super::form::{FORMING, leftovers};
use super::{SetupError, write_joined, write_node};
use crate::config::{NodeConfig, NodeFile};
use crate::node::{self, JoinError, announced, empty, initial_retention};

/// Delay between attempts, and between checks for a changed file.
const RETRY_DELAY: Duration = Duration::from_millis(500);
/// Timeout for one attempt to join.
const JOIN_TIMEOUT: Duration = Duration::from_secs(5);
/// How long the first node listens before it creates a cluster. If a cluster already existed, its members would connect
/// to the node within this time.
const LISTEN_FIRST: Duration = Duration::from_secs(3);

/// Runs the node, after setting up its data directory from `file` if the directory is empty.
pub fn serve(config: &NodeConfig, file: &Path) -> Result<(), SetupError> {
    dirs::create(&config.data_dir)?;
    node::run_forming(config, Some(fill(config, file)))
}

/// Makes attempts until the data directory is complete. Each one uses the current content of the prepared file.
///
/// Returns the content that was used, because the first node has yet to invite the others with it, and the operator may
/// have deleted the file by now.
async fn fill(config: &NodeConfig, file: &Path) -> Result<Option<PreparedNode>, SetupError> {
    let dir = &config.data_dir;
    let mut used = None;
    while !dir.join(NodeFile::NAME).exists() {
        if config.plain_peers {
            return Err(SetupError::invalid(
                "--prepared cannot be used with --plain-peers: prepared nodes identify each other by their certificates",
            ));
        }

        leftovers(dir)?.iter().try_for_each(|path| remove(path))?;
        quartermaster_system::durable::sync_foreign(file);
        let prepared = PreparedNode::read(file)?;
        announced::check(config, &prepared.own().peer, &prepared.own().api);

        let contacted_by_member = AtomicBool::new(false);
        let peers = node::bind_async(config.peer_listen)?;
        // Report an unusable API port now, not only after the other nodes have started.
        drop(node::bind_async(config.listen)?);
        quartermaster_system::systemd::notify_ready();

        tokio::select! {
            done = become_member(config, &prepared, &contacted_by_member) => done?,
            failed = empty::answer_probes(peers, &prepared.ticket.identity, &contacted_by_member) => match failed? {},
            () = wait_until_replaced(file, &prepared) => tracing::info!("the prepared file has changed"),
        }
        used = Some(prepared);
    }

    remove(&dir.join(FORMING))?;
    Ok(used.or_else(|| PreparedNode::read(file).ok()))
}

async fn wait_until_replaced(file: &Path, old: &PreparedNode) {
    while !PreparedNode::read(file).is_ok_and(|new| new != *old) {
        sleep(RETRY_DELAY).await;
    }
}

/// Waits until this node may create the cluster or has joined it, and then writes the data directory.
async fn become_member(
    config: &NodeConfig,
    prepared: &PreparedNode,
    contacted_by_member: &AtomicBool,
) -> Result<(), SetupError> {
    let dir = &config.data_dir;
    let TicketMember { name, peer, api, .. } = prepared.own();
    let address = NodeAddress { name: name.as_str().into(), peer: peer.as_str().into(), api: api.as_str().into() };

    let started = Instant::now();
    let mut last_logged = String::new();
    loop {
        let attempt = match &prepared.bootstrap {
            Some(bootstrap) => check_may_create(prepared, bootstrap, contacted_by_member, started).await,
            None if prepared.ticket.secret.reveal().is_empty() => {
                Err(JoinError::Refused("the file is for a node that has already joined".to_owned()))
            }
            None => join(prepared, &address).await,
        };
        match attempt {
            Ok(()) => break,
            Err(JoinError::Unavailable(reason)) if reason == last_logged => {}
            Err(JoinError::Unavailable(reason)) => {
                tracing::info!(why = reason, "waiting to form the cluster");
                last_logged = reason;
            }
            Err(JoinError::Refused(reason)) => {
                let host = peer.rsplit_once(':').map_or(&**peer, |(host, _)| host);
                tracing::error!(
                    why = reason,
                    "cannot start {name} from an empty disk: mount the node's disk, or give the node a new prepared \
                     file from `quartermaster cluster prepare --replace {host}`"
                );
                // Retrying cannot help. The caller starts over when the prepared file is replaced.
                std::future::pending::<()>().await;
            }
        }
        sleep(RETRY_DELAY).await;
    }

    mark(&dir.join(FORMING))?;
    match &prepared.bootstrap {
        Some(bootstrap) => create_cluster(config, prepared, bootstrap, address),
        None => write_joined(dir, &prepared.ticket, &address)
            .map(|file| tracing::info!(file.node, "this node has joined the cluster")),
    }
}

/// Sends a join request, but only to nodes that have data. If the first node got one while it is still empty, it would
/// conclude that a cluster already exists, and would never create one.
async fn join(prepared: &PreparedNode, address: &NodeAddress) -> Result<(), JoinError> {
    let mut ticket = Ticket { members: Vec::new(), ..prepared.ticket.clone() };
    let mut reasons = Vec::new();
    for other in prepared.others() {
        match empty::is_empty(&ticket.identity, other).await {
            Ok(false) => ticket.members.push(other.clone()),
            Ok(true) => reasons.push(format!("{} is empty", other.name)),
            Err(error) => reasons.push(format!("{}: {error}", other.peer)),
        }
    }

    if ticket.members.is_empty() {
        return Err(JoinError::Unavailable(reasons.join("; ")));
    }
    let plain_peers = false;
    node::join(&ticket, address, plain_peers, Instant::now() + JOIN_TIMEOUT).await
}

/// Checks that it is safe to create the cluster. If another node is unreachable, this node must wait, because the other
/// one may hold the data of an existing cluster.
async fn check_may_create(
    prepared: &PreparedNode,
    bootstrap: &Bootstrap,
    contacted_by_member: &AtomicBool,
    started: Instant,
) -> Result<(), JoinError> {
    if wall_clock().timestamp() > bootstrap.until {
        return Err(JoinError::Refused(
            "the prepared file is over a week old; if the cluster was never created, prepare a new file".to_owned(),
        ));
    }

    for other in prepared.others() {
        match empty::is_empty(&prepared.ticket.identity, other).await {
            Ok(true) => {}
            Ok(false) => return Err(JoinError::Refused(format!("{} already has cluster data", other.name))),
            Err(error) => {
                return Err(JoinError::Unavailable(format!(
                    "{} has not confirmed that its disk is empty: {error}",
                    other.peer
                )));
            }
        }
    }

    // Wait even if the file lists no other node, because the cluster may have grown since the file was written.
    if started.elapsed() < LISTEN_FIRST {
        return Err(JoinError::Unavailable("listening for members of an existing cluster".to_owned()));
    }
    if contacted_by_member.load(Ordering::Relaxed) {
        return Err(JoinError::Refused("a member of an existing cluster has contacted this node".to_owned()));
    }
    Ok(())
}

fn create_cluster(
    config: &NodeConfig,
    prepared: &PreparedNode,
    bootstrap: &Bootstrap,
    address: NodeAddress,
) -> Result<(), SetupError> {
    let Ticket { cluster, identity, .. } = &prepared.ticket;
    let first = InitCluster {
        cluster_id: cluster.as_str().into(),
        name: bootstrap.name.as_str().into(),
        zone: bootstrap.zone.as_str().into(),
        node: address,
        admin: bootstrap.admin.as_str().into(),
        password: bootstrap.password.reveal().into(),
    };

    let dir = &config.data_dir;
    node::create(dir, Some(&first))?;
    if let Some(bytes) = config.initial_retention_bytes {
        initial_retention::record(dir, bytes).map_err(SetupError::file("write", &dir.join(initial_retention::FILE)))?;
    }
    let file = write_node(dir, identity, cluster, prepared.own().id, &first.node)?;
    tracing::info!(cluster = file.cluster, "this node has created the cluster");
    Ok(())
}
