//! Errors that stop a node from starting or running.

use std::error::Error;
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;

use quartermaster_system::identity::IdentityError;
use quartermaster_system::logging::LoggingError;

use crate::config::ConfigError;
use crate::http::tls::TlsError;

/// An error that stops a node from starting or running.
#[derive(Debug, thiserror::Error)]
pub enum NodeError {
    #[error(transparent)]
    Config(#[from] ConfigError),
    #[error(transparent)]
    Identity(#[from] IdentityError),
    #[error(transparent)]
    Tls(#[from] TlsError),
    #[error(transparent)]
    Io(#[from] io::Error),
    /// The node's databases cannot be created, verified, or used by this version.
    #[error(transparent)]
    Data(Box<dyn Error + Send + Sync>),
    /// The global metrics recorder cannot be installed.
    #[error(transparent)]
    Telemetry(Box<dyn Error + Send + Sync>),
    #[error(transparent)]
    Logging(LoggingError),
    #[error("cannot open {}: {source}", path.display())]
    Open { path: PathBuf, source: io::Error },
    #[error(
        "cannot open {}: {source}; run the node as the directory's owner, or on Kubernetes, change fsGroup along with \
         runAsUser",
        path.display()
    )]
    OpenDenied { path: PathBuf, source: io::Error },
    #[error("another node is using {}: {source}", dir.display())]
    Locked { dir: PathBuf, source: io::Error },
    #[error("cannot listen on {address}: {source}")]
    Listen { address: SocketAddr, source: io::Error },
    /// The replica failed while the node was running. It reports the reason only as text.
    #[error("the node cannot continue: {0}")]
    ReplicaFailed(String),
    /// A background task of the server panicked or ended unexpectedly.
    #[error("the node cannot continue: the task for {task} failed: {cause}")]
    TaskFailed { task: String, cause: String },
    #[error("a second signal interrupted the shutdown")]
    Interrupted,
}

impl NodeError {
    pub(super) fn data(error: impl Error + Send + Sync + 'static) -> NodeError {
        NodeError::Data(Box::new(error))
    }
}
