//! The steps for roles, users and user groups.

use std::collections::BTreeMap;

use quartermaster_client::types::{NewUser, NewUserGroup, RoleRights, UserChanges};
use quartermaster_client::{Request, Secret};
use quartermaster_core::domain::account::user_group::{MAX_GROUP_MEMBERS, MAX_USER_GROUPS};
use quartermaster_core::domain::account::{MAX_ROLES, MAX_ROLES_PER_USER, MAX_USERS};
use quartermaster_core::domain::name::check_new_name;
use quartermaster_core::domain::state::NEWEST_RULES;

use super::file::{Fault, Objects, User, UserGroup, all, fault, get};
use super::plan::{Goal, refused};
use super::step::{Action, Kind, Step};
use super::values::Names;
use crate::role::right;

/// The passwords of the users that are to be created.
pub(super) type Passwords = BTreeMap<String, Secret>;

impl Goal<'_> {
    /// Whether there is such an object at the end.
    fn keeps<T>(self, kind: Kind, (wanted, found): (&Objects<T>, &Objects<T>), name: &str) -> bool {
        get(wanted, name).is_some() || (get(found, name).is_some() && !self.prune.contains(&kind))
    }

    pub(super) fn keeps_user(self, name: &str) -> bool {
        name == self.found.caller || self.keeps(Kind::Users, (&self.wanted.users, &self.found.config.users), name)
    }

    pub(super) fn keeps_group(self, name: &str) -> bool {
        self.keeps(Kind::UserGroups, (&self.wanted.user_groups, &self.found.config.user_groups), name)
    }

    fn keeps_role(self, name: &str) -> bool {
        self.found.builtin_roles.contains(name)
            || self.keeps(Kind::Roles, (&self.wanted.roles, &self.found.config.roles), name)
    }
}

/// The steps before those of pools and seats, and those after them: deletions, and the caller's own account, which may
/// lose the rights that the other steps need.
pub(super) fn steps(goal: Goal<'_>, passwords: &Passwords) -> Result<(Vec<Step>, Vec<Step>), Fault> {
    check_counts(goal)?;
    check(goal)?;
    let (wanted, found) = (goal.wanted, &goal.found.config);
    let put = |is_new: bool, request: Request| {
        if is_new && !goal.found.etags.is_empty() { request.if_absent() } else { request }
    };
    let (mut first, mut own) = (Vec::new(), Vec::new());
    for (name, role) in all(&wanted.roles) {
        let before = get(&found.roles, name);
        first.extend(Step::towards((Kind::Roles, name), (before, role), || {
            put(before.is_none(), Request::put_role(name, &RoleRights::new(&role.rights)))
        }));
    }
    for (name, user) in all(&wanted.users) {
        let steps = user_steps(name, (get(&found.users, name), user), passwords.get(name));
        if *name == goal.found.caller { &mut own } else { &mut first }.extend(steps.into_iter().flatten());
    }
    for (name, group) in all(&wanted.user_groups) {
        let before = get(&found.user_groups, name);
        first.extend(Step::towards((Kind::UserGroups, name), (before, group), || {
            // The request replaces the whole group, so fields that the file omits are sent with their current values.
            let current = before.cloned().unwrap_or_default();
            let whole = NewUserGroup {
                roles: Vec::from_iter(group.roles.clone().or(current.roles).unwrap_or_default()),
                members: Vec::from_iter(group.members.clone().or(current.members).unwrap_or_default()),
            };
            put(before.is_none(), Request::put_user_group(name, &whole))
        }));
    }
    let delete = |kind, name: &str, request: fn(&str) -> Request| Step::new(Action::Delete, kind, name, request(name));
    // Groups go first: deleting a member would change their versions.
    let groups = all(&found.user_groups).filter(|(name, _)| !goal.keeps_group(name));
    let users = all(&found.users).filter(|(name, _)| !goal.keeps_user(name));
    let roles = all(&found.roles).filter(|(name, _)| !goal.keeps_role(name));
    let last = groups.map(|(name, _)| delete(Kind::UserGroups, name, Request::delete_user_group));
    let last = last.chain(users.map(|(name, _)| delete(Kind::Users, name, Request::delete_user))).chain(own);
    Ok((first, last.chain(roles.map(|(name, _)| delete(Kind::Roles, name, Request::delete_role))).collect()))
}

fn user_steps(name: &str, (found, wanted): (Option<&User>, &User), password: Option<&Secret>) -> [Option<Step>; 2] {
    let roles = wanted.roles.clone().map(Vec::from_iter);
    // In the file, an empty string removes the restriction. In the API, null does.
    let slave = wanted.slave.clone().filter(|slave| !slave.is_empty());
    let source = wanted.source.clone().filter(|source| !source.is_empty());
    let created = User { disabled: Some(false), ..wanted.clone() };
    let create = found.is_none().then(|| {
        let user = NewUser {
            roles: roles.clone().unwrap_or_default(),
            slave: slave.clone(),
            source: source.clone(),
            ..NewUser::new(name, password.map_or("", Secret::expose))
        };
        let shown = User { disabled: None, slave: slave.clone(), source: source.clone(), ..wanted.clone() };
        Step::towards((Kind::Users, name), (None, &shown), || Request::create_user(&user))
    });
    let change = Step::towards((Kind::Users, name), (found.or(Some(&created)), wanted), || {
        // Older nodes reject `source`, so it is only sent when it changes.
        let changes_source = wanted.source.is_some() && found.is_some_and(|found| found.source != wanted.source);
        let changes = UserChanges {
            roles,
            disabled: wanted.disabled,
            slave: wanted.slave.is_some().then_some(slave),
            source: changes_source.then_some(source),
        };
        Request::edit_user(name, &changes)
    });
    [create.flatten(), change]
}

/// What is pruned counts, too, because it is deleted last.
fn check_counts(goal: Goal<'_>) -> Result<(), Fault> {
    fn count<T>(wanted: &Objects<T>, found: &Objects<T>) -> usize {
        all(found).count() + all(wanted).filter(|(name, _)| get(found, name).is_none()).count()
    }
    let (wanted, found) = (goal.wanted, &goal.found.config);
    for (key, what, count, limit) in [
        (
            "roles",
            "roles, with the built-in ones",
            count(&wanted.roles, &found.roles) + goal.found.builtin_roles.len(),
            MAX_ROLES,
        ),
        ("users", "users", count(&wanted.users, &found.users), MAX_USERS),
        ("user_groups", "user groups", count(&wanted.user_groups, &found.user_groups), MAX_USER_GROUPS),
    ] {
        if count > limit {
            return Err(fault(&[key], format!("there would be more than {limit} {what}")));
        }
    }
    match all(&wanted.user_groups)
        .find(|(_, group)| group.members.as_ref().is_some_and(|all| all.len() > MAX_GROUP_MEMBERS))
    {
        Some((name, _)) => {
            Err(fault(&["user_groups", name, "members"], format!("more than {MAX_GROUP_MEMBERS} members")))
        }
        None => Ok(()),
    }
}

fn check(goal: Goal<'_>) -> Result<(), Fault> {
    let (wanted, found) = (goal.wanted, &goal.found.config);
    for (name, role) in all(&wanted.roles) {
        if goal.found.builtin_roles.contains(name) {
            return Err(fault(&["roles", name], format!("role {name} is built in, and cannot be changed")));
        }
        check_name("roles", "role", name, get(&found.roles, name))?;
        for one in &role.rights {
            right(one).map_err(|what| fault(&["roles", name, "rights", one], format!("{one}: {what}")))?;
        }
    }
    for (name, user) in all(&wanted.users) {
        if let Some(source) = user.source.as_ref().filter(|source| !source.is_empty()) {
            check_new_name(NEWEST_RULES, "source", source).map_err(refused(&["users", name, "source"]))?;
        }
    }
    let users = all(&wanted.users).chain(all(&found.users)).filter(|(name, _)| goal.keeps_user(name));
    for (name, _) in users {
        check_name("users", "user", name, get(&found.users, name))?;
        let roles = [&wanted.users, &found.users].into_iter().find_map(|users| get(users, name)?.roles.as_ref());
        check_roles(goal, ["users", name], roles)?;
    }
    let groups = all(&wanted.user_groups).chain(all(&found.user_groups)).filter(|(name, _)| goal.keeps_group(name));
    for (name, _) in groups {
        check_name("user_groups", "user group", name, get(&found.user_groups, name))?;
        let roles =
            [&wanted.user_groups, &found.user_groups].into_iter().find_map(|all| get(all, name)?.roles.as_ref());
        check_roles(goal, ["user_groups", name], roles)?;
    }
    for (name, UserGroup { members, .. }) in all(&wanted.user_groups) {
        if let Some(member) = members.iter().flatten().find(|member| !goal.keeps_user(member)) {
            return Err(fault(&["user_groups", name, "members", member], format!("there would be no user {member}")));
        }
    }
    Ok(())
}

/// Checks the name of an object, if that is new.
pub(super) fn check_name<T>(key: &str, what: &str, name: &str, found: Option<&T>) -> Result<(), Fault> {
    if found.is_some() { Ok(()) } else { check_new_name(NEWEST_RULES, what, name).map_err(refused(&[key, name])) }
}

fn check_roles(goal: Goal<'_>, [key, name]: [&str; 2], roles: Option<&Names>) -> Result<(), Fault> {
    if roles.is_some_and(|roles| roles.len() > MAX_ROLES_PER_USER) {
        return Err(fault(&[key, name, "roles"], format!("more than {MAX_ROLES_PER_USER} roles")));
    }
    match roles.into_iter().flatten().find(|role| !goal.keeps_role(role)) {
        Some(role) => {
            Err(fault(&[key, name, "roles", role], format!("there would be no role {role}, which {name} has")))
        }
        None => Ok(()),
    }
}
