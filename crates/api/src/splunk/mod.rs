//! Splunk's licenser API, as documented for Splunk Enterprise 6.2: Atom and JSON under `/services` and `/servicesNS`.
//!
//! A *collection* is a kind of object, such as `licenser/pools`, and a *row* refers to one such object in the state.
//! The API responds with a *feed*, which is a list of *entries*. Each entry describes one object, with metadata and a
//! *content* of keys and values.
//!
//! `docs/dialects/splunk.md` describes each endpoint as the vendor documents it and as real clients use it, with every
//! deviation.

mod commands;
mod errors;
mod handlers;
mod license_folder;
mod list;
mod params;
mod refusal;
mod render;
pub mod routes;
mod session;

use std::borrow::Cow;

use super::Dialect;
use super::error::{ApiError, BadRequest};
use super::request::Head;
use super::response::Response;
use super::router::{Router, Template};
use crate::auth::{AuthError, Credentials};

/// The version of the API that is implemented. Clients parse it as dotted whole numbers.
pub(super) const VERSION: &str = "6.2.0";
/// The build number of that version.
pub(super) const BUILD: &str = "1";

/// The dialect.
pub struct Splunk;

impl Dialect for Splunk {
    const NAME: &'static str = "splunk";
    const PREFIXES: &'static [&'static str] = &["services", "servicesNS"];

    fn router() -> &'static Router {
        &routes::ROUTER
    }

    fn path(head: &Head) -> Result<Cow<'_, [String]>, BadRequest> {
        routes::path(head).map(Cow::Owned)
    }

    fn allow(template: &Template) -> String {
        let mut methods: Vec<&str> = template.methods().collect();
        methods.sort_unstable();
        methods.join(", ")
    }

    fn credentials(head: &Head) -> Result<Credentials, AuthError> {
        session::credentials(&head.headers)
    }

    fn error(head: &Head, error: &ApiError) -> Response {
        errors::reply(head, params::Mode::of(head), error)
    }
}
