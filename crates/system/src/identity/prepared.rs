//! The prepared file, which contains a node's addresses and certificates, and the data needed to bootstrap or join a
//! cluster from an empty disk.
//!
//! The operator creates it with `cluster prepare`, so that a node can set itself up when it starts. Most of it is a
//! `Ticket`. To *bootstrap* is to create the cluster, which only the first node does.

use std::path::Path;

use serde::{Deserialize, Serialize};

use super::files::{read, replace};
use super::{CertifiedKey, IdentityError, NodeIdentity, Secret, Ticket, TicketMember};

/// The version of the prepared file's format.
const FORMAT: u32 = 1;

/// The contents of the file that `cluster prepare` writes for one node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PreparedNode {
    /// The node's ticket. Its members include the node itself, and its secret is empty if the node has already joined.
    pub ticket: Ticket,
    /// Present only in the file of a new cluster's first node.
    pub bootstrap: Option<Bootstrap>,
}

/// The initial settings of a new cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Bootstrap {
    pub name: String,
    pub zone: String,
    pub admin: String,
    /// The hash of the administrator's password.
    pub password: Secret,
    /// Deadline for bootstrapping, in Unix seconds. After it, the cluster may have members that this file does not
    /// list.
    pub until: i64,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct PreparedFile {
    format: u32,
    cluster: String,
    secret: Secret,
    ca: String,
    node_certificate: String,
    node_key: Secret,
    api_certificate: String,
    api_key: Secret,
    members: Vec<TicketMember>,
    /// The bootstrap settings. The field keeps this name for compatibility with files from earlier releases.
    founding: Option<Bootstrap>,
}

impl PreparedNode {
    /// Creates or replaces the file. Only its owner can read it.
    ///
    /// # Errors
    /// Fails if it cannot be written.
    pub fn write(self, path: &Path) -> Result<(), IdentityError> {
        let Ticket { cluster, secret, members, identity: NodeIdentity { ca, node, api }, .. } = self.ticket;
        let file = PreparedFile {
            format: FORMAT,
            cluster,
            secret,
            ca,
            node_certificate: node.certificate,
            node_key: node.key,
            api_certificate: api.certificate,
            api_key: api.key,
            members,
            founding: self.bootstrap,
        };
        replace(path, &toml::to_string_pretty(&file).map_err(|error| IdentityError::unusable("prepared file", error))?)
    }

    /// Reads the file.
    ///
    /// # Errors
    /// Fails if the file cannot be read or is not a prepared file.
    pub fn read(path: &Path) -> Result<PreparedNode, IdentityError> {
        let invalid = |reason: &str| IdentityError::unusable("prepared file", format!("{} {reason}", path.display()));
        // Omit the parser's message, because it may quote a private key.
        let file: PreparedFile = toml::from_str(&read(path)?)
            .map_err(|_may_quote_secret| invalid("was not written by `cluster prepare`"))?;

        let identity = NodeIdentity {
            ca: file.ca,
            node: CertifiedKey { certificate: file.node_certificate, key: file.node_key },
            api: CertifiedKey { certificate: file.api_certificate, key: file.api_key },
        };
        let node = identity.name()?.node;
        if file.format != FORMAT || file.members.iter().all(|member| member.id != node) {
            return Err(invalid("is damaged or was written by a newer version"));
        }

        let ticket = Ticket { cluster: file.cluster, node, secret: file.secret, members: file.members, identity };
        Ok(PreparedNode { ticket, bootstrap: file.founding })
    }

    /// Returns this node's entry in the member list.
    ///
    /// # Panics
    /// Panics if the ticket's members do not include this node, which [`PreparedNode::read`] rejects.
    #[must_use]
    pub fn own(&self) -> &TicketMember {
        self.ticket.members.iter().find(|member| member.id == self.ticket.node).expect("a member")
    }

    /// Returns the other nodes.
    pub fn others(&self) -> impl Iterator<Item = &TicketMember> {
        self.ticket.members.iter().filter(|member| member.id != self.ticket.node)
    }
}
