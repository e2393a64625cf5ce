//! Options and errors for requests to a replica.

use super::Phase;

/// The phases in which a command may be submitted. Client requests need a serving node; the node's own commands do not.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SubmitWhen {
    Serving,
    CatchingUpOrServing,
}

/// The consistency level of a read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Consistency {
    /// Sees every write that was acknowledged anywhere before the read began.
    Linearizable,
    /// This node's current state, together with its age.
    Stale,
}

/// An error that prevented this node from serving a request. It is never recorded in the journal, and the caller may
/// retry on this node or another one.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Unavailable {
    /// No leader is known, or it cannot be reached; nothing was proposed.
    #[error("no leader is known: the cluster has no quorum, or an election is in progress")]
    NoLeader,
    /// The deadline passed after the command was proposed.
    #[error("timed out waiting for the write to be committed; it may or may not have been applied")]
    Unknown,
    /// Writes are not completing quickly enough; nothing was proposed.
    #[error("this node is busy: too many requests are waiting here or at the leader")]
    Busy,
    /// The node's remaining capacity is reserved for more important requests; nothing was proposed.
    #[error("this node is overloaded: it has too many connections or large requests")]
    Overloaded {
        /// The number of seconds after which the client should try again.
        retry_after_s: u64,
    },
    /// The request is larger than a log entry may be; nothing was proposed.
    #[error("the request is too large: {bytes} bytes, but the limit is {most}")]
    TooLarge {
        /// The size of the request.
        bytes: usize,
        /// The limit.
        most: usize,
    },
    /// The node is starting, stopping, or has failed; nothing was proposed.
    #[error("this node is not serving requests: {0}")]
    NotServing(Phase),
    /// The cluster's rules are older than those under which this node serves; nothing was proposed.
    #[error("{0}")]
    OldRules(String),
    /// A task or a read of stored data has failed; nothing was proposed.
    #[error("this node is not serving requests: {0}")]
    Internal(String),
    /// The write may have been applied, but this node cannot return its result.
    #[error("this node is not serving requests: {0}")]
    ResultLost(String),
    /// A large step of cluster time needs an administrator's approval; nothing was proposed.
    #[error("cluster time is far behind the nodes' clocks and must be set by an administrator")]
    TimeNotSet,
    /// The requested membership change is not possible.
    #[error("{0}")]
    Membership(String),
    /// The request requires a rules version that is not active yet, or that a member does not support.
    #[error("{0}")]
    NeedsUpgrade(String),
    /// The response must be signed, but the node has no certificate.
    #[error("this node cannot sign because it has no certificate")]
    NoCertificate,
    /// Cluster time cannot be set, because no majority of the nodes agrees on the time.
    #[error("{0}")]
    ClocksDisagree(String),
}

impl Unavailable {
    /// Returns true if the write was definitely not applied. Only then is a retry without an idempotency key safe.
    #[must_use]
    pub const fn surely_not_done(&self) -> bool {
        match self {
            Unavailable::Unknown | Unavailable::ResultLost(_) => false,
            Unavailable::NoLeader
            | Unavailable::Busy
            | Unavailable::Overloaded { .. }
            | Unavailable::TooLarge { .. }
            | Unavailable::NotServing(_)
            | Unavailable::OldRules(_)
            | Unavailable::Internal(_)
            | Unavailable::TimeNotSet
            | Unavailable::Membership(_)
            | Unavailable::NeedsUpgrade(_)
            | Unavailable::NoCertificate
            | Unavailable::ClocksDisagree(_) => true,
        }
    }
}

/// A range of journal records, read oldest first.
#[derive(Debug, Clone, Copy)]
pub struct Page {
    /// Records after this position.
    pub after: u64,
    /// The maximum number of records.
    pub limit: usize,
}

/// A range of journal records, read newest first.
#[derive(Debug, Clone, Copy)]
pub struct PageBack {
    /// Records before this position.
    pub before: u64,
    /// The maximum number of records.
    pub limit: usize,
    /// True to omit usage, heartbeat and deadline records, which make up most of the journal.
    pub audit_only: bool,
}
