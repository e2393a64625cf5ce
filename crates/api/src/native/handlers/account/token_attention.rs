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
        replacement(state, token)
    };
    (text, Advice::new(&step, &command).offer(Remedy::CreateToken, user))
}

/// Returns the step and the command that replace a token with one of the same owner, restriction and label.
///
/// The new token of a program renews. Any other keeps its lifetime, and so does one that was given less than the default.
fn replacement(state: &State, token: &Token) -> (String, String) {
    let Token { id, user, label, kind, .. } = token;
    let lifetime_ms = token.end().0.saturating_sub(token.created.0);
    let renews = kind.is_restricted() && super::is_program(state, user) && lifetime_ms >= super::DEFAULT_TOKEN_TTL_MS;

    let mut command = format!("token create {}", option("--of", user));
    if !kind.is_restricted() {
        command += " --unrestricted";
    }
    if !label.is_empty() {
        command += &format!(" {}", option("--label", label));
    }
    if !renews {
        command += &format!(" --ttl {}d", lifetime_ms / DAY_MS);
    }

    let next_time = if renews {
        ". Once is enough, because the new one lasts for as long as it is used"
    } else if kind.is_restricted() && state.accounts.oidc.person(user).is_none() {
        ". For a program, add --renewing, so that once is enough"
    } else {
        ""
    };
    let step = format!("create a new token and switch the clients to it, then run `token revoke {id}`{next_time}");
    (step, command + " --out FILE")
}
