//! The format of the proof for a borrowed seat.
//!
//! The proof is a message, signed by a node, with which the borrower can show that they hold the seat without reaching
//! the cluster.

use serde::{Deserialize, Serialize};

/// The name of the proof format.
pub const FORMAT: &str = "quartermaster-borrow-1";

/// The beginning of the warning about a seat that stays borrowed. The response to a return has no body, so `seat return`
/// looks for these words, and they must not change.
pub const STAYS_BORROWED: &str = "the seat stays borrowed until";

/// The statement of a proof. The signature covers its JSON, with the fields in this order.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Borrowed {
    /// The cluster's id.
    pub cluster: String,
    /// The session.
    pub seat: u64,
    /// The seat's type.
    #[serde(rename = "type")]
    pub seat_type: String,
    /// The borrower.
    pub user: String,
    /// The client's name for itself.
    pub client: String,
    /// The session's number of workers.
    pub workers: u64,
    /// The time of issue, in Unix milliseconds of cluster time.
    pub issued_ms: u64,
    /// The expiry, in Unix milliseconds of cluster time. It is never later than that of the seat type's licenses.
    pub until_ms: u64,
}
