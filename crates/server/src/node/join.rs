//! Joins a new node to a cluster with its ticket.

use std::time::Duration;

use quartermaster_core::domain::cluster::node::NodeAddress;
use quartermaster_replica::peers::messages::{PeerCall, PeerReply};
use quartermaster_replica::peers::{LocalNode, Peers, Security};
use quartermaster_replica::types::Member;
use quartermaster_system::identity::{Ticket, peer_client, peer_server};
use tokio::time::Instant;

/// Timeout for one attempt to join, during which the leader has to write a log entry and change the membership.
const JOIN_ATTEMPT: Duration = Duration::from_secs(10);

/// An error from [`join`].
#[derive(Debug, thiserror::Error)]
pub enum JoinError {
    #[error("the cluster rejected this node: {0}")]
    Refused(String),
    #[error("no member accepted this node: {0}")]
    Unavailable(String),
}

/// Adds the node of `ticket`, which peers reach at `address`, to the cluster. Tries the ticket's members in turn until
/// one reaches the leader. The node can use its ticket again, for example after an interrupted attempt.
///
/// # Errors
/// Fails if no member accepts the node before `deadline`, or the cluster rejects it.
pub async fn join(
    ticket: &Ticket,
    address: &NodeAddress,
    plain_peers: bool,
    deadline: Instant,
) -> Result<(), JoinError> {
    let security = if plain_peers {
        Security::PlainLoopback
    } else {
        let refused = |error: quartermaster_system::identity::IdentityError| JoinError::Refused(error.to_string());
        Security::Tls {
            server: peer_server(&ticket.identity).map_err(refused)?.into(),
            client: peer_client(&ticket.identity).map_err(refused)?.into(),
            authority: ticket.identity.name().map_err(refused)?.cluster,
        }
    };
    let peers = Peers::new(LocalNode { node: ticket.node, cluster: ticket.cluster.clone(), security });
    let member =
        Member { name: address.name.to_string(), peer: address.peer.to_string(), api: address.api.to_string() };

    let mut last_error = "the ticket lists no members".to_owned();
    while Instant::now() < deadline {
        for contact in ticket.members.iter().filter(|contact| contact.id != ticket.node) {
            let call =
                PeerCall::Join { node: ticket.node, secret: ticket.secret.reveal().to_owned(), member: member.clone() };
            let attempt_deadline = deadline.min(Instant::now() + JOIN_ATTEMPT);
            last_error = match peers.join(contact.id, &contact.peer, call, attempt_deadline).await {
                Ok(PeerReply::Joined { .. }) => return Ok(()),
                Ok(PeerReply::Refused(reason)) => {
                    return Err(JoinError::Refused(reason));
                }
                Ok(PeerReply::NotLeader { .. }) => format!("{} cannot reach the leader", contact.peer),
                Ok(other) => format!("unexpected response from {}: {other:?}", contact.peer),
                Err(error) => format!("{}: {error}", contact.peer),
            };
        }
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    Err(JoinError::Unavailable(last_error))
}
