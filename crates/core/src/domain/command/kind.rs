//! The command kinds stored in records, and the hash chain that each kind belongs to.

use serde::{Deserialize, Serialize};

#[cfg(doc)]
use super::Command;
#[cfg(doc)]
use crate::domain::account::user::UserCommand;
#[cfg(doc)]
use crate::domain::cluster::node::NodeCommand;
#[cfg(doc)]
use crate::domain::cluster::node::TicketCommand;
#[cfg(doc)]
use crate::domain::job::JobCommand;
#[cfg(doc)]
use crate::domain::seat::SeatCommand;

/// The kind of command that produced a record. It determines the record's chain. New variants go at the end.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum CommandKind {
    /// An expiry deadline passed. This kind has no corresponding command.
    PassTime,
    /// A license day ended. This kind has no corresponding command.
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
    /// A license expired. Before rules version 7, this kind was also used when a license became valid.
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
    /// Seat leases expired.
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
    /// A job finished, or its result expired.
    EndJob,
    /// [`Command::SetPolicy`]
    SetPolicy,
    /// [`Command::ReplaceLicense`] and [`Command::InstallInstead`]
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
    /// A license reached its start date.
    StartLicense,
    /// [`NodeCommand::Update`]
    UpdateNode,
    /// Leases were extended after an outage.
    ExtendSeats,
    /// [`Command::MoveSlaves`]
    MoveSlaves,
    /// An agent polled a source and found that the source's licenses or limits had changed.
    DescribeSource,
    /// An agent polled a source, or reported a failure to do so.
    ReadSource,
    /// A source was removed.
    ForgetSource,
    /// [`UserCommand::RecordTokenUse`]
    RecordTokenUse,
    /// Counts the refusals that were not audited individually. This kind has no corresponding command.
    CountRefusals,
    /// A user's trust rules were replaced.
    SetTrust,
    /// A user group's links were replaced.
    SetLinks,
    /// An ID token was exchanged for a login.
    SignIn,
    /// [`SeatCommand::Bind`]
    BindSeats,
    /// [`SeatCommand::Unbind`]
    UnbindSeats,
    /// An operator opened a pool's gate, or cancelled the opening.
    OpenGate,
    /// The state of a pool's gate changed. This kind has no corresponding command.
    ChangeGate,
    /// An agent reported on itself.
    CheckInAgent,
    /// The agents on a host were removed.
    ForgetAgents,
    /// An identity was attached to an account.
    AttachIdentity,
    /// People were moved to another issuer.
    MovePeople,
    /// The usage of a day was corrected.
    AdjustUsage,
}

/// The hash chain that a record belongs to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Class {
    /// Records that are kept forever.
    Audit,
    /// Records that are kept until an age or size limit is reached. Each day's records form a separate chain, and are
    /// authenticated by storing the head of that chain in the audit chain.
    Bulk,
}

impl CommandKind {
    /// The kinds whose records are [`Class::Bulk`].
    pub const BULK: [CommandKind; 7] = [
        CommandKind::PassTime,
        CommandKind::ReportUsage,
        CommandKind::Mark,
        CommandKind::KeepSeat,
        CommandKind::ReadSource,
        CommandKind::RecordTokenUse,
        CommandKind::CheckInAgent,
    ];

    /// Returns the chain that records of this kind belong to, unless they are demoted. [`CommandKind::BULK`] lists the
    /// kinds that belong to [`Class::Bulk`].
    #[must_use]
    pub const fn class(self) -> Class {
        use CommandKind::{CheckInAgent, KeepSeat, Mark, PassTime, ReadSource, RecordTokenUse, ReportUsage};
        if matches!(self, PassTime | ReportUsage | Mark | KeepSeat | ReadSource | RecordTokenUse | CheckInAgent) {
            Class::Bulk
        } else {
            Class::Audit
        }
    }

    /// Returns the kind's name as it appears in the journal, the CLI and the metrics.
    #[must_use]
    #[expect(clippy::too_many_lines, reason = "one line for each kind")]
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
            CommandKind::MoveSlaves => "move_slaves",
            CommandKind::DescribeSource => "describe_source",
            CommandKind::ReadSource => "read_source",
            CommandKind::ForgetSource => "forget_source",
            CommandKind::OpenGate => "open_gate",
            CommandKind::ChangeGate => "change_gate",
            CommandKind::CheckInAgent => "check_in_agent",
            CommandKind::ForgetAgents => "forget_agents",
            CommandKind::CountRefusals => "count_refusals",
            CommandKind::ReportUsage => "report_usage",
            CommandKind::AdjustUsage => "adjust_usage",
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
            CommandKind::RecordTokenUse => "record_token_use",
            CommandKind::SetTrust => "set_trust",
            CommandKind::SetLinks => "set_links",
            CommandKind::AttachIdentity => "attach_identity",
            CommandKind::MovePeople => "move_people",
            CommandKind::SignIn => "sign_in",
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
            CommandKind::BindSeats => "bind_seats",
            CommandKind::UnbindSeats => "unbind_seats",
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
