//! A dialect-independent HTTP request, and the decoding of its head.

use std::net::IpAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, LazyLock, OnceLock};
use std::time::Duration;

use hyper::header::{AsHeaderName, HeaderName, HeaderValue};
use hyper::{HeaderMap, Method};
use memchr::memchr2;
use tokio::time::Instant;

use super::body::Body;
use super::error::BadRequest;
use super::pipeline::REQUEST_ID;
use super::shedding::Load;
use super::submit::Preview;
use crate::auth::Credentials;

/// The conventional request id header, as set by proxies.
const X_REQUEST_ID: HeaderName = HeaderName::from_static("x-request-id");
/// Maximum length of a client's request id. A longer id is replaced with a generated one.
const MAX_REQUEST_ID_CHARS: usize = 100;

/// A request without its body.
#[derive(Debug, Clone)]
pub struct Head {
    pub method: Method,
    /// The path segments. They are percent-decoded after splitting, so a name may contain `%2F`.
    pub path: Vec<String>,
    /// The path as received, still percent-encoded.
    pub encoded_path: String,
    /// The decoded query parameters, in order.
    pub query: Vec<(String, String)>,
    pub headers: HeaderMap,
    /// Credentials for an in-process request from the console. They take precedence over the headers.
    pub credentials: Option<Box<Credentials>>,
    /// The client's address: the peer of the connection, or the address forwarded by a trusted proxy.
    pub peer: IpAddr,
    /// The request id for logs and responses. It contains only visible ASCII.
    pub id: HeaderValue,
    pub deadline: Instant,
    /// How close the node is to its connection limits.
    pub load: Load,
    /// True if connections are arriving faster than the node can serve them.
    pub is_backlogged: bool,
    /// The sequence number of the request's journal record, once it has one.
    pub record: RecordSeq,
    /// True if a write should be decided but not applied.
    pub dry_run: bool,
    /// The states before and after a dry run, once it has been decided. A change of licenses begins with one.
    pub preview: OnceLock<Box<Preview>>,
}

/// The sequence number of a request's journal record, or 0 until there is one. It is atomic because the head is shared.
#[derive(Debug, Default)]
pub struct RecordSeq(AtomicU64);

impl Clone for RecordSeq {
    fn clone(&self) -> RecordSeq {
        RecordSeq(self.0.load(Ordering::Relaxed).into())
    }
}

impl RecordSeq {
    /// Sets the sequence number.
    pub fn set(&self, seq: u64) {
        self.0.store(seq, Ordering::Relaxed);
    }

    /// Returns the sequence number, if it has been set.
    #[must_use]
    pub fn get(&self) -> Option<u64> {
        Some(self.0.load(Ordering::Relaxed)).filter(|&seq| seq != 0)
    }
}

/// An HTTP request whose body has not been read yet.
#[derive(Debug)]
pub struct Request {
    /// Shared between the handler and the pipeline, which still needs it after the handler has finished or timed out.
    pub head: Arc<Head>,
    pub body: Body,
}

/// A request head as received, before decoding.
#[derive(Debug)]
pub struct Raw {
    pub method: Method,
    /// The path, still encoded.
    pub path: String,
    /// The query, still encoded, without its `?`.
    pub query: String,
    pub headers: HeaderMap,
}

/// Returns a unique request id. Each process counts up from a random number, which is cheaper than a UUID per request.
fn new_id() -> HeaderValue {
    static NEXT: LazyLock<AtomicU64> = LazyLock::new(|| uuid::Uuid::new_v4().as_u64_pair().0.into());
    NEXT.fetch_add(1, Ordering::Relaxed).into()
}

impl Head {
    /// Decodes a received head. If the path or query is not valid UTF-8, an error is returned along with the head. An
    /// invalid path keeps its first segment so that the right dialect reports the error; an invalid query is dropped.
    #[must_use]
    pub fn of(raw: Raw, peer: IpAddr, deadline: Instant) -> (Head, Option<BadRequest>) {
        let Raw { method, path, query, headers } = raw;
        let id = headers
            .get(X_REQUEST_ID)
            .or_else(|| headers.get(REQUEST_ID))
            .filter(|id| {
                (1..=MAX_REQUEST_ID_CHARS).contains(&id.len()) && id.as_bytes().iter().all(u8::is_ascii_graphic)
            })
            .map_or_else(new_id, HeaderValue::clone);

        let plus_is_space = false;
        let segments = split_path(&path, plus_is_space);
        let pairs = split_query(&query);
        let bad_request = (segments.is_none() || pairs.is_none()).then_some(BadRequest::NotUtf8);
        let first_segment = || path.trim_start_matches('/').split('/').next().unwrap_or_default().to_owned();

        let head = Head {
            method,
            path: segments.unwrap_or_else(|| vec![first_segment()]),
            encoded_path: path,
            query: pairs.unwrap_or_default(),
            headers,
            credentials: None,
            peer,
            id,
            deadline,
            load: Load::Normal,
            is_backlogged: false,
            record: RecordSeq::default(),
            dry_run: false,
            preview: OnceLock::new(),
        };
        (head, bad_request)
    }

    /// Returns the path segments with `+` decoded as a space, for clients that form-encode paths.
    #[must_use]
    pub fn path_with_blanks(&self) -> Option<Vec<String>> {
        let plus_is_space = true;
        split_path(&self.encoded_path, plus_is_space)
    }

    /// Moves the deadline earlier if it is more than `max` from now.
    pub fn within(&mut self, max: Duration) {
        self.deadline = self.deadline.min(Instant::now() + max);
    }

    /// Returns the first value of a query parameter.
    #[must_use]
    pub fn param(&self, name: &str) -> Option<&str> {
        self.query.iter().find(|(key, _)| key == name).map(|(_, value)| value.as_str())
    }

    /// Parses a query parameter as a number.
    ///
    /// # Errors
    /// Fails if the parameter is present but is not a number.
    pub fn number(&self, name: &'static str) -> Result<Option<u64>, BadRequest> {
        self.param(name)
            .map(|value| {
                let wrong = || BadRequest::BadQuery { name, what: format!("expected a whole number, not {value:?}") };
                value.parse().map_err(|_reason| wrong())
            })
            .transpose()
    }

    /// Parses a query parameter as a boolean. A parameter without a value is true, and a missing one is false.
    ///
    /// # Errors
    /// Fails if the value is not a boolean.
    pub fn flag(&self, name: &'static str) -> Result<bool, BadRequest> {
        match self.param(name) {
            None | Some("false" | "0" | "no") => Ok(false),
            Some("" | "true" | "1" | "yes") => Ok(true),
            Some(other) => Err(BadRequest::BadQuery { name, what: format!("expected true or false, not {other:?}") }),
        }
    }

    /// Returns the first value of a header, if it is valid text.
    pub fn header(&self, name: impl AsHeaderName) -> Option<&str> {
        self.headers.get(name).and_then(|value| value.to_str().ok())
    }

    /// Returns the request id as text.
    #[must_use]
    pub fn id_text(&self) -> &str {
        self.id.to_str().unwrap_or_default()
    }

    /// Returns the path for messages and logs. The query is omitted because it may contain secrets.
    #[must_use]
    pub fn display_path(&self) -> String {
        format!("/{}", self.path.join("/"))
    }
}

/// Splits a path and decodes each segment. Trailing and repeated slashes are ignored, as names are never empty.
fn split_path(path: &str, plus_is_space: bool) -> Option<Vec<String>> {
    path.split('/')
        .filter(|segment| !segment.is_empty())
        .map(|segment| percent_decode(segment, plus_is_space))
        .collect()
}

/// Decodes a query string or form body. Returns `None` if it is not valid UTF-8.
#[must_use]
pub fn split_query(query: &str) -> Option<Vec<(String, String)>> {
    query
        .split('&')
        .filter(|pair| !pair.is_empty())
        .map(|pair| {
            let (key, value) = pair.split_once('=').unwrap_or((pair, ""));
            let plus_is_space = true;
            Some((percent_decode(key, plus_is_space)?, percent_decode(value, plus_is_space)?))
        })
        .collect()
}

/// Decodes percent-encoding. A `%` that is not followed by two hex digits is kept as is.
fn percent_decode(text: &str, plus_is_space: bool) -> Option<String> {
    if memchr2(b'%', b'+', text.as_bytes()).is_none() {
        return Some(text.to_owned());
    }
    let text = if plus_is_space { &text.replace('+', " ") } else { text };
    percent_encoding::percent_decode_str(text).decode_utf8().ok().map(Into::into)
}

/// The message for a body that cannot be decoded as text.
pub(crate) const NOT_TEXT: &str = "the body must be plain text in UTF-8";

/// Maximum nesting depth of a JSON body.
pub const MAX_DEPTH: usize = 64;

/// Rejects deeply nested JSON before it can overflow the stack of a recursive parser.
///
/// # Errors
/// Fails if the nesting is deeper than [`MAX_DEPTH`].
pub fn check_depth(body: &[u8]) -> Result<(), BadRequest> {
    let mut depth = 0_usize;
    let mut at = 0;
    while let Some(byte) = body.get(at) {
        at += 1;
        match byte {
            b'"' => at = end_of_string(body, at),
            b'[' | b'{' => {
                depth += 1;
                if depth > MAX_DEPTH {
                    return Err(BadRequest::TooDeep { limit: MAX_DEPTH });
                }
            }
            b']' | b'}' => depth = depth.saturating_sub(1),
            _ => {}
        }
    }
    Ok(())
}

/// Returns the position after the closing quote of the string that starts at `from`. Strings make up most of a body, so
/// this uses `memchr`.
fn end_of_string(body: &[u8], mut from: usize) -> usize {
    while let Some(next) = body.get(from..).and_then(|rest| memchr2(b'"', b'\\', rest)) {
        if body[from + next] == b'"' {
            return from + next + 1;
        }
        // Skip the backslash and the character that it escapes.
        from += next + 2;
    }
    body.len()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn brackets_in_strings_do_not_count_as_nesting() {
        assert!(check_depth(format!("{{\"a\": \"{}\\\"[\"}}", "[".repeat(100)).as_bytes()).is_ok());
        assert!(check_depth("[".repeat(64).as_bytes()).is_ok());
        let deep = "[".repeat(65);
        for before in ["", "\"\"", "\"a\\\\\"", "{\"\\\"\": 1}", "\"\u{e9}]\","] {
            assert_eq!(check_depth(format!("{before}{deep}").as_bytes()), Err(BadRequest::TooDeep { limit: 64 }));
        }
        for open in ["\"", "\"\\", "\"a\\\""] {
            assert!(check_depth(format!("{open}{deep}").as_bytes()).is_ok(), "a string without an end has no brackets");
        }
    }

    #[test]
    fn a_segment_is_decoded_after_the_path_was_split() {
        let path = split_path("/api/v1/users/a%2Fb/", false).expect("is UTF-8");
        assert_eq!(path, ["api", "v1", "users", "a/b"]);
        assert_eq!(split_path("/a/%ff", false), None);
        assert_eq!(split_path("/", false), Some(vec![]));
        assert_eq!(split_path("/100%", false), Some(vec!["100%".into()]));
        assert_eq!(split_path("/100%+1", false), Some(vec!["100%+1".into()]), "a sign is no digit");
        assert_eq!(split_path("//a///b//", false), Some(vec!["a".into(), "b".into()]));
        assert_eq!(split_path("/a+b/c%2Bd", true), Some(vec!["a b".into(), "c+d".into()]));
    }

    #[test]
    fn a_query_is_split_before_it_is_decoded() {
        let query = split_query("a=1%262&b&c=x+y").expect("is UTF-8");
        assert_eq!(query, [("a".into(), "1&2".into()), ("b".into(), String::new()), ("c".into(), "x y".into())]);
        assert_eq!(split_query("a=%80"), None);
    }
}
