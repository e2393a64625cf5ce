//! Logins for every dialect that has them: checks passwords and creates tokens.

use quartermaster_core::domain::account::user::{Actor, Token, TokenKind, UserCommand};
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::event::Event;
use quartermaster_core::domain::fair_use;
use quartermaster_core::domain::name::Name;
use quartermaster_core::domain::record::Outcome;
use quartermaster_core::domain::state::State;
use quartermaster_replica::{Consistency, Reply, Unavailable};

use super::error::ApiError;
use super::request::Head;
use super::{Context, idempotency_key, submit};
use crate::auth::{AuthError, Caller, Credentials, token};

/// A request for a token.
pub struct TokenRequest {
    /// The user that it is for.
    pub user: Name,
    /// Its kind, such as the token of a login or one that a program keeps.
    pub kind: TokenKind,
    /// Its owner's name for it.
    pub label: Name,
    /// How long it is valid, in milliseconds.
    pub ttl_ms: u64,
}

/// Checks a password against this node's state. If it is wrong there, but was changed since, checks it against the
/// newest state of the cluster. Returns the caller, and how long a login's token is valid, in milliseconds.
///
/// # Errors
/// When the password is wrong, or this node cannot check it.
pub async fn check_password(
    cx: &Context,
    head: &Head,
    user: String,
    password: String,
) -> Result<(Caller, u64), ApiError> {
    let here = cx.replica.view(Consistency::Stale, head.deadline).await?;
    let version = |state: &State| state.accounts.users.get(user.as_str()).map(|user| user.password_version);
    let known = version(&here.state);
    let credentials = Credentials::Password { user: user.clone(), password };
    let caller = match cx.access.authenticate(&credentials, &here.state, head.peer).await {
        Err(AuthError::Wrong) => {
            let fresh = cx.replica.view(Consistency::Linearizable, head.deadline).await?;
            if version(&fresh.state) == known {
                return Err(AuthError::Wrong.into());
            }
            cx.access.authenticate(&credentials, &fresh.state, head.peer).await?
        }
        other => other?,
    };
    fair_use::check_journal(&here.state, &caller.actor.user)?;
    Ok((caller, here.state.settings.session_ms))
}

/// Creates a token. A repeated request cannot get the first token again, because only its hash is stored. Instead,
/// `decide` rotates the token, so that the new one is valid.
///
/// # Errors
/// When a rule refuses it, or this node cannot handle it.
pub async fn make_token(
    cx: &Context,
    head: &Head,
    actor: Actor,
    request: &TokenRequest,
) -> Result<(String, Token), ApiError> {
    let (token, hash) = token::fresh_before_step(cx.replica.pending_step_ms())?;
    let scope = format!("token {} {:?} {} {}", request.user, request.kind, request.label, request.ttl_ms);
    let key = idempotency_key(head, scope.as_bytes())?;
    let command = |hash| {
        let (user, label) = (request.user.clone(), request.label.clone());
        Command::User(UserCommand::CreateToken { user, hash, kind: request.kind, label, ttl_ms: request.ttl_ms })
    };
    let answer = submit(cx, head, &actor, key.as_ref(), &command(hash)).await?;
    let made = made_token(&answer).filter(|made| made.hash == hash);
    // a preview creates no valid token
    let token = if head.dry_run { String::new() } else { token };
    let made = made.ok_or_else(|| Unavailable::NotServing("the repeated token could not be rotated".to_owned()))?;
    Ok((token, made))
}

fn made_token(answer: &Reply) -> Option<Token> {
    let Outcome::Done(events) = &answer.outcome else { return None };
    events.iter().find_map(|event| if let Event::TokenPut { token } = event { Some(token.clone()) } else { None })
}
