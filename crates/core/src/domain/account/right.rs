//! Authorization: a table that maps each command to the right it requires. Anything that the table does not
//! explicitly allow is denied.

use super::oidc::OidcCommand;
use super::user::{Actor, Credential, Right, Role, User, UserCommand};
use super::{derived, license, restricted, seat_token};
use crate::domain::cluster::node::NodeCommand;
use crate::domain::command::{Command, CommandKind, Intent};
use crate::domain::job::{self, JobCommand};
use crate::domain::name::{Name, Set};
use crate::domain::refusal::Refusal;
use crate::domain::rules::Rules;
use crate::domain::seat::SeatCommand;
use crate::domain::source::SourceCommand;
use crate::domain::state::State;

/// The authorization that a command requires.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Needs {
    /// A node that acts on the cluster's own behalf.
    System,
    /// A right, or a node that acts on the cluster's own behalf.
    RightOrSystem(Right),
    /// A right.
    Right(Right),
    /// The actor must be this user or have this right.
    Self_(Name, Right),
    /// An ID token that a node has verified.
    IdToken,
}

fn needs(state: &State, command: &Command) -> Needs {
    match command {
        Command::InitCluster(_) | Command::RestoreCluster(_) | Command::Node(NodeCommand::Join(_)) => Needs::System,
        Command::Mark
        | Command::Node(NodeCommand::Remove { .. } | NodeCommand::Update { .. })
        | Command::UpgradeRules { .. }
        | Command::Backup(_) => Needs::RightOrSystem(Right::ManageCluster),
        // The founding node of a prepared cluster creates tickets for the other nodes.
        Command::Ticket(_) if state.rules.founder_creates_tickets() => Needs::RightOrSystem(Right::ManageCluster),
        Command::ChangeSettings(_)
        | Command::AdoptRules { .. }
        | Command::Ticket(_)
        | Command::SetPolicy { .. }
        | Command::SetTime(_)
        | Command::AdjustUsage(_)
        | Command::ChangeSchedule { .. } => Needs::Right(Right::ManageCluster),
        Command::TrustKey(_) | Command::DistrustKey { .. } => Needs::Right(Right::ManageTrust),
        Command::InstallLicense(_)
        | Command::InstallInstead { .. }
        | Command::RemoveLicense { .. }
        | Command::ReplaceLicense(_)
        | Command::StartGrant(_)
        | Command::RevokeLicense { .. } => Needs::Right(Right::InstallLicenses),
        Command::GrantBuiltin { .. } => Needs::RightOrSystem(Right::InstallLicenses),
        Command::ActivateGroup { .. }
        | Command::CreatePool(_)
        | Command::EditPool(_)
        | Command::CreateOwnedPool { .. }
        | Command::EditOwnedPool { .. }
        | Command::DeletePool { .. }
        | Command::MoveSlaves(_)
        | Command::EditSlave(_)
        | Command::ForgetSlave { .. }
        | Command::Source(SourceCommand::Forget { .. }) => Needs::Right(Right::EditPools),
        Command::ReportUsage { .. }
        | Command::Source(SourceCommand::Report { .. } | SourceCommand::Assess { .. } | SourceCommand::Count { .. })
        | Command::Source(SourceCommand::Amend { .. } | SourceCommand::Survey { .. }) => {
            Needs::Right(Right::ReportUsage)
        }
        Command::Gate(command) if command.kind() == CommandKind::CheckInAgent => Needs::Right(Right::ReportUsage),
        Command::Gate(_) => Needs::Right(Right::EditPools),
        Command::Conditional(conditional) => needs(state, &conditional.command),
        Command::User(command) => needs_of_user(state, command),
        Command::Seat(command) => needs_of_seat(state, command),
        Command::Job(command) => needs_of_job(state, command),
    }
}

fn needs_of_user(state: &State, command: &UserCommand) -> Needs {
    match command {
        UserCommand::CreateUser { .. }
        | UserCommand::EditUser { .. }
        | UserCommand::CreateBoundUser { .. }
        | UserCommand::EditBoundUser { .. }
        | UserCommand::DeleteUser { .. }
        | UserCommand::PutRole { .. }
        | UserCommand::DeleteRole { .. }
        | UserCommand::PutUserGroup { .. }
        | UserCommand::EditUserGroup { .. }
        | UserCommand::DeleteUserGroup { .. }
        | UserCommand::Oidc(
            OidcCommand::SetTrust { .. } | OidcCommand::SetMarkedTrust { .. } | OidcCommand::SetLinks { .. },
        )
        | UserCommand::Oidc(OidcCommand::Attach { .. } | OidcCommand::MovePeople { .. })
        | UserCommand::UnlockUser { .. } => Needs::Right(Right::ManageUsers),
        UserCommand::Oidc(OidcCommand::SignIn(_)) => Needs::IdToken,
        UserCommand::ChangePassword { name, .. } => Needs::Self_(name.clone(), Right::ManageUsers),
        UserCommand::CreateToken { user, .. } => Needs::Self_(user.clone(), Right::ManageUsers),
        UserCommand::RevokeToken { id } => match state.accounts.tokens.get(*id) {
            Some(token) => Needs::Self_(token.user.clone(), Right::ManageUsers),
            None => Needs::Right(Right::ManageUsers),
        },
        UserCommand::LockOut { .. } | UserCommand::ResetAdmin { .. } | UserCommand::RecordTokenUse { .. } => {
            Needs::System
        }
    }
}

fn needs_of_seat(state: &State, command: &SeatCommand) -> Needs {
    match command {
        SeatCommand::Checkout(_)
        | SeatCommand::Heartbeat { .. }
        | SeatCommand::Claim { .. }
        | SeatCommand::Borrow { .. } => Needs::Right(Right::TakeSeats),
        // Users who lost the right to take seats may still return the ones they hold.
        SeatCommand::Return { id } | SeatCommand::Finish { id, .. } => match state.seats.holder_of(*id) {
            Some(user) => Needs::Self_(user.clone(), Right::TakeSeats),
            None => Needs::Right(Right::TakeSeats),
        },
        SeatCommand::Release { .. }
        | SeatCommand::Reserve { .. }
        | SeatCommand::SetRules { .. }
        | SeatCommand::Bind { .. }
        | SeatCommand::BindReserved { .. }
        | SeatCommand::Unbind { .. } => Needs::Right(Right::ManageSeats),
    }
}

/// Users who lost the right to take seats may still cancel the jobs on their seats and close the sessions.
fn needs_of_job(state: &State, command: &JobCommand) -> Needs {
    let holder = match command {
        JobCommand::Submit(_) => None,
        JobCommand::Cancel { key } => state.jobs.by_key(key).map(|job| &job.user),
        JobCommand::Close { session, .. } => state.seats.holder_of(*session),
    };
    holder.map_or(Needs::Right(Right::TakeSeats), |user| Needs::Self_(user.clone(), Right::TakeSeats))
}

/// Checks that the credential that the accepting node verified is still valid at this position in the log.
pub(in crate::domain) fn check_credential(state: &State, intent: &Intent) -> Result<(), Refusal> {
    let init = matches!(intent.command, Command::InitCluster(_));
    let initialized = !state.cluster_id.is_empty();
    if init == initialized {
        return Err(Refusal::ClusterState { initialized });
    }
    let good = match intent.actor.credential {
        Credential::System => true,
        Credential::IdToken => state.rules.has_oidc() && intent.command.kind() == CommandKind::SignIn,
        Credential::Password { version } => {
            live_user(state, &intent.actor.user).is_some_and(|user| user.password_version == version)
        }
        Credential::Token { id, version } => {
            live_user(state, &intent.actor.user).is_some()
                && state.accounts.tokens.get(id).is_some_and(|token| {
                    token.version == version
                        && token.user == intent.actor.user
                        && token.is_alive(state)
                        && derived::allows(state, token, intent)
                })
                && !job::is_closing(state, intent.actor.credential)
        }
    };
    if good { Ok(()) } else { Err(Refusal::CredentialStale) }
}

/// Checks that the actor may send this command.
pub(in crate::domain) fn check(state: &State, intent: &Intent) -> Result<(), Refusal> {
    let actor = &intent.actor;
    let system = actor.credential == Credential::System;
    seat_token::check(state, intent)?;
    restricted::check(state, intent)?;
    let is_withheld =
        |right| seat_token::WITHHELD.contains(&right) && seat_token::seat_of(state, actor.credential).is_some();
    match needs(state, &intent.command) {
        Needs::System if system => Ok(()),
        Needs::IdToken if actor.credential == Credential::IdToken => Ok(()),
        Needs::System | Needs::IdToken => Err(Refusal::NotAllowed { needs: Right::ManageCluster }),
        Needs::RightOrSystem(_) if system => Ok(()),
        Needs::Self_(name, _) if !system && name == actor.user => Ok(()),
        Needs::RightOrSystem(right) | Needs::Right(right) | Needs::Self_(_, right) => {
            let has = !system && !is_withheld(right) && has_right(state, &actor.user, right);
            if has { Ok(()) } else { Err(Refusal::NotAllowed { needs: right }) }
        }
    }
}

/// Returns the account, unless it is disabled or denied access because of an expired license.
#[must_use]
pub fn live_user<'a>(state: &'a State, name: &str) -> Option<&'a User> {
    state.accounts.users.get(name).filter(|user| !user.disabled && !license::is_shut_out(state, name, user))
}

/// Returns the roles of an account: its own, and those of its groups.
pub(in crate::domain) fn roles_of<'a>(
    state: &'a State,
    name: &'a str,
    user: &'a User,
) -> impl Iterator<Item = &'a Role> {
    let groups = state.accounts.user_groups.of_user(name);
    let shared = groups.filter_map(|group| state.accounts.user_groups.get(group)).flat_map(|group| group.roles.iter());
    user.roles.iter().chain(shared).filter_map(|role| state.accounts.roles.get(role))
}

/// Returns the union of the rights of an account's roles.
#[must_use]
pub fn rights_of(state: &State, name: &str, user: &User) -> Set<Right> {
    roles_of(state, name, user).map(|role| role.rights.clone()).reduce(Set::union).unwrap_or_default()
}

/// Returns true if a user has a right now.
#[must_use]
pub fn has_right(state: &State, name: &str, right: Right) -> bool {
    live_user(state, name).is_some_and(|user| roles_of(state, name, user).any(|role| role.rights.contains(&right)))
}

/// Refuses rights that the actor does not have: nobody can grant more rights than they have.
pub(in crate::domain) fn check_within_own<'a>(
    state: &State,
    actor: &Actor,
    rights: impl IntoIterator<Item = &'a Right>,
) -> Result<(), Refusal> {
    match rights.into_iter().find(|right| !has_right(state, &actor.user, **right)) {
        Some(&right) => Err(Refusal::RightBeyondOwn { right }),
        None => Ok(()),
    }
}
