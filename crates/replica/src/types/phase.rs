//! The phases of a node, from its start to its end.

use std::fmt;

/// The phase of a node. Health checks are answered in every phase; requests only while the node serves.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum Phase {
    /// Checks and opens the data on disk.
    #[default]
    Opening,
    /// Replays the journal's rows after the newest checkpoint, then the log entries after them.
    Replaying {
        /// How many are done.
        done: u64,
        /// How many there are.
        total: u64,
    },
    /// Has replayed its own data, and gets from the other nodes what it missed.
    CatchingUp,
    /// Answers requests.
    Serving,
    /// Shuts down as requested.
    Stopping,
    /// Does not run any more, for this reason.
    Failed(String),
}

impl Phase {
    /// Whether requests are answered.
    #[must_use]
    pub const fn serves(&self) -> bool {
        matches!(self, Phase::Serving)
    }

    /// Whether the replica works, even if it does not answer requests yet.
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
            Phase::Serving => f.write_str("it serves"),
            Phase::Stopping => f.write_str("it is stopping"),
            Phase::Failed(reason) => f.write_str(reason),
        }
    }
}
