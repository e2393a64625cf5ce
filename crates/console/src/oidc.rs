//! Signs people in through an OpenID Connect provider. The state of an attempt is in a cookie, so any node can finish it.
//!
//! `start` generates a secret, saves it in the cookie, and redirects the browser to the provider. The provider sends
//! the browser back to `callback`, with a `state` parameter that identifies the attempt. `callback` rebuilds the
//! attempt from the cookie, verifies the response, and sets the session cookie.

use std::sync::Arc;
use std::time::Duration;

use hyper::StatusCode;
use quartermaster_api::auth::oidc::{Attempt, CALLBACK_PATH, OidcError, Provider};
use quartermaster_api::auth::token;
use quartermaster_api::oidc_login::SignInError;
use quartermaster_api::request::{Head, split_query};
use quartermaster_api::response::Response;
use quartermaster_api::{Context, oidc_login};
use tokio::time::Instant;

use super::api::Problem;
use super::session::{Cookie, SESSION};
use super::url::Url;
use super::view::{Block, Link, Page, Section, bare_page};

/// Maximum time that a person has to sign in at the provider, in seconds.
const MAX_ATTEMPT_S: u32 = 600;
/// Maximum length of the URL to return to, so that the cookie stays within the 4 KiB that browsers accept.
const MAX_NEXT_BYTES: usize = 1_000;
/// Timeout for creating the login. The provider may have used up the request's own time.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(10);

/// Returns a link for each provider. A form would not work, because the page's policy keeps forms from redirecting to
/// other sites. The links lead to the host of the redirect URI, since the cookie must be set there.
pub(super) fn links(cx: &Context, head: &Head) -> Vec<Link> {
    let link = |provider: &Arc<Provider>| {
        let name = &provider.settings.name;
        let redirect = provider.settings.redirect(&cx.own_url());
        let start =
            Url { path: format!("{}/ui/oidc/start", redirect.trim_end_matches(CALLBACK_PATH)), pairs: Vec::new() };
        Link::new(format!("Sign in with {name}"), start.with("provider", name).with("next", Url::of(head)))
    };
    cx.oidc.for_people().map(link).collect()
}

fn attempt<'a>(cx: &'a Context, provider: &str, secret: &'a str) -> Option<Attempt<'a>> {
    let provider = cx.oidc.for_people().find(|known| known.settings.name == provider)?;
    Some(Attempt { provider, secret, redirect: provider.settings.redirect(&cx.own_url()) })
}

/// Returns the name of the cookie for the attempt with this `state` parameter. It holds the provider, the secret and the
/// destination. Each attempt has its own, so that several tabs can sign in at the same time.
fn cookie_name(state: &str) -> String {
    format!("qm-oidc-{}", state.chars().filter(char::is_ascii_alphanumeric).take(12).collect::<String>())
}

fn is_plain_http(attempt: &Attempt<'_>) -> bool {
    attempt.redirect.starts_with("http://")
}

/// Returns the URL if it is a page of this console, and the start page otherwise.
fn destination(next: Option<&str>) -> &str {
    let is_ours = |next: &&str| next.starts_with("/ui/") && next.bytes().all(|byte| byte.is_ascii_graphic());
    next.filter(is_ours).filter(|next| next.len() <= MAX_NEXT_BYTES).unwrap_or("/ui/")
}

fn redirect(location: &str) -> Response {
    Response::empty(StatusCode::SEE_OTHER).with("location", location)
}

/// Sends the browser to the provider.
pub(super) async fn start(cx: &Context, head: &Head) -> Result<Response, Problem> {
    let (secret, _) = token::fresh().map_err(|error| Problem::of(head, error))?;
    let name = head.param("provider").unwrap_or_default();
    let attempt = attempt(cx, name, &secret).ok_or_else(Problem::no_page)?;

    // The cookie's value is encoded like a query string.
    let saved =
        Url::page("").with("provider", name).with("secret", &secret).with("next", destination(head.param("next")));
    let cookie = Cookie(&cookie_name(&attempt.state())).set(is_plain_http(&attempt), &saved.query());

    Ok(match attempt.start().await {
        Ok(location) => redirect(&location).with("set-cookie", &format!("{cookie}; Max-Age={MAX_ATTEMPT_S}")),
        Err(error) => failure_page(cx, head, error.into()),
    })
}

/// Handles the browser's return from the provider.
pub(super) async fn callback(cx: &Context, head: &Head) -> Response {
    let name = cookie_name(head.param("state").unwrap_or_default());
    let cookie = Cookie(&name);
    let saved = Url { pairs: cookie.get(head).and_then(split_query).unwrap_or_default(), ..Url::page("") };

    let attempt = attempt(cx, saved.param("provider"), saved.param("secret"));
    let Some(attempt) = attempt.filter(|attempt| !attempt.secret.is_empty()) else {
        let message = "this sign-in was already finished, has expired, or was started in another browser";
        return failure_page(cx, head, OidcError::Rejected(message.to_owned()).into());
    };

    let response = match sign_in(cx, head, &attempt).await {
        Ok(token) => redirect(destination(Some(saved.param("next"))))
            .with("set-cookie", &SESSION.set(is_plain_http(&attempt), &token)),
        Err(error) => failure_page(cx, head, error),
    };
    response.with("set-cookie", &cookie.clear(is_plain_http(&attempt)))
}

/// Verifies the provider's response, and returns a new session token.
async fn sign_in(cx: &Context, head: &Head, attempt: &Attempt<'_>) -> Result<String, SignInError> {
    let person = attempt.finish(&head.query).await?;
    let head = Head { deadline: Instant::now() + LOGIN_TIMEOUT, ..head.clone() };
    Ok(oidc_login::person(cx, &head, attempt.provider, &person).await?.0)
}

fn failure_page(cx: &Context, head: &Head, error: SignInError) -> Response {
    error.record(cx, head);
    let problem = match error {
        SignInError::Rejected { message, .. } => Problem::new(StatusCode::FORBIDDEN, message),
        SignInError::Unavailable { provider, .. } => Problem::new(
            StatusCode::SERVICE_UNAVAILABLE,
            format!("provider {provider} is unavailable; the node's log has the cause, and passwords still work"),
        ),
        SignInError::Api(error) => Problem::of(head, error),
    };
    let back = Block::Links(vec![Link::new("Back to sign-in", Url::page(""))]);
    bare_page(&Page::form("", "Sign-in failed").problem(problem).section(Section::new("").block(back)))
}
