//! The proof that a seat is held under a vendor's licenses. `docs/vendors.md` says how to verify one.

use serde::{Deserialize, Serialize};

/// The first line of a statement. A node's key signs other things, too.
pub const SEAT_PROOF_TITLE: &str = "quartermaster seat proof 1\n";

/// What leads from a vendor's key to the holder of a seat.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct SeatProof {
    /// The line `quartermaster seat proof 1`, and then a JSON object that describes the seat.
    pub statement: String,
    /// ECDSA P-256 with SHA-256 over the statement, by the key of `certificate`: DER, in base64.
    pub signature: String,
    /// The certificate of the node that signed, as PEM.
    pub certificate: String,
    /// The certificate of the CA that issued it, as PEM.
    pub authority: String,
    /// The site-bound licenses that the seat counts against, and the renewals that have room for it.
    pub licenses: Vec<SignedClaims>,
}

/// What a license's issuer signed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct SignedClaims {
    /// The claims: JSON, in base64. Their SHA-256 is the license's id.
    pub payload: String,
    /// Ed25519 over the claims, in base64.
    pub signature: String,
}

/// What a node says about a seat.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct SeatStatement {
    /// The nonce of the request; empty if it had none.
    pub nonce: String,
    /// The cluster's id.
    pub cluster: String,
    /// The seat's id.
    pub seat: u64,
    /// Its type.
    #[serde(rename = "type")]
    pub product: String,
    /// What its client calls itself.
    pub client: String,
    /// Its workers.
    pub workers: u64,
    /// Cluster time, in milliseconds since 1970.
    pub time_ms: u64,
    /// When the seat ends, unless it is renewed.
    pub ends_ms: u64,
    /// Whether it is borrowed.
    pub borrowed: bool,
    /// The seats that `licenses` grant.
    pub count: u64,
    /// How many of them are held. A borrowed seat counts to its end, also after it was returned.
    pub held: u64,
    /// The workers of `licenses` that are held.
    pub held_workers: u64,
    /// The ids of the licenses that the seat counts against.
    pub licenses: Vec<String>,
    /// When the licenses no longer have room for the seat, if that is before the last of them ends.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until_ms: Option<u64>,
}
