//! Options and errors of requests to a replica.

/// In which phase of this node a command may be submitted: requests need a serving node, its own commands do not.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SubmitWhen {
    Serving,
    CatchingUpOrServing,
}

/// How fresh a read must be.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Consistency {
    /// Sees every write that was acknowledged anywhere before the read began.
    Linearizable,
    /// This node's current state, together with its age.
    Stale,
}

/// Why this node could not carry out a request. This is never recorded; the caller may retry here or on another node.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Unavailable {
    /// No leader is known, or it cannot be reached; nothing was proposed.
    #[error("no leader is known: the cluster has no quorum, or an election is under way")]
    NoLeader,
    /// The deadline passed after the command was proposed.
    #[error("no answer before the deadline; the write may or may not have happened")]
    Unknown,
    /// This node accepts no more requests for now; nothing was proposed.
    #[error("this node is busy: too many requests wait here or at the leader")]
    Busy,
    /// The request is larger than a log entry may be; nothing was proposed.
    #[error("the request is too large: {bytes} bytes, at most {most}")]
    TooLarge {
        /// Its size.
        bytes: usize,
        /// The limit.
        most: usize,
    },
    /// The node is starting, stopping, or has failed; nothing was proposed.
    #[error("this node does not serve: {0}")]
    NotServing(String),
    /// A step of cluster time waits for an administrator; nothing was proposed.
    #[error("cluster time is far behind the nodes' clocks, and waits for an administrator to set it")]
    TimeNotSet,
    /// The requested change of the members is not possible.
    #[error("{0}")]
    Membership(String),
}

impl Unavailable {
    /// Whether the write surely did not happen. Only then is it safe to send it again without an idempotency key.
    #[must_use]
    pub const fn surely_not_done(&self) -> bool {
        !matches!(self, Unavailable::Unknown)
    }
}

/// Which journal records a reader wants.
#[derive(Debug, Clone, Copy)]
pub struct Page {
    /// Records after this position.
    pub after: u64,
    /// The maximum number of records.
    pub limit: usize,
}

/// Which journal records a reader wants who begins with the newest.
#[derive(Debug, Clone, Copy)]
pub struct PageBack {
    /// Records before this position.
    pub before: u64,
    /// The maximum number of records.
    pub limit: usize,
    /// Whether to leave out the records of usage, heartbeats and deadlines, which are most of them.
    pub audit_only: bool,
}
