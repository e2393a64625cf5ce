//! Passwords in forms: one-time passwords for other users, and checks of the user's own.

use quartermaster_api::auth::AuthError;
use quartermaster_api::auth::password::ONE_TIME;
use quartermaster_api::error::ApiError;
use quartermaster_api::login::check_password;
use quartermaster_core::domain::account::MAX_TOKENS_PER_USER;
use quartermaster_types::api::{Page, Token, TokenKind};

use super::draft::{KEY, was_processed};
use super::field::REPEATED;
use super::{Values, edits};
use crate::api::{Problem, Result};
use crate::url::Url;
use crate::view::{Choice, Control, Input};
use crate::visit::Visit;

/// The field for the new password.
pub(super) const NEW: &str = "password";
pub(super) const END_TOKENS: &str = "end_tokens";
/// The old password, when users set their own.
const OLD: &str = "_old_password";

const KEPT_BY_OWNER: &str = "The programs that use them keep running.";
const KEPT_AFTER_RESET: &str = "They keep working, but the jobs that hold the user's seats are stopped.";

/// Returns true if the form's subject is the user who is signed in.
pub(super) fn is_own(visit: &Visit) -> bool {
    visit.param("name") == visit.identity.username
}

/// Generates a password if none was entered. Submitting the form twice yields the same one.
pub(super) fn generate(visit: &Visit, values: &mut Values) -> Option<String> {
    if !values.get(NEW).is_empty() || values.get(KEY).is_empty() {
        return None;
    }

    // `seal` hashes its arguments with the session's secret. The prefix makes the sign-in form ask for a new password.
    let password = format!("{ONE_TIME}{}", visit.seal(&[ONE_TIME, values.get(KEY)]));
    values.set(NEW, &password);
    values.set(REPEATED, &password);
    Some(password)
}

/// Completes a form for a dry run.
pub(super) fn fill_in_any(values: &mut Values) {
    let any = uuid::Uuid::new_v4().to_string();
    values.set(NEW, &any);
    values.set(REPEATED, any);
    values.set(END_TOKENS, "false");
}

pub(super) fn old_input() -> Input {
    let old = Input::new(OLD, "Old password", Control::Line("password"));
    Input { autocomplete: "current-password", is_required: true, ..old }
}

/// Checks the old password, unless this very form has replaced it, as after a double click. The API then changes nothing.
pub(super) async fn check_old(visit: &Visit, values: &Values) -> Result<()> {
    if was_processed(visit, values.get(KEY)).await {
        return Ok(());
    }

    let result = check_own(visit, values.get(OLD), "the old password is incorrect").await;
    if was_processed(visit, values.get(KEY)).await { Ok(()) } else { result }
}

/// Checks the user's own password, so that an unattended browser is not enough to take over the account. A wrong
/// password counts as a failed login.
pub(super) async fn check_own(visit: &Visit, typed: &str, if_wrong: &str) -> Result<()> {
    let api = &visit.api;
    match check_password(&api.cx, &api.head, visit.identity.username.clone(), typed.to_owned()).await {
        Ok(_) => Ok(()),
        Err(ApiError::AuthError(AuthError::Wrong)) => Err(Problem::bad_input(if_wrong)),
        Err(error) => Err(Problem::of(&api.head, error)),
    }
}

/// Returns the choices for the API tokens of the form's user, or `None` if there are none.
pub(super) async fn token_choices(visit: &Visit) -> Option<Vec<Choice>> {
    let url = Url::api("tokens").with("user", visit.param("name")).with("limit", MAX_TOKENS_PER_USER);
    let tokens = visit.api.get::<Page<Token>>(url).await.ok()?.items.into_iter();
    let valid =
        tokens.filter(|token| token.kind == TokenKind::Api && token.expires.is_none_or(|end| end > visit.clock.now));
    let names: Vec<String> =
        valid.map(|token| if token.label.is_empty() { format!("token {}", token.id) } else { token.label }).collect();
    if names.is_empty() {
        return None;
    }

    let names = edits::abbreviated_list(&names);
    Some(vec![
        Choice::new("true", &format!("Revoke {names}"), "If the old password may be known to others."),
        Choice::new("false", "Keep them", if is_own(visit) { KEPT_BY_OWNER } else { KEPT_AFTER_RESET }),
    ])
}
