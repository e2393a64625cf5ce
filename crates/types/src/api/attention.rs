//! Problems that need an operator's attention.

use serde::{Deserialize, Serialize};

use super::Severity;

/// The list of problems that need attention.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct Attention {
    /// The problems, most severe first. If there are many problems of one kind, the last item of that kind summarizes
    /// those that are not listed.
    pub items: Vec<AttentionItem>,
}

/// A problem that needs attention, with the recommended action.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct AttentionItem {
    /// The severity: `ERROR` if the problem already has an impact, `WARN` if it will unless action is taken, and `INFO`
    /// if it is only informational.
    pub severity: Severity,
    /// A machine-readable kind: a message category, or an identifier such as `no_backup`.
    pub kind: String,
    /// A human-readable description.
    pub text: String,
    /// The recommended action.
    pub next_step: String,
    /// A command that performs the action or shows details. Uppercase words are placeholders.
    pub command: Option<String>,
    /// The kind of object that is affected.
    pub topic: Topic,
    /// The affected object: the name of a pool, stack, seat type or source, the id of a license or token, or the GUID
    /// of a slave. Null if the problem does not concern a single object.
    pub name: Option<String>,
}

string_enum! {
    /// The kind of object that a problem affects.
    pub enum Topic {
        /// Nodes, backups and upgrades.
        Cluster = "cluster",
        /// Licenses.
        License = "license",
        /// Stacks.
        Stack = "stack",
        /// Pools.
        Pool = "pool",
        /// Slaves.
        Slave = "slave",
        /// Seat types.
        Seats = "seats",
        /// Sources.
        Source = "source",
        /// API tokens.
        Token = "token",
        /// Agents with counters or a gate.
        Agent = "agent",
    }
}
