//! Elasticsearch's license API, as a version 9 server implements it: one active signed license, a basic license that
//! never expires, and one trial. `docs/dialects/elastic.md` describes the wire format and the deviations.

mod errors;
mod handlers;
mod json;
mod license;
mod media;
mod nodes;
mod params;
pub mod routes;
mod warnings;

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hyper::header::AUTHORIZATION;
use hyper::{Method, StatusCode};
pub use params::COMMON;
use quartermaster_replica::Unavailable;

use super::error::ApiError;
use super::request::Head;
use super::response::Response;
use super::router::{self, Result, Route, Router, Template};
use super::{Call, Context, Dialect};
use crate::auth::{AuthError, Credentials};

/// The server version that clients see. Clients of versions 8 and 9 both work with a version 9 server.
pub(super) const VERSION: &str = "9.1.0";

/// The deadline for a client that does not want to wait: enough for the usual work of a cluster that has a leader.
const AT_ONCE: Duration = Duration::from_secs(2);
/// The deadline for such a client when there is no quorum: enough to read and validate the request.
const NO_QUORUM: Duration = Duration::from_millis(100);

/// The dialect.
pub struct Elastic;

/// The route for `OPTIONS`. The pipeline passes the allowed methods as its first path parameter.
static OPTIONS: Route = router::options(|call| Ok(Response::empty(StatusCode::OK).with("allow", call.path_param(0))));

impl Dialect for Elastic {
    const NAME: &'static str = "elastic";
    const PREFIXES: &'static [&'static str] = &["_license", "_xpack", "_nodes"];
    const HEAD_IS_GET: bool = false;
    const OPTIONS: Option<&'static Route> = Some(&OPTIONS);

    fn router() -> &'static Router {
        &routes::ROUTER
    }

    fn allow(template: &Template) -> String {
        let mut methods: Vec<&str> = template.methods().collect();
        methods.sort_unstable();
        methods.join(",")
    }

    fn credentials(head: &Head) -> std::result::Result<Credentials, AuthError> {
        api_key(head).map_or_else(|| Credentials::from_headers(&head.headers), Ok)
    }

    /// Shortens the request's deadline to its `master_timeout` and `timeout` parameters.
    fn prepare(cx: &Context, head: &mut Head) -> Result<()> {
        for name in params::TIMES {
            match params::time(head, name) {
                Ok(Some(timeout)) if timeout.is_zero() => {
                    head.within(if cx.replica.status().quorum_lost.is_some() { NO_QUORUM } else { AT_ONCE });
                }
                Ok(Some(timeout)) => head.within(timeout),
                // Unlimited and malformed times keep the deadline that every request has.
                Ok(None) | Err(_) => {}
            }
        }
        Ok(())
    }

    async fn respond(call: &mut Call) -> Result {
        if call.route.method != OPTIONS.method {
            handlers::check(call).await?;
        }
        if call.head.method != Method::GET
            && does_not_wait(&call.head)
            && call.cx.replica.status().quorum_lost.is_some()
        {
            return Err(Unavailable::NoLeader.into());
        }
        call.handle().await
    }

    fn error(head: &Head, error: &ApiError) -> Response {
        errors::response(head, error)
    }
}

/// Returns true if the client wants an immediate response, even if it says that there is no master.
fn does_not_wait(head: &Head) -> bool {
    params::TIMES.iter().any(|name| matches!(params::time(head, name), Ok(Some(timeout)) if timeout.is_zero()))
}

/// Reads one of our tokens that is sent as an API key: `ApiKey` with the base64 of `id:token`, where the id may be
/// anything, or the bare token, with or without that scheme.
fn api_key(head: &Head) -> Option<Credentials> {
    let mut values = head.headers.get_all(AUTHORIZATION).iter();
    let value = values.next()?.to_str().ok()?.trim();
    if values.next().is_some() {
        return None;
    }

    if value.starts_with(quartermaster_presentation::credentials::TOKEN_PREFIX) {
        return Some(Credentials::Token(value.to_owned()));
    }

    let (scheme, rest) = value.split_once(' ')?;
    if !scheme.eq_ignore_ascii_case("apikey") {
        return None;
    }
    let rest = rest.trim();
    if rest.starts_with(quartermaster_presentation::credentials::TOKEN_PREFIX) {
        return Some(Credentials::Token(rest.to_owned()));
    }

    let pair = STANDARD.decode(rest).ok().and_then(|bytes| String::from_utf8(bytes).ok())?;
    let (_id, key) = pair.split_once(':')?;
    Some(Credentials::Token(key.to_owned()))
}
