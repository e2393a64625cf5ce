//! Intents and commands, which request changes to the cluster. The log contains only intents, and each node decides
//! their outcome when it applies them.

mod kind;
mod legacy;
mod parameters;
pub mod spec;

pub use kind::{Class, CommandKind};
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::account::user::{Actor, UserCommand};
use super::accounting::acceptance::{AcceptLosses, ReopenLosses};
use super::accounting::adjustment::AdjustUsage;
use super::accounting::correction::{CorrectUsage, DropEstimates};
use super::accounting::notice::ReportNotices;
use super::accounting::settlement::SettleUsage;
use super::cluster::backup::{BackupCommand, ChangeSchedule};
use super::cluster::node::{NodeCommand, TicketCommand};
use super::cluster::policy::{Choice, Policy};
use super::cluster::restore::RestoreCluster;
use super::cluster::settings::ChangeSettings;
use super::cluster::time::SetTime;
use super::engine::origin::Origin;
use super::gate::GateCommand;
use super::job::JobCommand;
use super::license::acceptance::Short;
use super::license::in_force::{ReplaceLicense, StartGrant};
use super::license::issuer_key::TrustedKey;
use super::license::{License, LicenseId};
use super::name::Name;
use super::pool::{CreatePool, EditPool, MoveSlaves};
use super::seat::SeatCommand;
use super::slave::EditSlave;
use super::source::SourceCommand;
use super::usage::backlog::BacklogReport;
use super::usage::batch::ReportBatch;
use super::version::Conditional;
use crate::codec::sha256::Hash;
use crate::domain::rules::Rules;
use crate::domain::stored::command::StoredCommand;

/// The unique id of an intent. It consists of the id of the node that accepted the intent, a number that identifies
/// the node's process, and a counter.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct IntentId {
    /// The id of the node that accepted the intent.
    pub node: u64,
    /// A random number chosen when the node started, so that ids are not reused after a restart.
    pub run: u64,
    /// A counter that starts at 0 each time the node starts.
    pub number: u64,
}

impl IntentId {
    /// The id used in records that were not caused by an intent, such as expiries.
    pub const NONE: IntentId = IntentId { node: 0, run: 0, number: 0 };
}

/// A client's `Idempotency-Key`. Requests with the same key are executed only once.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct IdempotencyKey {
    /// The key as the client sent it. Keys are scoped to the actor's user.
    pub key: Name,
    /// SHA-256 of the method, path and body. Reusing a key with a different hash is refused.
    pub body: Hash,
}

/// A command and the actor that requested it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Intent {
    /// The unique id, which lets the accepting node retry the proposal without the intent being executed twice.
    pub id: IntentId,
    pub actor: Actor,
    /// The client's idempotency key, if it sent one.
    pub key: Option<IdempotencyKey>,
    pub command: Command,
    /// The request's origin and stated reason. Encoded after the other fields, and only since rules version 6.
    #[serde(skip)]
    pub origin: Option<Box<Origin>>,
}

/// A change to the cluster. [`spec`] describes each command, and `domain::stored` says how it is stored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "StoredCommand", into = "StoredCommand")]
pub enum Command {
    /// Initializes a cluster with its identity, first node and first administrator. This is the first log entry.
    InitCluster(super::cluster::InitCluster),
    /// Changes cluster settings. Absent fields are left unchanged.
    ChangeSettings {
        settings: ChangeSettings,
        /// Changes to the schedule of backups.
        schedule: Option<ChangeSchedule>,
    },
    /// Adopts a rules version, as release 0.1 did. Later rules versions are adopted with [`Command::UpgradeRules`].
    AdoptRules {
        /// The rules version.
        rules: Rules,
    },
    /// Trusts an issuer's public key.
    TrustKey(TrustedKey),
    /// Stops trusting a key, which invalidates the licenses that it signed.
    DistrustKey {
        /// The key's id.
        key: Name,
    },
    /// Installs a license whose signature the accepting node has verified with `license.key`.
    InstallLicense {
        license: Box<License>,
        /// The licenses to remove in the same record.
        replaced: Option<Vec<LicenseId>>,
    },
    /// Removes an installed license.
    RemoveLicense {
        /// The license's content hash.
        license: LicenseId,
    },
    /// Installs a built-in license, such as a free or trial license, which needs no issuer.
    GrantBuiltin {
        grant: super::license::BuiltinGrant,
    },
    /// Activates a license group, so that usage counts against its pools.
    ActivateGroup {
        /// The group's name, compared case-insensitively.
        group: Name,
    },
    /// Creates a pool.
    CreatePool(CreatePool),
    /// Changes a pool. Absent fields are left unchanged.
    EditPool(EditPool),
    /// Deletes a pool.
    DeletePool {
        pool: Name,
    },
    /// Submits usage reports from one or more slaves. The reports are counted in order.
    ReportUsage {
        /// The reports, of which there are at most [`super::slave::MAX_REPORTS_PER_INTENT`].
        reports: ReportBatch,
    },
    EditSlave(EditSlave),
    /// Removes a retired slave. Its usage stays in the daily totals.
    ForgetSlave {
        slave: Name,
    },
    /// Manages users, roles and tokens.
    User(UserCommand),
    /// Manages the one-time tickets that nodes use to join the cluster.
    Ticket(TicketCommand),
    /// Adds, updates or removes a node.
    Node(NodeCommand),
    /// Makes every node compute the digest of its state at this position, so that the digests can be compared.
    Mark,
    /// Checks out, renews, returns or reserves seats.
    Seat(SeatCommand),
    /// Submits or cancels a job in a session, or closes the session.
    Job(JobCommand),
    /// Sets a policy for the whole cluster.
    SetPolicy {
        policy: Policy,
        choice: Choice,
    },
    /// Replaces the active license of a product that allows only one license at a time.
    ReplaceLicense(ReplaceLicense),
    /// Installs a built-in license in place of the active license.
    StartGrant(StartGrant),
    /// Revokes a license permanently, and removes it if it is installed.
    RevokeLicense {
        /// The license's content hash.
        license: LicenseId,
        /// If true, all other licenses with the same issuer-assigned id are revoked too.
        series: bool,
    },
    /// Adopts newer rules (`cluster upgrade --finalize`).
    ///
    /// This is a separate command so that a node running version 0.1 fails to decode it and stops. Such a node would
    /// merely refuse [`Command::AdoptRules`] and keep running, and its journal would diverge from the others.
    UpgradeRules {
        /// The rules version.
        rules: Rules,
    },
    /// Sets cluster time.
    SetTime(SetTime),
    /// Records the start or end of a backup.
    Backup(BackupCommand),
    /// Restores the cluster from a backup or a surviving disk, under a new cluster id.
    RestoreCluster(Box<RestoreCluster>),
    /// Executes a command only if the object that it modifies meets a precondition.
    Conditional(Box<Conditional>),
    /// Moves slaves into a pool, and removes them from any other pools that list them.
    MoveSlaves(MoveSlaves),
    /// Records data from an external license server, or removes such a server.
    Source(SourceCommand),
    /// Manages gates, which tell log pipelines that a pool has spent its budget, or the agents that enforce them.
    Gate(GateCommand),
    /// Adjusts a pool's usage of a day.
    AdjustUsage(Box<AdjustUsage>),
    /// Like [`Command::ReportUsage`], but also counts reports for final days, which are too old for ordinary reports.
    ReportLateUsage {
        reports: Vec<BacklogReport>,
        /// True if an agent has sent the reports (since rules version 17).
        is_from_agent: bool,
    },
    /// Stores or withdraws what an agent knows to be wrong with its slaves' usage.
    ReportNotices(ReportNotices),
    /// Accepts that licenses expire, so that the drop causes no warning.
    AcceptExpiry {
        licenses: Vec<LicenseId>,
        /// True to withdraw the acceptance instead.
        undo: bool,
        /// The amounts of each license that are too small for the recent use (since rules version 17).
        short: Option<BTreeMap<LicenseId, Short>>,
    },
    /// Sets or moves the usage of slaves, or removes such corrections.
    CorrectUsage(Box<CorrectUsage>),
    /// Removes a pool's adjustment. Unlike an adjustment of 0 bytes, it settles nothing.
    UndoAdjustment(Box<AdjustUsage>),
    /// Accepts a pool's usage as it is, although data is missing or may have been counted twice.
    SettleUsage(SettleUsage),
    /// Accepts some days of one slave as they are.
    AcceptLosses(Box<AcceptLosses>),
    /// Takes back what was accepted for some days of one slave.
    ReopenLosses(ReopenLosses),
    /// Removes what is left of estimates.
    DropEstimates(Box<DropEstimates>),
}
