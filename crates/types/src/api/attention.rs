//! Problems that need an operator's attention.

use serde::{Deserialize, Serialize};

use super::{Date, Severity, Timestamp};

/// The list of problems that need attention.
///
/// For an earlier time, it omits problems with nodes, backups and providers. Other users' tokens are only counted,
/// unless the caller has the `manage_users` permission.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "server", derive(utoipa::ToSchema))]
#[cfg_attr(not(feature = "server"), non_exhaustive)]
pub struct Attention {
    /// The problems, most urgent first. If there are many problems of one kind, the last item of that kind summarizes
    /// the less urgent ones, which are not listed.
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
    /// The affected object: the name of a pool, stack, seat type, source or node, the id of a license or token, or the
    /// GUID of a slave. Null if the problem does not concern a single object.
    pub name: Option<String>,
    /// The action that a user interface should offer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub remedy: Option<Remedy>,
    /// The name or id of the object that `remedy` applies to, which can differ from `name`. Absent if it needs none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub target: Option<String>,
    /// The deadline for preventing serious harm, such as an expiry or the start of a violation. Absent if there is
    /// none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub due_at: Option<Timestamp>,
    /// The number of unlisted problems that this item summarizes. Absent if it is not a summary.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub summarizes: Option<u64>,
    /// True if accepting the expiry of the named license would end this item. Absent if it is false.
    #[serde(default, skip_serializing_if = "super::request::is_default")]
    pub can_accept: bool,
    /// The license day on which a pool or stack has exceeded its quota. Absent for other items.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub day: Option<Date>,
}

string_enum! {
    /// An action that resolves a problem.
    pub enum Remedy {
        /// Look at what `topic` and `name` identify, because no single request resolves the problem.
        Inspect = "inspect",
        /// List the messages of the target category, which the item summarizes.
        ListMessages = "list_messages",
        /// Install a license.
        InstallLicense = "install_license",
        /// Install the successor of the target license.
        RenewLicense = "renew_license",
        /// Raise the quota of the target pool.
        RaiseQuota = "raise_quota",
        /// Open the gate of the target pool.
        OpenGate = "open_gate",
        /// Move the target slave into a pool.
        MoveSlave = "move_slave",
        /// Release one of the sessions of the target seat type.
        ReleaseSeat = "release_seat",
        /// Change the binding of the target seat type.
        EditBinding = "edit_binding",
        /// Change the cluster's settings, such as the backup schedule or the retention.
        EditSettings = "edit_settings",
        /// Unlock the target user.
        UnlockUser = "unlock_user",
        /// Change the trust rules of the target user.
        EditTrust = "edit_trust",
        /// Create a new token for the target user.
        CreateToken = "create_token",
    }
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
