//! Join tickets. A ticket is a single-use file, created by the operator, that contains everything a new node needs to
//! join.

use std::path::Path;

use serde::{Deserialize, Serialize};

use super::files::{read, write_new};
use super::{CertifiedKey, IdentityError, NodeIdentity, Secret};

/// The version of the ticket format.
const TICKET_FORMAT: u32 = 1;

/// A single-use permission to join a cluster, together with the new node's certificates.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Ticket {
    /// The cluster's id.
    pub cluster: String,
    /// The id that the node will have.
    pub node: u64,
    /// The one-time secret. The cluster stores only its hash.
    pub secret: Secret,
    /// The members, with the addresses that the new node can connect to.
    pub members: Vec<TicketMember>,
    /// The node's certificates and keys.
    pub identity: NodeIdentity,
}

/// A member, as listed in a ticket.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TicketMember {
    pub id: u64,
    pub name: String,
    /// The host and port at which peers reach the member.
    pub peer: String,
    /// The URL at which clients reach the member.
    pub api: String,
}

/// The format of the file.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct TicketFile {
    format: u32,
    cluster: String,
    node: u64,
    secret: Secret,
    ca: String,
    node_certificate: String,
    node_key: Secret,
    api_certificate: String,
    api_key: Secret,
    members: Vec<TicketMember>,
}

impl Ticket {
    /// Writes the ticket to a file that must not exist yet. Only the owner can read the file, because it holds private
    /// keys.
    ///
    /// # Errors
    /// Fails if the file already exists or cannot be written.
    pub fn write(&self, path: &Path) -> Result<(), IdentityError> {
        let file = TicketFile {
            format: TICKET_FORMAT,
            cluster: self.cluster.clone(),
            node: self.node,
            secret: self.secret.clone(),
            ca: self.identity.ca.clone(),
            node_certificate: self.identity.node.certificate.clone(),
            node_key: self.identity.node.key.clone(),
            api_certificate: self.identity.api.certificate.clone(),
            api_key: self.identity.api.key.clone(),
            members: self.members.clone(),
        };
        let text = toml::to_string_pretty(&file).map_err(|error| IdentityError::Ticket(error.to_string()))?;
        write_new(path, &text)
    }

    /// Reads a ticket.
    ///
    /// # Errors
    /// Fails if it cannot be read, is not a valid ticket, or its certificate belongs to another node.
    pub fn read(path: &Path) -> Result<Self, IdentityError> {
        Self::parse(&read(path)?)
    }

    fn parse(text: &str) -> Result<Self, IdentityError> {
        // The parser's message may quote the line, and the line may hold a private key: report only the position.
        let file: TicketFile = toml::from_str(text).map_err(|error| {
            let offset = error.span().map_or(0, |span| span.start);
            IdentityError::Ticket(format!("syntax error at byte {offset}"))
        })?;
        if file.format != TICKET_FORMAT {
            let format = file.format;
            return Err(IdentityError::Ticket(format!(
                "unsupported format version {format}, expected {TICKET_FORMAT}"
            )));
        }

        let identity = NodeIdentity {
            ca: file.ca,
            node: CertifiedKey { certificate: file.node_certificate, key: file.node_key },
            api: CertifiedKey { certificate: file.api_certificate, key: file.api_key },
        };
        let name = identity.name()?;
        if name.node != file.node {
            return Err(IdentityError::Ticket("its certificate belongs to another node".to_owned()));
        }
        Ok(Self { cluster: file.cluster, node: file.node, secret: file.secret, members: file.members, identity })
    }
}
