//! Password checks and token creation, shared by all dialects that have a login.

use quartermaster_core::domain::account::user::{Actor, Token, TokenKind, UserCommand};
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::engine::record::Outcome;
use quartermaster_core::domain::event::Event;
use quartermaster_core::domain::fair_use;
use quartermaster_core::domain::name::Name;
use quartermaster_replica::{Consistency, Reply, Unavailable};

use super::error::ApiError;
use super::request::Head;
use super::{Context, idempotency_key, submit};
use crate::auth::{Caller, Credentials, token};

/// A request for a token.
pub struct TokenRequest {
    /// The token's owner.
    pub user: Name,
    /// Whether this is a login token, an API token or another kind.
    pub kind: TokenKind,
    /// A description chosen by the owner.
    pub label: Name,
    /// The token's lifetime in milliseconds.
    pub ttl_ms: u64,
}

/// Checks a password against the latest state. Returns the caller and the lifetime of a login token in milliseconds.
///
/// # Errors
/// Fails if the password is wrong, or this node cannot check it.
pub async fn check_password(
    cx: &Context,
    head: &Head,
    user: String,
    password: String,
) -> Result<(Caller, u64), ApiError> {
    let state = cx.replica.view(Consistency::Linearizable, head.deadline).await?.state;
    let caller = cx.access.authenticate(&Credentials::Password { user, password }, &state, head.peer).await?;
    fair_use::check_journal(&state, &caller.actor.user)?;
    Ok((caller, state.settings.session_ms))
}

/// Creates a token, and returns its secret and its metadata. Only the secret's hash is stored, so a retry with the same
/// idempotency key cannot return the original secret. Instead, the state machine gives the existing token the retry's
/// new secret.
///
/// # Errors
/// Fails if the command is refused, or this node cannot serve it.
pub async fn make_token(
    cx: &Context,
    head: &Head,
    actor: Actor,
    request: &TokenRequest,
) -> Result<(String, Token), ApiError> {
    let (token, hash) = token::fresh_before_step(cx.replica.pending_step_ms())?;
    // This text takes the place of the request's body, which may contain a password, in recognizing a retry.
    let scope = format!("token {} {:?} {} {}", request.user, request.kind, request.label, request.ttl_ms);
    let key = idempotency_key(head, scope.as_bytes())?;

    let command = Command::User(UserCommand::CreateToken {
        user: request.user.clone(),
        hash,
        kind: request.kind,
        label: request.label.clone(),
        ttl_ms: request.ttl_ms,
    });
    let reply = submit(cx, head, &actor, key.as_ref(), &command).await?;

    let created = created_token(&reply).filter(|created| created.hash == hash);
    // A dry run stores nothing, so its token would not work.
    let token = if head.dry_run { String::new() } else { token };
    let created =
        created.ok_or_else(|| Unavailable::ResultLost("cannot replace the original request's token".to_owned()))?;
    Ok((token, created))
}

pub(super) fn created_token(reply: &Reply) -> Option<Token> {
    let Outcome::Done(events) = &reply.outcome else { return None };
    events.iter().find_map(|event| if let Event::TokenPut { token } = event { Some(token.clone()) } else { None })
}
