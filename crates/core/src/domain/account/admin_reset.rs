//! The way back for an administrator who is lost: disabled, deleted, without its role, or without its password.

use super::user::User;
use super::{check_not_system, check_password};
use crate::domain::cluster::ADMIN_ROLE;
use crate::domain::event::Event;
use crate::domain::name::{Hash, Name, Set, check_name};
use crate::domain::refusal::Refusal;
use crate::domain::state::State;

/// Most requests that a cluster carries out. It remembers each forever, and each takes a restart and the operator's key.
const MAX_ADMIN_RESETS: usize = 10_000;

/// Gives the account a new password and all rights, and ends its tokens: nobody else gets in with what was left of it.
/// No limit on the number of accounts or roles applies, because nobody could make room.
pub(super) fn reset(state: &State, request: &Hash, name: &Name, password: &Name) -> Result<Vec<Event>, Refusal> {
    check_name("user", name)?;
    check_not_system(name)?;
    check_password(password)?;
    if state.accounts.admin_resets.contains(request) {
        return Err(Refusal::AdminResetUsed);
    }
    if state.accounts.admin_resets.len() >= MAX_ADMIN_RESETS {
        return Err(Refusal::TooMany { what: "resets of administrators".into(), limit: MAX_ADMIN_RESETS as u64 });
    }
    let before = state.accounts.users.get(name);
    let roles = before.map_or_else(Set::new, |before| before.roles.clone()).update(ADMIN_ROLE.into());
    let user = User {
        password: password.clone(),
        password_version: before.map_or(1, |before| before.password_version + 1),
        roles,
        disabled: false,
        slave: None,
        created: before.map_or(state.now, |before| before.created),
    };
    let mut events = vec![Event::AdminReset { request: *request }, Event::UserPut { name: name.clone(), user }];
    let ids: Vec<u64> = state.accounts.tokens.of_user(name).map(|token| token.id).collect();
    if !ids.is_empty() {
        events.push(Event::TokensEnded { ids });
    }
    Ok(events)
}
