//! Sign-in and sign-out, the session cookie, and protection against cross-site form submissions.
//!
//! The cookie normally holds a login token, which every node accepts. A *one-time password* is one that the console has
//! generated for another user. It is recognized by its prefix, and must be replaced when that user signs in.

use std::collections::VecDeque;
use std::time::Duration;

use hyper::header::{COOKIE, HOST, ORIGIN};
use hyper::http::uri::Authority;
use hyper::{Method, StatusCode};
use parking_lot::{Mutex, MutexGuard};
use quartermaster_api::Context;
use quartermaster_api::auth::password::ONE_TIME;
use quartermaster_api::auth::{Credentials, token};
use quartermaster_api::login::check_password;
use quartermaster_api::request::Head;
use quartermaster_api::response::Response;
use quartermaster_core::codec::sha256::{Hash, sha256};
use quartermaster_replica::Consistency;
use quartermaster_types::api::LoginAnswer;
use quartermaster_types::host;
use serde_json::json;
use tokio::time::Instant;

use super::api::{self, Api, Call, Problem, Result};
use super::forms::Values;
use super::oidc;
use super::url::Url;
use super::view::{Block, Control, Form, Input, Notice, Page, Section, Tone, bare_page};

/// The session cookie.
pub(super) const SESSION: Cookie = Cookie("qm");
/// The lifetime of a read-only session that only this node knows about.
const LOCAL_TIME: Duration = Duration::from_secs(600);
/// Maximum number of such sessions. A further one evicts the oldest.
const MAX_LOCAL_SESSIONS: usize = 1_000;

/// The parameter of a link that leads from a failed node to another.
pub(super) const SWITCHED: &str = "switched";

const USER: &str = "_user";
const PASSWORD: &str = "_password";
/// The idempotency key with which the sign-in form replaces a one-time password.
const REPLACEMENT_KEY: &str = "_replacement_key";
/// The two inputs for the password that replaces a one-time password.
const NEW_PASSWORD: [&str; 2] = ["_new_password", "_repeated"];

/// Read-only sessions. A normal session is a login token, but creating one is a write, so a node without a majority keeps
/// its own sessions here.
#[derive(Default)]
pub(super) struct Sessions(Mutex<VecDeque<LocalSession>>);

struct LocalSession {
    hash: Hash,
    credential: Credentials,
    ends: Instant,
}

impl Sessions {
    /// Returns the credentials for a request's cookie.
    pub(super) fn credential(&self, head: &Head) -> Option<Credentials> {
        let token = SESSION.get(head)?;
        let hash = sha256(&[token.as_bytes()]);
        let local =
            self.unexpired().iter().find(|session| session.hash == hash).map(|session| session.credential.clone());
        local.or_else(|| Some(Credentials::Token(token.to_owned())))
    }

    /// Locks the sessions, and removes those that have expired.
    fn unexpired(&self) -> MutexGuard<'_, VecDeque<LocalSession>> {
        let mut sessions = self.0.lock();
        let now = Instant::now();
        sessions.retain(|session| session.ends > now);
        sessions
    }

    /// Checks the sign-in form, and gives `api` the new credential. Returns the `Set-Cookie` header.
    pub(super) async fn sign_in(&self, api: &mut Api, values: &Values) -> Result<String> {
        if is_plain_http(&api.head) && !is_loopback(&api.head) {
            return Err(Problem::bad_input(
                "open the console with https://; plain HTTP works only on loopback addresses",
            ));
        }

        let user = values.get(USER);
        let mut password = values.get(PASSWORD);
        if password.starts_with(ONE_TIME) {
            password = replace_one_time(api, values).await?;
        }

        if api.has_majority() {
            let body = json!({"username": user, "password": password, "label": "console"});
            match api.write(&Call::new(Method::POST, Url::api("login"), body.to_string())).await {
                Ok(response) => {
                    let login: LoginAnswer = api::body(&response)?;
                    api.credential = Some(Credentials::Token(login.token.clone()));
                    return Ok(SESSION.set(is_plain_http(&api.head), &login.token));
                }
                // Check again: if the majority was lost during the write, fall back to a local session.
                Err(problem) if api.has_majority() => return Err(problem),
                Err(_majority_lost) => {}
            }
        }

        self.sign_in_locally(api, Credentials::Password { user: user.to_owned(), password: password.to_owned() }).await
    }

    /// Checks a password against this node's own state, and starts a read-only session.
    async fn sign_in_locally(&self, api: &mut Api, password: Credentials) -> Result<String> {
        let head = &api.head;
        let view = api.cx.replica.view(Consistency::Stale, head.deadline).await;
        let state = view.map_err(|error| Problem::of(head, error))?.state;
        let caller = api.cx.access.authenticate(&password, &state, head.peer).await;
        let credential = Credentials::Verified(caller.map_err(|error| Problem::of(head, error))?.actor);

        let (token, hash) = token::fresh().map_err(|error| Problem::of(head, error))?;
        let mut sessions = self.unexpired();
        sessions.truncate(MAX_LOCAL_SESSIONS - 1);
        sessions.push_front(LocalSession { hash, credential: credential.clone(), ends: Instant::now() + LOCAL_TIME });
        api.credential = Some(credential);
        Ok(SESSION.set(is_plain_http(head), &token))
    }

    /// Ends the session. The cookie is cleared even if the cluster cannot revoke the token.
    pub(super) async fn sign_out(&self, api: &Api) -> Response {
        let hash = SESSION.get(&api.head).map(|token| sha256(&[token.as_bytes()]));
        self.unexpired().retain(|session| Some(session.hash) != hash);

        let logout = Call::new(Method::POST, Url::api("logout"), "");
        let has_token = matches!(api.credential, Some(Credentials::Token(_)));
        // Revoking the token is a write, so it is only attempted with a majority.
        let token_remains_valid = has_token
            && (!api.has_majority() || api.write(&logout).await.is_err_and(|problem| problem.status.is_server_error()));

        let response = if token_remains_valid {
            let text = "You are signed out in this browser. The cluster could not revoke the session's token, but it will expire.";
            let notice = Notice::new(Tone::Warning, text).link("Sign in", Url::page(""));
            bare_page(&Page::new("", "Signed out").notice(notice))
        } else {
            Url::page("").redirect()
        };
        response.with("set-cookie", &SESSION.clear(is_plain_http(&api.head)))
    }
}

/// Replaces a one-time password with the new password from the form, and returns the new one.
async fn replace_one_time<'a>(api: &Api, values: &'a Values) -> Result<&'a str> {
    let user = values.get(USER);
    let old = values.get(PASSWORD);
    let [new, repeated] = NEW_PASSWORD.map(|name| values.get(name));
    let key = values.get(REPLACEMENT_KEY);

    // After a double click, the first request has already set the new password, so signing in with that decides.
    let was_replaced = async || api.has_processed(user, key).await;
    if was_replaced().await {
        return Ok(new);
    }
    let caller = match check_password(&api.cx, &api.head, user.to_owned(), old.to_owned()).await {
        Ok((caller, _)) => caller,
        Err(_) if was_replaced().await => return Ok(new),
        Err(error) => return Err(Problem::of(&api.head, error)),
    };

    if !values.has(NEW_PASSWORD[0]) {
        return Err(Problem::new(StatusCode::OK, "This is a one-time password. Enter it again, and choose a new one."));
    }
    if new.is_empty() || new.starts_with(ONE_TIME) {
        return Err(Problem::bad_input("choose a new password of your own"));
    }
    if new != repeated {
        return Err(Problem::bad_input("the new passwords do not match"));
    }

    // Whoever generated the one-time password has already decided about the user's tokens.
    let body = json!({"password": new, "end_tokens": false});
    let call = Call::new(Method::PUT, Url::api("users").join(user).join("password"), body.to_string());
    let call = Call { key: key.to_owned(), ..call };
    match (Api { credential: Some(Credentials::Verified(caller.actor)), ..api.clone() }).write(&call).await {
        Err(problem) if !was_replaced().await => Err(problem),
        _ => Ok(new),
    }
}

pub(super) fn is_sign_in(values: &Values) -> bool {
    values.has(USER)
}

/// Renders the sign-in form, carrying over the input of an interrupted form.
pub(super) fn sign_in_page(cx: &Context, head: &Head, carried: Values, problem: Option<Problem>) -> Response {
    form_page(cx, head, carried, problem, &Values::default())
}

/// Renders the sign-in form after a failure. For a one-time password, it also asks for a new one.
pub(super) fn refused_page(cx: &Context, head: &Head, sent: &Values, carried: Values, problem: Problem) -> Response {
    form_page(cx, head, carried, Some(problem), sent)
}

/// Renders the sign-in form. It keeps the name that was `sent`, but no password.
fn form_page(cx: &Context, head: &Head, carried: Values, problem: Option<Problem>, sent: &Values) -> Response {
    let mut page = Page::new("", "Sign in");
    page.status = problem.as_ref().map_or(StatusCode::UNAUTHORIZED, |problem| problem.status);
    page.notices.extend(problem.map(|problem| match problem.status {
        StatusCode::UNAUTHORIZED => Notice::new(Tone::Bad, "Invalid user name or password."),
        // The next step of a first sign-in is no error.
        StatusCode::OK => Notice::new(Tone::Info, problem.message),
        _ => problem.into(),
    }));
    if head.param(SWITCHED).is_some() {
        let reason = "Browsers keep a sign-in for one host name only. You then return to the same page.";
        page = page.notice(Notice::new(Tone::Info, "Sign in to continue on this node.").more(reason));
    }
    if !carried.is_empty() {
        page = page.notice(Notice::new(Tone::Info, "Your session has ended. Sign in to return to your form."));
    }

    let input = |name, label, kind, autocomplete| Input {
        is_required: true,
        autocomplete,
        ..Input::new(name, label, Control::Line(kind))
    };
    let mut inputs = vec![
        input(USER, "User name", "text", "username").value(sent.get(USER)),
        input(PASSWORD, "Password", "password", "current-password"),
    ];
    let mut hidden = carried.into_pairs();
    if sent.get(PASSWORD).starts_with(ONE_TIME) || sent.has(NEW_PASSWORD[0]) {
        hidden.push((REPLACEMENT_KEY.to_owned(), uuid::Uuid::new_v4().to_string()));
        let names = NEW_PASSWORD.into_iter().zip(["New password", "Confirm new password"]);
        inputs.extend(names.map(|(name, label)| input(name, label, "password", "new-password")));
    }

    let form = Form { hidden, ..Form::post(&Url::of(head), inputs, "Sign in") };
    let providers = Some(oidc::links(cx, head)).filter(|links| !links.is_empty()).map(Block::Links);
    bare_page(&page.section(Section::new("").blocks(providers).block(form)))
        .with("www-authenticate", "Cookie realm=\"quartermaster\"")
}

/// Rejects a form that another site submitted. Browsers indicate this in `Sec-Fetch-Site`, older ones only in `Origin`.
pub(super) fn check_origin(head: &Head, own_url: &str) -> Result<()> {
    let is_ours = match (head.header("sec-fetch-site"), head.header(ORIGIN)) {
        (Some(site), _) => site == "same-origin",
        (None, Some(origin)) => {
            let scheme = if is_plain_http(head) && is_loopback(head) { "http" } else { "https" };
            origin == own_url || head.header(HOST).is_some_and(|host| origin == format!("{scheme}://{host}"))
        }
        (None, None) => false,
    };
    if is_ours {
        return Ok(());
    }

    let is_http_origin = |host| head.header(ORIGIN).is_some_and(|origin| origin.strip_prefix("http://") == Some(host));
    let message = if head.header(HOST).is_some_and(is_http_origin) {
        "the console accepts forms from other machines only over HTTPS; enable TLS on the proxy and use https://"
    } else {
        "this form did not come from the console, so nothing was changed"
    };
    Err(Problem::new(StatusCode::FORBIDDEN, message))
}

/// The name of a cookie. Over HTTPS it gets the prefix `__Host-`, which browsers accept only from this exact host. Plain
/// HTTP is served on loopback only.
#[derive(Clone, Copy)]
pub(super) struct Cookie<'a>(pub(super) &'a str);

impl Cookie<'_> {
    pub(super) fn get(self, head: &Head) -> Option<&str> {
        // Compare bytes, because other applications on this host may set cookies that are not ASCII.
        let value_of = |name: &str| {
            let mut pairs =
                head.headers.get_all(COOKIE).iter().flat_map(|line| line.as_bytes().split(|byte| *byte == b';'));
            pairs.find_map(|pair| std::str::from_utf8(pair).ok()?.trim().strip_prefix(name)?.strip_prefix('='))
        };

        let Cookie(name) = self;
        if let Some(value) = value_of(name)
            && is_loopback(head)
        {
            return Some(value);
        }
        value_of(&format!("__Host-{name}"))
    }

    /// Returns a `Set-Cookie` header. `SameSite=Strict` would send everybody who follows a link in an alert, or returns
    /// from a provider, to the sign-in form.
    pub(super) fn set(self, is_plain_http: bool, value: &str) -> String {
        let Cookie(name) = self;
        if is_plain_http {
            format!("{name}={value}; Path=/ui; HttpOnly; SameSite=Lax")
        } else {
            format!("__Host-{name}={value}; Path=/; Secure; HttpOnly; SameSite=Lax")
        }
    }

    pub(super) fn clear(self, is_plain_http: bool) -> String {
        format!("{}; Max-Age=0", self.set(is_plain_http, ""))
    }
}

/// Returns true if the browser submitted the form over plain HTTP. This uses the browser's `Origin` header, because a
/// proxy may connect to the node with another scheme.
fn is_plain_http(head: &Head) -> bool {
    head.header(ORIGIN).is_some_and(|origin| origin.starts_with("http://"))
}

fn is_loopback(head: &Head) -> bool {
    let authority = head.header(HOST).and_then(|value| value.parse::<Authority>().ok());
    authority.is_some_and(|authority| host::is_loopback(authority.host()))
}
