//! A dialect-independent HTTP response.

use std::fmt;
use std::pin::Pin;

use bytes::Bytes;
use futures_util::Stream;
use hyper::StatusCode;
use hyper::header::{CONTENT_TYPE, HeaderName, HeaderValue};
use quartermaster_types::api::WARNING_HEADER;
use serde::Serialize;

/// Initial capacity of a JSON buffer. Most responses fit, which avoids reallocation.
const INITIAL_BYTES: usize = 1 << 10;

/// The number of headers in a typical response: the content type and the request id.
const USUAL_HEADERS: usize = 2;

/// An HTTP response.
#[derive(Debug)]
pub struct Response {
    pub status: StatusCode,
    pub headers: Vec<(HeaderName, HeaderValue)>,
    pub body: Content,
}

/// A response body.
pub enum Content {
    Whole(Bytes),
    /// A streamed body. An error closes the connection, so that the client knows that the body is incomplete.
    Stream(BodyStream),
}

/// The chunks of a streamed body.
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
    /// Creates a response without a body.
    #[must_use]
    pub fn empty(status: StatusCode) -> Response {
        Response { status, headers: Vec::new(), body: Content::Whole(Bytes::new()) }
    }

    /// Creates a response with a body of the given content type.
    #[must_use]
    pub fn of(status: StatusCode, kind: &'static str, body: impl Into<Bytes>) -> Response {
        let mut headers = Vec::with_capacity(USUAL_HEADERS);
        headers.push((CONTENT_TYPE, HeaderValue::from_static(kind)));
        Response { status, headers, body: Content::Whole(body.into()) }
    }

    /// Creates a JSON response.
    ///
    /// # Panics
    /// Panics if `value` cannot be serialized. This cannot happen for the plain data with string keys that dialects
    /// pass.
    #[must_use]
    pub fn json(status: StatusCode, value: &impl Serialize) -> Response {
        let mut json = Vec::with_capacity(INITIAL_BYTES);
        serde_json::to_writer(&mut json, value).expect("plain values are always JSON");
        json.push(b'\n');
        Response::of(status, "application/json", json)
    }

    /// Creates a JSON response with status 200.
    #[must_use]
    pub fn ok(value: &impl Serialize) -> Response {
        Response::json(StatusCode::OK, value)
    }

    /// Creates a streamed response with status 200.
    #[must_use]
    pub fn stream(kind: &'static str, chunks: BodyStream) -> Response {
        let headers = vec![(CONTENT_TYPE, HeaderValue::from_static(kind))];
        Response { status: StatusCode::OK, headers, body: Content::Stream(chunks) }
    }

    /// Adds a warning, which the command line and the console show. It must also be true of a dry run.
    #[must_use]
    pub fn with_warning(self, text: &str) -> Response {
        self.with(WARNING_HEADER, text)
    }

    /// Adds a header. An invalid header value is silently ignored.
    #[must_use]
    pub fn with(mut self, name: &'static str, value: &str) -> Response {
        // `from_str` accepts only ASCII, but a warning can contain any name.
        if let Ok(value) = HeaderValue::from_bytes(value.as_bytes()) {
            self.headers.push((HeaderName::from_static(name), value));
        }
        self
    }
}
