//! Errors that occur while a node is set up.

use std::io;
use std::path::{Path, PathBuf};

use quartermaster_api::auth::password::PasswordError;
use quartermaster_client::ClientError;
use quartermaster_system::identity::IdentityError;

use crate::config::ConfigError;
use crate::node::NodeError;

/// An error that occurs while a node is set up.
#[derive(Debug, thiserror::Error)]
pub enum SetupError {
    /// A flag is invalid, or a directory is not in the state that the command requires.
    #[error("{0}")]
    Invalid(String),
    #[error("cannot {verb} {}: {source}", path.display())]
    File { verb: &'static str, path: PathBuf, source: io::Error },
    #[error("cannot sync {}: {source}", path.display())]
    Sync { path: PathBuf, source: io::Error },
    #[error("the system's random number generator failed")]
    Random(#[from] aws_lc_rs::error::Unspecified),
    #[error(transparent)]
    Password(#[from] PasswordError),
    #[error(transparent)]
    Config(#[from] ConfigError),
    #[error(transparent)]
    Identity(#[from] IdentityError),
    #[error(transparent)]
    Node(#[from] NodeError),
    #[error(transparent)]
    Client(#[from] ClientError),
    /// A former member has an empty data directory, and the cluster cannot confirm that it was removed.
    #[error(
        "{name} was set up before, but {} is empty, and the other nodes cannot confirm that it was removed",
        dir.display()
    )]
    RemovalUnconfirmed { name: String, dir: PathBuf, source: Box<SetupError> },
    /// Another error, with advice for the operator.
    #[error("{source}")]
    WithHint { source: Box<SetupError>, hint: String },
}

impl SetupError {
    pub(super) fn invalid(message: impl Into<String>) -> SetupError {
        SetupError::Invalid(message.into())
    }

    /// Returns a function for `map_err` that adds the operation and the path to an I/O error.
    pub(super) fn file(verb: &'static str, path: &Path) -> impl FnOnce(io::Error) -> SetupError {
        move |source| SetupError::File { verb, path: path.to_owned(), source }
    }

    pub(super) fn hint(self, hint: impl Into<String>) -> SetupError {
        SetupError::WithHint { source: Box::new(self), hint: hint.into() }
    }
}
