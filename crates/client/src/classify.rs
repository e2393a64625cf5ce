//! Decides what one attempt to send a request proves: that it was served, refused, not applied, or possibly applied.
//! The retry loop in `send.rs` acts on this verdict.
//!
//! A proxy can respond with any status, before or after it has forwarded a request, so only a node's response says what
//! became of it. A node is recognized by a header, or by the form of its error. All other responses are *foreign*.
//!
//! All attempts of a write carry the same idempotency key. The cluster stores the write's outcome under that key, and
//! repeats it for a retry. A *stored* refusal therefore proves that no earlier attempt was applied either.

use std::time::{Duration, SystemTime};

use bytes::Bytes;
use reqwest::header::{CONTENT_TYPE, DATE, HeaderMap, RETRY_AFTER};
use serde::Deserialize;
use serde::de::IgnoredAny;

use crate::environment::Failure;
use crate::{ApiError, ClientError, Request};

/// The nodes of every release add this header to the responses of their APIs.
const NODE_HEADER: &str = "quartermaster-request-id";
/// The refusals that a node does not store under the idempotency key, because they are not about the request itself.
const UNSTORED_REFUSALS: [&str; 5] =
    ["credential_stale", "not_allowed", "account_limit", "rule_broken", "cluster_state"];
/// The errors of a node that did not receive the whole request.
const TRANSFER_ERRORS: [&str; 2] = ["too_slow", "cut_off"];

/// A response, from whoever sent it.
pub(crate) struct Response {
    pub(crate) address: String,
    pub(crate) status: u16,
    pub(crate) headers: HeaderMap,
    pub(crate) body: Bytes,
    /// For a download, the response whose body has not been read yet.
    pub(crate) unread: Option<Box<reqwest::Response>>,
}

/// What is known about a request after one attempt.
pub(crate) enum Verdict {
    /// A node has served it.
    Done(Response),
    /// A node has refused it. If the refusal `is_stored`, it also holds for every other attempt with the same key.
    Refused { error: ClientError, is_stored: bool },
    /// It was certainly not sent.
    NotSent(Failure),
    /// A node cannot serve it now, and has not applied it.
    NotServed { reason: String, retry_after: Option<Duration> },
    /// It may have been applied. A `foreign` response is one that no node is known to have sent.
    Unknown { reason: String, foreign: Option<Response> },
}

/// Classifies the result of an attempt.
pub(crate) fn classify(request: &Request, result: Result<Response, Failure>) -> Verdict {
    let response = match result {
        Ok(response) => response,
        Err(Failure::Interrupted(reason) | Failure::TooLarge(reason)) => {
            return Verdict::Unknown { reason, foreign: None };
        }
        Err(failure) => return Verdict::NotSent(failure),
    };

    // Health checks and metrics are outside `/api/v1`, and their responses lack the header. They count as a node's if
    // they have a status that a node would send, and are not a web page.
    let has_health_status = response.is_success() || response.status == 503;
    let is_health_or_metrics = !request.is_native() && has_health_status && !response.is_web_page();
    let ErrorBody { error, done } = response.error_body();
    let has_node_body = !error.code.is_empty() && done.is_some();
    let is_from_node = response.has_node_header() || has_node_body || is_health_or_metrics;
    if !is_from_node {
        return Verdict::Unknown { reason: response.describe_foreign(), foreign: Some(response) };
    }
    if response.is_success() {
        return Verdict::Done(response);
    }

    let retry_after = response.retry_after();
    let status = response.status;
    if status >= 500 || TRANSFER_ERRORS.contains(&error.code.as_str()) {
        let reason = if error.message.is_empty() { response.describe_failure() } else { error.message };
        if request.is_read() || done.as_deref() == Some("no") {
            return Verdict::NotServed { reason, retry_after };
        }
        return Verdict::Unknown { reason, foreign: None };
    }

    // The header names the refusal's journal record. A request that was rejected before it reached the journal has
    // none.
    let is_stored = response.headers.contains_key("quartermaster-record")
        && error.refusal().is_some()
        && !UNSTORED_REFUSALS.contains(&error.code.as_str());
    let error = ClientError::Refused { node: response.address, status, error: Box::new(error), retry_after };
    Verdict::Refused { error, is_stored }
}

#[derive(Default, Deserialize)]
struct ErrorBody {
    #[serde(flatten)]
    error: ApiError,
    /// Whether the request was applied. Every release sends this field, which the similar errors of API gateways lack.
    done: Option<String>,
}

impl Response {
    pub(crate) fn is_success(&self) -> bool {
        (200..300).contains(&self.status)
    }

    fn is_web_page(&self) -> bool {
        self.body.starts_with(b"<")
            || self.headers.get(CONTENT_TYPE).is_some_and(|kind| kind.as_bytes().starts_with(b"text/html"))
    }

    /// Returns true for a success that has the form of a node's, unlike a maintenance page.
    pub(crate) fn could_be_node_success(&self, request: &Request) -> bool {
        let expects_json = self.status != 204 && request.accept.is_none() && !request.is_download;
        let has_form = !expects_json || serde_json::from_slice::<IgnoredAny>(&self.body).is_ok();
        self.is_success() && has_form && !self.is_web_page()
    }

    pub(crate) fn has_node_header(&self) -> bool {
        self.headers.contains_key(NODE_HEADER)
    }

    /// Parses the `Retry-After` header, which nodes always send in seconds and never as a date.
    pub(crate) fn retry_after(&self) -> Option<Duration> {
        let seconds: u32 = self.headers.get(RETRY_AFTER)?.to_str().ok()?.trim().parse().ok()?;
        Some(Duration::from_secs(seconds.into()))
    }

    pub(crate) fn date(&self) -> Option<SystemTime> {
        httpdate::parse_http_date(self.headers.get(DATE)?.to_str().ok()?).ok()
    }

    /// Returns the error for a foreign response. It has no code, so that nobody takes it for a node's.
    pub(crate) fn into_foreign_error(self) -> ClientError {
        if self.is_success() {
            return ClientError::Strange { why: self.describe_foreign(), node: self.address };
        }
        let error = Box::new(ApiError { message: self.describe_foreign(), ..ApiError::default() });
        ClientError::Refused { retry_after: self.retry_after(), node: self.address, status: self.status, error }
    }

    /// Describes a response without an error message. That of a health check has a line for each check that has failed.
    fn describe_failure(&self) -> String {
        let text = String::from_utf8_lossy(&self.body);
        let failed: Vec<&str> = text.lines().filter_map(|line| line.strip_prefix("[-]")).collect();
        if failed.is_empty() { format!("HTTP status {}", self.status) } else { failed.join("; ") }
    }

    fn describe_foreign(&self) -> String {
        let status = self.status;
        match self.error_body().error.message.as_str() {
            "" => format!("HTTP status {status}, not from a node's API"),
            message => format!("{message} (HTTP status {status}, not from a node's API)"),
        }
    }

    fn error_body(&self) -> ErrorBody {
        #[derive(Deserialize)]
        struct Envelope {
            error: ErrorBody,
        }

        if self.is_success() {
            return ErrorBody::default();
        }
        if let Ok(Envelope { error }) = serde_json::from_slice(&self.body) {
            return error;
        }
        let message = plain_message(&self.body).unwrap_or_default().to_owned();
        ErrorBody { error: ApiError { message, ..ApiError::default() }, done: None }
    }
}

/// Returns the body if it is one short line of plain text, such as a node's response to plain HTTP on its TLS port.
fn plain_message(body: &[u8]) -> Option<&str> {
    const MAX_BYTES: usize = 200;
    let text = std::str::from_utf8(body).ok()?.trim();
    (text.len() <= MAX_BYTES && !text.starts_with(['<', '{']) && !text.contains(char::is_control)).then_some(text)
}
