//! Plans the changes to roles, users and user groups.
//!
//! A field that is `None` in the file stays unchanged.
//!
//! Besides its request, each step here has an `Effect`, which says whether it grants or revokes permissions, and a
//! `command`. The command is never sent. The `order` module runs it on a copy of the accounts, to find an order in
//! which the caller keeps the permissions for the remaining steps.

use std::collections::BTreeMap;

use quartermaster_client::types::{NewUser, NewUserGroup, RoleRights, UserChanges};
use quartermaster_client::{Request, Secret};
use quartermaster_core::domain::account::user::UserCommand;
use quartermaster_core::domain::account::user_group::{MAX_GROUP_MEMBERS, MAX_USER_GROUPS};
use quartermaster_core::domain::account::{MAX_ROLES, MAX_ROLES_PER_USER, MAX_USERS};
use quartermaster_core::domain::name::check_new_name;
use quartermaster_core::domain::state::NEWEST_RULES;
use quartermaster_core::domain::stored::words::Word;
use quartermaster_presentation::health::with_name;

use super::file::{Fault, Objects, User, UserGroup, all, fault, get};
use super::order::{AccountStep, Effect, names, rights};
use super::plan::{Goal, refused};
use super::step::{Action, Kind, Step};
use super::values::Names;
use crate::account::role::right;
use crate::account::user_group::members_between;

/// The passwords of the users to create.
pub(super) type Passwords = BTreeMap<String, Secret>;

impl Goal<'_> {
    /// Returns true if the object exists after the plan has run.
    fn keeps<T>(self, kind: Kind, wanted: &Objects<T>, current: &Objects<T>, name: &str) -> bool {
        get(wanted, name).is_some() || (get(current, name).is_some() && !self.prune.contains(&kind))
    }

    /// Returns true if the user exists after the plan has run. The caller is never pruned, and neither are the people
    /// whose accounts come from an OpenID Connect provider.
    pub(super) fn keeps_user(self, name: &str) -> bool {
        name == self.current.caller
            || self.current.people.contains_key(name)
            || self.keeps(Kind::Users, &self.wanted.users, &self.current.config.users, name)
    }

    pub(super) fn keeps_group(self, name: &str) -> bool {
        self.keeps(Kind::UserGroups, &self.wanted.user_groups, &self.current.config.user_groups, name)
    }

    fn keeps_role(self, name: &str) -> bool {
        self.current.builtin_roles.contains_key(name)
            || self.keeps(Kind::Roles, &self.wanted.roles, &self.current.config.roles, name)
    }
}

/// Makes the request that creates an object fail if somebody else has created it since it was read.
fn guard_creation(is_new: bool, request: Request) -> Request {
    if is_new { request.if_absent() } else { request }
}

/// Returns the steps for roles, users and user groups, which `order` then sorts.
pub(super) fn steps(goal: Goal<'_>, passwords: &Passwords) -> Result<Vec<AccountStep>, Fault> {
    check_counts(goal)?;
    check(goal)?;

    let wanted = goal.wanted;
    let current = &goal.current.config;
    let mut steps = Vec::new();
    for (name, role) in all(&wanted.roles) {
        let before = get(&current.roles, name);
        let request = || guard_creation(before.is_none(), Request::put_role(name, &RoleRights::new(&role.rights)));
        if let Some(step) = Step::towards(Kind::Roles, name, before, role, request) {
            let change = compare(before.map(|role| &role.rights), Some(&role.rights));
            let command = UserCommand::PutRole { name: name.as_str().into(), rights: rights(&role.rights) };
            steps.push(AccountStep { step, command, effect: Effect::new(change.adds, change.removes) });
        }
    }

    for (name, user) in all(&wanted.users) {
        let before = get(&current.users, name);
        // Trust rules have a step of their own.
        let user = &User { trust: None, intended_trust: None, ..user.clone() };
        if before.is_none() {
            steps.extend(create_user(name, user, passwords.get(name)));
        }

        // A user is always created enabled, so even a new one may need an edit.
        let before = before.cloned().unwrap_or_else(|| User { disabled: Some(false), ..user.clone() });
        // A `web-*` that was stored before patterns existed is made to differ from the file, so that it is rewritten.
        let slave = before.slave.as_ref().map(|slave| goal.current.slave_in_plan(Kind::Users, name, slave));
        steps.extend(edit_user(name, &User { slave, ..before }, user));
    }

    for (name, group) in all(&wanted.user_groups) {
        steps.extend(group_steps(goal, name, &UserGroup { links: None, ..group.clone() }));
    }
    super::oidc::add_steps(goal, &mut steps)?;
    add_deletions(goal, &mut steps);
    Ok(steps)
}

/// Appends the steps that delete the pruned user groups, users and roles.
fn add_deletions(goal: Goal<'_>, steps: &mut Vec<AccountStep>) {
    let current = &goal.current.config;
    let mut delete = |kind, name: &str, request: fn(&str) -> Request, command| {
        let step = Step::new(Action::Delete, kind, name, request(name));
        steps.push(AccountStep { step, command, effect: Effect::Deletes });
    };

    for (name, _) in all(&current.user_groups).filter(|(name, _)| !goal.keeps_group(name)) {
        let command = UserCommand::DeleteUserGroup { name: name.as_str().into() };
        delete(Kind::UserGroups, name, Request::delete_user_group, command);
    }
    for (name, _) in all(&current.users).filter(|(name, _)| !goal.keeps_user(name)) {
        delete(Kind::Users, name, Request::delete_user, UserCommand::DeleteUser { name: name.as_str().into() });
    }
    for (name, _) in all(&current.roles).filter(|(name, _)| !goal.keeps_role(name)) {
        delete(Kind::Roles, name, Request::delete_role, UserCommand::DeleteRole { name: name.as_str().into() });
    }
}

/// Whether a change adds names to a list, and whether it removes any.
struct ListChange {
    adds: bool,
    removes: bool,
}

/// Compares two versions of a list. `None` for `after` leaves the list unchanged.
fn compare(before: Option<&Names>, after: Option<&Names>) -> ListChange {
    match (before, after) {
        (_, None) => ListChange { adds: false, removes: false },
        (None, Some(_)) => ListChange { adds: true, removes: false },
        (Some(before), Some(after)) => ListChange { adds: !after.is_subset(before), removes: !before.is_subset(after) },
    }
}

/// In the file, an empty string removes a restriction. In the API, null does.
fn restriction(written: Option<&String>) -> Option<String> {
    written.filter(|name| !name.is_empty()).cloned()
}

fn create_user(name: &str, wanted: &User, password: Option<&Secret>) -> Option<AccountStep> {
    let roles = wanted.roles.clone().unwrap_or_default();
    let slave = restriction(wanted.slave.as_ref());
    let source = restriction(wanted.source.as_ref());
    let command = UserCommand::CreateUser {
        name: name.into(),
        // The command is only simulated, so any text will do as the password's hash.
        password: "-".into(),
        roles: names(&roles),
        slave: slave.as_deref().map(Into::into),
        source: None,
    };

    let shown = User { disabled: None, slave: slave.clone(), source: source.clone(), ..wanted.clone() };
    let user = NewUser {
        roles: Vec::from_iter(roles),
        slave,
        source,
        ..NewUser::new(name, password.map_or("", Secret::expose))
    };
    let step = Step::towards(Kind::Users, name, None, &shown, || Request::create_user(&user))?;
    Some(AccountStep { step, command, effect: Effect::Grants })
}

fn edit_user(name: &str, before: &User, wanted: &User) -> Option<AccountStep> {
    let slave = wanted.slave.is_some().then(|| restriction(wanted.slave.as_ref()));
    let step = Step::towards(Kind::Users, name, Some(before), wanted, || {
        let changes_source = wanted.source.is_some() && before.source != wanted.source;
        let changes = UserChanges {
            roles: wanted.roles.clone().map(Vec::from_iter),
            disabled: wanted.disabled,
            slave: slave.clone(),
            source: changes_source.then(|| restriction(wanted.source.as_ref())),
        };
        Request::edit_user(name, &changes)
    })?;

    let command = UserCommand::EditUser {
        name: name.into(),
        roles: wanted.roles.as_ref().map(names),
        disabled: wanted.disabled,
        slave: slave.map(|slave| slave.map(Into::into)),
        source: None,
    };
    let role_change = compare(before.roles.as_ref(), wanted.roles.as_ref());
    let disables = wanted.disabled == Some(true) && before.disabled != Some(true);
    Some(AccountStep { step, command, effect: Effect::new(role_change.adds, role_change.removes || disables) })
}

/// Returns the states through which a group passes on its way from the `old` members to `wanted`, which is the last, and
/// also sets the roles.
fn group_stages(old: &Names, wanted: &UserGroup) -> Vec<UserGroup> {
    let between = members_between(old, wanted.members.as_ref().unwrap_or(old));
    let stages = between.into_iter().map(|members| UserGroup { roles: None, members: Some(members), links: None });
    stages.chain([wanted.clone()]).collect()
}

/// Returns the steps for one group. Steps are later sorted by `Effect`, so each gets at least the effect of the one
/// before it, which keeps them in order.
fn group_steps(goal: Goal<'_>, name: &str, wanted: &UserGroup) -> Vec<AccountStep> {
    let mut before = get(&goal.current.config.user_groups, name).cloned();
    let old_members = before.as_ref().and_then(|group| group.members.clone()).unwrap_or_default();

    let mut effect = Effect::Grants;
    let mut steps = Vec::new();
    for stage in group_stages(&old_members, wanted) {
        let previous = before.clone().unwrap_or_default();
        let role_change = compare(previous.roles.as_ref(), stage.roles.as_ref());
        let member_change = compare(previous.members.as_ref(), stage.members.as_ref());
        let grants = role_change.adds || member_change.adds;
        let revokes = role_change.removes || member_change.removes;
        effect = effect.max(Effect::new(grants, revokes));

        // The request replaces the whole group, so it carries the current values of the fields that do not change.
        let roles = stage.roles.clone().or(previous.roles).unwrap_or_default();
        let members = stage.members.clone().or(previous.members).unwrap_or_default();
        let step = Step::towards(Kind::UserGroups, name, before.as_ref(), &stage, || {
            let whole = NewUserGroup { roles: Vec::from_iter(roles.clone()), members: Vec::from_iter(members.clone()) };
            guard_creation(before.is_none(), Request::put_user_group(name, &whole))
        });

        let command = UserCommand::PutUserGroup { name: name.into(), roles: names(&roles), members: names(&members) };
        steps.extend(step.map(|step| AccountStep { step, command, effect }));
        before = Some(UserGroup { roles: Some(roles), members: Some(members), links: None });
    }
    steps
}

/// Checks the maximum numbers of roles, users, groups and members. Pruned objects count too, because they are deleted
/// last.
fn check_counts(goal: Goal<'_>) -> Result<(), Fault> {
    fn count<T>(wanted: &Objects<T>, current: &Objects<T>) -> usize {
        all(current).count() + all(wanted).filter(|(name, _)| get(current, name).is_none()).count()
    }

    let wanted = goal.wanted;
    let current = &goal.current.config;
    for (key, noun, count, limit) in [
        (
            "roles",
            "roles, including the built-in ones",
            count(&wanted.roles, &current.roles) + goal.current.builtin_roles.len(),
            MAX_ROLES,
        ),
        ("users", "users", count(&wanted.users, &current.users), MAX_USERS),
        ("user_groups", "user groups", count(&wanted.user_groups, &current.user_groups), MAX_USER_GROUPS),
    ] {
        if count > limit {
            return Err(fault(&[key], format!("there would be more than {limit} {noun}")));
        }
    }

    for (name, group) in all(&wanted.user_groups) {
        if group.members.as_ref().is_some_and(|members| members.len() > MAX_GROUP_MEMBERS) {
            return Err(fault(&["user_groups", name, "members"], format!("more than {MAX_GROUP_MEMBERS} members")));
        }
    }
    Ok(())
}

/// Checks that names are valid, and that every role and member that is referred to exists after the plan has run.
fn check(goal: Goal<'_>) -> Result<(), Fault> {
    let wanted = goal.wanted;
    let current = &goal.current.config;

    for (name, role) in all(&wanted.roles) {
        if goal.current.builtin_roles.contains_key(name) {
            return Err(fault(&["roles", name], format!("built-in role {name} cannot be changed")));
        }
        check_name("roles", Word::ROLE, name, get(&current.roles, name))?;
        for permission in &role.rights {
            right(permission)
                .map_err(|message| fault(&["roles", name, "rights", permission], format!("{permission}: {message}")))?;
        }
    }

    for (name, user) in all(&wanted.users) {
        // The user may have left since the file was written. An automatic run of `config apply` must not undo that.
        if user.disabled == Some(false) && get(&current.users, name).is_some_and(|now| now.disabled == Some(true)) {
            let enable = with_name("user edit", name, "--enable");
            let message = format!("user {name} is disabled: remove `disabled = false`, or run quartermaster {enable}");
            return Err(fault(&["users", name, "disabled"], message));
        }
        if let Some(source) = user.source.as_ref().filter(|source| !source.is_empty()) {
            check_new_name(NEWEST_RULES, Word::SOURCE, source).map_err(refused(&["users", name, "source"]))?;
        }
    }

    // Users and groups that the file omits are checked too, because their roles may be pruned.
    let users = all(&wanted.users).chain(all(&current.users)).filter(|(name, _)| goal.keeps_user(name));
    for (name, _) in users {
        check_name("users", Word::USER, name, get(&current.users, name))?;
        // The roles in the file apply if it lists any, and the current ones otherwise.
        let roles = [&wanted.users, &current.users].into_iter().find_map(|users| get(users, name)?.roles.as_ref());
        check_roles(goal, ["users", name], roles)?;
    }
    let groups = all(&wanted.user_groups).chain(all(&current.user_groups)).filter(|(name, _)| goal.keeps_group(name));
    for (name, _) in groups {
        check_name("user_groups", Word::USER_GROUP, name, get(&current.user_groups, name))?;
        let roles = [&wanted.user_groups, &current.user_groups]
            .into_iter()
            .find_map(|groups| get(groups, name)?.roles.as_ref());
        check_roles(goal, ["user_groups", name], roles)?;
    }

    for (name, UserGroup { members, .. }) in all(&wanted.user_groups) {
        if let Some(member) = members.iter().flatten().find(|member| !goal.keeps_user(member)) {
            return Err(fault(
                &["user_groups", name, "members", member],
                format!("user {member} would not exist after applying the file"),
            ));
        }
    }
    Ok(())
}

/// Checks the name of an object if the object is new.
pub(super) fn check_name<T>(key: &str, noun: Word, name: &str, current: Option<&T>) -> Result<(), Fault> {
    if current.is_some() { Ok(()) } else { check_new_name(NEWEST_RULES, noun, name).map_err(refused(&[key, name])) }
}

fn check_roles(goal: Goal<'_>, [key, name]: [&str; 2], roles: Option<&Names>) -> Result<(), Fault> {
    if roles.is_some_and(|roles| roles.len() > MAX_ROLES_PER_USER) {
        return Err(fault(&[key, name, "roles"], format!("more than {MAX_ROLES_PER_USER} roles")));
    }
    match roles.into_iter().flatten().find(|role| !goal.keeps_role(role)) {
        Some(role) => Err(fault(
            &[key, name, "roles", role],
            format!("{name} has the role {role}, which would not exist after applying the file"),
        )),
        None => Ok(()),
    }
}
