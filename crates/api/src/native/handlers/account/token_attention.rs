//! Findings about API tokens that are in use and expire soon, or have just expired.

use quartermaster_core::domain::account::token_use::{LOGIN_LABEL, expiring};
use quartermaster_core::domain::account::user::{Right, Token};
use quartermaster_core::domain::state::State;
use quartermaster_presentation::health::{Advice, Fact, Finding, Visibility, kinds, option};
use quartermaster_types::duration::{self, DAY_MS};

use crate::auth::Caller;
use crate::native::schema::{Remedy, Topic};

/// Returns a warning for each token, the first to expire first. Those that the caller may not list are only counted.
pub(in crate::native) fn findings<'a>(
    state: &'a State,
    caller: Option<&'a Caller>,
) -> impl Iterator<Item = Finding<'a>> {
    expiring(state).map(move |token| {
        let kind = if token.end() > state.now { kinds::TOKEN_EXPIRING } else { kinds::TOKEN_EXPIRED };
        let warning = Fact::new(kind, Topic::Token).due(token.end());
        let is_visible = caller.is_some_and(|caller| caller.may(Right::ManageUsers) || token.user == caller.actor.user);
        let warning = if is_visible {
            warning.about(&token.id.to_string()).also_about(&token.user)
        } else {
            // It has no names, or a filter would reveal who owns it.
            Fact { visibility: Visibility::Never, ..warning }
        };
        warning.worded(move || words(state, token))
    })
}

fn words(state: &State, token: &Token) -> (String, Advice) {
    let Token { id, user, .. } = token;
    let (name, end) = (super::token_name(token), token.end());
    let text = if end > state.now {
        let time_left = duration::rough(end.seconds().saturating_sub(state.now.seconds()));
        format!("token {name} of {user} is in use and expires in {time_left} ({end})")
    } else {
        format!("token {name} of {user} was in use when it expired ({end}), so its program is locked out")
    };
    let (step, command) = if &*token.label == LOGIN_LABEL {
        let step = format!("sign in again on the machine that uses it; if this warning stays, run `token revoke {id}`");
        (step, "login".to_owned())
    } else {
        (format!("create a new token and switch the clients to it, then run `token revoke {id}`"), create_like(token))
    };
    (text, Advice::new(&step, &command).offer(Remedy::CreateToken, user))
}

/// Returns the command that creates a token with the same owner, restriction, label and lifetime.
fn create_like(token: &Token) -> String {
    let mut command = format!("token create {}", option("--of", &token.user));
    if !token.kind.is_restricted() {
        command += " --unrestricted";
    }
    if !token.label.is_empty() {
        command += &format!(" {}", option("--label", &token.label));
    }
    let days = token.end().0.saturating_sub(token.created.0) / DAY_MS;
    format!("{command} --ttl {days}d --out FILE")
}
