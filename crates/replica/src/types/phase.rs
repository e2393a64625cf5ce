//! The lifecycle phases of a node.

use std::fmt;

/// The phase of a node. Health checks work in every phase; other requests are only handled while the node is serving.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum Phase {
    /// The node is checking and opening its data.
    #[default]
    Opening,
    /// The node is replaying the journal rows after the newest checkpoint, then the log entries after those.
    Replaying {
        /// Number of rows or entries replayed so far.
        done: u64,
        /// Total number of rows or entries to replay.
        total: u64,
    },
    /// The node has replayed its own data and is fetching what it missed from the other nodes.
    CatchingUp,
    /// The node is serving requests.
    Serving,
    /// The node is shutting down.
    Stopping,
    /// The node has stopped for the given reason.
    Failed(String),
}

impl Phase {
    /// Returns true if the node is serving requests.
    #[must_use]
    pub const fn serves(&self) -> bool {
        matches!(self, Phase::Serving)
    }

    /// Returns true if the replica is running, even if it is not serving requests yet.
    #[must_use]
    pub const fn runs(&self) -> bool {
        matches!(self, Phase::Serving | Phase::CatchingUp)
    }
}

impl fmt::Display for Phase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Phase::Opening => f.write_str("it is opening its data"),
            Phase::Replaying { done, total } => write!(f, "it is replaying {done} of {total} records"),
            Phase::CatchingUp => f.write_str("it is catching up with the other nodes"),
            Phase::Serving => f.write_str("it is serving requests"),
            Phase::Stopping => f.write_str("it is stopping"),
            Phase::Failed(reason) => f.write_str(reason),
        }
    }
}
