//! The last steps of forming a cluster: its founder lets the others in, and a node that has caught up makes itself a voter.

use std::time::Duration;

use quartermaster_core::domain::account::user::{Actor, Credential};
use quartermaster_core::domain::cluster::node::{CreateTicket, MAX_TICKET_MS, TicketCommand};
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::name::sha256;
use quartermaster_core::domain::record::Outcome;
use quartermaster_replica::identity::Prepared;
use quartermaster_replica::{Consistency, Phase, Replica, Unavailable};
use quartermaster_types::api::MemberRole;
use tokio::time::{Instant, sleep};

use crate::config::NodeFile;

/// How long one attempt may take.
const ATTEMPT: Duration = Duration::from_secs(10);
/// The pause before the next attempt.
const PAUSE: Duration = Duration::from_millis(500);

/// Tries until this node is no learner.
pub(super) async fn run(replica: Replica, file: NodeFile, prepared: Option<Prepared>) {
    if replica.phase().wait_for(Phase::serves).await.is_err() {
        return;
    }
    while let Err(error) = promote(&replica, &file, prepared.as_ref()).await {
        tracing::debug!(%error, "this node does not know yet that it votes");
        sleep(PAUSE).await;
    }
}

async fn promote(replica: &Replica, file: &NodeFile, prepared: Option<&Prepared>) -> Result<(), Unavailable> {
    let deadline = Instant::now() + ATTEMPT;
    if let Some(founder) = prepared.filter(|prepared| prepared.founding.is_some()) {
        invite(replica, founder, deadline).await?;
    }
    // After this, the list of members is up to date.
    replica.view(Consistency::Linearizable, deadline).await?;
    for member in replica.status().members {
        // A join that was interrupted has left a learner without a disk.
        if member.role == MemberRole::Learner && member.id < file.node && member.member.peer == file.peer {
            replica.remove(member.id, deadline).await?;
        }
    }
    replica.promote(file.node, deadline).await?;
    tracing::info!("this node votes");
    Ok(())
}

/// Creates the tickets for the ids that were prepared. All have one secret, so one too many does no harm: a ticket admits
/// only the node whose certificate has its id.
async fn invite(replica: &Replica, founder: &Prepared, deadline: Instant) -> Result<(), Unavailable> {
    let hash = sha256(&[founder.ticket.secret.reveal().as_bytes()]);
    let command = Command::Ticket(TicketCommand::Create(CreateTicket { hash, ttl_ms: MAX_TICKET_MS }));
    let system = Actor { user: "system".into(), credential: Credential::System };
    let next = replica.view(Consistency::Linearizable, deadline).await?.state.nodes.next;
    for _ in founder.others().filter(|other| other.id >= next) {
        if let Outcome::Refused(refusal) = replica.submit_from(None, &system, None, &command, deadline).await?.outcome {
            // until the new cluster has adopted the newest rules
            return Err(Unavailable::NotServing(format!("no ticket yet: {refusal:?}")));
        }
    }
    Ok(())
}
