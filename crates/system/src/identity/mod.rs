//! Node identity: the cluster's certificate authority, node certificates, join tickets, and the TLS configurations
//! built from them.
//!
//! The authority's key stays with the operator, in the *operator directory*, and is never stored on a node. A node's
//! certificate contains the cluster id and the node id; both are checked on every connection between peers.

mod admin_reset;
mod authority;
pub(crate) mod certificate;
mod files;
mod prepared;
mod rescue_notice;
mod signature;
#[cfg(test)]
mod tests;
mod ticket;
mod tls;

use std::fmt;
use std::path::PathBuf;

pub use admin_reset::AdminReset;
pub use authority::{CertifiedKey, ClusterCa};
pub use certificate::{PeerName, api_names, check_dates, expires, hosts, is_older_authority, peer_name, site, sites};
pub use files::NodeIdentity;
pub use prepared::{Bootstrap, PreparedNode};
pub use rescue_notice::RescueNotice;
use serde::{Deserialize, Serialize};
pub use signature::{CurrentSigner, Signer, verify_by_node, verify_signature};
pub use ticket::{Ticket, TicketMember};
pub use tls::{api_client, api_server, peer_client, peer_server};

/// An error involving keys or certificates.
#[derive(Debug, thiserror::Error)]
pub enum IdentityError {
    /// A file cannot be read or written.
    #[error("cannot {verb} {}: {source}", path.display())]
    File {
        /// The operation that failed.
        verb: &'static str,
        /// The file.
        path: PathBuf,
        /// The system's error.
        source: std::io::Error,
    },
    /// A key or certificate is not usable.
    #[error("{what}: {reason}")]
    Unusable {
        /// The affected key or certificate.
        what: &'static str,
        /// A description of the problem.
        reason: String,
    },
    /// The node's certificate is not valid yet.
    #[error("the node's certificate is not valid before {0}")]
    NotYetValid(chrono::NaiveDate),
    /// The node's certificate has expired.
    #[error("the node's certificate expired on {0}")]
    Expired(chrono::NaiveDate),
    /// The CA has expired, so clients would reject the certificates that it issues.
    #[error(
        "the cluster's CA expired on {0}: if the clock is correct, create a new one; see \"A new CA\" in \
             docs/operate/certificates.md"
    )]
    AuthorityExpired(chrono::NaiveDate),
    /// The node cannot sign, for the given reason.
    #[error(
        "{0}, so the node cannot sign: if the clock is correct, renew the certificate with `quartermaster cluster \
             cert`; see docs/operate/certificates.md"
    )]
    CannotSign(Box<IdentityError>),
    /// A host name that cannot be used in a certificate.
    #[error("invalid certificate host `{0}`: expected a DNS name or an IP address")]
    Host(String),
    /// A file that is not a valid ticket.
    #[error("invalid ticket: {0}; create a new one with `quartermaster cluster ticket`")]
    Ticket(String),
}

impl IdentityError {
    fn unusable(what: &'static str, reason: impl fmt::Display) -> Self {
        IdentityError::Unusable { what, reason: reason.to_string() }
    }
}

/// Text that must not be shown: a private key, or a ticket's secret.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Secret(String);

impl Secret {
    /// Wraps `text`, so that it is not printed by accident.
    #[must_use]
    pub fn new(text: String) -> Self {
        Self(text)
    }

    /// Returns the text itself.
    #[must_use]
    pub fn reveal(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret(hidden)")
    }
}

/// Returns this machine's time, which is used to date certificates and signed statements.
#[must_use]
#[expect(clippy::disallowed_methods, reason = "TLS judges certificates by the machine's clock, not by cluster time")]
pub fn wall_clock() -> chrono::DateTime<chrono::Utc> {
    chrono::Utc::now()
}
