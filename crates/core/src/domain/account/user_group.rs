//! User groups and the roles that their members share. Not to be confused with license groups.
//!
//! Members have the group's roles in addition to their own. Seat rules and reservations may name a group in place of a
//! user.

use serde::{Deserialize, Serialize};

use super::oidc::people;
use super::right::{check_within_own, rights_of};
use super::{MAX_ROLES_PER_USER, MAX_USERS, license};
use crate::domain::command::Intent;
use crate::domain::event::Event;
use crate::domain::name::{Map, Name, Set, check_new_name, check_range};
use crate::domain::pool::owner;
use crate::domain::refusal::Refusal;
use crate::domain::seat;
use crate::domain::seat::rules::Principal;
use crate::domain::state::{FIRST_RULES, State};
use crate::domain::stored::words::Word;

/// Maximum number of user groups.
pub const MAX_USER_GROUPS: usize = 1_000;
/// Maximum number of members of a group. Deleting a group visits all of them.
pub const MAX_GROUP_MEMBERS: usize = 5_000;
/// Maximum number of groups of one user. Every check of the user's rights reads all of them.
pub(super) const MAX_GROUPS_PER_USER: usize = 100;
/// Maximum number of members that one command adds or removes. The rights of each are compared with the actor's.
pub const MAX_MEMBER_CHANGES: usize = 1_000;
// A group cannot have more members than there are users.
const _: () = assert!(MAX_GROUP_MEMBERS <= MAX_USERS);

/// A group of users.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct UserGroup {
    /// Roles that its members have besides their own.
    pub roles: Set<Name>,
    /// The group's members.
    pub members: Set<Name>,
}

/// User groups by name, with the index of each user's groups.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct UserGroups {
    by_name: Map<Name, UserGroup>,
    by_user: Map<Name, Set<Name>>,
}

impl UserGroups {
    /// Returns all groups by name.
    #[must_use]
    pub fn by_name(&self) -> &Map<Name, UserGroup> {
        &self.by_name
    }

    /// Returns the groups of each user who is in any.
    pub(in crate::domain) fn by_user(&self) -> &Map<Name, Set<Name>> {
        &self.by_user
    }

    /// Returns the group with this name.
    #[must_use]
    pub fn get(&self, name: &str) -> Option<&UserGroup> {
        self.by_name.get(name)
    }

    /// Returns the names of the groups that a user is in.
    pub fn of_user(&self, user: &str) -> impl Iterator<Item = &Name> + use<'_> {
        self.by_user.get(user).into_iter().flatten()
    }

    /// Sets a group's roles. Adds the group if it is new.
    pub fn put_roles(&mut self, name: &Name, roles: &Set<Name>) {
        self.by_name.entry(name.clone()).or_default().roles = roles.clone();
    }

    /// Adds a user to a group.
    pub fn join(&mut self, name: &Name, user: &Name) {
        self.by_name.entry(name.clone()).or_default().members.insert(user.clone());
        self.by_user.entry(user.clone()).or_default().insert(name.clone());
    }

    /// Removes a user from a group.
    pub fn leave(&mut self, name: &Name, user: &Name) {
        if let Some(group) = self.by_name.get_mut(name) {
            group.members.remove(user);
        }
        self.forget_membership(name, user);
    }

    /// Removes a group.
    pub fn remove(&mut self, name: &Name) {
        let Some(group) = self.by_name.remove(name) else { return };
        group.members.iter().for_each(|user| self.forget_membership(name, user));
    }

    /// Removes a user from all groups.
    pub fn remove_user(&mut self, user: &Name) {
        for name in self.by_user.remove(user).unwrap_or_default() {
            if let Some(group) = self.by_name.get_mut(&name) {
                group.members.remove(user);
            }
        }
    }

    fn forget_membership(&mut self, name: &Name, user: &Name) {
        let Some(groups) = self.by_user.get_mut(user) else { return };
        groups.remove(name);
        if groups.is_empty() {
            self.by_user.remove(user);
        }
    }

    /// Returns what a checkpoint stores.
    pub(in crate::domain) fn stored(&self) -> &Map<Name, UserGroup> {
        // The ignored field is rebuilt.
        let UserGroups { by_name, by_user: _ } = self;
        by_name
    }
}

/// Creates or replaces a group. Since rules version 9, a member who is missing from `members` stays if they may be in
/// one of the identity provider's groups that are linked to this group.
pub(in crate::domain) fn put(
    state: &State,
    intent: &Intent,
    name: &Name,
    roles: &Set<Name>,
    members: &Set<Name>,
) -> Result<Vec<Event>, Refusal> {
    let existing = state.accounts.user_groups.get(name);
    // An existing group keeps its name, even if the current rules would refuse it.
    let naming_rules = if existing.is_some() { FIRST_RULES } else { state.rules };
    check_new_name(naming_rules, Word::USER_GROUP, name)?;
    check_range(Word::ROLES, roles.len() as u64, 0, MAX_ROLES_PER_USER as u64)?;
    if existing.is_none() && state.accounts.user_groups.by_name().len() >= MAX_USER_GROUPS {
        return Err(Refusal::TooMany { what: Word::USER_GROUPS, limit: MAX_USER_GROUPS as u64 });
    }

    let before = existing.cloned().unwrap_or_default();
    super::check_roles(state, intent, &before.roles)?;
    super::check_roles(state, intent, roles)?;

    let mut events = Vec::new();
    if existing.is_none() || before.roles != *roles {
        events.push(Event::UserGroupPut { name: name.clone(), roles: roles.clone() });
    }

    let joined = members.iter().filter(|member| !before.members.contains(*member)).cloned().collect();
    let links = people::Links::new(&state.accounts.oidc.links_of(name));
    let may_be_linked = |member: &Name| state.rules.tracks_access() && links.admit(state, member) != Some(false);
    let left =
        before.members.iter().filter(|member| !members.contains(*member) && !may_be_linked(member)).cloned().collect();
    let change = MemberChange { joined, left, members_before: before.members.len() };
    events.extend(change_members(state, intent, name, change)?);

    check_managed(state, name, GroupChange::Update { roles, events: &events })?;
    Ok(events)
}

/// Adds users to a group and removes others.
pub(in crate::domain) fn edit(
    state: &State,
    intent: &Intent,
    name: &Name,
    add: &Set<Name>,
    remove: &Set<Name>,
) -> Result<Vec<Event>, Refusal> {
    let group = find_group(state, name)?;
    super::check_roles(state, intent, &group.roles)?;

    let joined = add.iter().filter(|user| !group.members.contains(*user) && !remove.contains(*user)).cloned().collect();
    let left = remove.iter().filter(|user| group.members.contains(*user)).cloned().collect();
    let change = MemberChange { joined, left, members_before: group.members.len() };
    let events = Vec::from_iter(change_members(state, intent, name, change)?);

    check_managed(state, name, GroupChange::Update { roles: &group.roles, events: &events })?;
    Ok(events)
}

/// Deletes a group, but not its members' accounts. Its pools are left without an owner, and its seats unreserved.
pub(in crate::domain) fn delete(state: &State, intent: &Intent, name: &Name) -> Result<Vec<Event>, Refusal> {
    let group = find_group(state, name)?;
    super::check_roles(state, intent, &group.roles)?;
    check_managed(state, name, GroupChange::Deletion)?;

    let mut events = vec![Event::UserGroupDeleted { name: name.clone() }];
    events.extend(owner::disown(state, name));
    events.extend(seat::rules::withdraw_grants(state, &Principal::Group(name.clone())));
    events.extend(people::end_unlinked(state, name, &Set::new()));
    Ok(events)
}

pub(super) fn find_group<'a>(state: &'a State, name: &Name) -> Result<&'a UserGroup, Refusal> {
    state.accounts.user_groups.get(name).ok_or_else(|| Refusal::NoSuchUserGroup { group: name.clone() })
}

/// Users who join and leave a group, and how many members it had before.
struct MemberChange {
    joined: Vec<Name>,
    left: Vec<Name>,
    members_before: usize,
}

/// Returns the event for a change of members, or `None` without a change. Refused if a user who joins or leaves has
/// rights that the actor lacks.
fn change_members(state: &State, intent: &Intent, name: &Name, change: MemberChange) -> Result<Option<Event>, Refusal> {
    let MemberChange { joined, left, members_before } = change;
    check_range(Word::CHANGED_MEMBERS, (joined.len() + left.len()) as u64, 0, MAX_MEMBER_CHANGES as u64)?;
    check_range(Word::MEMBERS, (members_before + joined.len() - left.len()) as u64, 0, MAX_GROUP_MEMBERS as u64)?;

    for user in joined.iter().chain(&left) {
        let account = state.accounts.users.get(user).ok_or_else(|| Refusal::NoSuchUser { user: user.clone() })?;
        check_within_own(state, &intent.actor, &rights_of(state, user, account))?;
    }
    for user in &joined {
        let groups = state.accounts.user_groups.of_user(user).count();
        check_range(Word::GROUPS_OF_USER, groups as u64 + 1, 0, MAX_GROUPS_PER_USER as u64)?;
    }

    let has_changes = !joined.is_empty() || !left.is_empty();
    Ok(has_changes.then(|| Event::UserGroupMembers { name: name.clone(), joined, left }))
}

/// What a command would do to a group.
enum GroupChange<'a> {
    Update { roles: &'a Set<Name>, events: &'a [Event] },
    Deletion,
}

/// Refuses a change of a group that leaves nobody who may manage users.
fn check_managed(state: &State, name: &Name, change: GroupChange<'_>) -> Result<(), Refusal> {
    let mut after = state.clone();
    match change {
        // A group without roles grants nothing, so clearing the roles simulates the deletion without visiting members.
        GroupChange::Deletion => after.accounts.user_groups.put_roles(name, &Set::new()),
        GroupChange::Update { roles, events } => {
            put_roles(&mut after, name, roles);
            events.iter().for_each(|event| crate::domain::evolve(&mut after, event));
        }
    }
    super::check_managed(&after, || {
        state.accounts.user_groups.get(name).and_then(|group| group.members.get_min()).cloned().unwrap_or_default()
    })
}

pub(in crate::domain) fn put_roles(state: &mut State, name: &Name, roles: &Set<Name>) {
    let members: Vec<Name> =
        state.accounts.user_groups.get(name).into_iter().flat_map(|group| group.members.clone()).collect();
    license::recount(state, &members, |state| {
        state.accounts.user_groups.put_roles(name, roles);
    });
}

pub(in crate::domain) fn members_moved(state: &mut State, name: &Name, joined: &[Name], left: &[Name]) {
    assert!(state.accounts.user_groups.get(name).is_some(), "a group whose members change was put before");
    let users = [joined, left].concat();
    license::recount(state, &users, |state| {
        joined.iter().for_each(|user| state.accounts.user_groups.join(name, user));
        left.iter().for_each(|user| state.accounts.user_groups.leave(name, user));
    });
    seat::memberships_changed(state, &users);
}

pub(in crate::domain) fn deleted(state: &mut State, name: &Name) {
    let group = state.accounts.user_groups.get(name).expect("a deleted group was put before");
    let members: Vec<Name> = group.members.iter().cloned().collect();
    license::recount(state, &members, |state| state.accounts.user_groups.remove(name));
    state.accounts.oidc.links.remove(name);
    seat::memberships_changed(state, &members);
}
