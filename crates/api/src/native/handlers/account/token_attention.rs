//! Attention items about API tokens that are in use and expire soon.

use quartermaster_core::domain::account::token_use::expiring;
use quartermaster_core::domain::account::user::{Right, Token};
use quartermaster_core::domain::state::State;
use quartermaster_presentation::credentials::LOGIN_LABEL;
use quartermaster_presentation::health::{ItemBuilder as _, item, kinds, option};
use quartermaster_types::duration::{self, DAY_MS};

use crate::auth::Caller;
use crate::native::handlers::attention::Scope;
use crate::native::schema::{AttentionItem, Remedy, Severity, Topic};

/// Names the first of the tokens that the caller may list, and counts the others.
pub(in crate::native) fn items(state: &State, caller: Option<&Caller>, scope: &Scope<'_>) -> Vec<AttentionItem> {
    let mut items = Vec::new();
    let mut other_expiries = Vec::new();
    for token in expiring(state) {
        let is_visible = caller.is_some_and(|caller| caller.may(Right::ManageUsers) || token.user == caller.actor.user);
        // A filter must not reveal who owns a hidden token.
        let is_wanted = scope.includes_all()
            || (is_visible && (scope.includes(&token.user) || scope.includes(&token.id.to_string())));
        if is_wanted && is_visible && items.len() < scope.per_kind {
            items.push(token_item(state, token));
        } else if is_wanted {
            other_expiries.push(token.expires);
        }
    }

    let others = other_expiries.len();
    if let Some(soonest) = other_expiries.into_iter().min() {
        let text =
            format!("{}API tokens in use that expire soon: {others}", if items.is_empty() { "" } else { "more " });
        let step = "a user with the `manage_users` permission can list them, and replace each with `token create`";
        let summary = item(Severity::Warn, Topic::Token, kinds::TOKEN_EXPIRING, text).next(step, "token list");
        items.push(match (scope.is_overview, items.is_empty()) {
            // If no token is named, this item is the only sign of the problem, so it needs a row of its own.
            (true, true) => summary,
            (true, false) => summary.summarizes(others),
            // With the deadline, `status --check` has the same result for a viewer as for an administrator.
            (false, _) => summary.summarizes(others).due(soonest.into()),
        });
    }
    items
}

fn token_item(state: &State, token: &Token) -> AttentionItem {
    let Token { id, user, label, .. } = token;
    let label = if label.is_empty() { String::new() } else { format!(" ({label})") };
    let time_left = duration::rough(token.expires.seconds().saturating_sub(state.now.seconds()));
    let text = format!("token {id}{label} of {user} is in use and expires in {time_left} ({})", token.expires);
    let (step, command) = if &*token.label == LOGIN_LABEL {
        let step = format!("sign in again on the machine that uses it; if this warning stays, run `token revoke {id}`");
        (step, "login".to_owned())
    } else {
        (format!("create a new token and switch the clients to it, then run `token revoke {id}`"), create_like(token))
    };
    item(Severity::Warn, Topic::Token, kinds::TOKEN_EXPIRING, text)
        .next(&step, &command)
        .about(&id.to_string())
        .due(token.expires.into())
        .offer(Remedy::CreateToken, user)
}

/// Returns the command that creates a token with the same owner, restriction, label and lifetime.
fn create_like(token: &Token) -> String {
    let mut command = format!("token create {}", option("--of", &token.user));
    if token.kind.is_restricted() {
        command += " --restricted";
    }
    if !token.label.is_empty() {
        command += &format!(" {}", option("--label", &token.label));
    }
    let days = token.expires.0.saturating_sub(token.created.0) / DAY_MS;
    format!("{command} --ttl {days}d --out FILE")
}
