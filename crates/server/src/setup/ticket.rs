//! Creates tickets.
//!
//! A ticket is made in two steps, because the nodes do not have the CA's key. First, the cluster reserves a node id for
//! whoever knows a secret. Then the caller, who has that key, adds the certificates for this id.

use std::time::Duration;

use quartermaster_client::{Client, types};
use quartermaster_core::codec::sha256::sha256;
use quartermaster_system::identity::{ClusterCa, Secret, Ticket, TicketMember};
use quartermaster_types::duration;

use super::{SetupError, certify};

/// Number of random bytes in a ticket's secret.
pub const SECRET_BYTES: usize = 32;

/// The part of a ticket that the cluster provides. The caller should revoke it if [`Grant::into_ticket`] fails.
pub struct Grant {
    pub granted: types::Ticket,
    secret: String,
}

impl Grant {
    /// Requests a new node id. The cluster only learns the hash of the secret.
    pub async fn request(client: &Client, ttl: Duration, standby: bool) -> Result<Grant, SetupError> {
        let secret = random_hex(SECRET_BYTES)?;
        let ticket = types::NewTicket {
            secret_hash: hex::encode(sha256(&[secret.as_bytes()])),
            ttl_ms: Some(duration::millis(ttl)),
            standby,
        };
        let granted = client.create_ticket(&ticket).await?;
        Ok(Grant { granted, secret })
    }

    /// Adds the new node's certificates, which are valid for `hosts`.
    pub fn into_ticket(self, authority: &ClusterCa, hosts: &[String]) -> Result<Ticket, SetupError> {
        let Grant { granted, secret } = self;
        // A restored cluster has a new id, but its CA keeps the original one, which is `granted.authority`.
        if !authority.is_of(granted.authority.as_deref().unwrap_or(&granted.cluster_id)) {
            let cluster = granted.cluster_id;
            return Err(SetupError::invalid(format!("the CA in --operator-dir does not belong to cluster {cluster}")));
        }

        let member = |types::Member { id, name, peer, api, .. }| TicketMember { id, name, peer, api };
        Ok(Ticket {
            cluster: granted.cluster_id,
            node: granted.node,
            secret: Secret::new(secret),
            members: granted.members.into_iter().map(member).collect(),
            identity: certify(authority, granted.node, hosts)?,
        })
    }
}

/// Returns `bytes` random bytes in hexadecimal.
pub fn random_hex(bytes: usize) -> Result<String, SetupError> {
    let mut random = vec![0; bytes];
    aws_lc_rs::rand::fill(&mut random)?;
    Ok(hex::encode(random))
}
