//! The web console under `/ui/`. It is an in-process client of `/api/v1`, so it has exactly the API's commands, rights
//! and refusals.
//!
//! Each request becomes a `Visit`. A screen or form queries the API through it and returns a `Page`, which the
//! templates in `templates/` render as HTML.
//!
//! Two kinds of visit are read-only. A *stale* one shows this node's own state, because no leader could confirm it. A
//! *historical* one shows the earlier time that the URL's `at` parameter names. [`quartermaster_api`] says where the
//! API's terms are defined.

mod api;
mod assets;
mod export;
mod forms;
mod list;
mod manual;
mod oidc;
mod screens;
mod session;
mod url;
mod view;
mod visit;

use std::sync::Arc;

use api::{Api, Problem, Result};
use forms::Values;
use futures_util::future::BoxFuture;
use hyper::StatusCode;
use hyper::header::CACHE_CONTROL;
use manual::Site;
pub use manual::{Manual, ManualEntry};
use quartermaster_api::Context;
use quartermaster_api::error::BadRequest;
use quartermaster_api::memory_limit::HeldBytes;
use quartermaster_api::request::{Head, Request};
use quartermaster_api::request_metrics::Kind;
use quartermaster_api::response::Response;
use quartermaster_types::api::Identity;
use session::Sessions;
use tokio::time::Instant;
use url::Url;
use view::{Page, bare_page};
use visit::Visit;

/// Pages load nothing but the console's own files, and have no inline script or style.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; \
                      form-action 'self'; frame-ancestors 'none'; base-uri 'none'";

/// A node's console.
#[derive(Clone)]
pub struct Console {
    cx: Arc<Context>,
    sessions: Arc<Sessions>,
    manual: Arc<Site>,
}

impl Console {
    /// Creates a console for this API.
    #[must_use]
    pub fn new(cx: Arc<Context>, manual: Manual) -> Console {
        Console { cx, sessions: Arc::default(), manual: Arc::new(Site::new(manual)) }
    }

    /// Handles a request. The future is boxed, so that the screens are compiled with this crate, which is optimized for
    /// size, and not with the caller.
    #[inline(never)]
    pub fn serve(&self, request: Request) -> BoxFuture<'_, Response> {
        Box::pin(self.handle(request))
    }

    /// Responds to a request, records its metrics, and adds the headers that all responses have.
    async fn handle(&self, request: Request) -> Response {
        let started = Instant::now();
        // The method is a metric label, so it must have few values.
        let method = ["GET", "POST"].into_iter().find(|method| request.head.method == *method).unwrap_or("other");

        let work = Box::pin(self.clone().respond(request));
        let mut response = self.cx.offload.run(work).await;

        let kind = Kind { dialect: "console", route: "/ui", method, code: response.status.as_u16() };
        self.cx.request_metrics.record_request(kind, started.elapsed());

        if !response.headers.iter().any(|(name, _)| name == CACHE_CONTROL) {
            response = response.with("cache-control", "no-store");
        }
        response
            .with("content-security-policy", POLICY)
            .with("x-content-type-options", "nosniff")
            .with("referrer-policy", "same-origin")
    }

    /// Serves the paths that need no session, and passes the others on. The first segment of a path is `ui`.
    async fn respond(self, mut request: Request) -> Response {
        let response = match (request.head.method.as_str(), request.head.path.as_slice()) {
            (_, []) => Ok(Url::page("").redirect()),
            ("GET" | "HEAD", [_, folder, name]) if folder == "assets" => assets::serve(name),
            ("GET" | "HEAD", [_, folder, page @ ..]) if folder == "manual" => {
                Ok(self.manual.serve(&page.join("/"), Url::of(&request.head).param("q")))
            }
            ("GET", [_, folder, step]) if folder == "oidc" && step == "start" => {
                oidc::start(&self.cx, &request.head).await
            }
            ("GET", [_, folder, step]) if folder == "oidc" && step == "callback" => {
                Ok(Box::pin(oidc::callback(&self.cx, &request.head)).await)
            }
            ("GET" | "HEAD", _) => self.admit(&request.head, None).await,
            ("POST", _) => self.post(&mut request).await,
            _ => {
                let allow = "GET, HEAD, POST";
                let problem = Problem::of(&request.head, BadRequest::WrongMethod { allow: allow.to_owned() });
                Ok(bare_page(&problem.into()).with("allow", allow))
            }
        };

        request.body.drain().await;
        response.unwrap_or_else(|problem| bare_page(&problem.into()))
    }

    async fn post(&self, request: &mut Request) -> Result<Response> {
        session::check_origin(&request.head, &self.cx.own_url())?;

        // Only somebody who is signed in may send a large form.
        let mut is_anonymous = false;
        if !request.body.is_small(&request.head) {
            match self.api(&request.head).get::<Identity>(Url::api("whoami")).await {
                Ok(identity) => request.body.pay_with(HeldBytes::new(&self.cx, &identity.username, false)),
                Err(problem) if problem.status.is_client_error() => is_anonymous = true,
                Err(problem) => return Err(problem),
            }
        }

        let values = Values::read(request, self.cx.limits.body_bytes).await;
        if is_anonymous && values.as_ref().is_err_and(|problem| problem.status == StatusCode::PAYLOAD_TOO_LARGE) {
            let message = "your input was too large to keep without a session; sign in, and enter it again";
            let problem = Problem::new(StatusCode::PAYLOAD_TOO_LARGE, message);
            return Ok(session::sign_in_page(&self.cx, &request.head, Values::default(), Some(problem)));
        }
        let values = values.or_else(|problem| forms::unread(&request.head, problem))?;
        self.admit(&request.head, Some(values)).await
    }

    /// Returns an API client with the credential of a request's cookie.
    fn api(&self, head: &Arc<Head>) -> Api {
        Api { credential: self.sessions.credential(head), ..Api::new(Arc::clone(&self.cx), Arc::clone(head)) }
    }

    /// Authenticates the request. A signed-out user gets the sign-in form at the same URL, and continues from there.
    async fn admit(&self, head: &Arc<Head>, posted: Option<Values>) -> Result<Response> {
        let api = self.api(head);
        if posted.is_some() && head.path[1..] == ["sign-out"] {
            return Ok(self.sessions.sign_out(&api).await);
        }

        // If the session expired while a form was open, the sign-in form carries that form's input.
        let carried = posted.as_ref().map_or_default(|values| forms::carried(head, values));
        if let Some(values) = &posted
            && session::is_sign_in(values)
        {
            return self.sign_in(api, values, carried).await;
        }

        match Visit::begin(api).await {
            Ok(mut visit) => Ok(route(&mut visit, posted).await.unwrap_or_else(|problem| visit.show(Err(problem)))),
            Err(problem) if problem.status == StatusCode::UNAUTHORIZED => {
                Ok(session::sign_in_page(&self.cx, head, carried, None))
            }
            Err(problem) if problem.status.is_client_error() => {
                Ok(session::sign_in_page(&self.cx, head, carried, Some(problem)))
            }
            Err(problem) => Err(problem),
        }
    }

    /// Handles the sign-in form. The user continues to the requested page, or to the form whose input was `carried`.
    async fn sign_in(&self, mut api: Api, values: &Values, carried: Values) -> Result<Response> {
        let cookie = match self.sessions.sign_in(&mut api, values).await {
            Ok(cookie) => cookie,
            Err(problem) => return Ok(session::refused_page(&self.cx, &api.head, values, carried, problem)),
        };

        let response = if carried.is_empty() {
            Url::of(&api.head).with(session::SWITCHED, "").redirect()
        } else {
            let mut visit = Visit::begin(api).await?;
            visit.load_attention().await;
            visit.show(forms::resume(&visit, carried).await)
        };
        Ok(response.with("set-cookie", &cookie))
    }
}

/// Dispatches the request of a signed-in user to a form, an export or a screen.
async fn route(visit: &mut Visit, posted: Option<Values>) -> Result<Response> {
    visit.go_to_moment().await?;
    // An export has no page header in which to show the items that need attention.
    if visit.api.head.path.get(1).is_none_or(|folder| folder != "export") {
        visit.load_attention().await;
    }

    let path: Vec<&str> = visit.api.head.path[1..].iter().map(String::as_str).collect();
    let page: Result<Page> = match (path.as_slice(), posted) {
        (["do", _], Some(values)) => return forms::submit(visit, values).await,
        (["do", _], None) => forms::open(visit).await,
        (["export", file], None) => return export::serve(visit, file).await,
        // A page that is not refreshed as a whole still asks for its header.
        (["header"], None) => Ok(Page::new("", "")),
        ([], None) => screens::show(visit, "").await,
        ([name], None) => screens::show(visit, name).await,
        _ => Err(Problem::no_page()),
    };
    Ok(visit.show(page))
}

/// Returns true if an `Accept` header lists HTML first. Java's `HttpURLConnection` does so by default but is not a
/// browser; it is recognized by `image/gif`.
pub fn prefers_html(accept: &str) -> bool {
    accept.split(',').next().is_some_and(|first| first.trim() == "text/html") && !accept.contains("image/gif")
}
