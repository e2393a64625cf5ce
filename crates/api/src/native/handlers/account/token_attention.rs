//! Attention items about API tokens that are in use and expire soon.

use quartermaster_core::domain::account::token_use::expiring;
use quartermaster_core::domain::account::user::{Right, Token};
use quartermaster_core::domain::state::State;
use quartermaster_presentation::health::{Advice as _, item};
use quartermaster_types::duration;

use crate::auth::Caller;
use crate::native::schema::{AttentionItem, Remedy, Severity, Topic};

const KIND: &str = "token_expiring";

/// Names at most `max_named` of the tokens that the caller may list, and counts the others.
pub(in crate::native) fn items(state: &State, caller: &Caller, max_named: usize) -> Vec<AttentionItem> {
    let is_visible = |token: &&Token| caller.may(Right::ManageUsers) || token.user == caller.actor.user;
    let mut items: Vec<_> =
        expiring(state).filter(is_visible).take(max_named).map(|one| token_item(state, one)).collect();

    let others = expiring(state).count() - items.len();
    if others > 0 {
        let text =
            format!("{}API tokens in use that expire soon: {others}", if items.is_empty() { "" } else { "more " });
        let step = "a user with the `manage_users` permission can list and replace them";
        let summary = item(Severity::Warn, Topic::Token, KIND, text).next(step, "token list");
        // If no token is named, this item is the only sign of the problem, so it needs a row of its own.
        items.push(if items.is_empty() { summary } else { summary.summarizes(others) });
    }
    items
}

fn token_item(state: &State, token: &Token) -> AttentionItem {
    let Token { id, user, label, .. } = token;
    let label = if label.is_empty() { String::new() } else { format!(" ({label})") };
    let time_left = duration::rough(token.expires.seconds().saturating_sub(state.now.seconds()));
    let text = format!("token {id}{label} of {user} is in use and expires in {time_left}");
    item(Severity::Warn, Topic::Token, KIND, text)
        .next("switch its clients to a new token, then revoke this one", &format!("token revoke {id}"))
        .about(&id.to_string())
        .due(token.expires.into())
        .offer(Remedy::CreateToken, user)
}
