//! Restricted tokens. Such a token cannot create other credentials, so its holder loses access when it expires or is
//! revoked.

use super::user::{Credential, Token, UserCommand};
use crate::domain::cluster::node::TicketCommand;
use crate::domain::command::{Command, Intent};
use crate::domain::refusal::Refusal;
use crate::domain::state::State;

/// Returns the token of a credential, if it is a restricted one.
#[must_use]
pub fn restricted_token(state: &State, credential: Credential) -> Option<&Token> {
    let Credential::Token { id, .. } = credential else { return None };
    state.accounts.tokens.get(id).filter(|token| token.kind.is_restricted())
}

/// Returns true if a command creates a credential.
///
/// Creating a user counts, because it sets a password. Taking a seat does not, because a seat token cannot create
/// credentials either, and expires with the seat.
fn creates_credential(state: &State, command: &Command) -> bool {
    if let Command::Conditional(conditional) = command {
        return creates_credential(state, &conditional.command);
    }
    if let Command::User(UserCommand::Oidc(command)) = command {
        return command.grants_access(state);
    }
    matches!(
        command,
        Command::User(
            UserCommand::CreateToken { .. } | UserCommand::ChangePassword { .. } | UserCommand::CreateUser { .. }
        ) | Command::Ticket(TicketCommand::Create(_) | TicketCommand::CreateStandby(_))
    )
}

pub(super) fn check(state: &State, intent: &Intent) -> Result<(), Refusal> {
    let is_refused =
        creates_credential(state, &intent.command) && restricted_token(state, intent.actor.credential).is_some();
    if is_refused { Err(Refusal::RestrictedToken) } else { Ok(()) }
}
