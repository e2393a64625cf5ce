//! Maps the server's errors to exit codes, messages and hints.

use quartermaster_api::auth::password::PasswordError;
use quartermaster_cli::Failure;
use quartermaster_server::config::ConfigError;
use quartermaster_server::node::NodeError;
use quartermaster_server::setup::SetupError;

/// Stands in for `From`, which this crate cannot implement because it defines neither type.
pub(crate) trait IntoFailure {
    fn into_failure(self) -> Failure;
}

pub(crate) fn failure(error: impl IntoFailure) -> Failure {
    error.into_failure()
}

impl IntoFailure for ConfigError {
    fn into_failure(self) -> Failure {
        let failure = Failure::usage(self.to_string());
        match self {
            ConfigError::NotDataDir(_) => failure.hint("check --data-dir, and that the node's disk is mounted"),
            _ => failure,
        }
    }
}

impl IntoFailure for NodeError {
    fn into_failure(self) -> Failure {
        Failure::failed(self.to_string())
    }
}

impl IntoFailure for SetupError {
    fn into_failure(self) -> Failure {
        let message = self.to_string();
        match self {
            SetupError::Invalid(_)
            | SetupError::File { .. }
            | SetupError::Config(_)
            | SetupError::Identity(_)
            | SetupError::Password(PasswordError::Length(_)) => Failure::usage(message),
            SetupError::Sync { .. } | SetupError::Random(_) | SetupError::Password(_) | SetupError::Node(_) => {
                Failure::failed(message)
            }
            SetupError::Client(error) => error.into(),
            SetupError::RemovalUnconfirmed { source, .. } => Failure::usage(message).with_attempts_of(failure(*source)),
            SetupError::WithHint { source, hint } => failure(*source).hint(hint),
        }
    }
}
