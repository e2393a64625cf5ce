//! A node's prepared file: its addresses, its certificates, and what lets an empty disk become that node.

use std::path::Path;

use serde::{Deserialize, Serialize};

use super::files::{read, replace};
use super::{CertifiedKey, IdentityError, NodeIdentity, Secret, Ticket, TicketMember};

/// The format that is written and read.
const FORMAT: u32 = 1;

/// What `cluster prepare` writes for one node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Prepared {
    /// Its members include this node. Its secret is empty if the node has joined already.
    pub ticket: Ticket,
    /// Only in the first node's file of a new cluster.
    pub founding: Option<Founding>,
}

/// What a new cluster begins with.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Founding {
    pub name: String,
    pub zone: String,
    pub admin: String,
    /// The hash of the administrator's password.
    pub password: Secret,
    /// Until when, in seconds since 1970. Later, the cluster may have members that this file does not know of.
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
    founding: Option<Founding>,
}

impl Prepared {
    /// Writes the file, which only its owner can read, or replaces it.
    ///
    /// # Errors
    /// When it cannot be written.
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
            founding: self.founding,
        };
        replace(path, &toml::to_string_pretty(&file).map_err(|error| IdentityError::unusable("prepared file", error))?)
    }

    /// Reads the file.
    ///
    /// # Errors
    /// When it cannot be read, or is none.
    pub fn read(path: &Path) -> Result<Prepared, IdentityError> {
        let bad = |why: &str| IdentityError::unusable("prepared file", format!("{} {why}", path.display()));
        // The parser's message may quote a private key.
        let file: PreparedFile =
            toml::from_str(&read(path)?).map_err(|_quotes| bad("is not from `cluster prepare`"))?;
        let identity = NodeIdentity {
            ca: file.ca,
            node: CertifiedKey { certificate: file.node_certificate, key: file.node_key },
            api: CertifiedKey { certificate: file.api_certificate, key: file.api_key },
        };
        let node = identity.name()?.node;
        if file.format != FORMAT || file.members.iter().all(|member| member.id != node) {
            return Err(bad("is damaged, or from a newer version"));
        }
        let ticket = Ticket { cluster: file.cluster, node, secret: file.secret, members: file.members, identity };
        Ok(Prepared { ticket, founding: file.founding })
    }

    /// This node.
    ///
    /// # Panics
    /// If the ticket's members lack it, which [`Prepared::read`] refuses.
    #[must_use]
    pub fn own(&self) -> &TicketMember {
        self.ticket.members.iter().find(|member| member.id == self.ticket.node).expect("a member")
    }

    /// The other nodes.
    pub fn others(&self) -> impl Iterator<Item = &TicketMember> {
        self.ticket.members.iter().filter(|member| member.id != self.ticket.node)
    }
}
