//! Ensures that somebody can still manage the whole cluster while every identity provider is down (since rules version 9).
//!
//! That takes a *local administrator*: an enabled user who has all rights, and does not sign in through a provider. A
//! command that might remove the last one is tried on a copy of the state, and is refused if it does. An account with
//! trust rules is assumed to belong to machines.

use super::oidc::{OidcCommand, OidcRefusal};
use super::right::has_right;
use super::user::{Credential, NO_PASSWORD, Right, TokenKind, UserCommand};
use crate::domain::command::{CommandKind, Intent};
use crate::domain::event::Event;
use crate::domain::evolve;
use crate::domain::name::Name;
use crate::domain::refusal::Refusal;
use crate::domain::state::State;

/// Returns the enabled users who have all rights and are not people from a provider.
fn local_administrators(state: &State) -> impl Iterator<Item = &Name> {
    let has_all_rights = |name: &&Name| Right::ALL.iter().rev().all(|right| has_right(state, name, *right));
    state.accounts.users.keys().filter(|name| state.accounts.oidc.person(name).is_none()).filter(has_all_rights)
}

/// Returns true if an account has no password, or has trust rules, in which case probably nobody knows its password.
fn is_for_machines(state: &State, name: &Name) -> bool {
    state.accounts.users[name].password == NO_PASSWORD || state.accounts.oidc.trust.contains_key(name)
}

/// Returns true if the actor has shown that they know their password.
fn used_password(state: &State, intent: &Intent) -> bool {
    match intent.actor.credential {
        Credential::Password { .. } => true,
        Credential::Token { id, .. } => {
            state.accounts.tokens.get(id).is_some_and(|token| token.kind == TokenKind::Session)
        }
        Credential::System | Credential::IdToken => false,
    }
}

/// Refuses the events of any account command if they would remove the last local administrator.
pub(super) fn check(state: &State, intent: &Intent, command: &UserCommand, events: &[Event]) -> Result<(), Refusal> {
    // These commands take no right and no password away, so they skip the check. It scans all users, which would be
    // too slow for frequent commands such as sign-ins.
    let is_harmless = matches!(command, UserCommand::Oidc(OidcCommand::SignIn(_)) | UserCommand::RecordTokenUse { .. })
        || matches!(
            command.spec().kind,
            CommandKind::CreateToken
                | CommandKind::RevokeToken
                | CommandKind::LockOut
                | CommandKind::SetTrust
                | CommandKind::CreateUser
        );
    if is_harmless {
        return Ok(());
    }

    let mut after = state.clone();
    events.iter().for_each(|event| evolve(&mut after, event));

    // Choose the administrator to name in a refusal, preferably a human. If there was none, there is none to lose.
    let human = local_administrators(state).find(|name| !is_for_machines(state, name));
    let Some(protected) = human.or_else(|| local_administrators(state).next()) else { return Ok(()) };

    // If there was a human administrator, one with a known password must remain: a human, or the actor if they signed
    // in with their password. Otherwise, any local administrator is enough.
    let has_known_password =
        |name: &Name| !is_for_machines(&after, name) || (*name == intent.actor.user && used_password(state, intent));
    if local_administrators(&after).any(|name| human.is_none() || has_known_password(name)) {
        return Ok(());
    }
    Err(OidcRefusal::LastFullAdministrator { user: protected.clone() }.into())
}
