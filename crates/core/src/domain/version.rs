//! Versions of editable objects, and commands that are conditional on a version (`If-Match`), since rules version 7.
//!
//! A version is a hash of the object's editable fields, so it needs no state of its own and usage never changes it.
//!
//! A field that was added in a later release is hashed only if it is set, so an upgrade keeps the versions of the
//! objects that do not use it.

use serde::{Deserialize, Serialize};

use super::account::oidc::OidcCommand;
use super::account::user::UserCommand;
use super::command::Command;
use super::name::{Name, shortened};
use super::refusal::Refusal;
use super::seat::SeatCommand;
use super::seat::binding::usable_reservations;
use super::seat::sharing::Order;
use super::slave::Slave;
use super::slave::spelling::known_as;
use super::state::State;
use super::stored::words::Word;
use crate::codec;
use crate::codec::blake3::blake3;

/// The format number of the fields that a version hashes.
const FORMAT: u8 = 1;

/// A hash of an object's editable fields.
pub type Version = [u8; 8];

/// Something that can be edited.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum VersionedObject<'a> {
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

impl<'a> VersionedObject<'a> {
    /// Returns the object that a command changes, if that object has a version.
    #[must_use]
    pub fn of(command: &'a Command) -> Option<VersionedObject<'a>> {
        match command {
            Command::EditPool(edit) => Some(Self::Pool(&edit.pool)),
            Command::DeletePool { pool } => Some(Self::Pool(pool)),
            Command::EditSlave(edit) => Some(Self::Slave(&edit.slave)),
            Command::ForgetSlave { slave } => Some(Self::Slave(slave)),
            Command::User(command) => Self::of_user_command(command),
            Command::Seat(command) => Self::of_seat_command(command),
            Command::ChangeSettings { .. } | Command::SetPolicy { .. } => Some(Self::Settings),
            Command::InitCluster(_)
            | Command::AdoptRules { .. }
            | Command::TrustKey(_)
            | Command::DistrustKey { .. }
            | Command::InstallLicense { .. }
            | Command::RemoveLicense { .. }
            | Command::AcceptExpiry { .. }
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
            | Command::CorrectUsage(_)
            | Command::UndoAdjustment(_)
            | Command::SettleUsage(_)
            | Command::AcceptLosses(_)
            | Command::ReopenLosses(_)
            | Command::DropEstimates(_)
            | Command::ReportNotices(_)
            | Command::ReportLateUsage { .. } => None,
        }
    }

    fn of_user_command(command: &'a UserCommand) -> Option<Self> {
        match command {
            UserCommand::EditUser { name, .. }
            | UserCommand::Oidc(OidcCommand::SetTrust { user: name, .. })
            | UserCommand::DeleteUser { name } => Some(Self::User(name)),
            UserCommand::PutRole { name, .. } | UserCommand::DeleteRole { name } => Some(Self::Role(name)),
            UserCommand::PutUserGroup { name, .. }
            | UserCommand::EditUserGroup { name, .. }
            | UserCommand::Oidc(OidcCommand::SetLinks { group: name, .. })
            | UserCommand::DeleteUserGroup { name } => Some(Self::UserGroup(name)),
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

    fn of_seat_command(command: &'a SeatCommand) -> Option<Self> {
        match command {
            SeatCommand::SetRules { seat_type, .. }
            | SeatCommand::Reserve { seat_type, .. }
            | SeatCommand::Limit { seat_type, .. }
            | SeatCommand::Bind { seat_type, .. }
            | SeatCommand::Unbind { seat_type } => Some(Self::SeatType(seat_type)),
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
        match self {
            Self::Pool(name) => pool_version(state, name),
            Self::Slave(id) => state.slaves.get(&known_as(state, id))?.version(state),
            Self::User(name) => user_version(state, name),
            Self::Role(name) => Some(hash(&accounts.roles.get(name)?.rights)),
            Self::UserGroup(name) => {
                let version = hash(accounts.user_groups.get(name)?);
                Some(with_optional(version, accounts.oidc.links.get(name)))
            }
            Self::SeatType(name) => seat_type_version(state, name),
            Self::Settings => {
                Some(hash(&(&state.settings, state.backups.every_ms, state.backups.keep, &state.policies)))
            }
        }
    }

    /// Returns the object's kind and name, for messages.
    fn kind_and_name(self) -> (Word, Name) {
        let (kind, name) = match self {
            Self::Pool(name) => (Word::POOL, name),
            Self::Slave(name) => (Word::SLAVE, name),
            Self::User(name) => (Word::USER, name),
            Self::Role(name) => (Word::ROLE, name),
            Self::UserGroup(name) => (Word::USER_GROUP, name),
            Self::SeatType(name) => (Word::SEAT_TYPE, name),
            Self::Settings => (Word::SETTINGS, ""),
        };
        (kind, shortened(name))
    }
}

impl Slave {
    /// Returns the version of [`VersionedObject::Slave`], for a caller that has found the slave already.
    #[must_use]
    pub fn version(&self, state: &State) -> Option<Version> {
        state.rules.has_etags().then(|| hash(&self.label))
    }
}

fn pool_version(state: &State, name: &str) -> Option<Version> {
    let pool = state.pools.by_name.get(name)?;
    let fields = (pool.uid, pool.quota, &pool.members, &pool.description);
    let version = match state.pools.owners.get(name) {
        Some(owner) => hash(&(fields, owner)),
        None => hash(&fields),
    };
    Some(with_optional(version, state.gates.policies.get(name)))
}

fn user_version(state: &State, name: &str) -> Option<Version> {
    let accounts = &state.accounts;
    let user = accounts.users.get(name)?;
    let fields = (user.created, &user.roles, user.disabled, &user.slave);
    let version = match accounts.sources.get(name) {
        Some(source) => hash(&(fields, source)),
        None => hash(&fields),
    };

    let version = with_optional(version, accounts.oidc.trust.get(name));
    let deliberately_broad_rules = Vec::from_iter(accounts.oidc.intended_of(name));
    Some(with_list(state, version, &deliberately_broad_rules))
}

fn seat_type_version(state: &State, name: &str) -> Option<Version> {
    let seats = &*state.seats;
    let seat_type = &seats.types.get(name)?.name;
    let reserved: Vec<_> =
        seats.reservations_of(seat_type).map(|(owner, reservation)| (owner, reservation.seats)).collect();
    let rules = seats.rules_of(seat_type);
    let fields = (&*rules, reserved);
    let version = match seats.bindings.types.get(name) {
        Some(bound) => hash(&(&fields, &bound.binding)),
        None => hash(&fields),
    };

    let version = with_list(state, version, usable_reservations(state, name));
    let version = with_list(state, version, &Vec::from_iter(seats.sharing.limits_of(seat_type)));
    match seats.sharing.order_of(name) {
        Order::Arrival => Some(version),
        order @ Order::Fair => Some(hash(&(version, order))),
    }
}

/// Adds a field to a version, if it is set.
fn with_optional(version: Version, field: Option<&impl Serialize>) -> Version {
    field.map_or(version, |field| hash(&(version, field)))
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
    /// Returns `decided`, the result of the inner command, if the condition holds, and a refusal otherwise. If the
    /// object does not exist, the command's own refusal takes precedence, as 404 does over 412 in HTTP.
    pub(super) fn check<T>(&self, state: &State, decided: Result<T, Refusal>) -> Result<T, Refusal> {
        let Some(object) = VersionedObject::of(&self.command) else {
            return Err(Refusal::RuleBroken { what: Word::NO_CONDITION });
        };

        let (what, name) = object.kind_and_name();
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
