//! `serve --prepared`: an empty data directory becomes the node that its file describes.
//!
//! The first node founds the cluster once all others have said that they are empty; they then join with tickets, each of
//! which admits one disk. A node that cannot go on waits, and begins again when its file changes. As with `--form`, it may
//! be killed at any step.

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use quartermaster_core::domain::cluster::InitCluster;
use quartermaster_core::domain::cluster::node::NodeAddress;
use quartermaster_replica::identity::{Founding, Prepared, Ticket, TicketMember, wall_clock};
use tokio::time::{Instant, sleep};

use super::dirs::{self, mark, remove};
use super::form::{FORMING, leftovers};
use super::{SetupError, write_joined, write_node};
use crate::config::{NodeConfig, NodeFile};
use crate::node::{self, NotJoined, empty};

/// The pause before the next attempt, and between two looks at the file.
const PAUSE: Duration = Duration::from_millis(500);
/// How long an attempt to join takes at most.
const JOIN: Duration = Duration::from_secs(5);
/// How long the first node listens before it founds a cluster. Members of a living one would call it in this time.
const LISTEN_FIRST: Duration = Duration::from_secs(3);

/// Serves the node of the data directory, which is made first if it is empty.
pub fn serve(config: &NodeConfig, file: &Path) -> Result<(), SetupError> {
    dirs::create(&config.data_dir)?;
    node::run_forming(config, Some(fill(config, file)))
}

async fn fill(config: &NodeConfig, file: &Path) -> Result<(), SetupError> {
    let dir = &config.data_dir;
    while !dir.join(NodeFile::NAME).exists() {
        if config.plain_peers {
            return Err(SetupError::invalid(
                "prepared nodes know each other by their certificates: leave out --plain-peers",
            ));
        }
        leftovers(dir)?.iter().try_for_each(|path| remove(path))?;
        quartermaster_replica::durable::sync_foreign(file);
        let (prepared, called) = (Prepared::read(file)?, AtomicBool::new(false));
        // A port that is taken or forbidden shows now, and not when the others have come.
        let (peers, _api) = (node::bind_async(config.peer_listen)?, node::bind_async(config.listen)?.local_addr());
        node::notify_ready();
        tokio::select! {
            done = become_member(dir, &prepared, &called) => done?,
            failed = empty::answer_probes(peers, &prepared.ticket.identity, &called) => match failed? {},
            () = replaced(file, &prepared) => tracing::info!("the prepared file has changed"),
        }
    }
    remove(&dir.join(FORMING))
}

async fn replaced(file: &Path, old: &Prepared) {
    while !Prepared::read(file).is_ok_and(|new| new != *old) {
        sleep(PAUSE).await;
    }
}

async fn become_member(dir: &Path, prepared: &Prepared, called: &AtomicBool) -> Result<(), SetupError> {
    let TicketMember { name, peer, api, .. } = prepared.own();
    let address = NodeAddress { name: name.as_str().into(), peer: peer.as_str().into(), api: api.as_str().into() };
    let (started, mut shown) = (Instant::now(), String::new());
    loop {
        let attempt = match &prepared.founding {
            Some(founding) => may_found(prepared, founding, called, started).await,
            None if prepared.ticket.secret.reveal().is_empty() => {
                Err(NotJoined::Refused("it has joined before".to_owned()))
            }
            None => join(prepared, &address).await,
        };
        match attempt {
            Ok(()) => break,
            Err(NotJoined::NoAnswer(why)) if why == shown => {}
            Err(NotJoined::NoAnswer(why)) => {
                tracing::info!(why, "this node waits to form the cluster");
                shown = why;
            }
            Err(NotJoined::Refused(why)) => {
                let host = peer.rsplit_once(':').map_or(&**peer, |(host, _)| host);
                tracing::error!(
                    why,
                    "this empty disk cannot become {name}: mount the node's disk, or give it a new file from \
                     `quartermaster cluster prepare --replace {host}`"
                );
                std::future::pending::<()>().await;
            }
        }
        sleep(PAUSE).await;
    }
    mark(&dir.join(FORMING))?;
    match &prepared.founding {
        Some(founding) => found(dir, prepared, founding, address),
        None => write_joined(dir, &prepared.ticket, &address)
            .map(|file| tracing::info!(file.node, "this node has joined the cluster")),
    }
}

/// Calls only nodes that have data: an empty first node would take the call for a sign of a living cluster.
async fn join(prepared: &Prepared, address: &NodeAddress) -> Result<(), NotJoined> {
    let (mut ticket, mut why) = (Ticket { members: Vec::new(), ..prepared.ticket.clone() }, Vec::new());
    for other in prepared.others() {
        match empty::is_empty(&ticket.identity, other).await {
            Ok(false) => ticket.members.push(other.clone()),
            Ok(true) => why.push(format!("{} is empty", other.name)),
            Err(error) => why.push(format!("{}: {error}", other.peer)),
        }
    }
    if ticket.members.is_empty() {
        return Err(NotJoined::NoAnswer(why.join("; ")));
    }
    node::join(&ticket, address, false, Instant::now() + JOIN).await
}

/// Silence means waiting: a node that is down may have the cluster's data.
async fn may_found(
    prepared: &Prepared,
    founding: &Founding,
    called: &AtomicBool,
    started: Instant,
) -> Result<(), NotJoined> {
    if wall_clock().timestamp() > founding.until {
        return Err(NotJoined::Refused(
            "its file is over a week old; if no cluster was founded, prepare a new one".to_owned(),
        ));
    }
    for other in prepared.others() {
        match empty::is_empty(&prepared.ticket.identity, other).await {
            Ok(true) => {}
            Ok(false) => return Err(NotJoined::Refused(format!("{} has the cluster's data", other.name))),
            Err(error) => {
                return Err(NotJoined::NoAnswer(format!("{} has not said that it is empty: {error}", other.peer)));
            }
        }
    }
    // Also when the file names no other node: the cluster may have grown since the file was written.
    if started.elapsed() < LISTEN_FIRST {
        return Err(NotJoined::NoAnswer("it listens for a living cluster".to_owned()));
    }
    if called.load(Ordering::Relaxed) {
        return Err(NotJoined::Refused("a member of the cluster has called it".to_owned()));
    }
    Ok(())
}

fn found(dir: &Path, prepared: &Prepared, founding: &Founding, address: NodeAddress) -> Result<(), SetupError> {
    let Ticket { cluster, identity, .. } = &prepared.ticket;
    let first = InitCluster {
        cluster_id: cluster.as_str().into(),
        name: founding.name.as_str().into(),
        zone: founding.zone.as_str().into(),
        node: address,
        admin: founding.admin.as_str().into(),
        password: founding.password.reveal().into(),
    };
    node::create(dir, Some(&first))?;
    let file = write_node(dir, identity, cluster, prepared.own().id, &first.node)?;
    tracing::info!(cluster = file.cluster, "this node has founded the cluster");
    Ok(())
}
