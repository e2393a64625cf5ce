//! Immuta's admin API for licenses, as documented for version 2023.2, and the login endpoints that its clients use.
//!
//! `docs/dialects/immuta.md` lists every route and the differences from Immuta. A test keeps that list in sync.

mod errors;
mod handlers;
pub mod routes;
mod schema;
mod usage;

use hyper::header::AUTHORIZATION;

use super::Dialect;
use super::error::ApiError;
use super::request::Head;
use super::response::Response;
use super::router::Router;
use crate::auth::{AuthError, Credentials};

/// The dialect.
pub struct Immuta;

impl Dialect for Immuta {
    const NAME: &'static str = "immuta";
    const PREFIXES: &'static [&'static str] = &["admin", "bim"];

    fn router() -> &'static Router {
        &routes::ROUTER
    }

    fn credentials(head: &Head) -> Result<Credentials, AuthError> {
        credentials(head)
    }

    fn error(head: &Head, error: &ApiError) -> Response {
        errors::response(head, error)
    }
}

/// Reads the `Authorization` header. Besides the Bearer and Basic schemes, it accepts a token or API key without a
/// scheme, as many scripts send it.
fn credentials(head: &Head) -> Result<Credentials, AuthError> {
    let mut values = head.headers.get_all(AUTHORIZATION).iter();
    match (values.next().and_then(|value| value.to_str().ok()).map(str::trim), values.next()) {
        (Some(bare), None) if !bare.is_empty() && !bare.contains(' ') => Ok(Credentials::Token(bare.to_owned())),
        _other => Credentials::from_headers(&head.headers),
    }
}
