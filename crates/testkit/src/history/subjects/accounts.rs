//! Users, roles, user groups, lockouts and account licenses.

use quartermaster_core::domain::account::user::{NO_PASSWORD, Right, UserCommand};
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::fair_use::repeats::MAX_REPEATS;
use quartermaster_core::domain::license::Term;
use quartermaster_core::domain::name::{Name, Set};

use super::{licenses, pools, sources};
use crate::history::author::{Action, Author};
use crate::history::jobs::people;
use crate::history::{USERS, Who};
use crate::world::DAY_MS;

pub(super) const GROUPS: &[&str] = &["team", "crew"];

pub(super) const ACTIONS: &[(usize, Action)] = &[
    (8, create_user),
    (10, edit_user),
    (5, change_password),
    (3, |a| administer(a, UserCommand::DeleteUser { name: user(a) })),
    (4, put_role),
    (2, |a| administer(a, UserCommand::DeleteRole { name: a.name(&["mine", "mine", "viewer"]) })),
    (5, |a| administer(a, UserCommand::PutUserGroup { name: a.new_name(GROUPS), roles: roles(a), members: users(a) })),
    (4, |a| administer(a, UserCommand::EditUserGroup { name: a.name(GROUPS), add: users(a), remove: users(a) })),
    (2, |a| administer(a, UserCommand::DeleteUserGroup { name: a.name(GROUPS) })),
    (4, lock_out),
    (2, |a| administer(a, UserCommand::UnlockUser { name: user(a) })),
    (2, reset_admin),
    (2, install_license),
    (1, be_refused_all_day),
];

pub(super) fn prepare(a: &mut Author) {
    let members = ["ann", "bob"].into_iter().map(Name::from).collect();
    a.send(Who::Admin, Command::User(UserCommand::PutUserGroup { name: "team".into(), roles: Set::new(), members }));
}

/// Returns a user. It is rarely the administrator, without whom most later commands would be refused.
pub(super) fn user(a: &Author) -> Name {
    let others = a.state().accounts.users.keys().filter(|name| name.as_str() != "admin");
    a.existing(others).cloned().unwrap_or_else(|| a.name(&["admin", "nobody"]))
}

/// Returns a sender who uses the password of an account, or sometimes one of its tokens.
pub(super) fn sender(a: &Author, user: &Name) -> Who {
    if a.chance(35)
        && let Some(token) = a.existing(a.state().accounts.tokens.of_user(user))
    {
        return Who::Token(token.id);
    }
    USERS.iter().position(|name| user == name).map_or(Who::Admin, Who::User)
}

pub(super) fn administer(a: &mut Author, command: UserCommand) {
    a.administer(Command::User(command));
}

fn users(a: &Author) -> Set<Name> {
    a.several(0..3, || user(a))
}

fn roles(a: &Author) -> Set<Name> {
    a.several(0..4, || a.name(&["admin", "viewer", "reporter", "reporter", "seat_holder", "seat_holder", "mine"]))
}

fn create_user(a: &mut Author) {
    let command = UserCommand::CreateUser {
        name: if a.chance(20) { a.name(&["in\u{200b}visible", "a:b"]) } else { a.new_name(&USERS) },
        password: a.name(&["$p", "$p", NO_PASSWORD]),
        roles: roles(a),
        slave: a.maybe(20, || pools::member(a)),
        source: a.maybe(15, || a.name(sources::SOURCES)),
    };
    administer(a, command);
}

fn edit_user(a: &mut Author) {
    let command = UserCommand::EditUser {
        name: user(a),
        roles: a.maybe(30, || roles(a)),
        disabled: a.maybe(60, || a.chance(40)),
        slave: a.maybe(20, || a.maybe(60, || pools::member(a))),
        source: a.maybe(15, || a.maybe(60, || a.name(sources::SOURCES))),
    };
    administer(a, command);
}

pub(super) fn change_password(a: &mut Author) {
    let name = user(a);
    let who = if a.chance(60) { sender(a, &name) } else { Who::Admin };
    let command = UserCommand::ChangePassword { name, password: a.name(&["$p", "$q"]), ends_tokens: a.chance(25) };
    a.ask(who, Command::User(command));
}

fn put_role(a: &mut Author) {
    let rights = a.several(0..5, || a.pick(&Right::ALL));
    administer(a, UserCommand::PutRole { name: a.new_name(&["mine"]), rights });
}

fn lock_out(a: &mut Author) {
    let command =
        UserCommand::LockOut { user: user(a), address: a.name(&["::1", "10.0.0.7"]), for_ms: a.number(1..DAY_MS) };
    a.ask(Who::System, Command::User(command));
}

fn reset_admin(a: &mut Author) {
    let command = UserCommand::ResetAdmin { request: [a.number(0..4) as u8; 32], name: user(a), password: "$r".into() };
    a.ask(Who::System, Command::User(command));
}

fn install_license(a: &mut Author) {
    let mut license = people(&format!("people {}", a.number(0..3)), a.number(0..7));
    for term in &mut license.terms {
        if let Term::Accounts(grant) = term {
            grant.soft_seats = a.number(0..2);
            grant.hard_expiration = a.chance(30);
            grant.hard_delete = a.chance(50);
        }
    }
    licenses::install(a, licenses::dated(a, license));
}

/// Repeats a refused request until its records are only counted.
fn be_refused_all_day(a: &mut Author) {
    // This scene is long, so a history has it at most once.
    if a.intent_count() > MAX_REPEATS as usize {
        return;
    }

    for _ in 0..MAX_REPEATS + 2 {
        a.send(Who::User(0), Command::DeletePool { pool: "db".into() });
    }
    a.wait_days(1);
}
