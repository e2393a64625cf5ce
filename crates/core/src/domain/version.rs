//! Versions of editable objects, and commands that are conditional on a version (`If-Match`), since rules version 7.
//!
//! A version is a hash of the object's editable fields, so it needs no state of its own and usage never changes it.

use serde::{Deserialize, Serialize};

use super::account::oidc::OidcCommand;
use super::account::user::UserCommand;
use super::command::Command;
use super::name::{Name, shortened};
use super::refusal::Refusal;
use super::rules::Rules;
use super::seat::SeatCommand;
use super::seat::binding::usable_reservations;
use super::seat::sharing::Order;
use super::slave::Slave;
use super::slave::spelling::known_as;
use super::state::State;
use crate::codec;
use crate::codec::blake3::blake3;

/// The format number of the fields that a version hashes.
const FORMAT: u8 = 1;

/// A hash of an object's editable fields.
pub type Version = [u8; 8];

/// Something that can be edited.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Object<'a> {
    Pool(&'a str),
    /// A slave's label.
    Slave(&'a str),
    User(&'a str),
    Role(&'a str),
    UserGroup(&'a str),
    /// A seat type's rules, reservations and binding.
    SeatType(&'a str),
    /// The settings, with the schedule of backups and the policies.
    Settings,
}

/// A precondition on an object. New variants go at the end.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Condition {
    /// The object has one of these versions.
    OneOf(Vec<Version>),
    /// The object exists.
    Exists,
    /// The object does not exist.
    Absent,
}

/// A command with a precondition on the object that it changes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Conditional {
    pub condition: Condition,
    /// The inner command, which is never conditional itself.
    #[serde(with = "super::stored::conditional")]
    pub command: Command,
}

impl<'a> Object<'a> {
    /// Returns the object that a command changes, if that object has a version.
    #[must_use]
    pub fn of(command: &'a Command) -> Option<Object<'a>> {
        match command {
            Command::EditPool(edit) => Some(Object::Pool(&edit.pool)),
            Command::DeletePool { pool } => Some(Object::Pool(pool)),
            Command::EditSlave(edit) => Some(Object::Slave(&edit.slave)),
            Command::ForgetSlave { slave } => Some(Object::Slave(slave)),
            Command::User(command) => Object::of_user_command(command),
            Command::Seat(command) => Object::of_seat_command(command),
            Command::ChangeSettings { .. } | Command::SetPolicy { .. } => Some(Object::Settings),
            Command::InitCluster(_)
            | Command::AdoptRules { .. }
            | Command::TrustKey(_)
            | Command::DistrustKey { .. }
            | Command::InstallLicense { .. }
            | Command::RemoveLicense { .. }
            | Command::GrantBuiltin { .. }
            | Command::ActivateGroup { .. }
            | Command::CreatePool(_)
            | Command::ReportUsage { .. }
            | Command::Ticket(_)
            | Command::Node(_)
            | Command::Mark
            | Command::Job(_)
            | Command::ReplaceLicense(_)
            | Command::StartGrant(_)
            | Command::RevokeLicense { .. }
            | Command::UpgradeRules { .. }
            | Command::SetTime(_)
            | Command::Backup(_)
            | Command::RestoreCluster(_)
            | Command::Conditional(_)
            | Command::MoveSlaves(_)
            | Command::Source(_)
            | Command::Gate(_)
            | Command::AdjustUsage(_)
            | Command::ReportNotices(_)
            | Command::ReportLateUsage { .. } => None,
        }
    }

    fn of_user_command(command: &'a UserCommand) -> Option<Object<'a>> {
        match command {
            UserCommand::EditUser { name, .. }
            | UserCommand::Oidc(OidcCommand::SetTrust { user: name, .. })
            | UserCommand::DeleteUser { name } => Some(Object::User(name)),
            UserCommand::PutRole { name, .. } | UserCommand::DeleteRole { name } => Some(Object::Role(name)),
            UserCommand::PutUserGroup { name, .. }
            | UserCommand::EditUserGroup { name, .. }
            | UserCommand::Oidc(OidcCommand::SetLinks { group: name, .. })
            | UserCommand::DeleteUserGroup { name } => Some(Object::UserGroup(name)),
            UserCommand::CreateUser { .. }
            | UserCommand::ChangePassword { .. }
            | UserCommand::CreateToken { .. }
            | UserCommand::RevokeToken { .. }
            | UserCommand::LockOut { .. }
            | UserCommand::UnlockUser { .. }
            | UserCommand::ResetAdmin { .. }
            | UserCommand::RecordTokenUse { .. }
            | UserCommand::Oidc(OidcCommand::SignIn(_) | OidcCommand::Attach { .. } | OidcCommand::MovePeople { .. }) => {
                None
            }
        }
    }

    fn of_seat_command(command: &'a SeatCommand) -> Option<Object<'a>> {
        match command {
            SeatCommand::SetRules { seat_type, .. }
            | SeatCommand::Reserve { seat_type, .. }
            | SeatCommand::Limit { seat_type, .. }
            | SeatCommand::Bind { seat_type, .. }
            | SeatCommand::Unbind { seat_type } => Some(Object::SeatType(seat_type)),
            SeatCommand::Checkout { .. }
            | SeatCommand::Heartbeat { .. }
            | SeatCommand::Claim { .. }
            | SeatCommand::Return { .. }
            | SeatCommand::Release { .. }
            | SeatCommand::CancelWaiting { .. }
            | SeatCommand::Borrow { .. } => None,
        }
    }

    /// Returns the object's version, or `None` if it does not exist or the rules have no versions.
    #[must_use]
    pub fn version(self, state: &State) -> Option<Version> {
        if !state.rules.has_etags() {
            return None;
        }
        let accounts = &state.accounts;
        Some(match self {
            Object::Pool(name) => {
                let pool = state.pools.by_name.get(name)?;
                let fields = (pool.uid, pool.quota, &pool.members, &pool.description);
                let version =
                    state.pools.owners.get(name).map_or_else(|| hash(&fields), |owner| hash(&(fields, owner)));
                state.gates.policies.get(name).map_or(version, |policy| hash(&(version, policy)))
            }
            Object::Slave(id) => return state.slaves.get(&known_as(state, id))?.version(state),
            Object::User(name) => {
                let user = accounts.users.get(name)?;
                let fields = (user.created, &user.roles, user.disabled, &user.slave);
                let version =
                    accounts.sources.get(name).map_or_else(|| hash(&fields), |source| hash(&(fields, source)));
                let version = accounts.oidc.trust.get(name).map_or(version, |rules| hash(&(version, rules)));
                with_list(state, version, &Vec::from_iter(accounts.oidc.intended_of(name)))
            }
            Object::Role(name) => hash(&accounts.roles.get(name)?.rights),
            Object::UserGroup(name) => {
                let version = hash(accounts.user_groups.get(name)?);
                accounts.oidc.links.get(name).map_or(version, |links| hash(&(version, links)))
            }
            Object::SeatType(name) => {
                let seat_type = &state.seats.types.get(name)?.name;
                let reserved: Vec<_> =
                    state.seats.reservations_of(seat_type).map(|(of, kept)| (of, kept.seats)).collect();
                let rules = state.seats.rules_of(seat_type);
                let fields = (&*rules, reserved);
                let bound = state.seats.bindings.types.get(name);
                let version = bound.map_or_else(|| hash(&fields), |bound| hash(&(&fields, &bound.binding)));
                let version = with_list(state, version, usable_reservations(state, name));
                let version = with_list(state, version, &Vec::from_iter(state.seats.sharing.limits_of(seat_type)));
                match state.seats.sharing.order_of(name) {
                    Order::Arrival => version,
                    order @ Order::Fair => hash(&(version, order)),
                }
            }
            Object::Settings => hash(&(&state.settings, state.backups.every_ms, state.backups.keep, &state.policies)),
        })
    }

    /// Returns the object's kind and name, for messages.
    fn words(self) -> (Name, Name) {
        let (what, name) = match self {
            Object::Pool(name) => ("pool", name),
            Object::Slave(name) => ("slave", name),
            Object::User(name) => ("user", name),
            Object::Role(name) => ("role", name),
            Object::UserGroup(name) => ("user group", name),
            Object::SeatType(name) => ("seat type", name),
            Object::Settings => ("settings", ""),
        };
        (what.into(), shortened(name))
    }
}

impl Slave {
    /// Returns the version of [`Object::Slave`], for a caller that has found the slave already.
    #[must_use]
    pub fn version(&self, state: &State) -> Option<Version> {
        state.rules.has_etags().then(|| hash(&self.label))
    }
}

/// Adds a list to a version. An object without the list keeps its version when the cluster is upgraded.
fn with_list(state: &State, version: Version, list: &[impl Serialize]) -> Version {
    if list.is_empty() || !state.rules.versions_all_fields() {
        return version;
    }
    hash(&(version, list))
}

fn hash(fields: &impl Serialize) -> Version {
    let whole = codec::with_encoded(FORMAT, fields, |bytes| blake3(&[bytes]));
    std::array::from_fn(|at| whole[at])
}

impl Conditional {
    /// Returns `decided` if the condition holds, and a refusal otherwise. As in HTTP, "not found" takes precedence.
    pub(super) fn check<T>(&self, state: &State, decided: Result<T, Refusal>) -> Result<T, Refusal> {
        let Some(object) = Object::of(&self.command) else {
            return Err(Refusal::RuleBroken { what: "this command takes no condition".into() });
        };
        let (what, name) = object.words();
        match (&self.condition, object.version(state)) {
            (Condition::Absent, None) | (Condition::Exists, Some(_)) => decided,
            (Condition::OneOf(versions), Some(version)) if versions.contains(&version) => decided,
            (Condition::Absent, Some(_)) => Err(Refusal::NameTaken { what, name }),
            (Condition::OneOf(_), Some(_)) => Err(Refusal::ChangedMeanwhile { what, name }),
            (Condition::OneOf(_) | Condition::Exists, None) => {
                decided.and(Err(Refusal::ChangedMeanwhile { what, name }))
            }
        }
    }
}
