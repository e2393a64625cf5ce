//! The licensing part of the Nuix RESTful Service, as documented: license types, login (which checks out a seat),
//! logout (which returns it), and the functions that keep a session open.
//!
//! A session that still has jobs at logout is *closing*: it keeps its seat until they are done.
//!
//! `docs/dialects/nuix.md` lists every route and the differences from Nuix. A test keeps that list in sync.

mod errors;
mod handlers;
mod jobs;
mod renewal;
pub mod routes;
mod schema;
mod session;

use std::borrow::Cow;
use std::sync::Arc;

pub use renewal::Renewals;

use super::error::{ApiError, BadRequest};
use super::request::Head;
use super::response::Response;
use super::router::{Result, Route, Router};
use super::{Call, Context, Dialect};
use crate::auth::{AuthError, Credentials};

/// The header with the session token; newer services also accept Bearer.
const TOKEN_HEADER: &str = "nuix-auth-token";

/// The dialect.
pub struct Nuix;

impl Dialect for Nuix {
    const NAME: &'static str = "nuix";
    /// The base paths, followed by the first segment of each route, because the documentation omits the base.
    const PREFIXES: &'static [&'static str] = &[
        "svc",
        "nuix-restful-service",
        "about",
        "asyncFunctions",
        "asyncFunctionsQueue",
        "authenticatedUsers",
        "functions",
        "licenses",
        "system",
    ];

    fn router() -> &'static Router {
        &routes::ROUTER
    }

    fn path(head: &Head) -> std::result::Result<Cow<'_, [String]>, BadRequest> {
        Ok(Cow::Owned(routes::table_path(&head.path)))
    }

    fn credentials(head: &Head) -> std::result::Result<Credentials, AuthError> {
        let mut tokens = head.headers.get_all(TOKEN_HEADER).iter();
        match (tokens.next(), tokens.next()) {
            (None, _) => Credentials::from_headers(&head.headers),
            (Some(token), None) => match token.to_str().map(str::trim) {
                Ok(token) if !token.is_empty() => Ok(Credentials::Token(token.to_owned())),
                Ok(_) | Err(_) => Err(AuthError::Unreadable),
            },
            (Some(_), Some(_)) => Err(AuthError::Unreadable),
        }
    }

    async fn respond(call: &mut Call) -> Result {
        schema::Media::accepted(&call.head)?;
        call.handle().await
    }

    async fn finish(cx: &Arc<Context>, head: &Head, served: Option<&Route>) {
        renewal::renew(cx, head, served).await;
    }

    fn error(head: &Head, error: &ApiError) -> Response {
        errors::response(head, error)
    }
}
