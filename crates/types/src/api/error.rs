//! Error responses.

use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The body of every error response.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct ErrorResponse {
    /// The details of the error.
    pub error: ErrorDetail,
}

/// The reason why a request failed.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct ErrorDetail {
    /// A stable, machine-readable code. The `Refusal` type lists the codes used when a rule refuses a request.
    pub code: String,
    /// A human-readable message.
    pub message: String,
    /// The values mentioned in the message, as structured data.
    pub numbers: Value,
    /// A suggestion for resolving the error.
    pub hint: String,
    /// Indicates whether a write may have been applied despite the error.
    pub done: Done,
}

string_enum! {
    /// Indicates whether a failed write was applied.
    pub enum Done {
        /// The write was not applied.
        No = "no",
        /// The write may have been applied.
        Unknown = "unknown",
    }
}
