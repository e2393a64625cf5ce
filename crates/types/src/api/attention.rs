//! What needs attention.

use serde::{Deserialize, Serialize};

use super::Severity;

/// Everything that needs attention.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct Attention {
    /// The worst first. Of many of one kind, the last item stands for the rest.
    pub items: Vec<AttentionItem>,
}

/// Something that needs attention, and what to do about it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct AttentionItem {
    /// `ERROR` has consequences now, `WARN` will have unless somebody acts, and `INFO` is worth knowing.
    pub severity: Severity,
    /// What it is, for programs: a message's category, or a word such as `no_backup`.
    pub kind: String,
    /// What it is, for people.
    pub text: String,
    /// What to do next.
    pub next_step: String,
    /// A command line that does it, or shows more. Words in capitals are to be filled in.
    pub command: Option<String>,
    /// What kind of thing it is about.
    pub topic: Topic,
    /// The name of the pool, stack, seat type or source, a license's or token's id or a slave's GUID; null if it is about no single one.
    pub name: Option<String>,
}

string_enum! {
    /// What kind of thing needs attention.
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
    }
}
