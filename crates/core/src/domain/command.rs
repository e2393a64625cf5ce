//! Intents and commands: requests to change the cluster. Only intents go into the log; they are decided when applied.

use serde::{Deserialize, Serialize};

use super::account::user::{Actor, UserCommand};
use super::cluster::backup::{BackupCommand, ChangeSchedule};
use super::cluster::node::{NodeCommand, TicketCommand};
use super::cluster::policy::{Choice, Policy};
use super::cluster::restore::RestoreCluster;
use super::cluster::settings::ChangeSettings;
use super::cluster::time::SetTime;
use super::job::JobCommand;
use super::license::in_force::{ReplaceLicense, StartGrant};
use super::license::issuer_key::TrustedKey;
use super::license::{License, LicenseId};
use super::name::{Hash, Name};
use super::origin::Origin;
use super::pool::{CreatePool, EditPool};
use super::seat::SeatCommand;
use super::slave::EditSlave;
use super::usage::batch::ReportBatch;

/// Identifies an intent for ever: the node that accepted it, that node's run, and its number in that run.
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
        /// At most [`super::slave::REPORTS_PER_INTENT`].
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
    /// Revokes a license for ever, and removes it if it is installed.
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
}

/// The kind of command that a record answers. Determines the record's chain. New variants go at the end.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum CommandKind {
    /// No command: something expired.
    PassTime,
    /// No command: a license day ended.
    CloseDay,
    /// [`Command::InitCluster`]
    InitCluster,
    /// [`Command::ChangeSettings`]
    ChangeSettings,
    /// [`Command::AdoptRules`]
    AdoptRules,
    /// [`Command::TrustKey`]
    TrustKey,
    /// [`Command::DistrustKey`]
    DistrustKey,
    /// [`Command::InstallLicense`]
    InstallLicense,
    /// [`Command::RemoveLicense`]
    RemoveLicense,
    /// [`Command::GrantBuiltin`]
    GrantBuiltin,
    /// [`Command::ActivateGroup`]
    ActivateGroup,
    /// [`Command::CreatePool`]
    CreatePool,
    /// [`Command::EditPool`]
    EditPool,
    /// [`Command::DeletePool`]
    DeletePool,
    /// [`Command::ReportUsage`]
    ReportUsage,
    /// [`Command::EditSlave`]
    EditSlave,
    /// [`Command::ForgetSlave`]
    ForgetSlave,
    /// [`UserCommand::CreateUser`]
    CreateUser,
    /// [`UserCommand::EditUser`]
    EditUser,
    /// [`UserCommand::ChangePassword`]
    ChangePassword,
    /// [`UserCommand::DeleteUser`]
    DeleteUser,
    /// [`UserCommand::PutRole`]
    PutRole,
    /// [`UserCommand::DeleteRole`]
    DeleteRole,
    /// [`UserCommand::CreateToken`]
    CreateToken,
    /// [`UserCommand::RevokeToken`]
    RevokeToken,
    /// [`UserCommand::LockOut`]
    LockOut,
    /// [`TicketCommand::Create`]
    CreateTicket,
    /// [`TicketCommand::Revoke`]
    RevokeTicket,
    /// [`NodeCommand::Join`]
    JoinNode,
    /// [`NodeCommand::Remove`]
    RemoveNode,
    /// [`Command::Mark`]
    Mark,
    /// A license expired; before rules 7, also that one started.
    ExpireLicense,
    /// [`SeatCommand::Checkout`]
    TakeSeat,
    /// [`SeatCommand::Heartbeat`]
    KeepSeat,
    /// [`SeatCommand::Claim`]
    ClaimSeat,
    /// [`SeatCommand::Return`]
    ReturnSeat,
    /// [`SeatCommand::Release`]
    ReleaseSeat,
    /// [`SeatCommand::Borrow`]
    BorrowSeat,
    /// [`SeatCommand::Reserve`]
    ReserveSeats,
    /// [`SeatCommand::SetRules`]
    SetSeatRules,
    /// Free seats were granted to clients in the queue.
    GrantSeats,
    /// Leases ended.
    ExpireSeats,
    /// [`UserCommand::PutUserGroup`]
    PutUserGroup,
    /// [`UserCommand::EditUserGroup`]
    EditUserGroup,
    /// [`UserCommand::DeleteUserGroup`]
    DeleteUserGroup,
    /// [`JobCommand::Submit`]
    SubmitJob,
    /// [`JobCommand::Cancel`]
    CancelJob,
    /// [`JobCommand::Close`]
    CloseSession,
    /// The time of a job ended, or its result was forgotten.
    EndJob,
    /// [`Command::SetPolicy`]
    SetPolicy,
    /// [`Command::ReplaceLicense`]
    ReplaceLicense,
    /// [`Command::StartGrant`]
    StartGrant,
    /// [`Command::RevokeLicense`]
    RevokeLicense,
    /// [`UserCommand::UnlockUser`]
    UnlockUser,
    /// [`UserCommand::ResetAdmin`]
    ResetAdmin,
    /// [`Command::SetTime`]
    SetTime,
    /// [`Command::Backup`]
    Backup,
    /// [`Command::RestoreCluster`]
    RestoreCluster,
    /// A license started.
    StartLicense,
    /// [`NodeCommand::Update`]
    UpdateNode,
    /// Leases were extended after an outage.
    ExtendSeats,
}

/// Which of the two chains a record belongs to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Class {
    /// Kept until the operator prunes.
    Audit,
    /// Kept for a number of days or bytes. The audit chain holds each day's chain head, which proves these records.
    Bulk,
}

impl CommandKind {
    /// The kinds whose records are [`Class::Bulk`].
    pub const BULK: [CommandKind; 4] =
        [CommandKind::PassTime, CommandKind::ReportUsage, CommandKind::Mark, CommandKind::KeepSeat];

    /// The chain of every record of this kind. [`CommandKind::BULK`] lists those of [`Class::Bulk`].
    #[must_use]
    pub const fn class(self) -> Class {
        match self {
            CommandKind::PassTime | CommandKind::ReportUsage | CommandKind::Mark | CommandKind::KeepSeat => Class::Bulk,
            CommandKind::CloseDay
            | CommandKind::StartLicense
            | CommandKind::ExpireLicense
            | CommandKind::InitCluster
            | CommandKind::ChangeSettings
            | CommandKind::AdoptRules
            | CommandKind::TrustKey
            | CommandKind::DistrustKey
            | CommandKind::InstallLicense
            | CommandKind::RemoveLicense
            | CommandKind::GrantBuiltin
            | CommandKind::ActivateGroup
            | CommandKind::CreatePool
            | CommandKind::EditPool
            | CommandKind::DeletePool
            | CommandKind::EditSlave
            | CommandKind::ForgetSlave
            | CommandKind::CreateUser
            | CommandKind::EditUser
            | CommandKind::ChangePassword
            | CommandKind::DeleteUser
            | CommandKind::PutRole
            | CommandKind::DeleteRole
            | CommandKind::CreateToken
            | CommandKind::RevokeToken
            | CommandKind::LockOut
            | CommandKind::CreateTicket
            | CommandKind::RevokeTicket
            | CommandKind::JoinNode
            | CommandKind::RemoveNode
            | CommandKind::UpdateNode
            | CommandKind::TakeSeat
            | CommandKind::ClaimSeat
            | CommandKind::ReturnSeat
            | CommandKind::ReleaseSeat
            | CommandKind::BorrowSeat
            | CommandKind::ReserveSeats
            | CommandKind::SetSeatRules
            | CommandKind::GrantSeats
            | CommandKind::ExtendSeats
            | CommandKind::ExpireSeats
            | CommandKind::PutUserGroup
            | CommandKind::EditUserGroup
            | CommandKind::DeleteUserGroup
            | CommandKind::SubmitJob
            | CommandKind::CancelJob
            | CommandKind::CloseSession
            | CommandKind::EndJob
            | CommandKind::SetPolicy
            | CommandKind::ReplaceLicense
            | CommandKind::StartGrant
            | CommandKind::RevokeLicense
            | CommandKind::UnlockUser
            | CommandKind::ResetAdmin
            | CommandKind::SetTime
            | CommandKind::Backup
            | CommandKind::RestoreCluster => Class::Audit,
        }
    }

    /// The kind's name as the journal, the CLI and the metrics write it.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            CommandKind::PassTime => "pass_time",
            CommandKind::CloseDay => "close_day",
            CommandKind::InitCluster => "init_cluster",
            CommandKind::ChangeSettings => "change_settings",
            CommandKind::AdoptRules => "adopt_rules",
            CommandKind::TrustKey => "trust_key",
            CommandKind::DistrustKey => "distrust_key",
            CommandKind::InstallLicense => "install_license",
            CommandKind::RemoveLicense => "remove_license",
            CommandKind::GrantBuiltin => "grant_builtin",
            CommandKind::ActivateGroup => "activate_group",
            CommandKind::CreatePool => "create_pool",
            CommandKind::EditPool => "edit_pool",
            CommandKind::DeletePool => "delete_pool",
            CommandKind::ReportUsage => "report_usage",
            CommandKind::EditSlave => "edit_slave",
            CommandKind::ForgetSlave => "forget_slave",
            CommandKind::CreateUser => "create_user",
            CommandKind::EditUser => "edit_user",
            CommandKind::ChangePassword => "change_password",
            CommandKind::DeleteUser => "delete_user",
            CommandKind::PutRole => "put_role",
            CommandKind::DeleteRole => "delete_role",
            CommandKind::CreateToken => "create_token",
            CommandKind::RevokeToken => "revoke_token",
            CommandKind::LockOut => "lock_out",
            CommandKind::CreateTicket => "create_ticket",
            CommandKind::RevokeTicket => "revoke_ticket",
            CommandKind::JoinNode => "join_node",
            CommandKind::RemoveNode => "remove_node",
            CommandKind::UpdateNode => "update_node",
            CommandKind::Mark => "mark",
            CommandKind::StartLicense => "start_license",
            CommandKind::ExpireLicense => "expire_license",
            CommandKind::TakeSeat => "take_seat",
            CommandKind::KeepSeat => "keep_seat",
            CommandKind::ClaimSeat => "claim_seat",
            CommandKind::ReturnSeat => "return_seat",
            CommandKind::ReleaseSeat => "release_seat",
            CommandKind::BorrowSeat => "borrow_seat",
            CommandKind::ReserveSeats => "reserve_seats",
            CommandKind::SetSeatRules => "set_seat_rules",
            CommandKind::GrantSeats => "grant_seats",
            CommandKind::ExtendSeats => "extend_seats",
            CommandKind::ExpireSeats => "expire_seats",
            CommandKind::PutUserGroup => "put_user_group",
            CommandKind::EditUserGroup => "edit_user_group",
            CommandKind::DeleteUserGroup => "delete_user_group",
            CommandKind::SubmitJob => "ask_work",
            CommandKind::CancelJob => "cancel_work",
            CommandKind::CloseSession => "close_session",
            CommandKind::EndJob => "end_work",
            CommandKind::SetPolicy => "set_policy",
            CommandKind::ReplaceLicense => "replace_license",
            CommandKind::StartGrant => "start_grant",
            CommandKind::RevokeLicense => "revoke_license",
            CommandKind::UnlockUser => "unlock_user",
            CommandKind::ResetAdmin => "reset_admin",
            CommandKind::SetTime => "set_time",
            CommandKind::Backup => "back_up",
            CommandKind::RestoreCluster => "restore_cluster",
        }
    }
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
        }
    }
}
