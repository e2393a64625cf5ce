//! The proof that a seat is held under a vendor's licenses. `docs/reference/proofs.md` explains how to verify one.
//!
//! A vendor's program needs to trust only the vendor's key. That key signs a license, whose claims name the cluster's
//! certificate authority. The authority certifies a node, and the node signs a statement about the seat.

use serde::{Deserialize, Serialize};

/// The first line of a statement. It distinguishes statements from other data that a node's key signs.
pub const SEAT_PROOF_TITLE: &str = "quartermaster seat proof 1\n";

/// The chain of signatures that links a vendor's key to the holder of a seat.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct SeatProof {
    /// The line `quartermaster seat proof 1`, followed by a JSON object that describes the seat.
    pub statement: String,
    /// The ECDSA P-256/SHA-256 signature of the statement, made with the key of `certificate`, as base64-encoded DER.
    pub signature: String,
    /// The signing node's certificate in PEM format.
    pub certificate: String,
    /// The certificate of the CA that issued `certificate`, in PEM format.
    pub authority: String,
    /// The site-bound licenses that the seat counts against, and any renewal licenses with enough capacity to cover the
    /// seat.
    pub licenses: Vec<SignedClaims>,
}

/// The claims of a license, with the issuer's signature.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct SignedClaims {
    /// The claims as base64-encoded JSON. The SHA-256 hash of the claims is the license id.
    pub payload: String,
    /// The base64-encoded Ed25519 signature of the claims.
    pub signature: String,
}

/// A node's signed statement about a seat.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct SeatStatement {
    /// The nonce of the request; empty if it had none.
    pub nonce: String,
    /// The cluster id.
    pub cluster: String,
    /// The session id.
    pub seat: u64,
    /// The seat type.
    #[serde(rename = "type")]
    pub product: String,
    /// The name that the client reported.
    pub client: String,
    /// Number of workers that the seat holds.
    pub workers: u64,
    /// Cluster time, in milliseconds since the Unix epoch.
    pub time_ms: u64,
    /// The time at which the seat expires unless it is renewed, in milliseconds since the Unix epoch.
    pub ends_ms: u64,
    /// True if the seat is borrowed.
    pub borrowed: bool,
    /// Number of seats that `licenses` grant.
    pub count: u64,
    /// Number of seats from `licenses` that are in use. A borrowed seat counts until the end of its borrowing period,
    /// even if its session has ended.
    pub held: u64,
    /// Number of workers from `licenses` that are in use.
    pub held_workers: u64,
    /// The ids of the licenses that the seat counts against.
    pub licenses: Vec<String>,
    /// The time at which the licenses stop covering the seat, if this happens before the last of them expires.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until_ms: Option<u64>,
}
