//! An HTTP request, before a dialect has parsed it.

use std::fmt;
use std::net::IpAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, LazyLock, OnceLock};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use futures_util::{FutureExt as _, Stream, StreamExt as _};
use hyper::header::{AsHeaderName, CONTENT_ENCODING, CONTENT_LENGTH, HeaderName, HeaderValue};
use hyper::{HeaderMap, Method};
use memchr::memchr2;
use quartermaster_types::text;
use tokio::time::{Instant, timeout_at};

use super::error::BadRequest;
use super::pipeline::REQUEST_ID;
use super::response::BodyStream;
use super::submit::Preview;
use crate::auth::Credentials;

/// Most bytes of an unwanted body that are read and discarded, so that its sender can read the reply.
const DRAIN_BYTES: usize = 4 << 20;
/// How long that may take.
const DRAIN_TIME: Duration = Duration::from_secs(2);
/// The header that other software uses for the request's id.
const X_REQUEST_ID: HeaderName = HeaderName::from_static("x-request-id");
/// Longest request id that is accepted from a client. A longer one is replaced by a generated one.
const REQUEST_ID_CHARS: usize = 100;

/// A request without its body.
#[derive(Debug, Clone)]
pub struct Head {
    pub method: Method,
    /// The path, split on `/` first and then percent-decoded: a name may hold `%2F`.
    pub path: Vec<String>,
    /// The path as received, still percent-encoded.
    pub encoded_path: String,
    /// The query's pairs, decoded, in order.
    pub query: Vec<(String, String)>,
    pub headers: HeaderMap,
    /// The credential of a request that the console makes inside this node. It counts in place of the headers'.
    pub credentials: Option<Box<Credentials>>,
    /// The client's address: the other end of the connection, or whom a trusted proxy names.
    pub peer: IpAddr,
    /// The request's id in logs and replies, in visible ASCII.
    pub id: HeaderValue,
    /// The deadline for the reply.
    pub deadline: Instant,
    /// The position of the record that answers it, if there is one.
    pub record: AnsweredBy,
    /// Whether only a preview is requested: a write is decided, but changes nothing.
    pub dry_run: bool,
    /// The states around the command of a dry run, once it is decided.
    pub preview: OnceLock<Box<Preview>>,
}

/// The position of the record that answers a request; 0 until there is one.
#[derive(Debug, Default)]
pub struct AnsweredBy(AtomicU64);

impl Clone for AnsweredBy {
    fn clone(&self) -> AnsweredBy {
        AnsweredBy(self.0.load(Ordering::Relaxed).into())
    }
}

impl AnsweredBy {
    /// Sets the record.
    pub fn set(&self, seq: u64) {
        self.0.store(seq, Ordering::Relaxed);
    }

    /// The record, if there is one.
    #[must_use]
    pub fn get(&self) -> Option<u64> {
        Some(self.0.load(Ordering::Relaxed)).filter(|&seq| seq != 0)
    }
}

/// A request.
#[derive(Debug)]
pub struct Request {
    /// Everything but the body. It is shared, because a request is passed on several times.
    pub head: Arc<Head>,
    /// The body, not read yet.
    pub body: Body,
}

/// A request's head as received.
#[derive(Debug)]
pub struct Raw {
    pub method: Method,
    /// The path, still encoded.
    pub path: String,
    /// The query, still encoded, without its `?`.
    pub query: String,
    pub headers: HeaderMap,
}

/// A unique request id. Each process counts up from a random number.
fn new_id() -> HeaderValue {
    static NEXT: LazyLock<AtomicU64> = LazyLock::new(|| uuid::Uuid::new_v4().as_u64_pair().0.into());
    NEXT.fetch_add(1, Ordering::Relaxed).into()
}

impl Head {
    /// Parses a received head. Also returns an error when the decoded path or query is not UTF-8. Such a path keeps its
    /// first segment, so that the right dialect can report the error. Such a query is empty.
    #[must_use]
    pub fn of(raw: Raw, peer: IpAddr, deadline: Instant) -> (Head, Option<BadRequest>) {
        let Raw { method, path, query, headers } = raw;
        let id = headers
            .get(X_REQUEST_ID)
            .or_else(|| headers.get(REQUEST_ID))
            .filter(|id| (1..=REQUEST_ID_CHARS).contains(&id.len()) && id.as_bytes().iter().all(u8::is_ascii_graphic))
            .map_or_else(new_id, HeaderValue::clone);
        let (segments, pairs) = (split_path(&path, false), split_query(&query));
        let bad_request = (segments.is_none() || pairs.is_none()).then_some(BadRequest::NotUtf8);
        let first = || path.trim_start_matches('/').split('/').next().unwrap_or_default().to_owned();
        let head = Head {
            method,
            path: segments.unwrap_or_else(|| vec![first()]),
            encoded_path: path,
            query: pairs.unwrap_or_default(),
            headers,
            credentials: None,
            peer,
            id,
            deadline,
            record: AnsweredBy::default(),
            dry_run: false,
            preview: OnceLock::new(),
        };
        (head, bad_request)
    }

    /// The path's segments with `+` decoded as a space, as some clients write it. They send a plus as `%2B`.
    #[must_use]
    pub fn path_with_blanks(&self) -> Option<Vec<String>> {
        split_path(&self.encoded_path, true)
    }

    /// Brings the deadline forward to `most` from now. An earlier deadline stays.
    pub fn within(&mut self, most: Duration) {
        self.deadline = self.deadline.min(Instant::now() + most);
    }

    /// The first value of a query parameter.
    #[must_use]
    pub fn param(&self, name: &str) -> Option<&str> {
        self.query.iter().find(|(key, _)| key == name).map(|(_, value)| value.as_str())
    }

    /// A query parameter as a number.
    ///
    /// # Errors
    /// When it is present, but not a number.
    pub fn number(&self, name: &'static str) -> Result<Option<u64>, BadRequest> {
        self.param(name)
            .map(|value| {
                let wrong = || BadRequest::BadQuery { name, what: format!("a whole number is needed, not {value:?}") };
                value.parse().map_err(|_reason| wrong())
            })
            .transpose()
    }

    /// A boolean query parameter. Without a value it means yes.
    ///
    /// # Errors
    /// When it is neither.
    pub fn flag(&self, name: &'static str) -> Result<bool, BadRequest> {
        match self.param(name) {
            None | Some("false" | "0" | "no") => Ok(false),
            Some("" | "true" | "1" | "yes") => Ok(true),
            Some(other) => Err(BadRequest::BadQuery { name, what: format!("neither true nor false: {other:?}") }),
        }
    }

    /// A header's first value, if it is text.
    pub fn header(&self, name: impl AsHeaderName) -> Option<&str> {
        self.headers.get(name).and_then(|value| value.to_str().ok())
    }

    /// The request's id, for logs.
    #[must_use]
    pub fn shown_id(&self) -> &str {
        self.id.to_str().unwrap_or_default()
    }

    /// The path for people to read. It leaves out the query, which might contain secrets.
    #[must_use]
    pub fn shown_path(&self) -> String {
        format!("/{}", self.path.join("/"))
    }
}

/// Splits on `/`, then decodes each segment. No name is empty, so a `/` at the end or a second one has no meaning.
fn split_path(path: &str, plus_is_blank: bool) -> Option<Vec<String>> {
    path.split('/')
        .filter(|segment| !segment.is_empty())
        .map(|segment| percent_decode(segment, plus_is_blank))
        .collect()
}

/// The pairs of a query or a form body; `None` when they are not UTF-8.
#[must_use]
pub fn split_query(query: &str) -> Option<Vec<(String, String)>> {
    query
        .split('&')
        .filter(|pair| !pair.is_empty())
        .map(|pair| {
            let (key, value) = pair.split_once('=').unwrap_or((pair, ""));
            Some((percent_decode(key, true)?, percent_decode(value, true)?))
        })
        .collect()
}

/// Decodes percent-encoding. A `%` without two hex digits after it stands for itself.
fn percent_decode(text: &str, plus_is_blank: bool) -> Option<String> {
    if memchr2(b'%', b'+', text.as_bytes()).is_none() {
        return Some(text.to_owned());
    }
    let text = if plus_is_blank { &text.replace('+', " ") } else { text };
    percent_encoding::percent_decode_str(text).decode_utf8().ok().map(Into::into)
}

/// A request body, which is read from the connection.
pub struct Body(Option<Unread>);

/// The part of a body that was not read yet.
struct Unread {
    chunks: BodyStream,
    deadline: Instant,
}

impl fmt::Debug for Body {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Body")
    }
}

impl From<Bytes> for Body {
    fn from(bytes: Bytes) -> Body {
        let deadline = Instant::now() + Duration::from_secs(60);
        Body::new(futures_util::stream::once(async move { Ok(bytes) }), deadline)
    }
}

impl Body {
    /// A body whose pieces must all arrive by `deadline`.
    pub fn new(chunks: impl Stream<Item = std::io::Result<Bytes>> + Send + Sync + 'static, deadline: Instant) -> Body {
        Body(Some(Unread { chunks: Box::pin(chunks), deadline }))
    }

    /// No body.
    #[must_use]
    pub const fn empty() -> Body {
        Body(None)
    }

    /// Takes the body, to be read elsewhere, and leaves an empty one.
    #[must_use]
    pub fn take(&mut self) -> Body {
        Body(self.0.take())
    }

    /// Whether it is empty, or its Content-Length is at most `most`.
    #[must_use]
    pub fn is_short(&self, head: &Head, most: u64) -> bool {
        let content_length = || head.header(CONTENT_LENGTH).and_then(|length| length.parse::<u64>().ok());
        self.0.is_none() || content_length().is_some_and(|length| length <= most)
    }

    /// Changes the deadline. A body that is read piece by piece gets a new one for each piece.
    pub fn set_deadline(&mut self, deadline: Instant) {
        if let Some(unread) = &mut self.0 {
            unread.deadline = deadline;
        }
    }

    /// The next piece.
    ///
    /// # Errors
    /// When it does not arrive in time, or the connection ends.
    pub async fn next(&mut self) -> Result<Option<Bytes>, BadRequest> {
        let Some(unread) = &mut self.0 else { return Ok(None) };
        // A short body arrives together with its head, and needs no timer.
        let next = match unread.chunks.next().now_or_never() {
            Some(next) => Ok(next),
            None => timeout_at(unread.deadline, unread.chunks.next()).await,
        };
        match next {
            Err(_elapsed) => {
                self.0 = None;
                Err(BadRequest::TooSlow)
            }
            Ok(Some(Err(error))) => {
                self.0 = None;
                Err(BadRequest::CutOff { what: error.to_string() })
            }
            Ok(Some(Ok(chunk))) => Ok(Some(chunk)),
            Ok(None) => {
                self.0 = None;
                Ok(None)
            }
        }
    }

    /// The whole body, if it has at most `limit` bytes. They are counted while reading, whatever Content-Length says. A
    /// byte-order mark is skipped, and UTF-16 with a mark becomes UTF-8.
    ///
    /// # Errors
    /// When it is longer, does not arrive in time, is cut off, or is compressed.
    pub async fn read(&mut self, head: &Head, limit: usize) -> Result<Bytes, BadRequest> {
        check_encoding(head)?;
        self.read_as_sent(limit).await.map(in_utf8)
    }

    /// The same, whatever its encoding.
    pub(super) async fn read_as_sent(&mut self, limit: usize) -> Result<Bytes, BadRequest> {
        let fits = |bytes: usize| if bytes > limit { Err(BadRequest::TooLarge { limit_bytes: limit }) } else { Ok(()) };
        let Some(first) = self.next().await? else { return Ok(Bytes::new()) };
        fits(first.len())?;
        let Some(second) = self.next().await? else { return Ok(first) };
        let mut whole = BytesMut::from(first);
        let mut next = Some(second);
        while let Some(chunk) = next {
            fits(whole.len() + chunk.len())?;
            whole.extend_from_slice(&chunk);
            next = self.next().await?;
        }
        Ok(whole.freeze())
    }

    /// Reads and discards the rest, within limits, so that a client that is still sending gets the reply instead of a
    /// connection reset.
    pub async fn drain(&mut self) {
        self.set_deadline(Instant::now() + DRAIN_TIME);
        let mut drained = 0;
        while let Ok(Some(chunk)) = self.next().await {
            drained += chunk.len();
            if drained > DRAIN_BYTES {
                return;
            }
        }
    }
}

/// A body without a byte-order mark.
pub(super) fn in_utf8(body: Bytes) -> Bytes {
    text::unmarked(&body).map_or(body, Bytes::from)
}

/// Refuses compressed bodies, so that the bytes that are sent are the bytes that are counted.
///
/// # Errors
/// When the body is compressed.
pub fn check_encoding(head: &Head) -> Result<(), BadRequest> {
    match head.header(CONTENT_ENCODING) {
        None | Some("identity" | "") => Ok(()),
        Some(_) => Err(BadRequest::Compressed),
    }
}

/// Deepest nesting that is allowed in a body.
pub const MAX_DEPTH: usize = 64;

/// Refuses a body that is nested too deeply, before a recursive parser reads it.
///
/// # Errors
/// When the nesting is deeper than [`MAX_DEPTH`].
pub fn check_depth(body: &[u8]) -> Result<(), BadRequest> {
    let (mut depth, mut at) = (0_usize, 0);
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

/// The position after the closing quote of a string whose first byte is at `from`. Most of a body is in strings.
fn end_of_string(body: &[u8], mut from: usize) -> usize {
    while let Some(next) = body.get(from..).and_then(|rest| memchr2(b'"', b'\\', rest)) {
        if body[from + next] == b'"' {
            return from + next + 1;
        }
        from += next + 2;
    }
    body.len()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn brackets_in_text_do_not_nest() {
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

    #[tokio::test]
    async fn a_body_is_read_however_an_editor_saved_it() {
        let raw = Raw { method: Method::POST, path: "/".into(), query: String::new(), headers: HeaderMap::new() };
        let (head, _) = Head::of(raw, IpAddr::from([127, 0, 0, 1]), Instant::now());
        let utf16: Vec<u8> = "\u{feff}{}".encode_utf16().flat_map(u16::to_le_bytes).collect();
        for body in [b"{}".to_vec(), b"\xef\xbb\xbf{}".to_vec(), utf16] {
            assert_eq!(Body::from(Bytes::from(body)).read(&head, 10).await.as_deref(), Ok(&b"{}"[..]));
        }
        let other = b"\xff\xfe{".to_vec();
        assert_eq!(Body::from(Bytes::from(other.clone())).read(&head, 10).await.as_deref(), Ok(&other[..]));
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
