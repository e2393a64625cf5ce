//! The client's errors. They tell the caller whether to retry, and whether a write may have been applied.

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
    /// A stable, machine-readable code, such as `quota_beyond_stack`.
    pub code: String,
    /// A human-readable message.
    pub message: String,
    /// The numbers that the message refers to.
    pub numbers: Value,
    /// A suggestion for resolving the error.
    pub hint: Option<String>,
}

impl ApiError {
    /// Returns the typed refusal, if a rule refused the request and this version knows the code.
    #[must_use]
    pub fn refusal(&self) -> Option<Refusal> {
        Refusal::from_parts(&self.code, &self.numbers)
    }
}

/// The reason why a request failed.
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
        /// The delay that the cluster requested before a retry.
        retry_after: Option<Duration>,
    },
    /// A write was sent but its response was lost, so it may have been applied. Resend it with the same key to find
    /// out.
    Unknown {
        /// The last attempt for each node.
        tried: Vec<Attempt>,
        /// The write's `Idempotency-Key`.
        key: String,
    },
    /// The request was rejected, normally by a node. If the error has no code, every address led to some other server,
    /// such as a proxy. Those servers either found the request too large, or rejected it before this client had ever
    /// reached a node.
    Refused {
        /// The node's address.
        node: String,
        /// The HTTP status.
        status: u16,
        /// The error from the API.
        error: Box<ApiError>,
        /// The delay that the node requested before a retry, if any.
        retry_after: Option<Duration>,
    },
    /// A node sent an invalid or unexpected response.
    #[doc(alias = "InvalidResponse")]
    Strange {
        /// The node's address.
        node: String,
        /// A description of the problem.
        why: String,
    },
}

impl ClientError {
    /// Returns the last failed attempt for each node.
    #[must_use]
    pub fn tried(&self) -> &[Attempt] {
        match self {
            ClientError::NoNode { tried }
            | ClientError::NotServed { tried, .. }
            | ClientError::Unknown { tried, .. } => tried,
            ClientError::Config(_) | ClientError::Refused { .. } | ClientError::Strange { .. } => &[],
        }
    }

    /// Returns the typed refusal, if a rule refused the request.
    #[must_use]
    pub fn refusal(&self) -> Option<Refusal> {
        if let ClientError::Refused { error, .. } = self { error.refusal() } else { None }
    }

    /// Returns true if a write may have been applied despite the error, because its response was lost, invalid or not
    /// from a node. After any other error, the write was definitely not applied.
    #[must_use]
    #[doc(alias = "may_have_been_applied")]
    pub const fn may_have_been_done(&self) -> bool {
        matches!(self, ClientError::Unknown { .. } | ClientError::Strange { .. }) || self.is_foreign()
    }

    /// Returns true if the request was rejected by a server that is not a node.
    #[must_use]
    pub const fn is_foreign(&self) -> bool {
        matches!(self, ClientError::Refused { error, .. } if error.code.is_empty())
    }

    /// Returns the status with which a node has refused the request.
    #[must_use]
    pub const fn node_status(&self) -> Option<u16> {
        match self {
            ClientError::Refused { status, .. } if !self.is_foreign() => Some(*status),
            _ => None,
        }
    }

    /// Describes the error as failed attempts.
    pub(crate) fn into_attempts(self) -> Vec<Attempt> {
        let reason = self.to_string();
        match self {
            ClientError::NoNode { tried }
            | ClientError::NotServed { tried, .. }
            | ClientError::Unknown { tried, .. } => tried,
            ClientError::Refused { node, .. } | ClientError::Strange { node, .. } => {
                vec![Attempt { node, why: reason }]
            }
            ClientError::Config(_) => Vec::new(),
        }
    }

    /// Returns the delay that the cluster requested before a retry.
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

    /// Returns true if the credential was rejected or lacks a required right.
    #[must_use]
    pub const fn is_denied(&self) -> bool {
        matches!(self, ClientError::Refused { status: 401 | 403, .. })
    }
}

impl fmt::Display for ClientError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ClientError::Config(reason) => f.write_str(reason),
            ClientError::NoNode { .. } => f.write_str("no node responded"),
            ClientError::NotServed { .. } => f.write_str("no node could serve the request; it was not applied"),
            ClientError::Unknown { .. } => f.write_str("the write may or may not have been applied"),
            ClientError::Refused { status, error, .. } if error.message.is_empty() => write!(f, "HTTP status {status}"),
            ClientError::Refused { error, .. } => f.write_str(&error.message),
            ClientError::Strange { node, why: reason } => {
                write!(f, "{node} sent an invalid response: {reason}")
            }
        }
    }
}

impl std::error::Error for ClientError {}
