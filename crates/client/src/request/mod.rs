//! The client's request and response types.

mod reads;
mod writes;

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use reqwest::header::{HeaderName, IF_MATCH, IF_NONE_MATCH};
use reqwest::{Method, Url};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::{ClientError, LeftClusters};

/// A request to the API.
#[derive(Clone)]
pub struct Request {
    pub(crate) method: Method,
    /// True if the request changes nothing.
    is_read: bool,
    /// Path segments, not yet encoded.
    path: Vec<String>,
    query: Vec<(String, String)>,
    /// The content type and the body.
    pub(crate) body: Option<(&'static str, Bytes)>,
    /// The idempotency key.
    pub(crate) key: Option<String>,
    /// The header of a conditional write.
    pub(crate) condition: Option<(HeaderName, String)>,
    /// Options that only newer nodes know. They are sent as headers, which older nodes ignore, because an unknown field
    /// in the body would be rejected.
    pub(crate) optional_headers: &'static [(&'static str, &'static str)],
    pub(crate) accept: Option<&'static str>,
    /// The time that is added to the timeouts; see `Request::waiting`.
    pub(crate) long_poll: Duration,
    /// True if the caller streams the body of a successful response.
    pub(crate) is_download: bool,
    /// True if the response should identify the cluster and list its members.
    pub(crate) asks_for_nodes: bool,
    /// The clusters that a restore has superseded. Their nodes' responses are ignored. Only an agent's reports set
    /// this.
    pub(crate) left: Option<Arc<LeftClusters>>,
}

impl fmt::Debug for Request {
    // The body is left out, because it may contain a password or a license.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Request")
            .field("method", &self.method)
            .field("path", &self.path)
            .field("query", &self.query)
            .finish_non_exhaustive()
    }
}

impl Request {
    fn new<S: Into<String>>(method: Method, prefix: &[&str], path: impl IntoIterator<Item = S>) -> Request {
        let prefix = prefix.iter().map(|segment| (*segment).to_owned());
        let path = prefix.chain(path.into_iter().map(Into::into)).collect();
        Request {
            is_read: method == Method::GET,
            method,
            path,
            query: Vec::new(),
            body: None,
            key: None,
            condition: None,
            optional_headers: &[],
            accept: None,
            long_poll: Duration::ZERO,
            is_download: false,
            asks_for_nodes: false,
            left: None,
        }
    }

    /// Creates a GET request under `/api/v1`. `path` has one item per segment, and each is percent-encoded.
    pub fn get<S: Into<String>>(path: impl IntoIterator<Item = S>) -> Request {
        Request::new(Method::GET, &["api", "v1"], path)
    }

    /// Creates a POST request under `/api/v1`.
    pub fn post<S: Into<String>>(path: impl IntoIterator<Item = S>) -> Request {
        Request::new(Method::POST, &["api", "v1"], path)
    }

    /// Creates a PATCH request under `/api/v1`.
    pub fn patch<S: Into<String>>(path: impl IntoIterator<Item = S>) -> Request {
        Request::new(Method::PATCH, &["api", "v1"], path)
    }

    /// Creates a PUT request under `/api/v1`.
    pub fn put<S: Into<String>>(path: impl IntoIterator<Item = S>) -> Request {
        Request::new(Method::PUT, &["api", "v1"], path)
    }

    /// Creates a DELETE request under `/api/v1`.
    pub fn delete<S: Into<String>>(path: impl IntoIterator<Item = S>) -> Request {
        Request::new(Method::DELETE, &["api", "v1"], path)
    }

    /// Creates a GET request outside `/api/v1`, such as `/readyz`.
    pub fn root<S: Into<String>>(path: impl IntoIterator<Item = S>) -> Request {
        Request::new(Method::GET, &[], path)
    }

    /// Adds a query parameter.
    #[must_use]
    pub fn query(mut self, name: &str, value: impl ToString) -> Request {
        self.query.push((name.to_owned(), value.to_string()));
        self
    }

    /// Adds a query parameter if `value` is `Some`.
    #[doc(alias = "optional_query")]
    #[must_use]
    pub fn maybe(self, name: &str, value: Option<impl ToString>) -> Request {
        match value {
            Some(value) => self.query(name, value),
            None => self,
        }
    }

    /// Sets the body to `body`, serialized as JSON.
    ///
    /// # Panics
    /// Panics if `body` cannot be represented in JSON, such as a map whose keys are not strings.
    #[must_use]
    pub fn json(mut self, body: &impl Serialize) -> Request {
        let bytes = serde_json::to_vec(body).expect("the body can be serialized as JSON");
        self.body = Some(("application/json", bytes.into()));
        self
    }

    /// Sets the body to raw bytes.
    #[must_use]
    pub fn body(mut self, content_type: &'static str, body: impl Into<Bytes>) -> Request {
        self.body = Some((content_type, body.into()));
        self
    }

    /// Sets the `Idempotency-Key` of a write, for a caller that keeps the key across restarts. By default the client
    /// generates one.
    #[doc(alias = "idempotency_key")]
    #[must_use]
    pub fn key(mut self, key: impl Into<String>) -> Request {
        self.key = Some(key.into());
        self
    }

    /// Makes the write conditional on the object still having this `etag`; otherwise it is refused with
    /// `changed_meanwhile`. `None` removes the condition.
    #[must_use]
    pub fn if_match(mut self, etag: Option<&str>) -> Request {
        self.condition = etag.map(|etag| (IF_MATCH, etag.to_owned()));
        self
    }

    /// Lets a PUT create its object but not replace it; otherwise it is refused with `name_taken`.
    #[must_use]
    pub fn if_absent(mut self) -> Request {
        self.condition = Some((IF_NONE_MATCH, "*".to_owned()));
        self
    }

    /// Extends the timeouts, because the node may wait this long before it responds (a long poll).
    #[doc(alias = "long_poll")]
    #[must_use]
    pub fn waiting(mut self, time: Duration) -> Request {
        self.long_poll = time;
        self
    }

    /// Sets the media type of the response (`Accept`).
    #[must_use]
    pub fn accept(mut self, media: &'static str) -> Request {
        self.accept = Some(media);
        self
    }

    /// Marks a POST request as a read whose parameters are too long for a URL.
    pub(crate) fn read_only(mut self) -> Request {
        self.is_read = true;
        self
    }

    /// Gives a write a random idempotency key, unless it has one.
    pub(crate) fn ensure_key(&mut self) {
        if !self.is_read && self.key.is_none() {
            self.key = Some(crate::short_id::random());
        }
    }

    /// Returns true if the request is a read.
    pub(crate) fn is_read(&self) -> bool {
        self.is_read
    }

    /// Returns true if the path is below `/api/v1`.
    pub(crate) fn is_native(&self) -> bool {
        matches!(self.path.as_slice(), [api, version, ..] if api == "api" && version == "v1")
    }

    /// Returns true for a health check, metrics or a stale backup, for which another node's response is no substitute.
    pub(crate) fn is_about_one_node(&self) -> bool {
        !self.is_native() || (self.is_download && self.has_query("consistency"))
    }

    /// Returns true if the request has this query parameter.
    pub(crate) fn has_query(&self, name: &str) -> bool {
        self.query.iter().any(|(known, _)| known == name)
    }

    /// Turns a write into a dry run. Dry runs have their own path, so that a node that does not support them responds
    /// with 404 instead of applying the write.
    pub(crate) fn preview(mut self) -> Request {
        let is_dry_run = self.has_query("dry_run");
        if !self.is_read() && !is_dry_run && self.is_native() {
            // For example, `/api/v1/pools` becomes `/api/v1/dry-run/pools`.
            self.path.insert(2, "dry-run".to_owned());
        }
        self
    }

    /// Returns the request's full URL on `node`.
    pub(crate) fn url_on(&self, node: &Url) -> Result<Url, ClientError> {
        if let Some(name) = self.path.iter().find(|name| !is_valid_segment(name)) {
            return Err(ClientError::Config(format!("invalid name {name:?}: it cannot be used in a URL")));
        }

        let mut url = node.clone();
        match url.path_segments_mut() {
            Ok(mut segments) => drop(segments.pop_if_empty().extend(&self.path)),
            Err(()) => return Err(ClientError::Config(format!("invalid node address {node}: it cannot have a path"))),
        }
        if !self.query.is_empty() {
            url.query_pairs_mut().extend_pairs(&self.query);
        }
        Ok(url)
    }
}

/// Returns true if a URL preserves this path segment. Empty segments, `.` and `..` would address a different path, and
/// tabs and line breaks would be dropped.
fn is_valid_segment(segment: &str) -> bool {
    !matches!(segment, "" | "." | "..") && !segment.contains(['\t', '\n', '\r'])
}

/// A successful response.
#[derive(Debug, Clone)]
#[doc(alias = "Response")]
pub struct Reply {
    /// The node's address.
    pub node: String,
    /// The HTTP status.
    pub status: u16,
    /// The body.
    pub body: Bytes,
}

impl Reply {
    /// Parses the body as JSON. An empty body is `null`.
    ///
    /// # Errors
    /// Fails if the body is not valid JSON.
    pub fn json(&self) -> Result<Value, ClientError> {
        if self.body.is_empty() { Ok(Value::Null) } else { self.read() }
    }

    /// Deserializes the body.
    ///
    /// # Errors
    /// Fails if the body does not have the expected structure.
    pub fn read<T: DeserializeOwned>(&self) -> Result<T, ClientError> {
        serde_json::from_slice(&self.body)
            .map_err(|error| ClientError::Strange { node: self.node.clone(), why: error.to_string() })
    }

    /// Returns the body as text, replacing invalid UTF-8.
    #[must_use]
    pub fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).into_owned()
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    #[test]
    fn path_segments_are_encoded_or_rejected() {
        let node = Url::parse("https://n1:8089").expect("a URL");
        for (name, encoded) in
            [("a/b", "a%2Fb"), ("a b", "a%20b"), (" a ", "%20a%20"), ("100%41", "100%2541"), ("a?b#c", "a%3Fb%23c")]
        {
            let url = Request::delete(["pools", name]).url_on(&node).expect("it can be sent");
            assert_eq!(url.path(), format!("/api/v1/pools/{encoded}"));
        }
        for name in ["", ".", "..", "a\tb", "a\nb", "a\r"] {
            assert_matches!(Request::delete(["pools", name]).url_on(&node), Err(ClientError::Config(_)), "{name:?}");
        }
    }
}
