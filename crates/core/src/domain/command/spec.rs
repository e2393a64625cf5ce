//! The one description of each command: its kind, who may send it, the rules version that introduced it, and whether it
//! needs correct time.

use super::{Command, CommandKind as Kind};
use crate::domain::account::oidc::OidcCommand;
use crate::domain::account::right::{Needs, Owner};
use crate::domain::account::user::{Right, TokenKind, UserCommand};
use crate::domain::cluster::backup::BackupCommand;
use crate::domain::cluster::node::{NodeChange, NodeCommand, TicketCommand};
use crate::domain::gate::GateCommand;
use crate::domain::job::JobCommand;
use crate::domain::license::License;
use crate::domain::rules::Rules;
use crate::domain::seat::SeatCommand;
use crate::domain::seat::evidence::Ending;
use crate::domain::source::SourceCommand;
use crate::domain::state::{
    RULES_6, RULES_7, RULES_8, RULES_9, RULES_10, RULES_11, RULES_15, RULES_16, RULES_17, RULES_18, RULES_19, RULES_20,
};

/// What the engine and the replica need to know about a command, apart from how it is decided.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Spec<'a> {
    /// The kind of the record that the command produces.
    pub kind: Kind,
    /// Who may send the command.
    pub needs: Needs<'a>,
    /// The newest feature that the command uses, or `None` if every release can decode and decide it.
    pub since: Option<Feature>,
    /// True if the command would count toward the wrong day while cluster time is waiting to be set.
    pub needs_correct_time: bool,
}

/// Something that a command can do only since a rules version. An older node would stop if it found it in the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Feature {
    pub rules: Rules,
    /// The subject of the sentence "… requires an upgrade of every node".
    pub name: &'static str,
}

const CLUSTER: Needs = Needs::Right(Right::ManageCluster);
const CLUSTER_OR_SYSTEM: Needs = Needs::SystemOr(Right::ManageCluster);
const LICENSES: Needs = Needs::Right(Right::InstallLicenses);
const MANAGE_SEATS: Needs = Needs::Right(Right::ManageSeats);
const POOLS: Needs = Needs::Right(Right::EditPools);
const REPORT: Needs = Needs::Right(Right::ReportUsage);
const TAKE_SEATS: Needs = Needs::Right(Right::TakeSeats);
const TRUST: Needs = Needs::Right(Right::ManageTrust);
const USERS: Needs = Needs::Right(Right::ManageUsers);

const STANDBY: &str = "a standby";
const GATES: &str = "managing gates and agents";
const AGENT_REPORTS: &str = "marking reports as an agent's";

/// Describes a command that needs correct time.
fn dated(kind: Kind, needs: Needs<'_>) -> Spec<'_> {
    Spec { kind, needs, since: None, needs_correct_time: true }
}

/// Describes a command that also works while cluster time is wrong, so that an operator can sign in and repair it.
fn undated(kind: Kind, needs: Needs<'_>) -> Spec<'_> {
    Spec { kind, needs, since: None, needs_correct_time: false }
}

impl Spec<'_> {
    fn since(self, rules: Rules, name: &'static str) -> Self {
        self.since_if(true, rules, name)
    }

    /// Requires a rules version only if the command uses a field that this version introduced.
    fn since_if(mut self, is_used: bool, rules: Rules, name: &'static str) -> Self {
        if is_used && self.since.is_none_or(|feature| feature.rules < rules) {
            self.since = Some(Feature { rules, name });
        }
        self
    }
}

impl Command {
    /// Returns the description of this command.
    #[must_use]
    pub fn spec(&self) -> Spec<'_> {
        match self {
            Command::InitCluster(_) => undated(Kind::InitCluster, Needs::System),
            Command::RestoreCluster(_) => undated(Kind::RestoreCluster, Needs::System).since(RULES_6, "restoring"),
            Command::ChangeSettings { schedule, .. } => {
                undated(Kind::ChangeSettings, CLUSTER).since_if(schedule.is_some(), RULES_6, "scheduling backups")
            }
            Command::SetPolicy { .. } => undated(Kind::SetPolicy, CLUSTER),
            Command::AdoptRules { .. } => undated(Kind::AdoptRules, CLUSTER),
            // This command ends an upgrade, so it is sent under the old rules, once all members support the new ones.
            Command::UpgradeRules { .. } => undated(Kind::AdoptRules, CLUSTER_OR_SYSTEM),
            Command::SetTime(_) => undated(Kind::SetTime, CLUSTER).since(RULES_6, "setting cluster time"),
            Command::Backup(command) => backup(command).since(RULES_6, "recording a backup"),
            Command::Mark => undated(Kind::Mark, CLUSTER_OR_SYSTEM),

            Command::TrustKey(_) => dated(Kind::TrustKey, TRUST),
            Command::DistrustKey { .. } => dated(Kind::DistrustKey, TRUST),
            Command::InstallLicense { license, replaced: None } => installation(Kind::InstallLicense, license),
            Command::InstallLicense { license, replaced: Some(_) } => {
                installation(Kind::ReplaceLicense, license).since(RULES_9, "replacing a license in one step")
            }
            Command::ReplaceLicense(request) => installation(Kind::ReplaceLicense, &request.license),
            Command::RemoveLicense { .. } => dated(Kind::RemoveLicense, LICENSES),
            Command::RevokeLicense { .. } => dated(Kind::RevokeLicense, LICENSES),
            Command::AcceptExpiry { undo, short, .. } => {
                let kind = if *undo { Kind::WithdrawAcceptance } else { Kind::AcceptExpiry };
                dated(kind, LICENSES).since(RULES_15, "accepting an expiry").since_if(
                    short.is_some(),
                    RULES_17,
                    "recording shortages",
                )
            }
            Command::GrantBuiltin { .. } => dated(Kind::GrantBuiltin, Needs::SystemOr(Right::InstallLicenses)),
            Command::StartGrant(_) => dated(Kind::StartGrant, LICENSES),
            Command::ActivateGroup { .. } => dated(Kind::ActivateGroup, POOLS),

            Command::CreatePool(create) => dated(Kind::CreatePool, POOLS)
                .since_if(create.owner.is_some(), RULES_8, "giving a pool an owner")
                .since_if(create.policy.is_some(), RULES_9, GATES),
            Command::EditPool(edit) => dated(Kind::EditPool, POOLS)
                .since_if(edit.owner.is_some(), RULES_8, "giving a pool an owner")
                .since_if(edit.policy.is_some(), RULES_9, GATES),
            Command::DeletePool { .. } => dated(Kind::DeletePool, POOLS),
            Command::MoveSlaves(_) => dated(Kind::MoveSlaves, POOLS).since(RULES_7, "moving slaves"),
            Command::EditSlave(_) => undated(Kind::EditSlave, POOLS),
            Command::ForgetSlave { .. } => undated(Kind::ForgetSlave, POOLS),
            Command::ReportUsage { reports } => {
                dated(Kind::ReportUsage, REPORT).since_if(reports.is_from_agent, RULES_17, AGENT_REPORTS)
            }
            Command::ReportLateUsage { is_from_agent, .. } => dated(Kind::ReportLateUsage, REPORT)
                .since(RULES_10, "late usage")
                .since_if(*is_from_agent, RULES_17, AGENT_REPORTS),
            Command::ReportNotices(_) => dated(Kind::ReportNotices, REPORT).since(RULES_11, "reporting notices"),
            Command::AdjustUsage(_) => dated(Kind::AdjustUsage, CLUSTER).since(RULES_9, "adjusting usage"),
            Command::UndoAdjustment(_) => dated(Kind::AdjustUsage, CLUSTER).since(RULES_17, "undoing an adjustment"),
            Command::SettleUsage(_) => dated(Kind::AdjustUsage, CLUSTER).since(RULES_17, "settling a range of days"),
            Command::CorrectUsage(_) => {
                dated(Kind::CorrectUsage, CLUSTER).since(RULES_16, "correcting a slave's usage")
            }
            Command::AcceptLosses(_) => dated(Kind::AdjustUsage, CLUSTER).since(RULES_18, "accepting one slave's loss"),
            Command::ReopenLosses(_) => dated(Kind::AdjustUsage, CLUSTER).since(RULES_18, "reopening a slave's loss"),
            Command::DropEstimates(_) => dated(Kind::CorrectUsage, CLUSTER).since(RULES_18, "dropping an estimate"),

            Command::Ticket(command) => ticket(command),
            Command::Node(command) => node(command),
            Command::User(command) => command.spec(),
            Command::Seat(command) => seat(command),
            Command::Job(command) => job(command),
            Command::Source(command) => source(command).since(RULES_7, "using sources"),
            Command::Gate(command) => gate(command).since(RULES_9, GATES),
            Command::Conditional(conditional) => conditional.command.spec().since(RULES_7, "a conditional request"),
        }
    }

    /// Returns the kind of the record that this command produces.
    #[must_use]
    pub fn kind(&self) -> Kind {
        self.spec().kind
    }
}

fn installation(kind: Kind, license: &License) -> Spec<'static> {
    let name = "a license with `sites`, `issue` or more than 15 seat types";
    dated(kind, LICENSES).since_if(license.needs_rules_7(), RULES_7, name)
}

fn backup(command: &BackupCommand) -> Spec<'_> {
    match command {
        BackupCommand::Begin { .. } => undated(Kind::Backup, CLUSTER_OR_SYSTEM),
        BackupCommand::End(_) => undated(Kind::Backup, Needs::SystemOrEither(Right::ManageCluster, Right::SaveBackups)),
    }
}

fn ticket(command: &TicketCommand) -> Spec<'_> {
    // The node that founds a cluster from a prepared file creates the tickets of the other nodes itself.
    let needs = Needs::FounderOr(Right::ManageCluster);
    match command {
        TicketCommand::Create(_) => undated(Kind::CreateTicket, needs),
        TicketCommand::CreateStandby(_) => undated(Kind::CreateTicket, CLUSTER).since(RULES_19, STANDBY),
        TicketCommand::Revoke { .. } => undated(Kind::RevokeTicket, needs),
    }
}

fn node(command: &NodeCommand) -> Spec<'_> {
    match command {
        NodeCommand::Join(_) => undated(Kind::JoinNode, Needs::System),
        NodeCommand::Remove { .. } => undated(Kind::RemoveNode, CLUSTER_OR_SYSTEM),
        NodeCommand::EndStandby { .. } => undated(Kind::UpdateNode, Needs::System).since(RULES_19, STANDBY),
        NodeCommand::Update { .. } => {
            undated(Kind::UpdateNode, CLUSTER_OR_SYSTEM).since(RULES_7, "recording addresses")
        }
        NodeCommand::Request { change, .. } => {
            let kind = match change {
                NodeChange::Promotion => Kind::RequestPromotion,
                NodeChange::Move { .. } => Kind::RequestMove,
                NodeChange::Removal => Kind::RequestRemoval,
                NodeChange::Transfer => Kind::RequestTransfer,
            };
            undated(kind, CLUSTER).since(RULES_19, "recording a request")
        }
    }
}

impl UserCommand {
    pub(in crate::domain) fn spec(&self) -> Spec<'_> {
        let own = |owner| Needs::OwnerOr(owner, Right::ManageUsers);
        match self {
            UserCommand::CreateUser { source, .. } => {
                undated(Kind::CreateUser, USERS).since_if(source.is_some(), RULES_8, "binding a user to a source")
            }
            UserCommand::EditUser { source, .. } => {
                undated(Kind::EditUser, USERS).since_if(source.is_some(), RULES_8, "binding a user to a source")
            }
            UserCommand::ChangePassword { name, ends_tokens, .. } => {
                undated(Kind::ChangePassword, own(Owner::User(name))).since_if(
                    *ends_tokens,
                    RULES_17,
                    "ending tokens with a password, instead of with `token revoke`,",
                )
            }
            UserCommand::DeleteUser { .. } => undated(Kind::DeleteUser, USERS),
            UserCommand::PutRole { rights, .. } => {
                let saves_backups = rights.contains(&Right::SaveBackups);
                undated(Kind::PutRole, USERS).since_if(saves_backups, RULES_19, "the permission `save_backups`")
            }
            UserCommand::DeleteRole { .. } => undated(Kind::DeleteRole, USERS),
            UserCommand::PutUserGroup { .. } => undated(Kind::PutUserGroup, USERS),
            UserCommand::EditUserGroup { .. } => undated(Kind::EditUserGroup, USERS),
            UserCommand::DeleteUserGroup { .. } => undated(Kind::DeleteUserGroup, USERS),
            UserCommand::CreateToken { user, kind, .. } => {
                let is_restricted = *kind == TokenKind::Restricted;
                undated(Kind::CreateToken, own(Owner::User(user)))
                    .since_if(is_restricted, RULES_8, "a restricted token")
                    .since_if(kind.renews_for_ms().is_some(), RULES_18, "a renewing token")
            }
            UserCommand::RevokeToken { id } => undated(Kind::RevokeToken, own(Owner::OfToken(*id))),
            UserCommand::RecordTokenUse { .. } => {
                undated(Kind::RecordTokenUse, Needs::System).since(RULES_8, "recording the use of tokens")
            }
            UserCommand::LockOut { .. } => undated(Kind::LockOut, Needs::System),
            UserCommand::UnlockUser { .. } => undated(Kind::UnlockUser, USERS).since(RULES_6, "lifting a lockout"),
            UserCommand::ResetAdmin { .. } => {
                undated(Kind::ResetAdmin, Needs::System).since(RULES_6, "resetting an administrator")
            }
            UserCommand::Oidc(command) => oidc(command).since(RULES_8, "signing in with OpenID Connect"),
        }
    }
}

fn oidc(command: &OidcCommand) -> Spec<'_> {
    const IDENTITIES: &str = "changing the identity of an account";
    match command {
        OidcCommand::SetTrust { intended, .. } => {
            // `intended` lists the trust rules that an administrator has marked as deliberately broad.
            undated(Kind::SetTrust, USERS).since_if(intended.is_some(), RULES_9, "marking a trust rule")
        }
        OidcCommand::SetLinks { .. } => undated(Kind::SetLinks, USERS),
        OidcCommand::SignIn(_) => undated(Kind::SignIn, Needs::IdToken),
        OidcCommand::Attach { .. } => undated(Kind::AttachIdentity, USERS).since(RULES_9, IDENTITIES),
        OidcCommand::MovePeople { .. } => undated(Kind::MovePeople, USERS).since(RULES_9, IDENTITIES),
    }
}

/// Users who have lost the right to take seats may still end the seats and jobs that they have.
fn holder(owner: Owner<'_>) -> Needs<'_> {
    Needs::OwnerOr(owner, Right::TakeSeats)
}

fn seat(command: &SeatCommand) -> Spec<'_> {
    const BINDINGS: &str = "binding seat types";
    match command {
        SeatCommand::Checkout { short_lease, .. } => {
            // A client can ask for a lease that is shorter than the default, so that its crash is noticed sooner.
            dated(Kind::TakeSeat, TAKE_SEATS).since_if(*short_lease, RULES_10, "a short lease")
        }
        SeatCommand::Heartbeat { .. } => dated(Kind::KeepSeat, TAKE_SEATS),
        SeatCommand::Claim { .. } => dated(Kind::ClaimSeat, TAKE_SEATS),
        SeatCommand::Borrow { .. } => dated(Kind::BorrowSeat, TAKE_SEATS),
        SeatCommand::Return { id, ending } => {
            let spec = dated(Kind::ReturnSeat, holder(Owner::OfSeat(*id)));
            let spec = spec.since_if(ending.is_some(), RULES_9, "a job's result");
            // A seat is returned as `Unused` if its job has not started, because it still waits for another seat type.
            spec.since_if(*ending == Some(Ending::Unused), RULES_11, "returning an unused seat")
        }
        SeatCommand::Release { .. } => dated(Kind::ReleaseSeat, MANAGE_SEATS),
        SeatCommand::Reserve { .. } => dated(Kind::ReserveSeats, MANAGE_SEATS),
        SeatCommand::SetRules { order, .. } => {
            dated(Kind::SetSeatRules, MANAGE_SEATS).since_if(order.is_some(), RULES_11, "setting the order of a queue")
        }
        // These tokens are the units in which a job's use of a seat type is counted, and not credentials.
        SeatCommand::Limit { .. } => dated(Kind::LimitSeats, MANAGE_SEATS).since(RULES_11, "a limit in tokens"),
        SeatCommand::CancelWaiting { user, .. } => {
            let needs = Needs::OwnerOr(Owner::User(user), Right::ManageSeats);
            dated(Kind::CancelWaiting, needs).since(RULES_11, "cancelling a user's waiting jobs")
        }
        SeatCommand::Bind { reservations, .. } => {
            let spec = dated(Kind::BindSeats, MANAGE_SEATS).since(RULES_8, BINDINGS);
            spec.since_if(reservations.is_some(), RULES_9, "using a server's reservations")
        }
        SeatCommand::Unbind { .. } => dated(Kind::UnbindSeats, MANAGE_SEATS).since(RULES_8, BINDINGS),
    }
}

fn job(command: &JobCommand) -> Spec<'_> {
    match command {
        JobCommand::Submit(_) => dated(Kind::SubmitJob, TAKE_SEATS),
        JobCommand::Cancel { key } => dated(Kind::CancelJob, holder(Owner::OfJob(key))),
        JobCommand::Close { session, .. } => dated(Kind::CloseSession, holder(Owner::OfSeat(*session))),
    }
}

fn source(command: &SourceCommand) -> Spec<'_> {
    const SURVEYS: &str = "reporting the holders of features";
    match command {
        SourceCommand::Report { description, verdict, holders, .. } => {
            // Readings are bulk records, but a change to a source's licenses or limits is kept forever.
            let kind = if description.is_some() { Kind::DescribeSource } else { Kind::ReadSource };
            let has_details = verdict.is_some() || holders.is_some();
            dated(kind, REPORT).since_if(has_details, RULES_8, "reporting a verdict or hosts")
        }
        SourceCommand::Amend { .. } => dated(Kind::DescribeSource, REPORT).since(RULES_9, SURVEYS),
        SourceCommand::Survey { .. } => dated(Kind::ReadSource, REPORT).since(RULES_9, SURVEYS),
        SourceCommand::Mark { .. } => dated(Kind::ReadSource, REPORT).since(RULES_20, "marking a source as mirrored"),
        SourceCommand::Forget { .. } => dated(Kind::ForgetSource, POOLS),
    }
}

fn gate(command: &GateCommand) -> Spec<'_> {
    match command {
        GateCommand::Open { .. } => dated(Kind::OpenGate, POOLS),
        GateCommand::CheckIn(_) => dated(Kind::CheckInAgent, REPORT),
        GateCommand::ForgetAgents { .. } => dated(Kind::ForgetAgents, POOLS),
    }
}
