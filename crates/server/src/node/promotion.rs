//! The last steps of forming a cluster: the first node creates tickets for the others, and each node promotes itself
//! to a voter once it has caught up, unless it is a standby.
//!
//! With `serve --prepared`, each node's id and secret are fixed in advance in its prepared file, so the first node must
//! register matching tickets. Only that node's file has a `bootstrap` part.

use std::path::{Path, PathBuf};
use std::time::Duration;

use quartermaster_core::codec::sha256::sha256;
use quartermaster_core::domain::account::user::{Actor, Credential};
use quartermaster_core::domain::cluster::node::{CreateTicket, MAX_TICKET_MS, TicketCommand};
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::engine::record::Outcome;
use quartermaster_replica::{Consistency, Phase, Replica, Unavailable};
use quartermaster_system::identity::PreparedNode;
use quartermaster_types::api::MemberRole;
use tokio::time::{Instant, sleep};

use super::initial_retention;
use crate::config::NodeFile;

/// Timeout for one attempt.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(10);
/// Delay between attempts.
const RETRY_DELAY: Duration = Duration::from_millis(500);

/// Retries until this node is a voter, or knows that it is a standby.
pub(super) async fn run(replica: Replica, data_dir: PathBuf, file: NodeFile, prepared: Option<PreparedNode>) {
    if replica.phase().wait_for(Phase::serves).await.is_err() {
        return;
    }
    while let Err(error) = promote(&replica, &data_dir, &file, prepared.as_ref()).await {
        tracing::debug!(%error, "this node has not been confirmed as a voter yet");
        sleep(RETRY_DELAY).await;
    }
}

async fn promote(
    replica: &Replica,
    data_dir: &Path,
    file: &NodeFile,
    prepared: Option<&PreparedNode>,
) -> Result<(), Unavailable> {
    let deadline = Instant::now() + ATTEMPT_TIMEOUT;
    if let Some(founder) = prepared
        && let Some(bootstrap) = &founder.bootstrap
    {
        invite(replica, founder, deadline).await?;
        initial_retention::apply(replica, data_dir, &bootstrap.admin, deadline).await?;
    }

    // A linearizable read ensures that the members and the marks of standbys are up to date.
    let is_standby = replica.view(Consistency::Linearizable, deadline).await?.state.nodes.standbys.contains(&file.node);
    for member in replica.status().members {
        // An interrupted join leaves a learner with this node's address and an older id.
        if member.role == MemberRole::Learner && member.id < file.node && member.member.peer == file.peer {
            replica.remove(member.id, deadline).await?;
        }
    }

    if is_standby {
        tracing::info!("this node is a standby");
        return Ok(());
    }

    replica.promote(file.node, deadline).await?;
    tracing::info!("this node is a voter");
    Ok(())
}

/// Creates the tickets for the prepared node ids. All tickets share one secret. An extra ticket is harmless, because a
/// ticket only admits the node whose certificate contains the ticket's node id.
async fn invite(replica: &Replica, founder: &PreparedNode, deadline: Instant) -> Result<(), Unavailable> {
    let hash = sha256(&[founder.ticket.secret.reveal().as_bytes()]);
    let command = Command::Ticket(TicketCommand::Create(CreateTicket { hash, ttl_ms: MAX_TICKET_MS }));
    let system = Actor { user: "system".into(), credential: Credential::System };

    let next_node_id = replica.view(Consistency::Linearizable, deadline).await?.state.nodes.next;
    // Each ticket takes the next node id, so the ids below `next_node_id` already have theirs.
    for _ in founder.others().filter(|other| other.id >= next_node_id) {
        if let Outcome::Refused(refusal) = replica.submit_from(None, &system, None, &command, deadline).await?.outcome {
            // A new cluster refuses this until it has upgraded itself to the latest rules version. The caller retries.
            return Err(Unavailable::Internal(format!("cannot create a ticket yet: {refusal:?}")));
        }
    }
    Ok(())
}
