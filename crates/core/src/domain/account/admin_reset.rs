//! Recovery of an administrator account after it was disabled, deleted or demoted, or its password was lost.
//!
//! An operator signs a reset request with the key of the cluster's CA, and a node verifies it before it sends this
//! command. The request's id is remembered, so that it works only once.

use super::oidc::{OidcEvent, people};
use super::user::User;
use super::{check_not_system, check_password};
use crate::codec::sha256::Hash;
use crate::domain::cluster::ADMIN_ROLE;
use crate::domain::event::Event;
use crate::domain::name::{Name, Set, check_name};
use crate::domain::refusal::Refusal;
use crate::domain::state::State;
use crate::domain::stored::words::Word;

/// Maximum number of resets in a cluster's lifetime. Each is remembered forever, and requires a restart and the
/// operator's key.
const MAX_ADMIN_RESETS: usize = 10_000;

/// Gives the account a new password and all rights, and revokes its tokens so that old credentials stop working. The
/// limits on accounts and roles do not apply, because there may be no administrator left to make room.
pub(super) fn reset(state: &State, request: &Hash, name: &Name, password: &Name) -> Result<Vec<Event>, Refusal> {
    check_name(Word::USER, name)?;
    check_not_system(name)?;
    check_password(password)?;
    if state.accounts.admin_resets.contains(request) {
        return Err(Refusal::AdminResetUsed);
    }
    if state.accounts.admin_resets.len() >= MAX_ADMIN_RESETS {
        return Err(Refusal::TooMany { what: Word::RESETS_OF_ADMINISTRATORS, limit: MAX_ADMIN_RESETS as u64 });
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

    // The account must stop belonging to a person from an identity provider, who could otherwise sign in as the new
    // administrator. The same applies to the jobs that its trust rules admit.
    if state.accounts.oidc.person(name).is_some() {
        events.extend(people::keep_ban(state, name).unwrap_or_default());
        events.push(OidcEvent::PersonSet { user: name.clone(), identity: None }.into());
    }
    if state.accounts.oidc.trust.contains_key(name) {
        events.push(OidcEvent::TrustSet { user: name.clone(), rules: Vec::new() }.into());
    }

    let ids: Vec<u64> = state.accounts.tokens.of_user(name).map(|token| token.id).collect();
    if !ids.is_empty() {
        events.push(Event::TokensEnded { ids });
    }
    Ok(events)
}
