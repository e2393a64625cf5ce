//! Intents and commands: requests to change the cluster. Only intents go into the log; they are decided when applied.

use serde::{Deserialize, Serialize};

use super::account::user::{Actor, UserCommand};
use super::cluster::backup::{BackupCommand, ChangeSchedule};
use super::cluster::node::{NodeCommand, TicketCommand};
use super::cluster::policy::{Choice, Policy};
use super::cluster::restore::RestoreCluster;
use super::cluster::settings::ChangeSettings;
use super::cluster::time::SetTime;
pub use super::command_kind::{Class, CommandKind};
use super::job::JobCommand;
use super::license::in_force::{ReplaceLicense, StartGrant};
use super::license::issuer_key::TrustedKey;
use super::license::{License, LicenseId};
use super::name::{Hash, Name};
use super::origin::Origin;
use super::pool::{CreatePool, EditPool, MoveSlaves};
use super::seat::SeatCommand;
use super::slave::EditSlave;
use super::source::SourceCommand;
use super::usage::batch::ReportBatch;
use super::version::Conditional;

/// Identifies an intent forever: the node that accepted it, that node's run, and its number in that run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct IntentId {
    /// The id of the node that accepted the intent.
    pub node: u64,
    /// A random number drawn when that node started, so that a restart never repeats an id.
    pub run: u64,
    /// Counts up from 0 within the run.
    pub number: u64,
}

impl IntentId {
    /// The id in records that no intent caused, such as expiries.
    pub const NONE: IntentId = IntentId { node: 0, run: 0, number: 0 };
}

/// A caller's idempotency key (`Idempotency-Key`): two requests with the same key are the same request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct IdempotencyKey {
    /// As the caller wrote it; its scope is the actor's user.
    pub key: Name,
    /// SHA-256 over method, path and body; the same key with another hash is refused.
    pub body: Hash,
}

/// A command, with who asks for it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Intent {
    /// Lets the node that accepted the intent propose it again without executing it twice.
    pub id: IntentId,
    /// Who asks for it, and with which credential.
    pub actor: Actor,
    /// The caller's own key, if it gave one.
    pub key: Option<IdempotencyKey>,
    /// What to do.
    pub command: Command,
    /// Where the request came from, and why. Encoded after all other fields, and only under rules that know it.
    #[serde(skip)]
    pub origin: Option<Box<Origin>>,
}

/// All commands. New variants go at the end, because a stored variant keeps its number.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// The first entry of a cluster's log: its identity, its first node and its first administrator.
    InitCluster(super::cluster::InitCluster),
    /// Changes cluster settings; absent fields stay.
    ChangeSettings(ChangeSettings),
    /// Adopts rules the way the first release did. Newer rules are adopted by [`Command::UpgradeRules`].
    AdoptRules {
        /// The rules' number.
        rules: u32,
    },
    /// Trusts an issuer's public key. Needs the highest right.
    TrustKey(TrustedKey),
    /// Stops trusting a key; licenses signed with it stop counting.
    DistrustKey {
        /// The key's id.
        key: Name,
    },
    /// Installs a license whose signature the accepting node has verified with `license.key`.
    InstallLicense(Box<License>),
    /// Removes an installed license.
    RemoveLicense {
        /// Its content hash.
        license: LicenseId,
    },
    /// Installs a built-in license, which needs no issuer: Splunk's free, forwarder and trial.
    GrantBuiltin {
        /// Which of them.
        grant: super::license::BuiltinGrant,
    },
    /// Activates a group.
    ActivateGroup {
        /// Its name, in any case.
        group: Name,
    },
    /// Creates a pool.
    CreatePool(CreatePool),
    /// Changes a pool; absent fields stay.
    EditPool(EditPool),
    /// Deletes a pool.
    DeletePool {
        /// Its name.
        pool: Name,
    },
    /// Usage reports of one or many slaves, counted in order.
    ReportUsage {
        /// At most [`super::slave::MAX_REPORTS_PER_INTENT`].
        reports: ReportBatch,
    },
    /// Edits a slave's label.
    EditSlave(EditSlave),
    /// Forgets a slave that will not come back; its bytes stay in the days' totals.
    ForgetSlave {
        /// Its GUID.
        slave: Name,
    },
    /// Users, roles and tokens.
    User(UserCommand),
    /// One-time tickets with which nodes join.
    Ticket(TicketCommand),
    /// Nodes that join and leave.
    Node(NodeCommand),
    /// Asks every node for the digest of its state at this position, so that they can be compared.
    Mark,
    /// Seats: check out, renew, return, reserve.
    Seat(SeatCommand),
    /// Jobs on seats: request, cancel, close the session.
    Job(JobCommand),
    /// Sets a policy for the whole cluster.
    SetPolicy {
        /// Which policy.
        policy: Policy,
        /// The chosen value.
        choice: Choice,
    },
    /// Replaces the license in force of a product that has one license at a time.
    ReplaceLicense(ReplaceLicense),
    /// Installs a built-in license in place of the license in force.
    StartGrant(StartGrant),
    /// Revokes a license forever, and removes it if it is installed.
    RevokeLicense {
        /// Its content hash.
        license: LicenseId,
        /// Whether every issue of it is revoked too, by the issuer's own id.
        series: bool,
    },
    /// Adopts newer rules from here on (`cluster upgrade --finalize`). The first release cannot decode this command,
    /// and stops. It would refuse [`Command::AdoptRules`] instead, and go on with a journal that differs from the other
    /// nodes'.
    UpgradeRules {
        /// The rules' number.
        rules: u32,
    },
    /// Sets cluster time. Only under rules 6 or newer.
    SetTime(SetTime),
    /// Changes settings together with the schedule of backups, which version 0.1 does not know. Only under rules 6 or
    /// newer, like the commands after it.
    ChangeSchedule {
        /// The settings that [`Command::ChangeSettings`] can change.
        settings: ChangeSettings,
        /// When backups are made.
        schedule: ChangeSchedule,
    },
    /// Backups begin and end.
    Backup(BackupCommand),
    /// Goes on from a backup or a surviving disk, as another cluster.
    RestoreCluster(Box<RestoreCluster>),
    /// A command that is carried out only if its object is as expected. Only under rules 7 or newer, like the commands
    /// after it.
    Conditional(Box<Conditional>),
    /// Moves slaves into a pool, out of those that name them.
    MoveSlaves(MoveSlaves),
    /// Sources: what agents read of other license servers.
    Source(SourceCommand),
}

impl Command {
    /// The kind of record that answers this command.
    #[must_use]
    pub fn kind(&self) -> CommandKind {
        match self {
            Command::InitCluster(_) => CommandKind::InitCluster,
            Command::ChangeSettings(_) => CommandKind::ChangeSettings,
            Command::AdoptRules { .. } => CommandKind::AdoptRules,
            Command::TrustKey(_) => CommandKind::TrustKey,
            Command::DistrustKey { .. } => CommandKind::DistrustKey,
            Command::InstallLicense(_) => CommandKind::InstallLicense,
            Command::RemoveLicense { .. } => CommandKind::RemoveLicense,
            Command::GrantBuiltin { .. } => CommandKind::GrantBuiltin,
            Command::ActivateGroup { .. } => CommandKind::ActivateGroup,
            Command::CreatePool(_) => CommandKind::CreatePool,
            Command::EditPool(_) => CommandKind::EditPool,
            Command::DeletePool { .. } => CommandKind::DeletePool,
            Command::ReportUsage { .. } => CommandKind::ReportUsage,
            Command::EditSlave(_) => CommandKind::EditSlave,
            Command::ForgetSlave { .. } => CommandKind::ForgetSlave,
            Command::User(command) => command.kind(),
            Command::Ticket(TicketCommand::Create(_)) => CommandKind::CreateTicket,
            Command::Ticket(TicketCommand::Revoke { .. }) => CommandKind::RevokeTicket,
            Command::Node(NodeCommand::Join(_)) => CommandKind::JoinNode,
            Command::Node(NodeCommand::Remove { .. }) => CommandKind::RemoveNode,
            Command::Node(NodeCommand::Update { .. }) => CommandKind::UpdateNode,
            Command::Mark => CommandKind::Mark,
            Command::Seat(command) => command.kind(),
            Command::Job(command) => command.kind(),
            Command::SetPolicy { .. } => CommandKind::SetPolicy,
            Command::ReplaceLicense(_) => CommandKind::ReplaceLicense,
            Command::StartGrant(_) => CommandKind::StartGrant,
            Command::RevokeLicense { .. } => CommandKind::RevokeLicense,
            Command::UpgradeRules { .. } => CommandKind::AdoptRules,
            Command::SetTime(_) => CommandKind::SetTime,
            Command::ChangeSchedule { .. } => CommandKind::ChangeSettings,
            Command::Backup(_) => CommandKind::Backup,
            Command::RestoreCluster(_) => CommandKind::RestoreCluster,
            Command::Conditional(conditional) => conditional.command.kind(),
            Command::MoveSlaves(_) => CommandKind::MoveSlaves,
            Command::Source(command) => command.kind(),
        }
    }
}
