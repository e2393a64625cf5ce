//! Why an agent stops.

use quartermaster_client::ClientError;

/// Why an agent stops.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AgentError {
    /// It cannot start or continue.
    #[error("{0}")]
    Failed(String),
    /// Its configuration is missing, unreadable or wrong.
    #[error("{0}")]
    Config(String),
    /// The cluster did not count everything; only with `once`.
    #[error("{0}")]
    Client(ClientError),
}

impl AgentError {
    pub(crate) fn new(why: impl std::fmt::Display) -> AgentError {
        AgentError::Failed(why.to_string())
    }

    pub(crate) fn config(why: impl std::fmt::Display) -> AgentError {
        AgentError::Config(why.to_string())
    }
}
