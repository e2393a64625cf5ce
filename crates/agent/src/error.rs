//! The agent's error type.

use quartermaster_client::ClientError;

/// An error that stops the agent.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AgentError {
    /// The agent cannot start or continue.
    #[error("{0}")]
    Failed(String),
    /// The configuration is missing, unreadable or invalid.
    #[error("{0}")]
    Config(String),
    /// The cluster did not count everything; only with `once`.
    #[error("{0}")]
    Client(ClientError),
}

impl AgentError {
    pub(crate) fn new(reason: impl std::fmt::Display) -> AgentError {
        AgentError::Failed(reason.to_string())
    }

    pub(crate) fn config(reason: impl std::fmt::Display) -> AgentError {
        AgentError::Config(reason.to_string())
    }
}
