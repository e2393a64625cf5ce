//! The handlers of `/api/v1`. They translate requests into commands or queries, and the results into responses.
//!
//! An *owner* is a caller who lacks the `view` permission, and sees only the pools that their user groups own.

pub(super) mod account;
pub(crate) mod accounting;
pub(super) mod attention;
pub(super) mod cluster;
pub(super) mod dry_run;
pub(super) mod gate;
pub(super) mod journal;
pub(super) mod license;
mod list;
pub(super) mod pool;
pub(super) mod seat;
pub(super) mod slave;
pub(super) mod source;
pub(super) mod usage;

use hyper::StatusCode;
use quartermaster_core::domain::time::Day;
use quartermaster_presentation::refusal_messages::truncate;
use quartermaster_replica::Consistency;
use serde::de::DeserializeOwned;

use super::schema;
use crate::body::check_encoding;
use crate::error::{ApiError, BadRequest};
use crate::response::Response;
use crate::router::Result;
use crate::{Call, consistency};

/// The OpenAPI document of this API.
pub(super) fn openapi(_call: &Call) -> Result {
    Ok(Response::ok(&super::openapi::document()))
}

/// Adds the age of the state to the response of a stale read.
pub(super) fn with_age(call: &Call, response: Response) -> Result {
    match &call.view {
        Some(view) if consistency(&call.head)? == Consistency::Stale => {
            Ok(response.with("quartermaster-age-ms", &view.age.as_millis().to_string()))
        }
        Some(_) | None => Ok(response),
    }
}

impl Call {
    /// Reads the body as JSON. Also returns the raw bytes, which the idempotency key is bound to.
    async fn json<T: DeserializeOwned>(&mut self) -> Result<(T, bytes::Bytes)> {
        let body = self.body.read(&self.head, self.cx.limits.body_bytes).await?;
        Ok((schema::read(&body)?, body))
    }

    /// Like [`Call::json`], but allows an empty body.
    async fn json_or_none<T: DeserializeOwned>(&mut self) -> Result<(Option<T>, bytes::Bytes)> {
        let body = self.body.read(&self.head, self.cx.limits.body_bytes).await?;
        if body.is_empty() { Ok((None, body)) } else { Ok((Some(schema::read(&body)?), body)) }
    }

    /// Discards the body of a request that needs none, such as `{}`. A compressed or oversized body is still rejected.
    async fn no_body(&mut self) -> Result<()> {
        check_encoding(&self.head)?;
        self.body.read(&self.head, self.cx.limits.login_bytes).await?;
        Ok(())
    }
}

/// Returns 204 No Content.
fn done() -> Response {
    Response::empty(StatusCode::NO_CONTENT)
}

fn missing(what: &'static str, name: &str) -> ApiError {
    ApiError::NotFound { what, name: name.to_owned() }
}

/// Returns the error for an invalid value in a body that could be parsed.
fn bad_body(what: impl Into<String>) -> ApiError {
    BadRequest::BadValue { what: what.into() }.into()
}

/// Parses a query parameter as a date.
fn date(call: &Call, name: &'static str) -> Result<Option<Day>> {
    let Some(text) = call.head.param(name) else { return Ok(None) };
    let bad =
        || BadRequest::BadQuery { name, what: format!("expected a date such as 2026-11-22, not {:?}", truncate(text)) };
    let date = text.parse::<chrono::NaiveDate>().map_err(|_no_date| bad())?;
    let days = date.signed_duration_since(chrono::NaiveDate::default()).num_days();
    Ok(Some(Day(u32::try_from(days).map_err(|_before_1970| bad())?)))
}
