//! Sets a password, and decides about the API tokens that the old one may have created.

use quartermaster_core::domain::account::user::{Credential, Right, Token, UserCommand};
use quartermaster_core::domain::command::Command;
use quartermaster_core::domain::name::Name;
use quartermaster_types::quantity::counted;
use serde_json::json;

use super::{check_password, ended_seats, require_self_or};
use crate::native::handlers::{Call, Result, done};
use crate::native::{errors, schema};
use crate::response::Response;
use crate::submit::decide;

/// Maximum number of tokens that a message names.
const MAX_NAMED: usize = 20;

pub(in crate::native) async fn set(call: &mut Call) -> Result {
    let name = Name::from(call.path_param(0));
    require_self_or(call, &name, Right::ManageUsers)?;
    let (request, _) = call.json::<schema::NewPassword>().await?;
    check_password(&request.password.0)?;
    let password = call.cx.access.hash(request.password.0).await?;
    let command = |ends_tokens| {
        Command::User(UserCommand::ChangePassword { name: name.clone(), password: password.clone(), ends_tokens })
    };

    let (view, actor) = (call.view(), &call.caller().actor);
    let is_undecided = request.end_tokens.is_none();
    if is_undecided {
        let is_sender = |token: &Token| matches!(actor.credential, Credential::Token { id, .. } if id == token.id);
        let tokens = view.state.accounts.tokens.of_user(&name);
        let others: Vec<&Token> = tokens.filter(|token| token.kind.is_api() && !is_sender(token)).collect();
        // A request that would be refused anyway goes on, so that the journal records the attempt.
        if !others.is_empty() && decide(view, actor, command(false)).is_ok() {
            return Ok(undecided(&name, &others));
        }
    }

    // Without a choice there was no token, so only one that the old password has created since then can end.
    let ends_tokens = request.end_tokens.unwrap_or(is_undecided);
    // A fixed text stands in for the body when retries are compared, so that no fast hash of the password is stored.
    let text = if request.end_tokens == Some(true) { "password and tokens" } else { "password" };
    let reply = call.submit(command(ends_tokens), text.as_bytes()).await?;
    Ok(ended_seats::warn(done(), &reply.outcome))
}

fn undecided(user: &str, tokens: &[&Token]) -> Response {
    let mut names: Vec<String> = tokens.iter().take(MAX_NAMED).map(|token| super::token_name(token)).collect();
    if tokens.len() > MAX_NAMED {
        names.push(format!("and {} more", tokens.len() - MAX_NAMED));
    }

    let count = counted(tokens.len() as u64, "API token");
    let message = format!("{user} has {count} that a new password does not end by itself: {}", names.join(", "));
    let numbers = json!({"user": user, "tokens": Vec::from_iter(tokens.iter().map(|token| token.id))});
    let hint =
        "set `end_tokens` to true if the old password may be known to others, or to false to keep programs running";
    errors::conflict(schema::NewPassword::UNDECIDED, message, numbers, hint)
}
