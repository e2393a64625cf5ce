//! Signed positions of the journal.

use serde::Serialize;
use utoipa::ToSchema;

/// Where the journal stands, signed by a node.
#[derive(Debug, Serialize, ToSchema)]
pub struct SignedPosition {
    /// The cluster's id.
    pub cluster_id: String,
    /// The last record.
    pub seq: u64,
    /// Cluster time.
    pub time: String,
    /// The journal's digest, in hex.
    pub digest: String,
    /// The head of the audit chain, in hex.
    pub audit: String,
    /// All of this with signature and certificate: the file that `journal verify --checkpoint` takes.
    pub text: String,
}

/// What the journal has at a position.
#[derive(Debug, Serialize, ToSchema)]
pub struct JournalChain {
    /// The cluster's id.
    pub cluster_id: String,
    /// The position that was asked for, or the last one if the journal ends before.
    pub seq: u64,
    /// The head of the audit chain, computed again from all audit records up to there; in hex.
    pub audit: String,
    /// The digest that is stored with the record; null if that was dropped by age.
    pub digest: Option<String>,
}
