//! The client's errors. They tell a caller whether to try again, and whether a write may have been applied.

use std::fmt;
use std::time::Duration;

use serde::Deserialize;
use serde_json::Value;

use super::Attempt;
use super::types::Refusal;

/// An error as returned by the API.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub struct ApiError {
    /// A stable code for programs, such as `quota_beyond_stack`.
    pub code: String,
    /// A message for people.
    pub message: String,
    /// The numbers that the message refers to.
    pub numbers: Value,
    /// How to resolve the error.
    pub hint: Option<String>,
}

impl ApiError {
    /// The code with its numbers, if a rule refused the request and this version knows the code.
    #[must_use]
    pub fn refusal(&self) -> Option<Refusal> {
        Refusal::from_parts(&self.code, &self.numbers)
    }
}

/// Why a request failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ClientError {
    /// The client's configuration or the request is invalid; nothing was sent.
    Config(String),
    /// No node could be reached; the request was not applied.
    NoNode {
        /// The last attempt for each node.
        tried: Vec<Attempt>,
    },
    /// Nodes were reached, but none could serve the request; it was not applied.
    NotServed {
        /// The last attempt for each node.
        tried: Vec<Attempt>,
        /// How long the cluster asked the client to wait before it tries again.
        retry_after: Option<Duration>,
    },
    /// A write was sent, but its response was lost: it may have been applied. Send it again with the same key to find
    /// out.
    Unknown {
        /// The last attempt for each node.
        tried: Vec<Attempt>,
        /// The write's `Idempotency-Key`.
        key: String,
    },
    /// A node refused the request.
    Refused {
        /// The node's address.
        node: String,
        /// The HTTP status.
        status: u16,
        /// The error from the API.
        error: Box<ApiError>,
        /// How long to wait before trying again, if the node said so.
        retry_after: Option<Duration>,
    },
    /// The client does not understand a node's response.
    Strange {
        /// The node's address.
        node: String,
        /// What is wrong with it.
        why: String,
    },
}

impl ClientError {
    /// The failed attempts.
    #[must_use]
    pub fn tried(&self) -> &[Attempt] {
        match self {
            ClientError::NoNode { tried }
            | ClientError::NotServed { tried, .. }
            | ClientError::Unknown { tried, .. } => tried,
            ClientError::Config(_) | ClientError::Refused { .. } | ClientError::Strange { .. } => &[],
        }
    }

    /// Why a rule refused the request, if one did.
    #[must_use]
    pub fn refusal(&self) -> Option<Refusal> {
        if let ClientError::Refused { error, .. } = self { error.refusal() } else { None }
    }

    /// Whether a write may have been applied despite the error, because its response was lost or not understood. After
    /// any other error it was certainly not applied.
    #[must_use]
    pub const fn may_have_been_done(&self) -> bool {
        matches!(self, ClientError::Unknown { .. } | ClientError::Strange { .. })
    }

    /// How long the cluster asked the client to wait before it tries again.
    #[must_use]
    pub const fn retry_after(&self) -> Option<Duration> {
        match self {
            ClientError::NotServed { retry_after, .. } | ClientError::Refused { retry_after, .. } => *retry_after,
            ClientError::Config(_)
            | ClientError::NoNode { .. }
            | ClientError::Unknown { .. }
            | ClientError::Strange { .. } => None,
        }
    }

    /// Whether the credential was rejected.
    #[must_use]
    pub const fn is_denied(&self) -> bool {
        matches!(self, ClientError::Refused { status: 401 | 403, .. })
    }
}

impl fmt::Display for ClientError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ClientError::Config(why) => f.write_str(why),
            ClientError::NoNode { .. } => f.write_str("no node responded"),
            ClientError::NotServed { .. } => f.write_str("no node could serve the request; it was not done"),
            ClientError::Unknown { .. } => f.write_str("no response in time: the write may or may not have been done"),
            ClientError::Refused { status, error, .. } if error.message.is_empty() => write!(f, "HTTP status {status}"),
            ClientError::Refused { error, .. } => f.write_str(&error.message),
            ClientError::Strange { node, why } => {
                write!(f, "{node} sent a response that this client does not understand: {why}")
            }
        }
    }
}

impl std::error::Error for ClientError {}
