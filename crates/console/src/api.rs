//! Calls `/api/v1` in-process on behalf of a browser.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use hyper::header::{HeaderValue, USER_AGENT};
use hyper::{HeaderMap, Method, StatusCode};
use quartermaster_api::auth::Credentials;
use quartermaster_api::error::ApiError;
use quartermaster_api::request::{Head, Raw, Request};
use quartermaster_api::response::{Content, Response};
use quartermaster_api::{Context, DialectId};
use quartermaster_presentation::refusal_messages::for_people;
use quartermaster_replica::Consistency;
use quartermaster_types::api::{Done, ErrorDetail, ErrorResponse, Refusal, WARNING_HEADER};
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::time::Instant;

use super::url::Url;
use super::view::sentence;

/// Timeout of one call.
const TIMEOUT: Duration = Duration::from_secs(30);

pub(super) type Result<T> = std::result::Result<T, Problem>;

/// An error to show to the user. Most come from the API.
#[derive(Debug, Clone, Default)]
pub(crate) struct Problem {
    pub(super) status: StatusCode,
    pub(super) message: String,
    /// The API's `error` object, if the error came from the API.
    pub(super) error: Box<ErrorDetail>,
    /// The journal record of a refusal.
    pub(super) record: Option<String>,
}

impl Problem {
    pub(super) fn new(status: StatusCode, message: impl Into<String>) -> Problem {
        Problem { status, message: message.into(), ..Problem::default() }
    }

    pub(super) fn bad_input(message: impl Into<String>) -> Problem {
        Problem::new(StatusCode::BAD_REQUEST, message)
    }

    /// Adds advice. Unlike the message, it can have markup, because it never contains a user's text.
    pub(super) fn hint(mut self, hint: &'static str) -> Problem {
        hint.clone_into(&mut self.error.hint);
        self
    }

    pub(super) fn no_page() -> Problem {
        Problem::new(StatusCode::NOT_FOUND, "page not found")
    }

    /// Converts an error as if the API had responded with it.
    pub(super) fn of(head: &Head, error: impl Into<ApiError>) -> Problem {
        Problem::from_response(&DialectId::Native.error(head, &error.into()))
    }

    fn from_response(response: &Response) -> Problem {
        let error = Box::new(body::<ErrorResponse>(response).unwrap_or_default().error);
        let record = header(response, "quartermaster-record").map(str::to_owned);
        let message = for_people(Refusal::from_parts(&error.code, &error.numbers), &error.message);
        Problem { status: response.status, message, error, record }
    }

    /// Returns the refusal, if the error is one.
    pub(super) fn refusal(&self) -> Option<Refusal> {
        Refusal::from_parts(&self.error.code, &self.error.numbers)
    }

    /// Returns true if the subject has changed since the user has seen it.
    pub(super) fn is_conflict(&self) -> bool {
        matches!(self.refusal(), Some(Refusal::ChangedMeanwhile { .. }))
    }

    /// Returns true if the write may have been applied despite the error, as after a timeout.
    pub(super) fn may_have_been_done(&self) -> bool {
        self.error.done == Done::Unknown
    }
}

/// A header that makes a request conditional.
#[derive(Clone)]
pub(super) struct Precondition {
    /// Either `if-match` or `if-none-match`.
    pub(super) header: &'static str,
    pub(super) value: String,
}

/// A request to the API.
#[derive(Clone)]
pub(super) struct Call {
    pub(super) method: Method,
    pub(super) url: Url,
    pub(super) body: Bytes,
    /// The idempotency key; may be empty.
    pub(super) key: String,
    /// The user's reason for the journal; may be empty.
    pub(super) reason: String,
    pub(super) condition: Option<Precondition>,
}

impl Call {
    pub(super) fn new(method: Method, url: Url, body: impl Into<Bytes>) -> Call {
        Call { method, url, body: body.into(), key: String::new(), reason: String::new(), condition: None }
    }
}

/// An API client for one browser request.
#[derive(Clone)]
pub(super) struct Api {
    pub(super) cx: Arc<Context>,
    /// The browser's request.
    pub(super) head: Arc<Head>,
    pub(super) credential: Option<Credentials>,
    /// The `at` parameter for as-of reads, or empty for the present.
    pub(super) at: String,
}

impl Api {
    /// Returns true if the cluster has already processed a request by this user with this idempotency key.
    pub(super) async fn has_processed(&self, user: &str, key: &str) -> bool {
        let view = self.cx.replica.view(Consistency::Stale, self.head.deadline).await;
        view.is_ok_and(|view| view.state.replies.keys.get(&user.into(), &key.into()).is_some())
    }

    pub(super) const fn new(cx: Arc<Context>, head: Arc<Head>) -> Api {
        Api { cx, head, credential: None, at: String::new() }
    }

    /// Sends a read that is answered from this node's own state, without asking the leader. `Visit::begin` has already
    /// waited once for that state to be current. If that failed, the page shows how old its data is.
    pub(super) fn read(&self, url: Url) -> BoxFuture<'static, Result<Response>> {
        self.send(&Call::new(Method::GET, url.with("consistency", "stale").with("at", &self.at), ""))
    }

    pub(super) async fn get<T: DeserializeOwned>(&self, url: Url) -> Result<T> {
        body(&self.read(url).await?)
    }

    /// Sends a write, and retries once after a failover. The idempotency key prevents it from being applied twice.
    pub(super) async fn write(&self, call: &Call) -> Result<Response> {
        match self.send(call).await {
            Err(first) if first.status.is_server_error() && self.has_majority() => {
                match self.send(call).await {
                    // Only a refusal with a journal record shows that the first attempt was not applied. After any
                    // other error, return the first one, which says that the outcome is unknown.
                    Err(second) if first.may_have_been_done() && second.record.is_none() => Err(first),
                    response => response,
                }
            }
            response => response,
        }
    }

    pub(super) fn has_majority(&self) -> bool {
        self.cx.replica.status().quorum_lost.is_none()
    }

    pub(super) fn send(&self, call: &Call) -> BoxFuture<'static, Result<Response>> {
        let cx = Arc::clone(&self.cx);
        let request = self.request(call);
        Box::pin(async move {
            let response = DialectId::Native.serve(cx, request?).await;
            if response.status.is_success() { Ok(response) } else { Err(Problem::from_response(&response)) }
        })
    }

    fn request(&self, call: &Call) -> Result<Request> {
        let mut headers = HeaderMap::new();
        headers.insert(USER_AGENT, HeaderValue::from_static("quartermaster-console"));

        let optional_headers = [("idempotency-key", &call.key), ("quartermaster-reason", &call.reason)];
        let condition = call.condition.as_ref().map(|condition| (condition.header, &condition.value));
        for (name, text) in optional_headers.into_iter().chain(condition) {
            if text.is_empty() {
                continue;
            }
            let value = HeaderValue::from_bytes(text.as_bytes())
                .map_err(|_invalid| Problem::bad_input("the form contains control characters"))?;
            headers.insert(name, value);
        }

        let raw = Raw { method: call.method.clone(), path: call.url.path.clone(), query: call.url.query(), headers };
        let (mut head, _always_utf8) = Head::of(raw, self.head.peer, Instant::now() + TIMEOUT);
        head.credentials = self.credential.clone().map(Box::new);
        Ok(Request { head: Arc::new(head), body: call.body.clone().into() })
    }
}

/// Deserializes a response body.
pub(super) fn body<T: DeserializeOwned>(response: &Response) -> Result<T> {
    let bytes = match &response.body {
        Content::Whole(bytes) => &bytes[..],
        Content::Stream(_) => &[],
    };
    let unreadable =
        |error| Problem::new(StatusCode::INTERNAL_SERVER_ERROR, format!("unexpected API response: {error}"));
    serde_json::from_slice(bytes).map_err(unreadable)
}

pub(super) fn header<'a>(response: &'a Response, name: &str) -> Option<&'a str> {
    let (_, value) = response.headers.iter().find(|(other, _)| other == name)?;
    value.to_str().ok()
}

/// Returns the warnings in a response, as sentences.
pub(super) fn warnings(response: &Response) -> Vec<String> {
    let headers = response.headers.iter().filter(|(name, _)| name == WARNING_HEADER);
    headers.map(|(_, value)| sentence(&String::from_utf8_lossy(value.as_bytes()))).collect()
}

/// Formats a value as text, without JSON's quotes.
pub(super) fn plain(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        Value::Array(items) => items.iter().map(plain).collect::<Vec<_>>().join(", "),
        other => other.to_string(),
    }
}
