//! The body of every error.

use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The body of every error.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct ErrorResponse {
    /// The error.
    pub error: ErrorDetail,
}

/// Why a request failed.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct ErrorDetail {
    /// A stable code for programs. Those of rules are in [`super::Refusal`].
    pub code: String,
    /// A message for people.
    pub message: String,
    /// The numbers and names in the message.
    pub numbers: Value,
    /// What helps.
    pub hint: String,
    /// Whether a write may have happened all the same.
    pub done: Done,
}

string_enum! {
    /// Whether a write that failed has happened.
    pub enum Done {
        /// It has not.
        No = "no",
        /// It may have.
        Unknown = "unknown",
    }
}
