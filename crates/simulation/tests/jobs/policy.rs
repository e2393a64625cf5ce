//! The users of a site, and the rules that its administrator has set, as the manual describes them.

use std::collections::{BTreeMap, BTreeSet};

use fastrand::Rng;
use quartermaster_core::domain::account::user::UserCommand;
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::name::{Name, Set};
use quartermaster_core::domain::seat::SeatCommand;
use quartermaster_core::domain::seat::rules::{ChangeSeatRules, Principal};
use quartermaster_core::domain::seat::sharing::Order;

use crate::plan::{TYPES, pick};

pub(crate) const USERS: [&str; 4] = ["ann", "bob", "cy", "dee"];
pub(crate) const GROUPS: [&str; 2] = ["cad", "lab"];
/// The only user for whom a seat is ever reserved, so that the reservations always fit.
pub(crate) const OWNER: &str = "bob";
/// The memberships at the start. The groups overlap, and one user is in neither.
const MEMBERSHIPS: [Edit; 4] = [
    Edit::Membership { group: "cad", user: "ann" },
    Edit::Membership { group: "cad", user: "bob" },
    Edit::Membership { group: "lab", user: "bob" },
    Edit::Membership { group: "lab", user: "cy" },
];

/// Something that the administrator changes, and can change back.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Edit {
    Rule {
        seat_type: &'static str,
        rule: Rule,
    },
    /// The user joins the group, or leaves it.
    Membership {
        group: &'static str,
        user: &'static str,
    },
}

/// A name in a rule is that of a user or a group.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Rule {
    Deny(&'static str),
    AllowOnly(&'static str),
    Priority(&'static str),
    PerUser(u32),
    PerAddress(u32),
    Limit(&'static str, u64),
    Reservation,
    Fair,
}

#[derive(Debug, Default)]
pub(crate) struct TypePolicy {
    denied: BTreeSet<&'static str>,
    only_allowed: Option<&'static str>,
    preferred: BTreeSet<&'static str>,
    pub(crate) per_user: Option<u32>,
    pub(crate) per_address: Option<u32>,
    pub(crate) limits: BTreeMap<&'static str, u64>,
    /// True if one seat is reserved for [`OWNER`].
    pub(crate) has_reservation: bool,
    pub(crate) is_fair: bool,
}

#[derive(Debug)]
pub(crate) struct Policy {
    pub(crate) types: BTreeMap<&'static str, TypePolicy>,
    members: BTreeMap<&'static str, BTreeSet<&'static str>>,
}

impl Edit {
    pub(crate) fn random(random: &mut Rng, types: &[&'static str]) -> Edit {
        let name = if random.bool() { pick(random, &USERS) } else { pick(random, &GROUPS) };
        let rule = match random.u8(..14) {
            0..2 => return Edit::Membership { group: pick(random, &GROUPS), user: pick(random, &USERS) },
            2 => Rule::Deny(name),
            3 => Rule::AllowOnly(name),
            4..6 => Rule::Priority(name),
            6 => Rule::PerUser(random.u32(1..=3)),
            7 => Rule::PerAddress(random.u32(1..=3)),
            8 => Rule::Reservation,
            9 => Rule::Fair,
            _ => Rule::Limit(name, random.u64(1..=4)),
        };
        Edit::Rule { seat_type: pick(random, types), rule }
    }

    /// Returns true if only rules version 11 and later have this setting.
    pub(crate) fn needs_shared_queues(self) -> bool {
        matches!(self, Edit::Rule { rule: Rule::Limit(..) | Rule::Fair, .. })
    }
}

/// Returns the command that creates a user who may only hold seats.
pub(crate) fn create_user(name: &str) -> Command {
    let roles = Set::unit("seat_holder".into());
    let password = "$unusable".into();
    Command::User(UserCommand::CreateUser { name: name.into(), password, roles, slave: None, source: None })
}

fn principal(name: &str) -> Principal {
    if GROUPS.contains(&name) { Principal::Group(name.into()) } else { Principal::User(name.into()) }
}

fn set_contains(set: &mut BTreeSet<&'static str>, name: &'static str, is_contained: bool) {
    if is_contained {
        set.insert(name);
    } else {
        set.remove(name);
    }
}

impl Policy {
    pub(crate) fn new() -> Policy {
        Policy { types: TYPES.map(|name| (name, TypePolicy::default())).into(), members: BTreeMap::new() }
    }

    /// Returns the commands that create the groups.
    pub(crate) fn form_groups(&mut self) -> [Command; 4] {
        MEMBERSHIPS.map(|edit| self.change(edit, true))
    }

    /// Makes or reverts an edit, and returns the command that does the same in the cluster.
    pub(crate) fn change(&mut self, edit: Edit, is_on: bool) -> Command {
        match edit {
            Edit::Rule { seat_type, rule } => {
                let policy = self.types.get_mut(seat_type).expect("a known type");
                Command::Seat(policy.change(seat_type.into(), rule, is_on))
            }
            Edit::Membership { group, user } => {
                let members = self.members.entry(group).or_default();
                let joins = !members.contains(user);
                set_contains(members, user, joins);

                let members = members.iter().map(|user| Name::from(*user)).collect();
                Command::User(UserCommand::PutUserGroup { name: group.into(), roles: Set::new(), members })
            }
        }
    }

    /// Returns true if `name` is that of the user, or of one of their groups.
    pub(crate) fn covers(&self, name: &str, user: &str) -> bool {
        name == user || self.members.get(name).is_some_and(|members| members.contains(user))
    }

    pub(crate) fn denies(&self, seat_type: &str, user: &str) -> bool {
        self.types[seat_type].denied.iter().any(|name| self.covers(name, user))
    }

    pub(crate) fn admits(&self, seat_type: &str, user: &str) -> bool {
        !self.denies(seat_type, user) && self.types[seat_type].only_allowed.is_none_or(|name| self.covers(name, user))
    }

    pub(crate) fn priority(&self, seat_type: &str, user: &str) -> u8 {
        u8::from(self.types[seat_type].preferred.iter().any(|name| self.covers(name, user)))
    }

    /// Returns the number of seats that are reserved for other users.
    pub(crate) fn reserved_for_others(&self, seat_type: &str, user: &str) -> u64 {
        u64::from(self.types[seat_type].has_reservation && user != OWNER)
    }
}

impl TypePolicy {
    fn change(&mut self, seat_type: Name, rule: Rule, is_on: bool) -> SeatCommand {
        let mut changes = ChangeSeatRules::default();
        let mut order = None;
        match rule {
            Rule::Deny(name) => {
                set_contains(&mut self.denied, name, is_on);
                changes.deny = Some(self.denied.iter().map(|name| principal(name)).collect());
            }
            Rule::AllowOnly(name) => {
                self.only_allowed = is_on.then_some(name);
                changes.allow = Some(self.only_allowed.map(|name| Set::unit(principal(name))));
            }
            Rule::Priority(name) => {
                set_contains(&mut self.preferred, name, is_on);
                changes.priorities = Some(self.preferred.iter().map(|name| (principal(name), 1_u8)).collect());
            }
            Rule::PerUser(limit) => {
                self.per_user = is_on.then_some(limit);
                changes.per_user = Some(self.per_user);
            }
            Rule::PerAddress(limit) => {
                self.per_address = is_on.then_some(limit);
                changes.per_address = Some(self.per_address);
            }
            Rule::Fair => {
                self.is_fair = is_on;
                order = Some(if is_on { Order::Fair } else { Order::Arrival });
            }
            Rule::Limit(name, tokens) if is_on => {
                self.limits.insert(name, tokens);
                return SeatCommand::Limit { seat_type, principal: principal(name), tokens };
            }
            Rule::Limit(name, _) => {
                self.limits.remove(name);
                return SeatCommand::Limit { seat_type, principal: principal(name), tokens: 0 };
            }
            Rule::Reservation => {
                self.has_reservation = is_on;
                return SeatCommand::Reserve { seat_type, principal: principal(OWNER), seats: u64::from(is_on) };
            }
        }
        SeatCommand::SetRules { seat_type, changes: Box::new(changes), order }
    }
}
