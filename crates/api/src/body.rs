//! A request body, which is read within limits of size, time and [memory](super::memory_limit).

use std::fmt;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use futures_util::{FutureExt as _, Stream, StreamExt as _};
use hyper::header::{CONTENT_ENCODING, CONTENT_LENGTH};
use quartermaster_types::text;
use tokio::time::{Instant, timeout_at};

use super::error::{ApiError, BadRequest};
use super::memory_limit::{HeldBytes, SMALL_BYTES};
use super::request::Head;
use super::response::BodyStream;

/// Maximum number of bytes that [`Body::drain`] discards.
const MAX_DRAIN_BYTES: usize = 4 << 20;
/// Maximum time that [`Body::drain`] takes.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(2);
/// The memory that a request needs for each byte of its body, which it keeps beside the parsed form.
pub(super) const COST_PER_BYTE: usize = 2;

/// A request body that is read from the connection on demand.
pub struct Body {
    unread: Option<PendingChunks>,
    /// Pays for a large body until the request ends. Without it, only a small one is read from a connection.
    held: Option<Box<HeldBytes>>,
}

/// The unread part of a body.
struct PendingChunks {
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
    /// Creates a body whose chunks must all arrive by `deadline`.
    pub fn new(chunks: impl Stream<Item = std::io::Result<Bytes>> + Send + Sync + 'static, deadline: Instant) -> Body {
        Body { unread: Some(PendingChunks { chunks: Box::pin(chunks), deadline }), held: None }
    }

    /// Creates an empty body.
    #[must_use]
    pub const fn empty() -> Body {
        Body { unread: None, held: None }
    }

    /// Takes the body, leaving an empty one in its place.
    #[must_use]
    pub fn take(&mut self) -> Body {
        std::mem::replace(self, Body::empty())
    }

    /// Returns true if the body is empty or its `Content-Length` is within the limit.
    #[must_use]
    pub fn is_short(&self, head: &Head, max: usize) -> bool {
        self.unread.is_none() || content_length(head).is_some_and(|length| length <= max)
    }

    /// Returns true if the body can be read without counting toward the memory limit.
    #[must_use]
    pub fn is_small(&self, head: &Head) -> bool {
        self.is_short(head, SMALL_BYTES)
    }

    /// Lets the body be large, and counts it in `held`.
    pub fn pay_with(&mut self, held: HeldBytes) {
        self.held = Some(Box::new(held));
    }

    /// Sets a new deadline. Streaming handlers call this before each chunk.
    pub fn set_deadline(&mut self, deadline: Instant) {
        if let Some(unread) = &mut self.unread {
            unread.deadline = deadline;
        }
    }

    /// Returns the next chunk, or `None` at the end of the body.
    ///
    /// # Errors
    /// Fails if the chunk does not arrive in time, or the connection is closed.
    pub async fn next(&mut self) -> Result<Option<Bytes>, BadRequest> {
        let Some(unread) = &mut self.unread else { return Ok(None) };
        // A short body usually arrives with the head, so try without a timer first.
        let next = match unread.chunks.next().now_or_never() {
            Some(next) => Ok(next),
            None => timeout_at(unread.deadline, unread.chunks.next()).await,
        };

        match next {
            Err(_elapsed) => {
                self.unread = None;
                Err(BadRequest::TooSlow)
            }
            Ok(Some(Err(error))) => {
                self.unread = None;
                Err(BadRequest::CutOff { what: error.to_string() })
            }
            Ok(Some(Ok(chunk))) => Ok(Some(chunk)),
            Ok(None) => {
                self.unread = None;
                Ok(None)
            }
        }
    }

    /// Reads the whole body, up to `limit` bytes. The limit is enforced while reading, regardless of `Content-Length`.
    /// A byte-order mark is removed, and UTF-16 with such a mark is converted to UTF-8.
    ///
    /// # Errors
    /// Fails if the body is too large, too slow, incomplete or compressed, or if the node has no room for it.
    pub async fn read(&mut self, head: &Head, limit: usize) -> Result<Bytes, ApiError> {
        check_encoding(head)?;
        self.read_as_sent(head, limit).await.map(in_utf8)
    }

    /// Like [`Body::read`], but returns the raw bytes without checking or converting their encoding.
    pub(super) async fn read_as_sent(&mut self, head: &Head, limit: usize) -> Result<Bytes, ApiError> {
        let Some(first) = self.next().await? else { return Ok(Bytes::new()) };
        if first.len() > limit {
            return Err(BadRequest::TooLarge { limit_bytes: limit }.into());
        }

        // Most bodies are a single chunk, which is returned without copying.
        let Some(second) = self.next().await? else { return Ok(first) };
        let limit = if self.held.is_some() { limit } else { limit.min(SMALL_BYTES) };
        let mut whole = BytesMut::from(first);
        let mut is_paid = false;
        let mut next = Some(second);
        while let Some(chunk) = next {
            let size = whole.len() + chunk.len();
            if size > limit {
                return Err(BadRequest::TooLarge { limit_bytes: limit }.into());
            }
            if size > SMALL_BYTES && !is_paid {
                // The future is boxed, so that it does not enlarge that of every request.
                let expected = Box::pin(self.pay(head, limit)).await?;
                whole.reserve(expected.saturating_sub(whole.len()));
                is_paid = true;
            }
            whole.extend_from_slice(&chunk);
            next = self.next().await?;
        }
        Ok(whole.freeze())
    }

    /// Pays for the largest size that the body can reach, and returns that size. If bodies paid as they grew, they could
    /// use up the memory limit without any of them being complete.
    async fn pay(&mut self, head: &Head, limit: usize) -> Result<usize, ApiError> {
        let expected = content_length(head).unwrap_or(limit);
        if expected > limit {
            self.discard(limit).await;
            return Err(BadRequest::TooLarge { limit_bytes: limit }.into());
        }

        // Half of the time is kept for reading, so that the sender is not blamed for the node's delay.
        if let (Some(held), Some(unread)) = (&mut self.held, &self.unread) {
            let now = Instant::now();
            held.resize(expected * COST_PER_BYTE, head, now + (unread.deadline - now) / 2).await?;
        }
        Ok(expected)
    }

    /// Discards the rest of the body, within limits, so that a client that is still sending receives the response
    /// instead of a connection reset.
    pub async fn drain(&mut self) {
        self.held = None;
        self.set_deadline(Instant::now() + DRAIN_TIMEOUT);
        self.discard(MAX_DRAIN_BYTES).await;
    }

    /// Discards chunks until the body ends, its deadline passes, or they exceed this size.
    pub(super) async fn discard(&mut self, max_bytes: usize) {
        let mut discarded = 0;
        while discarded <= max_bytes
            && let Ok(Some(chunk)) = self.next().await
        {
            discarded += chunk.len();
        }
    }
}

fn content_length(head: &Head) -> Option<usize> {
    head.header(CONTENT_LENGTH)?.parse().ok()
}

/// Removes a byte-order mark, converting UTF-16 to UTF-8.
pub(super) fn in_utf8(body: Bytes) -> Bytes {
    text::unmarked(&body).map_or(body, Bytes::from)
}

/// Rejects compressed bodies, because decompressing them would bypass the size limits.
///
/// # Errors
/// Fails if the body is compressed.
pub fn check_encoding(head: &Head) -> Result<(), BadRequest> {
    match head.header(CONTENT_ENCODING) {
        None | Some("identity" | "") => Ok(()),
        Some(_) => Err(BadRequest::Compressed),
    }
}

#[cfg(test)]
mod tests {
    use std::net::IpAddr;

    use hyper::{HeaderMap, Method};

    use super::*;
    use crate::request::Raw;

    #[tokio::test]
    async fn byte_order_marks_and_utf16_are_accepted() {
        let raw = Raw { method: Method::POST, path: "/".into(), query: String::new(), headers: HeaderMap::new() };
        let (head, _) = Head::of(raw, IpAddr::from([127, 0, 0, 1]), Instant::now());
        let utf16: Vec<u8> = "\u{feff}{}".encode_utf16().flat_map(u16::to_le_bytes).collect();
        for body in [b"{}".to_vec(), b"\xef\xbb\xbf{}".to_vec(), utf16] {
            assert_eq!(Body::from(Bytes::from(body)).read(&head, 10).await.as_deref(), Ok(&b"{}"[..]));
        }
        let other = b"\xff\xfe{".to_vec();
        assert_eq!(Body::from(Bytes::from(other.clone())).read(&head, 10).await.as_deref(), Ok(&other[..]));
    }
}
