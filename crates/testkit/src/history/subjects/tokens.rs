//! Logins and API tokens.

use quartermaster_core::domain::account::user::{TokenKind, UserCommand};
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::name::Name;

use super::accounts;
use crate::history::Who;
use crate::history::author::{Action, Author, HOUR_MS, MINUTE_MS};
use crate::world::DAY_MS;

pub(super) const ACTIONS: &[(usize, Action)] = &[
    (10, create),
    (3, |a| accounts::administer(a, UserCommand::RevokeToken { id: token(a) })),
    (5, |a| a.ask(Who::System, Command::User(UserCommand::RecordTokenUse { ids: a.several(1..4, || token(a)) }))),
    (3, accounts::change_password),
    (2, create_twice),
    (1, use_until_expiry),
];

pub(super) fn prepare(a: &mut Author) {
    for (user, kind) in [("ann", TokenKind::Api), ("bob", TokenKind::Session), ("cid", TokenKind::Api)] {
        a.send(Who::Admin, creation(a, user.into(), kind, 20 * DAY_MS));
    }
}

pub(super) fn creation(a: &Author, user: Name, kind: TokenKind, ttl_ms: u64) -> Command {
    Command::User(UserCommand::CreateToken { user, hash: a.secret(), kind, label: a.name(&["", "ci"]), ttl_ms })
}

fn token(a: &Author) -> u64 {
    a.existing(a.state().accounts.tokens.by_id().keys()).copied().unwrap_or(99)
}

fn create(a: &mut Author) {
    let user = accounts::user(a);
    let who = if a.chance(50) { accounts::sender(a, &user) } else { Who::Admin };
    let ttl_ms = a.pick(&[MINUTE_MS, HOUR_MS, DAY_MS, 2 * DAY_MS, 31 * DAY_MS]);
    let kinds =
        [TokenKind::Session, TokenKind::Api, TokenKind::Api, TokenKind::Restricted, TokenKind::Renewing { ttl_ms }];
    a.ask(who, creation(a, user, a.pick(&kinds), ttl_ms));
}

/// Repeats a request whose response was lost.
fn create_twice(a: &mut Author) {
    a.send_keyed(Who::Admin, creation(a, accounts::user(a), TokenKind::Api, DAY_MS));
    a.wait(a.number(0..MINUTE_MS));
    a.retry();
}

/// Lets a long-lived token expire while it is in use.
fn use_until_expiry(a: &mut Author) {
    a.send(Who::Admin, creation(a, "admin".into(), TokenKind::Api, 31 * DAY_MS));
    a.wait(30 * DAY_MS);

    let ids = a.state().accounts.tokens.by_id().keys().copied().collect();
    a.send(Who::System, Command::User(UserCommand::RecordTokenUse { ids }));
    a.wait_days(2);
}
