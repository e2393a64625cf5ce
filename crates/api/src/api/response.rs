//! The reply to a client.

use std::fmt;
use std::pin::Pin;

use bytes::Bytes;
use futures_util::Stream;
use hyper::StatusCode;
use hyper::header::{CONTENT_TYPE, HeaderName, HeaderValue};
use serde::Serialize;

/// Initial size of the buffer for JSON. Most replies fit in it; a buffer that grows is copied each time.
const INITIAL_BYTES: usize = 1 << 10;

/// How many headers most replies have: the content type and the request's id.
const USUAL_HEADERS: usize = 2;

/// A reply: status, headers, body.
#[derive(Debug)]
pub struct Response {
    pub status: StatusCode,
    /// The headers, in order.
    pub headers: Vec<(HeaderName, HeaderValue)>,
    pub body: Content,
}

/// A reply's body.
pub enum Content {
    /// The whole body.
    Whole(Bytes),
    /// A streamed body. An error ends the connection, so that the client knows that something is missing.
    Stream(BodyStream),
}

/// The pieces of a streamed body.
pub type BodyStream = Pin<Box<dyn Stream<Item = std::io::Result<Bytes>> + Send + Sync>>;

impl fmt::Debug for Content {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Content::Whole(bytes) => write!(f, "Whole({} bytes)", bytes.len()),
            Content::Stream(_) => f.write_str("Stream"),
        }
    }
}

impl Response {
    /// A reply without a body.
    #[must_use]
    pub fn empty(status: StatusCode) -> Response {
        Response { status, headers: Vec::new(), body: Content::Whole(Bytes::new()) }
    }

    /// A reply with a body of this content type.
    #[must_use]
    pub fn of(status: StatusCode, kind: &'static str, body: impl Into<Bytes>) -> Response {
        let mut headers = Vec::with_capacity(USUAL_HEADERS);
        headers.push((CONTENT_TYPE, HeaderValue::from_static(kind)));
        Response { status, headers, body: Content::Whole(body.into()) }
    }

    /// `value` as JSON.
    ///
    /// # Panics
    /// Never: dialects only pass plain values whose keys are text.
    #[must_use]
    pub fn json(status: StatusCode, value: &impl Serialize) -> Response {
        let mut json = Vec::with_capacity(INITIAL_BYTES);
        serde_json::to_writer(&mut json, value).expect("plain values are always JSON");
        json.push(b'\n');
        Response::written(status, json)
    }

    /// A reply with JSON that is already serialized.
    #[must_use]
    pub fn written(status: StatusCode, json: impl Into<Bytes>) -> Response {
        Response::of(status, "application/json", json)
    }

    /// `value` as JSON, with status 200.
    #[must_use]
    pub fn ok(value: &impl Serialize) -> Response {
        Response::json(StatusCode::OK, value)
    }

    /// A reply with a streamed body.
    #[must_use]
    pub fn stream(kind: &'static str, chunks: BodyStream) -> Response {
        let headers = vec![(CONTENT_TYPE, HeaderValue::from_static(kind))];
        Response { status: StatusCode::OK, headers, body: Content::Stream(chunks) }
    }

    /// Adds a header. A value that is not allowed in a header is left out.
    #[must_use]
    pub fn with(mut self, name: &'static str, value: &str) -> Response {
        if let Ok(value) = HeaderValue::from_str(value) {
            self.headers.push((HeaderName::from_static(name), value));
        }
        self
    }
}
